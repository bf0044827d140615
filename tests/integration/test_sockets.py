# SPDX-License-Identifier: GPL-2.0-or-later
"""How a session reads each kind of socket, and what it warns of. The sockets are mocks, so this needs no root."""

import socket
import sys
from ctypes import Structure, c_uint
from unittest.mock import Mock

import pytest
from scapy.layers.inet import IP, UDP, fragment
from scapy.layers.inet6 import IPv6
from scapy.layers.l2 import Ether
from scapy.packet import Raw
from scapy.sendrecv import sniff
from scapy.supersocket import SuperSocket
from scapy.utils import wrpcap

from scapy_chitchat import Chitchat, ChitchatSession, ChitchatSyn
from scapy_chitchat.integration import buffers, session
from scapy_chitchat.integration.captures import CaptureSocket
from scapy_chitchat.integration.session import BytesSession
from scapy_chitchat.net.interfaces import ETHERNET_HARDWARE, LOOPBACK_HARDWARE
from tests.support.captures import THREE_NODES_PCAP

AF_PACKET = 17
ETHER = Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02")
SYN, LARGEST = (bytes(Chitchat() / ChitchatSyn(cluster_id="c" * size)) for size in (100, 65_499))


def in_ip(data=SYN, **fields):
    return IP(src="127.0.0.1", dst="127.0.0.1", **fields) / UDP(sport=7280, dport=7280) / data


class MockSocket(SuperSocket):
    """Returns one frame again and again, and like a real socket no more bytes than are asked for."""

    closed = True

    def __init__(self, frame=None, family=AF_PACKET, hardware=ETHERNET_HARDWARE):
        self.ins = Mock(socket.socket, family=family, getsockname=lambda: ("mock", 0, 0, hardware))
        self.outs, self.layer, self.frame = None, Ether, frame or bytes(ETHER / in_ip())

    def recv_raw(self, x=65_535):
        return self.layer, self.frame[:x], 5.0


@pytest.fixture(autouse=True)
def kernel(monkeypatch):
    kernel = Mock(libpcap_drops=lambda _: 0, drops_while_opening=lambda _: 3, drops=lambda _: 3)
    monkeypatch.setattr(socket, "AF_PACKET", AF_PACKET, raising=False)
    monkeypatch.setattr(session, "buffers", kernel)
    return kernel


@pytest.fixture
def warned(monkeypatch):
    lines = []
    monkeypatch.setattr(session, "log_runtime", Mock(warning=lines.append))
    return lines


@pytest.mark.parametrize("kind", [ChitchatSession, BytesSession])
def test_largest_message_is_read_in_full_from_an_interface_and_a_file(kind, warned, tmp_path):
    frame, path = ETHER / in_ip(LARGEST), str(tmp_path / "a.pcap")
    wrpcap(path, frame, snaplen=2**17)
    packets = [*kind().recv(MockSocket(bytes(frame))), *sniff(offline=path, session=kind)]
    assert [len(packet[UDP].payload) for packet in packets] == [len(LARGEST)] * 2
    assert (packets[0].time, warned) == (5, [])


@pytest.mark.parametrize(("family", "warnings"), [(AF_PACKET, 1), (socket.AF_INET, 0)])
def test_truncated_message_causes_a_warning_only_on_a_packet_socket(warned, family, warnings):
    assert list(ChitchatSession().recv(MockSocket(bytes(ETHER / in_ip())[:-5], family)))
    assert ["got a truncated message" in line for line in warned] == [True] * warnings


@pytest.mark.parametrize("kind", [ChitchatSession, BytesSession])
@pytest.mark.parametrize(("data", "warnings"), [(LARGEST, 1), (SYN, 0)], ids=["largest", "small"])
def test_message_truncated_by_libpcap_causes_one_warning(kind, data, warnings, warned):
    reader, sock = kind(), MockSocket(bytes(ETHER / in_ip(data))[:65_535])
    sock.ins, sock.pcap_fd = None, Mock()
    assert len([*reader.recv(sock), *reader.recv(sock)]) == 2
    assert ["libpcap truncate" in line for line in warned] == [True] * warnings


