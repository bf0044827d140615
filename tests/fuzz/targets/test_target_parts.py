# SPDX-License-Identifier: GPL-2.0-or-later
"""Each part of a Target works without the Target, and the Target's attributes are those of its parts."""

from __future__ import annotations

import socket
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from unittest import mock

import pytest

from scapy_chitchat import decode, encode
from scapy_chitchat.fuzz import Target, TargetDownError
from scapy_chitchat.fuzz.strategies.messages import entry, syn_ack
from scapy_chitchat.fuzz.targets.classifier import Classifier
from scapy_chitchat.fuzz.targets.launcher import Launcher
from scapy_chitchat.fuzz.targets.port import free_address
from scapy_chitchat.fuzz.targets.prober import Prober
from scapy_chitchat.fuzz.targets.sockets import TargetSockets
from scapy_chitchat.fuzz.targets.starter import Starter
from scapy_chitchat.fuzz.targets.waiter import TimeUpError, Waiter
from scapy_chitchat.records.identity import ChitchatId
from tests.support.systems import needs_spawn

PANIC = "thread 'main' panicked at src/a.rs:7:1:\nno slots"


@pytest.fixture
def node():
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as opened:
        opened.bind(("127.0.0.1", 0))
        opened.settimeout(30)
        yield opened


@needs_spawn
def test_launcher_fills_in_placeholders_and_notices_an_exit():
    launcher = Launcher(free_address(("127.0.0.1", 0)), "echo {node_id} joins {seed}", "first")
    launcher.launch("second")
    launcher.process.wait(30)
    assert launcher.has_crashed()
    with pytest.raises(TargetDownError, match="exit code 0: first joins second"):
        launcher.require_running()
    launcher.end()
    assert launcher.process is None


def test_prober_retries_with_the_other_version_and_identifies_the_node(node):
    own = ChitchatId("own", 7, f"127.0.0.1:{node.getsockname()[1]}")
    with closing(TargetSockets(node.getsockname())) as sockets, ThreadPoolExecutor(1) as thread:
        prober = Prober(sockets, "c", 30, has_crashed=lambda: False)
        answer = thread.submit(prober.ask, 30)
        ignored = node.recv(100)
        second, sender = node.recvfrom(100)
        node.sendto(encode(syn_ack([entry(own, 42)], ())), sender)
        prober.identify(answer.result())
        prober.learn_receiver(is_spawned=False)
    assert (decode(ignored).version, decode(second).version) == (0, 1)
    assert (prober.knows_cluster, prober.context.receiver, prober.heartbeat) == (True, own, 42)


@pytest.mark.parametrize(
    ("answer", "log", "exit_code", "group"),
    [
        (b"answer", "", None, None),
        (b"answer", PANIC, None, "src/a.rs:7"),
        (b"answer", "panicked at noon", None, "panicked, and still answers"),
        (None, PANIC, 101, "src/a.rs:7"),
        (None, "has overflowed its stack", 3, "ended with exit code 3: stack overflow"),
        (None, "", None, "no longer answers a Syn"),
    ],
)
def test_classifier_prefers_a_panic_to_an_exit_and_an_exit_to_silence(answer, log, exit_code, group):
    process = mock.Mock(exit_code=exit_code, stderr=lambda: log)
    launcher = mock.Mock(process=process, has_panicked=lambda: "panicked" in log)
    prober = mock.Mock(ask=lambda patience: answer, is_answer_too_large=lambda: False)
    failure = Classifier(launcher, prober).failure()
    assert (failure and failure.group) == group


def test_starter_waits_for_an_answer_and_identifies_the_node_only_once():
    launcher = mock.Mock(start_timeout=30)
    prober = mock.Mock(ask=mock.Mock(side_effect=[None, b"first", b"second"]))
    starter = Starter(launcher, mock.Mock(), prober)
    starter.start_node("seed")
    starter.start_node("seed")
    prober.identify.assert_called_once_with(b"first")
    assert starter.starts == launcher.launch.call_count == launcher.begin_test.call_count == 2


def test_waiter_stops_at_a_crash_and_at_its_deadline():
    Waiter(has_crashed=lambda: True).sleep(3600)
    waiter = Waiter(has_crashed=lambda: False)
    with waiter.until(time.monotonic() - 1), pytest.raises(TimeUpError):
        waiter.sleep(3600)
    waiter.require_time()


def test_target_attribute_can_be_assigned_and_patched(node):
    with closing(Target(node.getsockname())) as target:
        target.patience = 1.5
        with mock.patch.object(target, "patience", 9):
            assert target.prober.patience == 9
        assert target.patience == target.prober.patience == 1.5
