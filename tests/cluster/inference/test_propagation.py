# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests when ``Propagation`` decides that a version has reached every observer, if one of them has died.

Only the order of the times matters, so they are small integers.
"""

from scapy_chitchat.cluster import Settings
from scapy_chitchat.cluster.inference.propagation import Propagation
from scapy_chitchat.cluster.nodes.observer import Observer
from scapy_chitchat.records.identity import ChitchatId

OWNER, HEALTHY, DEAD = range(3)


def new_propagation():
    return Propagation(Settings(), "c", [], lambda *_, **_fields: None)


def observer(generation, *, last_digest_at=1):
    result = Observer(generation, None)
    result.has_stated = True
    result.last_digest_at = last_digest_at
    return result


def completed_versions(propagation, receiver, *, version, time):
    """Give ``receiver`` a version of OWNER, and return the versions that have now reached everyone."""
    return [spreading.version for spreading in propagation.note_replica(OWNER, receiver, version, time)]


def test_version_does_not_wait_for_an_observer_that_was_declared_dead():
    propagation = new_propagation()
    propagation.give_up_observer(DEAD, time=5)
    propagation.watch_version(OWNER, version=1, time=6, observers=[observer(HEALTHY), observer(DEAD)])
    assert completed_versions(propagation, HEALTHY, version=1, time=7) == [1]


def test_version_waits_for_a_dead_observer_that_has_sent_a_digest_since():
    propagation = new_propagation()
    propagation.give_up_observer(DEAD, time=5)
    observers = [observer(HEALTHY), observer(DEAD, last_digest_at=8)]
    propagation.watch_version(OWNER, version=1, time=9, observers=observers)
    assert completed_versions(propagation, HEALTHY, version=1, time=10) == []
    assert completed_versions(propagation, DEAD, version=1, time=11) == [1]


def test_give_up_observer_completes_a_version_as_of_its_last_real_arrival():
    propagation = new_propagation()
    propagation.watch_version(OWNER, version=1, time=2, observers=[observer(HEALTHY), observer(DEAD)])
    assert completed_versions(propagation, HEALTHY, version=1, time=3) == []

    [(subject, spreading)] = propagation.give_up_observer(DEAD, time=9)
    assert (subject, spreading.version) == (OWNER, 1)
    assert (spreading.last, spreading.last_time) == (HEALTHY, 3)


def test_version_that_every_observer_has_passed_on_has_propagated_at_once():
    events = []
    ids = [ChitchatId(name, 1, "") for name in ("owner", "healthy")]
    propagation = Propagation(Settings(), "c", ids, lambda *_, **fields: events.append(fields))
    propagation.replica_advanced(OWNER, HEALTHY, version=1, time=1)
    propagation.watch_version(OWNER, version=1, time=2, observers=[observer(HEALTHY)])
    assert events == [{"version": 1, "seconds": 0, "first": "healthy", "last": "healthy"}]
