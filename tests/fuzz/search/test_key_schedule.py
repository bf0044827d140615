# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for Schedule, which decides which deviations from the real keys are tested next.

Once a deviation is known to trigger a bug, similar ones are deferred, because they would only trigger it again.
"""

from scapy_chitchat.fuzz.search.key_schedule import Schedule, Stage
from scapy_chitchat.fuzz.strategies.deviations import Deviation


def test_defer_similar_does_not_hold_back_other_parts_of_the_value():
    culprit = Deviation("meta", '{"cores":0,"ram":8}', part="/cores")
    same_part = Deviation("meta", '{"cores":-1,"ram":8}', part="/cores")
    other_part = Deviation("meta", '{"cores":2,"ram":0}', part="/ram")
    suspects = [same_part, other_part]
    schedule = Schedule([Stage.QUICK], max_deviations=10)
    schedule.add(suspects)
    schedule.mark_sent(suspects)

    while schedule.defer_similar(culprit, suspects):  # each call widens the definition of "similar"
        pass

    next_test = schedule.next_test(max_members=10, is_held=lambda deviation: False, include_deferred=False)
    assert next_test == (Stage.QUICK, [other_part])
    assert schedule.tests_left(Stage.QUICK, max_members=1) == 1
