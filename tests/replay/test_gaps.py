# SPDX-License-Identifier: GPL-2.0-or-later
"""With ``fill_gaps``, a node ends with every key of a capture, and never with less than without it."""

import gc
import random
import tracemalloc

import pytest

from scapy_chitchat import decode, read_messages
from scapy_chitchat.records.classes import Ack, KeyValueOp, NodeDigest, NodeOp, SetMaxVersionOp, SynAck
from scapy_chitchat.records.sections import sections
from scapy_chitchat.replay import Messages, Rewriting
from scapy_chitchat.replay.gaps import GapFiller, GapFinder, find_late_keys, halves
from tests.replay.trials import NONE, piped, replayed, trial
from tests.support import PCAPS
from tests.support.replaying import MEMBER_ID, ack_with_keys, apply_message, write_messages


@pytest.mark.long
@pytest.mark.parametrize("seed", range(1, 31))
def test_real_node_gets_every_key_from_a_random_part_of_a_capture(peer, seed):
    what, _, wrong = trial(seed)
    assert not wrong, what


def shuffled_sections(chance):
    """Yield messages about one member in any order, from senders that lag and collect garbage."""
    keys, collected, snapshots, size = {}, 0, [], chance.choice((4, 9000))
    for version in range(1, 60):
        key, status = f"key {chance.randrange(40)}", chance.choice(("Set", "Set", "Set", "Delete", "DeleteAfterTtl"))
        keys[key] = KeyValueOp(key, "" if status == "Delete" else chance.randbytes(size).hex(), version, status)
        if chance.random() < 0.02:
            collected = max([collected, *(op.version for op in keys.values() if op.status != "Set")])
            keys = {key: op for key, op in keys.items() if op.status == "Set"}
        snapshots.append((version, collected, sorted(keys.values(), key=lambda op: op.version)))
    for heartbeat in range(chance.randint(2, 40)):
        version, collected, ops = chance.choice(snapshots)
        start = chance.choice((0, chance.randrange(version), chance.randrange(version)))
        changes = [op for op in ops if op.version > start][: chance.randint(1, 6)] or [SetMaxVersionOp(version)]
        digest = (NodeDigest(*MEMBER_ID, heartbeat, collected, version),) * chance.randrange(2)
        yield SynAck(digest=digest, delta=(NodeOp(*MEMBER_ID, collected, start), *changes))


@pytest.mark.parametrize("seed", range(40))
def test_real_node_loses_no_key_from_shuffled_sections(peer, tmp_path, seed):
    chance = random.Random(seed)
    messages, release = list(shuffled_sections(chance)), chance.choice(("0.9", "0.10", "0.13"))
    capture, rewriting = write_messages(tmp_path, messages), Rewriting(nodes={"a": "renamed a"})
    _, plain = replayed(capture, release, rewriting, verify=False)
    _, filled = replayed(piped(capture) if seed % 2 else capture, release, rewriting, fill_gaps=True, verify=False)
    check_no_key_is_lost(messages, plain, filled)


def stored(messages):
    members = []
    for message in messages:
        apply_message(members, message)
    return {(member.node_id, 1, key.key): (key.version, key.value) for member in members for key in member.keys}


@pytest.mark.parametrize("reads_ahead", [False, True])
def test_model_node_loses_no_key_from_shuffled_sections(reads_ahead):
    for seed in range(60):
        messages = list(shuffled_sections(random.Random(seed)))
        filler = GapFiller(find_late_keys(messages) if reads_ahead else {}, lambda _: not reads_ahead)
        filled = [part for message in messages for part in filler.fill(message)]
        check_no_key_is_lost(messages, stored(messages), stored(filled))


