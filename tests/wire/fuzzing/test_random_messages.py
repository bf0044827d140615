# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the random lists and wrong lengths that Scapy's ``fuzz()`` generates for a message."""

import ipaddress
import random
from collections import Counter
from contextlib import suppress
from itertools import pairwise

import pytest
from scapy.config import conf
from scapy.packet import Raw, fuzz
from scapy.volatile import RandChoice

from scapy_chitchat import (
    Chitchat,
    ChitchatAck,
    ChitchatSyn,
    ChitchatSynAck,
    DecodeError,
    KeyValueOp,
    NodeDigest,
    NodeOp,
    SetMaxVersionOp,
    decode,
)
from scapy_chitchat.net.targets import stays_here
from scapy_chitchat.wire.fuzzing import random_messages
from scapy_chitchat.wire.fuzzing.random_messages import RandItems
from tests.wire.samples import draw, first_error, in_udp, unpickled


@pytest.fixture(autouse=True)
def _seed():
    random.seed(1)


@pytest.fixture
def no_odd_items(monkeypatch):
    """Keep ``fuzz()`` from replacing one item of a list with a completely random one."""
    monkeypatch.setattr(random_messages, "_ODD_LIST_CHANCE", 0)


def seeded_builds(packet, count):
    random.seed(1)
    return [bytes(packet) for _ in range(count)]


def valid_messages(datagrams):
    messages = []
    for data in datagrams:
        with suppress(DecodeError):
            messages.append(decode(data))
    return messages


# --- fuzz() on a message ---


def test_fuzz_fills_lists_with_every_kind_of_item():
    messages = valid_messages(seeded_builds(Chitchat() / fuzz(ChitchatSynAck()), 20))
    kinds = {type(item).__name__ for message in messages for item in (*message.digest, *message.delta)}
    assert kinds >= {"NodeDigest", "NodeOp", "KeyValueOp", "SetMaxVersionOp"}


def test_fuzz_fills_the_digest_and_the_cluster_id_of_a_syn():
    messages = valid_messages(seeded_builds(Chitchat() / fuzz(ChitchatSyn()), 10))
    assert len({message.digest for message in messages}) > 3
    assert len({message.cluster_id for message in messages}) > 3


def test_fuzz_only_advertises_loopback_addresses():
    """A node would send gossip to them."""
    messages = valid_messages(seeded_builds(Chitchat() / fuzz(ChitchatSynAck()), 20))
    addresses = {entry.gossip_advertise_addr for message in messages for entry in message.digest}
    assert len(addresses) > 5
    assert [address for address in addresses if not stays_here(address)] == []


def test_fuzz_draws_the_unset_address_of_a_supplied_item_from_loopback():
    template = fuzz(NodeDigest(node_id=""))
    hosts = set()
    for _ in range(300):
        entry = NodeDigest(bytes(template) + bytes(20))  # a node reads on after an address that is too short
        if entry.ip_version in (4, 6):
            hosts.add(ipaddress.ip_address(entry.ip))
    assert {host.version for host in hosts} == {4, 6}
    assert all(host.is_loopback for host in hosts)


@pytest.mark.parametrize("node_id", ["a", RandChoice("a")], ids=["fixed", "random"])
def test_fuzz_gives_values_that_were_set_no_wrong_length_or_ip_version(monkeypatch, node_id):
    monkeypatch.setattr(random_messages, "ODD_ONE_IN", 1)
    template = fuzz(NodeDigest(node_id=node_id, ip="192.0.2.1"))
    entries = [NodeDigest(bytes(template)) for _ in range(10)]
    assert {(entry.node_id, entry.ip) for entry in entries} == {("a", "192.0.2.1")}


def test_same_seed_gives_the_same_messages_even_after_pickling():
    fuzzed = Chitchat() / fuzz(ChitchatSynAck())
    messages = seeded_builds(fuzzed, 5)
    assert len(set(messages)) == 5
    assert seeded_builds(fuzzed, 5) == messages
    assert seeded_builds(unpickled(fuzzed), 5) == messages


