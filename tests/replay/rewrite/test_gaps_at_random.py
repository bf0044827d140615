# SPDX-License-Identifier: GPL-2.0-or-later
"""Randomized tests for ``fill_gaps``: a node must get every key of a capture, and never fewer than without it."""

import random

import pytest

from scapy_chitchat.records.classes import KeyValueOp, SetMaxVersionOp, SynAck
from scapy_chitchat.records.sections import sections
from scapy_chitchat.replay import Rewriting
from scapy_chitchat.replay.rewrite.gaps import GapFiller, find_late_keys
from tests.replay.trials import piped, replay_to_fresh_node, run_trial
from tests.support.programs import needs_peer
from tests.support.releases import NEWEST
from tests.support.replaying import ack_with, apply_message, member_entry, write_messages


def random_history(rng, value_size):
    """Return one member's state after each of 59 random changes, as ``(max_version, last_gc_version, ops)``."""
    ops, last_gc_version, states = {}, 0, []
    for version in range(1, 60):
        key = f"key {rng.randrange(40)}"
        status = rng.choice(("Set", "Set", "Set", "Delete", "DeleteAfterTtl"))
        value = "" if status == "Delete" else rng.randbytes(value_size // 2).hex()
        ops[key] = KeyValueOp(key, value, version, status)
        if rng.random() < 0.02:  # garbage collection
            last_gc_version = max([last_gc_version, *(op.version for op in ops.values() if op.status != "Set")])
            ops = {key: op for key, op in ops.items() if op.status == "Set"}
        states.append((version, last_gc_version, sorted(ops.values(), key=lambda op: op.version)))
    return states


def shuffled_sections(seed, value_size=8):
    """Return SynAcks about one member, as if each came from a sender with a random state from the member's history."""
    rng = random.Random(seed)
    history = random_history(rng, value_size)
    messages = []
    for heartbeat in range(rng.randint(2, 40)):
        max_version, last_gc_version, ops = rng.choice(history)
        after = rng.choice((0, rng.randrange(max_version), rng.randrange(max_version)))
        newer_ops = [op for op in ops if op.version > after]
        changes = newer_ops[: rng.randint(1, 6)] or [SetMaxVersionOp(max_version)]
        entry = member_entry(heartbeat=heartbeat, last_gc_version=last_gc_version, max_version=max_version)
        delta = ack_with(*changes, after=after, last_gc_version=last_gc_version).delta
        messages.append(SynAck(digest=rng.choice([(), (entry,)]), delta=delta))
    return messages


def lost_keys(messages, *, plain, filled):
    """Return the keys that a node should have after ``fill_gaps``, but doesn't, as ``(key, version)``.

    ``plain`` and ``filled``: the version of each key on a node that got the messages without and with ``fill_gaps``.
    """
    superseded_versions = set()
    set_since_reset = []
    for message in messages:
        (section,) = sections(message.delta)
        after = section.node.from_version_excluded
        ops = [op for op in section.changes if type(op) is KeyValueOp]
        # If a section skips a version, its sender has seen that change overwritten or collected.
        superseded_versions |= set(range(after + 1, section.reached + 1)) - {op.version for op in ops}
        if section.node.last_gc_version and after == 0:
            set_since_reset.clear()
        set_since_reset += [(op.key, op.version) for op in ops if op.status == "Set"]
    return [
        (key, version)
        for key, version in [*set_since_reset, *plain.items()]
        if version > filled.get(key, 0) and version not in superseded_versions
    ]


def versions_on_model_node(messages):
    members = []
    for message in messages:
        apply_message(members, message)
    return {key_value.key: key_value.version for member in members for key_value in member.keys}


def versions_on_real_node(capture, release, **options):
    _, keys = replay_to_fresh_node(capture, release, Rewriting(nodes={"a": "renamed a"}), verify=False, **options)
    return {key: stored.version for (_, _, key), stored in keys.items()}


@pytest.mark.parametrize("strategy", ["read ahead", "renumber"])
def test_model_node_loses_no_key_from_shuffled_sections(strategy):
    for seed in range(60):
        messages = shuffled_sections(seed)
        late_keys = find_late_keys(messages) if strategy == "read ahead" else {}
        filler = GapFiller(late_keys, is_renamed=lambda _: strategy == "renumber")
        filled_messages = [part for message in messages for part in filler.fill(message)]
        plain, filled = versions_on_model_node(messages), versions_on_model_node(filled_messages)
        assert lost_keys(messages, plain=plain, filled=filled) == [], f"seed {seed}"


@needs_peer
@pytest.mark.usefixtures("private_network")
@pytest.mark.parametrize("source", ["file", "pipe"])
@pytest.mark.parametrize("release", ["0.9", "0.10", NEWEST])
@pytest.mark.parametrize("value_size", [8, 18_000], ids=["small values", "values that need splitting"])
def test_real_node_loses_no_key_from_shuffled_sections(tmp_path, release, source, value_size):
    messages = shuffled_sections(seed=f"{release} {source}", value_size=value_size)
    capture = write_messages(tmp_path, messages)
    plain = versions_on_real_node(capture, release)
    filled = versions_on_real_node(piped(capture) if source == "pipe" else capture, release, fill_gaps=True)
    assert lost_keys(messages, plain=plain, filled=filled) == []


@pytest.mark.long
@needs_peer
@pytest.mark.usefixtures("private_network")
@pytest.mark.parametrize("seed", range(1, 16))
def test_real_node_gets_every_key_from_a_random_part_of_a_capture(seed):
    trial = run_trial(seed)
    assert trial.problems == [], trial.description
