# SPDX-License-Identifier: GPL-2.0-or-later
"""Follows a page of the manual as a reader would: runs its examples in order, and compares their output with the page.

    python -m tests.manual.reader PAGE [--quick] [--without-nodes]

Run it in an empty folder and in a network namespace, because the examples send packets. It skips a code block that
comes right after the comment ``<!-- not run: REASON -->``. The output lines may come in any order, and ``…`` on the
page matches any text. Numbers may differ too, unless the command only reads a sample capture.
"""

import doctest
import os
import re
import shutil
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import nullcontext
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from tests.support import ROOT
from tests.support.waiting import TIMEOUT, poll

BLOCK = re.compile(
    r"(?:[Ss]ave this (?:\w+ )?as\s`(?P<file>[\w.]+)`:\n\n)?"
    r"(?P<skip><!-- not run: [^\n]*-->\n)?"
    r"^```(?P<language>\w*)\n(?P<text>.*?)^```$",
    re.MULTILINE | re.DOTALL,
)
INSTALLATION = re.compile(r"python3 -m venv \.venv && \.venv/bin/pip install [^&]*&& ")
"""We leave out this part of a command, because tests have no package index. .ci/run checks it instead."""
TEST_COMMAND = "-m pytest -n auto"
NEEDS_NODES = re.compile(r"cluster\.sh|\bsniff\b|\bprobe\b|\breplay(_captures)?\b|\bfuzz\b|findings/")
UNTIL_CTRL_C = "# until Ctrl-C"
OTHER_GOOD_EXIT_CODES = {
    "diagnose": 3,
    "--each --spawn": 1,
    "diff ": 1,
    "fuzz run": 1,
    "fuzz reproduce": 1,
    "fuzz minimize": 1,
    "sudo timeout": 124,
}
"""These commands can also exit with this code when they work, for example because they found a problem."""
FAKE_SUDO = '#!/bin/sh\nPATH=/usr/sbin:/usr/bin:/sbin:/bin SUDO_UID=$(id -u) exec "$@"\n'
"""Like the real sudo, it drops the virtual environment from PATH, and says who called it."""


# --- parsing a page ---


class Block(NamedTuple):
    """A code block on a page."""

    language: str
    text: str
    saved_as: str
    """The name under which the page tells the reader to save it, if any."""


def runnable_blocks(page: str) -> Iterator[Block]:
    for match in BLOCK.finditer(page):
        if not match["skip"]:
            yield Block(match["language"], match["text"], match["file"] or "")


def shell_commands(text: str) -> Iterator[tuple[str, list[str]]]:
    """Yield each command in a code block, along with the lines that the page shows as its output."""
    lines = text.splitlines()
    has_prompts = text.startswith("$ ")
    while lines:
        command = lines.pop(0).removeprefix("$ ")
        while _continues_on_next_line(command):
            command += f"\n{lines.pop(0)}"
        expected_lines = []
        while has_prompts and lines and not lines[0].startswith("$ "):
            expected_lines.append(lines.pop(0))
        yield command, expected_lines


def _continues_on_next_line(command: str) -> bool:
    if command.endswith("\\"):
        return True
    if "<<'END'" in command:
        return not command.endswith("\nEND")
    without_strings_and_comments = re.sub(r"""'[^']*'|"[^"]*"|\s#.*""", "", command)
    return "'" in without_strings_and_comments or '"' in without_strings_and_comments


def missing_lines(expected_lines: list[str], output: str, *, exact: bool = False) -> list[str]:
    """Return the expected lines that match no line of the output. Numbers only have to match if ``exact`` is set."""

    def normalize(line: str) -> str:
        if not exact:
            line = re.sub(r"\d+([,.]\d+)*", "0", line)
            line = line.replace("messages", "message").replace("times", "time")  # plurals depend on the numbers
        return " ".join(line.split())

    output_lines = [normalize(line) for line in output.splitlines()]

    def is_printed(expected: str) -> bool:
        pattern = ".*".join(map(re.escape, normalize(expected).split("…")))
        return any(re.fullmatch(pattern, line) for line in output_lines)

    return [line for line in expected_lines if line.strip("… ") and not is_printed(line)]


# --- running examples ---


