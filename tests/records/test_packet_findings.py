# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests what ``findings()`` learns from a Scapy packet, beyond the bytes of its message.

tests/wire/edits/test_frame_lengths.py tries the stale lengths with more kinds of headers.
"""

import pytest
from scapy.layers.inet import IP, UDP
from scapy.packet import Padding, Raw

from scapy_chitchat import Chitchat, ChitchatSyn, decode, encode, findings
from scapy_chitchat.records.classes import BadCluster, Syn
from tests.records.samples import digest, finding_codes

HEADERS_SIZE = 28  # IP and UDP


def ip_bytes(message):
    return bytes(IP(src="127.0.0.1", dst="127.0.0.1") / UDP(sport=7281, dport=7280) / message)


@pytest.fixture
def syn():
    return encode(Syn(cluster_id="prod", digest=digest("a")))


@pytest.mark.parametrize("layer", [IP, Chitchat, ChitchatSyn])
def test_findings_accepts_any_layer_of_a_packet(layer):
    packet = IP(ip_bytes(Chitchat() / ChitchatSyn(cluster_id=b"\xff")))
    assert finding_codes(packet[layer]) == ["bad-utf8"]


def test_findings_checks_the_udp_payload_if_there_is_no_chitchat_layer():
    assert finding_codes(IP() / UDP() / Raw(b"not gossip")) == ["bad-magic"]


def test_frame_padding_is_not_reported_as_trailing_bytes():
    packet = IP(ip_bytes(encode(BadCluster())) + bytes(14))
    assert Padding in packet
    assert finding_codes(packet) == []
    assert decode(packet) == BadCluster()


# --- truncated captures ---


@pytest.mark.parametrize("captured_size", [3, 10], ids=["in the header", "in the body"])
def test_truncated_capture_has_cut_as_its_only_finding(syn, captured_size):
    packet = IP(ip_bytes(syn)[: HEADERS_SIZE + captured_size])
    (result,) = findings(packet[Chitchat])
    assert (result.code, result.offset) == ("cut", captured_size)


def test_message_that_was_sent_truncated_is_an_error_rather_than_cut(syn):
    assert finding_codes(IP(ip_bytes(syn[:-1]))) == ["string-short"]


def test_capture_that_only_misses_trailing_bytes_is_not_cut(syn):
    assert finding_codes(IP(ip_bytes(syn + b"trailing")[:-3])) == ["trailing-bytes"]


# --- IP and UDP lengths that are stale, because the whole payload was replaced ---


def with_other_cluster(syn, cluster_id):
    packet = IP(ip_bytes(syn))
    message = Chitchat(syn)
    message.cluster_id = cluster_id
    packet[UDP].remove_payload()
    return packet / message


def test_stale_length_reports_the_error_that_the_receiver_would_see(syn):
    (result,) = findings(with_other_cluster(syn, "longer"))
    assert result.code == "string-short"
    assert "UDP.len" in result.detail


def test_stale_length_that_is_too_large_is_reported_as_cut(syn):
    assert finding_codes(with_other_cluster(syn, "qa")) == ["cut"]


def test_stale_length_that_only_drops_trailing_bytes_is_not_an_error(syn):
    packet = IP(ip_bytes(syn))
    packet[UDP].remove_payload()
    assert finding_codes(packet / Chitchat(syn + b"trailing")) == ["trailing-bytes"]
