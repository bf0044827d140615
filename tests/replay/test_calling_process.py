# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that the Python API is safe to call from a larger program.

It must leave process-wide settings alone, and work outside the main thread and with high file descriptors.
"""

import gc
import os
import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

from scapy_chitchat import analyze_captures, probe, replay_captures
from tests.support.captures import THREE_NODES_PCAP
from tests.support.replaying import THREE_NODES_CLUSTER_ID, mock_node
from tests.support.systems import needs_unix, unix_module

pytestmark = needs_unix("named pipes, alarms and limits on open files")


def call_directly(function, *arguments, **keywords):
    return function(*arguments, **keywords)


def call_in_thread(function, *arguments, **keywords):
    with ThreadPoolExecutor() as pool:
        return pool.submit(function, *arguments, **keywords).result()


def probe_replay_and_analyze(capture):
    with mock_node(THREE_NODES_CLUSTER_ID) as (address, _):
        assert probe(address, THREE_NODES_CLUSTER_ID).members != []
        assert replay_captures(capture, address, rate=2000, verify=False).tally.answered > 0
    assert len(analyze_captures(capture).states) > 0


def alarm_state():
    """Return the handler of SIGALRM, and whether a timer is running. pytest-timeout may have set both."""
    seconds_left, _ = signal.getitimer(signal.ITIMER_REAL)
    return signal.getsignal(signal.SIGALRM), seconds_left > 0


@pytest.mark.parametrize("call", [call_directly, call_in_thread])
@pytest.mark.parametrize("has_writer", [False, True], ids=["blocked in open", "blocked in read"])
def test_time_limit_on_an_idle_pipe_does_not_use_sigalrm(tmp_path, udp_receiver, has_writer, call):
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)
    before = alarm_state()
    with ExitStack() as stack:
        if has_writer:
            writer = stack.enter_context(pipe.open("r+b", buffering=0))
            writer.write(THREE_NODES_PCAP.read_bytes()[:30])  # the file's header, and part of the first frame's
        result = call(replay_captures, pipe, udp_receiver.endpoint, seconds=0.1)
    assert result.tally.ended_early
    assert not result.ok
    assert alarm_state() == before


def test_api_does_not_change_garbage_collector_settings(short_capture, monkeypatch):
    calls = []
    for name in ("freeze", "unfreeze", "disable", "set_threshold"):
        monkeypatch.setattr(gc, name, lambda *_, name=name: calls.append(name))
    probe_replay_and_analyze(short_capture)
    assert calls == []


@pytest.fixture
def thousands_of_open_files():
    """Use up the file descriptors below 1024, which are the only ones that ``select`` can wait for."""
    resource = unix_module("resource")
    soft_limit, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    if 0 <= hard_limit < 4096:
        pytest.skip("too few open files are allowed")
    with ExitStack() as stack:
        stack.callback(resource.setrlimit, resource.RLIMIT_NOFILE, (soft_limit, hard_limit))
        resource.setrlimit(resource.RLIMIT_NOFILE, (4096, hard_limit))
        for _ in range(2100):
            stack.callback(os.close, os.open(os.devnull, os.O_RDONLY))
        yield


@pytest.mark.usefixtures("thousands_of_open_files")
def test_api_works_in_a_thread_with_thousands_of_open_files(short_capture):
    call_in_thread(probe_replay_and_analyze, short_capture)
