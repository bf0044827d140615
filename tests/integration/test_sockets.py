# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for how a session reads from each kind of Scapy socket, and when it warns about lost data.

The sockets and the kernel's counters are mocks, so these tests don't need root. test_live.py uses real ones.
"""

import socket
import struct
from ctypes import Structure, c_uint
from unittest.mock import Mock, sentinel

import pytest
from scapy.config import conf
from scapy.layers.inet import IP, UDP, fragment
from scapy.layers.inet6 import IPv6
from scapy.layers.l2 import Ether
from scapy.packet import Raw
from scapy.sendrecv import sniff
from scapy.supersocket import SuperSocket
from scapy.utils import wrpcap

from scapy_chitchat import ChitchatSession
from scapy_chitchat.integration import buffers, session
from scapy_chitchat.integration.captures import CaptureSocket
from scapy_chitchat.integration.session import BytesSession
from scapy_chitchat.net.interfaces import ETHERNET_HARDWARE, LOOPBACK_HARDWARE
from tests.support.capture_files import pcap_bytes
from tests.support.captures import THREE_NODES_PCAP
from tests.support.packets import SYN, syn_bytes

AF_PACKET = 17
SCAPY_SNAP_LENGTH = 65_535
CAPTURE_TIME = 5.0

both_sessions = pytest.mark.parametrize("session_class", [ChitchatSession, BytesSession])


def ether(**fields):
    return Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02", **fields)


def ip_packet(data=SYN):
    return IP(src="127.0.0.1", dst="127.0.0.1") / UDP(sport=7280, dport=7280) / data


def frame_with(data=SYN):
    return bytes(ether() / ip_packet(data))


@pytest.fixture(scope="module")
def largest_message():
    """This fills a datagram, so with its headers it's longer than Scapy's usual snapshot length."""
    return syn_bytes("c" * 65_499)


class MockSocket(SuperSocket):
    """A Linux packet socket that keeps returning the same frame. Like a real one, it truncates it to ``x`` bytes."""

    closed = True

    def __init__(self, frame, *, layer=Ether, family=AF_PACKET, hardware=ETHERNET_HARDWARE):
        self.ins = Mock(socket.socket, family=family, getsockname=lambda: ("mock0", 0, 0, hardware))
        self.outs = None
        self._layer, self._frame = layer, frame

    def recv_raw(self, x=SCAPY_SNAP_LENGTH):
        return self._layer, self._frame[:x], CAPTURE_TIME


def libpcap_socket(frame):
    sock = MockSocket(frame[:SCAPY_SNAP_LENGTH])
    sock.ins, sock.pcap_fd = None, Mock()
    return sock


@pytest.fixture(autouse=True)
def counters(monkeypatch):
    """A mock of the ``buffers`` module. The kernel dropped three packets while Scapy was opening the socket."""
    counters = Mock(libpcap_drops=lambda _: 0, drops_while_opening=lambda _: 3, drops=lambda _: 3)
    monkeypatch.setattr(socket, "AF_PACKET", AF_PACKET, raising=False)
    monkeypatch.setattr(session, "buffers", counters)
    return counters


# --- reading frames ---


@both_sessions
def test_largest_message_is_read_in_full_from_an_interface(session_class, largest_message, logged_warnings):
    (packet,) = session_class().recv(MockSocket(frame_with(largest_message)))
    assert (len(packet[UDP].payload), packet.time) == (len(largest_message), CAPTURE_TIME)
    assert logged_warnings == []


@both_sessions
def test_largest_message_is_read_in_full_from_a_file(session_class, largest_message, logged_warnings, tmp_path):
    path = str(tmp_path / "largest.pcap")
    wrpcap(path, ether() / ip_packet(largest_message), snaplen=2**17)
    (packet,) = sniff(offline=path, session=session_class)
    assert len(packet[UDP].payload) == len(largest_message)
    assert logged_warnings == []


@both_sessions
@pytest.mark.parametrize(("layer", "frame"), [(None, b"data"), (Ether, b"")], ids=["no layer", "no data"])
def test_recv_yields_nothing_if_the_socket_has_no_frame(session_class, layer, frame):
    reader = session_class()
    assert list(reader.recv(MockSocket(frame, layer=layer))) == []
    assert reader.counters.frames == 0


def test_receive_only_loopback_socket_is_made_to_skip_outgoing_packets():
    sock = MockSocket(frame_with(), hardware=LOOPBACK_HARDWARE)
    list(ChitchatSession().recv(sock))
    assert sock.outs is sock.ins  # Scapy skips outgoing packets on a socket that can also send


@pytest.mark.parametrize(
    ("hardware", "outs"),
    [
        pytest.param(LOOPBACK_HARDWARE, sentinel.sending_socket, id="loopback socket that can send"),
        pytest.param(ETHERNET_HARDWARE, None, id="Ethernet"),
    ],
)
def test_session_leaves_outs_unchanged_on_ethernet_and_sending_loopback_sockets(hardware, outs):
    sock = MockSocket(frame_with(), hardware=hardware)
    sock.outs = outs
    list(ChitchatSession().recv(sock))
    assert sock.outs is outs


def test_capture_socket_continues_after_a_frame_that_scapy_cannot_dissect(tmp_path):
    frame = bytes(ether() / IP() / UDP(sport=7280, dport=7280) / SYN)
    (tmp_path / "in.pcap").write_bytes(pcap_bytes([frame, b"short", frame], linktype=1))
    assert list(map(bytes, sniff(opened_socket=CaptureSocket(tmp_path / "in.pcap")))) == [frame, b"short", frame]


def test_capture_socket_lets_the_error_through_if_scapy_is_told_to(tmp_path, monkeypatch):
    monkeypatch.setattr(conf, "debug_dissector", True)
    (tmp_path / "in.pcap").write_bytes(pcap_bytes([b"short"], linktype=1))
    with CaptureSocket(tmp_path / "in.pcap") as sock, pytest.raises(struct.error):
        sock.recv()


def test_capture_socket_closes_at_the_end_of_a_with_block():
    with CaptureSocket(THREE_NODES_PCAP) as sock:
        assert not sock.closed
    assert sock.closed


# --- the packets that ``process`` returns ---


@pytest.mark.parametrize(("ip_class", "address"), [(IP, "127.0.0.1"), (IPv6, "::1")], ids=["IPv4", "IPv6"])
def test_process_returns_an_unfragmented_frame_itself(ip_class, address):
    frame = Ether(bytes(ether() / ip_class(src=address) / UDP(sport=7280, dport=7280) / SYN))
    assert ChitchatSession().process(frame) is frame


def test_rebuilt_packet_keeps_the_comments_of_its_frame():
    undissected = ether(type=0x0800) / Raw(bytes(ip_packet()))
    undissected.comments = [b"a comment"]
    assert ChitchatSession().process(undissected).comments == [b"a comment"]


def test_tunnelled_message_starts_at_the_inner_ip_header_and_has_the_tunnel_as_a_comment():
    packet = ChitchatSession().process(IP(bytes(IP(src="127.0.0.2", dst="127.0.0.3") / ip_packet())))
    assert (packet.layers().count(IP), packet[IP].src) == (1, "127.0.0.1")
    (comment,) = packet.comments
    assert b"127.0.0.2 > 127.0.0.3" in comment


def test_message_outside_a_tunnel_gets_no_comments():
    assert ChitchatSession().process(ip_packet()).comments is None


# --- truncated messages ---


def test_message_truncated_on_a_packet_socket_causes_a_warning_about_filters(logged_warnings):
    assert len(list(ChitchatSession().recv(MockSocket(frame_with()[:-5])))) == 1
    (warning,) = logged_warnings
    assert "Any Scapy filter truncates" in warning


def test_message_truncated_on_another_kind_of_socket_causes_no_warning(logged_warnings):
    assert len(list(ChitchatSession().recv(MockSocket(frame_with()[:-5], family=socket.AF_INET)))) == 1
    assert logged_warnings == []


@both_sessions
def test_messages_truncated_by_libpcap_cause_one_warning(session_class, largest_message, logged_warnings):
    reader, sock = session_class(), libpcap_socket(frame_with(largest_message))
    assert len([*reader.recv(sock), *reader.recv(sock)]) == 2
    (warning,) = logged_warnings
    assert "libpcap truncate" in warning


@both_sessions
def test_small_message_from_libpcap_causes_no_warning(session_class, logged_warnings):
    assert len(list(session_class().recv(libpcap_socket(frame_with())))) == 1
    assert logged_warnings == []


# --- dropped packets ---


@pytest.mark.parametrize(("counter", "culprit"), [("drops", "the kernel"), ("libpcap_drops", "libpcap")])
def test_drops_cause_one_warning_and_none_about_missing_fragments(counters, logged_warnings, counter, culprit):
    first_fragment = fragment(ip_packet(), 32)[0]
    reader, sock = ChitchatSession(), MockSocket(bytes(ether() / first_fragment))
    list(reader.recv(sock))
    assert logged_warnings == []

    setattr(counters, counter, lambda _: 4)
    list(reader.recv(sock))
    list(reader.recv(sock))
    reader.process(ip_packet())  # this has the current time, so the other fragments are long overdue

    (warning,) = logged_warnings
    assert f"{culprit} dropped" in warning


def test_sockets_buffer_is_enlarged_once(counters):
    reader, sock = ChitchatSession(), MockSocket(frame_with())
    list(reader.recv(sock))
    list(reader.recv(sock))
    counters.enlarge.assert_called_once_with(sock.ins)


def socket_with_usage(*, waiting_bytes, size, dropped):
    return Mock(getsockopt=lambda *_: buffers._MEMINFO.pack(waiting_bytes, size, dropped))


@pytest.mark.parametrize(("waiting_bytes", "expected"), [(0, 7), (900, 0)], ids=["empty buffer", "almost full"])
def test_early_drops_are_ignored_unless_the_buffer_has_filled_up(waiting_bytes, expected):
    assert buffers.drops_while_opening(socket_with_usage(waiting_bytes=waiting_bytes, size=1000, dropped=7)) == expected


def test_drops_returns_the_kernels_count_or_zero_on_error():
    assert buffers.drops(socket_with_usage(waiting_bytes=900, size=1000, dropped=7)) == 7
    assert buffers.drops(Mock(getsockopt=Mock(side_effect=OSError))) == 0


@pytest.mark.parametrize(("return_code", "expected"), [(0, 7), (-1, 0)], ids=["success", "error"])
def test_libpcap_drops_returns_ps_drop_or_zero_on_error(monkeypatch, return_code, expected):
    class PcapStat(Structure):
        _fields_ = [("ps_drop", c_uint)]

    # setattr would resolve the lazy imports, which fails without libpcap.
    monkeypatch.setitem(vars(buffers), "pcap_stat", lambda: PcapStat(ps_drop=7))
    monkeypatch.setitem(vars(buffers), "pcap_stats", lambda *_: return_code)
    assert buffers.libpcap_drops(Mock()) == expected
