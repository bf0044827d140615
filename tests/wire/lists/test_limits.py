# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the two limits of dissection: ``max_items`` per message, and DISSECTION_LIMIT bytes per stream.

Real nodes have neither, so whatever is beyond a limit becomes a NotDissected packet, and not a Malformed one.
"""

import random
from collections import Counter

import pytest
from scapy.config import conf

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
    SetMaxVersionOp,
    UnbuildableError,
    decode,
)
from scapy_chitchat.wire.encoding.stream import stream_bytes
from tests.support.packets import both_versions, redissect
from tests.wire.samples import (
    ACK,
    ACK_HEADER,
    COPY_METHODS,
    UNKNOWN,
    ack_with_blocks,
    corrupt_block,
    dissection_limit,
    end_block,
    finding_codes,
    max_items,
)

# --- max_items ---


def test_small_message_may_have_5000_items_and_blocks():
    data = ACK_HEADER + stream_bytes(bytes(NodeOp()) + bytes(SetMaxVersionOp()) * 6000)
    message = Chitchat(data)
    *items, rest = message.delta
    assert len(message.delta_blocks) + len(items) == 5000
    assert (type(rest), rest.code, message.payload.trouble.code) == (NotDissected, "stream-limit", "stream-limit")
    assert "max_items" in rest.reason
    assert "not dissected further" in message.summary()
    assert finding_codes(message) == []
    with max_items(10_000):
        assert len(Chitchat(data).delta) == 6001


def test_large_message_may_have_one_item_per_byte():
    stream = stream_bytes(bytes(NodeOp()) + bytes(SetMaxVersionOp()) * 9000)
    assert NotDissected not in Chitchat((ACK_HEADER + stream).ljust(9100, b"\0"))

    message = Chitchat((ACK_HEADER + stream).ljust(8000, b"\0"))
    assert len(message.delta_blocks) + len(message.delta[:-1]) == 8000
    with max_items(5000):
        message = Chitchat(bytes(message))
    assert len(message.delta_blocks) + len(message.delta[:-1]) == 5000


def test_max_items_limits_the_entries_of_an_uncompressed_digest():
    data = bytes(Chitchat() / ChitchatSyn(digest=[NodeDigest()] * 9, cluster_id="c"))
    with max_items(4):
        message = Chitchat(data)
    assert [type(item) for item in message.digest] == [NodeDigest] * 4 + [NotDissected]
    assert bytes(message) == data


def test_blocks_count_towards_max_items():
    two_items, three_items = (Chitchat() / ChitchatAck(delta=[NodeOp()] * count) for count in (2, 3))
    with max_items(4):  # each message also has one block of data and the end block
        assert redissect(two_items) == two_items
        assert NotDissected in redissect(three_items)


def test_gap_for_a_corrupt_block_counts_towards_max_items():
    message = Chitchat() / ChitchatAck(delta_blocks=[corrupt_block(), Block(), end_block()])
    with max_items(3):
        assert [type(block) for block in redissect(message).delta_blocks] == [Block, Block, NotDissected]


def test_editing_an_item_keeps_the_items_beyond_max_items():
    data = bytes(Chitchat() / ChitchatAck(delta=[NodeOp(), *[SetMaxVersionOp(max_version=1)] * 9]))
    with max_items(5):
        message = Chitchat(data)
    message.delta[1].max_version = 2
    assert [op.max_version for op in decode(bytes(message)).delta[1:]] == [2] + [1] * 8


def test_changing_to_v0_raises_if_the_number_of_entries_is_unknown():
    with max_items(4):
        message = redissect(Chitchat(version=1) / ChitchatSyn(digest=[NodeDigest()] * 9))
    message.version = 0
    with pytest.raises(UnbuildableError, match="digest cannot be rebuilt"):
        bytes(message)


def test_max_list_count_of_scapy_does_not_limit_a_digest(monkeypatch):
    monkeypatch.setattr(conf, "max_list_count", 3)
    assert len(redissect(Chitchat() / ChitchatSyn(digest=[NodeDigest()] * 10)).digest) == 10


# --- DISSECTION_LIMIT ---


def test_delta_over_1_mb_is_not_dissected_rather_than_malformed():
    keys = [KeyValueOp(key="k", value="x" * 60_000, version=version) for version in range(1, 20)]
    data = bytes(Chitchat() / ChitchatAck(delta=[NodeOp(), *keys]))
    message = Chitchat(data)
    assert finding_codes(data) == []
    assert NotDissected in message
    assert Malformed not in message
    assert bytes(message) == data


@pytest.mark.parametrize(
    ("message_size", "item_limit", "multiple"),
    [(2048, None, 1), (2049, None, 2), (65000, None, 10), (65000, 5001, 10), (65000, 5000, 1)],
)
def test_limit_of_a_delta_grows_with_the_message_unless_max_items_is_low(message_size, item_limit, multiple):
    item = bytes(SetMaxVersionOp())
    data = ack_with_blocks(item * 20).ljust(message_size, b"\0")
    with dissection_limit(len(item)), max_items(item_limit):
        assert [type(op) for op in Chitchat(data).delta] == [SetMaxVersionOp] * multiple + [NotDissected]


def test_limit_of_a_digest_does_not_grow_with_the_message():
    data = bytes(Chitchat(version=1) / ChitchatSyn(digest=[NodeDigest()] * 2)).ljust(65000, b"\0")
    with dissection_limit(len(NodeDigest())):
        assert [type(entry) for entry in Chitchat(data).digest] == [NodeDigest, NotDissected]


def test_stream_of_exactly_dissection_limit_bytes_is_dissected():
    item = bytes(NodeOp())
    with dissection_limit(len(item)):
        assert Chitchat(ack_with_blocks(item)).delta == [NodeOp()]
    with dissection_limit(len(item) - 1):
        assert NotDissected in Chitchat(ack_with_blocks(item))


def test_dissection_limit_does_not_hide_a_later_error():
    with dissection_limit(5):
        message = Chitchat(ACK[:-1] + bytes([UNKNOWN]))
    assert message.delta[-1].code == "stream-limit"
    assert message.delta_blocks[-1].code == "bad-block-type"


def test_dissection_limit_does_not_hide_an_earlier_error():
    with dissection_limit(5):
        message = Chitchat(ack_with_blocks(bytes([UNKNOWN]) * 9))
    assert message.delta[-1].code == "bad-tag"


# --- editing a message that is beyond a limit ---

DIGEST_EDITS = [
    "message.digest[0].node_id = 'new'",
    "message.digest.insert(0, NodeDigest())",
    "message.digest.append(NodeDigest())",
    "message.digest[0] /= NodeDigest()",
    "del message.digest[0]",
    "del message.digest_count",
    "del message.digest_blocks",
    "message.version = 1 - message.version",
    "message.payload = ChitchatSyn(digest=message.digest)",
]
CLUSTER_ID_EDITS = ["message.cluster_id = 'new'", "del message.cluster_id_len"]
DELTA_EDITS = [
    "message.delta = [NodeOp(node_id='new')]",
    "message.delta.insert(0, NodeOp(node_id='new'))",
    "message.delta.append(NodeOp(node_id='new'))",
    "del message.delta_blocks",
]


def random_message_and_edit(rng, version):
    digest = [NodeDigest(node_id=f"n{number}") for number in range(rng.randint(1, 8))]
    key_count = rng.choice([0, 3, 12])
    if key_count == 0:
        body, edits = ChitchatSyn(digest=digest, cluster_id="c"), DIGEST_EDITS + CLUSTER_ID_EDITS
    else:
        keys = [KeyValueOp(key=f"k{number}", version=number + 1) for number in range(key_count)]
        body, edits = ChitchatSynAck(digest=digest, delta=[NodeOp(), *keys]), DIGEST_EDITS + DELTA_EDITS
    return bytes(Chitchat(version=version) / body), rng.choice(edits)


def display(message):
    return message.show(dump=True), message.command(), repr(message), message.summary()


def random_item_limit(rng):
    return max_items(rng.randint(3, 12))


def random_byte_limit(rng):
    entry_size = 43
    return dissection_limit(rng.choice([entry_size, 2 * entry_size, rng.randint(entry_size, 200)]))


@both_versions
@pytest.mark.parametrize("random_limit", [random_item_limit, random_byte_limit])
def test_edit_beyond_a_limit_has_its_usual_effect_or_raises(random_limit, version):
    """The same edit is made to a partly dissected message and to a fully dissected one, and the bytes are compared."""
    outcomes = Counter()
    for seed in range(60):
        rng = random.Random(seed)
        data, edit = random_message_and_edit(rng, version)
        with random_limit(rng):
            partial = Chitchat(data)
        if NotDissected not in partial or ("message.delta." in edit and not partial.delta):
            continue
        complete, duplicate = Chitchat(data), rng.choice(list(COPY_METHODS.values()))
        assert bytes(duplicate(partial)) == data

        for message in (partial, complete):
            exec(edit, globals(), {"message": message})
        if rng.random() < 0.5:  # displaying a packet may replace its blocks
            display(partial)
        try:
            assert bytes(duplicate(partial)) == bytes(complete), (seed, edit)
            outcomes["sent"] += 1
        except UnbuildableError:
            outcomes["raised"] += 1
    assert outcomes.keys() == {"sent", "raised"}
