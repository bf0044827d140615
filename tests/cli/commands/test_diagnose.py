# SPDX-License-Identifier: GPL-2.0-or-later
"""The exit code of ``diagnose``."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from scapy_chitchat.analysis.verdict import PartVerdict
from scapy_chitchat.capture import Counters
from scapy_chitchat.cli.commands import diagnose


@pytest.mark.parametrize(
    ("severity", "interrupted", "code"), [("warning", False, 3), ("note", False, 0), ("warning", True, 130)]
)
def test_diagnose_exit_code_depends_on_severity_and_interruption(severity: str, interrupted: bool, code: int) -> None:
    part = SimpleNamespace(reader=SimpleNamespace(messages=1, warnings=list, undecoded=str))
    ending = diagnose._ReadOutcome(part, [], Counters(), [], failed=False, interrupted=interrupted)
    assert diagnose._finish(PartVerdict([SimpleNamespace(severity=severity)]), ending) == code
