# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes findings.md from the decoder's table of codes."""

from __future__ import annotations

from collections.abc import Iterator

from scapy_chitchat.records.checks import CODES
from tools.reference.markdown import code, paragraph, table


def page() -> Iterator[str]:
    yield "# Finding codes"
    yield paragraph(
        """The decoder reports a finding when a message is invalid or unusual; `read --findings` prints these findings.
        The severity `error` means that a node drops the message, and `warning` and `note` mean that it does not.
        The fuzzer and Wireshark use the word [in other senses](../glossary.md#words-with-several-meanings)."""
    )
    rows = ((code(name), known.severity, known.text) for name, known in CODES.items())
    yield table(("code", "severity", "meaning"), rows)
