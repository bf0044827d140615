# SPDX-License-Identifier: GPL-2.0-or-later
"""An address has one meaning, also if it is mapped, has a zone, or is in no digest."""

import os
import subprocess
import sys

import pytest

from scapy_chitchat import encode
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.net.packets import Endpoints
from scapy_chitchat.records.classes import NodeDigest, Syn
from tests.support.commands import COMMAND, run
from tests.support.namespaces import namespace
from tests.support.peers import running_nodes

DIGEST = (NodeDigest("a", 1, "[::ffff:10.0.0.1]:7280", 1, 0, 0), NodeDigest("b", 1, "[fe80::2]:7280", 1, 0, 0))
SYN = encode(Syn(cluster_id="c", digest=DIGEST))


def write(path, ends, nanoseconds):
    with CaptureWriter(path) as writer:
        for (source, destination), time in zip(ends, nanoseconds, strict=True):
            writer.datagram(Endpoints(source, 7280, destination, 7280), SYN, 10**18 + time)
    return path


@pytest.mark.parametrize(
    ("sender", "frame"),
    [("a", 1), ("[::ffff:10.0.0.1]:7280", 1), ("::ffff:10.0.*", 1), ("b", 2), ("[fe80::2%eth0]:7280", 2)],
)
def test_from_matches_ipv4_mapped_and_zoned_addresses(tmp_path, sender, frame):
    capture = write(tmp_path / "a.pcapng", [("10.0.0.1", "10.0.0.9"), ("fe80::2", "fe80::9")], [0, 1])
    assert run("read", "--fields", "frame", "--from", sender, capture).stdout.split() == [str(frame)]


@pytest.mark.parametrize(("second", "left"), [((-5, 1), 2), ((1, 2), 3)], ids=["at the same time", "rotated"])
def test_dedup_drops_a_repeated_syn_only_if_the_captures_overlap(tmp_path, second, left):
    ends = ("fd00::3", "fd00::1")
    one, other = write(tmp_path / "a.pcapng", [ends], [0]), tmp_path / "b.pcapng"
    write(other, [("fd00::4", "fd00::1"), ends], [1000 * time for time in second])
    assert len(run("read", "--dedup", "--fields", "frame", one, other).stdout.split()) == left


IN_NAMESPACE = """
ip link set lo up && ip link add here type veth peer name there && ip link set here up && ip link set there up
ip addr add fe80::1/64 dev here nodad
(sleep 60) | "$1" node --version 0.13 --node-id a --cluster-id c --key k=v --listen "[fe80::1%$(ip -o link show here | cut -d: -f1)]:7280" >/dev/null &
for try in $(seq 100); do ss -uln | grep -q 7280 && break; sleep 0.1; done
for zone in here here there; do "$2" -m scapy_chitchat probe "[fe80::1%$zone]:7280" --cluster-id c 2>&1 | head -n 1; done
"""  # noqa: E501


@pytest.mark.long
@pytest.mark.usefixtures("namespaces")
def test_probe_treats_a_link_local_address_as_local_only_in_its_zone(peer):
    command = ["unshare", "-npf", "sh", "-c", IN_NAMESPACE, "sh", peer, sys.executable]
    first, again, elsewhere = subprocess.check_output(command, text=True, timeout=120).splitlines()
    assert all("1 member, 1 key" in line for line in (first, again))
    assert "--allow-remote" in elsewhere


@pytest.mark.long
@pytest.mark.usefixtures("namespaces", "peer")
def test_probe_reads_several_datagrams_of_keys_from_a_link_local_node():
    keys = {f"k{n}": os.urandom(900).hex() for n in range(100)}
    node = {"version": "0.13", "node_id": "a", "listen": "[::]:7280", "advertise": "[fe80::1]:7280", "keys": keys}
    with namespace() as inside, running_nodes(node, command_prefix=inside) as nodes:
        subprocess.run([*inside, "ip", "addr", "add", "fe80::1/64", "dev", "lo", "nodad"], check=True)
        command = [*inside, *COMMAND, "probe", "[fe80::1%lo]:7280", "--cluster", "test"]
        assert "1 member, 100 keys" in subprocess.check_output(command, text=True)
        assert len(nodes.ask("a", "state")["nodes"]) == 1
