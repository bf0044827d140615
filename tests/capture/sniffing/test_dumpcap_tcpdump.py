# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the command lines for dumpcap and tcpdump, and how ``CapturingProgram`` reads their frames and messages.

Small shell scripts stand in for the programs. test_sniff_capture_with.py runs the real ones.
"""

import os
import signal
import sys
from contextlib import ExitStack, closing
from itertools import islice
from math import inf
from pathlib import Path
from types import SimpleNamespace

import pytest

from scapy_chitchat.capture import CaptureError
from scapy_chitchat.capture.sniffing import dumpcap_tcpdump
from scapy_chitchat.capture.sniffing.bpf import udp_expression
from scapy_chitchat.capture.sniffing.dumpcap_tcpdump import PROGRAMS, CapturingProgram, commands
from scapy_chitchat.capture.writing import name_option
from tests.support.capture_files import RAW_IP, pcap_bytes
from tests.support.systems import IS_WINDOWS, NOT_ON_THIS_SYSTEM
from tests.support.waiting import wait_until_equal

# --- command lines ---


@pytest.fixture
def command_lines(monkeypatch):
    monkeypatch.setattr(dumpcap_tcpdump, "find_program", lambda name: name)

    def command_lines(program, interfaces, *, promiscuous=True):
        lines = commands(program, interfaces, [7280], tunnels=False, promiscuous=promiscuous)
        return [" ".join(line).replace(udp_expression([7280]), "FILTER") for line in lines]

    return command_lines


def test_tcpdump_writes_unbuffered_to_its_standard_output(command_lines):
    assert command_lines("tcpdump", ["eth0"]) == ["tcpdump -w - -U -n -B 65536 -i eth0 FILTER"]


def test_tcpdump_cannot_capture_on_two_interfaces(command_lines):
    with pytest.raises(CaptureError, match="only capture on one interface"):
        command_lines("tcpdump", ["eth0", "eth1"])


def test_dumpcap_writes_quietly_to_its_standard_output(command_lines):
    assert command_lines("dumpcap", ["eth0"]) == ["dumpcap -w - -q -B 64 -f FILTER -i eth0"]


def test_dumpcap_gets_a_larger_queue_for_two_interfaces(command_lines):
    assert command_lines("dumpcap", ["eth0", "eth1"]) == [
        "dumpcap -w - -C 67108864 -N 167772 -q -B 64 -f FILTER -i eth0 -i eth1"
    ]


@pytest.mark.parametrize(("interface", "promiscuous"), [("eth0", False), ("any", True)])
def test_promiscuous_mode_is_turned_off_on_request_and_on_any(command_lines, interface, promiscuous):
    (line,) = command_lines("tcpdump", [interface], promiscuous=promiscuous)
    assert "-p" in line.split()


@pytest.mark.parametrize(("platform", "endings"), [("linux", [" -y LINUX_SLL2", ""]), ("darwin", [""])])
def test_dumpcap_on_any_tries_linux_sll2_first_on_linux(command_lines, monkeypatch, platform, endings):
    monkeypatch.setattr(sys, "platform", platform)
    assert [line.partition("-i any")[2] for line in command_lines("dumpcap", ["any"])] == endings


# --- running a program ---

FRAMES = [b"first", b"second", b"third"]
WRITE_CAPTURE = "cat capture.pcap"
KEEP_RUNNING = "exec sleep 600"


def print_to_stderr(*lines):
    return "\n".join(["cat >&2 <<END", *lines, "END"])


@pytest.fixture
def start(tmp_path, monkeypatch, clock):
    """A function that runs shell commands in place of a capture program. The fake clock makes all waits short."""
    if IS_WINDOWS:
        pytest.skip(f"{NOT_ON_THIS_SYSTEM} shell scripts")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(dumpcap_tcpdump, "START_TIMEOUT", inf)
    Path("capture.pcap").write_bytes(pcap_bytes(FRAMES))

    with ExitStack() as stack:

        def start(name, *script):
            return stack.enter_context(closing(CapturingProgram(name, ["sh", "-c", "\n".join(script)], "eth0")))

        yield start


def next_frames(program, count):
    return list(islice(filter(None, program), count))


def test_frames_come_from_the_programs_output_and_get_the_interfaces_name(start):
    program = start("tcpdump", WRITE_CAPTURE, KEEP_RUNNING)
    assert program.linktype == RAW_IP
    frames = next_frames(program, 3)
    assert [frame.data for frame in frames] == FRAMES
    assert {frame.remarks.interface for frame in frames} == {name_option("eth0")}


def test_program_is_drained_once_it_has_been_silent_for_its_delay(start, clock):
    program = start("tcpdump", "head -c 24 capture.pcap", KEEP_RUNNING)  # just the file's header
    started = clock.monotonic()
    for _ in program:
        if program.is_drained:
            break
    assert clock.monotonic() - started == pytest.approx(PROGRAMS["tcpdump"], abs=0.05)


def test_frames_that_do_not_fit_in_the_queue_are_counted_as_dropped(start, monkeypatch):
    monkeypatch.setattr(dumpcap_tcpdump, "BUFFER_MIB", 0)  # the queue is full after one frame
    program = start("tcpdump", WRITE_CAPTURE, KEEP_RUNNING)
    wait_until_equal(program.dropped, 2)
    assert [frame.data for frame in next_frames(program, 1)] == FRAMES[:1]


# --- starting ---


def test_program_that_does_not_start_in_time_raises_capture_error(start, monkeypatch):
    monkeypatch.setattr(dumpcap_tcpdump, "START_TIMEOUT", 0.1)
    with pytest.raises(CaptureError, match=r"tcpdump did not start capturing within 0\.1 s"):
        start("tcpdump", KEEP_RUNNING)


def test_old_tcpdump_counts_as_started_without_a_header_once_it_is_listening(start):
    program = start("tcpdump", print_to_stderr("tcpdump: listening on eth0"), KEEP_RUNNING)
    assert program.linktype is None


def test_start_waits_for_a_header_that_closely_follows_the_listening_line(start, clock):
    clock.is_frozen = True
    program = start("tcpdump", print_to_stderr("tcpdump: listening on eth0"), "sleep 0.1", WRITE_CAPTURE, KEEP_RUNNING)
    assert program.linktype == RAW_IP


def test_start_waits_for_dumpcap_to_name_its_interfaces(start, clock):
    clock.is_frozen = True
    announcement = print_to_stderr("Capturing on 'eth0', 'Bob's NIC', and 'Loopback: lo'")
    program = start("dumpcap", WRITE_CAPTURE, "sleep 0.1", announcement, KEEP_RUNNING)
    assert program.reported_interfaces == ["eth0", "Bob's NIC", "Loopback: lo"]


def test_dumpcap_that_never_names_its_interfaces_still_starts(start):
    assert start("dumpcap", WRITE_CAPTURE, KEEP_RUNNING).reported_interfaces == []


# --- errors and warnings ---


def test_failure_to_start_raises_the_first_two_lines_of_the_programs_error(start):
    with pytest.raises(CaptureError) as raised:
        start("tcpdump", print_to_stderr("tcpdump: eth0: No such device", "(SIOCGIFHWADDR)", "more advice"))
    assert str(raised.value) == "tcpdump: eth0: No such device (SIOCGIFHWADDR)"


def test_cause_of_a_failure_is_kept_when_lots_of_advice_follows(start):
    with pytest.raises(CaptureError, match=r"^dumpcap: no permission"):
        start("dumpcap", print_to_stderr("dumpcap: no permission", *["advice"] * 30))


def test_output_that_is_not_a_capture_raises_capture_error(start):
    with pytest.raises(CaptureError, match=r"^tcpdump did not write a complete capture$"):
        start("tcpdump", "echo this is not a capture")


def test_program_that_exits_silently_raises_after_its_last_frame(start):
    program = start("tcpdump", WRITE_CAPTURE, "until [ -e exit-now ]; do sleep 0.05; done")
    Path("exit-now").touch()
    frames = filter(None, program)
    assert [frame.data for frame in islice(frames, 3)] == FRAMES
    with pytest.raises(CaptureError, match=r"^tcpdump exited without an error message$"):
        next(frames)


ROUTINE_OUTPUT = {
    "tcpdump": [
        "tcpdump: data link type LINUX_SLL2",
        "dropped privs to tcpdump",
        "tcpdump: listening on any, link-type LINUX_SLL2 (Linux cooked v2), snapshot length 262144 bytes",
        "",
        "3 packets captured",
        "1 packet received by filter",
    ],
    "dumpcap": ["Capturing on 'eth0'", "File: -", "Packets captured: 3"],
}


@pytest.mark.parametrize("name", ROUTINE_OUTPUT)
def test_news_has_the_programs_warnings_but_not_its_routine_output(start, name):
    program = start(name, print_to_stderr(*ROUTINE_OUTPUT[name], "a real warning"), WRITE_CAPTURE, KEEP_RUNNING)
    program.close()
    assert program.news() == [f"{name}: a real warning"]
    assert program.news() == []


# --- drop counts ---


def test_dropped_is_the_latest_total_from_tcpdump(start):
    reports = print_to_stderr("1 packet dropped by kernel", "5 packets dropped by kernel")
    program = start("tcpdump", reports, WRITE_CAPTURE, KEEP_RUNNING)
    wait_until_equal(program.dropped, 5)


def test_dropped_is_the_sum_over_dumpcaps_interfaces(start):
    reports = print_to_stderr(
        "Packets received/dropped on interface 'eth0': 100/2 (pcap:2/dumpcap:0/flushed:0/ps_ifdrop:0) (98.0%)",
        "Packets received/dropped on interface 'eth1': 100/3 (pcap:3/dumpcap:0/flushed:0/ps_ifdrop:0) (97.1%)",
    )
    program = start("dumpcap", reports, WRITE_CAPTURE, KEEP_RUNNING)
    wait_until_equal(program.dropped, 5)


def test_tcpdump_is_asked_for_its_drop_count_with_a_signal(start):
    signal.signal(signal.SIGUSR1, signal.SIG_DFL)  # an earlier capture leaves it ignored, and then sh can't trap it
    on_signal = "trap 'echo 7 packets dropped by kernel >&2' USR1; trap 'echo 7 packets dropped by kernel >&2' INFO"
    program = start("tcpdump", f"{{ {on_signal}; }} 2>/dev/null", WRITE_CAPTURE, "while :; do sleep 0.05; done")
    polls = iter(program)

    def dropped_after_polling():
        list(islice(polls, 50))
        return program.dropped()

    wait_until_equal(dropped_after_polling, 7)


@pytest.mark.parametrize(
    ("name", "os_name", "expected"), [("tcpdump", "posix", 2), ("tcpdump", "nt", 0), ("dumpcap", "posix", 0)]
)
def test_counts_are_requested_every_two_seconds_but_only_from_tcpdump_on_unix(
    start, clock, monkeypatch, name, os_name, expected
):
    """The signal would kill dumpcap, and Windows doesn't have it."""
    program = start(name, WRITE_CAPTURE, KEEP_RUNNING)
    requests = []
    monkeypatch.setattr(
        dumpcap_tcpdump, "os", SimpleNamespace(name=os_name, write=lambda _, data: requests.append(data))
    )
    end = clock.monotonic() + 5
    for _ in program:
        if clock.monotonic() > end:
            break
    assert len(requests) == expected


# --- stopping ---


def test_close_stops_the_program(start):
    program = start("tcpdump", "echo $$ > pid", WRITE_CAPTURE, KEEP_RUNNING)
    program.close()
    with pytest.raises(ProcessLookupError):
        os.kill(int(Path("pid").read_text()), 0)


def test_close_does_not_wait_for_a_leftover_child_that_keeps_the_pipes_open(start):
    program = start("tcpdump", "(sleep 30; touch child-exited) & echo $! > child", WRITE_CAPTURE, KEEP_RUNNING)
    program.close()
    assert not Path("child-exited").exists()
    os.killpg(os.getpgid(int(Path("child").read_text())), signal.SIGKILL)  # the program had a group of its own
