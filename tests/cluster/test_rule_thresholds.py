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


def test_replaced_generation_becomes_current_again_if_it_sends_a_new_digest() -> None:
    engine = engine_after_handshake()
    again = ScriptedNode(1, generation=0)
    engine.syn(again, B, {again: Entry(heartbeat=2)})
    engine.syn(A, B, {A: Entry(heartbeat=8, max_version=1), B: Entry(heartbeat=3)})
    current = {
        node.generation_id for node in engine.cluster.at()[0].nodes if (node.node_id, node.run) == ("n1", "current")
    }
    assert current == {A.generation}


def test_interval_of_40_minutes_is_recorded_without_overflow() -> None:
    detector = DetectorSettings.of(Settings(max_interval=7200))
    window = Window()
    window.report(SECOND, detector)
    window.report(2401 * SECOND, detector)
    assert window.total == 2400 * SECOND


def test_judged_dead_is_the_time_of_the_first_dead_verdict() -> None:
    window = Window()
    window.die(30)
    window.die(40)
    assert window.judged_dead == 30


def test_guess_is_a_round_number_near_the_median_sample() -> None:
    samples = Samples()
    assert samples.guess == 0
    for value in (990, 1001, 5000):
        samples.add(value * MILLISECOND, value * MILLISECOND)
    assert samples.guess == SECOND
    assert roundest(1_200_000, 1_400_000) == 1_300_000


@pytest.mark.parametrize(("statements", "events"), [(4, 0), (5, 1), (6, 1)])
def test_loopback_address_is_reported_once_after_five_syns_between_hosts(statements: int, events: int) -> None:
    engine = ScriptedEngine()
    for heartbeat in range(2, 2 + statements):
        engine.syn(A, B, {A: Entry(heartbeat=heartbeat)}, source="10.0.0.7:7280", destination="10.0.0.8:7280")
    assert len(engine.events_of("odd-address")) == events


def test_add_returns_a_known_version_with_different_contents_as_contested() -> None:
    history = History()
    for key in "kl":
        news = history.add(ReadSection(("n", 1, "127.0.0.1:7280"), 0, 0, [KeyValueOp(key, "v", 1, "Set")], 1), 1, 0)
    assert [each.version for each in news[1]] == [1]


def test_patience_is_negative_if_the_whole_window_could_be_replaced() -> None:
    detector = DetectorSettings.of(Settings(window=10))
    window = Window(alive=True)
    for second in range(1, 20):
        window.report(second * SECOND, detector)
    assert window.patience(detector, 9) > 0
    assert window.patience(detector, 10) == -1


def test_lower_heartbeat_11_seconds_after_a_nodes_only_digest_is_a_restart() -> None:
    engine = ScriptedEngine()
    engine.syn(A, B, {A: Entry(heartbeat=50)})
    engine.wait(11_000)
    engine.syn(A, B, {A: Entry(heartbeat=2)})
    assert len(engine.events_of("restarted")) == 1


def test_covered_ranges_are_merged_only_if_they_touch_or_overlap() -> None:
    history = History()
    for start, reached in ((0, 2), (8, 9), (4, 5), (3, 4), (8, 10)):
        history.add(ReadSection(("n", 1, "127.0.0.1:7280"), 0, start, [], reached), reached, 0)
    assert history.covered == [(0, 2, 2), (3, 5, 5), (8, 10, 10)]


def test_at_a_later_time_gives_a_higher_phi() -> None:
    engine = engine_after_handshake()
    for turn in range(4):
        engine.wait(1000)
        engine.syn(B, A, {A: Entry(heartbeat=10 + turn, max_version=1), B: Entry(heartbeat=10 + 2 * turn)})
    engine.cluster.finish()
    now, later = (engine.cluster.at(time)[0].observers[1].replicas[0].phi for time in (None, engine.now + 2 * SECOND))
    assert now is not None
    assert later is not None
    assert later > now + 0.1


def test_state_json_lists_nodes_and_observers() -> None:
    state = json.loads(engine_after_handshake().cluster.at()[0].as_json())
    assert [(node["node_id"], node["max_version"], node["run"]) for node in state["nodes"]] == [
        ("n1", 1, "current"),
        ("n2", 0, "current"),
    ]
    assert [each["node_id"] for each in state["observers"]] == ["n1", "n2"]


def test_dead_grace_is_not_estimated_from_a_node_that_is_dropped_while_alive() -> None:
    engine = engine_after_handshake()
    for turn in range(4):
        engine.wait(1000)
        engine.syn(B, A, {A: Entry(heartbeat=10 + turn, max_version=1), B: Entry(heartbeat=10 + 2 * turn)})
    engine.syn(B, A, {B: Entry(heartbeat=18)})
    assert [event.event for event in engine.events if event.event in ("alive", "dropped")] == ["alive", "dropped"]
    assert engine.cluster.estimates()[0].dead_grace is None


def test_lasting_contradiction_is_reported_only_once() -> None:
    engine = engine_after_handshake()
    engine.syn(B, A, {A: Entry(heartbeat=2, max_version=7), B: Entry(heartbeat=5)})
    for heartbeat in (20, 30, 40):
        engine.wait(11_000)
        engine.syn(A, B, {A: Entry(heartbeat=heartbeat, max_version=6), B: Entry(heartbeat=3)})
    assert len(engine.events_of("contradiction")) == 1


def test_gap_event_is_emitted_for_a_section_read_before_the_first_digest() -> None:
    engine = ScriptedEngine()
    engine.syn(C, B, {C: Entry(heartbeat=2, max_version=6)})
    engine.ack(C, B, Section(C, [kv("k", version=6)], from_version=5))
    engine.syn(A, B, {A: Entry(heartbeat=2)})
    engine.syn_ack(B, A, {A: Entry(heartbeat=2), B: Entry(heartbeat=4), C: Entry(heartbeat=2)})
    assert [(event.node_id, event.observer and event.observer.node_id) for event in engine.events_of("gap")] == [
        ("n3", "n2")
    ]


def test_figures_do_not_count_observers_that_have_been_silent_for_an_hour() -> None:
    engine = engine_after_handshake()
    counts = [engine.cluster.figures(time)[0].observers for time in (None, engine.now + 3600 * SECOND)]
    assert counts == [2, 0]


def test_history_is_first_tidied_when_it_exceeds_128_versions(monkeypatch: pytest.MonkeyPatch) -> None:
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


def test_default_settings_match_the_chitchat_crate() -> None:
    settings = Settings()
    assert (settings.threshold, settings.window, settings.max_interval) == (8.0, 1000, 10.0)


@pytest.mark.parametrize(("size", "events"), [(58_955, 0), (58_957, 1)])
def test_digest_that_fills_90_percent_of_a_datagram_is_reported_once(size: int, events: int) -> None:
    said: list[object] = []
    anomalies = Anomalies([ChitchatId("n1", 1, "")], lambda *_, **more: said.append(more))
    digest = engine_after_handshake().cluster._trackers["c"].observers[0].last_digest
    for _ in range(2):
        anomalies.check_digest(0, digest, size)
    assert len(said) == events


def test_stuck_is_emitted_only_once_while_it_lasts() -> None:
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


def test_subject_is_still_alive_when_phi_equals_the_threshold() -> None:
    detector = DetectorSettings.of(Settings(initial_interval=1.0))
    window = Window()
    for second in (1, 2):
        window.report(second * SECOND, detector)
    assert [window.verdict(10 * SECOND + more, detector) for more in (0, 1)] == [True, False]
