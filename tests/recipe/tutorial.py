# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads the steps of the tutorial in docs/extending.md, so that the tests do exactly what a reader is told to."""

import re
from typing import NamedTuple

from tests.support import ROOT

_STEP = re.compile(
    r"`python (?P<arguments>-m [^`]+)`|`(?P<path>[\w/]+\.py)`|^```diff\n(?P<diff>.*?)^```$", re.MULTILINE | re.DOTALL
)


class Command(NamedTuple):
    arguments: list[str]
    """The arguments for ``python``."""


class Edit(NamedTuple):
    recipe: str
    """The change, written like a recipe."""


def tutorial_steps():
    """Yield the tutorial's commands and edits in order. An edit applies to the last file that the text has named."""
    page = (ROOT / "docs" / "extending.md").read_text("utf-8")
    (tutorial,) = re.findall(r"(?ms)^## Example: add a message type$(.*?)^## ", page)
    path = None
    for step in _STEP.finditer(tutorial):
        if step["arguments"]:
            yield Command(step["arguments"].split())
        elif step["path"]:
            path = step["path"]
        else:
            yield Edit(f"--- scapy_chitchat/{path}\n@@\n{step['diff']}")
