# SPDX-License-Identifier: GPL-2.0-or-later
"""Recognizing a message by its header and port, and choosing the code that reads it."""

import pickle
from unittest.mock import patch

import pytest
from scapy.layers.inet import IP, UDP
from scapy.packet import Padding

from scapy_chitchat import (
    Chitchat,
    ChitchatAck,
    NodeOp,
)
from scapy_chitchat.wire import generated, headers, late_binding, lists
from scapy_chitchat.wire.checksum import use_generated
from scapy_chitchat.wire.packet import WirePacket
from scapy_chitchat.wire.stream import compress_block, unpacked_size
from tests.wire.samples import ACK, MAGIC, SYN, in_blocks


@pytest.mark.parametrize(
    ("data", "is_start", "has_unknown_type", "at_home", "elsewhere"),
    [
        (MAGIC + b"\0", True, False, True, False),
        (MAGIC + b"\0\0", False, False, True, True),
        (MAGIC + b"\0\x63", False, True, True, False),
        (MAGIC + b"\x63\x63", False, False, True, False),
        (b"no", False, False, False, False),
    ],
)
def test_header_predicates_classify_the_first_bytes(data, is_start, has_unknown_type, at_home, elsewhere):
    assert (headers.is_start_of_header(data), headers.has_unknown_type(data)) == (is_start, has_unknown_type)
    assert [headers.looks_like_message(data, usual) for usual in (True, False)] == [at_home, elsewhere]


def test_unpacked_size_reads_the_size_from_the_frame_header():
    assert [unpacked_size(compress_block(bytes(size))[1]) for size in (200, 3000)] == [200, 3000]
    assert unpacked_size(bytes.fromhex("28b52ffd 0000")) == 65_535


def test_outdated_generated_code_makes_packets_raise(monkeypatch):
    monkeypatch.setattr(WirePacket, "unusable", "")
    use_generated(generated.CHECKSUM + 1, [])
    with pytest.raises(RuntimeError, match="regenerate"):
        Chitchat()


@pytest.mark.parametrize("data", [SYN, ACK, SYN[:10], in_blocks(bytes(NodeOp()) + b"\x63")])
def test_list_without_a_generated_reader_is_dissected_the_same(monkeypatch, data):
    expected = Chitchat(data)
    monkeypatch.setattr(lists, "READERS", {})
    assert Chitchat(data) == expected


@pytest.mark.parametrize("bound", [Padding, lambda data, **_: Padding(data)], ids=["layer", "function"])
def test_other_layer_bound_to_the_port_gets_the_other_datagrams(monkeypatch, bound):
    monkeypatch.setattr(UDP, "payload_guess", [*UDP.payload_guess, ({"sport": 1}, bound)])
    header = UDP(sport=1, dport=7280, chksum=0)
    assert [type(UDP(bytes(header / data)).payload) for data in (SYN, b"other")] == [Chitchat, Padding]
    assert type(Chitchat(_underlayer=header)) is Chitchat


@pytest.mark.parametrize("port", [7280, 4000])
def test_unpickling_dissects_a_message_only_once(port):
    pickled = pickle.dumps(IP() / UDP(sport=port, dport=port) / Chitchat(SYN))
    with patch.object(Chitchat, "read_fields", autospec=True, side_effect=Chitchat.read_fields) as read:
        assert pickle.loads(pickled).cluster_id == "c"
    assert read.call_count == 1


def test_import_hook_ignores_loaded_and_unrelated_modules():
    assert [late_binding._Finder().find_spec(name) for name in ("scapy.layers.inet", "this")] == [None, None]


def test_type_or_operation_from_a_later_version_is_malformed(monkeypatch):
    monkeypatch.setattr(lists, "READERS", {})
    monkeypatch.setitem(ChitchatAck().get_field("delta").first_versions, 1, 1)
    assert "tag 1 needs version 1" in Chitchat(ACK).delta[-1].reason
    monkeypatch.setattr("scapy_chitchat.wire.layers.first_version", lambda _: 1)
    assert "type 2 needs version 1" in Chitchat(ACK).payload.reason
