# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests when two cluster IDs are linked, and what the engine keeps when it links them."""

import pytest

from scapy_chitchat.cluster import Settings
from scapy_chitchat.diagnosis import Diagnosis
from tests.support.scripted_messages import A, B, C, Entry, ScriptedEngine, Section, kv

ANSWER = {A: Entry(heartbeat=6), B: Entry(heartbeat=2), C: Entry(heartbeat=7)}
"""A's answer to B in ``engine_before_answer``, which proves the rename."""


def engine_before_answer(settings=None, asker_heartbeat=2):
    """Return an engine in which A has sent two Syns with the old ID, and B has sent it one with the new ID."""
    engine = ScriptedEngine(settings)
    for heartbeat in (4, 5):
        engine.syn(A, C, {A: Entry(heartbeat=heartbeat), C: Entry(heartbeat=7)}, "old")
    engine.syn(B, A, {B: Entry(heartbeat=asker_heartbeat)}, "new")
    return engine


def cluster_ids(engine):
    return sorted(state.cluster_id for state in engine.cluster.at())


def test_answer_that_matches_both_syns_links_the_ids():
    engine = engine_before_answer()
    engine.syn_ack(A, B, ANSWER)
    assert cluster_ids(engine) == ["old"]
    assert engine.cluster.reported_id("new") == "old"


@pytest.mark.parametrize(
    "digest",
    [
        pytest.param(ANSWER | {A: Entry(heartbeat=5)}, id="own heartbeat is unchanged"),
        pytest.param(ANSWER | {C: Entry(heartbeat=6)}, id="another heartbeat is lower"),
        pytest.param({A: ANSWER[A], B: ANSWER[B]}, id="a member is missing"),
        pytest.param(ANSWER | {B: Entry(heartbeat=1)}, id="asker's heartbeat is lower"),
        pytest.param(ANSWER | {B: Entry(heartbeat=3)}, id="asker's heartbeat is higher"),
    ],
)
def test_answer_that_does_not_match_both_syns_links_nothing(digest):
    engine = engine_before_answer()
    engine.syn_ack(A, B, digest)
    assert cluster_ids(engine) == ["new", "old"]


def test_answer_to_a_probe_links_nothing():
    engine = engine_before_answer(asker_heartbeat=0)
    engine.syn_ack(A, B, ANSWER | {B: Entry(heartbeat=0)})
    assert cluster_ids(engine) == ["new", "old"]


def test_answer_links_nothing_if_the_askers_last_syn_had_another_id():
    engine = engine_before_answer()
    engine.syn(B, C, {B: Entry(heartbeat=2)}, "third")
    engine.syn_ack(A, B, ANSWER)
    assert cluster_ids(engine) == ["new", "old", "third"]


def test_pinned_ids_are_not_linked():
    engine = engine_before_answer()
    engine.cluster.pin_ids()
    engine.syn_ack(A, B, ANSWER)
    assert cluster_ids(engine) == ["new", "old"]


def test_keys_from_before_the_link_are_kept_and_followed():
    engine = engine_before_answer(Settings(follow=("k", "*")))
    engine.syn(A, C, {A: Entry(heartbeat=5), C: Entry(heartbeat=7)}, "old")
    engine.ack(B, A, Section(B, [kv("k", version=1)]))
    engine.syn_ack(A, B, ANSWER | {B: Entry(heartbeat=2, max_version=1)})
    (state,) = engine.cluster.at()
    assert {node.node_id for node in state.nodes if "k" in node.key_values} == {B.node_id}
    assert [(step.cluster_id, step.key) for step in engine.cluster.followed()] == [("old", "k")]


def test_contradiction_from_before_the_link_is_kept():
    engine = engine_before_answer()
    for _ in range(2):  # the old ID has to have more messages, or its tracker would be the one to go
        engine.syn(A, C, {A: Entry(heartbeat=5), C: Entry(heartbeat=7)}, "old")
    for key in ("k", "other"):
        engine.ack(B, A, Section(B, [kv(key, version=1)]))
    engine.syn_ack(A, B, ANSWER | {B: Entry(heartbeat=2, max_version=1)})
    (state,) = engine.cluster.at()
    assert state.cluster_id == "old"
    assert [node.contradicted for node in state.nodes if node.node_id == B.node_id] == [{"k": 1, "other": 1}]


def test_forget_copes_with_waiting_messages_under_the_alias():
    engine = engine_before_answer()
    engine.syn_ack(A, B, ANSWER)
    engine.syn(B, C, {B: Entry(heartbeat=4)}, "new")
    engine.cluster.forget(engine.now + 1)
    assert engine.cluster.generations() == {"old": set()}


@pytest.mark.parametrize("is_running", [True, False])
def test_rejection_between_the_ids_is_only_excused_if_the_member_has_stopped(is_running):
    engine = engine_before_answer()
    engine.syn_ack(A, B, ANSWER)
    for number in (1, 2):
        engine.syn(B, A, {A: Entry(heartbeat=6 + number * is_running), B: Entry(heartbeat=4 + number)}, "new")
        engine.bad_cluster(A, B)
    rejection = engine.events_of("bad-cluster")[-1]
    assert (rejection.cluster_id, rejection.own_cluster, rejection.other_cluster) == ("old", "new", "old")
    assert bool(rejection.why) is not is_running


@pytest.mark.parametrize(("seconds_apart", "severity"), [(1, "note"), (60, "warning")])
def test_link_gets_a_warning_if_the_discarded_past_could_hold_an_outage(seconds_apart, severity):
    engine = ScriptedEngine()
    diagnosis = Diagnosis(engine.cluster)
    for heartbeat in range(2, 2 + seconds_apart):
        engine.wait(1000)
        engine.syn(A, C, {A: Entry(heartbeat=heartbeat)}, "old")
        engine.syn(B, A, {B: Entry(heartbeat=heartbeat)}, "new")
    engine.syn_ack(A, B, {A: Entry(heartbeat=heartbeat + 1), B: Entry(heartbeat=heartbeat)})
    assert [problem.severity for problem in diagnosis.problems() if problem.kind == "other-cluster"] == [severity]
