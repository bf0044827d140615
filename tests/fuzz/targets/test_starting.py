# SPDX-License-Identifier: GPL-2.0-or-later
"""Only the node that was started gets cases, the time goes into cases, and reports name what was found."""

from __future__ import annotations

import shlex
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from scapy_chitchat.cli.commands.fuzz.summary import summary
from scapy_chitchat.fuzz.failures import catalogue
from scapy_chitchat.fuzz.failures.failure import Failure
from scapy_chitchat.fuzz.failures.titles import TITLES
from scapy_chitchat.fuzz.findings import delivery, narrowing, trial
from scapy_chitchat.fuzz.findings.finding import read_finding, write_finding
from scapy_chitchat.fuzz.findings.known import Known
from scapy_chitchat.fuzz.process import TargetDownError, require_startable
from scapy_chitchat.fuzz.search import batch_sender, finding_store, plan
from scapy_chitchat.fuzz.targets import port, starter, target
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.fuzz.workflows import campaign
from scapy_chitchat.fuzz.workflows.campaign import Campaign, Plan
from scapy_chitchat.testing.node import NodeUnderTest
from tests.support.commands import run
from tests.support.fuzzing import StubTarget, sample_finding
from tests.support.peers import free_port
from tests.support.systems import needs_linux, needs_spawn

NODE = """
import socket, sys
opened = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
opened.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
opened.bind(("127.0.0.1", int(sys.argv[1].rpartition(":")[2])))
while True:
    opened.sendto(b"\\x53\\xb0\\0\\1\\0\\0\\0", opened.recvfrom(65536)[1])
"""


@pytest.fixture
def node(tmp_path: Path) -> str:
    """The command of a node that answers everything."""
    (tmp_path / "node.py").write_text(NODE)
    return f"{sys.executable} -S {tmp_path / 'node.py'} {{listen}}"


def listener(host: str, number: int = 0) -> socket.socket:
    opened = socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET, socket.SOCK_DGRAM)
    opened.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
    opened.bind((host, number))
    opened.setblocking(False)
    return opened


# --- other processes at the address ---


@needs_linux("/proc")
@pytest.mark.parametrize("host", ["127.0.0.1", "0.0.0.0", "::"])
def test_commands_exit_3_and_send_nothing_if_the_port_is_taken(tmp_path: Path, node: str, host: str) -> None:
    write_finding(sample_finding((b"x",)), tmp_path / "one")
    with listener(host) as other:
        where = ("--to", f"127.0.0.1:{other.getsockname()[1]}", "--spawn", node)
        for words in (
            ("run", "-n", "1", "-o", tmp_path),
            ("reproduce", tmp_path / "one"),
            ("minimize", tmp_path / "one"),
        ):
            done = run("fuzz", *words, *where)
            assert (done.returncode, "another process is listening" in done.stderr) == (3, True)
        with pytest.raises(BlockingIOError):
            other.recv(1)


@needs_linux("/proc")
def test_restart_fails_if_another_process_has_taken_the_port(node: str, monkeypatch: pytest.MonkeyPatch) -> None:
    with closing(Target(("127.0.0.1", free_port()), f"sh -c '{node}; true'", "c")) as target:
        target.start()
        target.start()
        assert target.process
        target.end()
        monkeypatch.setattr(port, "RELEASE_SECONDS", 0.0)
        with listener(*target.address), pytest.raises(TargetDownError, match="another process"):
            target.start()


@needs_linux("/proc")
def test_start_fails_if_another_process_shares_the_port(node: str, monkeypatch: pytest.MonkeyPatch) -> None:
    with closing(Target(("127.0.0.1", free_port()), node, "c")) as target, ExitStack() as others:
        first_answer = target.starter._first_answer

        def with_another() -> bytes:
            answer = first_answer()
            others.enter_context(listener(*target.address))
            return answer

        monkeypatch.setattr(target.starter, "_first_answer", with_another)
        with pytest.raises(TargetDownError, match="another process"):
            target.start()


