# SPDX-License-Identifier: GPL-2.0-or-later
"""Generates the sample output in docs/reference/json.md by running each command. json_keys.py adds it to the page.

The exception is ``probe``, which needs a running node. Its sample was recorded from a real one, and is in probe.json.
"""

import json
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from tests.support import ROOT
from tests.support.commands import run
from tools.reference.markdown import wrap

_CAPTURE = "pcaps/guide.pcapng.gz"

ARGUMENTS = {
    "read": f"--key jobs -c 1 {_CAPTURE}",
    "fuzz generate": "--strategy lengths -c 1",
    "diagnose": _CAPTURE,
    "state": f"--node bob {_CAPTURE}",
    "follow": f"jobs --last 1 {_CAPTURE}",
    "timeline": f"--kind dead {_CAPTURE}",
}
"""The arguments to pass to each command, in addition to ``--json``."""

PROBED = Path(__file__).with_name("probe.json")

_MAX_STRING_LENGTH = 100


def sample(command: str) -> Iterator[str]:
    """Yield a caption and a code block with a command's sample output, or nothing if it has no sample."""
    if command in ARGUMENTS:
        command_line = f"{command} --json {ARGUMENTS[command]}"
        yield f"From `scapy-chitchat {command_line}`:"
        yield _code_block(_first_line(command_line))
    elif command == "probe":
        yield "From a node that is alone in its cluster:"
        yield _code_block(PROBED.read_text("utf-8"))


def _first_line(command_line: str) -> str:
    """Return a command's first line of output. It runs in the repository's root, so that any paths are relative."""
    original_folder = Path.cwd()
    os.chdir(ROOT)
    try:
        line = run(*command_line.split()).stdout.splitlines()[0]
    finally:
        os.chdir(original_folder)
    return line.replace("\\\\", "/")  # on Windows, a suggested command may have backslashes


def _code_block(line: str) -> str:
    """Return a shortened JSON object as a block of code, with line breaks only between its items."""
    text = json.dumps(_shorten(json.loads(line)), ensure_ascii=False, separators=(",\n", ": "))
    # Hide the spaces while wrapping, so that the only places to break are the newlines between items.
    lines = wrap(text.replace(" ", "\0"), indent=" ")
    return "\n".join(["```json", lines.replace("\0", " "), "```"])


def _shorten(value: Any) -> Any:
    """Shorten a JSON value by rounding floats, truncating strings, and keeping one list item per set of keys."""
    if isinstance(value, dict):
        return {key: _shorten(item) for key, item in value.items()}
    if isinstance(value, list) and all(isinstance(item, int) for item in value):
        return value  # a range of versions needs both of its ends
    if isinstance(value, list):
        first_by_shape: dict[tuple[str, ...], Any] = {}
        for item in value:
            shape = tuple(item.keys()) if isinstance(item, dict) else ()
            first_by_shape.setdefault(shape, item)
        return [_shorten(item) for item in first_by_shape.values()]
    if isinstance(value, float):
        return round(value, 3)
    if isinstance(value, str) and len(value) > _MAX_STRING_LENGTH:
        return f"{value[: _MAX_STRING_LENGTH // 2]}…"
    return value
