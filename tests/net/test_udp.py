# SPDX-License-Identifier: GPL-2.0-or-later
"""Sockets to a node: unlucky port numbers, and closed ports."""

import socket
import subprocess
import sys
from contextlib import closing
from unittest.mock import Mock

import pytest

from scapy_chitchat.fuzz.targets.prober import learn_cluster_id
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.net.udp import udp_socket
from scapy_chitchat.records.classes import Syn
from scapy_chitchat.records.codec import encode
from scapy_chitchat.replay.channels import ToNode
from scapy_chitchat.replay.tally import Tally
from tests.support.namespaces import namespace

FEW_PORTS = """
import socket
from scapy_chitchat.net.udp import connected_to

open("/proc/sys/net/ipv4/ip_local_port_range", "w").write("40000 40003")
for host in "127.0.0.1", "::1":
    place = socket.getaddrinfo(host, 40002)[0][4]
    naive = 0
    for _ in range(100):
        with socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET, socket.SOCK_DGRAM) as made:
            made.connect(place)
            naive += made.getsockname() == place
    ours = 0
    for _ in range(100):
        with connected_to(place) as made:
            assert made.getpeername() == place
            ours += made.getsockname() == place
    print(naive > 0, ours)
"""


@pytest.mark.usefixtures("namespaces")
def test_connected_to_never_connects_a_socket_to_itself() -> None:
    with namespace("few-ports") as command_prefix:
        done = subprocess.run(
            [*command_prefix, sys.executable, "-c", FEW_PORTS], capture_output=True, text=True, check=True, timeout=60
        )
    assert done.stdout == "True 0\nTrue 0\n"


@pytest.mark.parametrize("method", ["recv", "recvfrom", "send", "sendto"])
def test_udp_socket_turns_connection_reset_into_connection_refused(
    monkeypatch: pytest.MonkeyPatch, method: str
) -> None:
    monkeypatch.setattr(socket.socket, method, Mock(side_effect=ConnectionResetError))
    with udp_socket(socket.AF_INET) as opened, pytest.raises(ConnectionRefusedError):
        getattr(opened, method)()


@pytest.mark.parametrize("error", [ConnectionRefusedError, ConnectionResetError])
def test_fuzzer_sends_again_after_a_closed_port_error(monkeypatch: pytest.MonkeyPatch, error: type[OSError]) -> None:
    def fail_once(method: str, then: object) -> Mock:
        monkeypatch.setattr(socket.socket, method, mock := Mock(side_effect=[error, then]))
        return mock

    with udp_socket(socket.AF_INET) as node:
        node.bind(("127.0.0.1", 0))
        address = node.getsockname()
        sent, _ = fail_once("send", 1), fail_once("recv", BlockingIOError)
        with closing(Target(address)) as target:
            target.send([b"x"])
        assert sent.call_count == 2

        fail_once("recv", BlockingIOError)
        channel = ToNode(address, Tally())
        channel.wait(0)
        channel.finish(0)
        assert channel.tally.nobody == 1

        fail_once("sendto", 1)
        fail_once("recv", encode(Syn(0, cluster_id="c", digest=())))
        assert learn_cluster_id(address, address) == "c"