WRAPPER = """
import os, signal, subprocess, sys
pid = int(subprocess.check_output(["sh", "-c", 'setsid "$@" >/dev/null & echo $!', "sh", *sys.argv[1:]]))
signal.signal(signal.SIGTERM, lambda *_: (os.kill(pid, signal.SIGKILL), sys.exit()))
signal.pause()
"""
"""As with ``docker run``, the node is no descendant of this program, which passes SIGTERM on."""


@needs_linux("/proc")
@pytest.mark.long
def test_restart_works_if_the_node_is_not_a_child_of_its_wrapper(tmp_path: Path, node: str) -> None:
    (tmp_path / "wrapper.py").write_text(WRAPPER)
    with closing(Target(("127.0.0.1", free_port()), f"{sys.executable} {tmp_path}/wrapper.py {node}", "c")) as target:
        target.start()
        target.start()
        assert target.failure() is None
    target.launcher._port.require_free()


REAPER = """
import ctypes, os, sys
from contextlib import closing
from scapy_chitchat.fuzz.targets.target import Target
ctypes.CDLL(None).prctl(36, 1, 0, 0, 0)  # PR_SET_CHILD_SUBREAPER: orphans come here, as to process 1 of a container
with closing(Target(("127.0.0.1", int(sys.argv[1])), sys.argv[2], "c")) as target:
    target.start()
    target.start()
try:
    print(os.waitpid(-1, os.WNOHANG))
except ChildProcessError:
    print("no children")
"""


@needs_linux("/proc")
def test_restarting_a_wrapper_leaves_no_zombies(node: str) -> None:
    words = [sys.executable, "-c", REAPER, str(free_port()), f"sh -c '{node}; true'"]
    assert subprocess.check_output(words, text=True) == "no children\n"


# --- commands for a shell ---


@pytest.mark.parametrize("command", ["A=b node", "~/node", "true && node", "true; node", "node 2>log", "node | cat"])
@needs_spawn
def test_shell_syntax_is_refused_with_an_sh_c_suggestion(command: str) -> None:
    with listener("127.0.0.1") as own, closing(Target(own.getsockname(), command)) as target:
        with pytest.raises(TargetDownError, match="not run by a shell") as raised:
            target.start()
        working = str(raised.value).partition("use this instead: ")[2]
    assert shlex.split(working) == ["sh", "-c", command]
    require_startable(working)


@pytest.mark.parametrize("command", ["env A=b node", "node --key a=b;c", 'node "a && b"', r"node \; --url a?b&c"])
@needs_spawn
def test_require_startable_accepts_quoted_or_embedded_shell_characters(command: str) -> None:
    require_startable(command)


# --- nothing sent ---


@needs_spawn
def test_assert_survives_without_cases_raises_value_error(node: str) -> None:
    with NodeUnderTest(node, cluster_id="c") as tested:
        for cases in (0, []):
            with pytest.raises(ValueError, match="nothing was sent"):
                tested.assert_survives(cases)