def check_no_key_is_lost(messages, plain, filled):
    outdated, since_reset = set(), []
    for (section,) in (sections(message.delta) for message in messages):
        start, ops = section.node.from_version_excluded, [op for op in section.changes if type(op) is KeyValueOp]
        outdated |= set(range(start + 1, section.reached + 1)) - {op.version for op in ops}  # its sender has no more
        if section.node.last_gc_version and not start:
            since_reset.clear()
        since_reset += [(op.key, op.version) for op in ops if op.status == "Set"]
    for key, version in [*since_reset, *((key, version) for (_, _, key), (version, _) in plain.items())]:
        assert version in outdated or filled.get(("a", 1, key), NONE)[0] >= version, key


def test_real_node_gets_late_keys_that_need_several_datagrams(peer, tmp_path):
    values = [random.Random(n).randbytes(25_000).hex() for n in range(6)]
    messages = [ack_with_keys(6, 7), *(ack_with_keys(n, n + 1, value=value) for n, value in enumerate(values))]
    result, held = replayed(write_messages(tmp_path, messages), "0.13", Rewriting(), fill_gaps=True)
    assert held == {("a", 1, f"k{n}"): (n, value) for n, value in enumerate([*values, "v"], 1)}
    assert result.verified


@pytest.mark.parametrize("nodes", [{}, {"a": "renamed a"}])
def test_real_node_gets_late_keys_from_a_pipe_only_for_a_renamed_member(peer, tmp_path, nodes):
    capture = piped(write_messages(tmp_path, [ack_with_keys(2, 3), ack_with_keys(0, 1, 2, 3), ack_with_keys(3, 4)]))
    result, held = replayed(capture, "0.13", Rewriting(nodes=nodes), fill_gaps=True)
    versions = {key: version for (_, _, key), (version, _) in held.items()}
    assert versions == ({"k3": 3, "k1": 4, "k2": 5, "k4": 6} if nodes else {"k3": 3, "k4": 4})
    assert result.ok == bool(nodes)
    assert "save the capture" in (result.warnings if nodes else result.failures)[0]


def test_filled_delta_that_is_too_large_for_a_datagram_is_split(tmp_path):
    values = [random.Random(n).randbytes(25_000).hex() for n in range(6)]
    capture = write_messages(
        tmp_path, [ack_with_keys(6, 7), *(ack_with_keys(n, n + 1, value=value) for n, value in enumerate(values))]
    )
    messages = Messages([capture], rewriting=Rewriting(fill_gaps=True))
    sent = [decode(each.data) for each in messages]
    assert stored(sent) == {("a", 1, f"k{n}"): (n, value) for n, value in enumerate([*values, "v"], 1)}
    assert (messages.tally.added, messages.tally.skipped) == (len(sent) - 7, {})


@pytest.mark.parametrize(
    ("rewriting", "reason"),
    [
        (Rewriting(nodes={"a": random.Random(1).randbytes(30_000).hex()}), "too large"),
        (Rewriting(nodes={"a": "b"}, fill_gaps=True), "two nodes of one delta"),
    ],
)
def test_message_that_cannot_be_rewritten_is_skipped_rather_than_split(tmp_path, rewriting, reason):
    large = ack_with_keys(0, 1, 2, name="b", value=random.Random(2).randbytes(25_000).hex())
    messages = Messages(
        [write_messages(tmp_path, [Ack(delta=ack_with_keys(0, 1).delta + large.delta)])], rewriting=rewriting
    )
    assert "Ack" not in [each.kind for each in messages]
    assert [reason in text for text in messages.tally.skipped] == [True]


def test_halves_splits_between_sections_then_keys_then_after_the_digest():
    digest, other = (NodeDigest(*MEMBER_ID, 1, 0, 1),), ack_with_keys(0, 1, name="b")
    assert halves(Ack(delta=ack_with_keys(0, 1, 2).delta + other.delta)) == [ack_with_keys(0, 1, 2), other]
    assert halves(ack_with_keys(0, 1, 2, 3)) == [ack_with_keys(0, 1), ack_with_keys(1, 2, 3)]
    assert halves(SynAck(digest=digest, delta=other.delta)) == [SynAck(digest=digest), other]
    assert halves(other) == halves(SynAck(digest=digest)) == []


