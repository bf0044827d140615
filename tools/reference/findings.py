# SPDX-License-Identifier: GPL-2.0-or-later
"""Generates docs/reference/findings.md. To change a finding's description, edit CODES in records/checks.py."""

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
    rows = ((code(name), definition.severity, definition.text) for name, definition in CODES.items())
    yield table(("code", "severity", "meaning"), rows)
