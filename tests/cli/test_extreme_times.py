# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that every command copes with timestamps that no real clock would produce. A pcapng file can hold any."""

import shlex
import struct
import time
from functools import cache

import pytest
from msgspec.structs import replace

from scapy_chitchat import CaptureError, Cluster, analyze_captures, decode, encode, read_messages
from scapy_chitchat.util.times import date_text, generation_text
from tests.support.capture_files import (
    RAW_IP,
    interface_block,
    packet_block,
    pcap_header,
    pcap_record_at,
    section_block,
    udp_packet,
)
from tests.support.commands import run
from tests.support.hostile_strings import STALLS, FaultyCluster
from tests.support.options import ALL_OPTIONS
from tests.support.synthetic_cluster import START_MICROSECONDS
from tests.support.systems import needs_unix

NOW = 1_790_000_000
YEAR = 365 * 86400
END_OF_9999 = 253_402_300_799
_IF_TSOFFSET = 14


@cache
def packets(captured_on=None):
    return list(FaultyCluster("c", "abcdefg", captured_on=captured_on).packets())


def write_capture(path, start, jump_to=None, *, is_real_jump=False, captured_on=None):
    """Write a capture that starts at ``start``, in seconds since 1970. After 30 s, its clock goes to ``jump_to``.

    With ``is_real_jump``, the heartbeats jump too, so that it can't be corrected as a change of the clock.
    """
    offsets = start, start if jump_to is None else jump_to
    blocks = [section_block()]
    for offset in offsets:
        blocks.append(interface_block(options=[(_IF_TSOFFSET, struct.pack("<q", offset))], linktype=RAW_IP))
    for microseconds, source, destination, data in packets(captured_on):
        ticks = microseconds - START_MICROSECONDS
        has_jumped = ticks >= 30 * 10**6
        if is_real_jump and has_jumped == (offsets[1] > offsets[0]):
            data = with_higher_heartbeats(data)
        frame = udp_packet(data, source.partition(":")[0], destination.partition(":")[0])
        blocks.append(packet_block(data=frame, ticks=ticks, interface=int(has_jumped)))
    path.write_bytes(b"".join(blocks))
    return path


def with_higher_heartbeats(data):
    message = decode(data)
    if message.type == "Ack":
        return data
    digest = tuple(replace(entry, heartbeat=entry.heartbeat + 2**63 + 2**62) for entry in message.digest)
    return encode(replace(message, digest=digest))


@pytest.fixture
def ahead_of_utc(monkeypatch):
    if not hasattr(time, "tzset"):
        pytest.skip("the time zone can't be changed")
    monkeypatch.setenv("TZ", "JST-9")
    time.tzset()
    yield
    monkeypatch.undo()
    time.tzset()


# --- every command ---

