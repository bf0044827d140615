# SPDX-License-Identifier: GPL-2.0-or-later
"""What a generation's heartbeat proves about its pauses."""

from __future__ import annotations

import pytest

from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.cluster.nodes.life import Absence, Life


@pytest.mark.parametrize(("heartbeat", "has_stalled"), [(11, True), (30, False)])
def test_silence_is_a_stall_only_if_the_heartbeat_barely_increased(heartbeat: int, has_stalled: bool) -> None:
    life = Life.first_named(SECOND)
    life.came_alive(SECOND)
    life.heartbeat_rose(10, SECOND, interval=SECOND, capture_resumed=0)
    life.heartbeat_rose(heartbeat, 21 * SECOND, interval=SECOND, capture_resumed=0)
    life.spoke_after_pause(SECOND)
    assert life.absences == [Absence(SECOND, 21 * SECOND, has_stalled)]
