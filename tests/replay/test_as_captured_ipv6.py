# SPDX-License-Identifier: GPL-2.0-or-later
"""``replay --as-captured`` delivers IPv6 packets to a node on this machine, after asking for the node's cluster."""

from __future__ import annotations

import socket
import subprocess
from pathlib import Path

import pytest

from scapy_chitchat import encode
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.net.packets import Endpoints
from scapy_chitchat.records.classes import NodeDigest, Syn
from tests.support.lab import socket_in_namespace
from tests.support.namespaces import namespace
from tests.support.peers import running_nodes
from tests.support.replaying import MEMBER_ID, REPLAY_COMMAND, ack_with_keys
from tests.support.waiting import wait_until_equal


@pytest.mark.long
@pytest.mark.usefixtures("namespaces", "peer")
@pytest.mark.parametrize("ip", ["::1", "fd00::1", "fe80::1"])
def test_as_captured_delivers_ipv6_only_from_the_nodes_own_cluster(ip: str, tmp_path: Path) -> None:
    node = {"version": "0.13", "node_id": "n", "listen": "[::]:7280", "advertise": "[::1]:7280", "interval": 10**8}

    def replay(cluster_id: str) -> subprocess.CompletedProcess[str]:
        capture = tmp_path / f"{cluster_id}.pcapng"
        with CaptureWriter(capture) as writer:
            for message in (Syn(cluster_id=cluster_id, digest=(NodeDigest(*MEMBER_ID, 1, 0, 1),)), ack_with_keys(0, 1)):
                writer.datagram(Endpoints(ip, 7281, ip, 7280), encode(message), 1)
        return subprocess.run(
            [*inside, *REPLAY_COMMAND, "--as-captured", "-i", "lo", capture], capture_output=True, text=True
        )

    with (
        namespace() as inside,
        running_nodes(node, command_prefix=inside) as nodes,
        socket_in_namespace(inside, socket.AF_INET6, socket.SOCK_DGRAM) as sender,
    ):
        sender.bind(("::", 7281))  # receives the node's answers
        subprocess.run([*inside, "ip", "addr", "replace", f"{ip}/128", "dev", "lo", "nodad"], check=True)
        refused = replay("other")
        assert (refused.returncode, "cluster" in refused.stderr) == (1, True), refused.stderr
        delivered = replay("test")
        assert delivered.returncode == 0, delivered.stderr
        wait_until_equal(lambda: nodes.members_known_to("n").get("a", {}).get("max_version"), 1)
