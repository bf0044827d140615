# SPDX-License-Identifier: GPL-2.0-or-later
"""Decides how long the ``probe`` command waits for a member's heartbeat before it calls the member silent.

A node only gossips with a few peers per round, so even a healthy member's heartbeat can stand still there for seconds.
"""

import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field

from scapy_chitchat.node.probing.answers import CollectedAnswers, ToldMember
from scapy_chitchat.records.identity import ChitchatId, id_of

MAX_SECONDS = 10.0
"""At the default gossip interval, peers take about this long to consider a node dead."""

_INTERVAL = 1.0
"""Seconds between two queries, which is one gossip round by default."""

_ANNOUNCE_AFTER = 2.0
"""A shorter wait than this is normal, and needs no explanation."""


@dataclass
class HeartbeatWait:
    """Keeps querying a node until the heartbeats of all its current members have increased, or the time is up."""

    is_wanted: Callable[[str], bool]
    """Returns True for the node IDs that are worth waiting for."""
    announce: Callable[[list[str]], None]
    """Called once, with the node IDs that we are still waiting for, if the wait gets long."""
    interrupt: KeyboardInterrupt | None = None
    """Set if Ctrl-C ended the wait. The caller should raise it once it has shown the result."""
    _fully_watched: set[ChitchatId] = field(default_factory=set)

    def run(self, collected: CollectedAnswers, query: Callable[[], bool]) -> bool:
        """Wait, calling ``query`` to update ``collected``. Both return False if the node has stopped answering."""
        try:
            return self._poll(collected, query)
        except KeyboardInterrupt as interrupt:
            self.interrupt = interrupt
            return True

    def _poll(self, collected: CollectedAnswers, query: Callable[[], bool]) -> bool:
        started = time.monotonic()
        known_at_start = set(collected.states())
        has_announced = False
        while (waited := time.monotonic() - started) < MAX_SECONDS:
            if waited >= _ANNOUNCE_AFTER and not has_announced:
                self.announce(self._awaited(collected))
                has_announced = True
            time.sleep(_INTERVAL)
            if not query():
                return False
            if not self._awaited(collected):
                return True
        self._fully_watched = known_at_start
        return True

    def _awaited(self, collected: CollectedAnswers) -> list[str]:
        unmoved = (member.node_id for member, state in collected.states().items() if state == "silent")
        return list(filter(self.is_wanted, unmoved))

    def withdraw_early_verdicts(self, members: Iterable[ToldMember]) -> None:
        """Make the state of a silent member unknown if it joined during the wait, or if the wait was cut short."""
        for member in members:
            if member.state == "silent" and id_of(member) not in self._fully_watched:
                member.state = None
