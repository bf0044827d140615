# SPDX-License-Identifier: GPL-2.0-or-later
"""The catalogue: whatever is known to have caught nodes, or those who reason about them, is in a case."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import pairwise
from typing import TypeAlias

import pytest

from scapy_chitchat import DecodeError, decode, encode
from scapy_chitchat.fuzz import CaseMessages, case
from scapy_chitchat.fuzz.strategies.messages import syn_ack
from scapy_chitchat.fuzz.strategies.pause import Pause
from scapy_chitchat.fuzz.strategies.traps import LONGEST, TRAPS
from scapy_chitchat.records.classes import Ack, BadCluster, KeyValueOp, Message, NodeDigest, SetMaxVersionOp, Syn
from scapy_chitchat.records.identity import id_of
from scapy_chitchat.records.sections import Section, delta_of, digest_of, sections
from scapy_chitchat.wire.protocol import MAX_DATAGRAM, MAX_U64
from tests.support.fuzzing import CONTEXT

Has: TypeAlias = Callable[[CaseMessages], bool]

OWN = CONTEXT.receiver


def read(messages: CaseMessages) -> list[Message]:
    """What a node reads of them."""
    found = []
    for message in messages:
        try:
            found.append(decode(message, limit=1 << 26))
        except DecodeError:
            continue
    return found


def entries(messages: CaseMessages) -> list[NodeDigest]:
    return [entry for message in read(messages) for entry in digest_of(message)]


def parts(messages: CaseMessages) -> list[Section]:
    return [section for message in read(messages) for section in sections(delta_of(message))]


def values(messages: CaseMessages) -> list[KeyValueOp]:
    return [op for section in parts(messages) for op in section.changes if isinstance(op, KeyValueOp)]


def lowered(messages: CaseMessages) -> bool:
    return any(
        isinstance(one, KeyValueOp) and isinstance(other, SetMaxVersionOp) and one.version > other.max_version
        for section in parts(messages)
        for one, other in pairwise(section.changes)
    )


def versions_repeat(messages: CaseMessages) -> bool:
    versions = [{op.version for op in section.changes if isinstance(op, KeyValueOp)} for section in parts(messages)]
    return len(versions) == 2 and bool(versions[0] & versions[1])


def ids_repeat(messages: CaseMessages) -> bool:
    digests = [[id_of(entry) for entry in digest_of(message)] for message in read(messages)]
    return any(len(set(ids)) < len(ids) for ids in digests)


def falls(numbers: Sequence[int]) -> bool:
    return any(later < earlier for earlier, later in pairwise(numbers))


def heartbeats(messages: CaseMessages) -> list[int]:
    return [entry.heartbeat for entry in entries(messages)]


def has_hundreds_of_blocks(messages: CaseMessages) -> bool:
    """Whether it is one block over and over: such grow to all that a block can hold."""
    middle = len(messages[0]) // 2
    return messages[0].count(messages[0][middle : middle + 12]) > 200


def cut_everywhere(messages: CaseMessages) -> bool:
    """The first case of a round: its message is cut before the first byte, the next after it, and so on."""
    sizes = [len(case("truncation", 1, number, CONTEXT).messages[0]) for number in range(256)]
    return messages[0] == b"" and set(range(max(sizes))) <= set(sizes)


CAUGHT_NODES: dict[str, tuple[str, Has]] = {
    "a key-value above a later SetMaxVersion": ("lowered-max-version", lowered),
    "a key whose first character is not ASCII": (
        "key-that-is-not-ascii",
        lambda case: any(op.key[:1] > "\x7f" for op in values(case)),
    ),
    "two keys of one version": (
        "twin-versions",
        lambda case: len({op.version for op in values(case)}) < len({op.key for op in values(case)}),
    ),
    "a node_id of nearly 64 KiB": ("giant-node-id", lambda case: any(len(e.node_id) > 60_000 for e in entries(case))),
    "a node_id that leaves next to no room in a question": (
        "giant-node-id-in-a-question",
        lambda case: type(read(case)[0]) is Syn and len(entries(case)[0].node_id) > 65_400,
    ),
    "a node_id that is too long for an item of a packed digest": (
        "longest-node-id",
        lambda case: any(len(e.node_id) > LONGEST - 16 for e in entries(case)),
    ),
    "an operation beyond all lengths, and no room in an answer": (
        "giant-operation-without-room",
        lambda case: len(values(case)[0].value) == LONGEST and len(entries(case)[1].node_id) > 65_000,
    ),
    "the node's own version at 2^64 - 1, and it writes again": (
        "own-version-at-its-end",
        lambda case: (
            parts(case)[0].reached == MAX_U64 and id_of(parts(case)[0].node) == OWN and type(case[-1]) is Pause
        ),
    ),
    "a digest of 65,507 bytes and more": (
        "full-digest",
        lambda case: len(case[0]) > MAX_DATAGRAM - 30 and len(entries(case[1:2])) > 0,
    ),
    "operations near 64 KiB": ("giant-operation", lambda case: any(len(op.value) > 65_000 for op in values(case))),
    "versions, heartbeats and last_gc_version at 2^64 - 1": (
        "highest-numbers",
        lambda case: (
            {entries(case)[0].max_version, entries(case)[0].last_gc_version, *heartbeats(case)[:1]} == {MAX_U64}
            and values(case)[0].version == MAX_U64
        ),
    ),
    "the receiver's own id in digest and delta": (
        "own-id",
        lambda case: id_of(entries(case)[0]) == id_of(parts(case)[0].node) == OWN,
    ),
    "hundreds of frames that grow to all that they can": ("blocks", has_hundreds_of_blocks),
    "addresses that are nobody's, broadcast and multicast": (
        "address-of-nobody",
        lambda case: (
            {"0.0.0.0:0", "255.255.255.255:65535", "224.0.0.1:7280"}
            < {entry.gossip_advertise_addr for entry in entries(case)}
        ),
    ),
    "a message cut at every byte": ("truncation", cut_everywhere),
    "a large cluster: an answer has no room for its next node": (
        "no-room-for-another-node",
        lambda case: sum(len(encode(syn_ack((), delta_of(message)))) for message in read(case)) > 30_000,
    ),
    "duplicate ids": ("duplicate-ids", ids_repeat),
}
"""What is to be in a case, and the trap or the strategy that has it."""

MISLEADS: dict[str, tuple[str, Has]] = {
    "equal Syns and equal Acks in one round": (
        "the-same-twice",
        lambda case: case[0] == case[1] and case[2] == case[3] and isinstance(read(case)[2], Ack),
    ),
    "several generations at the speaker's address": (
        "several-generations-at-one-address",
        lambda case: len(entries(case)) > len({entry.gossip_advertise_addr for entry in entries(case)}) == 1,
    ),
    "a restarted node gossips with itself": (
        "gossip-with-itself",
        lambda case: any(
            entry.gossip_advertise_addr == OWN.gossip_advertise_addr and entry.generation_id < OWN.generation_id
            for entry in entries(case)
        ),
    ),
    "a constant generation_id: the heartbeat falls, versions have two contents": (
        "constant-generation",
        lambda case: falls(heartbeats(case)) and len(set(map(id_of, entries(case)))) == 1 and versions_repeat(case),
    ),
    "more signs of life than the window of a failure detector holds": (
        "full-window",
        lambda case: len(set(heartbeats(case))) > 1001 and not falls(heartbeats(case)),
    ),
    "heartbeat 0 and max_version below last_gc_version after a reset": (
        "after-a-reset",
        lambda case: any(e.heartbeat == 0 and e.max_version < e.last_gc_version for e in entries(case)),
    ),
    "the first fill is a reset": (
        "first-fill-is-a-reset",
        lambda case: parts(case)[0].node.last_gc_version > 0 == parts(case)[0].node.from_version_excluded,
    ),
    "a value comes back behind its collected tombstone": (
        "value-back-from-the-dead",
        lambda case: [op.status for op in values(case) if op.key == "k"] == ["Set", "Delete", "Set"],
    ),
    "a subject is missing, and comes back empty": (
        "back-and-empty",
        lambda case: any(isinstance(message, Pause) for message in case) and entries(case)[-1].max_version == 0,
    ),
    "BadCluster from a member, whose SynAck is still taken": (
        "bad-cluster-of-a-member",
        lambda case: (
            any(isinstance(message, BadCluster) for message in read(case))
            and any(isinstance(message, Syn) and message.cluster_id != CONTEXT.cluster_id for message in read(case))
        ),
    ),
    "an older value of a key behind a newer one": (
        "older-behind-newer",
        lambda case: [op.version for op in values(case)] == [5, 3] and len({op.key for op in values(case)}) == 1,
    ),
    "versions that nobody should count through": (
        "leap",
        lambda case: values(case)[0].version == 1 and values(case)[1].version > 2**63,
    ),
    "keys that 0.9 loses: a collection above all, from the middle": (
        "lost-below-the-start",
        lambda case: (
            parts(case)[1].node.last_gc_version >= parts(case)[0].reached
            and parts(case)[1].node.from_version_excluded > 0
        ),
    ),
    "a peer that changes between V0 and V1": (
        "both-versions",
        lambda case: {message.version for message in read(case)} == {0, 1},
    ),
}
"""The same for what leads those astray who follow a cluster."""

ROWS = {**CAUGHT_NODES, **MISLEADS}


@pytest.mark.parametrize("row", ROWS)
def test_each_known_hazard_occurs_in_a_generated_case(row: str) -> None:
    name, has = ROWS[row]
    if name in TRAPS:
        assert has(case("traps", 1, list(TRAPS).index(name), CONTEXT).messages)
        assert has(case("traps", 2, list(TRAPS).index(name) + 3 * len(TRAPS), CONTEXT).messages), "by chance"
    else:
        assert any(has(case(name, 1, number, CONTEXT).messages) for number in range(1000))


def test_every_trap_is_listed_as_a_known_hazard() -> None:
    assert set(TRAPS) <= {name for name, _ in ROWS.values()}
