# SPDX-License-Identifier: GPL-2.0-or-later
"""Measures whether changes get through, by comparing the versions in the observers' latest digests.

Being a little behind is normal, since a change takes a few rounds to spread. So we compare an observer's replica with
the version that the *owner* of the keys had some time ago. If the owner was at version 50 ten seconds ago, an observer
that is still at 40 is *starved*, provided that a third node did get version 50. If nobody got it, the owner *lags*.
"""

from scapy_chitchat.cluster.nodes.observer import Observer
from scapy_chitchat.util.units import SECOND

_MIN_RATE_SECONDS = 10
"""The shortest period over which we calculate a write rate. Over a shorter one, a single burst would dominate."""


def is_starved(observer: Observer, observers: list[Observer], age: int) -> bool:
    """Return whether an observer is missing a version that is ``age`` nanoseconds old, and that a third node has."""
    for owner in observers:
        old = owner.own_version_before(age)
        if old is None or owner.generation not in observer.last_digest:
            continue
        had_time_to_get_it = observer.last_digest_at > old.time + age // 2
        has_it = observer.last_digest.max_version_of(owner.generation) >= old.version
        if has_it or not had_time_to_get_it:
            continue
        others = (other for other in observers if other is not owner)
        if any(other.last_digest.max_version_of(owner.generation) >= old.version for other in others):
            return True
    return False


def lag(owner: Observer, observers: list[Observer], age: int) -> int:
    """Return how many versions even the best-informed peer is behind an ``owner`` that keeps writing.

    The result is 0 if that peer has every version older than ``age`` nanoseconds, since the rest may be on their way.
    """
    generation = owner.generation
    version = owner.last_digest.max_version_of(generation)
    old = owner.own_version_before(age)
    if old is None or old.version >= version:
        return 0
    digests = [other.last_digest for other in observers if other is not owner and generation in other.last_digest]
    best_version = max((digest.max_version_of(generation) for digest in digests), default=version)
    return version - best_version if best_version < old.version else 0


def write_rate(owner: Observer) -> int:
    """Return how many versions a node writes per second, or 0 if we haven't watched it for long enough."""
    if not owner.own_versions:
        return 0
    earliest = owner.own_versions[0]
    seconds = (owner.last_digest_at - earliest.time) // SECOND
    if seconds < _MIN_RATE_SECONDS:
        return 0
    written = owner.last_digest.max_version_of(owner.generation) - earliest.version
    return written // seconds
