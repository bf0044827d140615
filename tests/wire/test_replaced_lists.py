# SPDX-License-Identifier: GPL-2.0-or-later
"""Replacing or emptying a list is never ignored, wherever dissection stopped."""

import copy
import pickle
import re
from itertools import count

import pytest
from scapy.config import conf
from scapy.fields import RawVal
from scapy.layers.inet import IP, UDP

from scapy_chitchat import (
    ABSENT,
    Block,
    Chitchat,
    ChitchatAck,
    ChitchatSynAck,
    KeyValueOp,
    Malformed,
    NodeDigest,
    NodeOp,
    NotDissected,
    UnbuildableError,
    decode,
)
from tests.wire.samples import ACK

BELOW = IP(src="127.0.0.1", dst="127.0.0.1") / UDP(sport=7281, dport=7280)
ITEMS = {"digest": [NodeDigest(node_id="secret")] * 2, "delta": [NodeOp(node_id="secret"), KeyValueOp(key="secret")]}
NEW = {"digest": NodeDigest(node_id="new"), "delta": NodeOp(node_id="new")}

# In these statements, "f" is the frame, "m" its header and "b" its body.
EMPTYING = [
    "f.LIST = []",
    "m.LIST = ()",
    "b.LIST = None",
    "b.LIST = RawVal(b'')",
    "f.setfieldval('LIST', [])",
    "del f.LIST",
    "b.delfieldval('LIST')",
    "f.LIST.clear()",
    "f.LIST[:] = []",
    "del f.LIST[:]",
    "f.LIST *= 0",
    "f.LIST = [item for item in f.LIST if False]",
]
COPIES = [
    lambda message: message,
    lambda message: message.copy(),
    copy.copy,
    copy.deepcopy,
    lambda message: pickle.loads(pickle.dumps(message)),
    lambda message: next(iter(message)),
    lambda message: (BELOW / message)[Chitchat],
]


def frame_of(version, bad_block=None, position=0, bad_list=""):
    """Return the bytes of a frame with a SynAck that has a block for each item, and perhaps a bad block."""
    body = ChitchatSynAck(digest=ITEMS["digest"])
    for name in ("digest", "delta") if version else ("delta",):
        blocks = [Block(data=bytes(item)) for item in ITEMS[name]]
        if name == bad_list:
            blocks.insert(position, bad_block)
        body.setfieldval(f"{name}_blocks", [*blocks, Block(type=0)])
    return bytes(BELOW / Chitchat(version=version) / body)


def truncated(version, monkeypatch):
    frame = frame_of(version)
    return [frame[:size] for size in range(len(BELOW) + 4, len(frame))]


def damaged(version, monkeypatch):
    legacy_zstd = b"\x27\xb5\x2f\xfd" + bytes(9)
    bad_blocks = [Block(type=1, data=b"junk"), Block(type=1, data=legacy_zstd), Block(type=7), Block(len=999)]
    bad_blocks.append(Block(data=b"\x09"))  # an unknown operation
    places = [(position, name) for position in range(3) for name in ITEMS]
    return [frame_of(version, block, *place) for block in bad_blocks for place in places]


def over_the_limit(version, monkeypatch):
    for limit in range(10):
        monkeypatch.setitem(conf.contribs["chitchat"], "max_items", limit)
        yield frame_of(version)


def follow_advice(message, error):
    """Carry out the steps that an error gives for dropping the rest of the message."""
    body = message.payload
    for step in str(error).partition("To drop the rest of the message, ")[2].split(" and then "):
        if match := re.fullmatch(r"remove the \w+ packet from (digest\w*|delta\w*)(, along with .*)?", step):
            assert isinstance(getattr(body, match[1]).pop(), NotDissected | Malformed)
            if match[2]:
                getattr(body, match[1]).pop()
        elif match := re.fullmatch(r"del (\w+)", step):
            delattr(body, match[1])
        else:
            assert re.fullmatch(r"remove the \w+ layer", step), str(error)
            body.remove_payload()


def sent_items(data, name):
    """Return the items of a list in a message, with all its bytes that can't be dissected."""
    body = Chitchat(data).payload
    unread = [block for block in getattr(body, f"{name}_blocks") or [] if not isinstance(block, Block)]
    return getattr(body, name) if getattr(body, name) is ABSENT else [*getattr(body, name), *unread]


