# SPDX-License-Identifier: GPL-2.0-or-later
"""The undissected rest of a message only disappears if the user removes a NotDissected or Malformed packet."""

import copy
import pickle
import random
from collections import Counter
from contextlib import suppress

import pytest
from scapy.config import conf
from scapy.layers.inet import IP, UDP, fragment
from scapy.packet import Raw, fuzz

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
    UnbuildableError,
    decode,
)

BELOW = IP(src="127.0.0.1", dst="127.0.0.1") / UDP(sport=7281, dport=7280)
UNREAD = (NotDissected, Malformed)
END = Block(type=0)

COPIES = [
    lambda message: message,
    lambda message: message.copy(),
    copy.copy,
    copy.deepcopy,
    lambda message: pickle.loads(pickle.dumps(message)),
    lambda message: next(iter(message)),
    lambda message: (BELOW / message)[Chitchat],
]


def new_body(chance, version, bad_block=None):
    """Return a random body. Its blocks are uncompressed, and end either between two items or inside one."""
    kind = chance.choice([ChitchatSyn, ChitchatSynAck, ChitchatAck])
    items = {
        "digest": [NodeDigest(node_id=f"node-{number}") for number in range(6)],
        "delta": [NodeOp(), *(KeyValueOp(key=f"key-{number}", version=number + 1) for number in range(6))],
    }
    body = kind(cluster_id="cluster") if kind is ChitchatSyn else kind()
    for name in lists_of(body):
        if name == "digest" and version == 0:
            body.digest = items[name]
            continue
        pieces = [bytes(item) for item in items[name]]
        if chance.random() < 0.5:
            stream, size = b"".join(pieces), chance.choice([50, 1000])
            pieces = [stream[start : start + size] for start in range(0, len(stream), size)]
        blocks = [Block(data=piece) for piece in pieces]
        if bad_block:
            blocks.insert(chance.randrange(len(blocks)), bad_block)
        body.setfieldval(f"{name}_blocks", [*blocks, END])
    return body


def lists_of(body):
    return [name for name in ("digest", "delta") if name in body.fieldtype]


