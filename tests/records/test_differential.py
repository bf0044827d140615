# SPDX-License-Identifier: GPL-2.0-or-later
"""Compares our decoder and encoder with real nodes and with the Scapy layers, on many random messages.

For larger runs, use ``python -m tools.differential`` and ``python -m tools.mutations``. test_verdicts.py is the quick
counterpart of these tests.
"""

import random

import pytest

from scapy_chitchat import (
    Chitchat,
    ChitchatAck,
    ChitchatBadCluster,
    ChitchatSyn,
    ChitchatSynAck,
    KeyValueOp,
    NodeDigest,
    NodeOp,
    SetMaxVersionOp,
    decode,
    encode,
)
from scapy_chitchat.wire.protocol import MAX_DATAGRAM, MAX_U64
from tests.support.debug_text import parse, to_debug_form
from tests.support.layer_values import layer_values
from tests.support.peers import Oracle
from tests.support.programs import needs_peer
from tests.support.releases import NEWEST, RELEASES
from tools import differential, mutations

pytestmark = pytest.mark.long


@needs_peer
def test_decode_agrees_with_real_nodes_on_mutated_messages():
    count = 4000
    tally = differential.compare_seeds(seeds=[1], count=count)
    assert tally.differences == []

    # Make sure that the agreement means something: most messages were compared, with all sorts of outcomes.
    assert tally.inputs == tally.protocol_versions.total() == count
    assert tally.protocol_versions["V0"] > count / 2
    assert tally.protocol_versions["V1"] > count / 20
    assert tally.compared[NEWEST] > count * 0.99
    assert tally.compared["0.11"] > count / 2  # it doesn't get the V1 messages
    assert tally.reencoded[NEWEST] > count / 4
    assert tally.outcomes["taken"] > count / 3
    assert len(tally.outcomes) > 15


@needs_peer
@pytest.mark.parametrize("release", RELEASES)
def test_only_0_9_accepts_a_key_with_version_0(release):
    message = Chitchat() / ChitchatAck(delta=[NodeOp(node_id="a"), KeyValueOp(key="k", version=0)])
    with Oracle(release) as oracle:
        (answer,) = oracle.ask([bytes(message)])
    assert answer["ok"] == (release == "0.9")


def test_records_and_layers_agree_on_mutated_messages():
    count = 2000
    counts_by_strategy_and_outcome = mutations.run(count, seed=2)  # raises if they disagree

    outcomes = [outcome for _strategy, outcome in counts_by_strategy_and_outcome.elements()]
    assert count / 3 < outcomes.count("taken") < count * 5 / 6
    assert len(set(outcomes)) > 14


class RandomMessages:
    """Generates messages that a node could have sent, with a wide range of sizes and values."""

    ALPHABETS = ("x", "abc", "az09.-_:", 'é"\\\n\t\0', "日本語", "\U0001f980\u0301\u200b\x7f")

    def __init__(self, seed):
        self.rng = random.Random(seed)

    def body(self):
        match self.rng.randrange(4):
            case 0:
                return ChitchatSyn(cluster_id=self.string(), digest=self.digest())
            case 1:
                return ChitchatSynAck(digest=self.digest(), delta=self.delta())
            case 2:
                return ChitchatAck(delta=self.delta())
        return ChitchatBadCluster()

    def digest(self):
        size = self.rng.choice((0, 1, 2, 5, 60, 500))
        return [
            NodeDigest(
                node_id=f"{index:05} {self.string()}",  # a node sorts its digest by name
                ip=self.ip(),
                heartbeat=self.number(),
                last_gc_version=self.number(),
                max_version=self.number(),
            )
            for index in range(size)
        ]

    def delta(self):
        section_count = self.rng.choice((0, 1, 2, 5, 30))
        return [operation for index in range(section_count) for operation in self.section(generation_id=index)]

    def section(self, generation_id):
        yield NodeOp(
            node_id=self.string(),
            generation_id=generation_id,
            ip=self.ip(),
            port=self.rng.randrange(65536),
            last_gc_version=self.number(),
            from_version_excluded=self.number(),
        )
        key_count = self.rng.choice((0, 0, 1, 3, 20))
        for version in sorted(self.rng.sample(range(1, 10**6), key_count)):
            value = self.string(max_length=self.rng.choice((2, 50, 3000)))
            status = self.rng.choice(("Set", "Delete", "DeleteAfterTtl"))
            yield KeyValueOp(key=self.string(), value=value, version=version, status=status)
        if key_count == 0 and self.rng.random() < 0.7:
            yield SetMaxVersionOp(max_version=self.rng.randrange(1, MAX_U64))

    def string(self, max_length=30):
        alphabet = self.rng.choice(self.ALPHABETS)
        return "".join(self.rng.choices(alphabet, k=self.rng.randrange(max_length)))

    def number(self):
        return self.rng.choice((0, 1, self.rng.randrange(1000), self.rng.getrandbits(64), MAX_U64))

    def ip(self):
        random_ipv6 = ":".join(f"{self.rng.randrange(1, 65536):x}" for _ in range(8))
        return self.rng.choice(("127.0.0.1", "255.255.255.255", "::1", "::ffff:1.2.3.4", "fe80::", random_ipv6))


@pytest.fixture(scope="module")
def random_bodies():
    generator = RandomMessages(seed=1)
    return [generator.body() for _ in range(100)]


@needs_peer
@pytest.mark.parametrize(("release", "version"), [(NEWEST, 0), (NEWEST, 1), ("0.11", 0), ("0.10", 0)])
def test_real_node_reads_our_random_messages_and_reencodes_them_identically(random_bodies, release, version):
    all_packets = [Chitchat(version=version) / body for body in random_bodies]
    packets_by_bytes = [(bytes(packet), packet) for packet in all_packets]
    datagrams = [(data, packet) for data, packet in packets_by_bytes if len(data) <= MAX_DATAGRAM]
    assert len(datagrams) > 80
    assert max(len(data) for data, _ in datagrams) > 30_000

    with Oracle(release, reencode=True) as oracle:
        answers = oracle.ask([data for data, _ in datagrams])

    for (data, packet), answer in zip(datagrams, answers, strict=True):
        assert answer["ok"], (packet.command(), answer)
        debug_text = answer["debug"]
        if release != NEWEST:  # older releases only have V0, and don't print it
            debug_text = f"ChitchatEnvelope {{ version: V0, message: {debug_text} }}"
        record = decode(data)
        assert parse(debug_text) == to_debug_form(layer_values(packet)) == to_debug_form(record.as_dict())
        assert answer["hex"] == data.hex() == encode(record).hex()
