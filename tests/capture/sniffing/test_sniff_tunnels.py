# SPDX-License-Identifier: GPL-2.0-or-later
"""``scapy-chitchat sniff --tunnels``, and what passes the filter in the kernel."""

from __future__ import annotations

import json
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest
from scapy.layers.inet import IP, UDP, fragment
from scapy.packet import Raw

from scapy_chitchat.capture import CaptureFile
from scapy_chitchat.capture.sniffing.bpf import udp_filter
from tests.support.captures import UNUSUAL_CAPTURES
from tests.support.encapsulations import ETHERNET_TUNNELS, ethernet, inner_ipv4
from tests.support.namespaces import linked_namespaces, send_frames
from tests.support.packets import SYN
from tests.support.sniffing import read_lines, running_sniff
from tests.support.waiting import TIMEOUT


@contextmanager
def sniff_on_link(*arguments: str) -> Iterator[tuple[list[str], subprocess.Popen[str]]]:
    """``sniff`` at one end of a link; what runs a command at the other."""
    with (
        linked_namespaces(["10.77.0.1/24"], ["10.77.0.2/24"]) as (here, there),
        running_sniff("-i", "gossip", *arguments, command_prefix=there) as process,
    ):
        yield here, process


PLAIN = bytes(ethernet() / inner_ipv4())
LAST = bytes(ethernet() / IP(src="10.9.9.9") / UDP(sport=7280, dport=7280) / Raw(SYN))
"""A message on a usual port from an address that nothing else comes from: behind it nothing more is sent."""


def read_until_last(process: subprocess.Popen[str]) -> list[dict[str, Any]]:
    """All messages up to the last."""
    found: list[dict[str, Any]] = []
    while not found or found[-1]["source"] != "10.9.9.9:7280":
        found.append(json.loads(read_lines(process, 1)[0]))
    return found[:-1]


@pytest.mark.long
@pytest.mark.usefixtures("namespaces")
@pytest.mark.parametrize("ports", [[], ["--port", "7280"], ["--any-port"]], ids=" ".join)
def test_tunnels_option_shows_the_message_in_every_tunnel(ports: list[str]) -> None:
    with sniff_on_link("--tunnels", "--json", *ports) as (here, process):
        send_frames(here, [tunnel.frame for tunnel in ETHERNET_TUNNELS] + [LAST])
        found = read_until_last(process)
    assert [tuple(message.get("tunnel", ())) for message in found] == [tunnel.tunnel for tunnel in ETHERNET_TUNNELS]


@pytest.mark.usefixtures("namespaces")
def test_without_tunnels_option_only_plain_and_fragmented_messages_are_shown() -> None:
    pieces = [bytes(ethernet() / part) for part in fragment(inner_ipv4() / Raw(bytes(4000)), 1400)]  # type: ignore[no-untyped-call]
    with sniff_on_link("--json") as (here, process):
        send_frames(
            here,
            [*(tunnel.frame for tunnel in ETHERNET_TUNNELS if "v4" in tunnel.name or "vxlan" in tunnel.name), *pieces],
        )
        send_frames(here, [LAST])
        found = read_until_last(process)
    assert [(message["length"], "tunnel" in message) for message in found] == [(len(SYN) + 4000, False)]


@pytest.mark.usefixtures("namespaces")
@pytest.mark.parametrize("frames", [[PLAIN], [ETHERNET_TUNNELS[0].frame]], ids=["none", "one"])
def test_tunnels_option_gives_a_hint_if_there_was_no_tunnel_traffic(frames: list[bytes]) -> None:
    with sniff_on_link("--tunnels", "-c", "1") as (here, process):
        send_frames(here, frames)
        _, said = process.communicate(timeout=TIMEOUT)
    assert ("no tunnel traffic on gossip" in said) == (frames == [PLAIN])


@pytest.mark.usefixtures("namespaces")
def test_message_after_a_flood_of_fragments_is_shown() -> None:
    with CaptureFile(UNUSUAL_CAPTURES / "dos-fragments.pcap.gz") as read:
        flood = [frame.data for frame in read]
    with sniff_on_link("--json") as (here, process):
        send_frames(here, [*flood, LAST])
        assert [message for message in read_until_last(process) if message["source"] == "10.9.9.9:7280"] == []
        process.send_signal(signal.SIGINT)
        _, said = process.communicate(timeout=TIMEOUT)
    assert "dropped" not in said


@pytest.mark.parametrize("tunnels", [False, True])
@pytest.mark.parametrize("count", [0, 1, 50, 51])
def test_udp_filter_can_be_built_for_many_ports(count: int, tunnels: bool) -> None:
    assert len(udp_filter(range(1, count + 1), tunnels=tunnels)) % 8 == 0
