# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that an edit never silently drops the part of a message that couldn't be dissected.

That *rest* is represented by a *marker*: a NotDissected or Malformed packet in a list. It only disappears if the user
removes the marker. Any other edit either keeps the rest or raises UnbuildableError.
"""

import random
import re
from collections import Counter
from contextlib import suppress

import pytest
from scapy.layers.inet import IP, fragment
from scapy.packet import Raw, fuzz

from scapy_chitchat import (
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
from scapy_chitchat.wire.encoding.headers import HEADER_SIZE
from scapy_chitchat.wire.fuzzing import random_messages
from tests.support.packets import EMPTY_ACK, SYN, redissect
from tests.wire.samples import (
    COPY_METHODS,
    UNKNOWN,
    ack_with_blocks,
    corrupt_block,
    dissection_limit,
    end_block,
    in_udp,
    max_items,
    truncated_capture,
)

Marker = NotDissected | Malformed
every_copy_method = pytest.mark.parametrize("duplicate", COPY_METHODS.values(), ids=COPY_METHODS)


def first_fragment_of(data, size):
    return IP(bytes(fragment(in_udp(data), size)[0]))[Chitchat]


@pytest.fixture
def cut_between_items():
    """The first fragment of an Ack. Its delta is one NodeOp, followed by a marker without any bytes."""
    return first_fragment_of(ack_with_blocks(NodeOp(), bytes(2000)), 1480)


@pytest.fixture
def cut_inside_an_item():
    """The same, but it also has the tag of a second operation, which is in the marker."""
    return first_fragment_of(ack_with_blocks(bytes(NodeOp()) + b"\1", bytes(2000)), 1480)


@pytest.fixture
def syn_cut_in_its_digest():
    """A truncated capture of a V1 Syn. It has one digest entry, and the first byte of a second one."""
    blocks = [Block(data=bytes(NodeDigest()) + b"\1"), Block(data=bytes(2000)), end_block()]
    return truncated_capture(bytes(Chitchat(version=1) / ChitchatSyn(digest_blocks=blocks)), 500)


# --- dropping the rest on purpose ---


@every_copy_method
@pytest.mark.parametrize(
    "statement", ["message.delta = message.delta[:1]", "del message.delta[1:]", "message.delta[1:] = []"]
)
def test_removing_the_marker_from_the_items_drops_the_rest(cut_inside_an_item, statement, duplicate):
    message = duplicate(cut_inside_an_item)
    assert isinstance(message.delta[-1], NotDissected)
    exec(statement, {"message": message})
    assert bytes(message) == bytes(Chitchat() / ChitchatAck(delta=[NodeOp()]))
    assert NotDissected not in message


def test_removing_a_marker_without_bytes_drops_the_rest(cut_between_items):
    message = cut_between_items
    assert isinstance(message.delta.pop(), NotDissected)
    assert decode(bytes(message)) == decode(bytes(Chitchat() / ChitchatAck(delta=[NodeOp()])))


def test_message_can_be_completed_once_its_rest_is_dropped(syn_cut_in_its_digest):
    message = syn_cut_in_its_digest
    message.digest = message.digest[:1]
    message.cluster_id = "new"
    del message.cluster_id_len
    assert bytes(message) == bytes(Chitchat(version=1) / ChitchatSyn(digest=[NodeDigest()], cluster_id="new"))


def test_missing_count_does_not_matter_after_changing_to_v1():
    message = Chitchat(SYN[:HEADER_SIZE])
    message[ChitchatSyn].remove_payload()  # the Malformed layer
    message.version = 1
    message.digest = [NodeDigest()]
    assert redissect(message).digest == [NodeDigest()]


# --- edits that must not drop it ---


@every_copy_method
@pytest.mark.parametrize("start_of_second_item", [b"", b"\1"], ids=["between items", "inside an item"])
@pytest.mark.parametrize(
    "make_bad_block",
    [corrupt_block, lambda: Block(type=UNKNOWN), lambda: Block(len=999)],
    ids=["corrupt", "unknown type", "too long"],
)
def test_editing_an_item_before_a_bad_block_raises(make_bad_block, start_of_second_item, duplicate):
    blocks = [Block(data=bytes(NodeOp()) + start_of_second_item), make_bad_block(), end_block()]
    data = bytes(Chitchat() / ChitchatAck(delta_blocks=blocks))
    message = Chitchat(data)
    assert bytes(duplicate(message)) == data

    message.delta[0].node_id = "new"
    assert Malformed in message
    with pytest.raises(UnbuildableError, match="only part of the message was dissected"):
        bytes(duplicate(message))


def test_removing_the_marker_of_a_corrupt_block_drops_the_later_blocks():
    blocks = [Block(data=bytes(NodeOp())), corrupt_block(), Block(data=bytes(KeyValueOp())), end_block()]
    message = redissect(Chitchat() / ChitchatAck(delta_blocks=blocks))
    assert isinstance(message.delta.pop(), Malformed)
    assert redissect(message).delta == [NodeOp()]


def test_setting_a_field_that_comes_after_the_rest_raises(syn_cut_in_its_digest):
    syn_cut_in_its_digest.cluster_id = "new"
    with pytest.raises(UnbuildableError, match="cluster_id cannot be rebuilt"):
        bytes(syn_cut_in_its_digest)


def test_marker_inside_a_stack_of_items_still_makes_building_raise(cut_inside_an_item):
    message = cut_inside_an_item
    message.delta = [message.delta[0] / message.delta[-1]]
    with pytest.raises(UnbuildableError, match="only part of the message was dissected"):
        bytes(message)


def test_deleting_edited_blocks_restores_the_captured_bytes(cut_between_items):
    message = cut_between_items
    captured = bytes(message)
    message.delta_blocks[0].type = UNKNOWN
    del message.delta_blocks
    assert bytes(message) == captured


def test_fuzzing_keeps_the_rest(cut_between_items, monkeypatch):
    message = cut_between_items
    message.delta = message.delta  # fuzz() leaves a dissected packet alone until something has been assigned
    monkeypatch.setattr(random_messages, "ODD_ONE_IN", 1)  # so that it always tries to append a garbage block
    random.seed(1)
    assert message[NotDissected].load in bytes(fuzz(message))


# --- replacing the body ---


@pytest.mark.parametrize("fixture_name", ["cut_between_items", "cut_inside_an_item"])
def test_new_body_with_the_same_items_raises_rather_than_drop_the_rest(request, fixture_name):
    message = request.getfixturevalue(fixture_name)
    message.payload = ChitchatAck(delta=list(message.delta))
    with pytest.raises(UnbuildableError, match="remove the NotDissected packet from its list"):
        bytes(message)
    message.delta = message.delta[:1]
    assert redissect(message).delta == [NodeOp()]


@pytest.mark.parametrize(
    "make_body",
    [
        pytest.param(ChitchatAck, id="empty"),
        pytest.param(lambda: ChitchatAck(delta=[NodeOp(node_id="new")]), id="other items"),
        pytest.param(ChitchatSyn, id="no delta"),
        pytest.param(lambda: Raw(b"body"), id="raw bytes"),
    ],
)
def test_unrelated_body_replaces_the_whole_message(cut_between_items, make_body):
    message = cut_between_items
    message.payload = make_body()
    assert bytes(message.payload) == bytes(make_body())
    assert NotDissected not in message


def test_new_body_with_its_own_blocks_replaces_the_whole_message(cut_between_items):
    message = cut_between_items
    message.payload = ChitchatAck(delta=list(message.delta), delta_blocks=[end_block()])
    assert bytes(message) == EMPTY_ACK


def test_new_body_that_leaves_out_the_marker_drops_the_rest(cut_inside_an_item):
    message = cut_inside_an_item
    message.payload = ChitchatAck(delta=message.delta[:1])
    assert redissect(message).delta == [NodeOp()]


def test_new_body_only_takes_over_an_empty_list_if_it_was_given_one():
    def cut_before_the_first_item():
        return first_fragment_of(ack_with_blocks(bytes(2000)), 1480)

    message = cut_before_the_first_item()
    message.payload = ChitchatAck()
    assert bytes(message) == EMPTY_ACK

    message = cut_before_the_first_item()
    message.payload = ChitchatAck(delta=list(message.delta))
    with pytest.raises(UnbuildableError, match="remove the NotDissected packet"):
        bytes(message)


# --- random messages and edits ---


def list_names(body):
    return [name for name in ("digest", "delta") if name in body.fieldtype]


def random_message(rng, bad_block=None):
    """Return the bytes of a message whose blocks are uncompressed, and end either between items or inside one."""
    version, layer = rng.randrange(2), rng.choice([ChitchatSyn, ChitchatSynAck, ChitchatAck])
    items = {
        "digest": [NodeDigest(node_id=f"node-{number}") for number in range(4)],
        "delta": [NodeOp(), *(KeyValueOp(key=f"key-{number}", version=number + 1) for number in range(4))],
    }
    body = layer(cluster_id="cluster") if layer is ChitchatSyn else layer()
    for name in list_names(body):
        if name == "digest" and version == 0:
            body.digest = items[name]
            continue
        pieces = [bytes(item) for item in items[name]]
        if rng.random() < 0.5:
            stream, size = b"".join(pieces), rng.choice([50, 1000])
            pieces = [stream[start : start + size] for start in range(0, len(stream), size)]
        blocks = [Block(data=piece) for piece in pieces]
        if bad_block is not None:
            blocks.insert(rng.randrange(len(blocks)), bad_block)
        body.setfieldval(f"{name}_blocks", [*blocks, end_block()])
    return bytes(Chitchat(version=version) / body)


REASONS = ["first fragment", "truncated capture", "sent truncated", "too many items", "too many bytes", "bad block"]


def partly_dissected_message(reason, rng):
    if reason == "bad block":
        bad_blocks = [corrupt_block(), Block(type=UNKNOWN), Block(len=9999), Block(data=bytes([UNKNOWN]))]
        return Chitchat(random_message(rng, rng.choice(bad_blocks)))

    data = random_message(rng)
    size = rng.randrange(16, len(data))
    if reason == "first fragment":
        return first_fragment_of(data, size)
    if reason == "truncated capture":
        return truncated_capture(data, size)
    if reason == "sent truncated":
        return Chitchat(data[:size])
    if reason == "too many items":
        limit = max_items(rng.randint(1, 14))
    else:
        one_digest_entry = len(NodeDigest(node_id="node-0"))
        limit = dissection_limit(rng.choice([one_digest_entry, size // 2]))
    with limit:
        return Chitchat(data)


# In these statements, {name} is digest or delta.
NO_CHANGES = [
    "message.{name} = message.{name}",
    "message.{name} += []",
    "message.show(dump=True), repr(message), message.command(), message.json(), message.haslayer('Block')",
    "message.hide_defaults()",
]
SAME_ITEMS = [
    "message.{name} = [item for item in message.{name} if getattr(item, 'key', '') != 'no such key']",
    "message.{name} = tuple(message.{name})",
    "message.{name} = [item.copy() for item in message.{name}]",
    "message.{name} = sorted(message.{name}, key=lambda item: 0)",
    "message.setfieldval('{name}', list(message.{name}))",
    "message.{name}[:] = list(message.{name})",
]
CHANGES = [
    "message.{name} = []",
    "message.{name} = None",
    "message.{name} = [new_item]",
    "message.{name} = [new_item, *message.{name}]",
    "message.{name} = message.{name}[1:]",
    "message.{name} = message.{name}[:-1]",
    "message.{name} = sorted(message.{name}, key=lambda item: item.name)",
    "message.{name} = [item for item in message.{name} if isinstance(item, type(new_item))]",
    "message.{name}.clear()",
    "message.{name}.pop()",
    "message.{name}.pop(0)",
    "message.{name}.append(new_item)",
    "message.{name}[0].port = 1",
    "del message.{name}",
    "del message.{name}[:1]",
    "del message.{name}_blocks",
    "message.{name}_blocks = None",
    "message.version = 1 - message.version",
    "message.digest_count = 3",
    "message.cluster_id = 'other'",
    "message.payload = message.payload.copy()",
]


def execute(statement, message, name):
    new_item = NodeDigest(node_id="new") if name == "digest" else NodeOp(node_id="new")
    with suppress(IndexError, TypeError, AttributeError):  # the list is empty or ABSENT, or the field doesn't exist
        exec(statement.format(name=name), {"message": message, "new_item": new_item})


def random_copy(message, rng):
    duplicate = rng.choice(list(COPY_METHODS.values()))
    return duplicate(message)


def markers_in(items):
    return [item for item in items or [] if isinstance(item, Marker)]


def count_markers(message):
    """Return how many markers a user sees when looping over the digest and the delta."""
    return sum(len(markers_in(getattr(message, name))) for name in list_names(message.payload))


def undissected_pieces(message):
    """Return the pieces of the message's bytes that no dissected item accounts for."""
    body = message.payload
    pieces = [marker.load for marker in markers_in([body.payload])]
    for name in list_names(body):
        blocks = getattr(body, f"{name}_blocks") or []
        pieces += [marker.load for marker in markers_in(blocks)]
        for marker in markers_in(getattr(body, name)):
            if not blocks:
                pieces.append(marker.load)
            elif marker.is_gap:  # the stream continues beyond the marker's own bytes
                pieces += [bytes(block) for block in blocks]
    return pieces


