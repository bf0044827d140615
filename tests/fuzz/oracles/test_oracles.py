# SPDX-License-Identifier: GPL-2.0-or-later
"""What oracles say of real nodes: each failure after the message that makes it, and nothing of an honest node."""

from __future__ import annotations

import os
import random
import shlex
import signal
import socket
import subprocess
import threading
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import Any
from unittest import mock

import pytest
import zstandard

from scapy_chitchat.fuzz import STRATEGIES, Case
from scapy_chitchat.fuzz.failures import catalogue
from scapy_chitchat.fuzz.failures.failure import Failure
from scapy_chitchat.fuzz.failures.titles import TITLES
from scapy_chitchat.fuzz.findings import narrowing
from scapy_chitchat.fuzz.findings.finding import CampaignFinding
from scapy_chitchat.fuzz.findings.known import Known
from scapy_chitchat.fuzz.findings.narrowing import narrow_finding
from scapy_chitchat.fuzz.oracles import watched_target
from scapy_chitchat.fuzz.oracles.delayed_failures import CostWatch
from scapy_chitchat.fuzz.oracles.witness import KEYS, Witness
from scapy_chitchat.fuzz.process import fill_placeholders
from scapy_chitchat.fuzz.strategies.draw import Context, Draw
from scapy_chitchat.fuzz.strategies.messages import ack, entry, section, syn_ack
from scapy_chitchat.fuzz.strategies.pause import Pause
from scapy_chitchat.fuzz.strategies.registry import CaseMessages, Strategy
from scapy_chitchat.fuzz.targets.port import NodePort
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.fuzz.workflows.campaign import Campaign, Plan
from scapy_chitchat.net.addresses import join_address
from scapy_chitchat.records.classes import Ack, BadCluster, KeyValueOp, Message, SetMaxVersionOp, Syn
from scapy_chitchat.records.codec import encode
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.wire import layers
from scapy_chitchat.wire.protocol import MAX_U64, BlockType
from tests.support import ROOT
from tests.support.peers import free_port
from tests.support.waiting import TIMEOUT

pytestmark = pytest.mark.usefixtures("short_fuzzer_waits")

STRANGER = ChitchatId("nobody", 1, "127.66.0.1:9")


def command(peer: Path, version: str, *more: str) -> str:
    """A node with two keys."""
    words = "--node-id {node_id} --listen {listen} --seed {seed} --cluster-id c --key color=red --key size=7"
    return " ".join((f"{peer} node --version {version} {words}", *more))


@contextmanager
def started(peer: Path, version: str, *more: str, nodes: int = 1) -> Iterator[Target]:
    target = watched_target(("127.0.0.1", free_port()), command(peer, version, *more), "c", nodes=nodes)
    try:
        target.start()
        yield target
    finally:
        target.close()


def verdicts_after(target: Target, *messages: Message) -> set[Failure]:
    """What the oracles say after these messages."""
    target.send(list(map(encode, messages)))
    assert target.failure() is None
    return set(target.verdicts())


def written(node: ChitchatId, version: int = 9, **more: int) -> Message:
    return ack(section(node, [KeyValueOp("a0", "made up", version, "Set")], **more))


MAKERS: dict[Failure, Callable[[Context], Message]] = {
    catalogue.OWN_WRITTEN: lambda context: written(context.receiver),
    catalogue.OWN_VERSION: lambda context: written(context.receiver, MAX_U64),
    catalogue.OWN_COLLECTED: lambda context: written(context.receiver, last_gc_version=MAX_U64),
    catalogue.OWN_DROPPED: lambda context: written(context.receiver, last_gc_version=7),
    catalogue.WRITTEN: lambda context: written(context.members[-1]),
    catalogue.KEPT_ALIVE: lambda context: syn_ack([entry(context.members[-1], 99)], ()),
    catalogue.HEARTBEAT: lambda context: syn_ack([entry(context.members[-1], MAX_U64)], ()),
    catalogue.VERSION: lambda context: written(context.members[-1], MAX_U64),
    catalogue.COLLECTED: lambda context: written(context.members[-1], last_gc_version=MAX_U64),
    catalogue.DROPPED: lambda context: written(context.members[-1], last_gc_version=7),
    catalogue.MADE_UP: lambda context: syn_ack([entry(STRANGER)], ()),
    catalogue.OTHER_GENERATION: lambda context: syn_ack([entry(context.members[-1]._replace(generation_id=9))], ()),
}
"""A message that makes each failure of a node's state."""


