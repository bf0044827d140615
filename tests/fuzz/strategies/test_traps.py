# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that the fuzzer generates every kind of message that is known to be hazardous.

A *trap* is a named, handwritten case in the "traps" strategy. Each trap has a function here with the same name, which
checks that the case really contains its hazard.
"""

from itertools import pairwise

import pytest

from scapy_chitchat import DecodeError, decode, encode
from scapy_chitchat.fuzz import Context, Pause, case
from scapy_chitchat.fuzz.strategies.messages import syn_ack
from scapy_chitchat.fuzz.strategies.traps import LONGEST, TRAPS, WINDOW
from scapy_chitchat.records.classes import Ack, BadCluster, KeyValueOp, SetMaxVersionOp, Syn
from scapy_chitchat.records.identity import id_of
from scapy_chitchat.records.sections import delta_of, digest_of, sections
from scapy_chitchat.wire.protocol import MAX_DATAGRAM, MAX_U64
from tests.support.fuzzing import CONTEXT

RECEIVER = CONTEXT.receiver


class Trap:
    """A generated trap, with its decoded messages and their contents as flat lists."""

    def __init__(self, name, seed=1, round_number=0, context=CONTEXT):
        number = round_number * len(TRAPS) + list(TRAPS).index(name)
        self.items = case("traps", seed, number, context).messages
        """The datagrams and pauses."""
        self.messages = []
        for item in self.items:
            try:
                self.messages.append(decode(item, limit=1 << 26))
            except DecodeError:
                continue  # a node would drop it too
        self.entries = [entry for message in self.messages for entry in digest_of(message)]
        self.heartbeats = [entry.heartbeat for entry in self.entries]
        self.addresses = {entry.gossip_advertise_addr for entry in self.entries}
        self.sections = [section for message in self.messages for section in sections(delta_of(message))]
        self.changes = [change for section in self.sections for change in section.changes]
        self.key_values = [change for change in self.changes if isinstance(change, KeyValueOp)]


CHECKS = {}


def checks_trap(function):
    CHECKS[function.__name__.replace("_", "-")] = function
    return function


def test_every_trap_has_a_check():
    assert sorted(CHECKS) == sorted(TRAPS)


@pytest.mark.parametrize("name", TRAPS)
def test_trap_contains_its_hazard_whatever_its_random_values(name):
    CHECKS[name](Trap(name, seed=1))
    CHECKS[name](Trap(name, seed=2, round_number=3))


def test_giant_node_id_trap_leaves_room_for_a_long_cluster_id():
    """Otherwise the Syn would be truncated to fit in a datagram, and the node would simply drop it."""
    context = Context("c" * 200, RECEIVER)
    trap = Trap("giant-node-id-in-a-question", context=context)
    assert len(trap.items[0]) > 60_000
    assert [message.cluster_id for message in trap.messages] == [context.cluster_id]


def test_blocks_strategy_generates_a_bomb_of_hundreds_of_identical_blocks():
    def repetitions(number):
        message = case("blocks", seed=1, number=number, context=CONTEXT).messages[0]
        middle = len(message) // 2
        return message.count(message[middle : middle + 12])

    assert next((number for number in range(1000) if repetitions(number) > 200), None) is not None


# --- traps that have made real nodes fail ---


@checks_trap
def lowered_max_version(trap):
    key_value, set_max_version = trap.changes
    assert isinstance(set_max_version, SetMaxVersionOp)
    assert set_max_version.max_version < key_value.version


@checks_trap
def key_that_is_not_ascii(trap):
    assert not trap.key_values[0].key[0].isascii()


@checks_trap
def twin_versions(trap):
    first, second = trap.key_values
    assert first.key != second.key
    assert first.version == second.version


@checks_trap
def giant_node_id(trap):
    assert len(trap.entries[0].node_id) > 60_000


@checks_trap
def giant_node_id_in_a_question(trap):
    assert isinstance(trap.messages[0], Syn)
    assert len(trap.entries[0].node_id) > 65_400


@checks_trap
def longest_node_id(trap):
    assert len(trap.entries[0].node_id) > LONGEST - 16  # too long for an item in a compressed digest


@checks_trap
def giant_operation(trap):
    assert len(trap.key_values[0].value) > 65_000


@checks_trap
def giant_operation_without_room(trap):
    assert len(trap.key_values[0].value) == LONGEST
    assert len(trap.entries[1].node_id) > 65_000


@checks_trap
def full_digest(trap):
    assert len(trap.items[0]) > MAX_DATAGRAM - 30
    assert len(trap.messages[1].digest) > 0


@checks_trap
def no_room_for_another_node(trap):
    uncompressed_deltas = [encode(syn_ack((), delta_of(message))) for message in trap.messages]
    assert sum(map(len, uncompressed_deltas)) > 30_000


@checks_trap
def highest_numbers(trap):
    entry = trap.entries[0]
    assert (entry.heartbeat, entry.last_gc_version, entry.max_version) == (MAX_U64, MAX_U64, MAX_U64)
    assert trap.key_values[0].version == MAX_U64


@checks_trap
def own_id(trap):
    assert id_of(trap.entries[0]) == RECEIVER
    assert id_of(trap.sections[0].node) == RECEIVER


@checks_trap
def own_version_at_its_end(trap):
    assert id_of(trap.sections[0].node) == RECEIVER
    assert trap.sections[0].reached == MAX_U64
    assert isinstance(trap.items[-1], Pause)  # gives the node time to write a key


@checks_trap
def address_of_nobody(trap):
    assert trap.addresses > {"0.0.0.0:0", "255.255.255.255:65535", "224.0.0.1:7280"}


@checks_trap
def duplicate_ids(trap):
    first, second = trap.messages[0].digest
    assert id_of(first) == id_of(second)


# --- traps that mislead a program that follows a cluster ---


@checks_trap
def the_same_twice(trap):
    first_syn, second_syn, first_ack, second_ack = trap.messages
    assert first_syn == second_syn
    assert first_ack == second_ack
    assert isinstance(first_ack, Ack)


@checks_trap
def several_generations_at_one_address(trap):
    assert len(trap.entries) > 1
    assert len(trap.addresses) == 1


@checks_trap
def gossip_with_itself(trap):
    assert trap.addresses == {RECEIVER.gossip_advertise_addr}
    assert trap.entries[0].generation_id < RECEIVER.generation_id


@checks_trap
def constant_generation(trap):
    before_restart, after_restart = trap.entries
    assert id_of(after_restart) == id_of(before_restart)
    assert after_restart.heartbeat < before_restart.heartbeat
    old_versions, new_versions = ({op.version for op in section.changes} for section in trap.sections)
    assert old_versions & new_versions


@checks_trap
def full_window(trap):
    intervals = [later - earlier for earlier, later in pairwise(trap.heartbeats)]
    assert len(intervals) > WINDOW
    assert min(intervals) > 0


@checks_trap
def after_a_reset(trap):
    (entry,) = trap.entries
    assert entry.heartbeat == 0
    assert entry.max_version < entry.last_gc_version


@checks_trap
def first_fill_is_a_reset(trap):
    assert trap.sections[0].node.from_version_excluded == 0
    assert trap.sections[0].node.last_gc_version > 0


@checks_trap
def value_back_from_the_dead(trap):
    assert [op.status for op in trap.key_values if op.key == "k"] == ["Set", "Delete", "Set"]


@checks_trap
def back_and_empty(trap):
    assert Pause in map(type, trap.items)
    assert trap.entries[-1].max_version == 0


@checks_trap
def bad_cluster_of_a_member(trap):
    assert BadCluster in map(type, trap.messages)
    (syn,) = (message for message in trap.messages if isinstance(message, Syn))
    assert syn.cluster_id != CONTEXT.cluster_id


@checks_trap
def older_behind_newer(trap):
    assert [(op.key, op.version) for op in trap.key_values] == [("k", 5), ("k", 3)]


@checks_trap
def leap(trap):
    first, second = trap.key_values
    assert first.version == 1
    assert second.version > 2**63


@checks_trap
def lost_below_the_start(trap):
    first, second = trap.sections
    assert second.node.last_gc_version >= first.reached
    assert second.node.from_version_excluded > 0


@checks_trap
def both_versions(trap):
    assert {message.version for message in trap.messages} == {0, 1}
