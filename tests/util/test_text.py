# SPDX-License-Identifier: GPL-2.0-or-later
"""Text off the wire, on a terminal and in JSON."""

from __future__ import annotations

import json
import sys

import msgspec
import pytest

from scapy_chitchat.util.text import harmless_json, printable


@pytest.mark.parametrize("char", ["\u200b", "\ufeff", "\U000e0041", "\u2060", "\xad", "\x7f", "\x85", "\u202e"])
def test_harmless_json_escapes_invisible_characters(char: str) -> None:
    made = harmless_json(msgspec.json.encode([f"é{char}😀"]))
    assert made.decode().isprintable()
    assert "é" in made.decode()
    assert json.loads(made) == [f"é{char}😀"]


@pytest.mark.long
def test_harmless_json_escapes_the_same_characters_as_printable() -> None:
    text = "".join(map(chr, (*range(0x20, 0xD800), *range(0xE000, sys.maxunicode + 1))))
    made = harmless_json(msgspec.json.encode(text))
    assert json.loads(made) == text
    assert {*made.decode()} == {*printable(text)}
