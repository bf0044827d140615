# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``CapturedMessage``: its time, its JSON, and what it reports if it was truncated or is too large."""

import io
import json
import pickle
from decimal import Decimal

import pytest

from scapy_chitchat import encode, read_messages
from scapy_chitchat.capture import CapturedMessage, Datagram
from scapy_chitchat.records.classes import Ack, KeyValueOp, NodeOp
from scapy_chitchat.wire.encoding.stream import stream_bytes
from tests.support.capture_files import pcap_bytes, pcap_header, pcap_record, udp_packet
from tests.support.decompression_bombs import ACK_HEADER
from tests.support.packets import LARGE_SYN, SYN


def captured(data=SYN, *, cut=0, time=0, decimals=6):
    return CapturedMessage(Datagram(1, time, decimals, "10.0.0.1", 7280, "fd00::2", 7281, data, cut))


def read_truncated(payload, *, kept):
    """Return the message from a capture that only has the first ``kept`` bytes of the payload."""
    packet = udp_packet(payload, "10.0.0.1", "10.0.0.2")
    record = pcap_record(packet[: len(packet) - len(payload) + kept], original_length=len(packet))
    (message,) = read_messages(io.BytesIO(pcap_header() + record), ports=[7280])
    return message


def finding_codes(message):
    return [finding.code for finding in message.findings]


@pytest.mark.parametrize(
    ("time", "decimals", "expected"),
    [
        (1_700_000_000_123_456, 6, "1700000000.123456"),
        (1_700_000_000, 0, "1700000000.0"),
        (1_000_000, 6, "1.000000"),
        (123_456, 6, "0.123456"),
        (0, 6, "0.000000"),
    ],
)
def test_time_text_keeps_every_decimal(time, decimals, expected):
    message = captured(time=time, decimals=decimals)
    assert message.time_text == expected
    assert message.time == Decimal(expected)


def test_time_text_before_1970_is_written_like_tsharks_time_epoch():
    """tshark 4.0 rounds the seconds down, and then appends the fraction that has passed since."""
    assert captured(time=-1_250_000, decimals=6).time_text == "-2.750000"


@pytest.mark.parametrize(
    ("time", "decimals", "expected"), [(-1_250_000, 6, "-1.250000"), (-1, 6, "-0.000001"), (-3, 0, "-3.0")]
)
def test_time_before_1970_is_the_exact_negative_number_of_seconds(time, decimals, expected):
    assert str(captured(time=time, decimals=decimals).time) == expected


def test_as_json_has_the_addresses_values_and_findings():
    as_json = json.loads(captured().as_json())
    assert (as_json["source"], as_json["destination"]) == ("10.0.0.1:7280", "[fd00::2]:7281")
    assert (as_json["type"], as_json["cluster_id"], as_json["length"]) == ("Syn", "c", len(SYN))
    assert as_json["findings"] == []
    assert "wire_length" not in as_json


def test_pickled_message_decodes_to_the_same_json():
    assert pickle.loads(pickle.dumps(captured())).as_json() == captured().as_json()


def test_invalid_message_has_an_error_and_a_matching_finding():
    message = captured(SYN[:-1])
    assert message.message is None
    assert message.error.code == "string-short"
    assert finding_codes(message) == ["string-short"]
    assert json.loads(message.as_json())["error"]["code"] == "string-short"


# --- truncated by the capture ---


def test_truncated_message_has_a_cut_finding_and_partial_values():
    message = read_truncated(LARGE_SYN, kept=272)
    assert finding_codes(message) == ["cut"]
    assert message.values()["type"] == "Syn"
    assert message.values()["digest"][0]["node_id"] == "n0000"
    assert json.loads(message.as_json())["type"] == "Syn"


def test_truncated_message_knows_its_length_on_the_wire():
    message = read_truncated(LARGE_SYN, kept=272)
    assert (len(message.data), message.wire_length) == (272, len(LARGE_SYN))
    assert json.loads(message.as_json())["wire_length"] == len(LARGE_SYN)
    assert repr(message).endswith(f" {len(LARGE_SYN)} bytes, frame 1, cut>")


def test_json_has_no_wire_length_if_the_number_of_missing_bytes_is_unknown():
    assert "wire_length" not in json.loads(captured(SYN[:10], cut=True).as_json())


@pytest.mark.parametrize("kept", [0, 2, 3, 4, 5, 30])
def test_bytes_missing_from_the_capture_are_not_an_error(kept):
    """The node received the whole message, so we can't say that it dropped it."""
    message = read_truncated(SYN, kept=kept)
    assert [(finding.code, finding.severity) for finding in message.findings] == [("cut", "warning")]
    assert (message.message, message.error) == (None, None)


def test_json_has_the_cut_finding_even_if_only_trailing_bytes_were_truncated():
    message = read_truncated(SYN + b"trailing", kept=len(SYN))
    assert message.message.cluster_id == "c"
    assert [finding["code"] for finding in json.loads(message.as_json())["findings"]] == ["cut"]


def test_error_before_the_truncation_is_still_reported():
    message = read_truncated(b"\x53\xb1" + SYN[2:], kept=12)
    assert finding_codes(message) == ["cut", "bad-magic"]
    assert repr(message).startswith("<CapturedMessage no message, ")
    assert repr(message).endswith("refused: bad-magic>")


def test_missing_bytes_inside_a_complete_delta_are_not_blamed_on_the_truncation():
    node_op_with_half_a_name = b"\0\x08\0node"
    ack = ACK_HEADER + stream_bytes(node_op_with_half_a_name)
    message = read_truncated(ack + b"trailing", kept=len(ack))
    assert finding_codes(message) == ["cut", "string-short"]


# --- too large for us ---


def test_message_over_the_decompression_limit_is_not_an_error():
    """The limit is our own. A node would accept the message."""
    node = NodeOp("n", 1, "10.0.0.1:7280", last_gc_version=0, from_version_excluded=0)
    keys = [KeyValueOp(key="k", value="v" * 60_000, version=version, status="Set") for version in (1, 2)]
    capture = pcap_bytes([udp_packet(encode(Ack(delta=(node, *keys))), "10.0.0.1", "10.0.0.2")])
    (message,) = read_messages(io.BytesIO(capture), limit=100_000)
    assert (message.message, message.error) == (None, None)
    assert finding_codes(message) == ["stream-limit"]
    assert "error" not in json.loads(message.as_json())
