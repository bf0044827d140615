# SPDX-License-Identifier: GPL-2.0-or-later
"""What a command advises after wrong usage does what the user wanted."""

import re
import shlex
import subprocess
import sys

import pytest

from scapy_chitchat import diagnosis
from scapy_chitchat.cli.commands.timeline import KINDS
from tests.support import PCAPS
from tests.support.commands import run
from tests.support.programs import needs_programs

SEVERAL_PORTS = PCAPS / "v0-ipv6.pcap"


def advice(expression, command="sniff"):
    done = run(command, "-i", "lo", *expression.split())
    assert (done.returncode, done.stderr.count("\n")) == (2, 1)
    return done.stderr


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
    assert re.search(f"use {options} instead of", advice(expression))


OTHERS = [
    *("not host ::1", "udp and not port 7282", "portrange 7281-7282", "src port 7281", "port 7281 and port 7282"),
    *("host ::1", "! port 7281", "(dst port 7280)", "greater 300", "udp[8] = 0x53"),
]


@pytest.mark.parametrize("expression", OTHERS)
def test_unsupported_bpf_filter_suggests_a_tcpdump_pipe(expression):
    said = advice(expression)
    assert not re.search("--(port|from|to)", said)
    assert ("dumpcap -i lo -f" if sys.platform == "win32" else "tcpdump -i lo -U -w - ") in said


@pytest.mark.long
@needs_programs("tcpdump")
@pytest.mark.parametrize(("command", "reader"), [("sniff", "read"), ("diagnose", "diagnose"), ("watch", "watch")])
def test_suggested_tcpdump_pipe_applies_the_filter(command, reader):
    pipe = re.search(rf"sudo (tcpdump .*) \| scapy-chitchat {reader} -;", advice("udp and not port 7282", command))
    words = shlex.split(pipe[1].replace("-i lo", "-r -"))
    captured = subprocess.run(words, input=SEVERAL_PORTS.read_bytes(), capture_output=True, check=True).stdout
    printed = run("read", "-", stdin=captured).stdout
    assert ":7281" in printed
    assert ":7282" not in printed


@pytest.mark.parametrize("kind", sorted({*diagnosis.KINDS} - {*KINDS}))
def test_timeline_kind_of_problem_suggests_diagnose(kind):
    done = run("timeline", "--kind", f"dead,{kind}", SEVERAL_PORTS)
    assert done.returncode == 2
    assert f"{kind!r} is a kind of problem, not a kind of event: run 'scapy-chitchat diagnose'" in done.stderr


def test_timeline_unknown_kind_lists_the_event_kinds():
    assert "choose from joined, " in run("timeline", "--kind", "nonsense", SEVERAL_PORTS).stderr
