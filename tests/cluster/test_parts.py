"""Parts of the engine on their own, where a whole cluster hides their mistakes."""

from __future__ import annotations

import pytest

from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.cluster.nodes.key_history import History
from scapy_chitchat.cluster.nodes.owners import Owners
from scapy_chitchat.cluster.traffic.decoding import ReadSection
from scapy_chitchat.cluster.traffic.inbox import MAX_BYTES, Inbox
from scapy_chitchat.cluster.traffic.peers import Peer
from scapy_chitchat.cluster.traffic.requests import Pair
from scapy_chitchat.records.classes import KeyValueOp
from scapy_chitchat.records.identity import ChitchatId
from tests.support.scripted_messages import delivered


@pytest.mark.parametrize("left", [0, 1])
def test_a_socket_has_room_again_for_as_much_as_was_read(left: int) -> None:
    inbox = Inbox()
    for time in range(1, 2 * MAX_BYTES // 10_000):
        assert inbox.put(delivered(time))
        assert len(inbox.settle(int(time > left), time, False, None).read) == (time > left)
        assert len(inbox.waiting) == left


def test_a_higher_heartbeat_answers_the_latest_syn_below_it() -> None:
    pair = Pair(Peer("127.0.0.1:7280", ""), Peer("127.0.0.2:7280", ""))
    syns = [delivered(time, "Syn", heartbeat=time) for time in (5, 7, 11)]
    pair.open_requests.extend(syns)
    assert pair.match_syn(9, 20) is syns[1]


def test_a_silence_says_who_was_silent_and_for_how_long() -> None:
    said = []
    owners = Owners(
        [ChitchatId("n", 1, "127.0.0.1:7280")] * 3, lambda event, run, **added: said.append((event, run, added))
    )
    owners.add_generations(dict.fromkeys(range(3), 0), 0)
    said.clear()
    owners.report_silence(1, 11 * SECOND, observer=0, pause=0, now=100 * SECOND)
    owners.report_silence(1, 0, observer=2, pause=7 * SECOND, now=200 * SECOND)
    owners.take_own_heartbeat(2, 5, Inbox(), 297 * SECOND, SECOND)
    owners.report_silence(2, 0, observer=0, pause=0, now=300 * SECOND)
    owners.take_own_heartbeat(2, 6, Inbox(), 310 * SECOND, SECOND)
    assert said == [
        ("silent", 1, {"seconds": 11.0, "silent": "subject"}),
        ("silent", 2, {"seconds": 7.0, "silent": "observer"}),
        ("silent", 2, {"seconds": 13.0, "silent": "subject"}),
    ]


def test_a_section_is_read_again_after_its_node_restarted() -> None:
    history = History()
    section = ReadSection(("n", 1, "127.0.0.1:7280"), 0, 0, [KeyValueOp("k", "v", 1, "Set")], 1)
    history.add(section, 1, 0)
    assert history.has(section, 1)
    history.restart()
    assert not history.has(section, 1)
