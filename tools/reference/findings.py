# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes findings.md from the decoder's table of codes."""

from __future__ import annotations

from collections.abc import Iterator

from scapy_chitchat.records.checks import CODES
from tools.reference.markdown import code, paragraph, table


def page() -> Iterator[str]:
    yield "# Finding codes"
    yield paragraph(
        """When a message is invalid or unusual, the decoder reports a finding with one of the codes below. To see the
        findings in a capture, run `read --findings`. An `error` means that a node would drop the message, while a
        `warning` or a `note` is not a reason to drop it. The fuzzer and Wireshark also use the word "finding", but with
        [different meanings](../glossary.md#words-with-several-meanings)."""
    )
    rows = ((code(name), known.severity, known.text) for name, known in CODES.items())
    yield table(("code", "severity", "meaning"), rows)
