# SPDX-License-Identifier: GPL-2.0-or-later
"""``scapy-chitchat sniff`` on loopback and in namespaces of its own."""

from __future__ import annotations

import io
import json
import os
import re
import signal
import socket
import subprocess
import sys
import threading
import time
from functools import partial
from pathlib import Path

import pytest
from scapy.layers.inet import IP, UDP
from scapy.layers.l2 import Dot1Q, Ether
from scapy.packet import Packet

from scapy_chitchat import (
    Chitchat,
    ChitchatSyn,
    NodeDigest,
    read_messages,
)
from scapy_chitchat.capture import CaptureFile
from tests.support.commands import PROGRAM
from tests.support.decompression_bombs import dense_ack
from tests.support.namespaces import linked_namespaces, send_frames
from tests.support.packets import SYN
from tests.support.peers import free_port
from tests.support.programs import needs_peer, needs_programs
from tests.support.sniffing import (
    LARGE_ACK,
    LISTENING_LINE,
    SNIFF_COMMAND,
    read_lines,
    running_sniff,
    running_tcpdump,
    send_udp,
)
from tests.support.systems import needs_root
from tests.support.waiting import TIMEOUT, wait_until, wait_until_at_least
from tools import live

pytestmark = pytest.mark.long


@needs_root
@pytest.mark.parametrize("host", ["127.0.0.1", "::1"])
def test_sniff_prints_each_message_as_it_arrives(host: str) -> None:
    port = free_port(host)
    with running_sniff("-i", "lo", "--port", str(port)) as process:
        send_udp(port, SYN, host=host)
        (line,) = read_lines(process, 1)
        assert f":{port}  Syn         V0" in line
        assert line.endswith("cluster=c  digest=1")
        send_udp(port, LARGE_ACK, host=host)
        (line,) = read_lines(process, 1)
        assert "Ack         V1" in line
        assert line.endswith("delta=1 node/1 key")


@needs_root
def test_sniff_shows_each_datagram_on_its_port_once_and_ignores_other_ports() -> None:
    port = free_port()
    with running_sniff("-i", "lo", "--port", str(port), "--json") as process:
        send_udp(free_port(), SYN)
        send_udp(port, SYN, b"not gossip", LARGE_ACK)
        first, second, third = map(json.loads, read_lines(process, 3))
    assert [message["frame"] for message in (first, second, third)] == [1, 2, 3]
    assert (first["type"], second["error"]["code"], third["type"]) == ("Syn", "bad-magic", "Ack")
    assert abs(first["time"] - time.time()) < 60


@needs_root
@pytest.mark.parametrize("interface", ["lo", "any"])
def test_any_port_recognizes_messages_by_their_header(interface: str) -> None:
    port = free_port()
    message = bytes(Chitchat() / ChitchatSyn(cluster_id=f"at {port}"))
    seen = threading.Event()

    def send_until_seen() -> None:
        while not seen.wait(0.1):
            send_udp(port, b"something else", message)

    with running_sniff("-i", interface, "--any-port", "--fields", "destination,cluster_id") as process:
        sender = threading.Thread(target=send_until_seen)
        sender.start()
        try:
            lines = iter(lambda: read_lines(process, 1)[0], "")  # of others too: whatever passes
            assert f"127.0.0.1:{port}\tat {port}" in lines, process.stderr and process.stderr.read()
        finally:
            seen.set()
            sender.join()


@needs_root
@pytest.mark.parametrize("way", [signal.SIGINT, signal.SIGTERM])
def test_signal_stops_sniff_after_showing_and_saving_the_backlog(way: signal.Signals, tmp_path: Path) -> None:
    port, kept = free_port(), tmp_path / "kept.pcapng"
    arguments = ["-i", "lo", "--port", str(port), "--json", "--summary", "--stats", "--user", "root", "-w", str(kept)]
    with running_sniff(*arguments, output=(tmp_path / "out").open("w")) as process:
        send_udp(port, *[SYN, LARGE_ACK] * 100)
        process.send_signal(way)
        time.sleep(0.002)
        process.send_signal(way)  # as timeout does
        _, said = process.communicate(timeout=TIMEOUT)
    assert process.returncode == 0
    shown = (tmp_path / "out").read_text("utf-8").splitlines()
    assert len(shown) == 200
    assert all(json.loads(line) for line in shown)
    assert "Node pairs" in said
    assert re.search(r"lost: frames dropped by the kernel +0 ", said)
    assert [message.data for message in read_messages(kept)] == [SYN, LARGE_ACK] * 100
    assert [message.as_json().decode() for message in read_messages(kept)] == shown


