# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``Cluster.followed``, which shows how each version of a key has spread. The ``follow`` command prints this.

It returns a *step* per version. A step has a *rung* per observer, with either the time at which the version arrived or
the reason why it hasn't.
"""

import json

from scapy_chitchat.cluster import Cluster, Settings
from scapy_chitchat.util.units import SECOND
from tests.support import PCAPS
from tests.support.captures import DIAGNOSIS_CAPTURES
from tests.support.commands import run
from tests.support.engine_runs import cached_messages
from tests.support.scripted_messages import A, B, C, Entry, ScriptedNode, Section, engine_after_handshake, kv

FOLLOW_KEYS_OF_A = Settings(follow=("k*", A.node_id))


def receivers(step):
    return [rung.observer.node_id for rung in step.rungs if rung.time is not None]


def reasons_for_missing(step):
    return {rung.observer.node_id: rung.why for rung in step.rungs if rung.time is None}


def test_followed_lists_who_has_each_version_and_why_the_others_do_not():
    engine = engine_after_handshake(FOLLOW_KEYS_OF_A)
    # C joins. B sends it version 1, but its next digest shows that this never arrived.
    engine.syn(C, B, {C: Entry(heartbeat=2)})
    digest = {A: Entry(heartbeat=2, max_version=1), B: Entry(heartbeat=5), C: Entry(heartbeat=2)}
    engine.syn_ack(B, C, digest, Section(A, [kv("k", version=1)]))
    engine.syn(C, A, {A: Entry(heartbeat=2), B: Entry(heartbeat=5), C: Entry(heartbeat=3)})
    # A sends it version 1 and a new version 2, which B hasn't asked anyone for.
    digest = {A: Entry(heartbeat=4, max_version=2), B: Entry(heartbeat=5), C: Entry(heartbeat=3)}
    engine.syn_ack(A, C, digest, Section(A, [kv("k", version=1), kv("kk", version=2)]))
    engine.ack(C, A)
    engine.syn(C, B, {A: Entry(heartbeat=4, max_version=2), B: Entry(heartbeat=5), C: Entry(heartbeat=5)})

    first, second = engine.cluster.followed()
    assert (first.key, first.version) == ("k", 1)
    assert [rung.observer.node_id for rung in first.rungs] == [B.node_id]
    assert (second.key, second.version) == ("kk", 2)
    assert [(rung.observer.node_id, rung.why) for rung in second.rungs] == [(C.node_id, None), (B.node_id, "no-round")]
    assert receivers(second) == [C.node_id]


def engine_with_a_newcomer():
    """B has version 1 of A. C has joined since then, and doesn't have it."""
    engine = engine_after_handshake(FOLLOW_KEYS_OF_A)
    engine.syn(B, A, {A: Entry(heartbeat=2, max_version=1), B: Entry(heartbeat=5)})
    engine.syn(C, B, {C: Entry(heartbeat=2)})
    return engine


def test_node_that_joined_later_is_listed_as_missing_the_version():
    (step,) = engine_with_a_newcomer().cluster.followed()
    assert receivers(step) == [B.node_id]
    assert reasons_for_missing(step) == {C.node_id: "no-round"}


def test_newcomers_are_not_listed_as_missing_the_keys_of_a_replaced_generation():
    """Once a node has restarted, it's no fault if new nodes never get its old keys."""
    engine = engine_with_a_newcomer()
    restarted_a = ScriptedNode(1, generation=2)
    engine.syn(restarted_a, B, {restarted_a: Entry(heartbeat=2)})
    (step,) = engine.cluster.followed()
    assert receivers(step) == [B.node_id]
    assert reasons_for_missing(step) == {}


def test_owner_time_is_shortly_before_the_version_is_first_sent():
    """This was captured on one host, so a version may be seen spreading before its owner's own digest shows it."""
    cluster = Cluster(Settings(follow=("readiness", "*")))
    list(cluster.events(cached_messages(PCAPS / "quickwit-metastore-killed.pcap.gz")))
    delays = [step.first_time - step.owner_time for step in cluster.followed()]
    assert len(delays) == 6  # six nodes become NOT_READY
    assert 0 <= min(delays) <= max(delays) < 2 * SECOND


def test_follow_command_lists_a_node_that_joined_after_the_owner_died():
    capture = DIAGNOSIS_CAPTURES / "episodes" / "joins-after-the-owner-died.pcap.gz"
    *_, last_step = run("follow", "--json", "indexer.shard_positions*", capture).stdout.splitlines()
    observers = json.loads(last_step)["observers"]
    assert [observer["node_id"] for observer in observers if observer["time"] is None] == ["qw-control-plane-0"]
