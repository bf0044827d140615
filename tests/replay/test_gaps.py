# SPDX-License-Identifier: GPL-2.0-or-later
"""With ``fill_gaps``, a real node ends with every key of a capture, and never with less than without it."""

import gc
import random
import tracemalloc

import pytest

from scapy_chitchat import encode, read_messages
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.records.classes import Ack, KeyValueOp, NodeDigest, NodeOp, SetMaxVersionOp, SynAck
from scapy_chitchat.records.sections import sections
from scapy_chitchat.replay import Messages, Rewriting
from scapy_chitchat.replay.gaps import GapFiller, find_late_keys
from tests.replay.trials import NONE, piped, replayed, trial
from tests.support import PCAPS
from tests.support.replaying import HERE

MEMBER = "a", 1, "127.0.0.9:7280"


def ack(start, *versions, collected=0, value="v"):
    return Ack(delta=(NodeOp(*MEMBER, collected, start), *(KeyValueOp(f"k{n}", value, n, "Set") for n in versions)))


def saved(folder, messages):
    with CaptureWriter(folder / "gaps.pcapng") as writer:
        for number, message in enumerate(messages):
            writer.datagram(HERE, encode(message), number)
    return folder / "gaps.pcapng"


@pytest.mark.long
@pytest.mark.parametrize("seed", range(1, 31))
def test_random_views_of_captures(peer, seed):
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
        digest = (NodeDigest(*MEMBER, heartbeat, collected, version),) * chance.randrange(2)
        yield SynAck(digest=digest, delta=(NodeOp(*MEMBER, collected, start), *changes))


@pytest.mark.parametrize("seed", range(40))
def test_sections_in_any_order(peer, tmp_path, seed):
    chance = random.Random(seed)
    messages, release = list(shuffled_sections(chance)), chance.choice(("0.9", "0.10", "0.13"))
    capture, rewriting = saved(tmp_path, messages), Rewriting(nodes={"a": "renamed a"})
    _, plain = replayed(capture, release, rewriting, verify=False)
    _, filled = replayed(piped(capture) if seed % 2 else capture, release, rewriting, fill_gaps=True, verify=False)
    outdated, since_reset = set(), []
    for (section,) in (sections(message.delta) for message in messages):
        start, ops = section.node.from_version_excluded, [op for op in section.changes if type(op) is KeyValueOp]
        outdated |= set(range(start + 1, section.reached + 1)) - {op.version for op in ops}  # its sender has no more
        if section.node.last_gc_version and not start:
            since_reset.clear()
        since_reset += [(op.key, op.version) for op in ops if op.status == "Set"]
    for key, version in [*since_reset, *((key, version) for (_, _, key), (version, _) in plain.items())]:
        assert version in outdated or filled.get(("a", 1, key), NONE)[0] >= version, (release, key)


def test_late_keys_keep_their_versions_even_if_they_need_more_datagrams(peer, tmp_path):
    values = [random.Random(n).randbytes(25_000).hex() for n in range(6)]
    messages = [ack(6, 7), *(ack(n, n + 1, value=value) for n, value in enumerate(values))]
    result, held = replayed(saved(tmp_path, messages), "0.13", Rewriting(), fill_gaps=True)
    assert held == {("a", 1, f"k{n}"): (n, value) for n, value in enumerate([*values, "v"], 1)}
    assert result.verified


@pytest.mark.parametrize("nodes", [{}, {"a": "renamed a"}])
def test_a_pipe_gives_late_keys_new_versions_only_if_the_member_is_not_the_real_one(peer, tmp_path, nodes):
    capture = piped(saved(tmp_path, [ack(2, 3), ack(0, 1, 2, 3), ack(3, 4)]))
    result, held = replayed(capture, "0.13", Rewriting(nodes=nodes), fill_gaps=True)
    versions = {key: version for (_, _, key), (version, _) in held.items()}
    assert versions == ({"k3": 3, "k1": 4, "k2": 5, "k4": 6} if nodes else {"k3": 3, "k4": 4})
    assert result.ok == bool(nodes)
    assert "save the capture" in (result.warnings if nodes else result.failures)[0]


@pytest.mark.parametrize("name", ["v0-three-nodes.pcap", "v0-gc-resets.pcap.gz"])
def test_a_capture_without_gaps_keeps_its_bytes(name):
    filled = Messages([PCAPS / name], rewriting=Rewriting(fill_gaps=True))
    assert [each.data for each in filled] == [each.data for each in read_messages(PCAPS / name)]


@pytest.mark.long
def test_memory_does_not_grow_with_the_number_of_messages():
    def swapped(count):
        for version in range(2, count, 2):
            for late in (0, 1):
                yield Ack(
                    delta=(NodeOp(*MEMBER, 0, version - late), KeyValueOp(f"k{late}", "", version + 1 - late, "Set"))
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
