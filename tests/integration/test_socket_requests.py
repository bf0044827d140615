# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``send()``, ``sr()`` and ``sr1()`` on a ``GossipSocket``."""

import random
import time

import pytest
from scapy.layers.inet import IP, UDP
from scapy.layers.inet6 import IPv6
from scapy.layers.l2 import Ether
from scapy.packet import Padding, Raw
from scapy.sessions import IPSession
from scapy.volatile import RandShort

from scapy_chitchat import (
    Chitchat,
    ChitchatBadCluster,
    ChitchatSession,
    ChitchatSynAck,
    GossipSocket,
    KeyValueOp,
    NodeDigest,
    NodeOp,
)
from scapy_chitchat.net.addresses import split_address
from tests.support.packets import EMPTY_ACK, syn_bytes, syn_layers
from tests.support.peers import NO_GOSSIP, running_nodes
from tests.support.programs import needs_peer
from tests.support.releases import NEWEST
from tests.support.udp import UdpReceiver
from tests.support.waiting import TIMEOUT

BRIEFLY = {"timeout": 0.2, "verbose": 0}
PATIENTLY = {"timeout": TIMEOUT, "verbose": 0}
SYN_ACK = bytes(Chitchat() / ChitchatSynAck())


def real_node(listen="127.0.0.1:0"):
    return running_nodes({"version": NEWEST, "node_id": "real", "listen": listen, "interval": NO_GOSSIP})


def syn_to(port):
    return IP(dst="127.0.0.1") / UDP(dport=port) / syn_layers("test")


def followed_by(requests, responder, response, sock):
    """Yield requests for ``sr()``, and then have ``responder`` send a response to ``sock``."""
    yield from requests
    responder.socket.sendto(response, sock.ins.getsockname())


@needs_peer
@pytest.mark.parametrize(
    ("listen", "headers"),
    [
        ("127.0.0.1:0", IP(dst="127.0.0.1") / UDP()),
        ("127.0.0.1:0", IP(src="127.0.0.9", dst="127.0.0.1") / UDP(sport=RandShort())),
        ("127.0.0.1:0", Ether(dst="02:00:00:00:00:01") / IP(dst="127.0.0.1") / UDP()),
        ("0.0.0.0:0", IP(dst="127.0.0.1") / UDP()),
        ("[::1]:0", IPv6(dst="::1") / UDP()),
    ],
    ids=["default source", "other source", "link layer", "all addresses", "IPv6"],
)
@pytest.mark.parametrize("session", [None, ChitchatSession])
def test_sr1_returns_the_response_whatever_the_source_of_the_request(private_network, listen, headers, session):
    with real_node("[::1]:7280" if IPv6 in headers else "127.0.0.1:7280") as nodes, GossipSocket(listen) as sock:
        nodes.wait_for_first_round("real")
        request = headers / syn_layers("test", [NodeDigest(node_id="visitor")])
        request[UDP].dport = 7280
        response = sock.sr1(request, session=session, **PATIENTLY)
        assert "visitor" in nodes.members_known_to("real")
    assert type(response[UDP].payload) is Chitchat
    assert "real" in [entry.node_id for entry in response.digest]


@needs_peer
def test_sr_returns_the_given_packets_and_does_not_credit_a_hung_node_with_a_response(udp_receiver):
    with real_node() as nodes, GossipSocket("127.0.0.1:0") as sock:
        _, port = split_address(nodes.address["real"])
        to_hung, to_real = syn_to(udp_receiver.port), syn_to(port)
        answered, unanswered = sock.sr(pkt=[to_hung, to_real], first=True, threaded=False, **PATIENTLY)
    assert [id(pair.query) for pair in answered] == [id(to_real)]
    assert [id(request) for request in unanswered] == [id(to_hung)]
    assert ChitchatSynAck in answered[0].answer


@pytest.mark.parametrize("has_own_source", [False, True])
def test_syn_does_not_pass_for_a_response(udp_receiver, has_own_source):
    with GossipSocket("127.0.0.1:0") as sock:
        request = syn_to(udp_receiver.port)
        if has_own_source:
            request.src, request.sport = sock.ins.getsockname()
        assert sock.sr1(followed_by([request], udp_receiver, syn_bytes("test"), sock), **BRIEFLY) is None


