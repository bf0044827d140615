# SPDX-License-Identifier: GPL-2.0-or-later
"""The folders of a campaign's findings have the numbers that its summary prints."""

from __future__ import annotations

from pathlib import Path

from scapy_chitchat.fuzz import CampaignFinding, CampaignProgress, Context, Plan, read_finding
from scapy_chitchat.fuzz.search.finding_store import Findings


def test_withdraw_renumbers_the_folders_of_later_findings(tmp_path: Path) -> None:
    findings = Findings(None, Plan(), CampaignProgress(), tmp_path, print)
    first, second = (
        CampaignFinding(group, group, "order", 1, 0, "127.0.0.1:7280", "", "c", Context().receiver, messages=(b"x",))
        for group in ("first", "second")
    )
    findings.save(first)
    findings.save(second)
    findings.withdraw(first)
    assert [path.name for path in tmp_path.iterdir()] == [Path(second.folder).name] == ["01-second"]
    assert read_finding(tmp_path / "01-second").group == "second"
    assert "02-" not in (tmp_path / "01-second" / "README.txt").read_text("utf-8")
