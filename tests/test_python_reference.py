# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that the imports and constructors shown in docs/reference/python*.md really work."""

import pkgutil
import re

import pytest

from tools.reference import FOLDER, python_types
from tools.surface.declared import SHOWN

REFERENCE = "".join(page.read_text("utf-8") for page in FOLDER.glob("python*.md"))


def test_each_heading_is_importable_or_says_where_it_comes_from():
    headings = re.findall(r"(?m)^### (.+)", REFERENCE)
    assert len(headings) == len(SHOWN)
    for heading in headings:
        if ", from " not in heading:  # such a class isn't imported, but returned by a function
            pkgutil.resolve_name(f"scapy_chitchat.{heading.strip('`')}")


def test_every_listed_helper_type_is_used_by_an_entry():
    """A type that is only mentioned once, in the list of helper types, should be removed from that list."""
    helper_types = [*python_types.OTHERS, *python_types.INTERNAL]
    assert [name for name in helper_types if len(re.findall(rf"\b{name}\b", REFERENCE)) < 2] == []


@pytest.mark.parametrize("name", ["SynRecord", "Rewriting", "Choice", "Context", "Settings", "Pace", "Counters"])
def test_documented_constructor_defaults_are_the_real_ones(name):
    documented_objects = {entry.name: entry.thing for entry in SHOWN}
    (signature,) = re.findall(rf"```python\n({name}\([^`]+)```", REFERENCE)
    call_with_documented_defaults = signature.replace("*, ", "")
    assert eval(call_with_documented_defaults, documented_objects) == documented_objects[name]()
