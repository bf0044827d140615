# SPDX-License-Identifier: GPL-2.0-or-later
"""Decide whether a node is dead, and whether an observer still counts. The rules of all outputs are here.

The protocol has no answer to either question: each observer only has a verdict of its own (inference/verdicts.py). The
outputs combine these verdicts differently because they serve different purposes, so they may disagree for some seconds.
Users rely on each of them, for example in alerts: do not merge the rules.

Is a node dead?

- A state shows the cluster as its nodes see it. Half of the verdicts decide, unless the node still sends digests.
- Metrics raise alerts, and a partition must not look like a crash. Half of the verdicts decide, unless the node's
  heartbeat still rises in the digest of any node.
- A diagnosis reports what really happened, and failure detectors are slow or unknown in a short capture. The silence
  decides. Verdicts only shorten the wait, if they are unanimous.

Does an observer still count?

- A state describes one moment, so it omits the verdicts of an observer as soon as that has paused.
- Summaries are sampled for metrics, live views and the diagnosis. They keep an observer for at least ten seconds, so
  that their totals do not change with each short pause.
"""

from collections.abc import Callable
from typing import NamedTuple

from scapy_chitchat.util.units import SECOND

ROUNDS_UNTIL_SILENT = 5
"""How many rounds without a message make a node silent. Fewer would mistake a little packet loss for a pause, and more
would overlook short pauses."""
_MIN_SILENCE = 5 * SECOND
"""The shortest silence that makes a node gone. Shorter stalls do no harm, since gossip repeats everything."""
_ROUNDS_UNTIL_GONE = 10
"""How many rounds without a higher heartbeat make a node gone. This must be well above the three or so that a heartbeat
needs to reach every node, but each extra round delays the report."""
_STATE_SILENCE = 10 * SECOND
"""How long after its last digest a state refuses to show a node as dead, whatever the verdicts are."""
_MIN_SUMMARY_SILENCE = 10 * SECOND
"""The shortest silence after which summaries omit an observer, however short its rounds are."""


def absence_threshold(interval: int) -> int:
    """Return for how many nanoseconds a heartbeat may stop before the node counts as gone."""
    return max(_MIN_SILENCE, _ROUNDS_UNTIL_GONE * interval)


def pause_threshold(interval: int) -> int:
    """Return for how many nanoseconds a live node's heartbeat may stop before the node counts as paused."""
    return max(ROUNDS_UNTIL_SILENT * interval, SECOND)


# --- is a node dead? ---


class Votes(NamedTuple):
    """The numbers of observers that consider a node alive and dead.

    Counting visits every observer. So some rules take a function, which they call only for a silent node.
    """

    alive: int
    dead: int

    @property
    def half_say_dead(self) -> bool:
        """Whether there are verdicts, and at least half of them are "dead"."""
        return self.dead > 0 and self.dead >= self.alive

    @property
    def all_say_dead(self) -> bool:
        """Whether there are verdicts, and all of them are "dead"."""
        return self.dead > 0 and not self.alive


def is_dead_in_state(count_votes: Callable[[], Votes], last_spoke: int | None, now: int) -> bool:
    """Return whether a state shows a node as dead. ``last_spoke`` is the time of its last digest, if it sent any."""
    if last_spoke is not None and now - last_spoke < _STATE_SILENCE:
        return False
    return count_votes().half_say_dead


def is_dead_in_metrics(votes: Votes, silence: int, interval: int) -> bool:
    """Return whether metrics count a node as dead whose heartbeat has not risen for ``silence`` nanoseconds."""
    return silence >= pause_threshold(interval) and votes.half_say_dead


def is_dead_in_diagnosis(
    count_votes: Callable[[], Votes], silence: int, interval: int, *, is_replaced: bool, has_lived: bool
) -> bool:
    """Return whether a diagnosis considers a generation gone. ``silence`` excludes the gaps of the capture.

    ``is_replaced``: another generation has its node_id. ``has_lived``: its heartbeat rose during the capture.
    """
    if is_replaced or silence >= absence_threshold(interval):
        return True
    return has_lived and silence > pause_threshold(interval) and count_votes().all_say_dead


# --- does an observer still count? ---


def counts_in_state(last_digest_at: int, now: int, interval: int) -> bool:
    """Return whether an observer counts in a state, for a followed version, and as a witness of a partition."""
    return now - last_digest_at <= pause_threshold(interval)


def is_plausible(is_alive: bool, silence: int, interval: int) -> bool:
    """Return whether to trust a verdict that we calculated for an observer whose traffic wasn't captured.

    Its digests only reveal a few of the heartbeats that it reads, and reveal them late. Our model of its failure
    detector therefore lags far behind the real one, so the verdict must fit how long the subject has been silent.
    """
    if is_alive:
        return silence <= absence_threshold(interval)
    return silence > pause_threshold(interval)


def counts_in_summaries(last_digest_at: int, now: int, interval: int) -> bool:
    """Return whether an observer counts in metrics, in live views and in a diagnosis."""
    return now - last_digest_at <= max(_MIN_SUMMARY_SILENCE, ROUNDS_UNTIL_SILENT * interval)
