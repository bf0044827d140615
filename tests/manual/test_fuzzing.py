# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the recipes in docs/fuzzing.md that reader.py can't follow: the nightly CI job, and debugging a finding.

They run against job-runner from tests/peer, an application that panics on several kinds of bad input.
"""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from scapy_chitchat.fuzz.findings.known import Known
from tests.manual.reader import missing_lines, shell_commands
from tests.support import ROOT
from tests.support.programs import needs_programs
from tests.support.waiting import wait_until

PAGE = (ROOT / "docs" / "fuzzing.md").read_text("utf-8")
KNOWN_PATTERNS = re.findall(r"(?m)^\| `(src/[^`]+)` \|", PAGE)
"""The page's table of example lines for a --known file, from the narrowest to the widest."""
BUILD_FOLDER = "tests/peer/target/release"


def example_containing(text):
    """Return the first command on the page that contains some text, and the output lines that the page shows for it."""
    blocks = [block for block in re.findall(r"(?ms)^```(?:sh|console)\n(.*?)^```$", PAGE) if text in block]
    return next((command, output) for block in blocks for command, output in shell_commands(block) if text in command)


class Shell:
    """Runs commands from the page in one folder. Standard error goes to standard output."""

    def __init__(self, folder, peer):
        self.folder = folder
        build_folder = folder / BUILD_FOLDER
        build_folder.parent.mkdir(parents=True)
        build_folder.symlink_to(peer.parent)

    def start(self, command, **streams):
        path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
        return subprocess.Popen(
            ["bash", "-c", command],
            cwd=self.folder,
            env={**os.environ, "PYTHONPATH": str(ROOT), "PATH": path},
            text=True,
            stderr=subprocess.STDOUT,
            **streams,
        )

    def run(self, command):
        process = self.start(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE)
        output, _ = process.communicate()
        return subprocess.CompletedProcess(command, process.returncode, output)

    def run_nightly_job(self, known, output_folder, seconds=60):
        """Run the fuzzing step of the page's workflow, but stop at the first new finding."""
        step = " ".join(re.search(r"- run: >\n(.*\n.*)", PAGE)[1].split())
        step = step.replace("target/release/my-node", f"{BUILD_FOLDER}/job-runner")
        step = step.replace("fuzz-known.txt", known)
        step = step.replace("--seconds 600", f"--seconds {seconds} --strategy keys --stop-on-first -o {output_folder}")
        return self.run(step)


@pytest.fixture(scope="module")
def shell(tmp_path_factory, module_private_network, peer):
    """A shell in a folder where the nightly job has already run once, and left a finding in ``findings``."""
    shell = Shell(tmp_path_factory.mktemp("recipes"), peer)
    result = shell.run_nightly_job(known="crate", output_folder="findings")
    assert result.returncode == 1, result.stdout
    return shell


def test_each_example_known_pattern_accepts_more_panics_than_the_last():
    panics = {
        "original": ("src/bin/job-runner.rs:79", "panicked: invalid api_addr: AddrParseError(Socket)"),
        "moved": ("src/bin/job-runner.rs:80", "panicked: invalid api_addr: AddrParseError(Socket)"),
        "unrelated": ("src/bin/job-runner.rs:91", "panicked: a new bug"),
    }
    accepted = [[name for name, panic in panics.items() if Known(pattern).has(*panic)] for pattern in KNOWN_PATTERNS]
    assert accepted == [["original"], ["original", "moved"], ["original", "moved", "unrelated"]]


@pytest.mark.long
@needs_programs("jq")
def test_nightly_job_only_fails_for_findings_not_in_the_known_file(shell):
    write_known_file, _ = example_containing("> fuzz-known.txt")
    result = shell.run(write_known_file)
    assert (result.returncode, result.stdout) == (0, "")
    known_groups = set((shell.folder / "fuzz-known.txt").read_text().split()) - {"crate"}
    assert known_groups

    result = shell.run_nightly_job(known="fuzz-known.txt", output_folder="second")
    assert result.returncode == 1, result.stdout
    new_groups = {json.loads(path.read_text())["group"] for path in shell.folder.glob("second/*/[0-9]*/finding.json")}
    assert new_groups
    assert new_groups & known_groups == set()


@pytest.mark.long
def test_nightly_job_succeeds_if_every_finding_is_known(shell):
    (shell.folder / "all.txt").write_text(f"crate\n{KNOWN_PATTERNS[-1]}\n")
    result = shell.run_nightly_job(known="all.txt", output_folder="all-known", seconds=3)
    assert result.returncode == 0, result.stdout
    assert list(shell.folder.glob("all-known/*/known-*")), result.stdout


@pytest.mark.long
@needs_programs("gdb")
def test_the_debugger_stops_at_the_panic(shell):
    rust_gdb, _ = example_containing("rust-gdb")
    plain_gdb = rust_gdb.removeprefix("rust-")  # the wrapper only adds pretty printers
    reproduce, expected_lines = example_containing("fuzz reproduce --to")
    reproduce_any_finding = reproduce.replace("*-job-runner.rs-79", "[0-9]*")

    log = shell.folder / "gdb.log"
    with log.open("w") as output, shell.start(plain_gdb, stdin=subprocess.PIPE, stdout=output) as gdb:
        try:
            wait_until(lambda: ":7290" in shell.run("ss -Hlun").stdout, evidence=log.read_text)
            result = shell.run(f"{reproduce_any_finding} --timeout 2")
            assert result.returncode == 1, result.stdout
            assert missing_lines(expected_lines, result.stdout) == []
            gdb.communicate("bt\nkill\nquit\n", timeout=30)
        finally:
            gdb.terminate()
    own_frame = r"#\d+ .* job_runner(\[\w+\])?::"  # gdb adds the crate's hash
    assert re.search(f"(?s)hit Breakpoint 1.*{own_frame}", log.read_text()), log.read_text()
