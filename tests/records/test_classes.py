# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the record classes: their defaults, JSON form, repr and pickles. typing_checks.py checks their types."""

import copy
import pickle

import pytest
from msgspec import UNSET

import scapy_chitchat
from scapy_chitchat.records.base import Record
from scapy_chitchat.records.classes import Ack, BadCluster, SetMaxVersionOp, Syn, SynAck, json_names
from tests.records.samples import digest, entry, key_op, node_op

DELTA = (node_op("a"), key_op("k"), SetMaxVersionOp(max_version=7))
SYN_ACK = SynAck(digest=digest("a"), delta=DELTA)


def test_message_records_default_to_version_0_and_empty_lists():
    assert SynAck().as_dict() == {"version": 0, "type": "SynAck", "digest": [], "delta": []}
    assert BadCluster().as_dict() == {"version": 0, "type": "BadCluster"}


def test_positional_arguments_of_a_message_are_in_the_order_of_its_json():
    assert Syn(1, "Syn", "prod", ()) == Syn(version=1, cluster_id="prod")
    assert list(Syn().as_dict()) == ["version", "type", "cluster_id", "digest"]


def test_json_names_has_every_key_of_a_message_and_its_items():
    names = json_names()
    message = SYN_ACK.as_dict()
    assert names.keys() >= message.keys() | Syn().as_dict().keys()
    assert names["digest"] >= message["digest"][0].keys()
    assert names["delta"] >= {key for operation in message["delta"] for key in operation}
    assert names["cluster_id"] == set()


@pytest.mark.parametrize(
    ("address", "ip", "port"), [("10.0.0.1:7281", "10.0.0.1", 7281), ("[fe80::1]:9", "fe80::1", 9)]
)
def test_ip_and_port_are_the_parts_of_gossip_advertise_addr(address, ip, port):
    record = entry("a", address=address)
    assert (record.ip, record.port) == (ip, port)


def test_records_are_immutable():
    with pytest.raises(AttributeError):
        SYN_ACK.version = 1


def test_records_with_the_same_values_are_equal_and_have_the_same_hash():
    same = SynAck(digest=digest("a"), delta=DELTA)
    assert same == SYN_ACK
    assert hash(same) == hash(SYN_ACK)


def test_records_have_no_instance_dict():
    """A capture can have millions of items, so their size matters."""
    assert not hasattr(entry("a"), "__dict__")


@pytest.mark.parametrize(
    "record",
    [*DELTA, Syn(cluster_id="Syn(", digest=digest("a")), SYN_ACK, Ack(), BadCluster()],
    ids=lambda record: type(record).__name__,
)
def test_repr_uses_the_names_that_users_import(record):
    exported = {name: getattr(scapy_chitchat, name) for name in scapy_chitchat.__all__ if name.endswith("Record")}
    # A field that exists only in some protocol versions is UNSET in the others (see docs/extending.md).
    assert eval(repr(record), {**exported, "UNSET": UNSET}) == record


def test_repr_of_a_record_class_from_another_package_keeps_its_name():
    class Custom(Record, frozen=True):
        number: int

    assert repr(Custom(5)) == "Custom(number=5)"


def test_records_survive_pickling_and_copying():
    assert pickle.loads(pickle.dumps(SYN_ACK)) == SYN_ACK
    assert copy.copy(SYN_ACK) == SYN_ACK


def test_pickle_refers_to_the_record_by_its_original_class_name():
    """Users know the class as KeyValueOpRecord, but existing pickles have this name."""
    assert b"scapy_chitchat.records.classes\nKeyValueOp\n" in pickle.dumps(key_op("k"), protocol=0)
