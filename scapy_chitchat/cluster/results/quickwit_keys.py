# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads the keys through which Quickwit's nodes announce their status, such as ``readiness``.

A key is only sent when it changes, so the capture may have an outdated value for it, or none at all. ``is_known`` says
whether the value that we have can be trusted.
"""

from collections.abc import Collection
from typing import Literal, NamedTuple

from scapy_chitchat.cluster.inference.tracker import Tracker
from scapy_chitchat.cluster.nodes.key_history import History
from scapy_chitchat.cluster.nodes.liveness_rules import absence_threshold, pause_threshold
from scapy_chitchat.records.version_ranges import add_range, subtract_range
from scapy_chitchat.util.units import SECOND

YEAR = 365 * 86400 * SECOND
"""A generation_id is taken to be a timestamp if it is this close to the time at which the generation appeared."""

UnreadChanges = Literal["earlier", "latest"]


class CapturedValue(NamedTuple):
    """The value of a key, and when the capture first showed it."""

    value: str
    since: int


def newest_value(tracker: Tracker, generation: int, key: str) -> CapturedValue:
    """Return the newest captured value of a generation's key. If there is none, the value is empty and the time 0."""
    history = tracker.key_values.histories.get(generation)
    version = history.newest(key) if history else None
    if version is None:
        return CapturedValue("", 0)
    return CapturedValue(version.value, version.since)


def is_known(tracker: Tracker, generation: int, key: str) -> bool:
    """Return whether the capture has the current value of a generation's key, or proves that there is no such key."""
    history = tracker.key_values.histories.get(generation) or History()
    return history.is_current(history.newest(key), _expected_version(tracker, generation, history))


def unread_changes(tracker: Tracker, generation: int) -> UnreadChanges | None:
    """Return which of the keys that a generation has written during the capture are in none of the captured deltas."""
    history = tracker.key_values.histories.get(generation) or History()
    life = tracker.lives[generation]
    is_new = life.first_seen > tracker.clock.began + absence_threshold(tracker.interval) and life.lives_since > 0
    latest = _expected_version(tracker, generation, history)
    is_next_overdue = life.versions.old_since(latest + 1, heartbeat=0, now=tracker.time) is not None
    if is_next_overdue:  # however recently the node has written its very latest version
        latest = life.versions.claimed
    unread = add_range((), 0 if is_new else life.versions.early, latest)
    for covered in history.covered:
        unread = subtract_range(unread, covered.after, covered.up_to)
    if not unread:
        return None
    _, highest_unread = unread[-1]
    return "latest" if highest_unread == latest else "earlier"


def _expected_version(tracker: Tracker, generation: int, history: History) -> int:
    """Return the version up to which a complete capture would have a generation's keys by now."""
    versions = tracker.lives[generation].versions
    is_still_spreading = tracker.time - versions.claimed_at < pause_threshold(tracker.interval)
    return history.order[-1] if is_still_spreading and history.order else versions.claimed


def has_value(tracker: Tracker, generation: int, key: str, value: str) -> bool:
    """Return whether a generation's key has this (lowercase) value, and the capture hasn't missed a change to it."""
    return newest_value(tracker, generation, key).value.lower() == value and is_known(tracker, generation, key)


def nodes_with_value(tracker: Tracker, generations: Collection[int], key: str, value: str) -> dict[str, int]:
    """Return the node_ids whose key is known to have this (lowercase) value, and when the capture first showed it."""
    found = (generation for generation in generations if has_value(tracker, generation, key, value))
    return {tracker.ids[generation].node_id: newest_value(tracker, generation, key).since for generation in found}


def unknown_readiness(tracker: Tracker, generations: Collection[int]) -> list[str]:
    """Return the sorted node_ids of the generations whose ``readiness`` key we can't be sure about."""
    unknown = (generation for generation in generations if not is_known(tracker, generation, "readiness"))
    return sorted(tracker.ids[generation].node_id for generation in unknown)


def starting_nodes(tracker: Tracker, generations: Collection[int], not_ready: Collection[str]) -> frozenset[str]:
    """Return those ``not_ready`` node_ids whose ``readiness`` key certainly still has its first value."""
    starting = []
    for generation in generations:
        node_id = tracker.ids[generation].node_id
        if node_id not in not_ready:
            continue
        history = tracker.key_values.histories[generation]
        version = history.newest("readiness")
        if version is not None and not history.before(version) and history.is_current(None, version.version):
            starting.append(node_id)
    return frozenset(starting)


def is_quickwit(tracker: Tracker, generations: Collection[int]) -> bool | None:
    """Return whether these generations run Quickwit, or None if we can't tell.

    Every Quickwit node has a ``readiness`` key from the start, and uses its start time as its generation_id.
    """
    if any(newest_value(tracker, generation, "readiness").value for generation in generations):
        return True
    for generation in generations:
        has_keys = tracker.lives[generation].versions.claimed > 0
        if has_keys and is_known(tracker, generation, "readiness"):
            return False  # it certainly has no such key
    if any(has_start_as_id(tracker, generation) for generation in generations):
        return None
    return False


def has_start_as_id(tracker: Tracker, generation: int) -> bool:
    """Return whether a generation_id looks like a start time in nanoseconds since 1970, as Quickwit's do."""
    return abs(tracker.lives[generation].first_seen - tracker.ids[generation].generation_id) < YEAR
