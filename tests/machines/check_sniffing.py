# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks in a guest that ``sniff`` saves the same gossip as tcpdump, while real nodes talk across two network cards."""

import socket
import subprocess
import time
from collections import Counter
from contextlib import contextmanager
from typing import NamedTuple

import pytest

from scapy_chitchat import read_messages
from tests.machines.commands import capturing
from tests.support.commands import run
from tests.support.peers import running_nodes
from tests.support.releases import NEWEST
from tests.support.sniffing import running_tcpdump
from tests.support.waiting import wait_until

pytestmark = pytest.mark.usefixtures("namespaces")

FAR = ["ip", "netns", "exec", "far"]
LARGE_VALUE = "".join(f"{number * 2654435761 % 2**32:08x}" for number in range(1500))
"""Even when it's compressed, this needs several IP fragments."""


class Link(NamedTuple):
    """A way to join the two ends. In the commands, {card} is an end's card, and {here} and {there} are 1 and 2."""

    network: str
    interface: str
    commands: str = ""
    sniff_options: tuple[str, ...] = ()


TUNNEL_ENDS = "local 10.9.0.{here} remote 10.9.0.{there}"
VXLAN = f"link add top type vxlan id 5 dstport 4789 {TUNNEL_ENDS}"
LINKS = {
    "IPv6": Link("fd09::", "eth0"),
    "any": Link("10.9.0.", "any"),
    "VLAN": Link("10.9.1.", "top", "link add top link {card} type vlan id 5"),
    "bridge": Link(
        "10.9.1.", "top", "link add top type bridge\nlink add port link {card} up master top type vlan id 6"
    ),
    "VXLAN": Link("10.9.1.", "top", VXLAN),
    "VXLAN from outside": Link("10.9.1.", "eth0", VXLAN, ("--tunnels",)),
    "IPIP": Link("10.9.1.", "top", f"link add top type ipip {TUNNEL_ENDS}"),
    "GRE": Link("10.9.1.", "top", f"link add top type gre {TUNNEL_ENDS}"),
}


def on_both_ends(commands, *, check=True):
    for prefix, card, here, there in (([], "eth0", 1, 2), (FAR, "eth1", 2, 1)):
        script = commands.format(card=card, here=here, there=there) + "\n"
        subprocess.run([*prefix, "ip", "-batch", "-"], input=script, text=True, check=check, capture_output=not check)


@pytest.fixture(scope="module", autouse=True)
def cards():
    """Move one card into a namespace, or the kernel would use loopback instead of the cable."""
    near, far = (name for _, name in socket.if_nameindex() if name != "lo")
    commands = f"netns add far\nlink set {near} name eth0\nlink set {far} netns far name eth1\n"
    subprocess.run(["ip", "-batch", "-"], input=commands, text=True, check=True)
    on_both_ends("link set lo up\nlink set {card} up")
    on_both_ends("address add 10.9.0.{here}/24 dev {card}\naddress add fd09::{here}/64 dev {card} nodad")


@contextmanager
def connected_by(link):
    if link.commands:
        on_both_ends(link.commands + "\nlink set top up\naddress add 10.9.1.{here}/24 dev top")
    try:
        yield
    finally:
        on_both_ends("link delete top\nlink delete port", check=False)


def gossip(link, seconds):
    """Run one node here and two at the far end, until they have each other's large keys and ``seconds`` are over."""
    addresses = {"a": (1, 7280), "b": (2, 7280), "c": (2, 7282)}
    template = "[{}{}]:{}" if ":" in link.network else "{}{}:{}"
    listen = {name: template.format(link.network, *address) for name, address in addresses.items()}
    common = {"version": NEWEST, "interval": 1000, "seeds": [listen["a"]], "keys": {"large": LARGE_VALUE}}
    a, b, c = ({**common, "node_id": name, "listen": address} for name, address in listen.items())
    with running_nodes(a) as near, running_nodes(b, c, command_prefix=FAR):
        wait_until(lambda: sum(member["max_version"] > 0 for member in near.members_known_to("a").values()) == 3)
        time.sleep(seconds)


def messages_in(path):
    return Counter((message.source, message.destination, message.data) for message in read_messages(path))


def check_against_tcpdump(link, folder, seconds):
    ours, theirs = folder / "sniff.pcapng", folder / "tcpdump.pcap"
    with (
        connected_by(link),
        capturing("-i", link.interface, *link.sniff_options, "-w", ours),
        running_tcpdump(link.interface, theirs),
    ):
        gossip(link, seconds)
        time.sleep(2)  # libpcap hands over its frames once a second
    expected = messages_in(theirs)
    assert sum(len(data) > 1500 for _, _, data in expected) >= 2, "the nodes should have sent fragments"
    assert messages_in(ours).total() == expected.total()
    assert messages_in(ours) == expected
    return ours


def test_capture_of_a_healthy_cluster_is_complete_and_has_no_problem(tmp_path):
    result = run("diagnose", check_against_tcpdump(Link("10.9.0.", "eth0"), tmp_path, seconds=40))
    assert "No problem found" in result.stdout
    assert result.returncode == 0


@pytest.mark.parametrize("name", LINKS)
def test_sniff_saves_the_same_messages_as_tcpdump(name, tmp_path):
    check_against_tcpdump(LINKS[name], tmp_path, seconds=3)
