# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the helpers with which test_recordings.py judges the commands, so that its checks are known to be able to fail.

A *claim* is an event or a problem which says that something is wrong. It is false unless a real fault explains it. In
the recording "killed", searcher-0 (127.0.0.4) is killed after about 7 s. In "split", control-plane-0 and metastore-0
are cut off from janitor-0 and searcher-0 at about the same time.
"""

from statistics import median_high

import pytest

from tests.support.trust.capture_methods import CAPTURE_METHODS
from tests.support.trust.claims import claims_of_events, claims_of_problems
from tests.support.trust.frames import datagram_key, destination, epoch_seconds, source
from tests.support.trust.recorded import compare_claims, load_recording

SIDES = [["control-plane-0", "metastore-0"], ["janitor-0", "searcher-0"]]


def time_in(recording, *, second):
    return epoch_seconds(load_recording(recording).frames[0]) + second


def judge(recording, claims):
    claims = list(claims)
    margin = 0.75  # three gossip rounds, as in judge_recording
    return compare_claims(claims, claims, load_recording(recording).truth, lambda time: (time,), margin)


def judge_event(recording, kind, node_id=None, *, second=12, **fields):
    event = {"event": kind, "time": time_in(recording, second=second), "cluster_id": "search", "node_id": node_id}
    return judge(recording, claims_of_events([{**event, **fields}], load_recording(recording).truth))


@pytest.mark.parametrize(
    ("recording", "kind", "node_id", "fields"),
    [
        pytest.param("killed", "dead", "searcher-0", {"observer": "janitor-0"}, id="killed node"),
        pytest.param("killed", "unanswered", "janitor-0", {"to": "127.0.0.4:7280"}, id="Syn to the killed node"),
        pytest.param("split", "dead", "searcher-0", {"observer": "control-plane-0"}, id="other side of the split"),
        pytest.param("healthy", "changed", "searcher-0", {}, id="not a claim"),
    ],
)
def test_event_that_a_real_fault_explains_is_accepted(recording, kind, node_id, fields):
    assert judge_event(recording, kind, node_id, **fields).false == {}


@pytest.mark.parametrize(
    ("recording", "kind", "node_id", "fields"),
    [
        pytest.param("killed", "dead", "janitor-0", {"observer": "metastore-0"}, id="healthy node"),
        pytest.param("killed", "dead", "searcher-0", {"observer": "janitor-0", "second": 3}, id="before the kill"),
        pytest.param("killed", "dead", "searcher-0", {"cluster_id": "another"}, id="wrong cluster"),
        pytest.param("killed", "contradiction", "searcher-0", {}, id="nothing explains a contradiction"),
        pytest.param("killed", "unanswered", "janitor-0", {"to": "127.0.0.1:7280"}, id="Syn to a healthy node"),
        pytest.param("split", "dead", "searcher-0", {"observer": "janitor-0"}, id="same side of the split"),
    ],
)
def test_event_that_no_fault_explains_is_counted_as_false(recording, kind, node_id, fields):
    assert judge_event(recording, kind, node_id, **fields).false == {kind: 1}


def test_split_event_with_the_right_sides_counts_as_naming_the_fault():
    verdict = judge_event("split", "split", second=14, sides=SIDES)
    assert verdict.named == {"split": pytest.approx(7, abs=0.3)}  # the seconds since the fault began
    assert verdict.missed == []
    assert verdict.false == {}


def test_split_event_with_the_wrong_sides_is_false_and_misses_the_fault():
    wrong_sides = [["control-plane-0"], ["metastore-0", "janitor-0", "searcher-0"]]
    verdict = judge_event("split", "split", second=14, sides=wrong_sides)
    assert verdict.named == {}
    assert verdict.missed == ["split"]
    assert verdict.false == {"split": 1}


def dead_problem(nodes, severity="problem"):
    since = time_in("killed", second=8)
    return {"kind": "dead", "severity": severity, "cluster_id": "search", "nodes": nodes, "since": since, "until": None}


def test_problem_that_also_names_a_healthy_node_is_counted_as_false():
    assert judge("killed", claims_of_problems([dead_problem(["searcher-0"])])).false == {}
    assert judge("killed", claims_of_problems([dead_problem(["janitor-0", "searcher-0"])])).false == {"dead": 1}


def test_warning_is_an_accusation_but_a_note_is_not():
    note, warning = claims_of_problems(dead_problem(["searcher-0"], severity) for severity in ("note", "warning"))
    assert not note.is_accusation
    assert warning.is_accusation


def test_capture_on_a_slow_host_has_incoming_frames_late_and_outgoing_on_time():
    recording = load_recording("slow")
    host = recording.faulty
    [all_frames] = CAPTURE_METHODS["whole"](recording).files
    sent_at = {datagram_key(frame): epoch_seconds(frame) for frame in all_frames}

    [frames] = CAPTURE_METHODS["the faulty host"](recording).files
    assert len({datagram_key(frame) for frame in frames}) == len(frames)
    outgoing = [frame for frame in frames if source(frame) == host]
    incoming = [frame for frame in frames if destination(frame) == host]
    assert len(outgoing) + len(incoming) == len(frames)

    def delay(frame):
        return epoch_seconds(frame) - sent_at[datagram_key(frame)]

    assert set(map(delay, outgoing)) == {0}
    assert median_high(map(delay, incoming)) > 0.1


@pytest.mark.parametrize("method", CAPTURE_METHODS)
def test_capture_method_gives_the_same_frames_every_time(method):
    recording = load_recording("healthy")
    recording = recording._replace(frames=recording.frames[:300])
    capture = CAPTURE_METHODS[method]
    assert capture(recording).files == capture(recording).files
