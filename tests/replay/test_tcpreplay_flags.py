# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the flags that ``replay`` borrows from tcpreplay."""

import subprocess
from unittest.mock import Mock

import pytest

from scapy_chitchat import encode, read_messages
from scapy_chitchat.cli.common import StatusLine
from scapy_chitchat.replay import ToNode
from tests.support.commands import output_of, run
from tests.support.replaying import REPLAY_COMMAND, ack_with_keys, member_syn, write_messages, write_syns_at
from tests.support.systems import needs_unix
from tests.support.waiting import TIMEOUT

REMOTE_SYN = member_syn(node_id="remote", gossip_advertise_addr="192.0.2.1:7280")
"""The address guard skips this message."""


def send_times(capture, *flags):
    """Return when each message would be sent, in seconds after the first."""
    saved = capture.with_name("out.pcapng")
    output_of("replay", "-w", saved, *flags, capture)
    times = [captured.nanoseconds for captured in read_messages(saved)]
    return [(time - times[0]) / 10**9 for time in times]


@pytest.mark.parametrize(
    ("flags", "expected_times"),
    [
        ("-tKq", [0, 0, 0]),
        ("--topspeed --no-window", [0, 0, 0]),
        ("-p 10", [0, 0.1, 0.2]),
        ("--pps=0.5", [0, 2, 4]),
        ("-x2", [0, 0.5, 2]),
        ("--multiplier=2 --max-gap 1", [0, 0.5, 1.5]),
        ("-l 2", [0, 1, 4, 4, 5, 8]),
        ("-L 2", [0, 1]),
        ("--limit=9", [0, 1, 4]),
        ("-l 0 -L 5", [0, 1, 4, 4, 5]),
        ("--preload-pcap --quiet", [0, 1, 4]),
    ],
)
def test_flags_set_the_number_and_timing_of_messages(tmp_path, flags, expected_times):
    assert send_times(write_syns_at(tmp_path / "in.pcapng", 0, 1, 4), *flags.split()) == expected_times


@pytest.mark.parametrize("flag", ["-M", "--mbps"])
def test_mbps_spaces_messages_by_their_size_with_headers(tmp_path, flag):
    padding = 1000 - 42 - len(encode(member_syn("")))
    syns = [member_syn("c" * padding), member_syn("c" * (padding + 2000)), member_syn()]
    assert send_times(write_messages(tmp_path, syns), flag, 8) == [0, 0.001, 0.004]


@pytest.mark.parametrize(
    ("flags", "error"),
    [
        ("-t -p 5", "-t/--topspeed cannot be used with -p/--pps"),
        ("-t --asap", "-t/--topspeed cannot be used with --asap"),
        ("-p 5 --rate 6", "-p/--pps cannot be used with --rate"),
        ("-x 2 --speed 3", "-x/--multiplier cannot be used with --speed"),
        ("-M 1 --max-gap 0", "-M/--mbps cannot be used with --max-gap"),
        ("-M nan", "--mbps"),
        ("-L 0", "--limit"),
    ],
)
def test_usage_error_names_the_borrowed_flag(short_capture, tmp_path, flags, error):
    result = run("replay", "-w", tmp_path / "out.pcapng", *flags.split(), short_capture)
    assert result.returncode == 2
    assert error in result.stderr


@pytest.mark.parametrize(("flag", "waits"), [("--asap", True), ("--topspeed", False)])
def test_topspeed_does_not_wait_for_the_node(tmp_path, mock_address, monkeypatch, flag, waits):
    monkeypatch.setattr(ToNode, "_wait_for_room", Mock())
    assert "1 message" in output_of("replay", "--to", mock_address, flag, write_messages(tmp_path, [member_syn()]))
    assert ToNode._wait_for_room.called == waits


@pytest.mark.parametrize(("flags", "shows_progress"), [([], True), (["-q"], False)])
def test_quiet_hides_the_progress_but_not_the_summary(short_capture, tmp_path, monkeypatch, flags, shows_progress):
    monkeypatch.setattr(StatusLine, "update", Mock())
    assert "30 messages" in output_of("replay", "-w", tmp_path / "out.pcapng", *flags, short_capture)
    assert StatusLine.update.called == shows_progress


@pytest.mark.parametrize("flags", ["", "-t", "-l 0", "--fill-gaps", "--fill-gaps -l 0", "--map-node remote=b"])
def test_verify_ignores_everything_after_the_limit(tmp_path, mock_address, flags):
    unsent = [ack_with_keys(2, after=1), ack_with_keys(9, after=8), REMOTE_SYN]
    capture = write_messages(tmp_path, [member_syn(), ack_with_keys(1), *unsent])
    result = run("replay", "--to", mock_address, "--cluster-id", "c", "--verify", "-L", 2, *flags.split(), capture)
    assert (result.returncode, result.stderr) == (0, "")
    assert result.stdout.endswith("everything that was sent: 1 member, 1 key\n")


def test_verify_expects_no_keys_if_the_limit_only_allows_the_message_that_fill_gaps_adds(tmp_path, mock_address):
    capture = write_messages(tmp_path, [ack_with_keys(9, after=8)])
    output = output_of("replay", "--to", mock_address, "--cluster-id", "c", "--verify", "--fill-gaps", "-L1", capture)
    assert output.endswith("everything that was sent: 1 member, 0 keys\n")


def test_skipped_messages_do_not_count_toward_the_limit(tmp_path, mock_address):
    capture = write_messages(tmp_path, [REMOTE_SYN, *[member_syn()] * 3])
    output = run("replay", "--to", mock_address, "-tL2", capture).stdout
    assert "sent        2 messages" in output
    assert "skipped     1 with non-loopback addresses" in output


@needs_unix("reading from an open pipe")
def test_limit_stops_without_waiting_for_more_piped_input(tmp_path, mock_address):
    command = [*REPLAY_COMMAND, "--to", mock_address, "-L2", "-"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as process:
        process.stdin.write(write_messages(tmp_path, [member_syn()] * 2).read_bytes())
        process.stdin.flush()
        assert process.wait(TIMEOUT) == 0


def test_limit_beyond_the_first_pass_still_reports_a_mistyped_node(short_capture, tmp_path):
    result = run("replay", "-w", tmp_path / "out.pcapng", "-l0", "-L45", "--map-node", "typo=b", short_capture)
    assert "typo; check --map-node" in result.stderr


def test_duration_stops_the_replay_as_seconds_does(tmp_path):
    assert send_times(write_syns_at(tmp_path / "in.pcapng", 0, 1, 400), "--duration=100") == [0, 1]
