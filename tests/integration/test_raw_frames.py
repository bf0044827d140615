# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that a session gives the same results whether or not Scapy dissects the frames that it drops."""

import io
import random
from unittest.mock import patch

import pytest
from scapy.config import conf
from scapy.layers.l2 import Ether
from scapy.packet import Raw
from scapy.sendrecv import sniff
from scapy.supersocket import SuperSocket
from scapy.utils import PcapReader

from scapy_chitchat import Chitchat, ChitchatSession
from scapy_chitchat.capture import CaptureError
from scapy_chitchat.integration.captures import CaptureSocket
from tests.support import capture_files as files
from tests.support.captures import THREE_NODES_PCAP
from tests.support.mixed_traffic import TCP, UDP, all_counts, framed, ipv4, udp, write_mixed_captures
from tests.support.packets import SYN
from tests.support.small_captures import frames_and_error, ip_fragments

GOSSIP = framed(ipv4(UDP, udp(7280, 7280, SYN)))
OTHER = framed(ipv4(TCP, bytes(20)))


class LiveSocket(SuperSocket):
    """Delivers the frames of a file through ``recv_raw``, as Scapy's live sockets do."""

    nonblocking_socket = True
    select = staticmethod(CaptureSocket.select)

    def __init__(self, source):
        self.frames, _ = frames_and_error(source)

    def recv_raw(self, x=65535):
        if not self.frames:
            raise EOFError
        frame = self.frames.pop(0)
        return conf.l2types.num2layer.get(frame.linktype, Raw), frame.data, frame.time / 10**frame.decimals

    def close(self):
        pass


def details(packet):
    attributes = ("time", "wirelen", "comments", "direction", "process_information", "sniffed_on", "original")
    return packet.layers(), bytes(packet), [repr(getattr(packet, name)) for name in attributes], type(packet.time)


def sniffed(session, socket_class, paths, logged_warnings):
    logged_warnings.clear()
    try:
        sockets = [socket_class(str(path)) for path in paths]
    except CaptureError as error:
        return str(error)
    packets = sniff(opened_socket=sockets, session=session)
    return list(map(details, packets)), all_counts(session.counters), [*logged_warnings]


@pytest.mark.parametrize("socket_class", [PcapReader, CaptureSocket, LiveSocket])
@pytest.mark.parametrize("seed", range(12))
def test_results_do_not_depend_on_when_frames_are_dissected(tmp_path, logged_warnings, socket_class, seed):
    rng = random.Random(f"{socket_class.__name__} {seed}")
    paths = write_mixed_captures(rng, tmp_path, 120)
    options = rng.choice(({}, {}, {"ports": [9001]}, {"skip_bytes": 9}))
    fast = sniffed(ChitchatSession(**options), socket_class, paths, logged_warnings)
    with patch("scapy_chitchat.integration.session.raw_receiver", return_value=None):  # use the socket's own recv
        general = sniffed(ChitchatSession(**options), socket_class, paths, logged_warnings)
    assert fast == general


@pytest.mark.parametrize("socket_class", [PcapReader, CaptureSocket, LiveSocket])
@pytest.mark.parametrize("file_format", ["pcap", "pcapng"])
def test_only_frames_that_complete_a_message_are_dissected(socket_class, file_format):
    frames = [OTHER, GOSSIP, framed(ipv4(UDP, udp(53, 53, bytes(30)))), *map(framed, ip_fragments())]
    capture = files.pcap_bytes(frames, files.ETHERNET)
    if file_format == "pcapng":
        blocks = (files.packet_block(data=frame, ticks=1) for frame in frames)
        capture = files.section_block() + files.interface_block() + b"".join(blocks)
    with patch.object(Ether, "dissect", autospec=True, side_effect=Ether.dissect) as dissect:
        assert len(sniff(opened_socket=socket_class(io.BytesIO(capture)), session=ChitchatSession)) == 2
    assert [call.args[1] for call in dissect.mock_calls] == [GOSSIP, frames[-1]]


def test_subclass_of_a_reader_still_builds_the_packets():
    class Commenting(CaptureSocket):
        def recv(self, x=None, **kwargs):
            packet = super().recv()
            packet.comments = [b"mine"]
            return packet

    sock = Commenting(io.BytesIO(files.pcap_bytes([OTHER, GOSSIP], files.ETHERNET)))
    assert [packet.comments for packet in sniff(opened_socket=sock, session=ChitchatSession)] == [[b"mine"]]


def test_process_that_is_assigned_to_a_session_gets_every_packet():
    session, seen = ChitchatSession(), []
    session.process = seen.append
    sniff(offline=io.BytesIO(files.pcap_bytes([OTHER, GOSSIP], files.ETHERNET)), session=session)
    assert list(map(bytes, seen)) == [OTHER, GOSSIP]


@pytest.mark.parametrize("layer", [Chitchat, lambda data: Chitchat(data)], ids=["class", "function"])
def test_socket_may_deliver_bare_messages(layer):
    message = SYN + bytes(40)
    sock = LiveSocket(b"")
    sock.recv_raw = lambda size: (layer, message, None)
    assert list(map(bytes, ChitchatSession().recv(sock))) == [message]


@pytest.mark.parametrize("method", ["recv", "read_packet"])
def test_method_that_is_assigned_to_a_reader_is_called(method):
    reader = PcapReader(str(THREE_NODES_PCAP))
    with patch.object(reader, method, wraps=getattr(reader, method)) as wrapper, reader:
        sniff(opened_socket=reader, session=ChitchatSession, count=3)
    assert wrapper.call_count == 3


@pytest.mark.parametrize("method", ["recv", "read_packet"])
def test_method_that_is_replaced_in_the_class_of_a_reader_is_called(method):
    with patch.object(PcapReader, method, autospec=True, side_effect=getattr(PcapReader, method)) as wrapper:
        sniff(offline=str(THREE_NODES_PCAP), session=ChitchatSession, count=3)
    assert wrapper.call_count == 3