@needs_spawn
def test_reproduce_and_minimize_exit_3_if_the_case_may_not_be_sent(
    tmp_path: Path, node: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    write_finding(sample_finding((b"x",)), tmp_path / "one")
    monkeypatch.setattr(Target, "may_send", lambda *_: False)
    for command in ("reproduce", "minimize"):
        done = run("fuzz", command, tmp_path / "one", "--to", f"127.0.0.1:{free_port()}", "--spawn", node)
        assert (done.returncode, "was not sent" in done.stderr) == (3, True)


@needs_spawn
def test_run_reports_a_panic_logged_before_the_first_case(tmp_path: Path, node: str) -> None:
    command = f"sh -c 'echo panicked at src/a.rs:7:1:; exec {node}'"
    where = ("--to", f"127.0.0.1:{free_port()}", "--spawn", command, "--cluster-id", "c")
    done = run("fuzz", "run", "-c", "1", "--strategy", "order", "-o", tmp_path, *where)
    assert "the node panicked at src/a.rs:7 before it received any cases" in done.stdout


# --- time, on a simulated clock ---


class SlowTarget(StubTarget):
    """Takes 2 s to start and 0.1 s for a batch. Each batch of a strategy in ``fatal`` makes a new panic."""

    def __init__(self) -> None:
        super().__init__(self._hear)
        self.command, self.start_seconds, self.now = "node", 2.0, time.monotonic()
        self.fatal: tuple[str, ...] = ()
        self.running: Any = None
        self._line = 0

    def start(self) -> None:
        self.now += 2
        self.starts, self.starter._first_answered = self.starts + 1, self.now

    def _hear(self, messages: tuple[bytes, ...]) -> Failure | None:
        self.now += 0.1
        doing = self.running.progress.doing
        if doing in self.fatal:
            self._line += 1
        elif ":" not in doing:  # neither reducing nor confirming
            return None
        return Failure("panicked: x", f"a-1.0/src/b.rs:{self._line}", kind="panic")

    def run(self, plan: Plan, folder: Path) -> Campaign:
        running = self.running = Campaign(self, plan, folder)
        running.progress.started = self.now
        running.run()
        return running


@pytest.fixture
def slow(monkeypatch: pytest.MonkeyPatch) -> Iterator[SlowTarget]:
    with closing(SlowTarget()) as node:
        for module in (campaign, finding_store, plan, batch_sender, starter, target, trial, delivery, narrowing):
            monkeypatch.setattr(module, "time", SimpleNamespace(monotonic=lambda: node.now, sleep=lambda _: None))
        yield node


def test_time_limit_starts_when_the_node_first_answers(slow: SlowTarget, tmp_path: Path) -> None:
    assert slow.run(Plan(strategies=("order",), seconds=0.95), tmp_path).progress.cases == 10


def test_campaign_without_cases_raises_target_down_error(slow: SlowTarget, tmp_path: Path) -> None:
    with pytest.raises(TargetDownError, match="no cases were sent"):
        slow.run(Plan(cases=0), tmp_path)


def test_campaign_spends_no_more_time_on_restarts_than_on_cases(slow: SlowTarget, tmp_path: Path) -> None:
    progress = slow.run(Plan(strategies=("order", "traps"), seconds=10), tmp_path).progress
    assert progress.starting <= progress.sending + batch_sender.FREE_START


def test_reducing_keeps_to_the_time_limit_and_saves_every_finding(slow: SlowTarget, tmp_path: Path) -> None:
    slow.fatal = ("order",)
    running = slow.run(Plan(strategies=slow.fatal, seconds=15), tmp_path)
    assert running.progress.seconds < 15 + slow.start_seconds
    saved = [read_finding(folder) for folder in sorted(tmp_path.iterdir())]
    assert len(saved) > 3, "no finding takes all the time"
    assert all(each.unfinished and each.messages for each in saved)
    text = "\n".join(summary(running))
    assert f"{running.progress.reducing:.1f} s minimizing" in text
    assert round(running.progress.reducing) == 8
    for finding in saved:
        assert f"fuzz minimize --trust {finding.folder}" in text
        assert "fuzz minimize" in Path(finding.folder, "README.txt").read_text("utf-8")


# --- titles and numbers ---


def test_summary_numbers_findings_like_their_folders(tmp_path: Path) -> None:
    coming = [catalogue.DROPPED, catalogue.WRITTEN]
    with closing(StubTarget(lambda _: coming.pop() if coming else None)) as target:
        running = Campaign(target, Plan(strategies=("order",), cases=3), tmp_path)
        running.run()
    text = "\n".join(summary(running))
    assert "--known crate):\n  1. The node drops keys that their owner still has;" in text
    assert "  1. Any sender can write the keys of another member;" in text
    assert read_finding(tmp_path / "crate-01-The-node-drops-keys-that-their-owner-sti").group == catalogue.DROPPED.group


def test_known_matches_every_failure_by_title_and_by_group() -> None:
    for failure in vars(catalogue).values():
        if isinstance(failure, Failure):
            assert Known([TITLES[failure.group]]).has(failure.group)
            assert Known([failure.group]).has(failure.group)
    assert Known(["The node panics at a-*"]).has("a-1.0/src/b.rs:3")
    assert not Known(["*node*"]).has("a-1.0/src/b.rs:3")
