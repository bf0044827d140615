# SPDX-License-Identifier: GPL-2.0-or-later
"""The recipes of fuzzing.md that the reader cannot type: the debugger in a second terminal, and the nightly job."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from scapy_chitchat.fuzz.findings.known import Known
from tests.manual.reader import commands, lacking
from tests.support import ROOT
from tests.support.namespaces import namespace
from tests.support.programs import needs_programs
from tests.support.waiting import wait_until

PAGE = (ROOT / "docs" / "fuzzing.md").read_text("utf-8")
KNOWN_LINES = re.findall(r"(?m)^\| `(src/[^`]+)` \|", PAGE)
RELEASE = "tests/peer/target/release"
ENVIRONMENT = {
    **os.environ,
    "PYTHONPATH": str(ROOT),
    "PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}",
}


def example(words):
    """Return the page's first command that has these words, and the output that the page shows."""
    texts = re.findall(r"(?ms)^```(?:sh|console)\n(.*?)^```$", PAGE)
    return next(each for text in texts if words in text for each in commands(text) if words in each[0])


class Shell:
    """Runs commands in one folder and one network namespace."""

    def __init__(self, inside, folder, peer):
        self.inside, self.folder, self.peer = inside, folder, peer

    def start(self, command, **options):
        words = [*self.inside, "bash", "-c", command.replace(RELEASE, str(self.peer.parent))]
        return subprocess.Popen(words, cwd=self.folder, env=ENVIRONMENT, text=True, stderr=subprocess.STDOUT, **options)

    def run(self, command):
        process = self.start(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE)
        printed, _ = process.communicate()
        return process.returncode, printed

    def nightly(self, known, folder, seconds=60):
        """Run the workflow's step that fuzzes, but only until its first new finding."""
        step = " ".join(re.search(r"- run: >\n(.*\n.*)", PAGE)[1].split())
        step = step.replace("target/release/my-node", f"{RELEASE}/job-runner").replace("fuzz-known.txt", known)
        return self.run(
            step.replace("--seconds 600", f"--seconds {seconds} --strategy keys --stop-on-first -o {folder}")
        )


@pytest.fixture
def shell(tmp_path, namespaces, peer):
    """A shell in a folder that has the findings of a first run."""
    with namespace("recipes") as inside:
        shell = Shell(inside, tmp_path, peer)
        code, printed = shell.nightly("crate", "findings")
        assert code == 1, printed
        yield shell


@pytest.mark.long
@needs_programs("jq")
def test_nightly_job_only_fails_for_findings_not_in_the_known_file(shell):
    assert shell.run(example("> fuzz-known.txt")[0]) == (0, "")
    listed = set((shell.folder / "fuzz-known.txt").read_text().split()) - {"crate"}
    code, printed = shell.nightly("fuzz-known.txt", "second")
    assert code == 1, printed
    new = {json.loads(path.read_text())["group"] for path in shell.folder.glob("second/*/[0-9]*/finding.json")}
    assert listed
    assert new
    assert listed.isdisjoint(new)

    (shell.folder / "all.txt").write_text(f"crate\n{KNOWN_LINES[-1]}\n")
    code, printed = shell.nightly("all.txt", "third", seconds=3)
    assert code == 0, printed
    assert list(shell.folder.glob("third/*/known-*"))


def test_each_example_known_pattern_accepts_more_panics_than_the_last():
    message = "panicked: invalid api_addr: AddrParseError(Socket)"
    panics = [(79, message), (80, message), (91, "panicked: a new bug")]
    accepted = [[Known(line).has(f"src/bin/job-runner.rs:{at}", text) for at, text in panics] for line in KNOWN_LINES]
    assert accepted == [[True, False, False], [True, True, False], [True, True, True]]


@pytest.mark.long
@needs_programs("gdb")
def test_the_debugger_stops_at_the_panic(shell):
    log = shell.folder / "gdb.log"
    debugger = example("rust-gdb")[0].removeprefix("rust-")  # the wrapper only adds printers for Rust's types
    with log.open("w") as file, shell.start(debugger, stdin=subprocess.PIPE, stdout=file) as gdb:
        try:
            wait_until(lambda: ":7290" in shell.run("ss -Hlun")[1], evidence=lambda: log.read_text())
            command, shown = example("fuzz reproduce --to")
            code, printed = shell.run(command.replace("*-job-runner.rs-79", "[0-9]*") + " --timeout 2")
            assert (code, lacking(shown, printed)) == (1, []), printed
            gdb.communicate("bt\nkill\nquit\n", timeout=30)
        finally:
            gdb.terminate()
    assert re.search(r"(?s)hit Breakpoint 1.*#\d+ .* job_runner::", log.read_text())
