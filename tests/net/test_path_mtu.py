# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests replaying and fuzzing through a router whose link to the node has a smaller MTU than our own."""

import subprocess
import sys
from contextlib import ExitStack, contextmanager
from typing import NamedTuple

import pytest

from scapy_chitchat import SynRecord, encode
from tests.support.capture_files import write_payloads
from tests.support.commands import COMMAND
from tests.support.namespaces import MTU, add_route, namespace
from tests.support.waiting import TIMEOUT

pytestmark = pytest.mark.usefixtures("namespaces")

SMALLER_MTU = 1400
LARGE = 1440
PREFIXES = {"IPv4": ("10.77.{}.{}", 24), "IPv6": ("fd77:{}::{}", 64)}

NODE = """
import socket, sys
from scapy_chitchat import SynAckRecord, encode
with socket.socket(socket.AF_INET6 if ":" in sys.argv[1] else socket.AF_INET, socket.SOCK_DGRAM) as node:
    node.bind((sys.argv[1], 7280))
    print("ready", flush=True)
    while True:
        data, sender = node.recvfrom(65535)
        print(len(data), flush=True)
        node.sendto(encode(SynAckRecord()), sender)
"""


class Path(NamedTuple):
    client: list[str]
    node_ip: str
    sizes: list[int]
    """The sizes of the datagrams that the node got. It is filled when the node has stopped."""


@contextmanager
def node_behind_router(family):
    address, prefix_length = PREFIXES[family]
    with ExitStack() as stack:
        client, router, host = (stack.enter_context(namespace(label)) for label in ("client", "router", "host"))
        for network, (end, mtu) in enumerate([(client, MTU), (host, SMALLER_MTU)], 1):
            link = f"link{network}"
            veth = f"link add {link} mtu {mtu} type veth peer name {link} mtu {mtu} netns {end[-1]}"
            subprocess.run([*router, "ip", *veth.split()], check=True)
            for number, side in enumerate([router, end], 1):
                subprocess.run([*side, "sh", "-c", f"echo 0 >/proc/sys/net/ipv6/conf/{link}/accept_dad"], check=True)
                own = f"{address.format(network, number)}/{prefix_length}"
                subprocess.run([*side, "ip", "address", "add", own, "dev", link], check=True)
                subprocess.run([*side, "ip", "link", "set", link, "up"], check=True)
            add_route(end, address.format(network, 1))
        forward = "cd /proc/sys/net && echo 1 >ipv4/ip_forward && echo 1 >ipv6/conf/all/forwarding"
        subprocess.run([*router, "sh", "-c", forward], check=True)

        path = Path(client, address.format(2, 2), [])
        node = subprocess.Popen([*host, sys.executable, "-c", NODE, path.node_ip], stdout=subprocess.PIPE, text=True)
        try:
            assert node.stdout.readline() == "ready\n"
            yield path
        finally:
            node.kill()
            path.sizes.extend(map(int, node.communicate()[0].split()))


def replay_syns(path, folder, sizes):
    """Replay Syns that are padded to these sizes, which tells them apart from the questions that replay asks."""
    syns = [encode(SynRecord(cluster_id="c")).ljust(size, b"\0") for size in sizes]
    capture = folder / "syns.pcap"
    write_payloads(capture, [(syn, "127.0.0.1", "127.0.0.2") for syn in syns])
    target = f"[{path.node_ip}]:7280" if ":" in path.node_ip else f"{path.node_ip}:7280"
    command = [*path.client, *COMMAND, "replay", "--to", target, "--allow-remote", "--rate", "20", str(capture)]
    return subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT, check=False)


def test_replay_over_ipv4_delivers_every_message(tmp_path):
    sizes = [20, LARGE, 21, LARGE + 1, 22]
    with node_behind_router("IPv4") as path:
        result = replay_syns(path, tmp_path, sizes)
    assert [size for size in path.sizes if size in sizes] == sizes
    assert "answered    5 of 5" in result.stdout
    assert result.returncode == 0


def test_replay_over_ipv6_carries_on_and_reports_the_message_that_the_router_dropped(tmp_path):
    sizes = [20, LARGE, 21, 22]
    with node_behind_router("IPv6") as path:
        first = replay_syns(path, tmp_path, sizes)
        second = replay_syns(path, tmp_path, sizes)
    assert [size for size in path.sizes if size in sizes] == [20, 21, 22, *sizes]
    assert "answered    3 of 4" in first.stdout
    assert "a router dropped at least 1 message" in first.stderr
    assert (first.returncode, second.returncode) == (1, 0)


FUZZER = """
import sys
from scapy_chitchat.fuzz.targets.sockets import TargetSockets
sockets = TargetSockets((sys.argv[1], 7280, 0, 0) if ":" in sys.argv[1] else (sys.argv[1], 7280))
def probe():
    return sockets.ask(b"?", 5, lambda answer: True, lambda: False)
assert probe()
for size in map(int, sys.argv[2:]):
    sockets.tell(bytes(size))
sockets.discard_answers()
assert probe()
"""


@pytest.mark.parametrize("family", PREFIXES)
def test_whole_case_of_the_fuzzer_arrives_before_its_last_probe(family):
    case = [LARGE, 21, LARGE + 1, 22]
    with node_behind_router(family) as path:
        subprocess.run([*path.client, sys.executable, "-c", FUZZER, path.node_ip, *map(str, case)], check=True)
    assert path.sizes[-5:] == [*case, 1]
