# SPDX-License-Identifier: GPL-2.0-or-later
"""Return how the key versions that ``Settings.follow`` selects have spread (inference/propagation.py)."""

from __future__ import annotations

import msgspec

from scapy_chitchat.cluster.inference.propagation import Rung, Step, Why
from scapy_chitchat.cluster.inference.tracker import Tracker
from scapy_chitchat.cluster.nodes.liveness_rules import counts_in_state


def followed_versions(tracker: Tracker) -> list[Step]:
    """Return when each observer received each followed version, or why it hasn't."""
    steps = []
    unread = {
        (generation, subject)
        for generation, observer in tracker.observers.items()
        for message in observer.inbox.waiting
        for subject, _ in message.sections
    }
    for subject, step, awaited in tracker.propagation.steps:
        lacking = _lacking(tracker, subject, step, awaited)
        rungs = step.rungs + [Rung(tracker.ids[each], None, _why(tracker, each, subject, unread)) for each in lacking]
        steps.append(msgspec.structs.replace(step, rungs=rungs, decimals=tracker.clock.decimals))
    return steps


def _lacking(tracker: Tracker, subject: int, step: Step, awaited: set[int]) -> list[int]:
    """Return the observers that lack a followed version: those in ``awaited``, and live ones that joined later."""
    joined = {
        generation
        for generation, observer in tracker.observers.items()
        if generation != subject
        and subject in tracker.lives
        and tracker.lives[generation].first_seen > step.first_time
        and counts_in_state(observer.last_digest_at, tracker.time, tracker.interval)
        and not tracker.lives[subject].replaced_at
        and observer.replicas.max_version_of(subject) < step.version
    }
    return sorted(awaited | joined)


def _why(tracker: Tracker, generation: int, subject: int, unread: set[tuple[int, int]]) -> Why:
    """Return why an observer doesn't have a subject's newest versions.

    ``unread`` has the observer and the subject of each section that is waiting in an inbox.
    """
    observer = tracker.observers[generation]
    if not counts_in_state(observer.last_digest_at, tracker.time, tracker.interval):
        return "silent"
    if tracker.anomalies.is_stuck(subject):
        return "stuck"
    if (generation, subject) in unread:
        return "not-read"  # not yet; the event of this name means never
    return "gap" if subject in observer.model.blocked else "no-round"
