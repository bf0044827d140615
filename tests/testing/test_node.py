# SPDX-License-Identifier: GPL-2.0-or-later
"""A finding is a test in each of its forms, a wrong argument is named, and a killed test leaves no node."""

import os
import runpy
import shutil
import signal
import subprocess
import sys
from contextlib import closing

import pytest

from scapy_chitchat import NodeOp
from scapy_chitchat.fuzz import Campaign, Plan, Target, TargetDownError, read_finding, watched_target
from scapy_chitchat.fuzz.findings.finding import is_case_capture, write_finding
from scapy_chitchat.fuzz.oracles import delayed_failures
from scapy_chitchat.fuzz.strategies.draw import FAKE_NODES
from scapy_chitchat.fuzz.strategies.heartbeats import heartbeat_message
from scapy_chitchat.fuzz.strategies.pause import Pause, steps_of
from scapy_chitchat.testing.given_cases import as_finding, read_cases
from scapy_chitchat.testing.node import NodeUnderTest
from scapy_chitchat.wire.stream import block_bytes
from tests.support import ROOT
from tests.support.fuzzing import sample_finding
from tests.support.legacy_zstd import frame_of_version
from tests.support.processes import run_python
from tests.support.systems import needs_linux, needs_spawn

ACK = b"\x53\xb0\0\2\0"
JOIN = tuple(heartbeat_message(FAKE_NODES[:1], heartbeat) for heartbeat in (2, 3))

NODE = """
import socket, sys
opened = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
opened.bind(("127.0.0.1", int(sys.argv[1].rpartition(":")[2])))
heartbeats = 0
while True:
    data, sender = opened.recvfrom(65536)
    heartbeats += data.endswith(b"\\xff" * 8 + b"\\0")
    if data[3] == 2 and heartbeats >= float(sys.argv[2]):
        sys.exit(7)
    opened.sendto(b"\\x53\\xb0\\0\\1\\0\\0\\0", sender)
"""


@pytest.fixture
def start(tmp_path, monkeypatch):
    """Starts a node that ends at an Ack after so many heartbeats."""
    monkeypatch.setattr(delayed_failures, "SLOWEST", 0.1)
    (tmp_path / "node.py").write_text(NODE)
    command = f"{sys.executable} -S {tmp_path / 'node.py'} {{listen}}"
    return lambda heartbeats: NodeUnderTest(f"{command} {heartbeats}", cluster_id="c", findings=tmp_path)


@pytest.fixture
def folder(tmp_path):
    """A finding whose member gets its third heartbeat in a pause."""
    finding = sample_finding((*JOIN, Pause(300), ACK))
    finding.group, finding.deviations = "ended with exit code 7", {FAKE_NODES[0].node_id: "a member joins"}
    write_finding(finding, tmp_path / "one")
    return tmp_path / "one"


def script(folder, name="CASE"):
    return runpy.run_path(str(folder / "case.py"))[name]


FORMS = {
    "finding": lambda node, folder: node.assert_survives(read_finding(str(folder))),
    "messages": lambda node, folder: node.assert_survives(read_finding(folder).messages),
    "CASE": lambda node, folder: node.assert_survives(script(folder)),
    "capture": lambda node, folder: node.replay_capture(folder / "case.pcapng"),
    "copy": lambda node, folder: node.replay_capture(shutil.copy(folder / "case.pcapng", folder / "copy.pcapng")),
}


@needs_spawn
@pytest.mark.long
@pytest.mark.parametrize("form", FORMS)
def test_finding_in_any_form_fails_until_the_node_is_fixed(start, folder, form):
    with start(3) as node, pytest.raises(AssertionError, match="exit code 7"):
        FORMS[form](node, folder)
    with start("inf") as node:
        assert FORMS[form](node, folder).cases == 1


@needs_spawn
@pytest.mark.long
def test_assert_survives_raises_for_a_finding_that_has_never_failed(start, folder):
    with start("inf") as node:
        with pytest.raises(TargetDownError, match="doesn't prove that the bug is fixed"):
            node.assert_survives(read_finding(folder))
        node.assert_survives([ACK])


@needs_spawn
@pytest.mark.long
def test_assert_survives_accepts_a_finding_from_an_earlier_release(start):
    finding = read_finding(ROOT / "tests/released/finding")
    with start(0) as node:
        with pytest.raises(AssertionError, match="exit code 7"):
            node.assert_survives(finding)
        node.assert_survives(finding, known=finding.group)
    with start("inf") as node:
        node.assert_survives(finding)


