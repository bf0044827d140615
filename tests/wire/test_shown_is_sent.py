# SPDX-License-Identifier: GPL-2.0-or-later
"""A packet sends what it shows, or raises: beyond the limits of dissection, with stacks, and with random values."""

import pickle
import random
from collections import Counter
from functools import reduce
from itertools import count, product
from operator import truediv

import pytest
from scapy.config import conf
from scapy.layers.inet import IP, UDP
from scapy.packet import Raw
from scapy.volatile import RandNum, RandString, VolatileValue

from scapy_chitchat import (
    ABSENT,
    Block,
    Chitchat,
    ChitchatAck,
    ChitchatSyn,
    ChitchatSynAck,
    KeyValueOp,
    Malformed,
    NodeDigest,
    NodeOp,
    NotDissected,
    SetMaxVersionOp,
    UnbuildableError,
    decode,
)

BELOW = IP(src="127.0.0.1", dst="127.0.0.1") / UDP(sport=7280, dport=7280)
BUILDS = [
    bytes,
    lambda message: bytes(message.copy()),
    lambda message: bytes(next(iter(message))),
    lambda message: bytes(BELOW / message)[28:],
    lambda message: bytes(pickle.loads(pickle.dumps(message))),
]


def message_of(version, entries=3, keys=3):
    digest = [NodeDigest(node_id=f"n{number}") for number in range(entries)]
    delta = [NodeOp(), *(KeyValueOp(key=f"k{number}", version=number + 1) for number in range(keys))]
    body = ChitchatSynAck(digest=digest, delta=delta) if keys else ChitchatSyn(digest=digest, cluster_id="c")
    return Chitchat(version=version) / body


EDITS = [
    "m.digest[0].node_id = 'new'",
    "m.digest.insert(0, NodeDigest())",
    "m.digest.append(NodeDigest())",
    "m.digest[0] /= NodeDigest()",
    "del m.digest[0]",
    "del m.digest_count",
    "del m.digest_blocks",
    "m.version = 1 - m.version",
    "m.payload = ChitchatSyn(digest=m.digest)",
]
SYN_EDITS = ["m.cluster_id = 'new'", "del m.cluster_id_len"]
DELTA_EDITS = [
    "m.delta = [NodeOp(node_id='new')]",
    "m.delta and m.delta.insert(0, NodeOp(node_id='new'))",
    "m.delta and m.delta.append(NodeOp(node_id='new'))",
    "del m.delta_blocks",
]


@pytest.mark.parametrize("limit", ["items", "bytes"])
@pytest.mark.parametrize("version", [0, 1])
def test_edit_beyond_a_dissection_limit_has_its_usual_effect_or_raises(limit, version, monkeypatch):
    outcomes = Counter()
    for seed in range(150):
        chance = random.Random(seed)
        keys = chance.choice([0, 3, 12])
        data = bytes(message_of(version, chance.randint(1, 8), keys))
        with monkeypatch.context() as patch:
            if limit == "items":
                patch.setitem(conf.contribs["chitchat"], "max_items", chance.randint(3, 12))
            else:
                patch.setattr(
                    "scapy_chitchat.wire.blocks.DISSECTION_LIMIT", chance.choice([43, 59, 86, chance.randint(43, 200)])
                )
            part = Chitchat(data)
        whole, build = Chitchat(data), chance.choice(BUILDS)
        assert build(part) == data
        edit = chance.choice(EDITS + (DELTA_EDITS if keys else SYN_EDITS))
        if NotDissected not in part or (edit.startswith("m.delta and") and not part.delta):
            continue
        for message in (whole, part):
            exec(edit, globals(), {"m": message})
        if chance.random() < 0.5:
            assert part.show(dump=True) + part.command() + repr(part) + part.summary()
        try:
            assert build(part) == bytes(whole), (seed, edit)
            outcomes["sent"] += 1
        except UnbuildableError:
            outcomes["raised"] += 1
    assert min(outcomes["sent"], outcomes["raised"]) > 3, outcomes


@pytest.mark.parametrize("damaged", [Block(type=1, data=b"no zstd"), Block(type=7), Block(len=999)], ids=range(3))
@pytest.mark.parametrize("begun", [b"", b"\1"])
def test_damaged_block_is_only_dropped_on_purpose(damaged, begun):
    blocks = [Block(data=bytes(NodeOp()) + begun), damaged, Block(data=bytes(KeyValueOp())), Block(type=0)]
    data = bytes(Chitchat() / ChitchatAck(delta_blocks=blocks))
    for build in BUILDS:
        message = Chitchat(data)
        assert build(message) == data
        message.delta[0].node_id = "new"
        assert Malformed in message
        with pytest.raises(UnbuildableError, match="dissected"):
            build(message)
        message = Chitchat(data)
        is_shown_in_delta = isinstance(message.delta[-1], Malformed)
        message.delta = message.delta[:1]
        if not is_shown_in_delta:
            with pytest.raises(UnbuildableError, match="del delta_blocks"):
                build(message)
            message.delta_blocks.pop()
            del message.delta_blocks
        assert len(decode(build(message)).delta) == 1


