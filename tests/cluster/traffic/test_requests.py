# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests how ``Pair`` matches answers with requests, and measures response times.

Messages have no IDs, so a SynAck is matched with a Syn by the heartbeat that it repeats.
"""

import pytest

from scapy_chitchat.cluster.traffic.peers import Peer
from scapy_chitchat.cluster.traffic.requests import Pair
from scapy_chitchat.util.units import MILLISECOND
from tests.support.scripted_messages import A, B, delivered_message


@pytest.fixture
def pair():
    return Pair(Peer(A.address, ""), Peer(B.address, ""))


def answer_syns(pair, response_times_ms, *, interval_ms=1000):
    """Send a Syn at each interval, and answer them after these response times."""
    for heartbeat, response_time_ms in enumerate(response_times_ms, start=1):
        sent_at = heartbeat * interval_ms * MILLISECOND
        syn = delivered_message(sent_at, "Syn", heartbeat=heartbeat)
        pair.open_requests.append(syn)
        assert pair.match_syn(heartbeat, now=sent_at + response_time_ms * MILLISECOND) is syn


@pytest.mark.parametrize(
    ("response_times_ms", "delay_ms"),
    [
        pytest.param([20] * 4, 0, id="too few answers"),
        pytest.param([20] * 5, 20, id="five answers"),
        pytest.param([20] * 5 + [8] + [20] * 4, 8, id="a fast one among the last five"),
        pytest.param([20] * 5 + [8] + [20] * 5, 20, id="a fast one before the last five"),
    ],
)
def test_delay_is_the_fastest_of_the_last_five_response_times(pair, response_times_ms, delay_ms):
    answer_syns(pair, response_times_ms)
    assert pair.delay == delay_ms * MILLISECOND


def test_only_one_response_time_is_measured_per_50_ms(pair):
    """A node that has stalled sends many late answers at once, and they shouldn't dominate the median."""
    answer_syns(pair, [10, 58, 58, 60], interval_ms=1)
    assert pair.response_times == [10 * MILLISECOND, 58 * MILLISECOND]


def test_syn_ack_with_an_unknown_heartbeat_matches_the_latest_lower_syn(pair):
    """The answering node may have heard a newer heartbeat from someone else."""
    syns = {heartbeat: delivered_message(time=heartbeat, kind="Syn", heartbeat=heartbeat) for heartbeat in (5, 7, 11)}
    pair.open_requests.extend(syns.values())
    assert pair.match_syn(heartbeat=9, now=20) is syns[7]


def test_response_time_is_not_measured_unless_the_heartbeat_matches_exactly(pair):
    syn = delivered_message(MILLISECOND, "Syn", heartbeat=5)
    pair.open_requests.append(syn)
    assert pair.match_syn(heartbeat=7, now=30 * MILLISECOND) is syn
    assert pair.response_times == []


def test_unmatched_answer_can_be_claimed_once_by_an_earlier_request(pair):
    assert pair.match_syn(heartbeat=9, now=50) is None
    assert pair.missing == 1

    later_syn, earlier_syn = delivered_message(time=60, kind="Syn"), delivered_message(time=40, kind="Syn")
    assert pair.take_unmatched_answer(later_syn) is False
    assert pair.take_unmatched_answer(earlier_syn) is True
    assert pair.take_unmatched_answer(earlier_syn) is False
    assert pair.missing == 0
