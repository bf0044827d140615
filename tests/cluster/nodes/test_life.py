# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests how ``Life`` uses the heartbeat after a silence to tell a stalled node from one that was cut off."""

import pytest

from scapy_chitchat.cluster.nodes.life import Absence, Life
from scapy_chitchat.util.units import SECOND


@pytest.mark.parametrize(
    ("increase", "has_stalled"),
    [pytest.param(1, True, id="a single round"), pytest.param(20, False, id="a round every second")],
)
def test_silence_is_a_stall_only_if_the_heartbeat_barely_increased(increase, has_stalled):
    silent_from, silent_until = 1 * SECOND, 21 * SECOND
    life = Life.first_named(silent_from)
    life.came_alive(silent_from)
    life.heartbeat_rose(heartbeat=10, now=silent_from, interval=SECOND, capture_resumed=0)
    life.heartbeat_rose(heartbeat=10 + increase, now=silent_until, interval=SECOND, capture_resumed=0)
    life.spoke_after_pause(interval=SECOND)
    assert life.absences == [Absence(silent_from, silent_until, has_stalled=has_stalled)]
