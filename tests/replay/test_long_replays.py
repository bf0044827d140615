# SPDX-License-Identifier: GPL-2.0-or-later
"""Replays that last: a time limit, a node that restarts, and a live capture that has the replay's own messages."""

import subprocess
import time
from contextlib import ExitStack

import pytest

from scapy_chitchat import encode
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.net.packets import Endpoints
from scapy_chitchat.node.cluster_guard import ClusterGuard
from scapy_chitchat.records.classes import Ack, Syn
from scapy_chitchat.replay import Messages, Pace, ToNode, play
from scapy_chitchat.replay.summary import failures_of
from tests.support.commands import run
from tests.support.peers import free_port, running_nodes
from tests.support.replaying import LOOPBACK_ENDPOINTS, REPLAY_COMMAND, mock_node
from tests.support.udp import UdpReceiver
from tests.support.waiting import TIMEOUT

SYN = encode(Syn(cluster_id="test"))


@pytest.fixture
def syns(tmp_path):
    with CaptureWriter(tmp_path / "syns.pcapng") as out:
        for second in range(50):
            out.datagram(LOOPBACK_ENDPOINTS, SYN, second * 10**9)
    return tmp_path / "syns.pcapng"


def test_loop_0_stops_after_the_given_seconds(syns):
    with mock_node("test") as (address, taken):
        done = run("replay", "--to", address, "--loop", 0, "--rate", 200, "--seconds", 0.5, syns)
    assert done.returncode == 0, done.stderr
    assert 0 < taken.count(SYN) <= 105


@pytest.mark.parametrize("generation", [1, 2])
@pytest.mark.parametrize("restarts", [False, True])
def test_restart_of_a_real_node_is_reported(peer, syns, generation, restarts):
    address = ("127.0.0.1", free_port())
    node = {"version": "0.13", "node_id": "n", "listen": f"127.0.0.1:{address[1]}", "interval": 10**6}
    messages = Messages([syns], pace=Pace(asap=True))
    with ExitStack() as nodes:
        nodes.enter_context(running_nodes({**node, "generation": 1}))
        play(messages, ToNode(address, messages.tally), patience=TIMEOUT)
        if restarts:
            nodes.close()
            nodes.enter_context(running_nodes({**node, "generation": generation}))
        said = list(failures_of(messages, ClusterGuard(address)))
    assert ["restarted during the replay" in line for line in said] == [True] * restarts


@pytest.mark.long
def test_replay_skips_its_own_messages_in_a_live_capture():
    udp_receiver = UdpReceiver()
    words = [*REPLAY_COMMAND, "--to", udp_receiver.endpoint, "--seconds", "5", "--asap", "-"]
    with udp_receiver.socket, subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as replay:
        capture = CaptureWriter(replay.stdin)
        capture.datagram(LOOPBACK_ENDPOINTS, SYN, time.time_ns())
        capture.flush()
        udp_receiver.socket.settimeout(TIMEOUT)
        _, source = udp_receiver.socket.recvfrom(100)
        capture.datagram(Endpoints(*source, *udp_receiver.address), SYN, time.time_ns())
        capture.datagram(Endpoints(*udp_receiver.address, *source), encode(Ack()), time.time_ns())
        capture.flush()
        replay.wait(TIMEOUT)
        assert b"skipped     2 captured from this replay" in replay.stdout.read()
