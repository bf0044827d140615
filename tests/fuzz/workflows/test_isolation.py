# SPDX-License-Identifier: GPL-2.0-or-later
"""Nobody else is hit: a fuzzed node on a network with somebody else's node of the same cluster."""

from __future__ import annotations

import re
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from ipaddress import IPv6Address, ip_address
from pathlib import Path
from typing import Any

import pytest

from scapy_chitchat.capture import read_messages
from scapy_chitchat.fuzz import STRATEGIES, case
from scapy_chitchat.fuzz.process import TargetDownError
from scapy_chitchat.fuzz.strategies.messages import entry, syn_ack
from scapy_chitchat.fuzz.strategies.variation import with_captured
from scapy_chitchat.fuzz.targets.port import is_reachable
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.records.codec import encode
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.replay.remote_addresses import names_elsewhere
from tests.support import PCAPS
from tests.support.fuzzing import CONTEXT, FUZZ_COMMAND
from tests.support.namespaces import VETH, add_route, linked_namespaces
from tests.support.peers import Oracle, RunningNodes, running_nodes

HERE, THERE = "10.77.0.1", "10.77.0.2"

LISTEN = f"""
import socket
with socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3)) as link:
    link.bind(({VETH!r}, 0))
    print("listening", flush=True)
    while True:
        frame, (_, _, kind, *_) = link.recvfrom(65536)
        incoming, icmp6 = kind == 0, frame[12:14] == b"\\x86\\xdd" and frame[20] in (0, 58)
        if incoming and not icmp6:  # by which the kernel itself looks for neighbours
            print(frame[:60].hex(), flush=True)
"""
"""Prints all frames that come over the link, those of ARP as well: who asks for an address wants to send to it."""


@contextmanager
def heard(command_prefix: list[str], path: Path) -> Iterator[None]:
    """Write what comes over the link into a file."""
    with path.open("wb") as out:
        process = subprocess.Popen([*command_prefix, sys.executable, "-c", LISTEN], stdout=out)
        try:
            while not path.read_text("utf-8"):
                assert process.poll() is None
            yield
        finally:
            process.kill()
            process.wait()


def held(nodes: RunningNodes) -> dict[str, Any]:
    """What the bystander holds, without what changes by itself."""
    state = nodes.ask("bystander", "state")
    return {"panics": state["panics"], "members": [{**node, "heartbeat": 0} for node in state["nodes"]]}


def fuzzed(peer: Path, folder: Path, *options: str) -> tuple[list[str], bool]:
    """Fuzz a node that listens for everybody. Gives what came over the link, and whether the bystander has changed."""
    node = f"{peer} node --version 0.13 --node-id own --listen 0.0.0.0:7280 --advertise 127.0.0.1:7280"
    spawn = f"{node} --cluster-id test --interval 10"
    bystander = {"version": "0.13", "node_id": "bystander", "listen": "0.0.0.0:7280", "advertise": f"{THERE}:7280"}
    with (
        linked_namespaces([f"{HERE}/24"], [f"{THERE}/24"]) as (here, there),
        running_nodes(bystander, command_prefix=there) as nodes,
    ):
        add_route(here, THERE)
        before = held(nodes)
        everything = folder / "known.txt"
        everything.write_text("*\n")  # nothing is narrowed, so that the time goes into cases
        options = (*options, "--known", str(everything))
        with heard(there, folder / "heard"):
            command = [
                *here,
                *FUZZ_COMMAND,
                "run",
                "--to",
                "127.0.0.1:7280",
                "--spawn",
                spawn,
                "-o",
                str(folder),
                *options,
            ]
            done = subprocess.run(command, capture_output=True, text=True, timeout=300)
            assert done.returncode == 0, done.stderr
            assert " cases, " in done.stdout
            assert "other machines can reach the node" in done.stderr
            after = held(nodes)
        return (folder / "heard").read_text("utf-8").split()[1:], after != before


CAPTURES = [PCAPS / name for name in ("v0-ipv6.pcap", "v0-three-nodes.pcap", "v1-five-nodes.pcap")]


@pytest.mark.long
@pytest.mark.usefixtures("namespaces")
@pytest.mark.parametrize("strategy", STRATEGIES)
def test_fuzzed_node_sends_nothing_to_another_machine(peer: Path, tmp_path: Path, strategy: str) -> None:
    captures = [f"--capture={path}" for path in CAPTURES]
    frames, changed = fuzzed(peer, tmp_path, "-n", "1000", "--time", "10", "--strategy", strategy, *captures)
    assert not frames
    assert not changed


@pytest.mark.usefixtures("namespaces")
def test_fuzzed_node_reaches_the_bystander_with_allow_remote(peer: Path, tmp_path: Path) -> None:
    """So the test above can fail."""
    frames, changed = fuzzed(peer, tmp_path, "-n", "300", "--strategy", "addresses", "--allow-remote")
    assert frames
    assert changed


@pytest.mark.parametrize("allow_remote", [False, True])
def test_start_refuses_a_node_with_remote_members_unless_allowed(allow_remote: bool) -> None:
    members = [ChitchatId("own", 1, ""), ChitchatId("other", 2, "192.0.2.7:7280")]
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as node:
        node.bind(("127.0.0.1", 0))
        address = node.getsockname()
        members[0] = members[0]._replace(gossip_advertise_addr=f"127.0.0.1:{address[1]}")

        def answer() -> None:
            _, sender = node.recvfrom(65536)
            node.sendto(encode(syn_ack(map(entry, members), ())), sender)

        answering = threading.Thread(target=answer)
        answering.start()
        target = Target(address, cluster_id="c", allow_remote=allow_remote)
        refused = pytest.raises(TargetDownError, match=r"members on other machines \(192\.0\.2\.7:7280\)")
        with nullcontext() if allow_remote else refused:
            target.start()
        assert not is_reachable(address)
        answering.join()
        target.close()


ADDRESS = re.compile(r"(?<![\d.])(\d{1,3}(?:\.\d{1,3}){3}|\[[0-9a-f:.]{2,45}\]):\d{1,5}")


def is_loopback(text: str) -> bool:
    ip = ip_address(text.strip("[]"))
    return (ip.ipv4_mapped or ip if isinstance(ip, IPv6Address) else ip).is_loopback


@pytest.mark.parametrize("version", ["0.9", "0.10", "0.11", "0.13"])
def test_names_elsewhere_flags_every_remote_address_that_a_real_node_decodes(peer: Path, version: str) -> None:
    """Malformed cases, too: what one version refuses another may take."""
    context = with_captured(CONTEXT, [message.data for message in read_messages(CAPTURES)][::9])
    cases = [case(name, 1, number, context).messages for name in STRATEGIES for number in range(60)]
    own = context.receiver.gossip_advertise_addr
    messages = [data for sent in cases for data in sent if len(data) < 10_000]
    sent = [data for data in messages if not names_elsewhere(data, own)]
    assert len(messages) * 0.8 < len(sent) < len(messages)
    with Oracle(version) as node:
        read = [set(ADDRESS.findall(answer.get("debug", ""))) for answer in node.ask(messages)]
    away = {data for data, found in zip(messages, read, strict=True) if not all(map(is_loopback, found))}
    assert away
    assert not away & set(sent)