@pytest.mark.parametrize("is_renamed", [False, True])
def test_late_keys_without_read_ahead_are_renumbered_or_lost(is_renamed):
    filler = GapFiller({}, lambda _: is_renamed)
    held = stored(
        part
        for each in (ack_with_keys(2, 3), ack_with_keys(0, 1, 2, 3), ack_with_keys(3, 4))
        for part in filler.fill(each)
    )
    versions = {key: version for (_, _, key), (version, _) in held.items()}
    assert versions == ({"k3": 3, "k1": 4, "k2": 5, "k4": 6} if is_renamed else {"k3": 3, "k4": 4})
    assert (filler.renumbered, filler.lost) == ((["a"], 0) if is_renamed else ([], 2))


def test_adding_late_keys_keeps_the_sections_set_max_version():
    messages = [Ack(delta=(*ack_with_keys(2).delta, SetMaxVersionOp(5))), ack_with_keys(0, 1)]
    _, filled = GapFiller(find_late_keys(messages), lambda _: False).fill(messages[0])
    assert filled.delta == (*ack_with_keys(0, 1).delta, SetMaxVersionOp(5))


@pytest.mark.parametrize(
    ("messages", "held", "is_ignored"),
    [
        ([ack_with_keys(0, 1), ack_with_keys(1, 2)], 0, False),
        ([ack_with_keys(0, 1), ack_with_keys(2, 3)], 1, True),
        ([ack_with_keys(0, 1), ack_with_keys(2, 3)], 3, False),
        ([ack_with_keys(0, 1), ack_with_keys(1, 6, last_gc_version=5)], 1, True),
        ([ack_with_keys(2, 3), ack_with_keys(0, 1)], 1, True),
        ([ack_with_keys(2, 3), ack_with_keys(0, 6, last_gc_version=5)], 0, False),
    ],
)
def test_gap_finder_reports_a_member_that_is_behind_after_a_gap(messages, held, is_ignored):
    finder = GapFinder()
    for message in messages:
        finder.see(message.delta)
    assert finder.ignored([NodeDigest(*MEMBER_ID, 1, 0, held)]) == ["a"] * is_ignored


@pytest.mark.parametrize("name", ["v0-three-nodes.pcap", "v0-gc-resets.pcap.gz"])
def test_fill_gaps_does_not_change_a_capture_without_gaps(name):
    filled = Messages([PCAPS / name], rewriting=Rewriting(fill_gaps=True))
    assert [each.data for each in filled] == [each.data for each in read_messages(PCAPS / name)]


@pytest.mark.long
def test_gap_filler_memory_does_not_grow_with_the_number_of_messages():
    def swapped(count):
        for version in range(2, count, 2):
            for late in (0, 1):
                yield Ack(
                    delta=(NodeOp(*MEMBER_ID, 0, version - late), KeyValueOp(f"k{late}", "", version + 1 - late, "Set"))
                )

    def peak(count):
        gc.collect()  # empties Python's free lists, so that both runs have to fill them
        tracemalloc.start()
        try:
            filler = GapFiller(find_late_keys(swapped(count)), lambda _: False)
            for message in swapped(count):
                filler.fill(message)
            assert not filler.lost
            return tracemalloc.get_traced_memory()[1]
        finally:
            tracemalloc.stop()

    assert peak(15_000) < peak(3000) + 200_000


@pytest.mark.parametrize(
    ("nodes", "key"),
    [
        ({"a": "b"}, "two nodes of one delta became node 'b': map them to different ones"),
        ({"a": "x" * 70_000}, "NodeOp.node_id: 70,000 bytes, at most 65,535"),
    ],
    ids=["same name", "long name"],
)
def test_rewrite_error_is_counted_under_its_released_key(tmp_path, nodes, key):
    capture = write_messages(tmp_path, [Ack(delta=ack_with_keys(0, 1).delta + ack_with_keys(0, 1, name="b").delta)])
    messages = Messages([capture], rewriting=Rewriting(nodes=nodes))
    list(messages)
    assert messages.tally.skipped == {key: 1}