@pytest.mark.parametrize("kind", [ChitchatSession, BytesSession])
@pytest.mark.parametrize("nothing", [{"layer": None}, {"frame": b""}])
def test_recv_yields_nothing_if_the_socket_has_no_frame(kind, nothing):
    reader, sock = kind(), MockSocket()
    vars(sock).update(nothing)
    assert (list(reader.recv(sock)), reader.counters.frames) == ([], 0)


@pytest.mark.parametrize(("counter", "who"), [("drops", "the kernel"), ("libpcap_drops", "libpcap")])
def test_drops_cause_one_warning_and_none_about_missing_fragments(kernel, warned, counter, who):
    reader, sock = ChitchatSession(), MockSocket(bytes(ETHER / fragment(in_ip(), 64)[0]))
    list(reader.recv(sock))
    assert not warned
    setattr(kernel, counter, lambda _: 4)
    for _ in range(2):
        list(reader.recv(sock))
    reader.process(in_ip())
    assert [f"{who} dropped" in line for line in warned] == [True]
    assert kernel.enlarge.call_count == 1


def test_no_port_filter_warning_once_a_datagram_has_been_reassembled(warned):
    packets = [*fragment(in_ip(id=1), 64), fragment(in_ip(id=2), 64)[0]]
    assert (len(sniff(offline=packets, session=ChitchatSession)), warned) == (1, [])


@pytest.mark.parametrize(
    ("hardware", "outs", "is_changed"),
    [(LOOPBACK_HARDWARE, None, True), (LOOPBACK_HARDWARE, "its own", False), (ETHERNET_HARDWARE, None, False)],
)
def test_only_a_receive_only_loopback_socket_skips_outgoing_packets(hardware, outs, is_changed):
    sock = MockSocket(hardware=hardware)
    sock.outs = outs
    list(ChitchatSession().recv(sock))
    assert sock.outs == (sock.ins if is_changed else outs)


@pytest.mark.parametrize("header", [IP(src="127.0.0.1"), IPv6(src="::1")], ids=["IPv4", "IPv6"])
def test_process_returns_an_unfragmented_frame_itself(header):
    frame = Ether(bytes(ETHER / header / UDP(sport=7280, dport=7280) / SYN))
    assert ChitchatSession().process(frame) is frame


def test_rebuilt_packet_keeps_the_comments_of_its_frame():
    tunnelled, unknown = IP(bytes(IP(src="127.0.0.1") / in_ip())), ETHER / Raw(bytes(in_ip()))
    unknown.type, unknown.comments = 0x0800, [b"mine"]
    reader = ChitchatSession()
    assert reader.process(unknown).comments == [b"mine"]
    assert reader.process(tunnelled).layers().count(IP) == 1
    assert reader.process(in_ip()).comments is None


def test_capture_socket_closes_at_the_end_of_a_with_block():
    with CaptureSocket(THREE_NODES_PCAP) as sock:
        assert not sock.closed
    assert sock.closed


@pytest.mark.parametrize(("waiting", "harmless"), [(0, 7), (900, 0)])
def test_early_drops_are_ignored_unless_the_buffer_has_filled_up(waiting, harmless):
    receiver = Mock(getsockopt=lambda *_: buffers._MEMINFO.pack(waiting, 1000, 7))
    assert (buffers.drops(receiver), buffers.drops_while_opening(receiver)) == (7, harmless)
    assert buffers.drops(Mock(getsockopt=Mock(side_effect=OSError))) == 0


@pytest.mark.parametrize(("status", "drops"), [(0, 7), (-1, 0)])
def test_libpcap_drops_returns_ps_drop_or_zero_on_error(monkeypatch, status, drops):
    class Counts(Structure):
        _fields_ = [("ps_drop", c_uint)]

    libpcap = Mock(pcap_stat=lambda: Counts(7), pcap_stats=lambda *_: status)
    monkeypatch.setitem(sys.modules, "scapy.libs.winpcapy", libpcap)
    assert buffers.libpcap_drops(Mock()) == drops
