# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``PacketSocket``, the Linux capture backend, on a real kernel."""

import subprocess
import time
from contextlib import ExitStack, closing
from itertools import takewhile

import pytest
from scapy.layers.inet import UDP
from scapy.layers.l2 import Dot1AD, Dot1Q

from scapy_chitchat.capture import CaptureError, Counters
from scapy_chitchat.capture.files.frame import ETHERNET
from scapy_chitchat.capture.settings import ReadingSettings
from scapy_chitchat.capture.sniffing import packet_socket
from scapy_chitchat.capture.sniffing.packet_socket import PacketSocket
from scapy_chitchat.capture.writing import direction_option, name_option
from scapy_chitchat.net.interfaces import BARE_HARDWARE
from tests.support.lab import ETHER_TO_HOST, IPV4_TO_HOST
from tests.support.packets import SYN, syn_bytes

LINUX_COOKED = 113


@pytest.fixture
def open_socket():
    """A function that opens a PacketSocket, and closes it after the test."""
    with ExitStack() as stack:
        yield lambda *arguments, **options: stack.enter_context(closing(PacketSocket(*arguments, **options)))


def waiting_frames(capture):
    """Return the frames that have been captured so far. The socket yields None when there are no more."""
    return list(takewhile(bool, capture))


def waiting_messages(capture):
    return list(ReadingSettings().messages(waiting_frames(capture), Counters(), keep_frames=True))


@pytest.mark.usefixtures("private_network")
class TestOnLoopback:
    def test_unknown_interface_raises_an_error_that_lists_the_others(self):
        with pytest.raises(CaptureError, match=r"^nothing0: no such interface; choose from .*lo, .*or any for all$"):
            PacketSocket(["nothing0"])

    @pytest.mark.parametrize(("interface", "linktype"), [("lo", ETHERNET), ("any", LINUX_COOKED)])
    def test_datagram_on_loopback_is_captured_once(self, open_socket, udp_receiver, interface, linktype):
        capture = open_socket([interface], [udp_receiver.port])
        udp_receiver.send(SYN)
        udp_receiver.receive()
        (message,) = waiting_messages(capture)
        assert (message.data, message.destination) == (SYN, udp_receiver.endpoint)
        assert capture.linktype == linktype

    def test_frame_has_its_number_length_and_time(self, open_socket, udp_receiver):
        capture = open_socket(["lo"], [udp_receiver.port])
        start = time.time_ns()
        udp_receiver.send(SYN)
        udp_receiver.receive()
        (frame,) = waiting_frames(capture)
        assert (frame.number, frame.length) == (1, len(frame.data))
        assert start <= frame.nanoseconds <= time.time_ns()

    def test_interface_without_ethernet_headers_is_captured_as_linux_cooked(self, open_socket, monkeypatch):
        monkeypatch.setattr(packet_socket, "hardware", lambda name: BARE_HARDWARE[0])
        assert open_socket(["lo"]).linktype == LINUX_COOKED

    def test_burst_of_10000_messages_fits_in_the_buffer(self, open_socket, udp_receiver):
        capture = open_socket(["lo"], [udp_receiver.port])
        udp_receiver.send(*[SYN] * 10_000)
        assert capture.dropped() == 0

    def test_dropped_counts_the_frames_that_did_not_fit_in_the_buffer(self, open_socket, udp_receiver, monkeypatch):
        monkeypatch.setattr(packet_socket, "RECEIVE_BUFFER", 10_000)
        capture = open_socket(["lo"], [udp_receiver.port])
        for _ in range(100):
            udp_receiver.send(SYN)
            udp_receiver.receive()
        captured = len(waiting_frames(capture))
        assert 0 < captured < 100
        assert capture.dropped() == 100 - captured
        capture.close()
        assert capture.dropped() == 100 - captured

    def test_link_that_goes_down_is_reported_once_and_does_not_end_the_capture(self, open_socket):
        capture = open_socket(["lo"])
        subprocess.run(["ip", "link", "set", "lo", "down"], check=True)
        assert waiting_frames(capture) == []
        assert capture.take_link_down()
        assert not capture.take_link_down()

    def test_other_socket_error_raises_capture_error(self, open_socket):
        capture = open_socket(["lo"])
        capture.close()
        with pytest.raises(CaptureError, match=r"^lo: Bad file descriptor$"):
            waiting_frames(capture)


@pytest.mark.parametrize(
    ("interfaces", "expected"),
    [(["e2"], ["on e2"]), (["e2", "lo"], ["on e2"]), (["e1", "e2"], ["on e1", "on e2"]), (["any"], ["on e1", "on e2"])],
    ids=str,
)
def test_only_the_given_interfaces_are_captured(lab, open_socket, interfaces, expected):
    with lab.on_host():
        capture = open_socket(interfaces, [7280])
    lab.send(syn_bytes("on e1"), link=1)
    lab.send(syn_bytes("on e2"), link=2)
    assert [captured.message.cluster_id for captured in waiting_messages(capture)] == expected
    assert capture.linktype == (LINUX_COOKED if interfaces == ["any"] else ETHERNET)


def test_frame_has_the_name_of_its_interface_and_its_direction(lab, open_socket):
    with lab.on_host():
        capture = open_socket(["e1", "e2"], [7280])
    lab.send(SYN, link=2)
    lab.send(SYN, link=1, outgoing=True)
    incoming, outgoing = (message.datagram.frames[0] for message in waiting_messages(capture))
    assert (incoming.interface, incoming.remarks.interface) == (1, name_option("e2"))
    assert (outgoing.interface, outgoing.remarks.interface) == (0, name_option("e1"))
    assert incoming.remarks.packet == direction_option(outgoing=False)
    assert outgoing.remarks.packet == direction_option(outgoing=True)


@pytest.mark.parametrize("interface", ["e1", "any"])
def test_vlan_tag_that_the_kernel_removed_is_put_back(lab, open_socket, interface):
    with lab.on_host():
        capture = open_socket([interface], [7280])
    gossip = IPV4_TO_HOST / UDP(sport=7280, dport=7280) / SYN
    lab.send_frames(ETHER_TO_HOST / Dot1Q(vlan=5) / gossip, ETHER_TO_HOST / Dot1AD(vlan=6) / Dot1Q(vlan=7) / gossip)
    assert [message.datagram.network for message in waiting_messages(capture)] == ["vlan 5", "vlan 6, vlan 7"]
