# SPDX-License-Identifier: GPL-2.0-or-later
"""Building a message warns if nodes will drop it because a key was given no version."""

import random

import pytest
from scapy.packet import fuzz

from scapy_chitchat import Block, Chitchat, ChitchatAck, ChitchatSynAck, KeyValueOp, NodeOp, SetMaxVersionOp
from scapy_chitchat.wire import unset_versions
from tests.support.peers import Oracle
from tests.support.programs import needs_peer
from tests.support.releases import NEWEST


@pytest.fixture
def warnings_from(monkeypatch):
    """A function that builds some packets as a new process would, and returns how many warnings that causes."""

    def count(*packets):
        warnings = []
        monkeypatch.setattr(unset_versions.log_runtime, "warning", warnings.append)
        unset_versions._warn.cache_clear()
        for packet in packets:
            bytes(packet)
        return len(warnings)

    return count


def ack(*items, **fields):
    return Chitchat() / ChitchatAck(delta=[NodeOp(), *items], **fields)


FORGOTTEN = {
    "both": ack(KeyValueOp(), KeyValueOp()),
    "the second": ack(KeyValueOp(version=5), KeyValueOp()),
    "the first": ack(KeyValueOp(), KeyValueOp(version=1)),
    "after a max version": ack(SetMaxVersionOp(max_version=1), KeyValueOp()),
    "joined with a slash": ack(KeyValueOp(version=1) / KeyValueOp()),
    "in a long delta": ack(*(KeyValueOp(version=number) for number in range(1, 101)), KeyValueOp()),
    "in a long delta with bytes": ack(*[b""] * 100, KeyValueOp(), KeyValueOp()),
    "in a SynAck": Chitchat() / ChitchatSynAck(delta=[NodeOp(), KeyValueOp(), KeyValueOp()]),
}
HARMLESS_OR_DELIBERATE = {
    "one key": ack(KeyValueOp()),
    "one key per section": ack(KeyValueOp(), NodeOp(node_id="b"), KeyValueOp()),
    "a section in bytes": ack(KeyValueOp(), bytes(NodeOp(node_id="b")), KeyValueOp()),
    "followed by 2": ack(KeyValueOp(), KeyValueOp(version=2)),
    "after a max version of 0": ack(SetMaxVersionOp(max_version=0), KeyValueOp()),
    "chosen": ack(KeyValueOp(version=1), KeyValueOp(version=1)),
    "chosen, after an unset one": ack(KeyValueOp(), KeyValueOp(version=3), KeyValueOp(version=2)),
    "chosen, after a max version": ack(KeyValueOp(), SetMaxVersionOp(max_version=3), KeyValueOp(version=2)),
    "blocks instead of items": ack(KeyValueOp(), KeyValueOp(), delta_blocks=[Block(type=0)]),
}


@pytest.mark.parametrize("packet", FORGOTTEN.values(), ids=FORGOTTEN)
def test_forgotten_version_causes_one_warning(warnings_from, packet):
    assert warnings_from(packet, packet) == 1


@pytest.mark.parametrize("packet", HARMLESS_OR_DELIBERATE.values(), ids=HARMLESS_OR_DELIBERATE)
def test_harmless_or_deliberate_versions_cause_no_warning(warnings_from, packet):
    assert warnings_from(packet) == 0


def test_dissected_versions_cause_no_warning_until_a_key_without_one_is_added(warnings_from):
    dissected = Chitchat(bytes(ack(KeyValueOp(version=1), KeyValueOp(version=1))))
    dissected.delta[1].value = "edited"
    assert warnings_from(dissected, dissected.copy()) == 0
    dissected.delta.append(KeyValueOp())
    assert warnings_from(dissected) == 1


def test_fuzzed_versions_cause_no_warning(warnings_from):
    packets = [fuzz(Chitchat() / ChitchatAck()), fuzz(FORGOTTEN["both"]), ack(fuzz(KeyValueOp()), fuzz(KeyValueOp()))]
    assert warnings_from(*packets * 20) == 0


@needs_peer
def test_real_node_drops_every_message_that_causes_the_warning_and_no_other_without_versions(warnings_from):
    draw = random.Random(1)
    makers = [
        lambda number: KeyValueOp(),
        lambda number: NodeOp(node_id=str(number)),
        lambda number: SetMaxVersionOp(max_version=draw.randrange(2)),
        lambda number: KeyValueOp(version=draw.randrange(4)),
    ]
    without_versions = [ack(*(draw.choice(makers[:3])(number) for number in range(3))) for _ in range(50)]
    mixed = [ack(*(draw.choice(makers)(number) for number in range(3))) for _ in range(50)]
    with Oracle(NEWEST) as node:
        for packet in without_versions:
            (verdict,) = node.ask([bytes(packet)])
            assert warnings_from(packet) == (not verdict["ok"]), packet.command()
        verdicts = node.ask([bytes(packet) for packet in mixed if warnings_from(packet)])
    assert {verdict["ok"] for verdict in verdicts} == {False}
