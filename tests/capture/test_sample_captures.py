# SPDX-License-Identifier: GPL-2.0-or-later
"""Small captures of every kind of wrapping, format and damage, with what is right for each."""

from __future__ import annotations

from typing import NamedTuple

import pytest
from scapy.layers.inet import IP, UDP
from scapy.layers.inet6 import IPv6
from scapy.sendrecv import sniff

from scapy_chitchat import ChitchatSession, read_messages
from scapy_chitchat.capture import CaptureError, CaptureFile, Counters, DatagramReader, notes
from scapy_chitchat.integration.captures import CaptureSocket
from scapy_chitchat.net.addresses import join_address
from tests.support.captures import UNUSUAL_CAPTURES

PODS, PODS_6 = ("10.244.1.5:7280", "10.244.2.7:7280"), ("[fd00::1]:7280", "[fd00::2]:7280")
TUNNEL_ENDS = "192.168.1.10 > 192.168.1.11"


class Expected(NamedTuple):
    """What a capture holds."""

    messages: int
    ends: tuple[str, str] = PODS
    tunnel: tuple[str, ...] = ()


EXPECTED = {
    "6in4.pcap": Expected(4, PODS_6, (f"6in4 {TUNNEL_ENDS}",)),
    "erspan2.pcap": Expected(4, PODS, (f"erspan 1 {TUNNEL_ENDS}",)),
    "f6-dst-after-frag.pcap": Expected(1, PODS_6),
    "geneve6081-opts.pcap": Expected(4, PODS, (f"geneve 42 {TUNNEL_ENDS}",)),
    "gre-ip.pcap": Expected(4, PODS, (f"gre {TUNNEL_ENDS}",)),
    "ipip-calico.pcap": Expected(4, PODS, (f"ipip {TUNNEL_ENDS}",)),
    "llc-snap.pcap": Expected(4),
    "lt0-null6-fam23.pcap": Expected(4, PODS_6),
    "lt1-fcsbits.pcap": Expected(4),
    "lt239-nflog.pcap": Expected(4),
    "lt258-pktap.pcap": Expected(4),
    "mpls1.pcap": Expected(4, PODS, ("mpls 100",)),
    "pppoe.pcap": Expected(4, PODS, ("pppoe 7",)),
    "vlan.pcap": Expected(4),
    "vxlan4789-aws-calico.pcap": Expected(4, PODS, (f"vxlan 42 {TUNNEL_ENDS}",)),
    "vxlan4789-inner6.pcap": Expected(4, PODS_6, (f"vxlan 42 {TUNNEL_ENDS}",)),
    "lt1-eth4.pcap.lz4": Expected(4),
    "lt1-eth4.pcap.zst": Expected(4),
    "gzip-in-gzip.pcap.gz.gz": Expected(4),
    "pc-modified.pcap": Expected(4),
    "ng-2if-oneunreadable.pcapng": Expected(2),
    "ng-2sect-le-be.pcapng": Expected(4),
    "ng-2sect-lt.pcapng": Expected(4),
    "ng-spb.pcapng": Expected(4),
    "ng-tsoffset.pcapng": Expected(4),
    "port-filtered-first-fragments.pcap": Expected(4),
}


@pytest.mark.parametrize("name", EXPECTED)
def test_read_messages_reports_the_inner_addresses_and_the_tunnel(name: str) -> None:
    right = EXPECTED[name]
    found = list(read_messages(UNUSUAL_CAPTURES / name))
    assert [(each.source, each.destination) for each in found] == [right.ends] * right.messages
    assert {each.tunnel for each in found} == {right.tunnel}
    assert all((b'"tunnel":[' in each.as_json()) == bool(right.tunnel) for each in found)


@pytest.mark.parametrize("name", EXPECTED)
def test_chitchat_session_reports_the_inner_addresses(name: str) -> None:
    right = EXPECTED[name]
    packets = sniff(opened_socket=CaptureSocket(UNUSUAL_CAPTURES / name), session=ChitchatSession, quiet=True)
    found = []
    for each in packets:
        ip = each.getlayer(IP) or each.getlayer(IPv6)
        assert ip is not None
        found.append((join_address(ip.src, each[UDP].sport), join_address(ip.dst, each[UDP].dport)))
    assert found == [right.ends] * right.messages


READABLE_BY_SCAPY = [
    name for name, right in EXPECTED.items() if (right.tunnel or name.startswith("lt")) and name.endswith(".pcap")
]
"""Scapy's own reader unpacks gzip alone."""


