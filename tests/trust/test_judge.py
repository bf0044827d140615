# SPDX-License-Identifier: GPL-2.0-or-later
"""The judge of recordings: a false claim is found, a true one is not, and ways of capturing show what they say."""

from __future__ import annotations

import pytest

from tests.support.trust.capture_methods import CAPTURE_METHODS
from tests.support.trust.claims import claims_of_events, claims_of_problems
from tests.support.trust.frames import datagram_key, destination, epoch_seconds, source
from tests.support.trust.recorded import compare_claims, load_recording


def verdict_of(cluster, after, event, node, **more):
    """The verdict on one event, so many seconds after the start of a cluster."""
    truth = load_recording(cluster).truth
    time = epoch_seconds(load_recording(cluster).frames[0]) + after
    said = {"event": event, "time": time, "cluster_id": "search", "node_id": node, "observer": None, **more}
    claims = list(claims_of_events([said], truth))
    return compare_claims(claims, claims, truth, lambda shown: (shown,), 0.75)


@pytest.mark.parametrize(
    ("cluster", "after", "event", "node", "more", "false"),
    [
        ("killed", 12, "dead", "searcher-0", {"observer": "janitor-0"}, False),
        ("killed", 12, "dead", "janitor-0", {"observer": "metastore-0"}, True),
        ("killed", 3, "dead", "searcher-0", {"observer": "janitor-0"}, True),
        ("killed", 12, "contradiction", "searcher-0", {}, True),
        ("killed", 12, "unanswered", "janitor-0", {"to": "127.0.0.4:7280"}, False),
        ("killed", 12, "unanswered", "janitor-0", {"to": "127.0.0.1:7280"}, True),
        ("killed", 12, "dead", "searcher-0", {"cluster_id": "another"}, True),
        ("split", 14, "dead", "searcher-0", {"observer": "control-plane-0"}, False),
        ("split", 14, "dead", "searcher-0", {"observer": "janitor-0"}, True),
        ("healthy", 6, "changed", "searcher-0", {}, False),
    ],
)
def test_event_that_a_real_fault_explains_is_accepted(cluster, after, event, node, more, false):
    assert bool(verdict_of(cluster, after, event, node, **more).false) == false


def test_split_event_with_the_right_sides_counts_as_naming_the_fault():
    sides = [["control-plane-0", "metastore-0"], ["janitor-0", "searcher-0"]]
    right = verdict_of("split", 14, "split", None, sides=sides)
    assert list(right.named) == ["split"]
    assert right.named["split"] == pytest.approx(7, abs=0.3)
    assert not right.missed
    assert not right.false
    wrong = verdict_of("split", 14, "split", None, sides=[sides[0][:1], [*sides[0][1:], *sides[1]]])
    assert not wrong.named
    assert wrong.missed == ["split"]
    assert wrong.false == {"split": 1}


def test_problem_that_also_names_a_healthy_node_is_counted_as_false():
    start = epoch_seconds(load_recording("killed").frames[0])
    problem = {"kind": "dead", "severity": "problem", "cluster_id": "search", "since": start + 8, "until": None}
    truth = load_recording("killed").truth
    for nodes, false in ((["searcher-0"], 0), (["janitor-0", "searcher-0"], 1)):
        claims = list(claims_of_problems([{**problem, "nodes": nodes}]))
        assert compare_claims(claims, claims, truth, lambda shown: (shown,), 0.75).false.total() == false


def test_warning_is_an_accusation_but_a_note_is_not():
    problem = {"kind": "restarted", "cluster_id": "search", "nodes": ["searcher-0"], "since": 1, "until": None}
    [note, warning] = claims_of_problems({**problem, "severity": severity} for severity in ("note", "warning"))
    assert (note.is_accusation, warning.is_accusation) == (False, True)


def test_capture_on_a_slow_host_has_incoming_frames_late_and_outgoing_on_time():
    slow = load_recording("slow")
    host = slow.faulty
    sent = {datagram_key(frame): epoch_seconds(frame) for frame in CAPTURE_METHODS["whole"](slow).files[0]}
    [frames] = CAPTURE_METHODS["the faulty host"](slow).files
    assert len({datagram_key(frame) for frame in frames}) == len(frames)
    assert all(host in (source(frame), destination(frame)) for frame in frames)
    late = [epoch_seconds(frame) - sent[datagram_key(frame)] for frame in frames if destination(frame) == host]
    assert sorted(late)[len(late) // 2] > 0.1
    assert all(epoch_seconds(frame) == sent[datagram_key(frame)] for frame in frames if source(frame) == host)


def test_capture_method_gives_the_same_frames_every_time():
    healthy = load_recording("healthy")
    assert all(way(healthy).files == way(healthy).files for way in CAPTURE_METHODS.values())
