# SPDX-License-Identifier: GPL-2.0-or-later
"""Replay: captures to sinks: what is sent, when, and to whom."""

from __future__ import annotations

import os
import re
import signal
import socket
import subprocess
import threading
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from scapy_chitchat import Chitchat, ChitchatAck, ChitchatSyn, decode, read_messages
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.net.packets import ip_packets
from scapy_chitchat.net.queues import queue_at
from scapy_chitchat.net.targets import stays_here
from scapy_chitchat.node.requests import syn
from scapy_chitchat.replay import Choice, Messages, Pace, Tally, play
from scapy_chitchat.replay.channels import ToNode
from scapy_chitchat.replay.remote_addresses import named_nodes
from scapy_chitchat.replay.rewrite import LoopbackAddresses, Rewriting
from tests.support.capture_files import pcap_header, pcap_record
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import run
from tests.support.replaying import LOOPBACK_ENDPOINTS, REPLAY_COMMAND, THREE_NODES_CLUSTER_ID, mock_node, write_syns_at
from tests.support.systems import needs_linux
from tests.support.udp import UdpReceiver
from tests.support.waiting import TIMEOUT, wait_until_at_least, wait_until_equal


def sent_to(udp_receiver: UdpReceiver, messages: Messages, tally: Tally | None = None) -> list[bytes]:
    play(messages, ToNode(udp_receiver.address, tally or messages.tally), patience=0.0)
    return udp_receiver.received()


def test_messages_arrive_unchanged_and_in_order(udp_receiver: UdpReceiver) -> None:
    expected = [captured.data for captured in read_messages(THREE_NODES_PCAP)]
    assert sent_to(udp_receiver, Messages([THREE_NODES_PCAP], pace=Pace(rate=5000))) == expected
    assert sent_to(udp_receiver, Messages([THREE_NODES_PCAP], pace=Pace(rate=5000), skip_refused=True)) == expected


@pytest.mark.parametrize("pace", [Pace(speed=10), Pace(rate=2000)])
def test_play_follows_the_speed_or_rate(udp_receiver: UdpReceiver, pace: Pace) -> None:
    started = time.perf_counter()
    sent_to(udp_receiver, Messages([THREE_NODES_PCAP], pace=pace))
    expected = 6.02 / 10 if pace.rate is None else 564 / 2000
    assert time.perf_counter() - started > expected * 0.95, "sent too early"


@pytest.fixture(scope="module")
def away(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """THREE_NODES_PCAP, as if its second node were on another machine."""
    path = tmp_path_factory.mktemp("away") / "away.pcapng"
    assert run("replay", "-w", path, "--map-addr", "127.0.0.2=192.0.2.7", THREE_NODES_PCAP).returncode == 0
    return path


def addresses_of(datas: list[bytes]) -> set[str]:
    """All gossip addresses in messages."""
    return {node.gossip_advertise_addr for data in datas for node in named_nodes(decode(data))}


@pytest.mark.long
def test_messages_with_remote_addresses_are_skipped(away: Path) -> None:
    whole = [captured.data for captured in read_messages(away)]
    at_home = [data for data in whole if "192.0.2.7:7280" not in addresses_of([data])]
    with mock_node(THREE_NODES_CLUSTER_ID) as (address, taken):
        done = run("replay", "--to", address, "--asap", away)
    assert without_requests(taken) == at_home
    assert 0 < len(at_home) < len(whole)
    kept_back = len(whole) - len(at_home)
    assert f"skipped {kept_back} messages with non-loopback addresses" in done.stderr
    with mock_node(THREE_NODES_CLUSTER_ID) as (address, taken):
        assert run("replay", "--to", address, "--asap", "--allow-remote", away).stdout.startswith("sent        564 ")
    assert without_requests(taken) == whole


def without_requests(datas: list[bytes]) -> list[bytes]:
    """The messages without those by which replay asks for the node's cluster."""
    requests = {
        syn(version, cluster)
        for version in (0, 1)
        for cluster in (THREE_NODES_CLUSTER_ID, f"not {THREE_NODES_CLUSTER_ID}")
    }
    return [data for data in datas if data not in requests]


def test_replay_exits_1_and_suggests_to_loopback_if_everything_is_skipped(udp_receiver: UdpReceiver) -> None:
    done = run(
        "replay",
        "--to",
        udp_receiver.endpoint,
        "--map-addr",
        "127.0.0.1=192.0.2.7",
        "--type",
        "SynAck",
        "--map-node",
        "x=y",
        THREE_NODES_PCAP,
    )
    assert done.returncode == 1
    assert done.stderr.count("\n") == 1
    assert "--to-loopback" in done.stderr
    assert "skipped" not in done.stdout


@pytest.mark.long
def test_to_loopback_replaces_remote_addresses_so_nothing_is_skipped(away: Path) -> None:
    with mock_node(THREE_NODES_CLUSTER_ID) as (address, taken):
        assert run("replay", "--to", address, "--asap", "--to-loopback", away).returncode == 0
    sent = without_requests(taken)
    assert len(sent) == 564
    assert addresses_of(sent) == {"127.0.0.1:7280", "127.1.0.1:7280", "127.0.0.3:7280"}


def test_loopback_addresses_are_distinct_and_stable() -> None:
    given = LoopbackAddresses({"127.1.0.2"})
    far = ["10.0.0.1:1", "10.0.0.1:2", "10.0.0.2:1", "[fd00::1]:1", "127.1.0.3:1", "0.0.0.0:3"]
    near = ["[::1]:5", "127.9.9.9:0"]
    new = {address: given.instead_of(address) for address in far}
    assert new == {address: given.instead_of(address) for address in reversed(far)}
    assert new["10.0.0.1:1"] == "127.1.0.1:1"
    assert new["10.0.0.1:2"] == "127.1.0.1:2"
    assert new["10.0.0.2:1"] == "127.1.0.3:1"
    assert new["127.1.0.3:1"] == "127.1.0.5:1", "what was given already is not given again"
    assert [given.instead_of(address) for address in near] == near
    assert len(set(new.values())) == len(far)
    assert all(map(stays_here, new.values()))


@pytest.fixture
def slow() -> Iterator[tuple[UdpReceiver, list[bytes], threading.Event]]:
    """A sink with a small buffer, which takes one message in a while, and none while the event is not set."""
    udp_receiver, taken, takes = UdpReceiver(), [], threading.Event()
    takes.set()
    udp_receiver.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 100 * 1024)  # which Linux doubles

    def take() -> None:
        with suppress(OSError):
            while takes.wait():
                taken.append(udp_receiver.socket.recv(65536))
                time.sleep(0.001)

    thread = threading.Thread(target=take, daemon=True)
    thread.start()
    yield udp_receiver, taken, takes
    udp_receiver.socket.close()


