# SPDX-License-Identifier: GPL-2.0-or-later
"""Replay as a command, into files and onto interfaces."""

from __future__ import annotations

import os
import re
import shlex
import signal
import socket
import subprocess
from pathlib import Path

import pytest

from scapy_chitchat import Chitchat, ChitchatSyn, read_messages
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.net.packets import Endpoints, ip_packets
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import COMMAND, run
from tests.support.namespaces import NoNamespaces, check_namespaces
from tests.support.replaying import LOOPBACK_ENDPOINTS, REPLAY_COMMAND, THREE_NODES_CLUSTER_ID
from tests.support.systems import needs_unix
from tests.support.udp import UdpReceiver
from tests.support.waiting import TIMEOUT

# --- into a file, and onto an interface ---


def test_replay_w_writes_rewritten_messages_with_their_due_times(tmp_path: Path) -> None:
    path = tmp_path / "out.pcapng"
    done = run(
        "replay", "-w", path, "--cluster-id", "c", "--map-addr", "127.0.0.1=10.0.0.1", "--speed", "2", THREE_NODES_PCAP
    )
    assert done.returncode == 0, done.stderr
    before, after = list(read_messages(THREE_NODES_PCAP)), list(read_messages(path))
    assert len(before) == len(after)
    assert {captured.source for captured in after} == {"10.0.0.1:7280", "127.0.0.2:7280", "127.0.0.3:7280"}
    assert {getattr(captured.message, "cluster_id", "c") for captured in after} == {"c"}
    assert float(after[-1].time - after[0].time) == pytest.approx(float(before[-1].time - before[0].time) / 2)


def test_replay_w_does_not_wait_for_pauses(tmp_path: Path) -> None:
    capture = tmp_path / "rare.pcapng"
    with CaptureWriter(capture) as out:
        for moment in (0, 3600 * 10**9):
            out.datagram(LOOPBACK_ENDPOINTS, bytes(Chitchat() / ChitchatSyn()), moment)
    done = run("replay", "-w", tmp_path / "out.pcapng", "--cluster-id", "c", capture)
    assert done.returncode == 0
    assert "due" not in done.stderr


@pytest.mark.parametrize(
    ("option", "ending"),
    [
        (("--map-node", "nobody=a"), "the nodes are node-0, node-1, node-2"),
        (("--map-addr", "10.9.9.9=10.0.0.1"), "check --map-node and --map-addr"),
        (("--from", "nobody"), "choose from node-0, node-1, node-2"),
        (("--from", "10.9.9.9"), "choose from 127.0.0.1:7280, 127.0.0.2:7280, 127.0.0.3:7280"),
    ],
)
def test_unknown_node_or_address_gets_suggestions(option: tuple[str, str], ending: str, tmp_path: Path) -> None:
    assert run("replay", "-w", tmp_path / "out.pcapng", *option, THREE_NODES_PCAP).stderr.strip().endswith(ending)


def test_ip_packets_have_correct_lengths_and_checksums() -> None:
    from scapy.layers.inet import IP, UDP
    from scapy.layers.inet6 import IPv6

    for ends, layer in ((LOOPBACK_ENDPOINTS, IP), (Endpoints("::1", 1, "fe80::2", 2), IPv6)):
        for data in (b"", b"odd", bytes(range(256)) * 200):
            (packet,) = ip_packets(ends, data, 7)
            again = layer(packet)
            del again[UDP].chksum, again[UDP].len
            if layer is IP:
                del again.chksum, again.len
            assert bytes(again) == packet
            pieces = list(ip_packets(ends, data, 7, mtu=1500))
            assert max(map(len, pieces)) <= 1500
    assert len(list(ip_packets(LOOPBACK_ENDPOINTS, bytes(65507), 7))) == 1


def test_fragments_of_a_large_message_can_be_reassembled(tmp_path: Path) -> None:
    data = bytes(Chitchat() / ChitchatSyn(cluster_id="x" * 60000))
    for ends in (LOOPBACK_ENDPOINTS, Endpoints("::1", 7280, "::1", 7280)):
        path = tmp_path / "fragments.pcapng"
        with CaptureWriter(path) as out:
            for packet in ip_packets(ends, data, 5, mtu=1500):
                out.write(packet, 10**18, "a piece")
        assert [captured.data for captured in read_messages(path)] == [data]


@pytest.mark.usefixtures("private_network")
@pytest.mark.long
def test_as_captured_delivers_packets_to_their_captured_address() -> None:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as listening:
        listening.bind(("127.0.0.3", 7280))
        listening.settimeout(TIMEOUT)
        done = run(
            "replay",
            "--as-captured",
            "-i",
            "lo",
            "--speed",
            "50",
            "--cluster-id",
            THREE_NODES_CLUSTER_ID,
            THREE_NODES_PCAP,
        )
        assert done.returncode == 0, done.stderr
        assert listening.recv(65536)[:2] == b"\x53\xb0"


