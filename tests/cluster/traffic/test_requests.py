# SPDX-License-Identifier: GPL-2.0-or-later
"""Matching answers with requests, and measuring response times."""

from __future__ import annotations

import pytest

from scapy_chitchat.cluster.base.units import MILLISECOND
from scapy_chitchat.cluster.traffic.peers import Peer
from scapy_chitchat.cluster.traffic.requests import Pair
from tests.support.scripted_messages import delivered_message


def answered(pair: Pair, *answers: tuple[int, int]) -> None:
    """Let Syns be answered: when each was sent, and how long it took, in milliseconds."""
    for heartbeat, (sent, took) in enumerate(answers, start=1):
        pair.open_requests.append(delivered_message(sent * MILLISECOND, "Syn", heartbeat=heartbeat))
        assert pair.match_syn(heartbeat, (sent + took) * MILLISECOND) is not None


def pair() -> Pair:
    return Pair(Peer("127.0.0.1:7280", ""), Peer("127.0.0.2:7280", ""))


@pytest.mark.parametrize(("answers", "delay"), [(4, 0), (5, 20)])
def test_delay_is_the_fastest_of_the_last_five_response_times(answers: int, delay: int) -> None:
    far = pair()
    answered(far, *((1000 * number, 20) for number in range(1, answers + 1)))
    assert far.delay == delay * MILLISECOND
    answered(far, (9000, 8), *((9000 + 1000 * number, 20) for number in range(1, 5)))
    assert far.delay == 8 * MILLISECOND
    answered(far, (20_000, 20))
    assert far.delay == 20 * MILLISECOND, "the last five count"


def test_only_one_response_time_is_measured_per_50_ms() -> None:
    woken = pair()
    answered(woken, (1000, 10), (1001, 58), (1002, 58), (1003, 60))
    assert [each // MILLISECOND for each in woken.response_times] == [10, 58]


def test_unmatched_answer_can_be_claimed_once_by_an_earlier_request() -> None:
    late = pair()
    assert late.match_syn(9, 50) is None
    assert late.missing == 1
    assert late.take_unmatched_answer(delivered_message(60, "Syn")) is False, "the answer came before"
    assert late.take_unmatched_answer(delivered_message(40, "Syn")) is True
    assert late.take_unmatched_answer(delivered_message(40, "Syn")) is False
    assert late.missing == 0


def test_response_time_is_not_measured_unless_the_heartbeat_matches_exactly() -> None:
    unsure = pair()
    unsure.open_requests.append(delivered_message(MILLISECOND, "Syn", heartbeat=5))
    assert unsure.match_syn(7, 30 * MILLISECOND) is not None
    assert not unsure.response_times


def test_syn_ack_with_an_unknown_heartbeat_matches_the_latest_lower_syn() -> None:
    pair = Pair(Peer("127.0.0.1:7280", ""), Peer("127.0.0.2:7280", ""))
    syns = [delivered_message(time, "Syn", heartbeat=time) for time in (5, 7, 11)]
    pair.open_requests.extend(syns)
    assert pair.match_syn(9, 20) is syns[1]