@needs_root
def test_count_option_stops_sniff_after_that_many_matching_messages() -> None:
    port = free_port()
    with running_sniff("-i", "lo", "--port", str(port), "-c", "2", "--type", "Syn") as process:
        send_udp(port, SYN, LARGE_ACK, SYN, SYN)
        out, said = process.communicate(timeout=TIMEOUT)
    assert (process.returncode, said) == (0, f"scapy-chitchat: listening on lo, UDP port {port}\n")
    assert len(out.splitlines()) == 2


@needs_root
@pytest.mark.parametrize(
    "filters",
    ["", "--key readiness", "--node a", "--type Ack", "--status Delete", "--from a", "--to b", "--findings"],
)
def test_sniff_warns_that_filters_do_not_apply_to_the_saved_file(filters: str, tmp_path: Path) -> None:
    saved = tmp_path / "saved.pcapng"
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as receiver:
        receiver.bind(("127.0.0.1", 0))
        port = receiver.getsockname()[1]
        with running_sniff(
            "-i", "lo", "--port", str(port), "--user", "root", "-w", str(saved), *filters.split()
        ) as process:
            send_udp(port, SYN, LARGE_ACK)
            process.send_signal(signal.SIGINT)
            _, said = process.communicate(timeout=TIMEOUT)
    note = f"scapy-chitchat: -w saves every message, not just the ones that match {filters}"
    assert said.splitlines()[1:2] == ([note] if filters else [])
    assert [message.data for message in read_messages(saved)] == [SYN, LARGE_ACK]


@needs_root
def test_sniff_suggests_any_port_if_it_saw_no_messages() -> None:
    done = subprocess.run(
        [*SNIFF_COMMAND, "-i", "lo", "--port", str(free_port()), "--seconds", "0.2"],
        capture_output=True,
        text=True,
        timeout=TIMEOUT,
        check=False,
    )
    assert (done.returncode, done.stdout) == (0, "")
    began, said = done.stderr.splitlines()
    assert began.startswith("scapy-chitchat: listening on lo, ")
    assert "--any-port for all ports" in said


@needs_root
def test_sniff_exits_0_when_its_output_pipe_is_closed() -> None:
    port = free_port()
    with running_sniff("-i", "lo", "--port", str(port)) as process:
        assert process.stdout
        send_udp(port, SYN)
        read_lines(process, 1)
        process.stdout.close()

        def ended() -> bool:
            send_udp(port, SYN)
            return process.poll() is not None

        wait_until(ended)
        assert process.returncode == 0
        assert process.stderr
        assert LISTENING_LINE.fullmatch(process.stderr.read())
        process.stdout = None


@pytest.mark.parametrize(
    ("arguments", "code", "says"),
    [
        (["-i", "nothing0"], 1, "no such interface; choose from"),
        (["-i", "lo", "--port", "1", "--any-port"], 2, "--port and --any-port"),
        ([], 2, "specify an interface with -i: "),
        (["--json"], 2, "specify an interface with -i: "),
    ],
)
def test_missing_interface_or_conflicting_options_give_a_one_line_error(
    arguments: list[str], code: int, says: str
) -> None:
    done = subprocess.run([*SNIFF_COMMAND, *arguments], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout) == (code, "")
    assert says in done.stderr
    assert done.stderr.count("\n") == 1


# --- too much ---


