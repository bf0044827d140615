# SPDX-License-Identifier: GPL-2.0-or-later
"""The exact thresholds of the engine's rules, tested on single parts where a whole cluster would hide them."""

from __future__ import annotations

import json

import pytest

from scapy_chitchat.cluster import Settings
from scapy_chitchat.cluster.base.units import MILLISECOND, SECOND
from scapy_chitchat.cluster.inference.anomalies import Anomalies
from scapy_chitchat.cluster.inference.key_values import KeyValues
from scapy_chitchat.cluster.inference.timing import Samples, roundest
from scapy_chitchat.cluster.nodes.key_history import History
from scapy_chitchat.cluster.nodes.phi_window import DetectorSettings, Window
from scapy_chitchat.cluster.traffic.decoding import ReadSection
from scapy_chitchat.records.classes import KeyValueOp
from scapy_chitchat.records.identity import ChitchatId
from tests.support.scripted_messages import (
    A,
    B,
    C,
    Entry,
    ScriptedEngine,
    ScriptedNode,
    Section,
    engine_after_handshake,
    kv,
)


def test_a_run_that_speaks_again_has_its_name_back() -> None:
    engine = engine_after_handshake()
    again = ScriptedNode(1, generation=0)
    engine.syn(again, B, {again: Entry(heartbeat=2)})
    engine.syn(A, B, {A: Entry(heartbeat=8, max_version=1), B: Entry(heartbeat=3)})
    current = {
        node.generation_id for node in engine.cluster.at()[0].nodes if (node.node_id, node.run) == ("n1", "current")
    }
    assert current == {A.generation}


def test_an_interval_of_more_than_half_an_hour_is_kept() -> None:
    detector = DetectorSettings.of(Settings(max_interval=7200))
    window = Window()
    window.report(SECOND, detector)
    window.report(2401 * SECOND, detector)
    assert window.total == 2400 * SECOND


def test_a_subject_is_dead_since_the_first_verdict() -> None:
    window = Window()
    window.die(30)
    window.die(40)
    assert window.judged_dead == 30


def test_a_guess_is_the_median_as_round_as_can_be() -> None:
    samples = Samples()
    assert samples.guess == 0
    for value in (990, 1001, 5000):
        samples.add(value * MILLISECOND, value * MILLISECOND)
    assert samples.guess == SECOND
    assert roundest(1_200_000, 1_400_000) == 1_300_000


@pytest.mark.parametrize(("statements", "events"), [(4, 0), (5, 1), (6, 1)])
def test_five_statements_from_elsewhere_show_a_loopback_address(statements: int, events: int) -> None:
    engine = ScriptedEngine()
    for heartbeat in range(2, 2 + statements):
        engine.syn(A, B, {A: Entry(heartbeat=heartbeat)}, source="10.0.0.7:7280", destination="10.0.0.8:7280")
    assert len(engine.events_of("odd-address")) == events


def test_a_version_with_another_key_is_contested() -> None:
    history = History()
    for key in "kl":
        news = history.add(ReadSection(("n", 1, "127.0.0.1:7280"), 0, 0, [KeyValueOp(key, "v", 1, "Set")], 1), 1, 0)
    assert [each.version for each in news[1]] == [1]


def test_nobody_is_patient_for_a_whole_window_of_heartbeats() -> None:
    detector = DetectorSettings.of(Settings(window=10))
    window = Window(alive=True)
    for second in range(1, 20):
        window.report(second * SECOND, detector)
    assert window.patience(detector, 9) > 0
    assert window.patience(detector, 10) == -1


def test_a_node_that_spoke_once_and_began_again() -> None:
    engine = ScriptedEngine()
    engine.syn(A, B, {A: Entry(heartbeat=50)})
    engine.wait(11_000)
    engine.syn(A, B, {A: Entry(heartbeat=2)})
    assert len(engine.events_of("restarted")) == 1


def test_stretches_of_known_versions_are_kept_apart() -> None:
    history = History()
    for start, reached in ((0, 2), (8, 9), (4, 5), (3, 4), (8, 10)):
        history.add(ReadSection(("n", 1, "127.0.0.1:7280"), 0, start, [], reached), reached, 0)
    assert history.covered == [(0, 2, 2), (3, 5, 5), (8, 10, 10)]


def test_a_state_can_be_asked_for_at_a_later_time() -> None:
    engine = engine_after_handshake()
    for turn in range(4):
        engine.wait(1000)
        engine.syn(B, A, {A: Entry(heartbeat=10 + turn, max_version=1), B: Entry(heartbeat=10 + 2 * turn)})
    engine.cluster.finish()
    now, later = (engine.cluster.at(time)[0].observers[1].replicas[0].phi for time in (None, engine.now + 2 * SECOND))
    assert now is not None
    assert later is not None
    assert later > now + 0.1