def partly_dissected(kind, chance, monkeypatch):
    """Return a random message that could only be dissected in part, for the reason ``kind``."""
    version = chance.randrange(2)
    bad_blocks = [Block(type=1, data=b"not zstd"), Block(type=7), Block(len=9999), Block(data=b"\x09")]
    bad_block = chance.choice(bad_blocks) if kind == "malformed" else None
    data = bytes(Chitchat(version=version) / new_body(chance, version, bad_block))
    size = chance.randrange(16, len(data))
    with monkeypatch.context() as patch:
        if kind == "first fragment":
            return IP(bytes(fragment(BELOW / Raw(data), size)[0]))[Chitchat]
        if kind == "truncated frame":
            return IP(bytes(BELOW / Raw(data))[: len(BELOW) + size])[Chitchat]
        if kind == "too many items":
            patch.setitem(conf.contribs["chitchat"], "max_items", chance.randint(1, 20))
        if kind == "too many bytes":
            patch.setattr("scapy_chitchat.wire.blocks.DISSECTION_LIMIT", chance.choice([49, 98, size // 2]))
        return Chitchat(data[:size] if kind == "too short" else data)


KINDS = ["first fragment", "truncated frame", "too many items", "too many bytes", "too short", "malformed"]

# In these statements, "m" is the message, LIST is digest or delta, and "new" is an item for that list.
NO_CHANGES = [
    "m.LIST = m.LIST",
    "m.LIST += []",
    "m.show(dump=True), repr(m), m.command(), m.json(), Block in m",
    "m.hide_defaults()",
]
SAME_ITEMS = [
    "m.LIST = [item for item in m.LIST if getattr(item, 'key', '') != 'no such key']",
    "m.LIST = tuple(m.LIST)",
    "m.LIST = [item.copy() for item in m.LIST]",
    "m.LIST = sorted(m.LIST, key=lambda item: 0)",
    "m.setfieldval('LIST', list(m.LIST))",
    "m.LIST[:] = list(m.LIST)",
]
CHANGES = [
    "m.LIST = []",
    "m.LIST = None",
    "m.LIST = [new]",
    "m.LIST = [new, *m.LIST]",
    "m.LIST = m.LIST[1:]",
    "m.LIST = m.LIST[:-1]",
    "m.LIST = sorted(m.LIST, key=lambda item: item.name)",
    "m.LIST = [item for item in m.LIST if isinstance(item, type(new))]",
    "m.LIST.clear()",
    "m.LIST.pop()",
    "m.LIST.pop(0)",
    "m.LIST.append(new)",
    "m.LIST[0].port = 1",
    "del m.LIST",
    "del m.LIST[:1]",
    "del m.LIST_blocks",
    "m.LIST_blocks = None",
    "m.version = 1 - m.version",
    "m.digest_count = 3",
    "m.cluster_id = 'other'",
    "m.payload = m.payload.copy()",
]


def edit(message, statement, name):
    new = NodeDigest(node_id="new") if name == "digest" else NodeOp(node_id="new")
    with suppress(IndexError, TypeError, AttributeError):  # the list is empty or ABSENT, or the field doesn't exist
        exec(statement.replace("LIST", name), {"m": message, "new": new, "Block": Block})


def count_markers(message):
    """Return how many NotDissected and Malformed packets a user sees when looping over the digest and the delta."""
    return sum(isinstance(item, UNREAD) for name in lists_of(message.payload) for item in getattr(message, name))


def hides_items(message, name):
    """Return whether a list may have more items than it shows, without a marker in it that says so."""
    items, blocks = getattr(message, name), getattr(message, f"{name}_blocks") or []
    if items is ABSENT:
        return True
    return any(isinstance(block, UNREAD) for block in blocks) and not any(isinstance(item, UNREAD) for item in items)


def undissected_bytes(message):
    """Return the pieces of the message that no dissected item accounts for."""
    body = message.payload
    pieces = [body.payload.load] if isinstance(body.payload, UNREAD) else []
    for name in lists_of(body):
        items, blocks = getattr(body, name), getattr(body, f"{name}_blocks", None) or []
        pieces += [block.load for block in blocks if isinstance(block, UNREAD)]
        for marker in (item for item in items if isinstance(item, UNREAD)):
            if not blocks:
                pieces.append(marker.load)
            elif marker.trouble:  # the stream continues beyond the marker's own bytes
                pieces += [bytes(block) for block in blocks]
    return pieces


@pytest.mark.parametrize("kind", KINDS)
def test_an_edit_that_changes_nothing_keeps_all_bytes(kind, monkeypatch):
    for seed in range(60):
        chance = random.Random(seed)
        message = partly_dissected(kind, chance, monkeypatch)
        for _ in range(3):
            data = bytes(message)
            message = chance.choice(COPIES)(message)
            name = chance.choice(lists_of(message.payload))
            statement = chance.choice(NO_CHANGES if hides_items(message, name) else NO_CHANGES + SAME_ITEMS)
            edit(message, statement, name)
            assert bytes(chance.choice(COPIES)(message)) == data, (seed, statement)


@pytest.mark.parametrize("kind", KINDS)
def test_rest_is_sent_or_building_raises_unless_its_marker_was_removed(kind, monkeypatch):
    outcomes = Counter()
    for seed in range(150):
        chance = random.Random(seed)
        message = partly_dissected(kind, chance, monkeypatch)
        rest, markers = undissected_bytes(message), count_markers(message)
        if not rest:
            continue
        statements = chance.choices(CHANGES + NO_CHANGES + SAME_ITEMS, k=3)
        for statement in statements:
            message = chance.choice(COPIES)(message)
            edit(message, statement, chance.choice(lists_of(message.payload)))
            if count_markers(message) < markers:
                break
            try:
                sent = bytes(chance.choice(COPIES)(message))
            except UnbuildableError:
                outcomes["raised"] += 1
                continue
            digest = b"".join(map(bytes, getattr(Chitchat(sent), "digest", [])))  # a new version may compress it
            assert all(piece in sent or piece in digest for piece in rest), (seed, statements)
            outcomes["sent"] += 1
    assert min(outcomes["sent"], outcomes["raised"]) > 10, outcomes


def first_fragment(begun=b""):
    """Return the first fragment of an Ack whose first block holds a NodeOp followed by the bytes ``begun``."""
    blocks = [Block(data=bytes(NodeOp()) + begun), Block(data=bytes(2000)), END]
    return IP(bytes(fragment(BELOW / Chitchat() / ChitchatAck(delta_blocks=blocks), 1480)[0]))[Chitchat]


@pytest.mark.parametrize("statement", ["m.delta = m.delta[:1]", "del m.delta[1:]", "m.delta[1:] = []"])
@pytest.mark.parametrize("duplicate", COPIES, ids=range(len(COPIES)))
def test_removing_the_marker_from_the_items_drops_the_rest(statement, duplicate):
    message = duplicate(first_fragment(begun=b"\1"))
    assert isinstance(message.delta[-1], NotDissected)
    edit(message, statement, "delta")
    assert bytes(message) == bytes(Chitchat() / ChitchatAck(delta=[NodeOp()]))
    assert NotDissected not in message


def test_error_explains_how_to_drop_a_rest_that_only_the_blocks_show():
    message = first_fragment()
    message.delta = [NodeOp(node_id="new")]
    with pytest.raises(UnbuildableError, match="NotDissected packet from delta_blocks and then del delta_blocks"):
        bytes(message)
    message.delta_blocks.pop()
    del message.delta_blocks
    assert [op.node_id for op in decode(bytes(message)).delta] == ["new"]


def test_a_message_can_be_completed_once_its_rest_is_dropped():
    blocks = [Block(data=bytes(NodeDigest()) + b"\1"), Block(data=bytes(2000)), END]
    frame = BELOW / Chitchat(version=1) / ChitchatSyn(digest_blocks=blocks)
    message = IP(bytes(frame)[:500])[Chitchat]
    message.digest = message.digest[:1]
    message.cluster_id = "new"
    del message.cluster_id_len
    assert bytes(message) == bytes(Chitchat(version=1) / ChitchatSyn(digest=[NodeDigest()], cluster_id="new"))


def test_deleting_edited_blocks_restores_the_captured_bytes():
    message = first_fragment()
    data = bytes(message)
    message.delta_blocks[0].type = 7
    del message.delta_blocks
    assert bytes(message) == data


def test_marker_inside_a_stack_of_items_still_makes_building_raise():
    message = first_fragment(begun=b"\1")
    message.delta = [message.delta[0] / message.delta[-1]]
    with pytest.raises(UnbuildableError, match="only part of the message was dissected"):
        bytes(message)


def test_fuzzing_keeps_the_rest():
    message = first_fragment()
    message.delta = message.delta  # fuzz() leaves a packet alone until something has been assigned
    fuzzed, rest = fuzz(message), message[NotDissected].load
    random.seed(1)
    assert all(rest in bytes(fuzzed) for _ in range(200))


@pytest.mark.parametrize("begun", [b"", b"\1"])
def test_new_body_with_the_same_items_raises_rather_than_drop_the_rest(begun):
    message = first_fragment(begun)
    message.payload = ChitchatAck(delta=list(message.delta))
    with pytest.raises(UnbuildableError, match="remove the NotDissected packet from its list"):
        bytes(message)
    message.delta = message.delta[:1]
    assert len(decode(bytes(message)).delta) == 1


@pytest.mark.parametrize("body", [ChitchatAck(), ChitchatAck(delta=[NodeOp(node_id="new")]), ChitchatSyn()], ids=repr)
def test_an_unrelated_body_replaces_the_whole_message(body):
    message = first_fragment()
    message.payload = body.copy()
    assert bytes(message) == bytes(Chitchat() / body)
