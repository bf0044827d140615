# SPDX-License-Identifier: GPL-2.0-or-later
"""A random value in any field at any depth is new in each build, and fixed by one draw."""

import random

import pytest
from scapy.layers.inet import IP, UDP
from scapy.packet import Raw, fuzz
from scapy.volatile import RandBin, RandChoice, RandIP, RandIP6, RandNum, RandString

from scapy_chitchat import (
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
from scapy_chitchat.wire.conditions import is_on_wire
from scapy_chitchat.wire.fields import StringField

TEXTS = [RandString(RandNum(1, 30)), RandChoice("a", "bb", "ccc")]
RANDOM = {
    "ip": [RandIP(), RandIP6(), RandChoice("::1", "127.0.0.2")],
    "status": [RandNum(0, 2), RandChoice("Set", "Delete")],
    "data": [RandBin(RandNum(1, 30))],
}
"""Values that nodes accept. Other fields get TEXTS or small numbers."""

LAYERS = (Chitchat, ChitchatSyn, NodeDigest, NodeOp, KeyValueOp, SetMaxVersionOp, Block)
FIELDS = [
    pytest.param(layer, field.name, value, id=f"{layer.__name__}.{field.name}={type(value).__name__}")
    for layer in LAYERS
    for field in layer.fields_desc
    if not field.islist and is_on_wire(field, layer())
    for value in RANDOM.get(field.name, TEXTS if isinstance(field, StringField) else [RandNum(0, 3)])
]


@pytest.fixture(autouse=True)
def _seed():
    random.seed(1)


def message_with(layer, version=0):
    if layer is ChitchatSyn:
        return Chitchat() / ChitchatSyn(digest=[NodeDigest()])
    if layer is Block:
        return Chitchat(version=version) / ChitchatAck(delta_blocks=[Block(data=bytes(NodeOp())), Block(type=0)])
    delta = [NodeOp(), KeyValueOp(key="k", value="v", version=1, status=0), SetMaxVersionOp(max_version=9)]
    return Chitchat(version=version) / ChitchatSynAck(digest=[NodeDigest()], delta=delta)


def assert_random_until_drawn(packet):
    draws = [next(iter(packet)) for _ in range(12)]
    assert len(set(map(bytes, draws))) > 1
    for case in draws[:4]:
        forms = (case, case, case.copy(), next(iter(case)), (IP() / UDP() / case)[Chitchat])
        assert len(set(map(bytes, forms))) == 1
    assert len({bytes(packet) for _ in range(12)}) > 1


@pytest.mark.parametrize("version", [0, 1])
@pytest.mark.parametrize("is_dissected", [False, True])
@pytest.mark.parametrize(("layer", "name", "value"), FIELDS)
def test_random_field_varies_between_builds_but_not_within_a_draw(layer, name, value, is_dissected, version):
    packet = message_with(layer, version)
    if is_dissected:
        packet = Chitchat(bytes(packet))
    setattr(packet.delta_blocks[0] if layer is Block else packet[layer], name, value)
    assert_random_until_drawn(packet)
    assert packet.summary()
    assert packet.show(dump=True)
    if not isinstance(value, RandNum) and layer is not Block:
        for _ in range(8):
            decode(packet)  # lengths fit the value that is sent


@pytest.mark.parametrize(
    "item",
    [
        fuzz(KeyValueOp(key="k")),
        KeyValueOp() / KeyValueOp(value=RandString(9)),
        Raw(load=RandBin(9)),
        RandBin(9),
        RandChoice(KeyValueOp(key="a"), KeyValueOp(key=RandString(9))),
    ],
    ids=range(5),
)
def test_random_item_varies_between_builds_but_not_within_a_draw(item):
    assert_random_until_drawn(Chitchat() / ChitchatAck(delta=[NodeOp(), item]))
    dissected = Chitchat(bytes(message_with(NodeOp)))
    dissected.delta.append(item)
    assert_random_until_drawn(dissected)


def test_digest_count_follows_a_random_choice_of_lists():
    packet = Chitchat() / ChitchatSyn(digest=RandChoice([], [NodeDigest(), NodeDigest(node_id="b")]))
    assert {len(decode(packet).digest) for _ in range(20)} == {0, 2}


def test_draw_shows_the_values_that_it_sends():
    case = next(iter(Chitchat() / ChitchatAck(delta=[NodeOp(), KeyValueOp(value=RandString(9))])))
    assert case[KeyValueOp].value == decode(case).delta[1].value


def test_editing_a_draw_does_not_make_it_random_again():
    case = next(iter(Chitchat() / fuzz(ChitchatSyn(digest=[NodeDigest()]))))
    case.cluster_id, case[NodeDigest].heartbeat = "demo", 5
    assert len({bytes(case) for _ in range(100)}) == 1


def test_random_item_raises_if_the_blocks_were_set():
    packet = message_with(NodeOp)
    packet.delta_blocks = [Block(type=0)]
    packet[KeyValueOp].value = RandString(9)
    with pytest.raises(UnbuildableError, match="delta_blocks"):
        bytes(next(iter(packet)))


def test_random_gossip_advertise_addr_raises():
    with pytest.raises(ValueError, match="ip and port"):
        NodeOp(gossip_advertise_addr=RandChoice("127.0.0.1:1", "127.0.0.1:2"))
