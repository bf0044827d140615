# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that the oracles don't blame a healthy node, even if it is busy, is paused, or has a lossy network.

The campaigns here use a strategy whose messages can't change a node's state, so any finding is a false alarm.
"""

import os
import random
import selectors
import signal
import socket
import threading
from contextlib import ExitStack, closing, contextmanager, suppress

import pytest

from scapy_chitchat import encode
from scapy_chitchat.fuzz import Plan, watched_target
from scapy_chitchat.fuzz.failures import catalogue
from scapy_chitchat.fuzz.oracles.amplification import Amplification
from scapy_chitchat.fuzz.oracles.witness import KEYS, Witness
from scapy_chitchat.fuzz.strategies.messages import entry, syn_ack
from scapy_chitchat.fuzz.strategies.registry import STRATEGIES, Strategy
from scapy_chitchat.fuzz.targets.port import NodePort
from scapy_chitchat.records.classes import Ack, BadCluster, Syn
from tests.support.fuzzing import (
    real_node_command,
    run_plan,
    spawned_target_with_oracles,
    spawns_real_node,
    udp_server,
)
from tests.support.peers import free_port

TWO_KEYS = "--key color=red --key size=7"


def harmless_case(draw, number):
    messages = [Syn(cluster_id=draw.context.cluster_id), Syn(cluster_id="another"), BadCluster(), Ack()]
    unknown_message_type = b"\x53\xb0\0\7"
    return (draw.pick([*map(encode, messages), unknown_message_type]),)


@pytest.fixture
def false_alarms(tmp_path, monkeypatch):
    """A function that sends harmless cases to a target, for some ``seconds`` or ``cases``, and returns the findings."""
    monkeypatch.setitem(STRATEGIES, "harmless", Strategy("harmless", "", share=1, structured=True, make=harmless_case))

    def run(target, rate=5000, **limit):
        progress = run_plan(target, Plan(strategies=("harmless",), rate=rate, **limit), tmp_path).progress
        assert progress.cases > 50
        return [finding.symptom for finding in progress.findings]

    return run


@contextmanager
def in_background(step):
    """Call ``step`` over and over in a thread. It gets an Event that is set when the block ends."""
    is_finished = threading.Event()

    def repeat():
        while not is_finished.is_set():
            step(is_finished)

    thread = threading.Thread(target=repeat)
    thread.start()
    try:
        yield
    finally:
        is_finished.set()
        thread.join()


def test_oracles_report_nothing_about_an_echo_server(false_alarms):
    with udp_server(lambda datagram: datagram) as address:
        assert false_alarms(watched_target(address), cases=200) == []


@pytest.mark.long
@spawns_real_node
@pytest.mark.parametrize(
    "options",
    [
        pytest.param("--workload 2000 --grace 50 --interval 20", id="writes, deletes and collects keys"),
        pytest.param("--workload 200 --interval 50 --generation 0", id="constant generation"),
    ],
)
def test_busy_node_causes_no_findings(false_alarms, monkeypatch, options):
    # The keys that a node has before the campaign count as amplification. This one may have many by then.
    monkeypatch.setattr(Amplification, "begin", lambda *_: None)
    target = spawned_target_with_oracles(real_node_command(f"--seed {{seed}} {TWO_KEYS} {options}"), nodes=2)
    assert false_alarms(target, seconds=3) == []


@pytest.mark.long
@spawns_real_node
@pytest.mark.parametrize(
    ("running_seconds", "paused_seconds"),
    [pytest.param(0.01, 0.05, id="throttled"), pytest.param(0.6, 1.0, id="pauses of a second")],
)
def test_node_paused_by_sigstop_causes_no_findings(false_alarms, running_seconds, paused_seconds):
    target = spawned_target_with_oracles(real_node_command(f"{TWO_KEYS} --workload 100"))

    def pause_once(is_finished):
        is_finished.wait(running_seconds)
        if process := target.launcher.process:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGSTOP)
                is_finished.wait(paused_seconds)
                os.killpg(process.pid, signal.SIGCONT)

    with in_background(pause_once):
        assert false_alarms(target, seconds=5) == []


@pytest.mark.long
@spawns_real_node
def test_node_that_restarts_by_itself_causes_no_findings(false_alarms):
    command = f"""sh -c 'while true; do timeout 0.4 "$@"; done' sh {real_node_command(TWO_KEYS)}"""
    # If replaying the cases takes as long as the node lives, they seem to reproduce its exit, and the fuzzer blames
    # them. A low rate keeps the replay much shorter than that, even on a busy machine.
    assert false_alarms(spawned_target_with_oracles(command), rate=200, seconds=10) == []


# --- packet loss ---


@contextmanager
def lossy_relay(node_port, loss):
    """Forward datagrams to a node and back, dropping the fraction ``loss`` each way. Yield the relay's port."""
    rng = random.Random(1)
    upstreams = {}  # for each client's address, the socket that talks to the node on its behalf

    def open_socket(client=None):
        new_socket = stack.enter_context(socket.socket(socket.AF_INET, socket.SOCK_DGRAM))
        new_socket.bind(("127.0.0.1", 0))
        selector.register(new_socket, selectors.EVENT_READ, client)
        return new_socket

    def forward(is_finished):
        for ready, _ in selector.select(0.05):
            datagram, sender = ready.fileobj.recvfrom(65536)
            if rng.random() < loss:
                continue
            if ready.fileobj is not front:
                front.sendto(datagram, ready.data)
                continue
            if sender not in upstreams:
                upstreams[sender] = open_socket(client=sender)
            upstreams[sender].sendto(datagram, ("127.0.0.1", node_port))

    with ExitStack() as stack:
        selector = stack.enter_context(selectors.DefaultSelector())
        front = open_socket()
        with in_background(forward):
            yield front.getsockname()[1]


@pytest.fixture
def target_behind_relay(monkeypatch):
    """A function that returns a Target whose node can only be reached through a lossy relay."""
    monkeypatch.setattr(NodePort, "require_free", lambda port: None)  # the relay is already at the target's address

    def create(loss, options=""):
        node_port = free_port()
        relay_port = stack.enter_context(lossy_relay(node_port, loss))
        command = real_node_command(options).replace("{listen}", f"127.0.0.1:{node_port} --advertise {{listen}}")
        return watched_target(("127.0.0.1", relay_port), command, "c")

    with ExitStack() as stack:
        yield create


@pytest.mark.long
@spawns_real_node
def test_packet_loss_causes_no_findings(target_behind_relay, false_alarms):
    target = target_behind_relay(loss=0.05, options="--key color=red --workload 100")
    assert false_alarms(target, seconds=6) == []


@pytest.mark.long
@spawns_real_node
def test_witness_is_accurate_despite_heavy_packet_loss(target_behind_relay):
    """The witness has to resend its lost writes until the node has them, and still notice real damage."""
    with closing(target_behind_relay(loss=0.25)) as target:
        (witness,) = (oracle for oracle in target.oracles if isinstance(oracle, Witness))
        for _ in range(4):
            target.start()
            for key in KEYS[:2]:
                witness.write(key)
                assert target.verdicts() == []

            (witness_id,) = target.prober.context.members
            target.send([encode(syn_ack([entry(witness_id, heartbeat=2**60)], ()))] * 10)
            verdicts = []
            for _ in range(3):  # a probe and all of its retries may be lost
                target.prober.ask_all()
                verdicts += target.verdicts()
                if catalogue.HEARTBEAT in verdicts:
                    break
            assert catalogue.HEARTBEAT in verdicts