@pytest.mark.long
@pytest.mark.skipif(not Path("/proc/net/udp").exists(), reason="there is no /proc/net/udp, which tells of drops")
def test_asap_loses_nothing_to_a_slow_reader(
    slow: tuple[UdpReceiver, list[bytes], threading.Event],
) -> None:
    udp_receiver, taken, takes = slow
    done = run("replay", "--to", udp_receiver.endpoint, "--asap", "--loop", "3", THREE_NODES_PCAP)
    assert "dropped" not in done.stdout + done.stderr
    wait_until_equal(lambda: len(without_requests(taken)), 3 * 564)
    taken.clear()
    takes.clear()
    flood = "--asap", "--no-window", "--loop", "3"
    done = run(
        "replay",
        "--to",
        udp_receiver.endpoint,
        *flood,
        "--type",
        "Ack",
        "--cluster-id",
        THREE_NODES_CLUSTER_ID,
        THREE_NODES_PCAP,
    )
    lost = re.search(r"dropped +([\d,]+)\n", done.stdout)
    assert lost, done.stdout
    assert done.returncode == 1
    assert f"the kernel dropped {lost[1]} datagrams" in done.stderr
    takes.set()
    expected = 3 * 188 - int(lost[1].replace(",", ""))
    wait_until_at_least(lambda: len(without_requests(taken)), expected)
    assert len(without_requests(taken)) == expected


def test_speed_scales_the_captured_times_in_every_pass() -> None:
    times = [float(captured.time) for captured in read_messages(THREE_NODES_PCAP)]
    twice = [message.due for message in Messages([THREE_NODES_PCAP], passes=2, pace=Pace(speed=2))]
    first, second = twice[: len(times)], twice[len(times) :]
    assert first == pytest.approx([(time - times[0]) / 2 for time in times], abs=1e-5)
    assert second == pytest.approx([first[-1] + due for due in first], abs=1e-5)


def test_rate_spaces_messages_evenly_from_time_zero(tmp_path: Path) -> None:
    path = write_syns_at(tmp_path / "gaps.pcapng", 0, 90, 90.5)
    due = [message.due for message in Messages([path], passes=2, pace=Pace(rate=4))]
    assert due == [0, 0.25, 0.5, 0.75, 1, 1.25]


@pytest.mark.skipif(not Path("/proc/net/udp").exists(), reason="there is no /proc/net/udp, which tells of drops")
@needs_linux("/proc/net/udp")
def test_drops_from_before_the_replay_are_not_counted(tmp_path: Path) -> None:
    with (
        socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as full,
        socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as other,
    ):
        full.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1)  # the system gives as little as it can
        full.bind(("127.0.0.1", 0))
        for _ in range(20):
            other.sendto(bytes(1000), full.getsockname())
        before = queue_at(full.getsockname())
        assert before
        assert before.dropped
        messages = Messages([write_syns_at(tmp_path / "three.pcapng", 0, 0, 0)], pace=Pace(asap=True))
        tally = play(messages, ToNode(full.getsockname(), messages.tally), patience=0.0)
    assert tally.dropped == 3


def test_pauses_continue_from_the_new_time_after_the_clock_is_set_back(tmp_path: Path) -> None:
    path = write_syns_at(tmp_path / "back.pcapng", 5000, 5001, 5000.5, 5002, 1000, 1003, 1004, 999)
    due = [message.due for message in Messages([path])]
    assert due == pytest.approx([0, 1, 1, 2, 2, 5, 6, 6])