def test_setting_the_delta_raises_if_its_blocks_are_absent():
    message = Chitchat(bytes(message_of(0))[:20])
    message.delta = [NodeOp()]
    with pytest.raises(UnbuildableError, match="del delta_blocks"):
        bytes(message)


@pytest.mark.parametrize("version", [0, 1])
def test_stacked_items_are_sent_like_separate_items(version):
    data = bytes(message_of(version))
    for start, build, is_dissected in product((0, 1), BUILDS, (False, True)):
        message = Chitchat(data) if is_dissected else message_of(version)
        for items in (message.digest, message.delta):
            items[start:] = [reduce(truediv, items[start:])]
        assert (build(message), message.summary()) == (data, Chitchat(data).summary())


@pytest.mark.parametrize("item", [NodeOp() / KeyValueOp(), NodeDigest(), Block()], ids=range(3))
def test_item_stacked_on_a_complete_body_raises(item):
    for body, build in product((ChitchatAck(), ChitchatSyn(), ChitchatAck(b"\0")), BUILDS):
        with pytest.raises(UnbuildableError, match="put it in its list"):
            build(Chitchat() / body / item)
    assert bytes(ChitchatAck() / bytes(item)) == b"\0" + bytes(item)
    assert bytes(ChitchatAck(delta_blocks=ABSENT) / item) == bytes(item)


class Counting(VolatileValue):
    """Gives 1, 2, 3 and so on, converted by ``form``. Copies share the counter."""

    def __init__(self, form):
        self.form, self.numbers = form, count(1)

    def _fix(self):
        return self.form(next(self.numbers))


PLACES = [
    ("m.digest[0].heartbeat = value", int),
    ("m.digest[0].node_id = value; m.digest[0].port = RandNum(1, 1)", lambda number: "n" * number),
    ("m.digest[0].ip = value", "127.0.0.{}".format),
    ("m.delta[1].version = value", int),
    ("m.delta[1].value = value; m.delta[1].status = ABSENT", str),
    ("m.delta[1].key_len = value", int),
    ("m.delta[1] /= KeyValueOp(key=value)", lambda number: "k" * number),
    ("m.digest[0] /= NodeDigest(heartbeat=value)", int),
    ("m.digest.append(value)", lambda number: reduce(truediv, [NodeDigest()] * number)),
    ("m.delta_blocks = [Block(data=value)]", bytes),
    ("m.delta_blocks = m.delta_blocks or [Block()]; m.delta_blocks[0].data = value", bytes),
    ("m.add_payload(Raw(load=value)); m.delta[1].version = RandNum(1, 1)", bytes),
]


@pytest.mark.parametrize(("edit", "form"), PLACES, ids=range(len(PLACES)))
def test_each_build_draws_a_random_value_once(edit, form):
    starts = (lambda message: message, lambda message: Chitchat(bytes(message)), lambda message: next(iter(message)))
    for version, start in product((0, 1), starts):

        def edited(value, version=version, start=start):
            message = start(message_of(version, 1, 1))
            exec(edit, {**globals(), "Raw": Raw}, {"m": message, "value": value})
            return message

        message = edited(Counting(form))
        for number, build in enumerate(BUILDS[:-1], 1):
            assert build(message) == bytes(edited(form(number))), (version, number)


def test_displaying_a_packet_does_not_draw_its_random_values():
    packet = IP(bytes(BELOW / message_of(1)))
    packet[KeyValueOp].value = Counting(str)
    for expected in "123":
        assert packet.summary() + packet.show(dump=True) + packet[KeyValueOp].summary()
        assert decode(bytes(packet)[28:]).delta[1].value == expected


@pytest.mark.parametrize(
    ("item", "line"),
    [
        (NodeDigest(node_id="a", ip="::1", heartbeat=2), "a ([::1]:7280): heartbeat 2, max version 0"),
        (NodeOp(node_id="a") / SetMaxVersionOp(), "Section: a, after version 0 / Set Max Version: 0"),
        (KeyValueOp(key="k", status="Delete"), "k [deleted] (version 1)"),
        (KeyValueOp(key="\n", value=ABSENT, status=9), r"\n = ABSENT (version 1), status=9"),
        (KeyValueOp(key="k", value=RandString(), status=RandNum(0, 2)), "k = random (version 1), status=random"),
        (Block(data=b"ab") / Block(type=0), "Block: uncompressed, 2 bytes / Block: end of stream"),
    ],
    ids=range(6),
)
def test_summary_of_an_item(item, line):
    assert item.summary() == line
