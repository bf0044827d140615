# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the ``replay`` command as a whole: its usage errors, its exit codes, and what happens on Ctrl-C."""

import os
import re
import signal
import subprocess
from contextlib import contextmanager

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.node.requests import VERSIONS, syn
from tests.support import PCAPS
from tests.support.commands import output_of, run
from tests.support.packets import SYN
from tests.support.peers import free_port
from tests.support.replaying import LOOPBACK_ENDPOINTS, REPLAY_COMMAND, mock_node, write_syns_at
from tests.support.systems import needs_unix
from tests.support.waiting import TIMEOUT

needs_signals = needs_unix("SIGINT for one process; tests/windows/walk.py presses Ctrl-C")


@contextmanager
def running_replay(*arguments):
    command = [*REPLAY_COMMAND, *map(str, arguments)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


@pytest.mark.parametrize(
    ("options", "expected_error"),
    [
        ("", "specify a target"),
        ("--as-captured", "must be used together"),
        ("--to TARGET --speed 2 --asap", "choose one"),
        ("--to TARGET --no-window", "needs --asap"),
        ("--to TARGET --map-node x", "OLD=NEW"),
        ("--to TARGET --map-addr x=y", "not an IP address"),
        ("--to TARGET --rate 1 --max-gap 1", "--max-gap cannot be used"),
        (f"-w {os.devnull} --verify", "needs --to"),
        (f"-w {os.devnull} --loop 0", "never end"),
    ],
)
def test_invalid_options_exit_2_with_one_line(short_capture, udp_receiver, options, expected_error):
    result = run("replay", *options.replace("TARGET", udp_receiver.endpoint).split(), short_capture)
    assert result.returncode == 2
    (line,) = result.stderr.splitlines()
    assert expected_error in line


def test_endless_loop_into_a_file_ends_after_the_given_seconds(tmp_path):
    saved = tmp_path / "out.pcapng"
    output_of("replay", "-w", saved, "--loop", 0, "--seconds", 100, "--rate", 1, write_syns_at(tmp_path / "in", 0, 1))
    assert len(list(read_messages(saved))) == 100


def test_repeated_to_warns_that_only_the_last_node_is_used(tmp_path):
    with mock_node("c") as (first, received_by_first), mock_node("c") as (last, _):
        result = run("replay", "--to", first, "--to", last, write_syns_at(tmp_path / "in.pcapng", 0))
    assert (result.returncode, received_by_first) == (0, [])
    assert f"only the last --to ({last}) is used" in result.stderr
    assert "answered    1 of 1" in result.stdout


def test_replay_to_remote_address_without_allow_remote_exits_2(short_capture, monkeypatch):
    monkeypatch.setattr(
        "scapy_chitchat.replay.channels.to_node.connected_to", lambda _: pytest.fail("a socket was opened")
    )
    result = run("replay", "--to", "192.0.2.1:7280", short_capture)
    assert result.returncode == 2
    assert "--allow-remote" in result.stderr


@pytest.mark.usefixtures("private_network")
def test_replay_to_closed_port_exits_1(tmp_path):
    result = run("replay", "--to", f"127.0.0.1:{free_port()}", write_syns_at(tmp_path / "in.pcapng", 0, 0))
    assert result.returncode == 1
    assert "nothing is listening" in result.stderr


@needs_signals
@pytest.mark.parametrize("signal_name", ["SIGINT", "SIGTERM"])
def test_interrupted_replay_prints_its_summary_and_exits_130(udp_receiver, tmp_path, signal_name):
    capture = write_syns_at(tmp_path / "in.pcapng", 0)
    with running_replay("--to", udp_receiver.endpoint, "--loop", 0, "--rate", 500, capture) as process:
        udp_receiver.receive()
        process.send_signal(signal.Signals[signal_name])
        stdout, _ = process.communicate(timeout=TIMEOUT)
    assert process.returncode == 130
    assert stdout.startswith("sent ")


@pytest.mark.long
@needs_signals
def test_pause_of_centuries_is_announced_and_can_be_interrupted(udp_receiver, tmp_path):
    with CaptureWriter(tmp_path / "in.pcapng") as writer:
        for nanoseconds in (0, 2**64 - 1):  # 584 years apart, which is too long for any system call
            writer.datagram(LOOPBACK_ENDPOINTS, SYN, nanoseconds)
    with running_replay("--to", udp_receiver.endpoint, tmp_path / "in.pcapng") as process:
        assert "days" in process.stderr.readline()
        process.send_signal(signal.SIGINT)
        stdout, stderr = process.communicate(timeout=TIMEOUT)
    assert re.match("sent +1 message,", stdout)
    assert "Traceback" not in stderr


@pytest.mark.parametrize(
    ("options", "expected_pauses"),
    [
        pytest.param([], ["1:01:00"], id="as captured"),
        pytest.param(["--speed", 30], ["0:02:02"], id="speed"),
        pytest.param(["--max-gap", 0.1], [], id="max-gap"),
    ],
)
def test_replay_announces_a_long_pause(mock_address, tmp_path, clock, monkeypatch, options, expected_pauses):
    monkeypatch.setattr("scapy_chitchat.replay.channels.to_node.ToNode.wait", lambda _, seconds: clock.sleep(seconds))
    monkeypatch.setattr("scapy_chitchat.replay.channels.to_node.ToNode.send", lambda *_: None)
    result = run("replay", "--to", mock_address, *options, write_syns_at(tmp_path / "in.pcapng", 0, 59, 59 + 3660))
    assert re.findall(r"due in (\S+); --max-gap", result.stderr) == expected_pauses
    assert "3 messages" in result.stdout


def test_replay_to_sends_what_replay_w_writes_with_any_hash_seed(tmp_path):
    """The subprocess has a different hash seed from this process, so its sets are in a different order."""
    arguments = "--cluster-id", "c", "--to-loopback", "--asap", "--until", "+2", PCAPS / "quickwit-healthy.pcap.gz"
    output_of("replay", "-w", tmp_path / "out.pcapng", *arguments)
    written = [captured.data for captured in read_messages(tmp_path / "out.pcapng")]

    with mock_node("c") as (address, received):
        command = [*REPLAY_COMMAND, "--to", address, *arguments]
        subprocess.run(command, env={**os.environ, "PYTHONHASHSEED": "1"}, check=True)

    cluster_checks = [syn(version, "c") for version in VERSIONS]
    assert [data for data in received if data not in cluster_checks] == written
