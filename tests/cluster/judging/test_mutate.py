# SPDX-License-Identifier: GPL-2.0-or-later
"""The mutator: what it makes is what it says, and the same for the same seed."""

from __future__ import annotations

import random

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.capture import Datagram
from tests.support.captures import FIVE_NODES_PCAP
from tests.support.judging.mutate import MUTATIONS, drop_messages, mutate_messages
from tests.support.judging.traffic import Messages

pytestmark = pytest.mark.long  # hundreds of mutated captures


@pytest.fixture(scope="module")
def messages() -> Messages:
    return list(read_messages(FIVE_NODES_PCAP))


def datagrams(messages: Messages) -> list[Datagram]:
    return [message.datagram for message in messages]


@pytest.mark.parametrize("seed", range(30))
def test_drop_messages_keeps_the_remaining_messages_unchanged_and_in_order(seed: int, messages: Messages) -> None:
    kept = drop_messages(messages, random.Random(seed))
    places = [messages.index(message) for message in kept]
    assert places == sorted(set(places))


def test_drop_messages_ranges_from_light_to_heavy_loss_across_seeds(messages: Messages) -> None:
    shares = [len(drop_messages(messages, random.Random(seed))) / len(messages) for seed in range(50)]
    assert min(shares) < 0.3
    assert max(shares) > 0.8
    assert sum(share == 1 for share in shares) < 5


@pytest.mark.parametrize("mutation", MUTATIONS)
def test_each_mutation_changes_the_datagrams(mutation: object, messages: Messages) -> None:
    assert callable(mutation)
    before = datagrams(messages)
    assert any(mutation(list(before), random.Random(seed)) != before for seed in range(3))


def test_mutate_messages_is_deterministic_for_a_seed(messages: Messages) -> None:
    first, again, other = (datagrams(mutate_messages(messages, random.Random(seed))) for seed in (1, 1, 2))
    assert first == again != other


def test_most_but_not_all_mutated_messages_can_still_be_decoded(messages: Messages) -> None:
    read = [
        message.message is not None for seed in range(20) for message in mutate_messages(messages, random.Random(seed))
    ]
    assert 0.8 < sum(read) / len(read) < 1, "an engine that only hears what no node reads is not tried"
