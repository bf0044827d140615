# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads the small captures in tests/capture/faults, which have unusual tunnels, link types, formats and damage."""

from typing import NamedTuple

import pytest
from scapy.layers.inet import IP, UDP
from scapy.layers.inet6 import IPv6
from scapy.sendrecv import sniff

from scapy_chitchat import ChitchatSession, read_messages
from scapy_chitchat.capture import CaptureError, Counters, notes
from scapy_chitchat.integration.captures import CaptureSocket
from scapy_chitchat.net.addresses import join_address
from tests.support.captures import UNUSUAL_CAPTURES, unusual_capture

IPV4_PODS = ("10.244.1.5:7280", "10.244.2.7:7280")
IPV6_PODS = ("[fd00::1]:7280", "[fd00::2]:7280")
TUNNEL_ENDS = "192.168.1.10 > 192.168.1.11"


class Expected(NamedTuple):
    messages: int = 4
    addresses: tuple[str, str] = IPV4_PODS
    """The source and destination of every message."""
    tunnel: str = ""


TUNNELS = {
    "6in4.pcap": Expected(addresses=IPV6_PODS, tunnel=f"6in4 {TUNNEL_ENDS}"),
    "erspan2.pcap": Expected(tunnel=f"erspan 1 {TUNNEL_ENDS}"),
    "geneve6081-opts.pcap": Expected(tunnel=f"geneve 42 {TUNNEL_ENDS}"),
    "gre-ip.pcap": Expected(tunnel=f"gre {TUNNEL_ENDS}"),
    "ipip-calico.pcap": Expected(tunnel=f"ipip {TUNNEL_ENDS}"),
    "mpls1.pcap": Expected(tunnel="mpls 100"),
    "pppoe.pcap": Expected(tunnel="pppoe 7"),
    "vxlan4789-aws-calico.pcap": Expected(tunnel=f"vxlan 42 {TUNNEL_ENDS}"),
    "vxlan4789-inner6.pcap": Expected(addresses=IPV6_PODS, tunnel=f"vxlan 42 {TUNNEL_ENDS}"),
}
LINK_TYPES = {
    "lt0-null6-fam23.pcap": Expected(addresses=IPV6_PODS),
    "lt1-fcsbits.pcap": Expected(),
    "lt239-nflog.pcap": Expected(),
    "lt258-pktap.pcap": Expected(),
}
OTHER_HEADERS = {
    "f6-dst-after-frag.pcap": Expected(messages=1, addresses=IPV6_PODS),
    "llc-snap.pcap": Expected(),
    "port-filtered-first-fragments.pcap": Expected(),
    "vlan.pcap": Expected(),
}
FILE_FORMATS = {
    "gzip-in-gzip.pcap.gz.gz": Expected(),
    "lt1-eth4.pcap.lz4": Expected(),
    "lt1-eth4.pcap.zst": Expected(),
    "ng-2if-oneunreadable.pcapng": Expected(messages=2),
    "ng-2sect-le-be.pcapng": Expected(),
    "ng-2sect-lt.pcapng": Expected(),
    "ng-spb.pcapng": Expected(),
    "ng-tsoffset.pcapng": Expected(),
    "pc-modified.pcap": Expected(),
}
EXPECTED = TUNNELS | LINK_TYPES | OTHER_HEADERS | FILE_FORMATS


# --- messages and their addresses ---


@pytest.mark.parametrize("name", EXPECTED)
def test_read_messages_reports_the_inner_addresses_and_the_tunnel(name):
    expected = EXPECTED[name]
    messages = list(read_messages(unusual_capture(name)))
    assert [(message.source, message.destination) for message in messages] == [expected.addresses] * expected.messages
    for message in messages:
        if expected.tunnel:
            assert message.tunnel == (expected.tunnel,)
            assert f'"tunnel":["{expected.tunnel}"]'.encode() in message.as_json()
        else:
            assert message.tunnel == ()
            assert b'"tunnel"' not in message.as_json()


@pytest.mark.parametrize("name", EXPECTED)
def test_chitchat_session_reports_the_inner_addresses(name):
    def addresses(packet):
        ip = packet.getlayer(IP) or packet[IPv6]
        return join_address(ip.src, packet[UDP].sport), join_address(ip.dst, packet[UDP].dport)

    expected = EXPECTED[name]
    packets = sniff(opened_socket=CaptureSocket(unusual_capture(name)), session=ChitchatSession, quiet=True)
    assert [addresses(packet) for packet in packets] == [expected.addresses] * expected.messages