def test_as_finding_restores_the_steps_of_a_case_script(folder):
    (case,), (without_pauses,) = read_cases(script(folder)), read_cases(script(folder, "MESSAGES"))
    with closing(Target("127.0.0.1:7280")) as target:
        assert list(steps_of(as_finding(case.messages, target).messages)) == [(JOIN, pytest.approx(0.3)), ((ACK,), 0)]
        with pytest.warns(UserWarning, match="instead of MESSAGES"):
            assert isinstance(as_finding(without_pauses.messages, target).messages[-2], Pause)


def test_read_cases_keeps_the_pauses_of_a_case_without_members(tmp_path):
    messages = (ACK, Pause(250), ACK)
    write_finding(sample_finding(messages), tmp_path)
    for given in (script(tmp_path), script(tmp_path, "MESSAGES"), messages, [map(bytes, messages)]):
        (case,) = read_cases(given)
        assert list(steps_of(case.messages)) == [((ACK,), 0.25), ((ACK,), 0)]


def test_is_case_capture_tells_findings_from_ordinary_captures():
    assert is_case_capture(ROOT / "tests/released/finding/case.pcapng")
    assert not any(map(is_case_capture, (ROOT / "pcaps").iterdir()))


WRONG = [
    (Plan, {}, {"seed": "1", "strategies": ["key"], "cases": -1, "seconds": "5", "rate": 0, "known": "crate"}),
    (watched_target, {"address": "127.0.0.1:7280"}, {"address": 7280, "command": ["a"], "nodes": 0, "patience": "1"}),
    (Campaign, {"plan": Plan(), "folder": "a"}, {"target": "127.0.0.1:7280"}),
    (NodeUnderTest, {"command": "false {listen}"}, {"findings": 1, "cluster_id": 1, "start_timeout": 0, "check": 1}),
    *((read_cases, {}, {"cases": cases}) for cases in ("folder", ACK, 1.5, ["a"], [[ACK, -1.0]], [None])),
]


@pytest.mark.parametrize(("function", "right", "wrong"), WRONG)
def test_error_for_an_invalid_argument_names_it(function, right, wrong):
    for name, value in wrong.items():
        with pytest.raises((TypeError, ValueError), match=f"{name}( must be|:) "):
            function(**{**right, name: value})


STARTER = """
import sys, threading
from scapy_chitchat.fuzz.process import Process
started = []
thread = threading.Thread(target=lambda: started.append(Process(sys.argv[1])))
thread.start()
thread.join()
print(started[0].exit_code, flush=True)
input()
"""


@needs_linux("setsid and /proc")
@pytest.mark.long
@pytest.mark.parametrize(("name", "wrapper"), [("SIGTERM", "env -i"), ("SIGKILL", 'trap "" TERM; setsid')])
def test_node_is_stopped_if_the_program_that_started_it_is_killed(tmp_path, name, wrapper):
    os.mkfifo(pipe := tmp_path / "pipe")
    command = f"""sh -c '{wrapper} sh -c "exec > {pipe}; sleep 60; echo survived" & wait'"""
    words = [sys.executable, "-c", STARTER, command]
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as program, pipe.open("rb") as output:
        assert program.stdout.readline() == b"None\n"
        program.send_signal(signal.Signals[name])
        assert output.read() == b""


OPTIMIZED = """
import sys
from scapy_chitchat.testing.node import NodeUnderTest

with NodeUnderTest(sys.executable + " -S node.py {listen} 0", cluster_id="c") as node:
    try:
        node.assert_survives([%r])
    except AssertionError as error:
        print(error)
"""


@needs_spawn
@pytest.mark.long
def test_assert_survives_raises_even_under_python_optimize(tmp_path):
    (tmp_path / "node.py").write_text(NODE)
    assert "exit code 7" in run_python(OPTIMIZED % ACK, tmp_path, PYTHONOPTIMIZE="1")


@needs_spawn
def test_assert_survives_warns_if_it_skips_some_of_the_cases(start):
    unreadable = ACK[:-1] + block_bytes(1, frame_of_version(1, bytes(NodeOp(ip="127.0.0.1")))) + b"\0"
    with start("inf") as node, pytest.warns(UserWarning, match="skipped 1 case"):
        progress = node.assert_survives([[ACK], [unreadable]])
    assert (progress.cases, progress.kept_back) == (1, 1)