@needs_root
@pytest.mark.parametrize("with_metrics", [False, True])
def test_decompression_bombs_do_not_crowd_out_other_messages(with_metrics: bool) -> None:
    port = free_port()
    options = ["--metrics", str(free_port()), "--fields", "type"] if with_metrics else []
    with running_sniff("-i", "lo", "--port", str(port), *options) as process:
        for number in range(50):
            send_udp(port, dense_ack(number), *[SYN] * 10)
        assert len(read_lines(process, 500)) == 500
        process.send_signal(signal.SIGINT)
        rest, said = process.communicate(timeout=TIMEOUT)
    assert (process.returncode, rest) == (0, "")
    assert "scapy-chitchat: 50 messages not read: too much decompressed data" in said


@needs_root
def test_backlog_left_after_ctrl_c_is_reported_as_unread() -> None:
    port = free_port()
    program = f"from scapy_chitchat.capture.sniffing import live; live.SHOW_AFTER_END = 0; {PROGRAM}"
    with running_sniff("-i", "lo", "--port", str(port), program=program) as process:
        process.send_signal(signal.SIGSTOP)
        send_udp(port, *[SYN] * 1000)
        process.send_signal(signal.SIGINT)
        time.sleep(0.3)
        process.send_signal(signal.SIGCONT)
        out, said = process.communicate(timeout=TIMEOUT)
    assert process.returncode == 0
    unread = 1000 - len(out.splitlines())
    assert unread > 900
    assert f"scapy-chitchat: {unread} frames not read: traffic arrived faster than it could be shown\n" in said


# --- in namespaces ---


def in_namespace(command_prefix: list[str], text: str) -> None:
    """Run a few lines of Python in a namespace."""
    subprocess.run([*command_prefix, sys.executable, "-c", text], check=True)


@pytest.mark.usefixtures("namespaces")
@pytest.mark.parametrize(("addresses", "target"), [
    ((["10.77.0.1/24"], ["10.77.0.2/24"]), "10.77.0.2"),
    ((["fd77::1/64", "10.77.0.1/24"], ["fd77::2/64"]), "fd77::2"),
])  # fmt: skip
def test_sniff_reassembles_ip_fragments(addresses: tuple[list[str], list[str]], target: str) -> None:
    data = bytes(Chitchat() / ChitchatSyn(cluster_id="c", digest=[NodeDigest(node_id=f"n{i:04}") for i in range(1000)]))
    with (
        linked_namespaces(*addresses) as (here, there),
        running_sniff("-i", "gossip", "--json", command_prefix=there) as process,
    ):
        text = f"""
import socket, time
family = socket.AF_INET6 if ":" in {target!r} else socket.AF_INET
with socket.socket(family, socket.SOCK_DGRAM) as sender:
    for attempt in range(100):  # an IPv6 address is not usable at once
        try:
            sender.bind(("fd77::1" if family == socket.AF_INET6 else "10.77.0.1", 0))
            break
        except OSError:
            time.sleep(0.1)
    for _ in range(20):
        sender.sendto(bytes.fromhex({data.hex()!r}), ({target!r}, 7280))
        time.sleep(0.05)
"""
        in_namespace(here, text)
        message = json.loads(read_lines(process, 1)[0])
    assert message["length"] == len(data)
    assert len(message["digest"]) == 1000
    assert message["frame"] > 30


ether = partial(Ether, src="02:00:00:00:00:01", dst="ff:ff:ff:ff:ff:ff")
"""A header with both addresses: Scapy would ask this machine's network for them."""
OTHER_HOST_MAC = "02:00:00:00:00:99"
"""A MAC address that no interface has."""


def packet(number: int) -> Packet:
    """A message that can be known again."""
    return IP(src="10.77.0.1", dst="10.77.0.2") / UDP() / Chitchat() / ChitchatSyn(cluster_id=str(number))


