# SPDX-License-Identifier: GPL-2.0-or-later
"""Describes what the engine knows about a cluster at one moment, so that the rules for partitions need no messages.

Times are in seconds, a round takes one second, and it is now 100. Generations have labels such as "c" and "c2", whose
node_id is the label without its number.
"""

from types import SimpleNamespace
from typing import NamedTuple

from scapy_chitchat.cluster.inference.partitions import Splits
from scapy_chitchat.cluster.inference.split import Split, node_ids
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.util.units import SECOND
from tests.support.scripted_messages import Entry, digest_columns

NOW = 100
_HEARTBEAT = 1000
_OLD_HEARTBEAT = 2


class Run(NamedTuple):
    """One generation of a node."""

    hears: str = ""
    """The labels of the others for which its last digest has a current heartbeat."""
    remembers: str = ""
    """Those for which it has an old one."""
    since: float = 0
    last_rise: float = NOW
    is_live: bool = True
    last_digest: float | None = NOW
    """None if its traffic isn't captured."""
    gain: int = 40
    """By how much its heartbeat has increased in the last ten seconds."""
    awake_since: float = 0
    name: str = ""


def exited(at, **fields):
    return Run(last_rise=at, is_live=False, last_digest=None, **fields)


def nanoseconds(seconds):
    return round(seconds * SECOND)


class DescribedCluster:
    """The ``splits`` of a cluster with these runs, by their labels."""

    def __init__(self, runs, lost=()):
        """``lost``: (sender, receiver, time) for each request that is known to be lost."""
        self._labels = list(runs)
        self.ids = [ChitchatId(run.name or label.rstrip("0123456789"), 1, "") for label, run in runs.items()]
        self.events = []
        self.lives = lives = dict(enumerate(map(_life, runs.values())))
        self.live = {number: lives[number] for number, run in enumerate(runs.values()) if run.is_live}
        observers = {
            self.number(label): self._observer(label, run) for label, run in runs.items() if run.last_digest is not None
        }
        owners = SimpleNamespace(lives=lives, live=lambda _: self.live, idle=SimpleNamespace(watched=_time_between))
        self._pairs = [
            (self.number(sender), self.number(receiver), _losing_pair(time)) for sender, receiver, time in lost
        ]
        self.splits = Splits(
            observers,
            owners,
            timing=SimpleNamespace(interval=SECOND),
            recent_pairs=SimpleNamespace(at=lambda _: self._pairs),
            ids=self.ids,
            clock=SimpleNamespace(time=NOW * SECOND, began=0, frame=1),
            emit=lambda _kind, _node, **fields: self.events.append(SimpleNamespace(**fields)),
        )
        self.successors = self.splits.successors
        for time in (50, NOW - 10):
            running = {label: run for label, run in runs.items() if run.since <= time}
            heartbeats = {self.number(label): _HEARTBEAT - run.gain for label, run in running.items()}
            self.successors.heartbeats.add(time * SECOND, heartbeats)

    def _observer(self, label, run):
        heartbeats = dict.fromkeys(self.group(run.remembers), _OLD_HEARTBEAT)
        heartbeats |= dict.fromkeys(self.group(f"{label} {run.hears}"), _HEARTBEAT)
        digest = digest_columns({number: Entry(heartbeat=heartbeat) for number, heartbeat in heartbeats.items()})
        return SimpleNamespace(last_digest=digest, last_digest_at=nanoseconds(run.last_digest))

    def answer(self, one, other, at):
        """Record that two nodes have answered each other's requests."""
        back = SimpleNamespace(answered_at=nanoseconds(at))
        pair = SimpleNamespace(outcomes=[], answered_at=nanoseconds(at), back=back)
        self._pairs.append((self.number(one), self.number(other), pair))

    def number(self, label):
        return self._labels.index(label)

    def group(self, labels):
        return set(map(self.number, labels.split()))

    def split(self, sides, since=20, **fields):
        """Return a split whose ``sides`` are written as in "a b | c"."""
        groups = [self.group(side) for side in sides.split("|")]
        defaults = {"frame": 1, "from_start": False, "are_strangers": False, "lost_from": None}
        return Split(groups, node_ids(groups, self.ids), nanoseconds(since), **defaults | fields)

    def text(self, groups):
        """Write groups of generations as in "a b | c"."""
        return " | ".join(" ".join(self._labels[number] for number in sorted(group)) for group in groups)


def _life(run):
    return SimpleNamespace(
        heartbeat=_HEARTBEAT,
        first_seen=nanoseconds(run.since),
        active_since=nanoseconds(max(run.since, run.awake_since)),
        last_rise=nanoseconds(run.last_rise),
    )


def _time_between(since, until):
    return until - since


def _losing_pair(time):
    """Return the record of a link that has lost one request. It also has one whose fate is unknown."""
    outcomes = [SimpleNamespace(is_lost=is_lost, time=nanoseconds(time)) for is_lost in (True, False)]
    return SimpleNamespace(outcomes=outcomes, answered_at=0, back=SimpleNamespace(answered_at=0))
