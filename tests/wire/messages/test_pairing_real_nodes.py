# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks what ``sr()`` and ``sr1()`` say about a real node while two others gossip on the same address."""

import random
import signal
import subprocess
from contextlib import contextmanager
from pathlib import Path

import pytest
from scapy.config import conf
from scapy.layers.inet import IP, UDP
from scapy.packet import fuzz
from scapy.sendrecv import sr, sr1
lazy from scapy.supersocket import L3RawSocket  # Windows doesn't have it

from scapy_chitchat import Chitchat, ChitchatAck, ChitchatBadCluster, ChitchatSyn, ChitchatSynAck, GossipSocket
from tests.support.peers import NO_GOSSIP, running_nodes
from tests.support.programs import needs_programs
from tests.support.releases import NEWEST
from tests.support.udp import UdpReceiver
from tests.support.waiting import TIMEOUT, wait_until_contains

pytestmark = [pytest.mark.usefixtures("peer", "private_network"), needs_programs("nft")]

SHARED, NEIGHBOR = 7280, 7281
"""The ports of the two nodes that gossip."""
TARGET, MAPPED_TO_TARGET = 7282, 17282
FREE, SILENT = 10000, 7283
"""The ports of two sockets that never send anything."""

# fmt: off
ROWS = [
    # target    source port  port we send to   port of the response  warning
    ("healthy", FREE,        TARGET,           TARGET,               False),
    ("healthy", SHARED,      TARGET,           TARGET,               False),
    ("hung",    FREE,        TARGET,           None,                 False),
    ("hung",    SHARED,      TARGET,           None,                 False),
    ("late",    FREE,        TARGET,           TARGET,               False),
    ("late",    SHARED,      TARGET,           TARGET,               False),
    ("late",    FREE,        SILENT,           None,                 False),
    ("late",    SHARED,      SILENT,           None,                 False),
    ("healthy", FREE,        MAPPED_TO_TARGET, TARGET,               True),
    ("healthy", SHARED,      MAPPED_TO_TARGET, TARGET,               True),
    ("hung",    FREE,        MAPPED_TO_TARGET, None,                 False),
    ("hung",    SHARED,      MAPPED_TO_TARGET, None,                 False),
]
# fmt: on
"""A late target leaves one call unanswered, and then answers that request during the next call."""


def node_on(port):
    return {"version": NEWEST, "node_id": str(port), "listen": f"127.0.0.1:{port}", "interval": NO_GOSSIP}


@contextmanager
def idle_nodes(*ports):
    with running_nodes(*map(node_on, ports)) as nodes:
        for port in ports:
            nodes.wait_for_first_round(str(port))
        try:
            yield nodes
        finally:
            nodes.process.send_signal(signal.SIGCONT)


@pytest.fixture
def neighbors():
    with idle_nodes(SHARED, NEIGHBOR) as nodes:
        yield nodes


@pytest.fixture
def target():
    with idle_nodes(TARGET) as nodes:
        yield nodes.process


@pytest.fixture(autouse=True)
def _network(monkeypatch):
    monkeypatch.setattr(conf, "L3socket", L3RawSocket)
    # Only requests are rewritten, so responses keep the node's own port, as they do when seen on Docker's bridge.
    mapping = f"""
        add table ip test
        add chain ip test mapping {{ type filter hook output priority raw; }}
        add rule ip test mapping udp dport {MAPPED_TO_TARGET} udp dport set {TARGET}
    """
    subprocess.run(["nft", mapping], check=True)
    with UdpReceiver(port=FREE), UdpReceiver(port=SILENT):
        yield


def hang(process):
    process.send_signal(signal.SIGSTOP)
    wait_until_contains(Path(f"/proc/{process.pid}/status").read_text, "(stopped)")


def response_from_sr(requests, **options):
    answered, _ = sr(requests, **options)
    return answered[0].answer if answered else None


@pytest.mark.parametrize("call", [response_from_sr, sr1], ids=["sr", "sr1"])
@pytest.mark.parametrize(
    ("body", "response_body"),
    [(ChitchatSyn(cluster_id="test"), ChitchatSynAck), (ChitchatSynAck(), ChitchatAck)],
    ids=["Syn", "SynAck"],
)
@pytest.mark.parametrize(("condition", "sport", "dport", "expected_port", "expects_warning"), ROWS)
def test_only_the_target_can_answer_and_another_port_gets_a_warning(
    neighbors, target, scapy_log, call, body, response_body, condition, sport, dport, expected_port, expects_warning
):
    def request_to(port):
        return IP(dst="127.0.0.1") / UDP(sport=sport, dport=port) / Chitchat() / body

    if condition != "healthy":
        hang(target)
    if condition == "late":
        assert call(request_to(TARGET), timeout=0.02, verbose=0) is None

    finished_handshakes = set()

    def drive_the_nodes(packet):
        """Start the gossip once our request is out. Afterward, wake a late target, or give up on a hung one."""
        if packet.dport in (TARGET, SILENT) and type(body) in packet:
            # One handshake in each direction brings both a SynAck and an Ack to the shared port.
            neighbors.ask(str(SHARED), "gossip", peer=f"127.0.0.1:{NEIGHBOR}")
            neighbors.ask(str(NEIGHBOR), "gossip", peer=f"127.0.0.1:{SHARED}")
        if ChitchatAck in packet and {packet.sport, packet.dport} == {SHARED, NEIGHBOR}:
            finished_handshakes.add(packet.sport)
        is_gossip_over = len(finished_handshakes) == 2
        if is_gossip_over and condition == "late":
            target.send_signal(signal.SIGCONT)
        is_late_response = packet.sport == TARGET and response_body in packet
        return is_gossip_over and (condition == "hung" or is_late_response)

    response = call(request_to(dport), timeout=TIMEOUT, stop_filter=drive_the_nodes, verbose=0)

    if expected_port is None:
        assert response is None
        assert finished_handshakes == {SHARED, NEIGHBOR}
    else:
        assert (response[UDP].sport, type(response[Chitchat].payload)) == (expected_port, response_body)
    if expects_warning:
        (warning,) = scapy_log.messages
        assert f"port {dport} " in warning
        assert f"port {TARGET}" in warning
    else:
        assert scapy_log.messages == []


@pytest.mark.long
def test_one_call_pairs_fuzzed_requests_like_one_call_for_each():
    random.seed(1)
    template = Chitchat() / fuzz(ChitchatSyn(cluster_id="test"))
    requests = [IP(dst="127.0.0.1") / UDP(dport=TARGET) / next(iter(template)) for _ in range(1000)]
    # The node responds in order, so a refusal of this tells us that it has dealt with the request before it.
    marker = bytes(Chitchat() / ChitchatSyn(cluster_id="another"))
    node = {"version": NEWEST, "node_id": "real", "listen": f"127.0.0.1:{TARGET}", "interval": NO_GOSSIP}

    expected = []
    with running_nodes(node), GossipSocket("127.0.0.1:0") as sock:
        for request in requests:
            sock.send(request)
            sock.outs.sendto(marker, ("127.0.0.1", TARGET))
            if ChitchatBadCluster not in sock.recv():
                expected.append(request)
                sock.recv()
    with running_nodes(node), GossipSocket("127.0.0.1:0") as sock:
        answered, _ = sock.sr(requests, inter=0.002, timeout=3, verbose=0)
    assert 100 < len(expected) < 900
    assert [id(query) for query, _ in answered] == list(map(id, expected))