@pytest.mark.parametrize("version", ["0.9", "0.10", "0.13"])
def test_oracles_detect_each_kind_of_corrupted_state(peer: Path, version: str) -> None:
    with started(peer, version) as target:
        for failure, make in MAKERS.items():
            assert verdicts_after(target) == set(), "a fresh node is well"
            assert failure in verdicts_after(target, make(target.context)), failure
            target.start()


def test_reference_lists_every_failure_with_its_kind() -> None:
    """With its kind, and whether the protocol allows it."""
    text = (ROOT / "docs" / "reference" / "fuzzing.md").read_text("utf-8")
    known = [each.failure for each in catalogue.ENTRIES.values()]
    assert len(known) > 20
    kinds = {one: one.kind + ", by design" * one.by_design + ", crate" * Known("crate").has(one.group) for one in known}
    rows = {f"| {kinds[one]} | {TITLES[one.group]} |" for one in known}
    assert not {row for row in rows if row not in text}


SPREADING: dict[Failure, Callable[[Context], Message]] = {
    catalogue.SPREADS_WRITTEN: lambda context: written(context.members[0]),
    catalogue.SPREADS_VERSION: lambda context: written(context.members[0], MAX_U64),
    catalogue.SPREADS_COLLECTED: lambda context: written(context.members[0], last_gc_version=MAX_U64),
    catalogue.SPREADS_DROPPED: lambda context: written(context.members[0], last_gc_version=7),
    catalogue.SPREADS_HEARTBEAT: lambda context: syn_ack([entry(context.members[0], MAX_U64)], ()),
    catalogue.SPREADS_MADE_UP: lambda context: syn_ack([entry(STRANGER)], ()),
}
"""A message to one node that makes each failure of another, or of all."""


def test_oracles_detect_corruption_that_spreads_to_neighbours(peer: Path) -> None:
    with started(peer, "0.13", nodes=3) as target:
        assert len(target.neighbours) == 2
        for failure, make in SPREADING.items():
            assert failure in verdicts_after(target, make(target.context)), failure
            target.start()


def test_losing_a_forged_key_is_not_reported_as_own_dropped(peer: Path) -> None:
    plain = f"{peer} node --version 0.13 --node-id own --listen {{listen}} --cluster-id c"
    with closing(watched_target(("127.0.0.1", free_port()), plain, "c")) as target:
        target.start()
        own = target.context.receiver
        assert verdicts_after(target, ack(section(own, [KeyValueOp("a", "1", 5, "Set")]))) == {catalogue.OWN_WRITTEN}
        assert verdicts_after(target, ack(section(own, [SetMaxVersionOp(20)], last_gc_version=10))) == set()


# --- what messages cost ---


def bomb(blocks: int) -> bytes:
    """An Ack of so many blocks, each of which grows from 23 bytes to nearly 64 KiB of operations."""
    opening = bytes(layers.NodeOp(node_id="n", ip="127.66.0.1", port=9))
    ops = bytes(layers.SetMaxVersionOp(max_version=7)) * 7000
    packed = bytes(layers.Block(type=BlockType.Compressed, data=zstandard.ZstdCompressor(3).compress(ops)))
    wire = bytes(layers.Block(type=BlockType.Uncompressed, data=opening)) + packed * blocks + b"\0"
    return bytes(layers.Chitchat() / layers.ChitchatAck(delta_blocks=wire))


@pytest.mark.long
def test_costs_oracle_detects_the_memory_and_cpu_use_of_a_bomb(peer: Path) -> None:
    with started(peer, "0.13") as target:
        for blocks, expected in {
            2: set(),
            300: {catalogue.TAKES_MUCH},
            2300: {catalogue.TAKES_GIGABYTE, catalogue.SLOW},
        }.items():
            target.send([bomb(blocks)])
            assert target.failure(30.0) is None
            on_a_busy_machine = {catalogue.SLOW} if expected else set()
            assert expected <= set(target.verdicts()) <= expected | on_a_busy_machine, blocks


