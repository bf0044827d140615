# SPDX-License-Identifier: GPL-2.0-or-later
"""Find nodes that keep sending while their peers ignore them.

This happens when a node restarts without changing its generation_id. Its heartbeat starts again at 1, but its peers
still remember, say, 803 from its previous run, and consider it dead until it has counted past that.

We don't need to see the restart. A peer reads a Syn before it answers, so its SynAck normally repeats the asker's new
heartbeat. If it has a higher one than the asker itself, or leaves the asker out because it has long considered it dead,
it has ignored the Syn's heartbeat. One such answer proves nothing, since messages can be late and a peer needs a few
rounds to take a node back. So the answers have to stay the same while the asker's own heartbeat increases.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from scapy_chitchat.cluster.nodes.liveness_rules import absence_threshold, pause_threshold
from scapy_chitchat.cluster.nodes.observer import Observer
from scapy_chitchat.cluster.nodes.owners import Owners
from scapy_chitchat.cluster.nodes.rounds import PEERS_PER_ROUND
from scapy_chitchat.cluster.traffic.digests import Digest
from scapy_chitchat.cluster.traffic.inbox import Delivered


@dataclass(slots=True)
class IgnoredRun:
    """An unbroken run of SynAcks that have ignored a node's heartbeat."""

    since: int
    first_frame: int
    first_heartbeat: int
    """The node's own heartbeat at the first of these answers."""
    last: int
    heartbeat: int
    """The node's own heartbeat at the latest one."""
    stale_heartbeat: int
    """The heartbeat that the peers have for the node; 0 if their digests leave it out."""
    cluster_size: int
    is_late: bool = False
    """Whether the peers' heartbeat for the node kept increasing. Then it isn't stale: the node's messages are late."""

    def is_proven(self, interval: int) -> bool:
        """Return whether the run is too long to be a coincidence."""
        return self.has_lasted(absence_threshold(interval))

    def has_lasted(self, nanoseconds: int) -> bool:
        """Return whether the node has been ignored for this long, and was demonstrably running."""
        is_running = self.heartbeat != self.first_heartbeat
        return self.last - self.since >= nanoseconds and is_running and not self.is_late


class IgnoredNodes:
    """The generations of one cluster whose heartbeats were ignored in the latest answer that they got."""

    def __init__(self, owners: Owners) -> None:
        self._owners = owners
        self._runs: dict[int, IgnoredRun] = {}

    def answer_sent(self, asker: Observer, syn_ack: Delivered, digest: Digest, interval: int) -> None:
        """Check what a SynAck with this ``digest`` says about the node that it goes to."""
        generation, now = asker.generation, syn_ack.time
        peers_heartbeat = digest.heartbeat_of(generation)
        run = self._runs.get(generation)
        is_accepted = peers_heartbeat <= asker.heartbeat and generation in digest.places
        if is_accepted:
            if run is None:
                return
            # A peer that has just started accepts any heartbeat, but only until it hears the stale one from the others.
            is_still_behind = run.is_proven(interval) and asker.heartbeat < run.stale_heartbeat
            if not is_still_behind:
                del self._runs[generation]
            return
        if not interval or now - asker.last_digest_at > pause_threshold(interval):
            return  # the Syn may have come from another node, which has taken over the address
        if run and asker.heartbeat < run.heartbeat and not run.is_proven(interval):
            run = None  # the node has only now restarted, so the earlier answers had some other reason
        if run is None or self._has_expired(run, now, interval):
            run = IgnoredRun(
                since=now,
                first_frame=syn_ack.frame,
                first_heartbeat=asker.heartbeat,
                last=now,
                heartbeat=asker.heartbeat,
                stale_heartbeat=peers_heartbeat,
                cluster_size=len(digest.places),
            )
            self._runs[generation] = run
        # For a few rounds after a restart, the last heartbeats of the previous run are still spreading.
        if peers_heartbeat > run.stale_heartbeat > 0 and now - run.since > pause_threshold(interval):
            run.is_late = True
        run.last, run.heartbeat = now, asker.heartbeat
        run.stale_heartbeat = max(run.stale_heartbeat, peers_heartbeat)
        if run.has_lasted(pause_threshold(interval)):
            self._owners.distrust_heartbeat(generation, run.stale_heartbeat, run.heartbeat, now, interval)

    def current(self, now: int, interval: int) -> Iterator[tuple[int, IgnoredRun]]:
        """Yield the generations that are still sending at ``now``, and have been ignored for long enough to be sure."""
        for generation, run in self._runs.items():
            is_replaced = self._owners.lives[generation].replaced_at > 0
            if run.is_proven(interval) and not self._has_expired(run, now, interval) and not is_replaced:
                yield generation, run

    def _has_expired(self, run: IgnoredRun, now: int, interval: int) -> bool:
        """Return whether the last answer of a run is so old that its node must have stopped, or been accepted."""
        # A capture on one of its peers only shows the node when it happens to pick that peer.
        rounds_between_contacts = max(1, run.cluster_size // PEERS_PER_ROUND)
        return self._owners.idle.watched(run.last, now) >= absence_threshold(interval) * rounds_between_contacts

    def forget(self, generations: set[int]) -> None:
        """Forget generations that are gone from the cluster."""
        for generation in generations:
            self._runs.pop(generation, None)