@pytest.mark.parametrize("name", READABLE_BY_SCAPY)
def test_chitchat_session_finds_the_messages_with_scapys_own_reader(name: str) -> None:
    packets = sniff(offline=str(UNUSUAL_CAPTURES / name), session=ChitchatSession, quiet=True)
    assert len(packets) == EXPECTED[name].messages


def test_only_tunnelled_messages_in_a_mixed_capture_have_a_tunnel() -> None:
    found = [each.tunnel for each in read_messages(UNUSUAL_CAPTURES / "mixed-plain-and-vxlan.pcap")]
    assert sorted(map(len, found)) == [0] * 4 + [1] * 4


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
def test_datagram_network_names_the_vlan_or_vxlan(name: str, networks: set[str]) -> None:
    assert {each.datagram.network for each in read_messages(UNUSUAL_CAPTURES / name)} == networks


def test_datagram_capture_is_the_index_of_its_file() -> None:
    files = [
        UNUSUAL_CAPTURES / "lt1-fcsbits.pcap",
        UNUSUAL_CAPTURES / "ng-2sect-lt.pcapng",
        UNUSUAL_CAPTURES / "vlan.pcap",
    ]
    for as_given in (False, True):
        found = [each.datagram for each in read_messages(files, as_given=as_given)]
        assert sorted(each.capture for each in found) == [0] * 4 + [1] * 4 + [2] * 4
        assert {each.network for each in found if each.capture == 2} == {"vlan 100"}
    with CaptureFile(files[0]) as frames:
        read = [DatagramReader().read(frame._replace(interface=3)) for frame in frames]
    assert [each and each.interface for each in read] == [3] * 4


@pytest.mark.parametrize(
    ("name", "first", "apart"),
    [
        ("ng-2sect-le-be.pcapng", "1795501249.123456", 0),
        ("ng-tsoffset.pcapng", "1795504849.123456", 0.001),
        ("sec-us-ns.pcapng", "1795501496.380000", 0.000001),
    ],
)
def test_pcapng_times_use_the_resolution_and_offset_of_their_interface(name: str, first: str, apart: float) -> None:
    times = [each.time for each in read_messages(UNUSUAL_CAPTURES / name)]
    assert str(times[0]) == first
    assert float(times[1] - times[0]) == pytest.approx(apart)
    assert len({int(time) for time in times}) == 1


@pytest.mark.parametrize(
    ("name", "before", "said"),
    [
        ("ng-badif.pcapng", 1, "a packet from undeclared interface 5 after frame 1"),
        ("ng-huge-block.pcapng", 1, "is damaged after frame 1"),
        ("gzip-memory.cap", 0, "interface 99"),
        ("replay-short-frame.cap", 0, "is cut off after frame 15"),
    ],
)
def test_damaged_file_yields_its_good_messages_and_then_a_one_line_error(name: str, before: int, said: str) -> None:
    messages = read_messages(UNUSUAL_CAPTURES / name)
    found = [next(messages) for _ in range(before)]
    with pytest.raises(CaptureError, match=said) as raised:
        next(messages)
    assert len(found) == before
    assert "\n" not in str(raised.value)


def notes_for(name: str) -> str:
    counters = Counters()
    for _ in read_messages(UNUSUAL_CAPTURES / name, counters=counters):
        pass
    return "\n".join(notes(counters))


def test_first_fragments_alone_give_a_note_about_the_port_filter() -> None:
    assert notes_for("vlan.pcap") == ""
    assert notes_for("ng-2if-oneunreadable.pcapng") == "1 frame skipped: the headers are truncated or corrupt"
    first_only = notes_for("port-filtered-first-fragments.pcap")
    assert first_only.startswith("2 datagrams whose later fragments are not in the capture")
    assert "or (ip[6:2] & 0x1fff != 0)" in first_only


def test_thousands_of_fragments_in_the_worst_order_are_reassembled() -> None:
    counters = Counters()
    assert list(read_messages(UNUSUAL_CAPTURES / "dos-fragments.pcap.gz", counters=counters)) == []
    assert (counters.fragments, counters.reassembled, counters.incomplete) == (8189, 1, 0)


def test_port_filter_is_not_blamed_if_other_datagrams_were_reassembled() -> None:
    (note,) = notes(Counters(incomplete=2, first_only=2, reassembled=1))
    assert note.endswith("check whether the network drops fragments")
