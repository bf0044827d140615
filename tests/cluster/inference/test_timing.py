# SPDX-License-Identifier: GPL-2.0-or-later
"""Estimating the nodes' settings."""

from __future__ import annotations

from scapy_chitchat.cluster.base.settings import Settings
from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.cluster.inference.timing import Timing
from scapy_chitchat.cluster.nodes.rounds import Rounds


def test_gossip_interval_is_estimated_from_the_time_between_rounds() -> None:
    timing, rounds = Timing(Settings(), []), Rounds()
    for second in (2, 4, 6):
        timing.round_began(rounds, second * SECOND)
        rounds.began(second, "10.0.0.1:1", second * SECOND, last_stall=(0, 0))
    assert timing.interval == 2 * SECOND
