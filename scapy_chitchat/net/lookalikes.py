# SPDX-License-Identifier: GPL-2.0-or-later
"""The pattern with which ``fuzz generate`` finds hosts. Don't change it.

We promise that ``fuzz generate`` always produces the same output, and that output depends on what this pattern matches.
It is cruder than those in host_patterns.py, and also matches *lookalikes* such as ``cpu:4000``. It has its own copies
of their building blocks, so that you can improve those without breaking the promise.
"""

from __future__ import annotations

import re

HOST_KEY = r"(?i:host|hostname|addr|address|endpoint)"
"""Matches the end of a key or JSON field name whose value ``fuzz generate`` treats as a host."""

_WORD_START = r"(?<![^\s,;|=@\"'\[(])"
_WORD_END = r"(?![^\s,;|=/\"'\])])"
_PORT = r"(?:80|443|[1-9]\d{3,4})"
_URL_USER = r"(?:[^\s/@\"']*@)?"
_IPV4 = r"(?<![\w.])\d{1,3}(?:\.\d{1,3}){3}(?!\.?\w)"
_IPV6 = rf"{_WORD_START}(?:[0-9a-fA-F]{{0,4}}:){{2,7}}[0-9a-fA-F.]+(?:%\w+)?{_WORD_END}"

LOOKALIKE = re.compile(
    rf"""
      (?P<ip> {_IPV4} | {_IPV6} )
    | (?P<before> ://{_URL_USER} | {HOST_KEY}":\ ?" ) (?P<named> (?!\w+://) [\w.-]+ )  # in a URL or JSON field
    | {_WORD_START} (?P<name> [A-Za-z][\w.-]{{0,252}} ) (?= :{_PORT}{_WORD_END} )     # before a port
    """,
    re.ASCII | re.VERBOSE,
)
"""Matches anything that looks like a host. The host is in one of the ``ip``, ``named`` and ``name`` groups."""
