# SPDX-License-Identifier: GPL-2.0-or-later
"""When a version is everywhere."""

from __future__ import annotations

from scapy_chitchat.cluster import Settings
from scapy_chitchat.cluster.inference.propagation import Propagation
from scapy_chitchat.cluster.nodes.observer import Observer

OWNER, AT_WORK, KILLED = range(3)


def test_version_does_not_wait_for_an_observer_that_was_declared_dead() -> None:
    propagation = Propagation(Settings(), "c", [], lambda *_, **fields: None)
    at_work, killed = observers = [Observer(run, None) for run in (AT_WORK, KILLED)]
    for each in observers:
        each.has_stated, each.last_digest_at = True, 1
    propagation.give_up_observer(KILLED, 5)
    propagation.watch_version(OWNER, 1, 6, observers)
    assert [each.version for each in propagation.note_replica(OWNER, at_work.generation, 1, 7)] == [1]
    killed.last_digest_at = 8
    propagation.watch_version(OWNER, 2, 9, observers)
    assert propagation.note_replica(OWNER, at_work.generation, 2, 10) == []
    assert [each.version for each in propagation.note_replica(OWNER, killed.generation, 2, 11)] == [2]


def test_give_up_observer_completes_a_version_as_of_its_last_real_arrival() -> None:
    propagation = Propagation(Settings(), "c", [], lambda *_, **fields: None)
    observers = [Observer(run, None) for run in (AT_WORK, KILLED)]
    for each in observers:
        each.has_stated, each.last_digest_at = True, 1
    propagation.watch_version(OWNER, 1, 2, observers)
    assert propagation.note_replica(OWNER, AT_WORK, 1, 3) == []
    [(subject, spreading)] = propagation.give_up_observer(KILLED, 9)
    assert (subject, spreading.version, spreading.last, spreading.last_time) == (OWNER, 1, AT_WORK, 3)
