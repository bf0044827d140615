"""How a silence is reported, and how a restart resets the history of keys."""

from __future__ import annotations

from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.cluster.nodes.key_history import History
from scapy_chitchat.cluster.nodes.owners import Owners
from scapy_chitchat.cluster.traffic.decoding import ReadSection
from scapy_chitchat.cluster.traffic.inbox import Inbox
from scapy_chitchat.records.classes import KeyValueOp
from scapy_chitchat.records.identity import ChitchatId


def test_report_silence_emits_how_long_the_subject_was_silent() -> None:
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


def test_restart_makes_the_history_forget_which_sections_it_already_has() -> None:
    history = History()
    section = ReadSection(("n", 1, "127.0.0.1:7280"), 0, 0, [KeyValueOp("k", "v", 1, "Set")], 1)
    history.add(section, 1, 0)
    assert history.has(section, 1)
    history.restart()
    assert not history.has(section, 1)
