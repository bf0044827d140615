# SPDX-License-Identifier: GPL-2.0-or-later
"""Pins the rules for changes that keep failing to reach an observer, and for the phi of one that has stopped."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from scapy_chitchat.cluster.inference.tracker import Tracker
from scapy_chitchat.cluster.nodes.observer import Observer
from scapy_chitchat.util.units import SECOND
from tests.support.scripted_messages import Entry, delivered_message, digest_columns, read_section

OBSERVER, SUBJECT, SENDER = range(3)


def change_at(second):
    """Return a message that brings the subject to version 5."""
    message = delivered_message(second * SECOND, sections=[(SUBJECT, read_section(max_version=5))])
    message.sender = SENDER
    return message


def digest_with(version):
    """Return a digest with this version of the subject, or without the subject for None."""
    return digest_columns({OBSERVER: Entry(heartbeat=1)} | ({} if version is None else {SUBJECT: Entry(1, 0, version)}))


def observer_after(versions, current):
    """Return an observer that was sent the change at each second in ``versions``, and then had the version there."""
    observer = Observer(OBSERVER, None)
    for second, version in versions.items():
        observer.note_missed_changes(change_at(second), digest_with(version))
    observer.last_digest, observer.last_digest_at = digest_with(current), 20 * SECOND
    return observer


@pytest.mark.parametrize(
    ("versions", "current", "expected"),
    [
        pytest.param({15: 4}, 4, True, id="stuck for five rounds"),
        pytest.param({16: 4}, 4, False, id="stuck for four"),
        pytest.param({15: 4, 19: 4}, 4, True, id="a repeat doesn't restart the clock"),
        pytest.param({10: 3, 19: 4}, 4, False, id="progress does"),
        pytest.param({10: 3}, 4, False, id="it has made progress since"),
        pytest.param({10: 5}, 5, False, id="the change arrived"),
        pytest.param({10: 4, 12: 5}, 4, False, id="it arrived later"),
        pytest.param({10: None}, None, False, id="the observer doesn't know the subject"),
        pytest.param({}, 0, False, id="nothing was sent before"),
    ],
)
def test_observer_keeps_missing_a_change_once_it_has_been_stuck_for_five_rounds(versions, current, expected):
    assert observer_after(versions, current).keeps_missing(change_at(20), SECOND) == expected


@pytest.mark.parametrize(("is_alive", "expected"), [(True, True), (None, True), (False, False)])
def test_message_from_a_sender_that_is_considered_dead_may_be_the_first_after_a_partition(is_alive, expected):
    observer = observer_after({10: 4}, 4)
    observer.detector.windows[SENDER] = SimpleNamespace(alive=is_alive)
    assert observer.keeps_missing(change_at(20), SECOND) == expected


@pytest.mark.parametrize(
    "forget",
    [lambda observer: observer.forget_subject(SUBJECT), lambda observer: observer.forget_generations({SUBJECT})],
)
def test_missed_changes_are_forgotten_along_with_their_subject(forget):
    observer = observer_after({10: 4}, 4)
    observer.model = Mock()  # which has never been told about the subject
    forget(observer)
    assert not observer.keeps_missing(change_at(20), SECOND)


@pytest.mark.parametrize(
    ("last_digest", "observer_seen", "subject_seen", "expected"),
    [
        pytest.param(18, 10, 20, 20, id="the observer's digest is two rounds old"),
        pytest.param(17, 10, 20, 17, id="it is older"),
        pytest.param(10, 18, 20, 20, id="others heard from the observer two rounds ago"),
        pytest.param(10, 17, 20, 17, id="that was earlier"),
        pytest.param(10, 10, 12, 20, id="the subject stopped within two rounds of the observer"),
        pytest.param(10, 10, 13, 10, id="it ran for longer"),
        pytest.param(17, 17, 19, 17, id="it is still running"),
        pytest.param(17, 17, 18, 20, id="it may not be"),
        pytest.param(10, 10, None, 20, id="it has been forgotten"),
    ],
)
def test_phi_of_a_survivor_stops_rising_when_its_observer_stops(last_digest, observer_seen, subject_seen, expected):
    seen = {OBSERVER: observer_seen, SUBJECT: subject_seen}
    lives = {node: SimpleNamespace(last_rise=second * SECOND) for node, second in seen.items() if second}
    tracker = SimpleNamespace(timing=SimpleNamespace(interval=SECOND), lives=lives)
    observer = SimpleNamespace(generation=OBSERVER, last_digest_at=last_digest * SECOND)
    assert Tracker.time_of_phi(tracker, observer, SUBJECT, 20 * SECOND) == expected * SECOND
