# SPDX-License-Identifier: GPL-2.0-or-later
"""Nodes and targets for tests of the fuzzer, from the cheapest to the most realistic.

- ``StubTarget`` has no node at all, and hands each batch to a function.
- model_applications.py simulates a buggy application on a virtual clock.
- ``udp_server`` answers datagrams from a thread.
- ``fake_node_command`` starts a small program that fails on demand.
- ``real_node_command`` starts a real node.

The last two need a private network. The fuzzer probes a node's port before the node has opened it and after it has
crashed, and a real node gossips with all the made-up members that it hears about. Use the ``spawns_fake_node`` or the
``spawns_real_node`` mark.
"""

import shlex
import socket
import sys
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

import pytest
from msgspec import structs

from scapy_chitchat.fuzz import Campaign, Context, Plan, Report, watched_target
from scapy_chitchat.fuzz.failures.failure import Failure
from scapy_chitchat.fuzz.findings.finding import CampaignFinding
from scapy_chitchat.fuzz.reports.report import ReportedFinding
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.records.identity import ChitchatId
from tests.support.commands import COMMAND
from tests.support.peers import free_port, peer_program
from tests.support.releases import NEWEST

FUZZ_COMMAND = [*COMMAND, "fuzz"]
CONTEXT = Context("c", ChitchatId("own", 7, "127.0.0.1:7280"))

UNLIMITED_RATE = 1e9
"""A value for ``Plan.rate`` with which a campaign never sleeps."""

spawns_fake_node = pytest.mark.usefixtures("private_network")
spawns_real_node = pytest.mark.usefixtures("peer", "private_network", "short_fuzzer_waits")


def sample_finding(messages: tuple[bytes, ...] = (b"x",), **fields: Any) -> CampaignFinding:
    """Return a finding with these messages and fields. By default, its symptom has control characters."""
    finding = CampaignFinding(
        group="a-1.0/src/b.rs:3",
        symptom="panicked: \u202e\x1b[31m",
        strategy="order",
        seed=1,
        first_case=2,
        to="127.0.0.1:7280",
        spawn="node",
        cluster_id="c",
        receiver=CONTEXT.receiver,
        messages=messages,
        stderr="text",
    )
    return structs.replace(finding, **fields)


def report_with(*findings: CampaignFinding) -> Report:
    """Return the report of a campaign that has these findings, and nothing else to say."""
    return Report(
        version="",
        to=findings[0].to,
        spawn=findings[0].spawn,
        seed=1,
        cases=0,
        messages=0,
        seconds=0.0,
        narrowing=0.0,
        by_strategy={},
        kept_back=0,
        findings=[ReportedFinding.of(finding) for finding in findings],
        suspicions={},
        unmet=[],
        trouble="",
    )


def run_plan(target: Target, plan: Plan, folder: Path, **options: Any) -> Campaign:
    """Run a campaign, close its target, and return the campaign. The options are passed on to ``Campaign``."""
    with closing(target):
        campaign = Campaign(target, plan, folder, **options)
        campaign.run()
    return campaign


# --- without a process ---


class StubTarget(Target):
    """A target that sends nothing. It passes each batch to ``on_send``, which returns a failure or None."""

    def __init__(self, on_send: Callable[[tuple[bytes, ...]], Failure | None] = lambda messages: None) -> None:
        super().__init__(("127.0.0.1", 9), cluster_id="c")
        self.prober.context = Context("c", ChitchatId("own", 7, "127.0.0.1:9"))
        self.prober.ask = lambda patience: None
        self._on_send = on_send
        self._failure: Failure | None = None

    def start(self, *, with_oracles: bool = True) -> None:
        pass

    def tell(self, data: bytes) -> None:
        pass

    def send(self, messages: Sequence[bytes], patience: float | None = None) -> None:
        self._failure = self._on_send(tuple(messages))

    def failure(self, patience: float | None = None) -> Failure | None:
        return self._failure


@contextmanager
def udp_server(answer: Callable[[bytes], bytes | None]) -> Iterator[tuple[str, int]]:
    """Reply to each datagram with ``answer(datagram)``, unless that is None. Yield the server's address."""
    is_stopping = threading.Event()

    def serve() -> None:
        while not is_stopping.is_set():
            try:
                data, sender = server.recvfrom(65536)
            except TimeoutError, ConnectionResetError:  # Windows reports a closed client port this way
                continue
            reply = answer(data)
            if reply is not None:
                server.sendto(reply, sender)

    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as server:
        server.bind(("127.0.0.1", 0))
        server.settimeout(0.05)
        thread = threading.Thread(target=serve)
        thread.start()
        try:
            yield server.getsockname()
        finally:
            is_stopping.set()
            thread.join()


# --- with a process ---

_FAKE_NODE = Path(__file__).with_name("fake_node.py")
FAKE_NODE_SCRIPT = _FAKE_NODE.read_text("utf-8")

FAKE_NODE_PANIC = "a-1.0/src/b.rs:3"
FAKE_NODE_EXIT = "ended with exit code 7"
"""The groups of the fake node's failures."""


def fake_node_command(on_ack: str = "ignore", **options: float) -> str:
    """Return a ``--spawn`` command for fake_node.py, which describes the arguments."""
    program = shlex.join([sys.executable, "-IS", str(_FAKE_NODE)])
    return " ".join([program, "{listen}", on_ack, *(f"{name}={value}" for name, value in options.items())])


def real_node_command(options: str = "", *, version: str = NEWEST, cluster_id: str = "c") -> str:
    """Return a ``--spawn`` command for a real node. ``options`` are described in tests/peer/README.md."""
    placeholders = "--node-id {node_id} --listen {listen}"
    program = shlex.quote(str(peer_program()))
    return f"{program} node --version {version} {placeholders} --cluster-id={cluster_id} {options}".strip()


def spawn_options(command: str) -> list[str]:
    """Return the options with which a ``fuzz`` command starts this node on a free port."""
    return ["--to", f"127.0.0.1:{free_port()}", "--spawn", command]


def spawned_target(command: str, cluster_id: str | None = "c", **options: Any) -> Target:
    """Return a Target that runs the command on a free port. It has no oracles, and hasn't been started."""
    return Target(("127.0.0.1", free_port()), command, cluster_id, **options)


def spawned_target_with_oracles(command: str, **options: Any) -> Target:
    return watched_target(("127.0.0.1", free_port()), command, "c", **options)


@contextmanager
def started(target: Target) -> Iterator[Target]:
    """Start the target, and close it afterwards."""
    with closing(target):
        target.start()
        yield target