def test_a_state_is_json_with_its_nodes_and_observers() -> None:
    state = json.loads(engine_after_handshake().cluster.at()[0].as_json())
    assert [(node["node_id"], node["max_version"], node["run"]) for node in state["nodes"]] == [
        ("n1", 1, "current"),
        ("n2", 0, "current"),
    ]
    assert [each["node_id"] for each in state["observers"]] == ["n1", "n2"]


def test_a_node_that_was_not_dead_shows_no_grace_period() -> None:
    engine = engine_after_handshake()
    for turn in range(4):
        engine.wait(1000)
        engine.syn(B, A, {A: Entry(heartbeat=10 + turn, max_version=1), B: Entry(heartbeat=10 + 2 * turn)})
    engine.syn(B, A, {B: Entry(heartbeat=18)})
    assert [event.event for event in engine.events if event.event in ("alive", "dropped")] == ["alive", "dropped"]
    assert engine.cluster.estimates()[0].dead_grace is None


def test_who_claims_too_much_is_named_once() -> None:
    engine = engine_after_handshake()
    engine.syn(B, A, {A: Entry(heartbeat=2, max_version=7), B: Entry(heartbeat=5)})
    for heartbeat in (20, 30, 40):
        engine.wait(11_000)
        engine.syn(A, B, {A: Entry(heartbeat=heartbeat, max_version=6), B: Entry(heartbeat=3)})
    assert len(engine.events_of("contradiction")) == 1


def test_a_node_that_answers_first_has_read_all_that_its_heartbeat_allows() -> None:
    engine = ScriptedEngine()
    engine.syn(C, B, {C: Entry(heartbeat=2, max_version=6)})
    engine.ack(C, B, Section(C, [kv("k", version=6)], from_version=5))
    engine.syn(A, B, {A: Entry(heartbeat=2)})
    engine.syn_ack(B, A, {A: Entry(heartbeat=2), B: Entry(heartbeat=4), C: Entry(heartbeat=2)})
    assert [(event.node_id, event.observer and event.observer.node_id) for event in engine.events_of("gap")] == [
        ("n3", "n2")
    ]


def test_who_said_nothing_for_long_is_no_observer() -> None:
    engine = engine_after_handshake()
    counts = [engine.cluster.figures(time)[0].observers for time in (None, engine.now + 3600 * SECOND)]
    assert counts == [2, 0]


def test_old_versions_are_looked_for_when_there_are_twice_as_many(monkeypatch: pytest.MonkeyPatch) -> None:
    sizes: list[int] = []
    tidy = KeyValues.tidy

    def counted(self: KeyValues, subject: int, history: History) -> None:
        sizes.append(len(history.order))
        tidy(self, subject, history)

    monkeypatch.setattr(KeyValues, "tidy", counted)
    engine = engine_after_handshake()
    for version in range(2, 140):
        engine.ack(A, B, Section(A, [kv("k", version=version)], from_version=version - 1))
    assert sizes == [129]


def test_the_defaults_are_those_of_the_crate() -> None:
    settings = Settings()
    assert (settings.threshold, settings.window, settings.max_interval) == (8.0, 1000, 10.0)


@pytest.mark.parametrize(("size", "events"), [(58_955, 0), (58_957, 1)])
def test_a_digest_near_the_limit_is_told_of_once(size: int, events: int) -> None:
    said: list[object] = []
    anomalies = Anomalies([ChitchatId("n1", 1, "")], lambda *_, **more: said.append(more))
    digest = engine_after_handshake().cluster._trackers["c"].observers[0].last_digest
    for _ in range(2):
        anomalies.check_digest(0, digest, size)
    assert len(said) == events


def test_a_key_that_fits_no_datagram_is_stuck_only_while_others_lack_it() -> None:
    said: list[object] = []
    anomalies = Anomalies([ChitchatId("n1", 1, "")], lambda *_, **more: said.append(more))
    empty = ReadSection(ChitchatId("n1", 1, ""), 0, 5, [], 0)
    for sender_version in (5, 5, 5, 5):
        anomalies.check_section(0, empty, sender_version, is_first=True)
        anomalies.check_section(0, empty, 6, is_first=False)  # other sections have filled the datagram
    assert not anomalies.is_stuck(0)
    for sender_version in (6, 6, 6, 6):
        anomalies.check_section(0, empty, sender_version, is_first=True)
    assert anomalies.is_stuck(0)
    assert said == [{"from_version_excluded": 5, "behind": 1}]


def test_a_subject_is_alive_at_the_threshold_itself() -> None:
    detector = DetectorSettings.of(Settings(initial_interval=1.0))
    window = Window()
    for second in (1, 2):
        window.report(second * SECOND, detector)
    assert [window.verdict(10 * SECOND + more, detector) for more in (0, 1)] == [True, False]
