# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for each part of a Target on its own, with mocks in place of the other parts."""

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from unittest import mock

import pytest

from scapy_chitchat import decode, encode
from scapy_chitchat.fuzz import TargetDownError
from scapy_chitchat.fuzz.strategies.messages import entry, syn_ack
from scapy_chitchat.fuzz.targets.classifier import Classifier
from scapy_chitchat.fuzz.targets.launcher import Launcher
from scapy_chitchat.fuzz.targets.prober import Prober
from scapy_chitchat.fuzz.targets.sockets import TargetSockets
from scapy_chitchat.fuzz.targets.starter import Starter
from scapy_chitchat.fuzz.targets.waiter import TimeUpError, Waiter
from scapy_chitchat.records.identity import ChitchatId
from tests.support.peers import free_port
from tests.support.systems import needs_spawn
from tests.support.waiting import TIMEOUT

PANIC = "thread 'main' panicked at src/a.rs:7:1:\nno slots"


@needs_spawn
def test_launcher_fills_in_placeholders_and_notices_an_exit():
    launcher = Launcher(("127.0.0.1", free_port()), "echo {node_id} joins {seed}", name="first")
    launcher.launch(seed="second")
    launcher.process.wait(TIMEOUT)
    assert launcher.has_crashed()
    with pytest.raises(TargetDownError, match="exit code 0: first joins second"):
        launcher.require_running()
    launcher.end()
    assert launcher.process is None


def test_prober_retries_with_the_other_version_and_identifies_the_node(udp_receiver):
    node = ChitchatId("own", 7, udp_receiver.endpoint)
    with closing(TargetSockets(udp_receiver.address)) as sockets, ThreadPoolExecutor(1) as thread:
        prober = Prober(sockets, cluster_id="c", patience=TIMEOUT, has_crashed=lambda: False)
        answer = thread.submit(prober.ask, TIMEOUT)
        ignored_probe = udp_receiver.receive()
        second_probe, sender = udp_receiver.socket.recvfrom(100)
        udp_receiver.socket.sendto(encode(syn_ack([entry(node, heartbeat=42)], ())), sender)
        prober.identify(answer.result(), can_restart=False, keep_trying=lambda: False)
        prober.learn_receiver(is_spawned=False)

    assert (decode(ignored_probe).version, decode(second_probe).version) == (0, 1)
    assert prober.knows_cluster
    assert (prober.context.receiver, prober.heartbeat) == (node, 42)


def classify(*, answers, log="", exit_code=None):
    process = mock.Mock(exit_code=exit_code, log=mock.Mock(text=lambda: log))
    launcher = mock.Mock(process=process, has_panicked=lambda: "panicked" in log)
    prober = mock.Mock(ask=lambda patience: b"answer" if answers else None, is_answer_too_large=lambda: False)
    return Classifier(launcher, prober).failure()


def test_classifier_finds_no_failure_in_a_node_that_answers():
    assert classify(answers=True) is None


def test_classifier_reports_a_panic_even_if_the_node_still_answers():
    assert classify(answers=True, log=PANIC).group == "src/a.rs:7"
    assert classify(answers=True, log="panicked at an unknown location").group == "panicked, and still answers"


def test_classifier_prefers_a_panic_to_an_exit_and_an_exit_to_silence():
    assert classify(answers=False, log=PANIC, exit_code=101).group == "src/a.rs:7"
    overflow = classify(answers=False, log="has overflowed its stack", exit_code=3)
    assert overflow.group == "ended with exit code 3: stack overflow"
    assert classify(answers=False).group == "no longer answers a Syn"


def test_starter_waits_for_an_answer_and_identifies_the_node_only_once():
    launcher = mock.Mock(start_timeout=TIMEOUT)
    prober = mock.Mock(ask=mock.Mock(side_effect=[None, b"first answer", b"second answer"]))
    starter = Starter(launcher, sockets=mock.Mock(), prober=prober)
    starter.start_node("seed")
    starter.start_node("seed")
    prober.identify.assert_called_once_with(b"first answer", can_restart=True, keep_trying=mock.ANY)
    assert starter.starts == launcher.launch.call_count == launcher.begin_test.call_count == 2


def test_waiter_stops_sleeping_when_the_node_crashes(clock):
    start = clock.now
    Waiter(has_crashed=lambda: clock.now >= start + 2).sleep(60)
    assert clock.now - start == pytest.approx(2, abs=0.1)


def test_waiter_raises_after_its_deadline_but_only_inside_the_until_block():
    waiter = Waiter(has_crashed=lambda: False)
    with waiter.until(time.monotonic() - 1), pytest.raises(TimeUpError):
        waiter.sleep(60)
    waiter.require_time()
