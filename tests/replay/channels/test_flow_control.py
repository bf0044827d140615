# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for replaying to a real socket that can't keep up. The replay reads that socket's state from /proc."""

import re
import socket
import threading
import time
from contextlib import contextmanager

from scapy_chitchat.net.queues import queue_at
from scapy_chitchat.replay import Messages, Pace, ToNode, play
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import run
from tests.support.packets import EMPTY_ACK
from tests.support.replaying import write_messages, write_syns_at
from tests.support.systems import needs_linux
from tests.support.waiting import TIMEOUT

pytestmark = needs_linux("/proc/net/udp")

DEFAULT_BUFFER = 104 * 1024
"""Linux doubles this to its default size of 208 KiB, which holds fewer than 300 small datagrams."""


@contextmanager
def reading_slowly(receiver, count):
    """Read ``count`` datagrams in a thread, at most one per millisecond. Yield the list that they go into."""
    received = []

    def read():
        for _ in range(count):
            received.append(receiver.receive())
            time.sleep(0.001)

    thread = threading.Thread(target=read, daemon=True)
    thread.start()
    yield received
    thread.join(TIMEOUT)


def test_window_loses_nothing_to_a_slow_reader(udp_receiver):
    udp_receiver.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, DEFAULT_BUFFER)
    expected = [message.data for message in Messages([THREE_NODES_PCAP])]
    messages = Messages([THREE_NODES_PCAP], pace=Pace(asap=True))
    with reading_slowly(udp_receiver, len(expected)) as received:
        tally = play(messages, ToNode(udp_receiver.address, messages.tally, window=True), patience=0)
        assert tally.dropped == 0
    assert received == expected


def test_replay_no_window_reports_how_many_datagrams_the_kernel_dropped(udp_receiver, tmp_path, monkeypatch):
    monkeypatch.setattr("scapy_chitchat.node.cluster_guard.answer_to", lambda *_: None)  # it won't answer anyway
    udp_receiver.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, DEFAULT_BUFFER)
    capture = write_messages(tmp_path, [EMPTY_ACK] * 1000)

    result = run("replay", "--to", udp_receiver.endpoint, "--asap", "--no-window", "--cluster-id", "c", capture)

    dropped = 1000 - len(udp_receiver.received())
    assert result.returncode == 1
    assert re.search(rf"dropped +{dropped}\n", result.stdout)
    assert f"the kernel dropped {dropped} datagrams" in result.stderr


def test_drops_from_before_the_replay_are_not_counted(udp_receiver, tmp_path):
    udp_receiver.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1)  # the kernel raises this to its minimum
    udp_receiver.send(*[bytes(1000)] * 20)
    assert queue_at(udp_receiver.address).dropped > 0

    messages = Messages([write_syns_at(tmp_path / "three.pcapng", 0, 0, 0)])
    tally = play(messages, ToNode(udp_receiver.address, messages.tally), patience=0)
    assert tally.dropped == 3
