# SPDX-License-Identifier: GPL-2.0-or-later
"""Compares an engine's results with the nodes' own, and looks for an innocent reason for each difference.

A key-value that the engine marks as certain is *false* if the node really has other contents for that version, or
another version that the engine should have known about. But a node may have moved on since we last heard from it. If it
has a version above the max_version that the engine shows, the key-value is counted as ``later`` instead.
"""

import json
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from tests.support.judging.engine_view import Engine, Replica, read_view
from tests.support.judging.traffic import Messages, Traffic, time_of
from tests.support.truth import NodeRun, NodeState, Truth, Value, View

UNEXPLAINED = "not explained"
EDGE = 0.02
"""The uncertainty in the time of a node's verdict, in seconds. Its clock only has milliseconds, and messages take time
to arrive."""
EXAMPLES = 5


@dataclass
class Score:
    """The result of judging one capture. A *pair* is an observer and a subject, and a *sample* is one node's list of
    live and dead peers."""

    pairs: int = 0
    pairs_equal: int = 0
    key_values: int = 0
    key_values_equal: int = 0
    certain: int = 0
    later: int = 0
    false: int = 0
    samples: int = 0
    samples_equal: int = 0
    samples_open: int = 0
    """The samples in which the engine got no verdict wrong, but said that it couldn't tell for at least one."""
    contradictions: int = 0
    predicted: float | None = None
    """The fraction of digest entries that the engine predicted. With several clusters or captures, this is the
    lowest."""
    reasons: Counter[tuple[str, str]] = field(default_factory=Counter)
    """The number of differences, by what differs and why."""
    examples: list[str] = field(default_factory=list)
    """Descriptions of the first few unexplained differences, including false key-values."""

    @property
    def unexplained(self) -> int:
        """The number of differences that neither the messages nor the truth can explain."""
        return sum(times for (_, why), times in self.reasons.items() if why == UNEXPLAINED)

    def differs(self, what: str, reason: str, example: str = "") -> None:
        """Count a difference."""
        self.reasons[what, reason] += 1
        if reason == UNEXPLAINED and self.reasons[what, reason] <= EXAMPLES:
            self.examples.append(f"{what}: {example}")