@pytest.mark.usefixtures("namespaces")
@pytest.mark.parametrize(("option", "seen"), [([], ["1", "2"]), (["-p"], ["2"])])
def test_frames_for_other_hosts_are_only_seen_in_promiscuous_mode(option: list[str], seen: list[str]) -> None:
    """A bridge leaves out frames for others as a network card does; a veth device does not."""
    with linked_namespaces(["10.77.0.1/24"], ["10.77.0.2/24"]) as (here, there):
        for command in ("add mirror type bridge", "set gossip master mirror", "set mirror up"):
            subprocess.run([*there, "ip", "link", *command.split()], check=True)
        with running_sniff("-i", "mirror", "--fields", "cluster_id", *option, command_prefix=there) as process:
            frames = [ether(dst=OTHER_HOST_MAC) / packet(1), ether() / packet(2)]
            send_frames(here, [bytes(frame) for frame in frames])
            found = read_lines(process, 1)
            while found[-1] != "2":
                found += read_lines(process, 1)
    assert found == seen


@pytest.mark.usefixtures("namespaces")
@needs_programs("tcpdump")
def test_saved_frames_keep_their_vlan_tags_like_tcpdump(tmp_path: Path) -> None:
    ours, theirs = tmp_path / "ours.pcapng", tmp_path / "theirs.pcap"
    tags = [ether(), ether() / Dot1Q(vlan=5, prio=3), ether(type=0x88A8) / Dot1Q(vlan=6), ether()]
    sent = [bytes(tag / packet(number)) for number, tag in enumerate(tags)]
    with (
        linked_namespaces(["10.77.0.1/24"], ["10.77.0.2/24"]) as (here, there),
        running_tcpdump("gossip", theirs, there),
        running_sniff("-i", "gossip", "-c", str(len(sent)), "-w", str(ours), command_prefix=there) as process,
    ):
        send_frames(here, sent)
        process.communicate(timeout=TIMEOUT)
        wait_until_at_least(lambda: theirs.stat().st_size, sum(map(len, sent)))
    with CaptureFile(ours) as read, CaptureFile(theirs) as expected:
        frames = [frame.data for frame in read if frame.data[12:14] != b"\x86\xdd"]  # not the kernel's own, by IPv6
        assert frames == [frame.data for frame in expected] == sent


@needs_root
def test_write_to_stdout_moves_the_messages_to_stderr() -> None:
    port = free_port()
    with running_sniff(
        "-i", "lo", "--port", str(port), "-c", "2", "--fields", "type", "-w", "-", text=False
    ) as process:
        send_udp(port, SYN, LARGE_ACK)
        capture, said = process.communicate(timeout=TIMEOUT)
    assert [message.data for message in read_messages(io.BytesIO(capture))] == [SYN, LARGE_ACK]
    assert said.splitlines()[1:] == [b"Syn", b"Ack"]


@needs_root
def test_full_output_file_exits_1_after_showing_the_message(tmp_path: Path) -> None:
    port, path = free_port(), tmp_path / "full.pcapng"
    small = ["prlimit", "--fsize=80"]  # room for the file's header alone
    with running_sniff(
        "-i", "lo", "--port", str(port), "--fields", "type", "-w", str(path), command_prefix=small
    ) as process:
        send_udp(port, SYN)
        out, said = process.communicate(timeout=TIMEOUT)
    assert (process.returncode, out) == (1, "Syn\n")
    assert said.splitlines()[1:] == [f"scapy-chitchat: {path}: File too large"]


@pytest.mark.usefixtures("namespaces")
@needs_programs("tcpdump")
@needs_peer
def test_sniff_decodes_every_message_that_tcpdump_sees_in_a_real_cluster(tmp_path: Path) -> None:
    figures = live.run(4, tmp_path)
    assert (figures.missing, figures.refused, figures.dropped) == (0, 0, 0)
    assert figures.by_tcpdump > 300
    assert figures.largest > 50_000
    assert figures.fragments > 500


def test_capture_continues_after_the_stderr_pipe_is_closed(lab) -> None:
    reading, writing = os.pipe()
    running = lab.start("sniff", "-i e1", wait=False, stderr=writing)
    os.close(writing)
    with open(reading) as lines:
        assert any("listening on" in line for line in lines)  # from then on it handles the signal
    running.process.send_signal(signal.SIGUSR1)
    time.sleep(1)
    lab.send(SYN)
    running.wait_for_output("cluster=c")
