# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that individual strategies generate what they promise. "keys" and "traps" have their own test files."""

from dataclasses import replace
from itertools import islice

import pytest
import zstandard

from scapy_chitchat import decode, encode, read_messages
from scapy_chitchat.fuzz import Context, Pause, case
from scapy_chitchat.fuzz.strategies.draw import FAKE_NODES, Draw
from scapy_chitchat.fuzz.strategies.malformed import _growing_blocks
from scapy_chitchat.fuzz.strategies.messages import entry, section, syn_ack
from scapy_chitchat.fuzz.strategies.pause import pause_seconds, with_pauses, with_times
from scapy_chitchat.fuzz.strategies.variation import readdress
from scapy_chitchat.records.classes import NodeOp
from scapy_chitchat.records.sections import delta_of, digest_of
from scapy_chitchat.wire.protocol import MAX_BLOCK_OUTPUT
from tests.support.captures import THREE_NODES_PCAP
from tests.support.fuzzing import CONTEXT


def cases_of(strategy, count, context=CONTEXT):
    """Return the messages of each of the strategy's first cases."""
    return [case(strategy, seed=1, number=number, context=context).messages for number in range(count)]


def test_truncation_strategy_cuts_a_message_at_every_byte():
    sizes = {len(messages[0]) for messages in cases_of("truncation", 256)}
    assert sizes == set(range(max(sizes) + 1))


def test_mutation_strategy_starts_from_captured_messages():
    captured = tuple(message.data for message in islice(read_messages(THREE_NODES_PCAP), 20))
    mutated = [messages[0] for messages in cases_of("mutation", 100, Context("prod", captured=captured))]
    recognizable = [data for data in mutated if b"node-0>" in data or b"node-1" in data or b"prod" in data]
    assert len(recognizable) > 40


def test_receiver_strategy_uses_the_node_id_of_the_target():
    context = Context("c", CONTEXT.receiver._replace(node_id="the-target"))
    assert b"the-target" in b"".join(message for messages in cases_of("receiver", 50, context) for message in messages)


def test_liar_strategy_continues_from_the_versions_that_the_node_holds():
    held = entry(FAKE_NODES[0], heartbeat=40, last_gc_version=1000, max_version=2000)
    start_versions = set()
    for messages in cases_of("liar", 100, replace(CONTEXT, held=(held,))):
        ops = [op for message in messages for op in delta_of(decode(message))]
        start_versions |= {op.from_version_excluded for op in ops if isinstance(op, NodeOp)}
    assert 2000 in start_versions
    assert len(start_versions & set(range(1990, 2020))) > 4


def test_variation_strategy_varies_the_cases_of_the_corpus():
    original = case("sequences", seed=1, number=1, context=CONTEXT).messages
    variations = cases_of("variation", 200, replace(CONTEXT, corpus=(original,)))
    with_an_original_message = [messages for messages in variations if set(messages) & set(original)]
    assert len(with_an_original_message) > 60
    assert len(set(variations)) > 150


@pytest.mark.parametrize("strategy", ["liar", "variation"])
def test_strategy_that_learns_gives_the_same_case_for_an_equal_context(strategy):
    held = tuple(entry(node, heartbeat=2, max_version=7) for node in FAKE_NODES)
    context = replace(CONTEXT, held=held, corpus=((b"abc", b"def"),))
    assert case(strategy, 1, 5, context) == case(strategy, 1, 5, replace(context))


def test_every_case_of_the_lives_strategy_has_a_pause():
    assert min(map(pause_seconds, cases_of("lives", 30))) > 0


def test_lives_strategy_restarts_members_with_a_new_generation():
    def restarts_in(messages):
        digests = [digest_of(decode(message)) for message in messages if not isinstance(message, Pause)]
        generations = {(member.node_id, member.generation_id) for digest in digests for member in digest}
        return len(generations) - len({node_id for node_id, _ in generations})

    assert max(map(restarts_in, cases_of("lives", 30))) > 0


def test_pause_round_trips_as_a_gap_between_timestamps():
    messages = (b"first", b"second", Pause(300), b"third")
    packets = list(with_times(messages, 5))
    assert [nanoseconds for nanoseconds, _ in packets] == [5, 1005, 300_002_005]  # messages are 1 µs apart
    assert with_pauses(packets) == messages
    assert pause_seconds(with_pauses(packets)) == 0.3


def test_readdress_shifts_generations_to_match_the_new_target():
    old_target = CONTEXT.receiver
    next_generation = old_target._replace(generation_id=old_target.generation_id + 1)
    original = encode(syn_ack([entry(old_target)], section(next_generation, [])))

    (readdressed,) = readdress((original,), CONTEXT, Context("d", old_target._replace(generation_id=1000)))

    message = decode(readdressed)
    assert (message.digest[0].generation_id, message.delta[0].generation_id) == (1000, 1001)


def test_decompression_bombs_fall_on_both_sides_of_a_nodes_limit():
    header_size = 3
    frames = [_growing_blocks(Draw(seed, CONTEXT))[0][header_size:] for seed in range(100)]
    sizes = set(map(zstandard.frame_content_size, frames))
    assert min(sizes) <= MAX_BLOCK_OUTPUT
    assert max(sizes) == MAX_BLOCK_OUTPUT + 1
