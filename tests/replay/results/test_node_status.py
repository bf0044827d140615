# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for noticing that a node was restarted during a replay, which means that it has lost what it was sent."""

from contextlib import ExitStack
from unittest.mock import Mock

import pytest

from scapy_chitchat import encode
from scapy_chitchat.node.cluster_guard import ClusterGuard
from scapy_chitchat.records.classes import Syn, SynAck
from scapy_chitchat.replay import Messages, Pace, ToNode, play
from scapy_chitchat.replay.results import node_status
from scapy_chitchat.replay.results.summary import failures_of
from tests.support.peers import NO_GOSSIP, free_port, running_nodes
from tests.support.programs import needs_peer
from tests.support.releases import NEWEST
from tests.support.replaying import member_entry, write_messages
from tests.support.waiting import TIMEOUT


def syn_ack(**entry):
    """Return the answer of a node that only knows itself."""
    return encode(SynAck(digest=(member_entry(**entry),)))


@pytest.fixture
def has_restarted(monkeypatch):
    """A function that checks a node that has answered 10 Syns since ``first_answer``, and now answers two more."""

    def has_restarted(first_answer, *next_answers):
        monkeypatch.setattr(node_status, "answer_to", Mock(side_effect=next_answers))
        return node_status.has_restarted(address=None, cluster_id="c", first_answer=first_answer, answers=10)

    return has_restarted


@pytest.mark.parametrize(("heartbeat", "expected"), [(59, True), (60, False)])
def test_node_has_restarted_if_its_heartbeat_increased_less_than_once_per_answer(has_restarted, heartbeat, expected):
    first = syn_ack(heartbeat=50)
    assert has_restarted(first, syn_ack(heartbeat=heartbeat - 1), syn_ack(heartbeat=heartbeat)) is expected


def test_node_has_restarted_if_it_has_a_new_generation(has_restarted):
    assert has_restarted(syn_ack(heartbeat=50, generation_id=0), syn_ack(heartbeat=60), syn_ack(heartbeat=61))


def test_heartbeat_that_was_lowered_by_a_reset_is_not_a_restart(has_restarted):
    after_reset = syn_ack(heartbeat=1, last_gc_version=3), syn_ack(heartbeat=2, last_gc_version=3)
    assert not has_restarted(syn_ack(heartbeat=50), *after_reset)


def test_node_that_no_longer_answers_is_not_accused_of_a_restart(has_restarted):
    assert not has_restarted(syn_ack(heartbeat=50), None, None)


def test_invalid_first_answer_is_no_evidence_of_a_restart(has_restarted):
    assert not has_restarted(b"garbage", syn_ack(heartbeat=1), syn_ack(heartbeat=2))


def failures_after_replay(tmp_path, *, restart_as_generation=None):
    """Replay 50 Syns to a real node of generation 1, optionally restart it, and return the replay's failures."""
    address = "127.0.0.1", free_port()
    node = {"version": NEWEST, "node_id": "n", "listen": "{}:{}".format(*address), "interval": NO_GOSSIP}
    messages = Messages([write_messages(tmp_path, [Syn(cluster_id="test")] * 50)], pace=Pace(asap=True))
    with ExitStack() as running:
        running.enter_context(running_nodes(node | {"generation": 1}))
        play(messages, ToNode(address, messages.tally), patience=TIMEOUT)
        if restart_as_generation:
            running.close()
            running.enter_context(running_nodes(node | {"generation": restart_as_generation}))
        return list(failures_of(messages, node_status.query_node(ClusterGuard(address), messages.tally)))


@needs_peer
@pytest.mark.parametrize("generation", [1, 2], ids=["same generation", "new generation"])
def test_restart_of_a_real_node_is_reported(tmp_path, generation):
    (failure,) = failures_after_replay(tmp_path, restart_as_generation=generation)
    assert "restarted" in failure


@needs_peer
def test_real_node_that_keeps_running_causes_no_failure(tmp_path):
    assert failures_after_replay(tmp_path) == []