def test_max_gap_shortens_long_pauses(tmp_path: Path) -> None:
    path = write_syns_at(tmp_path / "gaps.pcapng", 0, 2, 90000, 90000.25)
    due = [message.due for message in Messages([path], pace=Pace(speed=2, max_gap=0.5))]
    assert due == pytest.approx([0, 0.5, 1, 1.125])


@pytest.mark.long
def test_replay_announces_a_long_pause(tmp_path: Path, udp_receiver: UdpReceiver) -> None:
    path = write_syns_at(tmp_path / "long.pcapng", 0, 59, 3719)
    assert run("replay", "--to", udp_receiver.endpoint, "--max-gap", "0.1", path).stderr.count("due in") == 0
    process = subprocess.Popen(
        [*REPLAY_COMMAND, "--to", udp_receiver.endpoint, "--speed", "59", str(path)], stderr=subprocess.PIPE, text=True
    )
    assert process.stderr
    warning = process.stderr.readline()
    process.send_signal(signal.SIGINT)
    process.communicate(timeout=TIMEOUT)
    # 3,660 seconds at 59 times the speed, less what a busy machine needs until it says so
    assert re.search(r"the next message is due in 0:0(0:[3-5]\d|1:0[0-2]); --max-gap shortens pauses", warning)


def test_sender_can_be_an_address_a_host_or_a_node_id() -> None:
    whole = list(read_messages(THREE_NODES_PCAP))
    expected = [captured.data for captured in whole if captured.source == "127.0.0.2:7280"]
    syn_ack: Any = whole[1].message
    node_id = next(entry.node_id for entry in syn_ack.digest if entry.gossip_advertise_addr == "127.0.0.2:7280")
    for name in ("127.0.0.2:7280", "127.0.0.2", node_id):
        assert [message.data for message in Messages([THREE_NODES_PCAP], choice=Choice(sender=name))] == expected
    assert node_id in run("replay", "-w", os.devnull, "--from", "nobody", THREE_NODES_PCAP).stderr


def test_types_selects_only_messages_of_those_types() -> None:
    kinds = [message.kind for message in Messages([THREE_NODES_PCAP], choice=Choice(types=frozenset({"Ack"})))]
    assert kinds == ["Ack"] * 188


def test_invalid_message_is_sent_unchanged_unless_skip_refused_is_set(tmp_path: Path) -> None:
    path = tmp_path / "some.pcapng"
    good = bytes(Chitchat() / ChitchatSyn(cluster_id="c"))
    bad = bytes(Chitchat() / ChitchatAck(delta_blocks=b"\x09"))
    with CaptureWriter(path) as out:
        for data in (good, bad, good):
            out.datagram(LOOPBACK_ENDPOINTS, data, 10**18)
    messages = Messages([path], rewriting=Rewriting(cluster_id="d"))
    assert [message.data for message in messages][1] == bad
    skipping = Messages([path], skip_refused=True)
    assert [message.data for message in skipping] == [good, good]
    assert skipping.tally.skipped == {"refused by nodes": 1}


@pytest.mark.parametrize("skip_refused", [False, True])
def test_truncated_message_is_skipped_and_counted(tmp_path: Path, skip_refused: bool) -> None:
    path = tmp_path / "cut.pcap"
    whole = [captured.data for captured in read_messages(THREE_NODES_PCAP)][:3]
    packets = [next(ip_packets(LOOPBACK_ENDPOINTS, data, 1)) for data in whole]
    kept = [packets[0], packets[1][:60], packets[2]]
    out = pcap_header()
    for second, (packet, frame) in enumerate(zip(packets, kept, strict=True)):
        out += pcap_record(frame, seconds=second, original_length=len(packet))
    path.write_bytes(out)
    messages = Messages([path], skip_refused=skip_refused)
    assert [message.data for message in messages] == [whole[0], whole[2]]
    assert messages.tally.skipped == {"cut by the capture": 1}


def test_surplus_answers_are_not_counted_as_answered() -> None:
    tally = Tally(
        sent=Counter({"Syn": 3, "SynAck": 2, "Ack": 9}), answers=Counter({"SynAck": 5, "Ack": 1, "BadCluster": 1})
    )
    assert (tally.wanted, tally.answered, tally.unanswered) == (5, 4, 0)
    tally.answers = Counter({"SynAck": 1, "Ack": 7})
    assert (tally.answered, tally.unanswered) == (3, 2)
    assert Tally(answers=Counter({"SynAck": 4})).answered == 0


def test_heartbeat_offset_makes_each_pass_different() -> None:
    rewriting = Rewriting(heartbeat_offset=1000)
    syns = [
        message.data
        for message in Messages([THREE_NODES_PCAP], rewriting=rewriting, passes=2, choice=Choice(frozenset({"Syn"})))
    ]
    assert len(syns) == 2 * 188
    assert not set(syns[:188]) & set(syns[188:])