def test_fuzzing_a_packet_twice_keeps_its_lists_random():
    assert isinstance(fuzz(Chitchat() / fuzz(ChitchatSynAck())).digest, RandItems)


def test_random_list_can_be_assigned_without_fuzzing_anything_else():
    syn = ChitchatSyn(cluster_id="c", digest=RandItems([NodeDigest]))
    assert (Chitchat() / syn).summary().endswith("Syn cluster=c digest=random")


def test_appending_to_a_random_list_raises_instead_of_being_lost():
    with pytest.raises(AttributeError, match="cannot append"):
        fuzz(ChitchatAck()).delta.append(NodeOp())


@pytest.mark.parametrize("how", ["assigned", "appended"])
def test_fuzz_keeps_lists_that_were_set_but_fuzzes_their_items(how):
    body = ChitchatSynAck(digest=[])
    if how == "assigned":
        body.delta = [NodeOp(node_id="mine")]
    else:
        body.delta.append(NodeOp(node_id="mine"))

    draws = [draw(fuzz(Chitchat() / body)) for _ in range(5)]
    for drawn in draws:
        assert drawn.digest == []
        assert [op.node_id for op in drawn.delta] == ["mine"]
    assert len({drawn.delta[0].generation_id for drawn in draws}) > 1
    assert ChitchatSynAck().delta == []


def test_fuzz_only_falsifies_lengths_that_are_sent_and_not_set(monkeypatch):
    monkeypatch.setattr(random_messages, "ODD_ONE_IN", 1)  # falsify whatever may be falsified
    drawn = draw(fuzz(ChitchatSyn(digest=[], cluster_id_len=7)))
    assert drawn.cluster_id_len == 7
    assert "digest_count" in drawn.fields
    assert "digest_blocks" not in drawn.fields  # V0 doesn't have them


def test_garbage_blocks_are_sent_after_the_items(monkeypatch):
    monkeypatch.setattr(random_messages, "ODD_ONE_IN", 1)
    ack = draw(fuzz(ChitchatAck(delta=[Raw(b"item")])))
    items_block, _garbage, _end = ack.delta_blocks
    assert items_block.data == b"item"


def test_draw_of_a_fuzzed_message_always_builds_to_the_same_bytes():
    for _ in range(10):
        drawn = draw(Chitchat() / fuzz(ChitchatSynAck(digest=[NodeDigest()])))
        data = bytes(drawn)
        assert bytes(drawn) == data
        assert bytes(in_udp(drawn)).endswith(data)


def test_editing_a_draw_does_not_make_it_random_again(monkeypatch):
    drawn = draw(Chitchat() / fuzz(ChitchatSyn(digest=[NodeDigest()])))
    drawn.cluster_id = "demo"
    drawn[NodeDigest].heartbeat = 5
    monkeypatch.setattr(random_messages, "ODD_ONE_IN", 1)  # a layer that is still fuzzed would now get random lengths
    assert len({bytes(drawn) for _ in range(5)}) == 1


# --- the items of random lists ---


@pytest.fixture
def random_deltas(no_odd_items):
    return [RandItems([KeyValueOp, NodeOp], section=NodeOp)._fix() for _ in range(20)]


def test_random_delta_starts_with_a_node_op(random_deltas):
    assert {type(delta[0]) for delta in random_deltas if delta} == {NodeOp}


def test_versions_in_a_random_delta_mostly_increase_in_small_steps(random_deltas):
    steps = [
        second.version - first.version
        for delta in random_deltas
        for first, second in pairwise(delta)
        if type(first) is type(second) is KeyValueOp
    ]
    small_steps = [step for step in steps if 1 <= step <= 3]
    assert len(small_steps) > 0.7 * len(steps)


def test_random_nodes_mostly_have_a_fixed_name_and_an_ipv4_address(random_deltas):
    nodes = [item for delta in random_deltas for item in delta if type(item) is NodeOp]
    assert len([node for node in nodes if node.node_id.startswith("fuzz-")]) > len(nodes) / 2
    assert len([node for node in nodes if node.ip != "::1"]) > len(nodes) / 2


