# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for options that take addresses in unusual forms: IPv4-mapped, link-local, or with an IPv6 zone."""

import os
import subprocess

import pytest

from scapy_chitchat import encode
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.net.packets import Endpoints
from scapy_chitchat.records.classes import Syn
from tests.support.commands import COMMAND, run
from tests.support.namespaces import namespace
from tests.support.peers import running_nodes
from tests.support.releases import NEWEST
from tests.support.scripted_messages import Entry, ScriptedNode, digest_records
from tests.support.waiting import TIMEOUT

MAPPED_NODE = ScriptedNode(1, name="a", advertised="[::ffff:10.0.0.1]:7280")
LINK_LOCAL_NODE = ScriptedNode(2, name="b", advertised="[fe80::2]:7280")


def write_syns(path, *syns):
    """Write (microseconds, source, destination) triples. Every Syn lists MAPPED_NODE and LINK_LOCAL_NODE."""
    digest = digest_records({MAPPED_NODE: Entry(heartbeat=1), LINK_LOCAL_NODE: Entry(heartbeat=1)})
    syn = encode(Syn(cluster_id="c", digest=digest))
    with CaptureWriter(path) as writer:
        for microseconds, source, destination in syns:
            writer.datagram(Endpoints(source, 7280, destination, 7280), syn, 10**18 + 1000 * microseconds)
    return path


@pytest.mark.parametrize(
    ("sender", "source"),
    [
        ("a", "10.0.0.1:7280"),
        ("[::ffff:10.0.0.1]:7280", "10.0.0.1:7280"),
        ("::ffff:10.0.*", "10.0.0.1:7280"),
        ("b", "[fe80::2]:7280"),
        ("[fe80::2%eth0]:7280", "[fe80::2]:7280"),
    ],
)
def test_from_matches_ipv4_mapped_and_zoned_addresses(tmp_path, sender, source):
    capture = write_syns(tmp_path / "a.pcapng", (0, "10.0.0.1", "10.0.0.9"), (1, "fe80::2", "fe80::9"))
    assert run("read", "--fields", "source", "--from", sender, capture).stdout.split() == [source]


@pytest.mark.parametrize(
    ("second_start", "expected_copies"),
    [pytest.param(-5, 1, id="overlapping captures"), pytest.param(1, 2, id="consecutive captures")],
)
def test_dedup_drops_a_repeated_syn_only_if_the_captures_overlap(tmp_path, second_start, expected_copies):
    """The sender is in no digest and never answers, so only the times can tell a copy from a retransmission."""
    sender, other_sender, receiver = "fd00::3", "fd00::4", "fd00::1"
    first = write_syns(tmp_path / "a.pcapng", (0, sender, receiver))
    second = write_syns(tmp_path / "b.pcapng", (second_start, other_sender, receiver), (2, sender, receiver))
    sources = run("read", "--dedup", "--fields", "source", first, second).stdout.split()
    assert sorted(sources) == ["[fd00::3]:7280"] * expected_copies + ["[fd00::4]:7280"]


# --- probing a real node at a link-local address, in a network namespace ---


def ip(inside, command):
    subprocess.run([*inside, "ip", *command.split()], check=True)


def probe(inside, address):
    command = [*inside, *COMMAND, "probe", address, "--cluster", "test"]
    return subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT)


@pytest.mark.long
@pytest.mark.usefixtures("namespaces", "peer")
def test_probe_treats_a_link_local_address_as_local_only_in_its_zone():
    with namespace() as inside:
        ip(inside, "link add here index 42 type veth peer name there")
        ip(inside, "link set here up")
        ip(inside, "link set there up")
        ip(inside, "addr add fe80::1/64 dev here nodad")
        node = {"version": NEWEST, "node_id": "a", "listen": "[fe80::1%42]:7280", "keys": {"k": "v"}}
        with running_nodes(node, command_prefix=inside):
            for _ in range(2):  # The second probe shows that the first one didn't add a member.
                assert "1 member, 1 key" in probe(inside, "[fe80::1%here]:7280").stdout
            assert "--allow-remote" in probe(inside, "[fe80::1%there]:7280").stderr


@pytest.mark.long
@pytest.mark.usefixtures("namespaces", "peer")
def test_probe_reads_several_datagrams_of_keys_from_a_link_local_node():
    keys = {f"k{number}": os.urandom(900).hex() for number in range(100)}  # 90 kB even after compression
    node = {"version": NEWEST, "node_id": "a", "listen": "[::]:7280", "advertise": "[fe80::1]:7280", "keys": keys}
    with namespace() as inside, running_nodes(node, command_prefix=inside) as nodes:
        ip(inside, "addr add fe80::1/64 dev lo nodad")
        assert "1 member, 100 keys" in probe(inside, "[fe80::1%lo]:7280").stdout
        assert len(nodes.ask("a", "state")["nodes"]) == 1
