# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that replacing or emptying the digest or delta of a partly dissected message is never ignored.

Such a message has more items than its lists show. After the edit, it must either be sent without any of them, or raise
an error whose instructions lead to that. The edits are Python statements, in which ``{name}`` is digest or delta.
"""

import re
from itertools import cycle, islice

import pytest
from scapy.fields import RawVal
from scapy.layers.inet import IP

from scapy_chitchat import (
    ABSENT,
    Block,
    Chitchat,
    ChitchatSynAck,
    KeyValueOp,
    Malformed,
    NodeDigest,
    NodeOp,
    NotDissected,
    UnbuildableError,
)
from tests.support.legacy_zstd import LEGACY_HEADERS
from tests.support.packets import both_versions
from tests.wire.samples import ACK, COPY_METHODS, UNKNOWN, corrupt_block, end_block, in_udp, max_items

EMPTYING_ASSIGNMENTS = [
    "frame.{name} = []",
    "message.{name} = ()",
    "body.{name} = None",
    "body.{name} = RawVal(b'')",
    "frame.setfieldval('{name}', [])",
    "frame.{name} = [item for item in frame.{name} if False]",
    "del frame.{name}",
    "body.delfieldval('{name}')",
]
EMPTYING_IN_PLACE = ["frame.{name}.clear()", "frame.{name}[:] = []", "del frame.{name}[:]", "frame.{name} *= 0"]
REPLACING = "frame.{name} = [new_item]"


def new_item(name):
    return NodeDigest(node_id="new") if name == "digest" else NodeOp(node_id="new")


def execute(statement, frame, name):
    message = frame[Chitchat]
    variables = {"frame": frame, "message": message, "body": message.payload, "new_item": new_item(name)}
    exec(statement.format(name=name), {"RawVal": RawVal, **variables})


def frame_bytes(version, bad_block=None, bad_list="delta", position=0):
    """Return a frame with a SynAck that has one block per item. ``bad_block`` is inserted among those of a list."""
    items = {"digest": [NodeDigest(node_id="old")] * 2, "delta": [NodeOp(node_id="old"), KeyValueOp(key="old")]}
    body = ChitchatSynAck(digest=items["digest"])
    for name in ["delta"] if version == 0 else ["digest", "delta"]:
        blocks = [Block(data=bytes(item)) for item in items[name]]
        if bad_block is not None and name == bad_list:
            blocks.insert(position, bad_block)
        body.setfieldval(f"{name}_blocks", [*blocks, end_block()])
    return bytes(in_udp(Chitchat(version=version) / body))


# --- reasons for a partial dissection. Each yields functions that dissect a fresh frame. ---


def truncated(version):
    data = frame_bytes(version)
    start_of_body = len(in_udp(Chitchat()))
    for size in range(start_of_body, len(data)):
        yield lambda size=size: IP(data[:size])


def damaged(version):
    bad_blocks = [
        corrupt_block(),
        Block(type="Compressed", data=LEGACY_HEADERS[7] + bytes(7)),
        Block(type=UNKNOWN),
        Block(len=999),
        Block(data=bytes([UNKNOWN])),
    ]
    for bad_block in bad_blocks:
        for bad_list in ["delta"] if version == 0 else ["digest", "delta"]:
            for position in range(3):
                data = frame_bytes(version, bad_block, bad_list, position)
                yield lambda data=data: IP(data)


def over_max_items(version):
    data = frame_bytes(version)

    def dissect(limit):
        with max_items(limit):
            return IP(data)

    for limit in range(10):
        yield lambda limit=limit: dissect(limit)


def follow_instructions(error, message):
    """Carry out the steps that an UnbuildableError gives for dropping the rest of the message."""
    body = message.payload
    for step in str(error).partition("To drop the rest of the message, ")[2].split(" and then "):
        if match := re.fullmatch(r"remove the \w+ packet from (digest\w*|delta\w*)(, along with .*)?", step):
            list_name, also_remove_incomplete_item = match.groups()
            assert isinstance(getattr(body, list_name).pop(), NotDissected | Malformed)
            if also_remove_incomplete_item:
                getattr(body, list_name).pop()
        elif step.startswith("del "):
            delattr(body, step.removeprefix("del "))
        else:
            assert re.fullmatch(r"remove the \w+ layer", step), str(error)
            body.remove_payload()


def build_following_instructions(message):
    try:
        return bytes(message)
    except UnbuildableError as error:
        follow_instructions(error, message)
        return bytes(message)


def received_items(data, name):
    """Return the items of a list in a message, plus any part of its blocks that can't be dissected."""
    body = Chitchat(data).payload
    items, blocks = getattr(body, name), getattr(body, f"{name}_blocks") or []
    if items is ABSENT:
        return ABSENT
    return [*items, *(block for block in blocks if not isinstance(block, Block))]


