# SPDX-License-Identifier: GPL-2.0-or-later
"""Follow the gossip rounds of one observer.

In a round, a node raises its heartbeat, sends the same Syn to a few peers, and then judges who is alive. So a Syn with
a new heartbeat begins a round, and only the node's next digest shows that the round is over.
"""

PEERS_PER_ROUND = 3
"""How many live peers a node gossips with in each round (chitchat's GOSSIP_COUNT)."""


class Rounds:
    """The last captured round of an observer, and the number of its rounds."""

    def __init__(self) -> None:
        self.count = 0
        self.heartbeat = 0
        """The observer's own heartbeat in the Syns of the round; 0 before the first round."""
        self.start = 0
        """The time of the first Syn."""
        self.end = 0
        """The time of the last Syn."""
        self.peers: set[str] = set()
        """The addresses to which the Syns went."""
        self.pause_before = 0
        """How long the observer was stalled just before this round, or 0 if it wasn't."""
        self.is_judged = True
        """Whether the verdicts at the end of the round have been calculated."""

    def began(self, heartbeat: int, to: str, now: int, last_stall: tuple[int, int]) -> None:
        """Record the first Syn of a new round. ``last_stall`` is the start and the end of the observer's last stall."""
        since, until = last_stall
        stalled_since_last_round = until > self.end
        self.pause_before = until - since if stalled_since_last_round else 0
        self.count += 1
        self.heartbeat = heartbeat
        self.start = self.end = now
        self.peers = {to}
        self.is_judged = False

    def continued(self, to: str, now: int) -> None:
        """Record one more Syn of the round, to the address ``to``."""
        self.end = now
        self.peers.add(to)

    def judged(self) -> None:
        """Record that the round is over, and its verdicts are done."""
        self.is_judged = True