@pytest.mark.parametrize("session", [None, IPSession])
@pytest.mark.parametrize("asks_both", [False, True])
@pytest.mark.parametrize(
    "response", [b"\x53\xb0\0\1", b"\x53\xb0\x63\1", b"sealed"], ids=["known", "newer", "encrypted"]
)
def test_mute_node_is_not_credited_with_a_datagram_from_another_port(udp_receiver, response, asks_both, session):
    with UdpReceiver() as mute, GossipSocket("127.0.0.1:0") as sock:
        requests = [syn_to(mute.port), syn_to(udp_receiver.port)] if asks_both else [syn_to(mute.port)]
        for request in requests:
            request.src, request.sport = sock.ins.getsockname()
        requests = followed_by(requests, udp_receiver, response, sock)
        answered, _ = sock.sr(requests, session=session, threaded=False, stop_filter=bool, **PATIENTLY)
    expected = [(udp_receiver.port, response)] if asks_both else []
    assert [(query.dport, bytes(answer[UDP].payload)) for query, answer in answered] == expected


def test_frame_with_a_link_layer_gets_its_response_even_if_it_has_the_sockets_own_source(udp_receiver):
    with GossipSocket("127.0.0.1:0") as sock:
        packet = syn_to(udp_receiver.port)
        packet.src, packet.sport = sock.ins.getsockname()
        frames = followed_by([Ether(dst="02:00:00:00:00:01") / packet], udp_receiver, SYN_ACK, sock)
        assert sock.sr1(frames, **PATIENTLY) is not None


@needs_peer
def test_negative_retry_resends_the_unanswered_requests(udp_receiver):
    with real_node() as nodes, GossipSocket("127.0.0.1:0") as sock:
        _, port = split_address(nodes.address["real"])
        _, unanswered = sock.sr([syn_to(udp_receiver.port), syn_to(port)], retry=-1, **BRIEFLY)
    assert unanswered[0].dport == udp_receiver.port
    assert len(udp_receiver.received()) >= 2


@needs_peer
@pytest.mark.parametrize("has_own_source", [False, True])
def test_packet_that_is_listed_several_times_gets_a_round_trip_time_for_each(has_own_source):
    with real_node() as nodes, GossipSocket("127.0.0.1:0") as sock:
        _, port = split_address(nodes.address["real"])
        request = syn_to(port)
        if has_own_source:
            request.src, request.sport = sock.ins.getsockname()
        answered, _ = sock.sr([request] * 3, inter=0.1, **PATIENTLY)
    assert [query == request for query, _ in answered] == [True] * 3
    assert len({query.sent_time for query, _ in answered}) == 3
    assert all(query.sent_time <= answer.time for query, answer in answered)


def test_generator_is_only_asked_for_a_packet_once_the_previous_one_is_sent(udp_receiver):
    arrived = []

    def one_by_one():
        for _ in range(2):
            yield syn_to(udp_receiver.port)
            arrived.append(udp_receiver.receive())

    with GossipSocket("127.0.0.1:0") as sock:
        sock.sr(one_by_one(), **BRIEFLY)
    assert len(arrived) == 2


def test_stop_filter_gets_the_packets_as_the_socket_returns_them(udp_receiver):
    payloads = []
    with GossipSocket("127.0.0.1:0") as sock:
        requests = followed_by([syn_to(udp_receiver.port)], udp_receiver, syn_bytes("test"), sock)
        sock.sr1(requests, stop_filter=lambda pkt: payloads.append(type(pkt[UDP].payload)), **BRIEFLY)
    assert payloads == [Chitchat]


def test_response_that_a_subclass_has_dissected_stays_dissected(udp_receiver):
    class DissectingSocket(GossipSocket):
        def recv(self, *args):
            packet = super().recv(*args)
            packet[UDP].decode_payload_as(Chitchat)
            return packet

    with DissectingSocket("127.0.0.1:0") as sock:
        requests = followed_by([syn_to(udp_receiver.port)], udp_receiver, SYN_ACK, sock)
        assert ChitchatSynAck in sock.sr1(requests, **PATIENTLY)


