# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that the dissector doesn't blame a node for bytes that the capture is missing.

Such a message gets the finding "cut". Snap lengths, IP fragments and ICMP errors can all hide the end of a message.
"""

import pytest
from scapy.layers.inet import ICMP, IP, UDP, fragment
from scapy.packet import Raw
from scapy.utils import wrpcap

from scapy_chitchat import Chitchat, ChitchatAck, ChitchatSyn, ChitchatSynAck, NodeDigest
from tests.support.capture_files import RAW_IP, pcap_header, pcap_record, udp_packet, write_datagrams
from tests.support.captures import STORY_PCAP
from tests.support.dissecting import PROD_SYN, field_values, info_column, write_excerpt
from tests.support.tsharks import DISSECT_ALL_DATAGRAMS, every_dissector


def syn_packet(node_count):
    digest = [NodeDigest(node_id=f"node-{index:02d}") for index in range(node_count)]
    headers = IP(src="10.0.0.1", dst="10.0.0.2") / UDP(sport=7280, dport=7280)
    return IP(bytes(headers / Chitchat() / ChitchatSyn(digest=digest, cluster_id="prod")))


@every_dissector
def test_message_truncated_at_any_byte_only_gets_the_cut_finding(tshark, tmp_path):
    records = []
    for message in (PROD_SYN, bytes(Chitchat() / ChitchatAck())):
        packet = udp_packet(message, "10.0.0.1", "10.0.0.2")
        records += [pcap_record(packet[:-missing], original_length=len(packet)) for missing in range(1, len(message))]
    capture = tmp_path / "truncated.pcap"
    capture.write_bytes(pcap_header() + b"".join(records))

    rows = field_values(tshark, capture, "chitchat.finding", "_ws.lua.error", options=DISSECT_ALL_DATAGRAMS)

    assert rows == [("cut", "")] * len(records)


@every_dissector
def test_info_gives_no_node_count_for_a_truncated_digest(sharkd, tmp_path):
    messages = [bytes(Chitchat(version=1) / ChitchatSynAck(digest=[NodeDigest()])), PROD_SYN]
    capture = write_datagrams(tmp_path / "truncated.pcap", messages, truncate_by=12)
    assert sharkd.info(capture) == ["[cut] SynAck V1", "[cut] Syn V0"]


@every_dissector
def test_message_quoted_in_an_icmp_error_gets_no_finding(sharkd, tmp_path):
    syn = syn_packet(node_count=20)
    quoted = bytes(syn)[:548]  # as much as Linux quotes
    port_unreachable = IP(src="10.0.0.2", dst="10.0.0.1") / ICMP(type=3, code=3) / Raw(quoted)
    capture = tmp_path / "icmp.pcap"
    wrpcap(str(capture), [syn, port_unreachable], linktype=RAW_IP)

    assert sharkd.columns(capture, "chitchat.type", "chitchat.finding", "_ws.lua.error") == [("Syn", "", "")] * 2


@pytest.fixture
def fragmented_syn(tmp_path):
    """A capture of one Syn in three IP fragments."""
    capture = tmp_path / "fragments.pcap"
    wrpcap(str(capture), fragment(syn_packet(node_count=80), 1400), linktype=RAW_IP)
    return capture


@every_dissector
def test_first_fragment_is_cut_when_reassembly_is_off(tshark, fragmented_syn):
    fields = ("chitchat.finding", "chitchat.finding.severity", info_column(tshark))
    first, _, last = field_values(tshark, fragmented_syn, *fields, options=("-o", "ip.defragment:FALSE"))
    assert first[:2] == ("cut", "Warning")
    assert first[2].startswith("[cut] Syn V0, at least ")
    assert last[:2] == ("", "")


@every_dissector
def test_reassembled_message_has_no_expert_items(sharkd, fragmented_syn):
    assert sharkd.columns(fragmented_syn, "chitchat.type", "_ws.expert.severity")[-1] == ("Syn", "")


@pytest.mark.long
@every_dissector
def test_snap_length_of_200_keeps_node_names_and_response_links(sharkd, tmp_path):
    def count_unanswered_syns(capture):
        rows = sharkd.columns(capture, "chitchat.type", "chitchat.no_response", "chitchat.not_yet_seen")
        return sum(1 for kind, no_response, not_yet_seen in rows if kind == "Syn" and (no_response or not_yet_seen))

    truncated = write_excerpt(tmp_path / "truncated.pcapng", STORY_PCAP, snap_length=200)

    assert count_unanswered_syns(STORY_PCAP) == 73
    assert 70 <= count_unanswered_syns(truncated) <= 73
    rows = sharkd.columns(truncated, "chitchat.cut", "chitchat.src_node", "chitchat.response_to")
    assert sum(1 for is_cut, sender, request in rows if is_cut and sender and request) > 1000