def run_shell_command(command: str, expected_lines: list[str]) -> None:
    """Run a command with the shell variables that earlier ones have set. Exit if it fails or its output is wrong."""
    print("$", command, flush=True)
    if command.endswith(UNTIL_CTRL_C):
        seconds = 16 if "ring/" in command else 8  # the page goes on to diagnose this folder, which needs more
        command = f"timeout --preserve-status --signal INT {seconds} {command}"
    script = f"set -a -o pipefail; . ./variables\n{command}\ncode=$?; export -p >variables; exit $code"
    output_file = Path("printed")
    with output_file.open("w") as file:  # not a pipe, which a background job would keep open
        exit_code = subprocess.run(["bash", "-c", script], stdout=file, stderr=file, check=False).returncode
    patience = TIMEOUT if command.endswith("&") else 0
    output = poll(output_file.read_text, lambda text: not missing_lines(expected_lines, text), patience)
    output_file.unlink()

    good_exit_codes = {0, *(code for words, code in OTHER_GOOD_EXIT_CODES.items() if words in command)}
    only_reads_a_sample = "pcaps/" in command and not NEEDS_NODES.search(command)
    missing = missing_lines(expected_lines, output, exact=only_reads_a_sample)
    if exit_code not in good_exit_codes or "Traceback" in output or missing:
        sys.exit(f"{output[-3000:]}\nexit code {exit_code}; not printed: {missing}")


def run_python_script(text: str, variables: dict[str, Any]) -> None:
    if UNTIL_CTRL_C in text:
        threading.Timer(3, os.kill, (os.getpid(), signal.SIGINT)).start()
    with pytest.raises(AssertionError) if "# ends with an AssertionError" in text else nullcontext():
        exec(text, variables)


def run_python_session(text: str, variables: dict[str, Any]) -> None:
    session = doctest.DocTestParser().get_doctest(text, variables, "the page", None, 0)
    options = doctest.ELLIPSIS | doctest.NORMALIZE_WHITESPACE | doctest.IGNORE_EXCEPTION_DETAIL
    if doctest.DocTestRunner(optionflags=options).run(session, clear_globs=False).failed:
        sys.exit(1)
    variables.update(session.globs)


def run_block(block: Block, python_variables: dict[str, Any], *, has_nodes: bool) -> None:
    """Do what a code block says. All the Python blocks on a page share their variables."""

    def can_run(text: str) -> bool:
        return has_nodes or "simulated_node.py" in block.text or not NEEDS_NODES.search(text)

    if block.saved_as:
        Path(block.saved_as).write_text(block.text)
    elif block.language != "python":
        for command, expected_lines in shell_commands(block.text):
            if can_run(command) and TEST_COMMAND not in command:
                run_shell_command(INSTALLATION.sub("", command), expected_lines)
    elif can_run(block.text):
        print(block.text, flush=True)
        if block.text.startswith(">>> "):
            run_python_session(block.text, python_variables)
        else:
            run_python_script(block.text, python_variables)


def prepare_clone() -> None:
    """Make the current folder look like a clone with a virtual environment. It is also the reader's home folder."""
    for name in ("pcaps", "lua", "tests"):
        Path(name).symlink_to(ROOT / name)
    shutil.copytree(ROOT / "examples", "examples")
    Path(".venv").symlink_to(sys.prefix)
    Path("variables").touch()
    Path("bin").mkdir()
    Path("bin/sudo").write_text(FAKE_SUDO)
    Path("bin/sudo").chmod(0o755)
    for name in ("XDG_CONFIG_HOME", "WIRESHARK_CONFIG_DIR", "COLUMNS", "SUDO_UID", "PYTEST_ADDOPTS"):
        os.environ.pop(name, None)
    os.environ.update(TZ="UTC", HOME=os.getcwd(), PATH=f"{os.getcwd()}/bin:{sys.prefix}/bin:{os.environ['PATH']}")


def main() -> None:
    """``--quick`` starts the guide's cluster first, and shortens waits of 20, 60 or 130 seconds to 14."""
    page = Path(sys.argv[1]).read_text("utf-8")
    page = page.replace("simulated_node.py 300", "simulated_node.py 90")
    if "--without-nodes" in sys.argv:  # as the guide tells its readers
        page = re.sub(r"(gossip|carol)\.pcapng", "pcaps/guide.pcapng.gz", page)
    prepare_clone()
    try:
        if "--quick" in sys.argv:
            page = re.sub(r"(timeout |--seconds |seconds=)(20|60|130)\b", r"\g<1>14", page)
            run_shell_command("examples/cluster.sh start", [])
        python_variables: dict[str, Any] = {}
        for block in runnable_blocks(page):
            run_block(block, python_variables, has_nodes="--without-nodes" not in sys.argv)
    finally:
        subprocess.run(["examples/cluster.sh", "stop"], check=True)


if __name__ == "__main__":
    main()