def test_amplification_oracle_reports_huge_answers_to_tiny_requests(peer: Path) -> None:
    """A Syn of nine bytes, and a SynAck of seven, which needs no cluster_id."""
    value = "".join(random.Random(1).choices("abcdefghijklmnopqrstuvwxyz0123456789", k=9000))
    with started(peer, "0.13", f"--key large={value}") as target:
        verdicts = {failure.group: failure for failure in target.verdicts()}
        syn, syn_ack = (
            verdicts[failure.group].shown_by[0] for failure in (catalogue.ANSWERS_SYN, catalogue.ANSWERS_SYN_ACK)
        )
        assert len(syn) <= 9
        assert len(syn_ack) == 7


# --- honest nodes ---


def harmless(draw: Draw, number: int) -> CaseMessages:
    """What changes nothing at a node: questions, also of another cluster, and what it cannot read."""
    ask, other = encode(Syn(cluster_id=draw.context.cluster_id)), encode(Syn(cluster_id="another"))
    return (draw.pick((ask, other, encode(BadCluster()), encode(Ack()), b"\x53\xb0\0\7")),)


def findings_of(target: Target, folder: Path, monkeypatch: pytest.MonkeyPatch, seconds: float = 4.0) -> list[str]:
    """What a campaign of harmless cases finds."""
    monkeypatch.setitem(STRATEGIES, "harmless", Strategy("harmless", "", 1, True, harmless))
    campaign = Campaign(target, Plan(seconds=seconds, strategies=("harmless",), rate=5000), folder)
    try:
        campaign.run()
    finally:
        target.close()
    assert campaign.progress.cases > 50
    return [finding.symptom for finding in campaign.progress.findings]


@pytest.mark.long
@pytest.mark.parametrize(
    "more",
    [
        pytest.param(("--workload 2000 --grace 50 --interval 20",), id="writes-deletes-and-collects"),
        pytest.param(("--workload 200 --interval 50", "--generation 0"), id="constant-generation"),
    ],
)
def test_busy_node_causes_no_findings(
    peer: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, more: tuple[str, ...]
) -> None:
    # what a node has before the campaign counts as amplification, and on a busy machine it has written much by then
    monkeypatch.setattr("scapy_chitchat.fuzz.oracles.amplification.Amplification.begin", lambda *_: None)
    address = ("127.0.0.1", free_port())
    target = watched_target(address, command(peer, "0.13", *more), "c", nodes=2)
    assert findings_of(target, tmp_path, monkeypatch) == []


@contextmanager
def lossy(node: int, share: float) -> Iterator[int]:
    """A port behind which a node seems to be; so much of what goes to it, and comes from it, is lost."""
    choice = random.Random(1)
    front = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    front.bind(("127.0.0.1", 0))
    ways: dict[Any, socket.socket] = {}

    def back(way: socket.socket, peer: Any) -> None:
        with suppress(OSError):
            while True:
                try:
                    data = way.recv(65536)
                except ConnectionRefusedError:
                    continue
                if choice.random() >= share:
                    front.sendto(data, peer)

    def forth() -> None:
        with suppress(OSError):
            while True:
                data, peer = front.recvfrom(65536)
                if peer not in ways:
                    ways[peer] = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
                    ways[peer].connect(("127.0.0.1", node))
                    threading.Thread(target=back, args=(ways[peer], peer), daemon=True).start()
                if choice.random() >= share:
                    with suppress(ConnectionRefusedError):
                        ways[peer].send(data)

    threading.Thread(target=forth, daemon=True).start()
    try:
        yield front.getsockname()[1]
    finally:
        for opened_socket in (front, *ways.values()):
            opened_socket.close()


@pytest.fixture
def relay_allowed(monkeypatch: pytest.MonkeyPatch) -> None:
    """Lets a node start although the test's relay listens at the target's address."""
    monkeypatch.setattr(NodePort, "require_free", lambda port: None)