EXTREMES = {
    "earliest possible": (-(2**63), None, False),
    "just before 1970": (-10, None, False),
    "exactly 0": (0, None, False),
    "across 2^63 ns": (2**63 // 10**9 - 10, None, False),
    "across the year 9999": (END_OF_9999 - 10, None, False),
    "latest possible": (2**63 - 1, None, False),
    "clock set centuries ahead": (NOW, NOW + 200 * YEAR, False),
    "clock set to before 1970": (NOW, -NOW, False),
    "pause of centuries": (NOW, NOW + 200 * YEAR, True),
    "longest possible pause": (0, 2**63 - 1, True),
    "back by centuries": (NOW + 200 * YEAR, NOW, True),
    "back from the latest time": (2**63 - 1, 0, True),
    "back to before 1970": (NOW, -(2**63), True),
}
ARGUMENTS = {
    "read": ["", "--json --summary", "--since 12:00 --force -w out"],
    "replay": ["--force -w out", "--new-generation --force -w out"],
    "anonymize": ["-o out"],
    "diagnose": ["--local", "--json --since 1900-01-01T00:00Z"],
    "state": ["--keys --wide --local", "--json --at +35"],
    "timeline": ["--local", "--json"],
    "follow": ["--local *"],
    "report": ["--force -o out", "--local --force -o out"],
    "export": ["-o parquet", "--csv -o csv", "--jsonl -o jsonl"],
    "fuzz generate": ["-c 5 --json --capture"],
}
"""What to put between each command and the capture."""
_TESTED_DIFFERENTLY = {"watch", "fuzz run"}
"""``watch`` has its own test below, and ``fuzz run`` reads captures with the same code as ``fuzz generate``."""


@pytest.fixture
def extreme_capture(request, tmp_path, ahead_of_utc):
    start, jump_to, is_real_jump = EXTREMES[request.param]
    # One host's traffic is much faster to analyze, but doesn't show the blocked link.
    host = None if request.param in ("latest possible", "longest possible pause") else STALLS
    return write_capture(tmp_path / "a.pcapng", start, jump_to, is_real_jump=is_real_jump, captured_on=host)


def test_every_command_that_reads_captures_is_covered():
    commands = {option.command for option in ALL_OPTIONS if option.role == "captures"}
    assert commands == {*ARGUMENTS, *_TESTED_DIFFERENTLY}


@pytest.mark.long
@pytest.mark.parametrize("command", ARGUMENTS)
@pytest.mark.parametrize("extreme_capture", EXTREMES, indirect=True)
def test_command_ends_with_a_documented_exit_code(command, extreme_capture, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for arguments in ARGUMENTS[command]:
        result = run(*command.split(), *arguments.split(), extreme_capture)
        assert result.returncode in (0, 1, 3), arguments
        assert "Traceback" not in result.stderr
        assert result.stdout or result.stderr or (tmp_path / "out").exists(), "it gave neither a result nor a reason"


@pytest.mark.long
@pytest.mark.parametrize(
    "extreme_capture",
    [
        "earliest possible",
        "exactly 0",
        "across the year 9999",
        "clock set centuries ahead",
        "longest possible pause",
        "back from the latest time",
    ],
    indirect=True,
)
def test_watch_shows_every_screen(extreme_capture):
    """The test above gives every capture to the engine, so the screens only need one of each kind."""
    watching = pytest.importorskip("tests.support.watching")
    assert watching.text_of_every_screen(extreme_capture, zone="local")


# --- before 1970 ---

SKIPPED = "with a time before 1970, which can't be analyzed: correct the timestamps with editcap -t"


@pytest.mark.parametrize("command", ["diagnose", "state", "timeline", "follow *"])
def test_capture_from_before_1970_is_refused_in_one_line(command, tmp_path):
    result = run(*command.split(), write_capture(tmp_path / "a.pcapng", -YEAR))
    assert result == (1, "", f"scapy-chitchat: skipped {len(packets()):,} messages {SKIPPED}\n")


def test_analyze_captures_raises_capture_error_for_a_capture_from_before_1970(tmp_path):
    with pytest.raises(CaptureError, match=SKIPPED):
        analyze_captures(write_capture(tmp_path / "a.pcapng", -YEAR))


def test_capture_that_starts_before_1970_is_analyzed_from_then_on(tmp_path):
    analysis = analyze_captures(write_capture(tmp_path / "a.pcapng", -10))
    assert [warning for warning in analysis.warnings if SKIPPED in warning]
    assert (analysis.problems[0].kind, analysis.problems[0].nodes) == ("dead", ["b"])
    assert "--since +26 " in analysis.problems[0].next


def test_engine_warns_about_messages_from_before_1970(tmp_path):
    messages = read_messages(write_capture(tmp_path / "a.pcapng", -YEAR))
    with pytest.warns(UserWarning, match="before 1970"):
        assert list(Cluster().events(messages)) == []


def test_capture_that_starts_at_0_is_analyzed_in_full(tmp_path):
    analysis = analyze_captures(write_capture(tmp_path / "a.pcapng", 0))
    assert analysis.states[0].messages == len(packets())


# --- after 9999 ---


@needs_unix("dates in the year 9999")
def test_local_time_after_the_year_9999_is_printed_as_a_number(ahead_of_utc):
    assert date_text(END_OF_9999 * 10**9, "local") == f"{END_OF_9999}.000"


def test_suggested_command_leaves_out_a_date_after_the_year_9999(tmp_path):
    write_capture(tmp_path / "a.pcapng", END_OF_9999)
    dead, *_ = analyze_captures(tmp_path).problems  # the commands for a folder have dates
    assert shlex.split(dead.next)[:-1] == ["scapy-chitchat", "timeline", "--kind", "dead,silent", "--node", "b"]


@pytest.mark.parametrize("generation_id", [0, END_OF_9999 + 1, 2**63, 2**64 - 1])
def test_extreme_generation_id_is_printed_as_a_number(generation_id):
    assert generation_text(generation_id) == str(generation_id)


def test_correcting_the_clocks_of_captures_that_start_at_zero_loses_no_messages(tmp_path):
    def problems(first_microsecond):
        paths = []
        for host, delay in [("127.1.0.4:7280", 6), ("127.1.0.3:7280", 0)]:
            seen = sorted(packet for packet in packets() if host in packet[1:3])
            seen = [packet for packet in seen if packet[0] >= seen[0][0] + delay * 10**6]
            records = (
                pcap_record_at(
                    sent - seen[0][0] + first_microsecond, udp_packet(data, source.split(":")[0], to.split(":")[0])
                )
                for sent, source, to, data in seen
            )
            paths.append(tmp_path / f"host{delay}" / "gossip.pcap")
            paths[-1].parent.mkdir(exist_ok=True)
            paths[-1].write_bytes(pcap_header() + b"".join(records))
        return [(problem.kind, problem.severity, problem.nodes) for problem in analyze_captures(paths).problems]

    assert problems(0) == problems(NOW * 10**6) != []
