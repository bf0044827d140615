# SPDX-License-Identifier: GPL-2.0-or-later
"""``scapy-chitchat fuzz`` for tests, and what a campaign of theirs knows of its target."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from scapy_chitchat.fuzz import Context
from scapy_chitchat.fuzz.failures.failure import Failure
from scapy_chitchat.fuzz.findings.finding import CampaignFinding
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.records.identity import ChitchatId
from tests.support.commands import COMMAND

FUZZ_COMMAND = [*COMMAND, "fuzz"]
CONTEXT = Context("c", ChitchatId("own", 7, "127.0.0.1:7280"))


class StubTarget(Target):
    """Accepts all messages and passes them to ``on_send``, which returns a failure or None."""

    def __init__(self, on_send: Callable[[tuple[bytes, ...]], Failure | None]) -> None:
        super().__init__(("127.0.0.1", 9), cluster_id="c")
        self.context = Context("c", ChitchatId("own", 7, "127.0.0.1:9"))
        self._heard = on_send
        self._failure: Failure | None = None

    def start(self) -> None:
        """It is always there."""

    def send(self, messages: Any, patience: float | None = None) -> None:
        """Nothing goes out."""
        self._failure = self._heard(tuple(messages))

    def failure(self, patience: float | None = None) -> Failure | None:
        """What the last messages did."""
        return self._failure


def sample_finding(messages: tuple[bytes, ...]) -> CampaignFinding:
    return CampaignFinding(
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


FAKE_NODE_SCRIPT = """
import os, socket, sys, time
opened = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
opened.bind(("127.0.0.1", int(sys.argv[1])))
while True:
    data, peer = opened.recvfrom(65536)
    if data[3:4] == b"\\2":
        if sys.argv[2] == "exit":
            sys.exit(7)
        if sys.argv[2] == "panic":
            print("panicked at /a-1.0/src/b.rs:3:1:\\nbacktraces:", os.environ["RUST_BACKTRACE"], file=sys.stderr)
            sys.exit(101)
        if sys.argv[2] == "kill":
            os.kill(os.getpid(), 40)
        time.sleep(1000)
    if data[:4] == b"\\x53\\xb0\\0\\0":
        opened.sendto(b"\\x53\\xb0\\0\\1\\0\\0\\0", peer)
"""
"""Answers Syns, until it gets an Ack."""
