# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the one-line summary of a message in the Info column."""

import pytest

from scapy_chitchat import (
    Chitchat,
    ChitchatAck,
    ChitchatBadCluster,
    ChitchatSyn,
    ChitchatSynAck,
    KeyValueOp,
    NodeDigest,
    NodeOp,
)
from scapy_chitchat.wireshark.shared_constants import LIMITS
from tests.support.capture_files import write_datagrams
from tests.support.dissecting import PROD_SYN, field_values, info_column
from tests.support.tsharks import DISSECT_ALL_DATAGRAMS, every_dissector

pytestmark = every_dissector

SENDER = "10.0.0.1"
"""The source of every datagram. A digest entry with this address identifies the sender."""


@pytest.fixture
def info_of(sharkd, tmp_path):
    """A function that returns the Info column of the last of some messages."""

    def read(*messages):
        info = sharkd.info(write_datagrams(tmp_path / "messages.pcap", map(bytes, messages)))[-1]
        return info.replace("\\\\", "\\")  # some versions of Wireshark double each backslash

    return read


def syn(*digest, cluster_id="prod"):
    return Chitchat() / ChitchatSyn(cluster_id=cluster_id, digest=list(digest))


def ack(*delta, version=0):
    return Chitchat(version=version) / ChitchatAck(delta=list(delta))


def section(node_id, *keys, **fields):
    """Return a NodeOp followed by these keys, which have empty values unless ``fields`` says otherwise."""
    changes = [KeyValueOp(key=key, version=version, **fields) for version, key in enumerate(keys, 1)]
    return [NodeOp(node_id=node_id), *changes]


# --- digests ---


def test_syn_shows_its_cluster_and_node_count(info_of):
    assert info_of(syn(cluster_id="日本")) == "Syn V0, cluster 日本, 0 nodes"


def test_sender_is_named_once_a_digest_has_identified_it(info_of):
    own_syn = syn(NodeDigest(node_id="a", ip=SENDER))
    assert info_of(own_syn) == "Syn V0, cluster prod, 1 node, a → ?"
    assert info_of(own_syn, ack(version=1)) == "Ack V1, no changes, a → ?"


def test_generations_of_one_node_count_as_one_node(info_of):
    generations = [NodeDigest(node_id="b", generation_id=number) for number in (1, 2)]
    message = syn(NodeDigest(node_id="a", ip=SENDER), *generations, cluster_id="")
    assert info_of(message) == "Syn V0, cluster , 2 nodes in 3 generations, a → ?"


def test_syn_ack_shows_its_node_count_and_keys(info_of):
    digest = [NodeDigest(node_id="a", ip=SENDER)] * 5
    syn_ack = Chitchat(version=1) / ChitchatSynAck(digest=digest, delta=[*section("a", "k1", "k2"), *section("b")])
    assert info_of(syn_ack) == "[duplicate-digest] SynAck V1, 5 nodes, k1=, k2= of a, a → ?"


def test_bad_cluster_names_the_node_that_refuses(info_of):
    info = info_of(syn(NodeDigest(node_id="a", ip=SENDER)), Chitchat() / ChitchatBadCluster())
    assert info == "[Refused: 10.0.0.2:7280, by a of cluster prod] BadCluster V0, a → ?"


def test_control_characters_are_escaped(info_of):
    info = info_of(syn(cluster_id="a\x1b[2J\n\u202eb\\"))
    assert info == r"Syn V0, cluster a\x1b[2J\x0a\xe2\x80\xaeb\, 0 nodes"


def test_long_cluster_id_is_shortened_between_characters(info_of):
    """The limit of 80 bytes falls inside the first Japanese character."""
    assert info_of(syn(cluster_id="x" * 79 + "日本")) == f"Syn V0, cluster {'x' * 79}..., 0 nodes"


# --- keys ---


def test_three_keys_are_listed_with_their_nodes(info_of):
    message = ack(*section("a", "k1", "k2"), *section("b"), *section("d", "x"), *section("e"))
    assert info_of(message) == "Ack V0, k1=, k2= of a, x= of d"


def test_four_keys_are_only_counted(info_of):
    message = ack(*section("a", "k1", "k2"), *section("b"), *section("d", "x", "y"))
    assert info_of(message) == "Ack V0, 4 keys of 3 nodes (k1, ...)"


def test_readiness_is_listed_even_among_four_keys(info_of):
    message = ack(*section("a", "k1", "k2", "k3"), *section("f", "readiness", value="NOT_READY"))
    assert info_of(message) == "Ack V0, readiness=NOT_READY of f, 3 more keys"


def test_long_value_is_left_out(info_of):
    too_long = "v" * (LIMITS["LONGEST_VALUE"] + 1)
    assert info_of(ack(*section("d", "y", value=too_long))) == "Ack V0, y=... of d"


def test_each_deleted_key_gets_a_tag(info_of):
    message = ack(*section("d", "role", status="Delete"), *section("e", "role", status="Delete"))
    assert info_of(message) == "[Deleted: d, role] [Deleted: e, role] Ack V0, 2 keys of 2 nodes"


PREFIX = "indexer.shard_positions:"
FILLER = "é" * 40


def test_long_keys_are_shortened_in_the_middle(info_of):
    message = ack(*section("a", f"{PREFIX}{FILLER}1", f"{PREFIX}{FILLER}2"))
    assert info_of(message) == f"Ack V0, {PREFIX}...ééééé1=, {PREFIX}...ééééé2= of a"


def test_long_keys_that_would_look_the_same_are_counted(info_of):
    message = ack(*section("a", f"{PREFIX}1{FILLER}", f"{PREFIX}2{FILLER}"))
    assert info_of(message) == f"Ack V0, 2 keys of a ({PREFIX}...éééééé, ...)"


def test_long_key_is_shortened_in_the_deleted_tag(info_of):
    message = ack(*section("a", f"{PREFIX}{FILLER}1", status="Delete"))
    assert info_of(message) == f"[Deleted: a, {PREFIX}...ééééé1] Ack V0, 1 key of a"


# --- invalid messages ---


def test_trailing_bytes_get_a_tag(info_of):
    assert info_of(bytes(ack()) + b"?") == "[trailing-bytes] Ack V0, no changes"


def test_key_with_an_invalid_status_is_not_listed(info_of):
    message = ack(NodeOp(node_id="d"), KeyValueOp(key="z", value="1", status=9), KeyValueOp(key="y", version=2))
    assert info_of(message) == "[Malformed: bad-status] Ack V0, y= of d"


def test_malformed_syn_shows_what_came_before_the_error(info_of):
    assert info_of(PROD_SYN[:-1]).startswith("[Malformed: string-short] Syn V0, 1 node")


def test_datagram_without_a_header_only_shows_the_error(tshark, tmp_path):
    capture = write_datagrams(tmp_path / "junk.pcap", [b"nonsense", b"\x53"])
    rows = field_values(tshark, capture, info_column(tshark), options=DISSECT_ALL_DATAGRAMS)
    assert rows == [("[Malformed: bad-magic]",), ("[Malformed: too-short]",)]