class Judge:
    """Feeds ``messages`` to an engine, and checks its state at each moment at which the real nodes were asked for
    theirs.

    ``all_messages`` is the complete capture, which shows whether a difference is due to missing messages.
    """

    def __init__(self, engine: Engine, truth: Truth, messages: Messages, all_messages: Messages) -> None:
        self.score = Score()
        self._engine = engine
        self._truth = truth
        self._messages = messages
        self._traffic = Traffic(messages, truth)
        self._whole = Traffic(all_messages, truth)
        self._verdict_changes: dict[tuple[tuple[str, int], tuple[str, int]], list[float]] = defaultdict(list)
        """When the engine says that each verdict changed, by the node_id and generation_id of observer and subject."""
        self._wrong: list[tuple[View, set[NodeRun]]] = []

    def run(self) -> Score:
        """Go through the capture, and return the score."""
        fed = 0
        for view in sorted([*self._truth.samples, *self._truth.states], key=lambda view: view.answered):
            while fed < len(self._messages) and time_of(self._messages[fed]) <= view.answered:
                self._record_events(self._engine.feed(self._messages[fed]))
                fed += 1
            states = list(self._engine.states(view.answered, view.observer))
            replicas = read_view(states, view.observer)
            shares = [state["predicted"] for state in states if state["predicted"] is not None]
            self.score.predicted = min(shares, default=None)
            if view.nodes:
                self._judge_state(view, replicas)
            else:
                self._judge_sample(view, replicas)
        for late in self._messages[fed:]:
            self._record_events(self._engine.feed(late))
        self._record_events(self._engine.finish())
        for view, wrong in self._wrong:
            self._explain_wrong_verdicts(view, wrong)
        return self.score

    def _record_events(self, events: Iterable[Mapping[str, Any]]) -> None:
        for event in events:
            if event["event"] in ("alive", "dead"):
                observer = event["observer"], event["observer_generation_id"]
                subject = event["node_id"], event["generation_id"]
                self._verdict_changes[observer, subject].append(float(event["time"]))
            elif event["event"] == "contradiction":
                self.score.contradictions += 1
                self.score.differs("contradiction", UNEXPLAINED, json.dumps(event, default=str)[:300])

    def _judge_sample(self, view: View, replicas: dict[NodeRun, Replica]) -> None:
        self.score.samples += 1
        listed = view.live | view.dead
        shown_alive = {run: replica.alive for run, replica in replicas.items()}
        unknown = {run for run in listed if shown_alive.get(run) is None}
        wrong = {run for run in listed - unknown if shown_alive[run] is not (run in view.live)}
        wrong |= {run for run, alive in shown_alive.items() if alive is not None and run not in listed}
        if wrong:
            self._wrong.append((view, wrong))
        elif unknown:
            self.score.samples_open += 1
            self.score.differs("liveness", "the engine says that it cannot tell")
        else:
            self.score.samples_equal += 1

    def _explain_wrong_verdicts(self, view: View, wrong: set[NodeRun]) -> None:
        def changed_around_then(subject: NodeRun) -> bool:
            times = self._verdict_changes[view.observer[:2], subject[:2]]
            return any(view.asked - EDGE <= time <= view.answered + EDGE for time in times)

        now = view.answered
        if all(map(changed_around_then, wrong)):
            self.score.differs("liveness", f"the verdict changed within {EDGE * 1000:.0f} ms of the sample")
        elif not self._traffic.last_digest_time(view.observer, now):
            self.score.differs("liveness", "no digest from the observer was captured")
        elif self._traffic.digests(view.observer, now) < self._whole.digests(view.observer, now):
            self.score.differs("liveness", "digests that were sent to it are missing here")
        else:
            verdicts = ", ".join(f"{run.node_id} {'live' if run in view.live else 'not live'}" for run in sorted(wrong))
            example = f"at {view.answered:.3f} {view.observer.node_id} has {verdicts}"
            self.score.differs("liveness", UNEXPLAINED, example)

    def _judge_state(self, view: View, replicas: dict[NodeRun, Replica]) -> None:
        for subject, held in view.nodes.items():
            replica = replicas.get(subject)
            why = self._why_behind(view, subject, held, replica)
            self.score.pairs += 1
            if replica is not None and replica.max_version == held.max_version:
                self.score.pairs_equal += 1
            else:
                example = f"{view.observer.node_id} has {subject.node_id} at {held.max_version}, shown {_max(replica)}"
                self.score.differs("max_version", why, example)
            self._judge_missing(f"{view.observer.node_id} of {subject.node_id}", subject, held, replica, why)
            if replica is not None:
                self._judge_claims(f"{view.observer.node_id} of {subject.node_id}", held, replica)
        for subject in replicas.keys() - view.nodes.keys():
            self._judge_claims(
                f"{view.observer.node_id} of {subject.node_id}, unknown to it", NOTHING, replicas[subject]
            )

    def _why_behind(self, view: View, subject: NodeRun, held: NodeState, replica: Replica | None) -> str:
        """Return why the engine couldn't have known a replica's max_version, or UNEXPLAINED if it could."""
        observer, now = view.observer, view.answered
        last_digest = self._traffic.last_digest_time(observer, now)
        if not last_digest:
            return "no digest from the observer was captured"
        # A section that was sent just before the observer's digest may still have been waiting in its socket.
        delivered = self._whole.delivered(observer, subject, now) > last_digest - EDGE
        shown = None if replica is None else replica.max_version
        if (replica is None or replica.presumed) and (observer, subject) not in self._traffic.named:
            return "its digests do not name it"
        if shown is None:
            return "heard of after its last digest" if delivered else UNEXPLAINED
        if observer == subject and shown < held.max_version:
            wrote = any(change.run == subject and change.time > last_digest - EDGE for change in self._truth.changes)
            return "its owner wrote after its last digest" if wrote else UNEXPLAINED
        if replica is not None and shown > held.max_version:
            if replica.presumed:
                return "delivered, still in the socket"
            went_back = self._whole.reset(observer, subject, now) > last_digest - EDGE
            return "reset after its last digest" if went_back else UNEXPLAINED
        return "read after its last digest" if delivered else UNEXPLAINED

    def _judge_missing(self, pair: str, subject: NodeRun, held: NodeState, replica: Replica | None, why: str) -> None:
        """Check that the engine shows each key-value that the node really has."""
        self.score.key_values += len(held.key_values)
        shown = replica.key_values if replica else {}
        for key, value in held.key_values.items():
            if shown.get(key) == value:
                self.score.key_values_equal += 1
            elif replica is None or replica.max_version != held.max_version:
                self.score.differs("key-value", f"max_version differs: {why}")
            elif value.version not in self._traffic.contents[subject]:
                self.score.differs("key-value", "nobody sent its content")
            else:
                self.score.differs("key-value", UNEXPLAINED, f"{pair} {key!r}: {value.version}, shown {shown.get(key)}")

    def _judge_claims(self, pair: str, held: NodeState, replica: Replica) -> None:
        """Check that the node really has each key-value that the engine marks as certain."""
        for key, value in replica.certain.items():
            self.score.certain += 1
            real = held.key_values.get(key)
            verdict = _refuted(value, real, held, replica)
            if verdict == "later":
                self.score.later += 1
            elif verdict == "false":
                self.score.false += 1
                example = f"{pair} {key!r} is {real}, shown {value}"[:300]
                self.score.differs("certain", UNEXPLAINED, f"{example} at {_max(replica)} of {held.max_version}")


NOTHING = NodeState(0, 0, 0, {})
"""The state of a subject that a node doesn't know."""


def _max(replica: Replica | None) -> str:
    return "nothing" if replica is None else f"{replica.max_version}{', presumed' if replica.presumed else ''}"


def _refuted(claimed: Value, real: Value | None, held: NodeState, replica: Replica) -> str:
    """Return whether a key-value is "true", was true until something happened "later", or is "false"."""
    if claimed == real:
        return "true"
    claimed_max, claimed_gc = replica.max_version or 0, replica.last_gc_version or 0
    if real is None:  # it was deleted, and the tombstone collected
        went_on = held.max_version > claimed_max or held.last_gc_version > claimed_gc
        return "later" if went_on and held.last_gc_version >= claimed.version else "false"
    if real.version == claimed.version:
        return "false"
    return "later" if real.version > claimed_max else "false"


def total_score(scores: Iterable[Score]) -> Score:
    """Add up several scores."""
    total = Score()
    shares = []
    for score in scores:
        for name in ("pairs", "pairs_equal", "key_values", "key_values_equal", "certain", "later", "false"):
            setattr(total, name, getattr(total, name) + getattr(score, name))
        for name in ("samples", "samples_equal", "samples_open", "contradictions"):
            setattr(total, name, getattr(total, name) + getattr(score, name))
        total.reasons += score.reasons
        total.examples += score.examples
        shares.append(score.predicted)
    known = [share for share in shares if share is not None]
    total.predicted = min(known) if known else None
    return total