@pytest.mark.parametrize("reason", REASONS)
def test_incomplete_list_ends_in_a_marker_and_the_summary_says_so(reason):
    expected_marker = Malformed if reason in ("sent truncated", "bad block") else NotDissected
    incomplete_lists = 0
    for seed in range(40):
        message = partly_dissected_message(reason, random.Random(f"{reason} {seed}"))
        for name in list_names(message.payload):
            items = getattr(message, name)
            if len(items) == {"digest": 4, "delta": 5}[name] and not markers_in(items):
                continue
            incomplete_lists += 1
            assert isinstance(items[-1], expected_marker), seed
            assert re.search(f"{name}=(incomplete|at least [1-9])", message.summary()), seed
    assert incomplete_lists > 10


@pytest.mark.parametrize("reason", REASONS)
def test_edit_that_changes_nothing_keeps_all_bytes(reason):
    for seed in range(15):
        rng = random.Random(f"{reason} {seed}")
        message = partly_dissected_message(reason, rng)
        expected = bytes(message)
        for _ in range(3):
            message = random_copy(message, rng)
            name = rng.choice(list_names(message.payload))
            statement = rng.choice(NO_CHANGES + SAME_ITEMS)
            execute(statement, message, name)
            assert bytes(random_copy(message, rng)) == expected, (seed, statement, name)


@pytest.mark.parametrize("reason", REASONS)
def test_rest_is_sent_or_building_raises_unless_its_marker_was_removed(reason):
    outcomes = Counter()
    for seed in range(70):
        rng = random.Random(f"{reason} {seed}")
        message = partly_dissected_message(reason, rng)
        rest, marker_count = undissected_pieces(message), count_markers(message)
        if not rest:
            continue
        statements = rng.choices(CHANGES + NO_CHANGES + SAME_ITEMS, k=3)
        for statement in statements:
            message = random_copy(message, rng)
            execute(statement, message, rng.choice(list_names(message.payload)))
            if count_markers(message) < marker_count:
                break
            try:
                sent = bytes(random_copy(message, rng))
            except UnbuildableError:
                outcomes["raised"] += 1
                continue
            outcomes["sent"] += 1
            digest = b"".join(map(bytes, getattr(Chitchat(sent), "digest", [])))  # a new version may have compressed it
            assert [piece for piece in rest if piece not in sent and piece not in digest] == [], (seed, statements)
    assert outcomes.keys() == {"sent", "raised"}