@pytest.mark.parametrize(
    ("datagram", "layers"),
    [
        (bytes(Chitchat() / ChitchatBadCluster()), [Chitchat, ChitchatBadCluster]),
        (SYN_ACK + b"signature", [Chitchat, ChitchatSynAck, Raw]),
        (b"encrypted", [Raw]),
    ],
    ids=["refusal", "signed", "encrypted"],
)
def test_recv_and_sr1_dissect_gossip_and_nothing_else(udp_receiver, datagram, layers):
    with GossipSocket("127.0.0.1:0") as sock:
        udp_receiver.socket.sendto(datagram, sock.ins.getsockname())
        received = sock.recv()
        response = sock.sr1(followed_by([syn_to(udp_receiver.port)], udp_receiver, datagram, sock), **PATIENTLY)
    assert received.layers() == response.layers() == [IP, UDP, *layers]


def test_editing_the_flags_of_a_received_packet_does_not_affect_other_packets(udp_receiver):
    with GossipSocket("127.0.0.1:0") as sock:
        udp_receiver.socket.sendto(SYN_ACK, sock.ins.getsockname())
        received = sock.recv()
    received.flags.DF = True
    assert not IP().flags


def test_datagram_that_arrived_before_the_call_is_not_a_response(udp_receiver):
    with GossipSocket("127.0.0.1:0") as sock:
        for _ in range(3):
            udp_receiver.socket.sendto(SYN_ACK, sock.ins.getsockname())
        assert sock.sr1(syn_to(udp_receiver.port), **BRIEFLY) is None


def test_requests_in_a_list_may_use_a_host_name(udp_receiver):
    request = IP(dst="localhost") / UDP(dport=udp_receiver.port) / syn_layers("test")
    with GossipSocket("127.0.0.1:0") as sock:
        ((query, _),), _ = sock.sr(followed_by([request], udp_receiver, SYN_ACK, sock), **PATIENTLY)
    assert query is request


def syn_ack_to(port, *delta):
    return IP(dst="127.0.0.1") / UDP(dport=port) / Chitchat() / ChitchatSynAck(delta=list(delta))


@needs_peer
def test_sweep_credits_the_values_that_the_node_accepts(private_network):
    with real_node("127.0.0.1:7280"), GossipSocket("127.0.0.1:0") as sock:
        sweep = syn_ack_to(7280, NodeOp(), KeyValueOp(status=[5, 4, 3, 2, 1, 0]))
        answered, _ = sock.sr(sweep, timeout=1, verbose=0)
    assert [query.delta[1].status for query, _ in answered] == [2, 1, 0]


@pytest.mark.parametrize(
    "delta",
    [
        [KeyValueOp()],
        [NodeOp(), NodeOp()],
        [NodeOp(), KeyValueOp(version=2), KeyValueOp(version=1)],
        [NodeOp(node_id=b"\xff")],
    ],
    ids=["no-node", "duplicate-node", "version-order", "bad-utf8"],
)
@pytest.mark.parametrize("responses", [1, 2])
def test_invalid_request_only_gets_a_response_that_no_valid_one_is_waiting_for(udp_receiver, delta, responses):
    invalid, valid = syn_ack_to(udp_receiver.port, *delta), syn_ack_to(udp_receiver.port)
    with GossipSocket("127.0.0.1:0") as sock:
        requests = [invalid, valid]
        for _ in range(responses):
            requests = followed_by(requests, udp_receiver, EMPTY_ACK, sock)
        answered, _ = sock.sr(requests, timeout=1, verbose=0)
    assert [id(query) for query, _ in answered] == [id(valid), id(invalid)][:responses]


