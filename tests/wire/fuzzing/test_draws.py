# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests Scapy's random values, such as RandString, at any depth of a message.

A random value is new in each build. A *draw*, ``next(iter(packet))``, is a copy in which each has a fixed outcome.
"""

import random
from itertools import count

import pytest
from scapy.layers.inet import IP
from scapy.packet import Raw, fuzz
from scapy.volatile import RandBin, RandChoice, RandIP, RandIP6, RandNum, RandString, VolatileValue

from scapy_chitchat import (
    ABSENT,  # noqa: F401  (for exec)
    Block,
    Chitchat,
    ChitchatAck,
    ChitchatSyn,
    ChitchatSynAck,
    KeyValueOp,
    NodeDigest,
    NodeOp,
    SetMaxVersionOp,
    UnbuildableError,
    decode,
)
from scapy_chitchat.wire.conditions import versioned_fields
from scapy_chitchat.wire.fields import StringField
from scapy_chitchat.wire.fuzzing.draws import draw_items
from scapy_chitchat.wire.lists.elements import items_bytes
from tests.support.packets import SYN, redissect
from tests.wire.samples import ACK, COPY_METHODS, draw, end_block, in_udp


@pytest.fixture(autouse=True)
def _seed():
    random.seed(1)


def syn_ack(version=0):
    delta = [NodeOp(), KeyValueOp(key="k", value="v", version=1, status="Set"), SetMaxVersionOp(max_version=9)]
    return Chitchat(version=version) / ChitchatSynAck(digest=[NodeDigest()], delta=delta)


def message_containing(layer, version):
    if layer is ChitchatSyn:
        return Chitchat(version=0) / ChitchatSyn(digest=[NodeDigest()])  # only V0 has a digest_count
    if layer is Block:
        return Chitchat(version=version) / ChitchatAck(delta_blocks=[Block(data=bytes(NodeOp())), end_block()])
    return syn_ack(version)


def assert_varies(build):
    first = build()
    assert any(build() != first for _ in range(30)), f"every build gave {first.hex()}"


def assert_random_until_drawn(message):
    assert_varies(lambda: bytes(message))
    assert_varies(lambda: bytes(draw(message)))

    drawn = draw(message)
    builds = [bytes(same) for same in (drawn, drawn, drawn.copy(), draw(drawn), in_udp(drawn)[Chitchat])]
    assert builds == [builds[0]] * len(builds)


# --- a random value in each field ---


def random_values_for(field):
    """Return random values for a field. Apart from the numbers, all their outcomes are valid."""
    if field.name == "ip":
        return [RandIP(), RandIP6(), RandChoice("::1", "127.0.0.2")]
    if field.name == "status":
        return [RandNum(0, 2), RandChoice("Set", "Delete")]
    if field.name == "data":
        return [RandBin(RandNum(1, 30))]
    if isinstance(field, StringField):
        return [RandString(RandNum(1, 30)), RandChoice("a", "bb", "ccc")]
    return [RandNum(0, 3)]


def scalar_fields_in_v0(layer):
    later_fields = [field.name for field in versioned_fields(layer) if field.name != "digest_count"]
    return [field for field in layer.fields_desc if not field.islist and field.name not in later_fields]


RANDOM_FIELDS = [
    pytest.param(layer, field.name, value, id=f"{layer.__name__}.{field.name}={type(value).__name__}")
    for layer in (Chitchat, ChitchatSyn, NodeDigest, NodeOp, KeyValueOp, SetMaxVersionOp, Block)
    for field in scalar_fields_in_v0(layer)
    for value in random_values_for(field)
]


@pytest.mark.parametrize(("version", "is_dissected"), [(0, False), (1, True)], ids=["handmade V0", "dissected V1"])
@pytest.mark.parametrize(("layer", "field", "value"), RANDOM_FIELDS)
def test_random_field_varies_between_builds_but_not_within_a_draw(layer, field, value, version, is_dissected):
    message = message_containing(layer, version)
    if is_dissected:
        message = redissect(message)
    setattr(message[layer], field, value)

    assert_random_until_drawn(message)
    assert message.summary()
    assert message.show(dump=True)


@pytest.mark.parametrize("version", [0, 1])
@pytest.mark.parametrize("is_dissected", [False, True], ids=["handmade", "dissected"])
def test_lengths_and_ip_version_match_the_random_values_that_are_sent(version, is_dissected):
    message = redissect(syn_ack(version)) if is_dissected else syn_ack(version)
    for item in (message[NodeDigest], message[NodeOp]):
        item.node_id = RandString(RandNum(1, 30))
        item.ip = RandChoice("::1", "127.0.0.2")
    message[KeyValueOp].key = RandChoice("a", "bb", "ccc")
    message[KeyValueOp].status = RandChoice("Set", "Delete")

    received = [decode(bytes(message)) for _ in range(10)]  # a wrong length would raise
    assert {record.digest[0].ip for record in received} == {"::1", "127.0.0.2"}


def test_computed_field_is_none_while_its_basis_is_random():
    syn, ack = Chitchat(SYN), Chitchat(ACK)
    syn.cluster_id = RandChoice("other")
    ack[KeyValueOp].key = RandChoice("other")
    assert syn.cluster_id_len is None
    assert ack.delta_blocks is None
    assert redissect(syn).cluster_id == "other"
    assert redissect(ack)[KeyValueOp].key == "other"


def test_random_gossip_advertise_addr_raises():
    with pytest.raises(ValueError, match="ip and port"):
        NodeOp(gossip_advertise_addr=RandChoice("127.0.0.1:1", "127.0.0.1:2"))


# --- random items and lists ---


@pytest.mark.parametrize(
    "make_item",
    [
        pytest.param(lambda: fuzz(KeyValueOp(key="k")), id="fuzzed"),
        pytest.param(lambda: KeyValueOp() / KeyValueOp(value=RandString(9)), id="stacked"),
        pytest.param(lambda: Raw(load=RandBin(9)), id="Raw"),
        pytest.param(lambda: RandBin(9), id="random bytes"),
        pytest.param(lambda: RandChoice(KeyValueOp(key="a"), KeyValueOp(key=RandString(9))), id="choice of items"),
    ],
)
def test_random_item_varies_between_builds_but_not_within_a_draw(make_item):
    assert_random_until_drawn(Chitchat() / ChitchatAck(delta=[NodeOp(), make_item()]))

    dissected = Chitchat(ACK)
    dissected.delta.append(make_item())
    assert_random_until_drawn(dissected)


def test_digest_count_follows_a_random_choice_of_lists():
    message = Chitchat() / ChitchatSyn(digest=RandChoice([], [NodeDigest(), NodeDigest(node_id="b")]))
    assert {len(decode(message).digest) for _ in range(20)} == {0, 2}


def test_items_bytes_draws_a_random_element():
    assert items_bytes([RandChoice(b"only outcome")]) == b"only outcome"


def test_random_item_raises_if_the_blocks_were_set():
    message = syn_ack()
    message.delta_blocks = [end_block()]
    message[KeyValueOp].value = RandString(9)
    with pytest.raises(UnbuildableError, match="delta_blocks"):
        bytes(draw(message))


# --- draws ---


def test_draw_shows_the_values_that_it_sends():
    drawn = draw(Chitchat() / ChitchatAck(delta=[NodeOp(), KeyValueOp(value=RandString(9))]))
    assert drawn[KeyValueOp].value == decode(drawn).delta[1].value


def test_clone_with_can_leave_out_a_random_field():
    assert NodeOp(node_id=RandString(9)).clone_with(port=1) == NodeOp(port=1)


def test_draw_items_only_shares_fixed_items_and_only_if_asked_to():
    fixed, with_random_payload = Chitchat(ACK).delta
    with_random_payload.add_payload(Raw(RandBin(3)))
    items = {"fixed": fixed, "random payload": with_random_payload, "random field": KeyValueOp(key=RandBin(3))}

    def shared_items(share):
        drawn_items = draw_items(items.values(), share)
        return [name for name, drawn in zip(items, drawn_items, strict=True) if drawn is items[name]]

    assert shared_items(share=False) == []
    assert shared_items(share=True) == ["fixed"]


def test_draw_and_build_leave_each_item_with_its_own_parent():
    ack = Chitchat(ACK).payload
    ack.delta[1].key = RandChoice("other")
    bytes(ack)
    for body in (ack, draw(ack)):
        assert [item for item in body.delta if item.parent is not body] == []


# --- how often a value is drawn ---


class Counting(VolatileValue):
    """A "random" value whose outcomes are ``convert(1)``, ``convert(2)`` and so on. Its copies share the counter."""

    def __init__(self, convert):
        self.convert, self.numbers = convert, count(1)

    def _fix(self):
        return self.convert(next(self.numbers))


def stack_of_entries(height):
    return NodeDigest() if height == 1 else NodeDigest() / stack_of_entries(height - 1)


@pytest.mark.parametrize(
    ("statement", "convert"),
    [
        ("message.digest[0].heartbeat = value", int),
        ("message.digest[0].node_id = value; message.digest[0].port = RandNum(1, 1)", lambda number: "n" * number),
        ("message.digest[0].ip = value", lambda number: f"127.0.0.{number}"),
        ("message.digest[0] /= NodeDigest(heartbeat=value)", int),
        ("message.digest.append(value)", stack_of_entries),
        ("message.delta[1].version = value", int),
        ("message.delta[1].value = value; message.delta[1].status = ABSENT", str),
        ("message.delta[1].key_len = value", int),
        ("message.delta[1] /= KeyValueOp(key=value)", lambda number: "k" * number),
        ("message.delta_blocks = [Block(data=value)]", bytes),
        ("message.delta_blocks = message.delta_blocks or [Block()]; message.delta_blocks[0].data = value", bytes),
        ("message.add_payload(Raw(load=value)); message.delta[1].version = RandNum(1, 1)", bytes),
    ],
)
@pytest.mark.parametrize(
    "make_message",
    [lambda: syn_ack(1), lambda: redissect(syn_ack(0)), lambda: redissect(syn_ack(1)), lambda: draw(syn_ack(0))],
    ids=["handmade", "dissected V0", "dissected V1", "draw"],
)
def test_each_build_draws_a_random_value_exactly_once(make_message, statement, convert):
    """If a string were drawn twice, its length could belong to another outcome than the one that is sent."""

    def edited_message(value):
        message = make_message()
        exec(statement, globals(), {"message": message, "value": value})
        return message

    message = edited_message(Counting(convert))
    for number, copy_method in enumerate(["no copy", "copy", "draw", "stacked on UDP"], start=1):
        sent = bytes(COPY_METHODS[copy_method](message))
        assert sent == bytes(edited_message(convert(number))), copy_method


def test_displaying_a_packet_does_not_draw_its_random_values():
    frame = IP(bytes(in_udp(syn_ack(1))))
    frame[KeyValueOp].value = Counting(str)
    for expected in ("1", "2", "3"):
        frame.summary()
        frame.show(dump=True)
        frame[KeyValueOp].summary()
        message = bytes(frame)[28:]  # the IP and UDP lengths are stale
        assert decode(message).delta[1].value == expected