@both_versions
@pytest.mark.parametrize("name", ["digest", "delta"])
@pytest.mark.parametrize(
    ("partial_frames", "statements_per_frame"), [(truncated, 1), (damaged, 2), (over_max_items, 4)]
)
def test_replaced_list_is_sent_or_the_error_says_how_to_send_it(partial_frames, statements_per_frame, name, version):
    # Many of the frames end up in the same state, so the statements and the copy methods can take turns.
    statements = cycle([*EMPTYING_ASSIGNMENTS, *EMPTYING_IN_PLACE, REPLACING])
    copy_methods = cycle(COPY_METHODS.values())

    for dissect_frame in partial_frames(version):
        for statement in islice(statements, statements_per_frame):
            frame = dissect_frame()
            if statement in EMPTYING_IN_PLACE and getattr(frame, name) is ABSENT:
                continue  # there is no list to edit, so Python itself raises an error
            execute(statement, frame, name)

            duplicate = next(copy_methods)
            sent = build_following_instructions(duplicate(frame[Chitchat]))
            expected = [new_item(name)] if statement == REPLACING else []
            assert received_items(sent, name) == expected, (statement, dissect_frame())


@pytest.mark.parametrize("statement", ["message.delta = list(message.delta)", "message.delta = message.copy().delta"])
@pytest.mark.parametrize("bad_list", ["digest", "delta"])
def test_assigning_the_same_items_keeps_the_rest(statement, bad_list):
    data = frame_bytes(version=1, bad_block=Block(type=UNKNOWN), bad_list=bad_list, position=1)
    frame = IP(data)
    execute(statement, frame, "delta")
    assert bytes(frame) == data


@pytest.mark.parametrize("statement", EMPTYING_ASSIGNMENTS + EMPTYING_IN_PLACE)
def test_emptying_a_list_after_setting_its_undissected_blocks_raises(statement):
    frame = IP(frame_bytes(version=0, bad_block=Block(type=UNKNOWN)))
    frame.delta_blocks = list(frame.delta_blocks)
    execute(statement, frame, "delta")
    with pytest.raises(UnbuildableError, match="delta_blocks"):
        bytes(frame)


@pytest.mark.parametrize(
    ("bytes_of_second_entry", "first_step"),
    [
        (0, "remove the NotDissected packet from digest"),
        (5, "remove the NotDissected packet from digest, along with the incomplete item before it"),
    ],
    ids=["between entries", "inside an entry"],
)
def test_error_for_a_delta_that_was_never_reached_has_only_the_necessary_steps(bytes_of_second_entry, first_step):
    end_of_first_entry = len(in_udp(Chitchat())) + 2 + len(NodeDigest(node_id="old"))  # the count has two bytes
    message = IP(frame_bytes(version=0)[: end_of_first_entry + bytes_of_second_entry])[Chitchat]
    message.delta = [NodeOp()]
    with pytest.raises(UnbuildableError) as raised:
        bytes(message)
    assert str(raised.value).endswith(f"To drop the rest of the message, {first_step} and then del delta_blocks")


@pytest.mark.parametrize("name", ["digest", "digest_blocks", "delta", "delta_blocks"])
@pytest.mark.parametrize("header", [b"\x53\xb0\xff\2", b"\x53\xb0\0\xff"], ids=["unknown version", "unknown type"])
def test_setting_a_list_of_a_body_that_was_not_dissected_raises(header, name):
    frame = IP(bytes(in_udp(header + ACK[len(header) :])))
    with pytest.raises(UnbuildableError, match=name):
        setattr(frame, name, [])