@pytest.mark.long
def test_as_captured_finds_interfaces_in_its_own_network_namespace() -> None:
    """In a namespace that shows another one's /sys, as ``unshare -n`` does."""
    try:
        check_namespaces()
    except NoNamespaces as why:
        pytest.skip(str(why))
    outer = sorted(set(os.listdir("/sys/class/net")) - {"lo"})
    inner = shlex.join(
        map(str, [*REPLAY_COMMAND, "--as-captured", "--allow-remote", "-i", "inner0", "--asap", THREE_NODES_PCAP])
    )
    link = "ip link add inner0 type veth peer name inner1 && ip link set inner0 up && ip link set inner1 up"
    done = subprocess.run(["unshare", "-n", "sh", "-c", f"{link} && exec {inner}"], capture_output=True, text=True)
    if "nknown device type" in done.stderr:
        pytest.skip("there are no veth interfaces here")
    assert done.returncode == 0, done.stderr
    assert done.stdout.startswith("sent        564 ")
    for name in (*outer[:1], "nothere"):
        words = [
            "unshare",
            "-n",
            *map(str, REPLAY_COMMAND),
            "--as-captured",
            "--allow-remote",
            "-i",
            name,
            str(THREE_NODES_PCAP),
        ]
        done = subprocess.run(words, capture_output=True, text=True, timeout=60)
        assert done.returncode == 1
        assert f"there is no interface {name}; choose from lo" in done.stderr


# --- as a command ---


def test_replay_to_remote_address_without_allow_remote_exits_2() -> None:
    done = run("replay", "--to", "192.0.2.1:7280", THREE_NODES_PCAP)
    assert done.returncode == 2
    assert "--allow-remote" in done.stderr


@pytest.mark.long
@pytest.mark.parametrize(
    ("options", "sentence"),
    [
        ([], "specify a target: --to"),
        (["--to", "127.0.0.1:1", "--speed", "2", "--asap"], "choose one"),
        (["--as-captured"], "must be used together"),
        (["-w", os.devnull, "--verify"], "queries the node"),
        (["--to", "127.0.0.1:1", "--no-window"], "needs --asap"),
        (["--to", "127.0.0.1:1", "--map-node", "x"], "not of the form OLD=NEW"),
        (["--to", "127.0.0.1:1", "--map-addr", "x=y"], "not an IP address"),
        (["-w", os.devnull, "--loop", "0"], "never end"),
        (["--to", "127.0.0.1:1", "--rate", "1", "--max-gap", "1"], "--max-gap cannot be used"),
    ],
)
def test_invalid_options_exit_2_with_one_line(options: list[str], sentence: str) -> None:
    done = run("replay", *options, THREE_NODES_PCAP)
    assert done.returncode == 2
    assert sentence in done.stderr
    assert done.stderr.count("\n") == 1


@pytest.mark.long
def test_replay_to_closed_port_exits_1(udp_receiver: UdpReceiver) -> None:
    udp_receiver.socket.close()
    done = run("replay", "--to", udp_receiver.endpoint, "--asap", THREE_NODES_PCAP)
    assert done.returncode == 1
    assert "nothing is listening" in done.stderr


@pytest.mark.parametrize("stop", [signal.SIGINT, signal.SIGTERM])
@needs_unix("SIGINT for one process; tests/windows/walk.py presses Ctrl-C")
def test_interrupted_replay_prints_its_summary_and_exits_130(udp_receiver: UdpReceiver, stop: signal.Signals) -> None:
    command = [*COMMAND, "replay"]
    options = ["--to", udp_receiver.endpoint, "--type", "Syn", "--loop", "0", "--rate", "500", str(THREE_NODES_PCAP)]
    process = subprocess.Popen([*command, *options], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    try:
        udp_receiver.socket.settimeout(TIMEOUT)
        for _ in range(20):
            udp_receiver.socket.recv(65536)
        process.send_signal(stop)
        out, _ = process.communicate(timeout=TIMEOUT)
    finally:
        process.kill()
    assert process.returncode == 130
    assert out.startswith("sent ")


@pytest.mark.long
def test_replay_w_accepts_the_earliest_and_latest_timestamps(tmp_path: Path, udp_receiver: UdpReceiver) -> None:
    messages = list(read_messages(THREE_NODES_PCAP))[:2]
    first, last = tmp_path / "first.pcapng", tmp_path / "last.pcapng"
    for path, moment in ((first, 0), (last, 2**64 - 1)):
        with CaptureWriter(path) as out:
            out.datagram(Endpoints("127.0.0.1", 7280, "127.0.0.1", 7280), messages[0].data, moment)
            out.datagram(Endpoints("127.0.0.1", 7280, "127.0.0.1", 7280), messages[1].data, 2**64 - 1)
    written = tmp_path / "out.pcapng"
    done = run("replay", "-w", written, first, last)
    assert done.returncode == 0, done.stderr
    assert [message.data for message in read_messages(written)] == [messages[n].data for n in (0, 1, 0, 1)]
    process = subprocess.Popen(
        [*REPLAY_COMMAND, "--to", udp_receiver.endpoint, str(first)],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    )
    udp_receiver.socket.settimeout(TIMEOUT)
    assert udp_receiver.socket.recv(65536) == messages[0].data  # the next is due in 584 years
    process.send_signal(signal.SIGINT)
    output, errors = process.communicate(timeout=TIMEOUT)
    assert re.match("sent +(1 message|0 messages),", output)  # the first may not be counted yet
    assert "Traceback" not in errors
