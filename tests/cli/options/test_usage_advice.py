# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that the alternative which a usage error suggests does what the user wanted.

People who know tcpdump add a BPF expression after ``sniff -i lo``. We don't accept one, but say what to use instead.
"""

import re
import shlex
import subprocess

import pytest

from scapy_chitchat import diagnosis
from scapy_chitchat.cli.commands import timeline
from tests.support import PCAPS
from tests.support.commands import run
from tests.support.programs import needs_programs
from tests.support.systems import IS_WINDOWS


def usage_error(command_line):
    result = run(*command_line.split())
    assert (result.returncode, result.stdout) == (2, "")
    assert result.stderr.count("\n") == 1
    return result.stderr


# --- BPF expressions ---


@pytest.mark.parametrize(
    ("expression", "options"),
    [
        ("udp", "--any-port"),
        ("udp port 7281", "--port 7281"),
        ("port 7281 or 7282", "--port 7281 --port 7282"),
        ("udp and (port 7281 or port 7282)", "--port 7281 --port 7282"),
    ],
)
def test_bpf_port_filter_suggests_the_equivalent_options(expression, options):
    assert f"use {options} instead of" in usage_error(f"sniff -i lo {expression}")


@pytest.mark.parametrize(
    "expression",
    [
        "host ::1",
        "not host ::1",
        "udp and not port 7282",
        "! port 7281",
        "portrange 7281-7282",
        "src port 7281",
        "(dst port 7280)",
        "port 7281 and port 7282",
        "greater 300",
        "udp[8] = 0x53",
    ],
)
def test_unsupported_bpf_filter_suggests_a_tcpdump_pipe(expression):
    error = usage_error(f"sniff -i lo {expression}")
    assert ("dumpcap -i lo -f" if IS_WINDOWS else "tcpdump -i lo -U -w - ") in error
    assert re.findall("--port|--from|--to", error) == []


@pytest.mark.long
@needs_programs("tcpdump")
@pytest.mark.parametrize(("command", "reader"), [("sniff", "read"), ("diagnose", "diagnose"), ("watch", "watch")])
def test_suggested_tcpdump_pipe_applies_the_filter(command, reader):
    error = usage_error(f"{command} -i lo udp and not port 7282")
    (tcpdump,) = re.findall(rf"sudo (tcpdump .*) \| scapy-chitchat {reader} -;", error)

    tcpdump_on_stdin = shlex.split(tcpdump.replace("-i lo", "-r -"))
    capture_with_several_ports = (PCAPS / "v0-ipv6.pcap").read_bytes()
    filtered = subprocess.check_output(tcpdump_on_stdin, input=capture_with_several_ports)
    messages = run("read", "-", stdin=filtered).stdout
    assert ":7281" in messages
    assert ":7282" not in messages


# --- other mix-ups between commands ---


def test_sniff_with_a_file_suggests_read():
    assert "'scapy-chitchat read'" in usage_error("sniff capture.pcap")


@pytest.mark.parametrize("kind", sorted(set(diagnosis.KINDS) - set(timeline.KINDS)))
def test_timeline_with_a_diagnosis_kind_suggests_diagnose(kind):
    error = usage_error(f"timeline --kind dead,{kind} capture.pcap")
    assert f"{kind!r} is a kind of problem, not a kind of event: run 'scapy-chitchat diagnose'" in error


def test_timeline_with_an_unknown_kind_lists_the_event_kinds():
    assert "unknown kind 'died'; choose from joined, restarted" in usage_error("timeline --kind died capture.pcap")
