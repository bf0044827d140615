# SPDX-License-Identifier: GPL-2.0-or-later
"""Makes the sample objects of json.md, by running commands that send nothing.

``probe`` needs a node, so probe.json holds what ``probe --json`` printed for a real one.
"""

from __future__ import annotations

import json
import os
from collections.abc import Iterator
from pathlib import Path
from textwrap import fill
from typing import Any

from tests.support import ROOT
from tests.support.commands import run

_CAPTURE = "pcaps/guide.pcapng.gz"

ARGUMENTS = {
    "read": f"--key jobs -c 1 {_CAPTURE}",
    "fuzz generate": "--strategy lengths -c 1",
    "diagnose": _CAPTURE,
    "state": f"--node bob {_CAPTURE}",
    "follow": f"jobs --last 1 {_CAPTURE}",
    "timeline": f"--kind dead {_CAPTURE}",
}
"""For each command that is run, the arguments behind ``--json``."""

PROBED = Path(__file__).with_name("probe.json")

_LONGEST_TEXT = 100


def sample(command: str) -> Iterator[str]:
    """Yield the introduction and the block of a command's sample; nothing if the command has no sample."""
    if command in ARGUMENTS:
        words = f"{command} --json {ARGUMENTS[command]}"
        yield f"From `scapy-chitchat {words}`:"
        yield _block(_first_line(words))
    elif command == "probe":
        yield "From a node that is alone in its cluster:"
        yield _block(PROBED.read_text("utf-8"))


def _first_line(words: str) -> str:
    """Return the first line that a command prints in the project's folder. A sample has no path of this machine."""
    before = Path.cwd()
    os.chdir(ROOT)
    try:
        line = run(*words.split()).stdout.splitlines()[0]
    finally:
        os.chdir(before)
    return line.replace("\\\\", "/")  # on Windows, a suggested command may have backslashes


def _block(line: str) -> str:
    """Return a shortened JSON object as a block of code, with line breaks only between its items."""
    text = json.dumps(shortened(json.loads(line)), ensure_ascii=False, separators=(",\n", ": "))
    # fill() breaks at blanks, so all others are hidden from it
    lines = fill(text.replace(" ", "\0"), 120, subsequent_indent=" ", break_long_words=False, break_on_hyphens=False)
    return "\n".join(["```json", lines.replace("\0", " "), "```"])


def shortened(value: Any) -> Any:
    """Return a JSON value with rounded fractions, cut texts, and only one item of each shape in its lists."""
    if isinstance(value, dict):
        return {key: shortened(each) for key, each in value.items()}
    if isinstance(value, list):
        first: dict[tuple[str, ...], Any] = {}
        for item in value:
            first.setdefault(tuple(item) if isinstance(item, dict) else (), item)
        return [shortened(item) for item in first.values()]
    if isinstance(value, float):
        return round(value, 3)
    if isinstance(value, str) and len(value) > _LONGEST_TEXT:
        return f"{value[: _LONGEST_TEXT // 2]}…"
    return value
