# SPDX-License-Identifier: GPL-2.0-or-later
"""Follows a page as a reader would: types its examples in their order, and compares what they print with the page.

    python -m tests.manual.reader PAGE [--quick] [--without-nodes]

Run it in an empty folder and in a network namespace, because the examples send. A block is left out if the line before
it is the comment ``<!-- not run: why -->``. The printed lines may come in any order, and ``…`` stands for any text.
Numbers may differ too, except in the output of a command that only reads a sample capture.
"""

from __future__ import annotations

import doctest
import os
import re
import shutil
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import nullcontext
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from tests.support import ROOT

BLOCK = (
    r"(?ms)(?:[Ss]ave this (?:\w+ )?as\s`(?P<file>[\w.]+)`:\n\n)?(?P<left_out><!-- not run: [^\n]*-->\n)?"
    r"^```(?P<language>\w*)\n(?P<text>.*?)^```$"
)
INSTALLATION = re.compile(r"python3 -m venv \.venv && \.venv/bin/pip install [^&]*&& ")
"""What .ci/run does with the README's commands. A test has no package index."""
NEEDS_NODES = re.compile(r"cluster\.sh|\bsniff\b|\bprobe\b|\breplay\b|\bfuzz\b|findings/")
EXIT_CODES = {"diagnose": 3, "fuzz run": 1, "fuzz reproduce": 1, "fuzz minimize": 1, "sudo timeout": 124}
"""The code besides 0 with which a command says that it has done its work."""
SUDO = '#!/bin/sh\nPATH=/usr/sbin:/usr/bin:/sbin:/bin exec "$@"\n'
"""Like the real one, it does not search the virtual environment."""


class Block(NamedTuple):
    """An example of a page."""

    language: str
    text: str
    saved_as: str
    """The file in which the page tells the reader to save it, if any."""


def blocks(page: str) -> Iterator[Block]:
    """Yield the examples of a page that are run."""
    for found in re.finditer(BLOCK, page):
        if not found["left_out"]:
            yield Block(found["language"], found["text"], found["file"] or "")


def is_unfinished(command: str) -> bool:
    """Return whether a command ends inside quotes or inside a here-document."""
    if "<<'END'" in command:
        return not command.endswith("\nEND")
    return re.search("['\"]", re.sub(r"""'[^']*'|"[^"]*"|\s#.*""", "", command)) is not None


def commands(text: str) -> Iterator[tuple[str, list[str]]]:
    """Yield the commands of a block, each with the lines that the page shows as its output."""
    lines, has_prompts = text.splitlines(), text.startswith("$ ")
    while lines:
        command = lines.pop(0).removeprefix("$ ")
        while command.endswith("\\") or is_unfinished(command):
            command += f"\n{lines.pop(0)}"
        shown = []
        while has_prompts and lines and not lines[0].startswith("$ "):
            shown.append(lines.pop(0))
        yield command, shown


def is_repeatable(command: str) -> bool:
    """Return whether a command prints the same numbers every time, because it only reads a sample capture."""
    return "pcaps/" in command and not NEEDS_NODES.search(command)


def lacking(shown: list[str], printed: str, *, exact: bool = False) -> list[str]:
    """Return the lines of the page that don't match any printed line. ``exact``: the numbers must be equal too."""

    def plain(line: str) -> str:
        if not exact:
            line = re.sub(r"\d+([,.]\d+)*", "0", line).replace("messages", "message").replace("times", "time")
        return " ".join(line.split())

    lines = [plain(line) for line in printed.splitlines()]
    patterns = {line: ".*".join(map(re.escape, plain(line).split("…"))) for line in shown if line.strip("… ")}
    return [line for line, pattern in patterns.items() if not any(re.fullmatch(pattern, each) for each in lines)]