@pytest.mark.long
@pytest.mark.usefixtures("relay_allowed")
def test_packet_loss_causes_no_findings(peer: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    node = free_port()
    with lossy(node, 0.05) as port:
        plain = f"{peer} node --version 0.13 --node-id own --cluster-id c --key color=red --workload 100"
        target = watched_target(("127.0.0.1", port), f"{plain} --listen 127.0.0.1:{node} --advertise {{listen}}", "c")
        assert findings_of(target, tmp_path, monkeypatch, 10.0) == []


@pytest.mark.long
@pytest.mark.usefixtures("relay_allowed")
def test_witness_is_accurate_despite_heavy_packet_loss(peer: Path) -> None:
    """The owner of the witness tells again what was lost, as often as it takes."""
    node = free_port()
    with lossy(node, 0.25) as port:
        plain = f"{peer} node --version 0.13 --node-id own --cluster-id c"
        target = watched_target(("127.0.0.1", port), f"{plain} --listen 127.0.0.1:{node} --advertise {{listen}}", "c")
        (witness,) = (oracle for oracle in target.oracles if isinstance(oracle, Witness))
        with closing(target):
            for _ in range(8):
                target.start()
                for key in KEYS[:2]:
                    witness.write(key)
                    assert target.verdicts() == []
                (run,) = target.context.members
                target.send([encode(syn_ack([entry(run, 2**60)], ()))] * 10)
                # now and then a look is lost, and all that asks again
                assert any(target.ask_all() and catalogue.HEARTBEAT in target.verdicts() for _ in range(3))


@contextmanager
def stopped(target: Target, on: float, off: float) -> Iterator[None]:
    """The node runs for so many seconds, and is stopped for so many, again and again."""
    done = threading.Event()

    def loop() -> None:
        while not done.wait(on):
            process = target.process
            with suppress(ProcessLookupError, AttributeError):
                os.killpg(process.pid, signal.SIGSTOP)  # type: ignore[union-attr]
                done.wait(off)
                os.killpg(process.pid, signal.SIGCONT)  # type: ignore[union-attr]

    thread = threading.Thread(target=loop)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


@pytest.mark.long
@pytest.mark.parametrize(("on", "off"), [(0.01, 0.05), (1.5, 1.0)], ids=["throttled", "a-pause-of-a-second"])
def test_node_paused_by_sigstop_causes_no_findings(
    peer: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, on: float, off: float
) -> None:
    target = watched_target(("127.0.0.1", free_port()), command(peer, "0.13", "--workload 100"), "c")
    with stopped(target, on, off):
        assert findings_of(target, tmp_path, monkeypatch, 10.0) == []


@pytest.mark.long
def test_node_that_restarts_by_itself_causes_no_findings(
    peer: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    script = tmp_path / "supervisor.sh"
    script.write_text('while true; do timeout 0.4 "$@"; done\n')
    target = watched_target(("127.0.0.1", free_port()), f"sh {script} {command(peer, '0.13')}", "c")
    assert findings_of(target, tmp_path, monkeypatch, 10.0) == []


@pytest.mark.long
def test_crash_hidden_by_a_supervisor_is_reported_as_a_restart(peer: Path, tmp_path: Path) -> None:
    script = tmp_path / "supervisor.sh"
    script.write_text('while true; do "$@" 2>/dev/null; done\n')
    node = command(peer, "0.13", "--exit-on-panic")
    target = watched_target(("127.0.0.1", free_port()), f"sh {script} {node}", "c")
    campaign = Campaign(target, Plan(strategies=("strings",), seconds=20.0, stop_on_first=True), tmp_path / "found")
    try:
        campaign.run()
    finally:
        target.close()
    reported = [finding for finding in campaign.progress.findings if not finding.by_design]
    assert [(finding.group, finding.confirmed) for finding in reported] == [(catalogue.RESTARTED.symptom, True)]


@pytest.mark.parametrize("generation", ["", "--generation 5"], ids=["another-run", "the-same-run"])
def test_crash_under_an_external_supervisor_is_reported_as_a_restart(
    peer: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, generation: str
) -> None:
    """The node is not started by the fuzzer, so its panic cannot be read: what can be seen is that it starts again."""
    monkeypatch.setattr(narrowing, "FIRM_TRIES", 1)  # each takes most of a second
    script = tmp_path / "supervisor.sh"
    script.write_text('while true; do "$@" <&0 2>/dev/null; done\n')
    address = ("127.0.0.1", free_port())
    node = fill_placeholders(
        command(peer, "0.13", "--exit-on-panic", generation), join_address(*address), "a", join_address(*address)
    )
    supervisor = subprocess.Popen(
        ["sh", str(script), *shlex.split(node)],
        stdin=subprocess.PIPE,
        stdout=subprocess.DEVNULL,
        start_new_session=True,
    )
    target = watched_target(address, "", "c", patience=TIMEOUT)
    panics = encode(syn_ack([entry(STRANGER)], section(STRANGER, [KeyValueOp("é", "", 1, "Set")])))
    campaign = Campaign(target, Plan(narrow_seconds=0.1), tmp_path / "found")
    try:
        target.start()
        target.ask_all()
        campaign.run_cases([Case("given", 1, number, (panics,)) for number in range(2)])
    finally:
        target.close()
        os.killpg(supervisor.pid, signal.SIGKILL)
        supervisor.communicate()
    (finding,) = (finding for finding in campaign.progress.findings if finding.fails)
    assert finding.group == catalogue.RESTARTED.group
    assert finding.seen == 2
    assert finding.tries


def test_oracles_report_nothing_about_an_echo_server(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as echo:
        echo.bind(("127.0.0.1", 0))

        def loop() -> None:
            with suppress(OSError):
                while True:
                    echo.sendto(*echo.recvfrom(65536))

        threading.Thread(target=loop, daemon=True).start()
        assert findings_of(watched_target(echo.getsockname()), tmp_path, monkeypatch, 1.0) == []


@pytest.mark.long
def test_narrow_finding_reproduces_a_panic_that_needs_the_next_write(peer: Path, tmp_path: Path) -> None:
    """At the highest version of all the node fails when it writes, and it writes by itself."""
    port = free_port()
    plain = command(peer, "0.13", "--workload 20")
    target = Target(("127.0.0.1", port), plain, "c")
    try:
        target.start()
        messages = (encode(written(target.context.receiver, MAX_U64)),)
        finding = CampaignFinding(
            "chitchat-0.13.0/src/state.rs:475", "", "receiver", 1, 0, "", plain, "c", target.context.receiver,
            messages=messages, kind="panic",
        )  # fmt: skip
        narrow_finding(finding, target, seconds=3.0)
    finally:
        target.close()
    assert finding.confirmed
    assert finding.waits > 0
    assert finding.size < 100


@pytest.mark.long
def test_narrow_finding_does_not_confirm_a_restart_that_happens_anyway(peer: Path, tmp_path: Path) -> None:
    """On a busy machine a try takes longer than the node lives. Here the case pauses for as long."""
    script = tmp_path / "supervisor.sh"
    script.write_text('while true; do timeout 0.3 "$@"; done\n')
    target = watched_target(("127.0.0.1", free_port()), f"sh {script} {command(peer, '0.13')}", "c")
    try:
        target.start()
        finding = CampaignFinding(
            catalogue.RESTARTED.group, "", "harmless", 1, 0, "", target.command, "c", target.context.receiver,
            messages=(encode(BadCluster()), Pause(500)), kind="exit",
        )  # fmt: skip
        narrow_finding(finding, target, seconds=3.0)
    finally:
        target.close()
    assert finding.tries
    assert not finding.confirmed


@pytest.mark.parametrize("method", ["ask_all", "question", "cpu_seconds"])
def test_oracles_call_overridden_target_methods(peer: Path, method: str) -> None:
    with started(peer, "0.13") as target:
        if method == "cpu_seconds" and not target.shows_costs:
            pytest.skip("this system doesn't report the node's CPU time")
        with mock.patch.object(target, method, wraps=getattr(target, method)) as override:
            target.begin_oracles()
            target.verdicts()
            CostWatch(target, 10).failure()
        override.assert_called()
