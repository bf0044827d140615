# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for replaying into a capture file, with the ``ToFile`` channel or ``replay -w``."""

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.capture import CaptureFile
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.replay import Messages, Rewriting, ToFile, play
from scapy_chitchat.replay.rewrite import endpoints
from tests.replay.outgoing import DESTINATION_PORT, SOURCE_PORT, outgoing
from tests.support.commands import output_of
from tests.support.packets import SYN, syn_bytes
from tests.support.replaying import LOOPBACK_ENDPOINTS, write_syns_at


@pytest.fixture
def output(tmp_path):
    return tmp_path / "out.pcapng"


def test_replay_w_writes_the_rewritten_messages(short_capture, output):
    output_of("replay", "-w", output, "--cluster-id", "new", "--map-addr", "127.0.0.1=10.0.0.1", short_capture)
    written = list(read_messages(output))
    assert len(written) == 30
    assert {captured.source for captured in written} == {"10.0.0.1:7280", "127.0.0.2:7280", "127.0.0.3:7280"}
    assert {captured.message.cluster_id for captured in written if captured.message.type == "Syn"} == {"new"}


def test_replay_w_records_the_time_at_which_each_message_would_be_sent(tmp_path, output):
    output_of("replay", "-w", output, "--speed", 2, write_syns_at(tmp_path / "in.pcapng", 0, 1, 3600))
    times = [captured.time for captured in read_messages(output)]
    assert [time - times[0] for time in times] == [0, 0.5, 1800]


def test_play_to_a_file_neither_waits_nor_announces_pauses(tmp_path, output, clock):
    pauses = []
    messages = Messages([write_syns_at(tmp_path / "in.pcapng", 0, 3600)])
    tally = play(messages, ToFile(str(output), Rewriting()), pauses=pauses.append)
    assert (tally.sent.total(), clock.now, pauses) == (2, 0, [])


def test_replay_w_accepts_the_earliest_and_latest_timestamps(tmp_path, output):
    earliest, latest = 0, 2**64 - 1
    captures = {tmp_path / "first.pcapng": (earliest, latest), tmp_path / "second.pcapng": (latest, latest)}
    for path, times in captures.items():
        with CaptureWriter(path) as writer:
            for cluster_id, nanoseconds in zip("ab", times, strict=True):
                writer.datagram(LOOPBACK_ENDPOINTS, syn_bytes(cluster_id), nanoseconds)
    output_of("replay", "-w", output, *captures)
    assert [captured.message.cluster_id for captured in read_messages(output)] == ["a", "b", "a", "b"]


def test_replay_w_keeps_fuzz_cases_that_are_too_short_for_a_header(tmp_path, output):
    cases = tmp_path / "cases.pcapng"
    output_of("fuzz", "generate", "--seed", 1, "--count", 60, "--strategy", "truncation", "-w", cases)
    ip_and_udp_headers = 28
    with CaptureFile(cases) as frames:
        payloads = [frame.data[ip_and_udp_headers:] for frame in frames]
    assert min(map(len, payloads)) < 2, "some case must be too short for even the magic number"

    output_of("replay", "-w", output, cases)
    assert [captured.data for captured in read_messages(output)] == payloads


def test_to_file_flushes_on_a_wait_of_zero_seconds(output):
    channel = ToFile(str(output), Rewriting())
    channel.send(outgoing(SYN))
    channel.wait(0)
    assert [captured.data for captured in read_messages(output)] == [SYN]
    channel.finish(patience=0)


@pytest.mark.parametrize(
    ("captured_ip", "target_ip", "expected_source"),
    [
        pytest.param("127.0.0.5", "127.0.0.6", "127.0.0.5", id="same version"),
        pytest.param("127.0.0.5", "::1", "::1", id="IPv4 to IPv6"),
        pytest.param("::1", "127.0.0.6", "127.0.0.1", id="IPv6 to IPv4"),
    ],
)
def test_endpoints_gives_the_source_the_ip_version_of_the_target(captured_ip, target_ip, expected_source):
    target = target_ip, DESTINATION_PORT + 1
    datagram = outgoing(SYN, ip=captured_ip).datagram
    assert endpoints(datagram, Rewriting(), target) == (expected_source, SOURCE_PORT, *target)
