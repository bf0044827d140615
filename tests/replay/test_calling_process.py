# SPDX-License-Identifier: GPL-2.0-or-later
"""Functions leave the process as they found it, and work in a thread and with many open files."""

import gc
import os
import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

from scapy_chitchat import analyze_captures, probe, replay_captures
from tests.support.captures import THREE_NODES_PCAP
from tests.support.replaying import THREE_NODES_CLUSTER_ID, mock_node
from tests.support.systems import needs_unix

pytestmark = needs_unix("named pipes, alarms and limits of open files")


def use_functions(node):
    assert probe(node, THREE_NODES_CLUSTER_ID).members
    assert replay_captures(THREE_NODES_PCAP, node, rate=2000, verify=False).tally.answered
    assert analyze_captures(THREE_NODES_PCAP).states


@pytest.mark.parametrize("has_writer", [False, True])
@pytest.mark.parametrize("in_thread", [False, True])
def test_time_limit_on_an_idle_pipe_does_not_use_sigalrm(tmp_path, udp_receiver, has_writer, in_thread):
    os.mkfifo(pipe := tmp_path / "pipe")
    before = signal.getsignal(signal.SIGALRM), signal.getitimer(signal.ITIMER_REAL)[0] > 0
    with ExitStack() as opened:
        call = opened.enter_context(ThreadPoolExecutor()).map if in_thread else map
        if has_writer:
            opened.enter_context(pipe.open("r+b", buffering=0)).write(THREE_NODES_PCAP.read_bytes()[:30])
        (result,) = call(lambda path: replay_captures(path, udp_receiver.endpoint, seconds=0.1), [pipe])
    assert result.tally.ended_early
    assert not result.ok
    assert (signal.getsignal(signal.SIGALRM), signal.getitimer(signal.ITIMER_REAL)[0] > 0) == before


def test_api_does_not_change_garbage_collector_settings(monkeypatch):
    for name in ("freeze", "unfreeze", "disable", "set_threshold"):
        monkeypatch.setattr(gc, name, lambda *_: pytest.fail("the collector was changed"))
    with mock_node(THREE_NODES_CLUSTER_ID) as (node, _):
        use_functions(node)


def test_api_works_in_a_thread_with_thousands_of_open_files():
    import resource

    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    if 0 <= limits[1] < 4096:
        pytest.skip("too few open files are allowed")
    with ExitStack() as opened, mock_node(THREE_NODES_CLUSTER_ID) as (node, _), ThreadPoolExecutor() as pool:
        opened.callback(resource.setrlimit, resource.RLIMIT_NOFILE, limits)
        resource.setrlimit(resource.RLIMIT_NOFILE, (4096, limits[1]))
        for _ in range(2100):
            opened.callback(os.close, os.open(os.devnull, os.O_RDONLY))
        pool.submit(use_functions, node).result()
