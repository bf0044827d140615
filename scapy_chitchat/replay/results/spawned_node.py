# SPDX-License-Identifier: GPL-2.0-or-later
"""What a replay needs from a node whose process we own. The fuzzer's runner, outside the core, implements it."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable
from typing import NamedTuple

from scapy_chitchat.net.udp import Address
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.replay.results.live_test import LiveTest
from scapy_chitchat.replay.results.stops import Cause


class Supervision(NamedTuple):
    """How the replay stays in charge of a node during the live test. The functions raise ReplayStoppedError."""

    cluster_id: str
    seconds: float
    """How much is left of the time limit."""
    restart: Callable[[], None]
    """Starts a fresh node, and checks its cluster and its peers."""
    check_peers: Callable[[Iterable[ChitchatId]], None]
    """Takes the members that the node lists, and checks that none is a peer on another machine."""
    show_progress: Callable[[str], None]


class SpawnedNode(ABC):
    """A running node that we can restart, and whose log we can read."""

    def __init__(self, address: Address, cluster_id: str | None, is_fresh: bool) -> None:
        """``cluster_id``: None if it's unknown. ``is_fresh``: whether the node has yet to get its first message."""
        self.address = address
        self.cluster_id = cluster_id
        self.is_fresh = is_fresh

    @abstractmethod
    def restart(self) -> None:
        """Replace the process, and wait until the new one answers. Raises ReplayStoppedError."""

    @abstractmethod
    def send(self, messages: Iterable[bytes]) -> None:
        """Send messages that have already been checked, and wait until the node has read them."""

    @abstractmethod
    def await_idle(self) -> None:
        """Wait until the node has finished reacting to a message, or has crashed."""

    @abstractmethod
    def has_crashed(self) -> bool:
        """Return True if the process has exited or logged a panic."""

    @abstractmethod
    def cause(self, comment: str = "") -> Cause | None:
        """Return why the process has stopped, or None if it still works. ``comment``: that of its last message."""

    @abstractmethod
    def early_panic(self) -> str:
        """Return a panic that a process has logged while it was starting, or an empty string."""

    @abstractmethod
    def run_live_test(self, test: LiveTest, supervision: Supervision) -> None:
        """Let the stored members become live and leave, and record the result in ``test``."""