def type_in(command: str, shown: list[str]) -> None:
    """Run a command in a shell that has the variables of the earlier ones."""
    print("$", command, flush=True)
    if command.endswith("# until Ctrl-C"):
        command = (
            f"timeout --preserve-status --signal INT {16 if ' -C ' in command else 8} {command}"  # -C: diagnose follows
        )
    script = f"set -a -o pipefail; . ./variables\n{command}\ncode=$?; export -p >variables; exit $code"
    with Path("printed").open("w") as output:  # a pipe would be kept open by what runs in the background
        code = subprocess.run(["bash", "-c", script], stdout=output, stderr=output, check=False).returncode
    patience = time.monotonic() + (60 if command.endswith("&") else 0)
    while lacking(shown, printed := Path("printed").read_text()) and time.monotonic() < patience:
        time.sleep(0.1)
    Path("printed").unlink()
    allowed = {0, *(code for words, code in EXIT_CODES.items() if words in command)}
    missing = lacking(shown, printed, exact=is_repeatable(command))
    if code not in allowed or "Traceback" in printed or missing:
        sys.exit(f"{printed[-3000:]}\nexit code {code}; not printed: {missing}")


def follow(block: Block, names: dict[str, Any], *, has_nodes: bool) -> None:
    """Do what a block says. ``names``: those of the reader's Python session."""
    has_nodes = has_nodes or "simulated_node.py" in block.text
    if block.saved_as:
        Path(block.saved_as).write_text(block.text)
    elif block.language != "python":
        for command, shown in commands(block.text):
            if (has_nodes or not NEEDS_NODES.search(command)) and "-m pytest -n auto" not in command:
                type_in(INSTALLATION.sub("", command), shown)
    elif has_nodes or not NEEDS_NODES.search(block.text):
        print(block.text, flush=True)
        if not block.text.startswith(">>> "):
            if "# until Ctrl-C" in block.text:
                threading.Timer(3, os.kill, (os.getpid(), signal.SIGINT)).start()
            with pytest.raises(AssertionError) if "# ends with an AssertionError" in block.text else nullcontext():
                exec(block.text, names)
            return
        session = doctest.DocTestParser().get_doctest(block.text, names, "the page", None, 0)
        options = doctest.ELLIPSIS | doctest.NORMALIZE_WHITESPACE | doctest.IGNORE_EXCEPTION_DETAIL
        if doctest.DocTestRunner(optionflags=options).run(session, clear_globs=False).failed:
            sys.exit(1)
        names.update(session.globs)


def prepare_clone() -> None:
    """Make the current folder look like a clone with its environment, and the home of its user."""
    for name in ("pcaps", "lua", "tests"):
        Path(name).symlink_to(ROOT / name)
    shutil.copytree(ROOT / "examples", "examples")
    Path(".venv").symlink_to(sys.prefix)
    Path("variables").touch()
    Path("bin").mkdir()
    Path("bin/sudo").write_text(SUDO)
    Path("bin/sudo").chmod(0o755)
    for name in ("XDG_CONFIG_HOME", "WIRESHARK_CONFIG_DIR", "COLUMNS", "SUDO_UID", "PYTEST_ADDOPTS"):
        os.environ.pop(name, None)
    os.environ.update(TZ="UTC", HOME=os.getcwd(), PATH=f"{os.getcwd()}/bin:{sys.prefix}/bin:{os.environ['PATH']}")


def main() -> None:
    """``--quick`` waits 14 s where the page waits longer, and starts the guide's cluster first."""
    page = Path(sys.argv[1]).read_text("utf-8")
    page = page.replace("simulated_node.py 300", "simulated_node.py 90")
    prepare_clone()
    try:
        if "--quick" in sys.argv:
            page = re.sub(r"(timeout |--seconds |seconds=)(2|6|13)0\b", r"\g<1>14", page)
            type_in("examples/cluster.sh start", [])
        names: dict[str, Any] = {}
        for block in blocks(page):
            follow(block, names, has_nodes="--without-nodes" not in sys.argv)
    finally:
        subprocess.run(["examples/cluster.sh", "stop"], check=True)


if __name__ == "__main__":
    main()
