# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests what the commands show if two different changes were sent under one version, as after an injected key."""

import random

import pytest

from scapy_chitchat.cli.commands.follow import print_step
from scapy_chitchat.cli.commands.state import StateOptions, StateTables, narrowed
from scapy_chitchat.cluster import Settings
from scapy_chitchat.util.times import Clock
from scapy_chitchat.watch.rows.versions import propagation
from scapy_chitchat.watch.style.names import NodeNames
from tests.support.scripted_messages import START, A, B, C, Entry, ScriptedEngine, ScriptedNode, Section, kv

SCRIPT = ScriptedNode(99)
CLOCK = Clock("start", START)


def announce(engine, node, version):
    """Let a node send a Syn which says that it has A's keys up to ``version``."""
    digest = {
        member: Entry(heartbeat=engine.frame + 2, max_version=version if member == A else 0) for member in (A, B, C)
    }
    engine.syn(node, B if node == A else A, digest)


def change(engine, key, version, receivers=(B, C), status="Set"):
    """Let A change a key and send it to the ``receivers``."""
    announce(engine, A, version)
    for node in receivers:
        engine.ack(A, node, Section(A, [kv(key, version=version, status=status)], from_version=version - 1))
        announce(engine, node, version)


def inject(engine, key, version, value="injected"):
    engine.ack(SCRIPT, B, Section(A, [kv(key, version=version, value=value)], from_version=version - 1))
    announce(engine, B, version)


def engine_with_two_keys():
    engine = ScriptedEngine(Settings(follow=("*", "*")))
    for node in (A, B, C):
        announce(engine, node, 0)
    change(engine, "leader", 1)
    change(engine, "other", 2)
    return engine


def engine_after_injection(own_key="other"):
    """Return an engine in which B has an injected "leader" at version 3, while A and C have A's own change."""
    engine = engine_with_two_keys()
    inject(engine, "leader", 3)
    change(engine, own_key, 3, receivers=[C])
    return engine


def printed_state(engine, capsys, **options):
    [state] = engine.cluster.at()
    options = StateOptions(**options)
    StateTables(narrowed(state, options), state, None, options, CLOCK).print_cluster()
    return " ".join(capsys.readouterr().out.split())


def owner_json(engine):
    [state] = engine.cluster.at()
    return state.as_dict()["nodes"][0]


@pytest.mark.parametrize("own_key", ["other", "leader"])
def test_follow_shows_both_changes_and_confirms_neither(own_key, capsys):
    *earlier, injected, own = engine_after_injection(own_key).cluster.followed()
    assert [(step.key, step.value) for step in (injected, own)] == [("leader", "injected"), (own_key, "v")]
    assert not any("contradicted" in step.as_dict() for step in earlier)
    for step in (injected, own):
        assert step.as_dict()["contradicted"] is True
        assert [(rung.time, rung.why) for rung in step.rungs] == [(None, "contradicted")] * 2
        print_step(step, CLOCK)
        assert "contradicted" in capsys.readouterr().out


def test_watch_has_separate_rows_for_two_values_under_one_version():
    steps = engine_after_injection("leader").cluster.followed()
    rows = propagation(steps[-2:], CLOCK, NodeNames())
    assert len({row.key for row in rows}) == len(rows) == 6


def test_contradicted_version_is_not_reported_as_propagated():
    assert [event.version for event in engine_after_injection().events_of("propagated")] == [1, 2]


@pytest.mark.parametrize("key", [(), ("leader",), ("other",), ("new",)])
def test_state_does_not_say_that_the_nodes_agree(key, capsys):
    engine = engine_after_injection()
    inject(engine, "new", 3)
    text = printed_state(engine, capsys, differences=True, key=key)
    assert " agree " not in text
    assert "version 3 of n1 is contradicted" in text


def test_json_differences_keep_the_replicas_that_may_differ():
    [state] = engine_after_injection().cluster.at()
    observers = narrowed(state, StateOptions(differences=True)).observers
    assert [observer.node_id for observer in observers] == [B.node_id, C.node_id]


def test_neither_key_is_certain():
    keys = engine_after_injection().keys(C, A)
    assert not keys["leader"].certain
    assert not keys["other"].certain


def test_nodes_agree_again_once_both_keys_have_a_later_version(capsys):
    engine = engine_after_injection()
    change(engine, "leader", 4)
    assert owner_json(engine)["contradicted"] == {"other": 3}
    change(engine, "other", 5, status="Delete")
    assert "contradicted" not in owner_json(engine)
    assert " agree " in printed_state(engine, capsys, differences=True)


@pytest.mark.parametrize("seed", range(5))
def test_key_is_contradicted_as_long_as_its_last_version_is(seed):
    rng, engine, expected = random.Random(seed), engine_with_two_keys(), {}
    for version in range(3, 160):  # enough for the history to be tidied
        own_key, injected_key = rng.choices("abcdef", k=2)
        change(engine, own_key, version)
        expected.pop(own_key, None)
        if rng.random() < 0.2:
            inject(engine, injected_key, version)
            expected |= {own_key: version, injected_key: version}
        assert owner_json(engine).get("contradicted", {}) == expected


@pytest.mark.parametrize("is_injected_first", [False, True])
def test_both_changes_are_listed_whichever_came_first(is_injected_first):
    engine = engine_with_two_keys()
    steps = [lambda: change(engine, "new", 3, receivers=[C]), lambda: inject(engine, "fresh", 3)]
    for step in reversed(steps) if is_injected_first else steps:
        step()
    for observer in (B, C):
        keys = engine.keys(observer, A)
        assert [(keys[key].value, keys[key].certain) for key in ("new", "fresh")] == [("v", False), ("injected", False)]


def test_neither_change_is_listed_after_a_reset_without_them():
    engine = engine_with_two_keys()
    change(engine, "new", 3, receivers=[C])
    inject(engine, "fresh", 3)
    kept = [kv("leader", version=1), kv("other", version=2), kv("last", version=5)]
    for node in (A, B, C):
        if node != A:
            engine.ack(A, node, Section(A, kept, from_version=0, last_gc_version=4))
        digest = {A: Entry(heartbeat=engine.frame + 2, max_version=5, last_gc_version=4)}
        digest |= {peer: Entry(heartbeat=engine.frame + 2) for peer in (B, C)}
        engine.syn(node, B if node == A else A, digest)
    assert set(engine.keys(C, A)) == {"leader", "other", "last"}