@pytest.mark.parametrize("name", TUNNELS | LINK_TYPES)
def test_chitchat_session_finds_the_messages_with_scapys_own_reader(name):
    packets = sniff(offline=str(unusual_capture(name)), session=ChitchatSession, quiet=True)
    assert len(packets) == EXPECTED[name].messages


def test_only_tunnelled_messages_in_a_mixed_capture_have_a_tunnel():
    tunnels = [message.tunnel for message in read_messages(UNUSUAL_CAPTURES / "mixed-plain-and-vxlan.pcap")]
    assert sorted(tunnels) == [()] * 4 + [(f"vxlan 42 {TUNNEL_ENDS}",)] * 4


@pytest.mark.parametrize(
    ("name", "networks"),
    [
        ("vlan.pcap", {"vlan 100"}),
        ("vxlan4789-aws-calico.pcap", {"vxlan 42"}),
        ("mixed-plain-and-vxlan.pcap", {"", "vxlan 42"}),
        ("ipip-calico.pcap", {""}),
        ("mpls1.pcap", {""}),
    ],
)
def test_datagram_network_names_the_vlan_or_vxlan(name, networks):
    assert {message.datagram.network for message in read_messages(unusual_capture(name))} == networks


@pytest.mark.parametrize("as_given", [False, True])
def test_datagram_capture_is_the_index_of_its_file(as_given):
    paths = [unusual_capture(name) for name in ("lt1-fcsbits.pcap", "ng-2sect-lt.pcapng", "vlan.pcap")]
    datagrams = [message.datagram for message in read_messages(paths, as_given=as_given)]
    origins = sorted((datagram.capture, datagram.network) for datagram in datagrams)
    assert origins == [(0, "")] * 4 + [(1, "")] * 4 + [(2, "vlan 100")] * 4


@pytest.mark.parametrize(
    ("name", "first_time", "gap"),
    [
        ("ng-2sect-le-be.pcapng", "1795501249.123456", 0),
        ("ng-tsoffset.pcapng", "1795504849.123456", 0.001),
        ("sec-us-ns.pcapng", "1795501496.380000", 0.000001),
    ],
)
def test_pcapng_times_use_the_resolution_and_offset_of_their_interface(name, first_time, gap):
    times = [message.time for message in read_messages(unusual_capture(name))]
    assert str(times[0]) == first_time
    assert float(times[1] - times[0]) == pytest.approx(gap)
    assert {int(time) for time in times} == {int(times[0])}  # the wrong unit would be off by far more than a second


# --- damage and losses ---


@pytest.mark.parametrize(
    ("name", "good_messages", "error"),
    [
        ("ng-badif.pcapng", 1, "a packet from undeclared interface 5 after frame 1"),
        ("ng-huge-block.pcapng", 1, "is damaged after frame 1"),
        ("gzip-memory.cap", 0, "interface 99"),
        ("replay-short-frame.cap", 0, "is cut off after frame 15"),
    ],
)
def test_damaged_file_yields_its_good_messages_and_then_a_one_line_error(name, good_messages, error):
    messages = read_messages(unusual_capture(name))
    for _ in range(good_messages):
        next(messages)
    with pytest.raises(CaptureError, match=error) as raised:
        next(messages)
    assert "\n" not in str(raised.value)


def notes_for(name):
    counters = Counters()
    list(read_messages(unusual_capture(name), counters=counters))
    return list(notes(counters))


def test_intact_capture_gives_no_notes():
    assert notes_for("vlan.pcap") == []


def test_unreadable_frame_gives_a_note():
    assert notes_for("ng-2if-oneunreadable.pcapng") == ["1 frame skipped: the headers are truncated or corrupt"]


def test_first_fragments_alone_give_a_note_about_the_port_filter():
    (note,) = notes_for("port-filtered-first-fragments.pcap")
    assert note.startswith("2 datagrams whose later fragments are not in the capture")
    assert "or (ip[6:2] & 0x1fff != 0)" in note


def test_thousands_of_fragments_in_the_worst_order_are_reassembled():
    counters = Counters()
    messages = list(read_messages(UNUSUAL_CAPTURES / "dos-fragments.pcap.gz", counters=counters))
    assert messages == []  # the datagram isn't gossip
    assert (counters.fragments, counters.reassembled, counters.incomplete) == (8189, 1, 0)
