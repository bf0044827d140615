# SPDX-License-Identifier: GPL-2.0-or-later
"""The written-out classes of records: they follow from the layers, and editors and type checkers see them."""

from __future__ import annotations

import pickle

import pytest
from msgspec import UNSET, structs

import scapy_chitchat
from scapy_chitchat import DecodeError, decode, encode
from scapy_chitchat.records import classes
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.records.sections import with_ids


def test_message_records_default_to_version_0_and_empty_lists() -> None:
    assert classes.Syn(cluster_id="c") == classes.Syn(0, "Syn", "c", ())
    assert classes.SynAck(1).as_dict() == {"version": 1, "type": "SynAck", "digest": [], "delta": []}


DELTA = (
    classes.NodeOp("a", 1, "127.0.0.1:1", 0, 0),
    classes.KeyValueOp("k", "v", 1, "Set", "a", 1),
    classes.KeyValueOp("l", "w", 2, "Delete", "a", 1),
    classes.NodeOp("b", 2, "[::1]:1", 0, 0),
    classes.SetMaxVersionOp(7, "b", 2),
)


def test_decode_fills_in_the_node_of_each_change() -> None:
    assert decode(encode(classes.Ack(1, delta=DELTA))) == classes.Ack(1, delta=DELTA)
    nobody = tuple(structs.replace(op, node_id=None) if op.node_id == "a" else op for op in DELTA[1:3])
    assert encode(classes.Ack(delta=(DELTA[0], *nobody))) == encode(classes.Ack(delta=DELTA[:3])), "it is not written"


def test_operation_before_the_first_node_op_has_no_node_id() -> None:
    stray = (classes.SetMaxVersionOp(7), *DELTA)
    with pytest.raises(DecodeError) as caught:
        decode(encode(classes.Ack(delta=stray)))
    assert caught.value.code == "no-node"
    first = caught.value.partial["delta"][0]
    assert first == {"op": "SetMaxVersion", "max_version": 7, "node_id": None, "generation_id": None}


def test_with_ids_renames_a_node_in_the_digest_and_the_delta() -> None:
    message = classes.SynAck(digest=(classes.NodeDigest("a", 1, "127.0.0.1:1", 1, 0, 2),), delta=DELTA)
    there = ChitchatId("z", 9, "127.0.0.1:2")
    changed = with_ids(message, lambda node: there if node.node_id == "a" else node)
    assert [(op.node_id, op.generation_id) for op in changed.delta] == [("z", 9)] * 3 + [("b", 2)] * 2
    assert id_of(changed.digest[0]) == there
    assert decode(encode(changed)) == changed


@pytest.mark.parametrize(
    "record",
    [
        *DELTA,
        classes.Syn(cluster_id="Syn(", digest=(classes.NodeDigest("a", 1, "127.0.0.1:1", 1, 0, 2),)),
        classes.SynAck(delta=DELTA),
        classes.Ack(),
        classes.BadCluster(),
    ],
    ids=lambda record: type(record).__name__,
)
def test_repr_uses_the_names_that_users_import(record: object) -> None:
    exported = {name: getattr(scapy_chitchat, name) for name in scapy_chitchat.__all__ if name.endswith("Record")}
    # A field that exists only in some protocol versions is UNSET in the others (see docs/extending.md).
    assert eval(repr(record), {**exported, "UNSET": UNSET}) == record


def test_pickle_refers_to_the_record_by_its_original_class_name() -> None:
    pickled = pickle.dumps(DELTA[1], protocol=0)
    assert b"scapy_chitchat.records.classes\nKeyValueOp\n" in pickled
    assert pickle.loads(pickled) == DELTA[1]
