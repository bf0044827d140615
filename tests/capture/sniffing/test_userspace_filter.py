# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``PortFilter``, which removes other programs' fragments and VLAN frames that the kernel had to let through.

Only the first fragment of a datagram has ports, so the filter has to remember its verdict for the others.
"""

import pytest
from scapy.layers.inet import IP, TCP, UDP, IPOption_Router_Alert
from scapy.layers.inet6 import IPv6, IPv6ExtHdrDestOpt, IPv6ExtHdrFragment, IPv6ExtHdrHopByHop, PadN
from scapy.layers.l2 import ARP, GRE, Dot1Q, Ether

from scapy_chitchat.capture import Frame
from scapy_chitchat.capture.files.frame import ETHERNET
from scapy_chitchat.capture.headers.tunnels import VXLAN_START
from scapy_chitchat.capture.sniffing import userspace_filter
from scapy_chitchat.capture.sniffing.userspace_filter import HOLD, PortFilter, SkippedFrame
from scapy_chitchat.net.packets import PROTOCOL_UDP

GOSSIP_PORT, OTHER_PORT = 7280, 5353
START = 1_800_000_000 * 10**9
ETHER = Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02")
VLAN = ETHER / Dot1Q(vlan=5)
IPV4 = IP(src="10.0.0.1", dst="10.0.0.2")
IPV6 = IPv6(src="fd00::1", dst="fd00::2")


def frame_of(packet, time=START):
    data = bytes(packet)
    return Frame(number=1, time=time, decimals=9, linktype=ETHERNET, data=data, length=len(data))


def udp_to(port):
    return UDP(sport=40000, dport=port) / bytes(16)


@pytest.fixture
def port_filter():
    return PortFilter([GOSSIP_PORT], tunnels=False)


def selected(port_filter, *frames):
    return [frame for frame in port_filter.select(frames) if isinstance(frame, Frame)]


# --- whole packets ---


@pytest.mark.parametrize(
    "headers",
    [
        pytest.param(ETHER / IPV4, id="IPv4"),
        pytest.param(VLAN / IPV4, id="VLAN"),
        pytest.param(VLAN / IP(src="10.0.0.1", dst="10.0.0.2", options=[IPOption_Router_Alert()]), id="IPv4 options"),
        pytest.param(ETHER / IPV6, id="IPv6"),
        pytest.param(
            ETHER / IPV6 / IPv6ExtHdrHopByHop() / IPv6ExtHdrDestOpt(options=[PadN(optdata=bytes(12))]),
            id="IPv6 extension headers",
        ),
    ],
)
def test_packet_is_selected_by_its_source_or_destination_port(port_filter, headers):
    incoming = frame_of(headers / udp_to(GOSSIP_PORT))
    outgoing = frame_of(headers / UDP(sport=GOSSIP_PORT, dport=40000))
    other = frame_of(headers / udp_to(OTHER_PORT))
    assert selected(port_filter, incoming, other, outgoing) == [incoming, outgoing]


@pytest.mark.parametrize("tunnels", [False, True])
@pytest.mark.parametrize("ports", [[GOSSIP_PORT], []], ids=["one port", "all UDP"])
@pytest.mark.parametrize("ip", [IPV4, IPV6], ids=["IPv4", "IPv6"])
def test_other_protocols_are_never_selected(ip, ports, tunnels):
    """On some links, the kernel passes all IP packets."""
    gossip = frame_of(ETHER / ip / udp_to(GOSSIP_PORT))
    tcp = frame_of(ETHER / ip / TCP(sport=GOSSIP_PORT, dport=GOSSIP_PORT))
    assert selected(PortFilter(ports, tunnels=tunnels), tcp, gossip) == [gossip]


def test_without_ports_a_fragment_does_not_wait_for_the_first_one():
    later = frame_of(ETHER / IP(src="10.0.0.1", dst="10.0.0.2", frag=8, proto=PROTOCOL_UDP) / bytes(16))
    assert selected(PortFilter([], tunnels=False), later) == [later]


def test_vlan_frame_is_not_mistaken_for_unfragmented_ipv4(port_filter):
    """The IP length of an offloaded packet is 0, and the tag moves it to where the fragment offset usually is."""
    frame = frame_of(VLAN / IP(src="10.0.0.1", dst="10.0.0.2", len=0) / udp_to(OTHER_PORT))
    assert selected(port_filter, frame) == []


@pytest.mark.parametrize(
    "packet",
    [
        pytest.param(VLAN / IPV4 / GRE(), id="GRE"),
        pytest.param(VLAN / IPV4 / udp_to(4789), id="VXLAN port"),
        pytest.param(VLAN / IPV4 / UDP(sport=40000, dport=5000) / (VXLAN_START + bytes(4)), id="VXLAN header"),
        pytest.param(VLAN / ARP(hwsrc=ETHER.src, psrc=IPV4.src), id="not IP"),
    ],
)
def test_possible_tunnel_is_only_selected_with_tunnels(packet):
    frame = frame_of(packet)
    assert selected(PortFilter([GOSSIP_PORT], tunnels=True), frame) == [frame]
    assert selected(PortFilter([GOSSIP_PORT], tunnels=False), frame) == []


def test_other_udp_is_not_selected_even_with_tunnels():
    assert selected(PortFilter([GOSSIP_PORT], tunnels=True), frame_of(VLAN / IPV4 / udp_to(OTHER_PORT))) == []


def test_corrupt_frame_is_passed_on_for_the_reader_to_count(port_filter):
    frame = frame_of(bytes(ETHER / IPV6 / udp_to(OTHER_PORT))[:18])
    assert selected(port_filter, frame) == [frame]


def test_unwanted_frame_is_replaced_by_its_time_and_none_is_passed_on(port_filter):
    unwanted = frame_of(ETHER / IPV6 / udp_to(OTHER_PORT))
    assert list(port_filter.select([unwanted, None])) == [SkippedFrame(START), None]


def test_unwanted_frame_without_a_time_is_replaced_by_none(port_filter):
    assert list(port_filter.select([frame_of(ETHER / IPV6 / udp_to(OTHER_PORT), time=0)])) == [None]


# --- fragments ---


class Ipv4Fragments:
    """Builds fragments. ``source`` and ``destination`` are the last numbers of the addresses."""

    def first(self, port, *, time=START, **packet):
        return frame_of(ETHER / self.headers(offset=0, **packet) / udp_to(port), time)

    def later(self, *, time=START, **packet):
        return frame_of(ETHER / self.headers(offset=3, **packet) / bytes(24), time)

    def headers(self, *, offset, ip_id=1, source=1, destination=2):
        addresses = {"src": f"10.0.0.{source}", "dst": f"10.0.0.{destination}"}
        return IP(**addresses, id=ip_id, proto=PROTOCOL_UDP, frag=offset, flags=0 if offset else "MF")


class Ipv6Fragments(Ipv4Fragments):
    def headers(self, *, offset, ip_id=1, source=1, destination=2):
        fragment_header = IPv6ExtHdrFragment(id=ip_id, nh=PROTOCOL_UDP, offset=offset, m=not offset)
        return IPv6(src=f"fd00::{source}", dst=f"fd00::{destination}") / fragment_header


@pytest.fixture(params=[Ipv4Fragments, Ipv6Fragments], ids=["IPv4", "IPv6"])
def fragments(request):
    return request.param()


def test_later_fragments_get_the_verdict_of_the_first(port_filter, fragments):
    gossip = [fragments.first(GOSSIP_PORT, ip_id=1), fragments.later(ip_id=1)]
    other = [fragments.first(OTHER_PORT, ip_id=2), fragments.later(ip_id=2)]
    assert selected(port_filter, gossip[0], other[0], gossip[1], other[1]) == gossip


@pytest.mark.parametrize("difference", [{"ip_id": 2}, {"source": 3}, {"destination": 3}], ids=str)
def test_verdict_does_not_apply_to_another_datagram(port_filter, fragments, difference):
    first = fragments.first(GOSSIP_PORT)
    assert selected(port_filter, first, fragments.later(**difference)) == [first]


def test_fragments_that_arrive_early_wait_for_their_own_first_fragment(port_filter, fragments):
    early_1, first_1 = fragments.later(ip_id=1), fragments.first(GOSSIP_PORT, ip_id=1)
    early_2, first_2 = fragments.later(ip_id=2), fragments.first(GOSSIP_PORT, ip_id=2)
    assert selected(port_filter, early_1, early_2, first_2, first_1) == [early_2, first_2, early_1, first_1]
    assert port_filter.overdue(START + 2 * HOLD) == []


def test_early_fragment_of_other_traffic_is_discarded(port_filter, fragments):
    assert selected(port_filter, fragments.later(), fragments.first(OTHER_PORT)) == []


def test_verdict_expires_after_hold(port_filter, fragments):
    first = fragments.first(GOSSIP_PORT)
    in_time, too_late = fragments.later(time=START + HOLD), fragments.later(time=START + HOLD + 1)
    assert selected(port_filter, first, in_time, too_late) == [first, in_time]


def test_orphan_fragment_between_gossiping_hosts_is_released_after_hold(port_filter, fragments):
    """It is probably part of a lost message, which the user should hear about."""
    orphan = fragments.later(ip_id=2)
    selected(port_filter, fragments.first(GOSSIP_PORT, ip_id=1), orphan)
    assert port_filter.overdue(START + HOLD) == []
    assert port_filter.overdue(START + HOLD + 1) == [orphan]


@pytest.mark.parametrize(
    "first_fragment",
    [{"port": OTHER_PORT}, {"port": GOSSIP_PORT, "source": 3}, {"port": GOSSIP_PORT, "destination": 3}],
    ids=["no gossip", "gossip from another host", "gossip to another host"],
)
def test_orphan_fragment_between_other_hosts_is_discarded(port_filter, fragments, first_fragment):
    selected(port_filter, fragments.first(**first_fragment), fragments.later(ip_id=2))
    assert port_filter.overdue(START + HOLD + 1) == []


def test_data_in_a_later_ipv6_fragment_is_not_parsed_as_headers(port_filter):
    destination_options = 60
    later = ETHER / IPV6 / IPv6ExtHdrFragment(id=1, nh=destination_options, offset=3) / (b"\0\xff" * 12)
    assert selected(port_filter, frame_of(later)) == []


# --- limits ---


def test_oldest_fragment_is_released_when_more_than_max_held_are_waiting(port_filter, fragments, monkeypatch):
    monkeypatch.setattr(userspace_filter, "MAX_HELD", 2)
    selected(port_filter, fragments.first(GOSSIP_PORT, ip_id=1))
    orphans = [fragments.later(ip_id=ip_id) for ip_id in (2, 3, 4)]
    assert selected(port_filter, *orphans) == orphans[:1]


def test_only_the_latest_max_known_verdicts_are_remembered(port_filter, fragments, monkeypatch):
    monkeypatch.setattr(userspace_filter, "MAX_KNOWN", 2)
    selected(port_filter, *(fragments.first(GOSSIP_PORT, ip_id=ip_id) for ip_id in (1, 2, 3)))
    later = [fragments.later(ip_id=ip_id) for ip_id in (1, 2, 3)]
    assert selected(port_filter, *later) == later[1:]


def test_only_the_first_max_known_pairs_of_gossiping_hosts_are_remembered(port_filter, fragments, monkeypatch):
    monkeypatch.setattr(userspace_filter, "MAX_KNOWN", 2)
    selected(port_filter, *(fragments.first(GOSSIP_PORT, source=source) for source in (3, 4, 5)))
    orphans = [fragments.later(ip_id=2, source=source) for source in (3, 4, 5)]
    selected(port_filter, *orphans)
    assert port_filter.overdue(START + HOLD + 1) == orphans[:2]
