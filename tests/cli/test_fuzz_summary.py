# SPDX-License-Identifier: GPL-2.0-or-later
"""The text of ``fuzz run`` fits a terminal, and gives advice that can be followed."""

from scapy_chitchat.cli.commands.fuzz.summary import summary
from scapy_chitchat.fuzz import Report
from tests.support.model_applications import KEYS, Application, Bug, campaign_of, virtual_time


def test_long_lists_are_counted_and_whole_in_the_report():
    keys = {f"a_rather_long_key_{letter}": "x" for letter in "abcdefghijkl"}
    with virtual_time() as clock:
        campaign = campaign_of(Application((), keys), clock, 1, 8)
        lines, report = list(summary(campaign)), Report.of(campaign)
    assert max(map(len, lines)) <= 80
    assert sorted(report.keys) == sorted(keys)
    assert any(line.endswith("and 10 more") for line in lines)
    assert any(line.endswith(f"--seconds {report.seconds_needed}") for line in lines)


def test_after_a_finding_the_advice_is_to_fix_it():
    with virtual_time() as clock:
        text = "\n".join(summary(campaign_of(Application((Bug("key", "panic"),), KEYS), clock, 1, 8)))
    assert "fix them first" in text
    assert "--seconds" not in text
