# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the functions with which test_engine_accuracy.py and tools/cluster_mutations.py damage a capture."""

import random

import pytest

from tests.support.captures import FIVE_NODES_PCAP
from tests.support.engine_runs import cached_messages
from tests.support.judging.mutate import MUTATIONS, drop_messages, mutate_messages


@pytest.fixture(scope="module")
def messages():
    return cached_messages(FIVE_NODES_PCAP)


def datagrams_of(messages):
    return [message.datagram for message in messages]


def test_drop_messages_keeps_the_remaining_messages_unchanged_and_in_order(messages):
    position_of = {id(message): position for position, message in enumerate(messages)}
    for seed in range(30):
        kept = [position_of[id(message)] for message in drop_messages(messages, random.Random(seed))]
        assert kept == sorted(set(kept)), f"seed {seed}"


def test_drop_messages_ranges_from_light_to_heavy_loss_across_seeds(messages):
    fractions_kept = [len(drop_messages(messages, random.Random(seed))) / len(messages) for seed in range(50)]
    assert min(fractions_kept) < 0.3
    assert max(fractions_kept) > 0.8
    assert fractions_kept.count(1) < 5


@pytest.mark.parametrize("mutation", MUTATIONS, ids=lambda mutation: mutation.__name__)
def test_each_mutation_changes_the_datagrams(mutation, messages):
    original = datagrams_of(messages[:200])
    assert mutation(list(original), random.Random(0)) != original


def test_mutate_messages_is_deterministic_for_a_seed(messages):
    def mutated(*, seed):
        return datagrams_of(mutate_messages(messages[:200], random.Random(seed)))

    assert mutated(seed=1) == mutated(seed=1)
    assert mutated(seed=1) != mutated(seed=2)


def test_most_but_not_all_mutated_messages_can_still_be_decoded(messages):
    """Messages that can't be decoded are dropped early, so they would hardly test the engine."""
    mutated = [message for seed in range(20) for message in mutate_messages(messages[:200], random.Random(seed))]
    decodable = [message for message in mutated if message.message is not None]
    assert 0.8 < len(decodable) / len(mutated) < 1
