# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the limit on what printing adds to a message, which the decoder, the outlines and the live budget share."""

import pytest

from scapy_chitchat import decode, encode, read_messages
from scapy_chitchat.capture import Counters
from scapy_chitchat.capture.sniffing.decompression_budget import without_oversized
from scapy_chitchat.records.classes import Ack, KeyValueOp, NodeDigest, NodeOp, SetMaxVersionOp, Syn, SynAck
from scapy_chitchat.records.outlines import outline
from scapy_chitchat.replay.safety.gate import names_elsewhere
from scapy_chitchat.wire.protocol import MAX_DATAGRAM
from tests.records.samples import decode_error
from tests.support.capture_files import write_datagrams

MIB = 1 << 20
ENTRY = NodeDigest("a", 1, "127.0.0.1:7280", 1, 0, 0)


def section(name, operations, address="127.0.0.1:7280"):
    return (NodeOp(name, 1, address, 0, 0), *[SetMaxVersionOp(5)] * operations)


def with_values(value, count):
    return Ack(delta=(*section("a", 0), *(KeyValueOp("k", value, n + 1, "Set") for n in range(count))))


TOO_LARGE = {
    "long name": Ack(delta=section("n" * 60_000, 40)),
    "unprintable name": Ack(delta=section("\1" * 250, 2000)),
    "several sections": Ack(delta=section("m" * 60_000, 20) + section("n" * 60_000, 20)),
    "long cluster ID": Syn(1, cluster_id="c" * 60_000, digest=(ENTRY,) * 40),
    "unprintable values": with_values("\x7f" * 60_000, 30),
    "wide values": with_values("v" * 60_000 + "\N{FIRE}", 30),
    "wide keys": Ack(delta=(*section("a", 0), *(KeyValueOp("é" * 30_000, "", n + 1, "Set") for n in range(30)))),
    "wide names in a digest": Syn(1, digest=(NodeDigest("é" * 30_000, 1, "127.0.0.1:7280", 1, 0, 0),) * 30),
    "invalid at the end": Ack(delta=(*section("n" * 60_000, 40), KeyValueOp("k", "v", 1, "Set"))),
}


@pytest.mark.parametrize("name", TOO_LARGE)
def test_message_that_grows_beyond_the_limit_is_refused_with_little_left_to_print(name):
    data = encode(TOO_LARGE[name])
    error = decode_error(data, limit=2 * MIB)
    assert error.code == "stream-limit"
    assert len(str(error.partial)) < 10_000
    with pytest.raises(ValueError, match="stream-limit"):
        outline(data, 2 * MIB)


def test_growth_of_exactly_the_limit_is_accepted():
    data = encode(Ack(delta=section("n" * (255 + 2048), 1024)))
    assert len(decode(data, limit=2 * MIB).delta) == 1025
    assert decode_error(data, limit=2 * MIB - 1).code == "stream-limit"


def test_line_breaks_in_large_values_only_count_for_themselves():
    assert len(decode(encode(with_values("v" * 60_000 + "\n", 30)), limit=2 * MIB).delta) == 31


def test_low_limit_still_allows_harmless_growth():
    assert len(decode(encode(Ack(delta=section("n" * 3000, 10))), limit=4000).delta) == 11


def test_digest_and_delta_share_the_limit_on_items(monkeypatch):
    monkeypatch.setattr("scapy_chitchat.records.growth.MAX_ITEMS", 2000)
    error = decode_error(encode(SynAck(1, digest=(ENTRY,) * 2000, delta=section("n" * 256, 1999))), limit=MIB)
    assert (error.code, len(error.partial["digest"])) == ("stream-limit", 2000)


def test_full_datagram_from_the_longest_pod_name_passes_the_lowest_limit():
    keys = [KeyValueOp(f"indexer.task:{n:08X}", "", n + 1, "Delete") for n in range(18_000)]
    data = encode(Ack(delta=(*section("p" * 253, 0), *keys)))
    assert len(data) > MAX_DATAGRAM // 2
    assert len(decode(data, limit=MIB).delta) == 18_001


@pytest.mark.parametrize(("address", "is_remote"), [("127.0.0.1:7280", False), ("192.0.2.1:7280", True)])
def test_remote_address_is_still_found_in_a_refused_message(address, is_remote):
    only_old_nodes_accept = (*section("n" * 60_000, 40, address), KeyValueOp("k", "v", 1, "Set"))
    assert names_elsewhere(encode(Ack(delta=only_old_nodes_accept))) == is_remote
    assert names_elsewhere(encode(Ack(delta=section("n" * 60_000, 40, address) * 2))) == is_remote
    digest = (NodeDigest("a", 1, address, 1, 0, 0),) * 40
    assert names_elsewhere(encode(Syn(1, cluster_id="c" * 60_000, digest=digest))) == is_remote


@pytest.mark.parametrize("ending", [(), (KeyValueOp("k", "v", 1, "Set"),)], ids=["valid", "invalid"])
def test_live_budget_charges_for_growth(ending, tmp_path):
    padded = encode(Ack(delta=section("n" * 60_000, 500) + ending)) + bytes(8000)  # its size alone would be free
    ordinary = encode(Syn())
    messages = read_messages(write_datagrams(tmp_path / "a.pcap", [padded] * 3 + [ordinary]))
    datagrams = [message.datagram._replace(time=1) for message in messages]
    assert [datagram.data for datagram in without_oversized(datagrams, Counters())] == [padded, ordinary]


@pytest.mark.parametrize("character", ["ü", "€", "\N{FIRE}"])
def test_values_with_one_non_ascii_character_each_are_decoded(character):
    assert len(decode(encode(with_values("v" * 8000 + character, 1200))).delta) == 1201
