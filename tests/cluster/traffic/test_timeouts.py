# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests when a request without a captured answer is reported as ``unanswered``."""

import pytest

from tests.support.captures import STORY_PCAP
from tests.support.engine_runs import cached_engine_run
from tests.support.scripted_messages import A, B, C, Entry, ScriptedEngine, ScriptedNode, engine_after_handshake

A_ENTRY = Entry(heartbeat=2, max_version=1)
PAST_THE_TIMEOUT_MS = 5000


def test_syn_without_an_answer_emits_one_unanswered_event():
    engine = engine_after_handshake()
    engine.syn(B, C, {A: A_ENTRY, B: Entry(heartbeat=5)})
    engine.wait(PAST_THE_TIMEOUT_MS)
    engine.syn(B, A, {A: A_ENTRY, B: Entry(heartbeat=6)})
    (event,) = engine.events_of("unanswered")
    assert (event.node_id, event.to, event.type) == (B.node_id, C.address, "Syn")


@pytest.mark.parametrize(("uncaptured_reads", "event_count"), [(0, 1), (1, 0)])
def test_syn_is_not_unanswered_if_its_sender_read_an_uncaptured_message(uncaptured_reads, event_count):
    engine = engine_after_handshake()
    engine.syn(B, A, {A: A_ENTRY, B: Entry(heartbeat=5)})
    engine.wait(PAST_THE_TIMEOUT_MS)
    engine.syn(B, A, {A: A_ENTRY, B: Entry(heartbeat=6 + uncaptured_reads)})  # the new round accounts for one step
    assert len(engine.events_of("unanswered")) == event_count


def test_bad_cluster_from_a_translated_address_counts_as_an_answer():
    engine = ScriptedEngine()
    kubernetes_service = ScriptedNode(99)  # leads to B, which answers from its own address
    engine.syn(B, A, {B: Entry(heartbeat=2, max_version=1)}, cluster_id="one")
    for heartbeat in range(2, 22, 2):  # one step for the round, and one for reading the BadCluster
        engine.syn(C, kubernetes_service, {C: Entry(heartbeat=heartbeat, max_version=1)}, cluster_id="two")
        engine.bad_cluster(B, C)
        engine.wait(1000)
    assert engine.events_of("unanswered") == []
    assert {event.cluster_id for event in engine.events_of("bad-cluster")} == {"two"}


def test_coverage_does_not_show_a_peer_that_answered_before_as_never_answering():
    """In this capture, nodes pause or are killed after they have been answering for a while."""
    run = cached_engine_run(STORY_PCAP)
    unanswered_syns = [event for event in run.events_of("unanswered") if event.type == "Syn"]
    assert len(unanswered_syns) > 10
    pairs = [pair for coverage in run.cluster.coverage() for pair in coverage.pairs]
    assert [pair for pair in pairs if pair.unanswered >= 10] == []
