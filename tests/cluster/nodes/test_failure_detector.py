"""When an observer takes a subject for alive, and what the settings of its failure detector must have been."""

from __future__ import annotations

import pytest

from scapy_chitchat.cluster import Settings
from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.cluster.inference.timing import roundest
from scapy_chitchat.cluster.nodes.phi_window import DetectorSettings, Window
from tests.support.scripted_messages import A, B, Entry, ScriptedNode, engine_after_handshake

_DETECTOR = DetectorSettings.of(Settings())


def test_subject_is_not_alive_until_there_is_one_interval() -> None:
    window = Window()
    window.report(SECOND, _DETECTOR)
    assert window.verdict(SECOND, _DETECTOR) is False
    window.report(2 * SECOND, _DETECTOR)
    assert window.verdict(2 * SECOND, _DETECTOR) is True
    assert window.phi(4 * SECOND, _DETECTOR) == pytest.approx(2 * 6 / 26)


def test_subject_is_dead_once_phi_exceeds_the_threshold() -> None:
    window = Window()
    for second in range(1, 12):
        window.report(second * SECOND, _DETECTOR)
    limit = 8 * (10 + 25) / 15
    assert window.verdict(11 * SECOND + int(limit * SECOND) - 1, _DETECTOR) is True
    assert window.verdict(11 * SECOND + int(limit * SECOND) + 1, _DETECTOR) is False
    window.die(30 * SECOND)
    assert (window.count, window.last, window.judged_dead) == (0, 11 * SECOND, 30 * SECOND)


def test_full_window_drops_its_oldest_intervals() -> None:
    detector = DetectorSettings.of(Settings(window=3))
    window = Window()
    now = SECOND
    window.report(now, detector)
    for interval in (9, 1, 2, 3, 4):
        now += interval * SECOND
        window.report(now, detector)
    assert (window.count, window.total) == (3, (2 + 3 + 4) * SECOND)


def test_heartbeats_seen_only_in_the_observers_digests_make_a_subject_alive() -> None:
    engine = engine_after_handshake()
    for turn in range(3):
        assert engine.replica(B, A).alive is not True
        engine.wait(1000)
        engine.syn(B, A, {A: Entry(heartbeat=10 + turn, max_version=1), B: Entry(heartbeat=10 + 2 * turn)})
    engine.cluster.finish()
    assert engine.replica(B, A).alive is True


def test_heartbeat_that_the_observer_did_not_adopt_does_not_lower_phi() -> None:
    phis = []
    for stated in (12, 30):
        engine = engine_after_handshake()
        for turn in range(3):
            engine.wait(1000)
            engine.syn(B, A, {A: Entry(heartbeat=10 + turn, max_version=1), B: Entry(heartbeat=10 + 2 * turn)})
        engine.wait(1000)
        engine.syn(A, B, {A: Entry(heartbeat=30, max_version=1), B: Entry(heartbeat=14)})
        engine.wait(5000)
        engine.syn(
            B, A, {A: Entry(heartbeat=stated, max_version=1), B: Entry(heartbeat=16)}
        )  # a round, and one message read: was it that Syn?
        phis.append(engine.replica(B, A).phi)
    unheard, heard = phis
    assert unheard is not None
    assert heard is not None
    assert unheard > heard


def test_interval_longer_than_max_interval_is_not_recorded() -> None:
    window = Window()
    window.report(SECOND, _DETECTOR)
    window.report(12 * SECOND, _DETECTOR)
    assert window.count == 0


def test_total_stays_correct_after_the_window_has_wrapped_many_times() -> None:
    window = Window()
    detector = DetectorSettings.of(Settings(window=10))
    for second in range(1, 100):
        window.report(second * SECOND, detector)
    assert (window.count, window.total) == (10, 10 * SECOND)


def test_verdict_is_none_if_it_depends_on_intervals_from_before_the_capture() -> None:
    window = Window(incomplete_since=SECOND)
    assert window.verdict(2 * SECOND, _DETECTOR) is None
    window.report(2 * SECOND, _DETECTOR)
    window.report(3 * SECOND, _DETECTOR)
    assert window.verdict(4 * SECOND, _DETECTOR) is True
    assert window.verdict(30 * SECOND, _DETECTOR) is None, "with a thousand intervals of a second it would be dead"
    assert window.verdict(99 * SECOND, _DETECTOR) is False


@pytest.mark.parametrize(
    ("low", "high", "value"), [(0.7, 1.08, 1.0), (0.07, 0.48, 0.2), (3.76, 4.0068, 4.0), (1.999, 2.2, 2.0)]
)
def test_roundest_picks_a_round_number_of_seconds_in_the_range(low: float, high: float, value: float) -> None:
    assert roundest(round(low * SECOND), round(high * SECOND)) == round(value * SECOND)


def test_steadily_increasing_heartbeat_emits_exactly_one_alive_event() -> None:
    engine = engine_after_handshake()
    heartbeat = 3
    for turn in range(4):
        engine.wait(1000)
        heartbeat += 2
        engine.syn(A, B, {A: Entry(heartbeat=heartbeat, max_version=1), B: Entry(heartbeat=3 + 2 * turn)})
        engine.syn_ack(B, A, {A: Entry(heartbeat=heartbeat, max_version=1), B: Entry(heartbeat=5 + 2 * turn)})
        engine.syn(B, ScriptedNode(9), {A: Entry(heartbeat=heartbeat, max_version=1), B: Entry(heartbeat=6 + 2 * turn)})
    alive = [event for event in engine.events_of("alive") if event.node_id == "n1"]
    assert [event.observer and event.observer.node_id for event in alive] == ["n2"]
    assert engine.replica(B, A).alive is True
    assert engine.replica(A, A).alive is True
