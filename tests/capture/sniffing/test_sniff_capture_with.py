# SPDX-License-Identifier: GPL-2.0-or-later
"""Capture through the real dumpcap and the real tcpdump."""

from __future__ import annotations

import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from scapy_chitchat.util.programs import find_program
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import COMMAND
from tests.support.encapsulations import ETHERNET_TUNNELS
from tests.support.lab import Lab
from tests.support.packets import syn_bytes
from tests.support.programs import needs_programs
from tests.support.waiting import TIMEOUT, wait_until_equal


def with_each_program(test):
    return pytest.mark.long(
        needs_programs("dumpcap", "tcpdump")(pytest.mark.parametrize("way", ["dumpcap", "tcpdump"])(test))
    )


def pid_of(lab: Lab, program: str) -> int:
    return next(pid for pid in lab.processes() if Path(f"/proc/{pid}/comm").read_text("utf-8") == f"{program}\n")


@with_each_program
@pytest.mark.parametrize("end", ["SIGINT", "SIGKILL"])
def test_capture_program_exits_when_sniff_is_stopped_or_killed(lab: Lab, way: str, end: str) -> None:
    running = lab.start("sniff", f"-i any --capture-with {way}")
    assert pid_of(lab, way)
    subprocess.run(["tcpdump", "-r", lab.file], check=True, capture_output=True)
    lab.send(syn_bytes("live"))
    running.wait_for_output("cluster=live")
    running.stop(signal.Signals[end])
    wait_until_equal(lab.processes, [])
    subprocess.run(["tcpdump", "-r", lab.file], check=True, capture_output=True)


@with_each_program
def test_capture_programs_error_makes_sniff_exit_1(lab: Lab, way: str) -> None:
    refused = lab.start("sniff", f"-i nothing0 --capture-with {way}", wait=False)
    assert refused.process.wait(TIMEOUT) == 1
    assert re.fullmatch(rf"scapy-chitchat: {way}: .*nothing0.*\n", refused.output)
    running = lab.start("sniff", f"-i e1 --capture-with {way}")
    os.kill(pid_of(lab, way), signal.SIGKILL)
    assert running.process.wait(TIMEOUT) == 1
    assert way in running.output.splitlines()[-1]


@with_each_program
def test_sniff_reports_the_frames_that_the_capture_program_dropped(lab: Lab, way: str) -> None:
    running = lab.start("sniff", f"-i e1 --capture-with {way} --stats")
    os.kill(program := pid_of(lab, way), signal.SIGSTOP)
    lab.send(*[syn_bytes("c" * 1400)] * 50_000)
    os.kill(program, signal.SIGCONT)
    if way != "dumpcap":
        running.wait_for_output("so far, the kernel")
    running.stop(signal.SIGINT)
    dropped = int(re.findall(r"dropped ([\d,]+) frames", running.output)[-1].replace(",", ""))
    assert (
        0 <= len(lab.saved_cluster_ids()) + dropped - 50_000 < 20
    )  # the kernel's own multicast reports pass the filter, too


@with_each_program
def test_every_tunnel_passes_the_capture_programs_filter(lab: Lab, way: str) -> None:
    running = lab.start("sniff", f"-i e1 --tunnels --fields type --capture-with {way}")
    lab.send_frames(*(tunnel.frame for tunnel in ETHERNET_TUNNELS))
    running.stop()
    assert running.output.count("Syn\n") == len(ETHERNET_TUNNELS)


@pytest.mark.parametrize(
    ("system", "folder"), [("darwin", "Applications/Wireshark.app/Contents/MacOS"), ("win32", "Wireshark")]
)
def test_find_program_looks_for_dumpcap_in_wiresharks_folder(
    system: str, folder: str, tmp_path: Path, monkeypatch
) -> None:
    searched = []
    monkeypatch.setattr("shutil.which", lambda name, path=None: searched.append(path))
    monkeypatch.setattr(sys, "platform", system)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("USERPROFILE", str(tmp_path))
    monkeypatch.setenv("PROGRAMFILES", str(tmp_path))
    assert find_program("dumpcap") is None
    assert tmp_path / folder in map(Path, searched[-1].split(os.pathsep))


def test_read_prints_messages_while_its_input_pipe_is_still_open() -> None:
    with subprocess.Popen([*COMMAND, "read", "-"], stdin=-1, stdout=-1) as process:
        process.stdin.write(THREE_NODES_PCAP.read_bytes()[:600])
        process.stdin.flush()
        assert b"Syn" in process.stdout.readline()
        process.kill()


@pytest.mark.long
@needs_programs("dumpcap")
def test_sniff_names_the_interface_that_dumpcap_chose(lab: Lab) -> None:
    running = lab.start("sniff", "-i loo --capture-with dumpcap")
    running.stop()
    assert "listening on Loopback: lo through dumpcap" in running.output


@pytest.mark.long
@needs_programs("dumpcap")
def test_dumpcap_on_two_interfaces_loses_nothing_while_sniff_is_suspended(lab: Lab) -> None:
    running = lab.start("sniff", "-i e1 -i e2 --capture-with dumpcap --stats")
    with running.suspended():
        lab.send(*[syn_bytes("c")] * 5000)
    running.stop()
    assert len(lab.saved_cluster_ids()) == 5000
