# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``sniff --tunnels`` on a real link, where a tunnelled message has to get past both of our packet filters."""

import json

import pytest
from scapy.layers.inet import UDP, fragment

from tests.support.encapsulations import ETHERNET_TUNNELS
from tests.support.lab import ETHER_TO_HOST, IPV4_TO_HOST
from tests.support.packets import LARGE_SYN, SYN
from tests.support.sniffing import run_sniff

GOSSIP_HEADERS = ETHER_TO_HOST / IPV4_TO_HOST / UDP(sport=7280, dport=7280)
NO_TUNNELS_HINT = "no tunnel traffic on e1"


def sniff_frames(lab, frames, *options):
    """Run ``sniff --json`` while the frames arrive. Return the messages and standard error."""
    with lab.on_host():
        result = run_sniff("-i", "e1", "--json", *options, traffic=lambda: lab.send_frames(*frames))
    return [json.loads(line) for line in result.stdout.splitlines()], result.stderr


@pytest.mark.parametrize("ports", ["", "--port 7280", "--any-port"], ids=lambda ports: ports or "default ports")
def test_tunnels_option_shows_the_message_in_every_tunnel(lab, ports):
    messages, stderr = sniff_frames(lab, [tunnel.frame for tunnel in ETHERNET_TUNNELS], "--tunnels", *ports.split())
    assert [tuple(message.get("tunnel", ())) for message in messages] == [tunnel.tunnel for tunnel in ETHERNET_TUNNELS]
    assert NO_TUNNELS_HINT not in stderr


def test_without_tunnels_option_only_plain_and_fragmented_messages_are_shown(lab):
    tunnelled = [tunnel.frame for tunnel in ETHERNET_TUNNELS if "vxlan" in tunnel.name]
    messages, _ = sniff_frames(lab, [*tunnelled, *fragment(GOSSIP_HEADERS / LARGE_SYN, 1400), GOSSIP_HEADERS / SYN])
    assert [(message["length"], message.get("tunnel")) for message in messages] == [
        (len(LARGE_SYN), None),
        (len(SYN), None),
    ]


def test_tunnels_option_gives_a_hint_if_there_was_no_tunnel_traffic(lab):
    messages, stderr = sniff_frames(lab, [GOSSIP_HEADERS / SYN], "--tunnels")
    assert len(messages) == 1
    assert NO_TUNNELS_HINT in stderr
