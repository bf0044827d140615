# SPDX-License-Identifier: GPL-2.0-or-later
"""What a replay needs from a node whose process we own. The fuzzer's runner, outside the core, implements it."""

from collections.abc import Callable, Iterable
from typing import NamedTuple, Protocol

from scapy_chitchat.net.udp import Address
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.replay.results.outcomes import Cause
from scapy_chitchat.replay.spawned.live_test import LiveTest
from scapy_chitchat.replay.spawned.stops import Stops


class ReplayControls(NamedTuple):
    """The replay's limits and safety checks, which also apply to the live test. They raise ReplayStoppedError."""

    cluster_id: str
    seconds: float
    """How much is left of the time limit."""
    restart: Callable[[], None]
    """Starts a fresh node, and checks its cluster and its peers."""
    check_peers: Callable[[Iterable[ChitchatId]], None]
    """Takes the members that the node lists, and checks that none is a peer on another machine."""
    show_progress: Callable[[str], None]


class SpawnedNode(Protocol):
    """A running node that we can restart, and whose log we can read."""

    address: Address
    cluster_id: str | None
    """None if it's unknown."""
    is_fresh: bool
    """Whether the node has yet to get its first message."""
    has_missed_round: bool
    """True if ``await_round`` has given up without seeing a round."""
    stops: Stops

    def restart(self) -> None:
        """Replace the process, and wait until the new one answers. Raises ReplayStoppedError."""

    def send(self, messages: Iterable[bytes]) -> None:
        """Send messages that have already been checked, and wait until the node has read them."""

    def await_idle(self) -> None:
        """Wait until the node has finished reacting to a message, or has crashed."""

    def await_round(self, cluster_id: str) -> Cause | None:
        """Wait until the node has had a gossip round, and has reacted to it. If it stops, return why."""

    def has_crashed(self) -> bool:
        """Return True if the process has exited or logged a panic."""

    def cause(self, comment: str = "") -> Cause | None:
        """Return why the process has stopped, or None if it still works. ``comment``: that of its last message."""

    def quote_log(self) -> str:
        """Return a clause with the last lines of the log, which the user has no other way to see."""

    def run_live_test(self, test: LiveTest, controls: ReplayControls) -> None:
        """Let the stored members become live and go silent, and record the result in ``test``."""