def test_random_numbers_include_the_boundaries_of_64_bit_integers():
    numbers = {random_messages._random_number() for _ in range(1000)}
    assert numbers >= {0, 2**63 - 1, 2**63, 2**64 - 2, 2**64 - 1}


def identities(count):
    return [{"node_id": str(number), "generation_id": 1, "ip": "::1", "port": 9} for number in range(count)]


def test_most_nodes_of_a_random_delta_are_added_to_the_digest_once():
    digest = [NodeDigest(**identity) for identity in identities(50)]
    delta = [NodeOp(**identity) for identity in identities(250)] + [KeyValueOp()] * 9
    random_messages._introduce_nodes(digest, delta, NodeDigest)

    names = [entry.node_id for entry in digest]
    assert len(set(names)) == len(names)
    assert 50 + 120 < len(names) < 50 + 180  # three in four of the other 200


def test_nodes_of_a_random_delta_are_not_added_to_an_empty_digest():
    digest = []
    random_messages._introduce_nodes(digest, [NodeOp(**identity) for identity in identities(10)], NodeDigest)
    assert digest == []


# --- the mixture of valid and invalid messages ---


@pytest.mark.long
def test_fuzz_gives_valid_messages_and_every_kind_of_error():
    body = ChitchatSynAck(digest=[NodeDigest()], delta=[NodeOp(), KeyValueOp(), SetMaxVersionOp()])
    errors = [first_error(Chitchat(data)) for data in seeded_builds(fuzz(Chitchat() / body), 500)]
    codes = Counter(error.code if error else "valid" for error in errors)
    assert 100 < codes["valid"] < 400
    assert codes.keys() >= {"bad-magic", "bad-version", "bad-block-type", "bad-zstd"}
    assert codes.keys() >= {"bad-tag", "bad-status", "bad-utf8", "bad-ip-version", "string-short"}


@pytest.mark.long
@pytest.mark.parametrize(
    ("version", "layer"),
    [(0, ChitchatSyn), (1, ChitchatSyn), (0, ChitchatSynAck), (1, ChitchatSynAck), (0, ChitchatAck)],
)
def test_real_node_accepts_most_fuzzed_messages_but_not_all(ask_oracle, version, layer):
    count = 300
    datagrams = seeded_builds(Chitchat(version=version) / fuzz(layer()), count)
    assert len(set(datagrams)) > 0.8 * count

    accepted = [decode(data) for data, answer in zip(datagrams, ask_oracle(datagrams), strict=True) if answer["ok"]]
    assert 0.5 * count < len(accepted) < 0.96 * count

    with_an_empty_list = [message for message in accepted if [] in message.as_dict().values()]
    assert len(accepted) - len(with_an_empty_list) > 0.3 * count


def test_changing_the_defaults_of_a_copy_does_not_fuzz_it():
    syn = ChitchatSyn().copy()
    syn.default_fields.update(cluster_id="demo")
    assert set(seeded_builds(syn, 10)) == {bytes(ChitchatSyn(cluster_id="demo"))}


# --- dissected messages ---


@pytest.mark.parametrize(
    ("body", "field"), [(ChitchatSyn, "digest"), (ChitchatSynAck, "delta"), (ChitchatAck, "delta")]
)
def test_fuzz_warns_if_nothing_is_random_and_its_advice_works(body, field, caplog, monkeypatch):
    monkeypatch.setattr(conf, "warning_threshold", 0)
    packet = Chitchat(bytes(Chitchat() / body()))
    fuzz(packet)
    (warning,) = caplog.messages
    assert warning.endswith(f"del packet[Chitchat].{field}")

    delattr(packet[Chitchat], field)
    fuzzed = fuzz(packet)
    assert len({bytes(fuzzed) for _ in range(20)}) > 1
    assert len(caplog.messages) == 1