@pytest.mark.parametrize("frames", [truncated, damaged, over_the_limit])
@pytest.mark.parametrize("version", [0, 1])
@pytest.mark.parametrize("name", ITEMS)
def test_replaced_list_is_sent_or_the_error_says_how_to_send_it(frames, version, name, monkeypatch):
    turns = count()
    # Many frames are in the same state, especially truncated ones, so the statements can take turns.
    statements = [*EMPTYING, "f.LIST = [new]"]
    stride = {truncated: len(statements), damaged: 2, over_the_limit: 1}[frames]
    for number, data in enumerate(frames(version, monkeypatch)):
        for statement in statements[number % stride :: stride]:
            frame = IP(data)
            message = frame[Chitchat]
            if getattr(frame, name) is ABSENT and re.search(r"LIST[.[]|\*=", statement):
                continue  # there is no list to edit in place, so Python raises an error
            variables = {"f": frame, "m": message, "b": message.payload, "new": NEW[name].copy(), "RawVal": RawVal}
            exec(statement.replace("LIST", name), variables)
            message = COPIES[next(turns) % len(COPIES)](message)
            try:
                sent = bytes(message)
            except UnbuildableError as error:
                follow_advice(message, error)
                sent = bytes(message)
            with monkeypatch.context() as patch:
                patch.setitem(conf.contribs["chitchat"], "max_items", 100)
                expected = [NEW[name]] if "new" in statement else []
                assert sent_items(sent, name) == expected, (statement, IP(data))


@pytest.mark.parametrize("statement", ["m.delta = list(m.delta)", "m.delta = m.copy().delta", "del m.delta[1:]"])
def test_keeping_only_the_items_that_were_dissected_raises(statement):
    message = IP(frame_of(0, Block(type=7), 1, "delta"))[Chitchat]
    assert len(message.delta) == 1
    exec(statement, {"m": message})
    with pytest.raises(UnbuildableError) as raised:
        bytes(message)
    follow_advice(message, raised.value)
    assert len(decode(bytes(message)).delta) == 1


@pytest.mark.parametrize("statement", EMPTYING)
def test_emptying_a_list_after_setting_its_undissected_blocks_raises(statement):
    frame = IP(frame_of(0, Block(type=7), 0, "delta"))
    frame.delta_blocks = list(frame.delta_blocks)
    message = frame[Chitchat]
    exec(statement.replace("LIST", "delta"), {"f": frame, "m": message, "b": message.payload, "RawVal": RawVal})
    with pytest.raises(UnbuildableError, match="delta_blocks"):
        bytes(frame)


def test_emptying_a_list_whose_blocks_were_made_by_hand_raises():
    ack = ChitchatAck(delta_blocks=[Block(data=bytes(NodeOp())), Block(type=0)])
    ack.delta = []
    with pytest.raises(UnbuildableError, match="del delta_blocks"):
        bytes(ack)


@pytest.mark.parametrize("blocks", [[], [Block(type=0)], [Block(type=1, data=b"not zstd")], RawVal(b"junk")])
def test_emptying_a_list_whose_blocks_hold_no_items_sends_the_blocks(blocks):
    ack = ChitchatAck(delta_blocks=blocks)
    expected = bytes(ack)
    ack.delta = []
    assert bytes(ack) == expected


@pytest.mark.parametrize("name", ["digest", "digest_blocks", "delta", "delta_blocks"])
@pytest.mark.parametrize("data", [ACK[:2] + b"\x09" + ACK[3:], ACK[:3] + b"\x09" + ACK[4:]], ids=["version", "type"])
def test_setting_a_list_of_a_body_that_was_not_dissected_raises(data, name):
    frame = IP(bytes(BELOW / data))
    with pytest.raises(UnbuildableError, match=name):
        setattr(frame, name, [])


def test_a_count_can_still_be_left_out_of_a_message_with_an_error():
    message = Chitchat(bytes(Chitchat() / ChitchatSynAck(digest=[NodeDigest(node_id=b"\xff")])))
    size = len(message)
    message.digest_count = ABSENT
    assert len(message) == size - 2


@pytest.mark.parametrize("layer", [Chitchat, ChitchatAck, NodeOp])
def test_editing_the_result_of_copy_copy_leaves_the_original_alone(layer):
    message = Chitchat(ACK)
    duplicate = copy.copy(message[layer])
    duplicate[NodeOp].node_id = "changed"
    assert b"changed" in bytes(duplicate[NodeOp])
    assert bytes(message) == ACK
