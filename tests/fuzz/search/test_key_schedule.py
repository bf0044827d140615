# SPDX-License-Identifier: GPL-2.0-or-later
"""The schedule defers deviations that resemble a culprit."""

from scapy_chitchat.fuzz.search.key_schedule import Schedule, Stage
from scapy_chitchat.fuzz.strategies.deviations import Deviation


def test_defer_similar_does_not_hold_back_other_parts_of_the_value():
    culprit, alike, other = (
        Deviation("k", value, part=part) for value, part in (("a", "/2"), ("b", "/2"), ("c", "/1"))
    )
    schedule = Schedule([Stage.QUICK], 10)
    schedule.add([alike, other])
    schedule.mark_sent([alike, other])
    while schedule.defer_similar(culprit, [alike, other]):
        pass
    assert schedule.next_test(10, lambda _: False, include_deferred=False) == (Stage.QUICK, [other])
    assert schedule.waiting_for(Stage.QUICK) == 1