@needs_peer
@pytest.mark.parametrize("has_own_source", [False, True])
@pytest.mark.parametrize("is_in_list", [False, True])
def test_sent_time_of_a_request_is_between_the_call_and_the_response(has_own_source, is_in_list):
    with real_node() as nodes, GossipSocket("127.0.0.1:0") as sock:
        request = syn_to(split_address(nodes.address["real"])[1])
        if has_own_source:
            request.src, request.sport = sock.ins.getsockname()
        called_at = time.time()
        ((query, response),), _ = sock.sr([request] if is_in_list else request, **PATIENTLY)
    assert called_at <= request.sent_time == query.sent_time <= response.time


def test_sent_time_of_an_unanswered_request_is_that_of_the_last_retry(udp_receiver):
    request = syn_to(udp_receiver.port)
    with GossipSocket("127.0.0.1:0") as sock:
        called_at = time.time()
        _, (unanswered,) = sock.sr(request, retry=1, **BRIEFLY)
    assert request.sent_time == unanswered.sent_time > called_at + BRIEFLY["timeout"] / 2


def captured_short_frame(port, datagram):
    link = Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02")
    frame = link / IP(src="127.0.0.1", dst="127.0.0.1") / UDP(sport=7280, dport=port) / datagram
    return Ether(bytes(frame).ljust(60, b"\0"))


@pytest.mark.parametrize("datagram", [EMPTY_ACK, EMPTY_ACK + b"\0\0", syn_bytes("c"), b"other", b""])
def test_captured_frame_is_sent_without_its_padding(udp_receiver, datagram):
    frame = captured_short_frame(udp_receiver.port, datagram)
    with GossipSocket("127.0.0.1:0") as sock:
        sock.send(frame)
        # With a sending thread, a timeout of 0 can expire before Scapy starts to listen, and then it never stops.
        sock.sr(frame, timeout=0, threaded=False, verbose=0)
    assert [udp_receiver.receive(), udp_receiver.receive()] == [datagram] * 2


@pytest.mark.parametrize("cluster_id", ["c", "longer-than-before"])
def test_edited_frame_is_sent_whole_but_without_its_padding(udp_receiver, cluster_id):
    frame = captured_short_frame(udp_receiver.port, syn_bytes("test"))
    frame.cluster_id = cluster_id
    with GossipSocket("127.0.0.1:0") as sock:
        sock.send(frame)
    assert udp_receiver.receive() == syn_bytes(cluster_id)


@pytest.mark.parametrize("length", [None, 8 + len(EMPTY_ACK) + 5])
def test_padding_inside_a_handmade_datagram_is_sent(udp_receiver, length):
    with GossipSocket("127.0.0.1:0") as sock:
        sock.send(IP(dst="127.0.0.1") / UDP(dport=udp_receiver.port, len=length) / EMPTY_ACK / Padding(b"extra"))
    assert udp_receiver.receive() == EMPTY_ACK + b"extra"


def test_random_udp_length_is_not_drawn_so_seeded_payloads_stay_the_same(udp_receiver):
    state = random.getstate()
    with GossipSocket("127.0.0.1:0") as sock:
        sock.send(IP(dst="127.0.0.1") / UDP(dport=udp_receiver.port, len=RandShort()) / EMPTY_ACK)
    assert random.getstate() == state
    assert udp_receiver.receive() == EMPTY_ACK


@needs_peer
@pytest.mark.long
def test_sr_keeps_up_with_large_requests(private_network):
    keys = [KeyValueOp(key=f"k{number}", value="v") for number in range(3000)]
    data = bytes(syn_ack_to(7280, NodeOp(), *keys)[Chitchat])
    requests = [IP(dst="127.0.0.1") / UDP(dport=7280) / Raw(data) for _ in range(100)]
    with real_node("127.0.0.1:7280"), GossipSocket("127.0.0.1:0") as sock:
        answered, _ = sock.sr(requests, inter=0.005, threaded=False, timeout=1.5, verbose=0)
    assert len(answered) == 100


def test_session_calls_the_recv_of_a_subclass(udp_receiver):
    class LossySocket(GossipSocket):
        def recv(self, *args):
            super().recv(*args)

    with LossySocket("127.0.0.1:0") as sock:
        requests = followed_by([syn_to(udp_receiver.port)], udp_receiver, SYN_ACK, sock)
        assert sock.sr1(requests, session=ChitchatSession, **BRIEFLY) is None
