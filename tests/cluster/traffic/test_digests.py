# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``Replicas``, which stores an observer's numbers in columns so that it can compare whole digests at once.

Generations are identified by small integers. A generation's *place* is its index in the columns.
"""

import pytest

from scapy_chitchat.cluster.traffic.digests import Replicas
from scapy_chitchat.util.units import SECOND
from tests.support.scripted_messages import Entry, digest_columns

AHEAD, BEHIND, OBSERVER, NEW = 1, 2, 3, 4
"""The subjects are named after how DIGEST compares with the observer's replica of them."""
DIGEST = {
    AHEAD: Entry(heartbeat=11, max_version=7),
    BEHIND: Entry(heartbeat=9, max_version=7),
    OBSERVER: Entry(heartbeat=12, max_version=7),
    NEW: Entry(heartbeat=5),
}
STORED = Entry(heartbeat=10, max_version=7)


@pytest.fixture
def digest():
    return digest_columns(DIGEST)


@pytest.fixture(params=["same order", "different order"])
def replicas(request, digest):
    """Columns in the same order as the digest take a fast path, which must give the same results."""
    result = Replicas()
    result[OBSERVER] = STORED
    result[AHEAD] = STORED
    result[NEW] = Entry(heartbeat=0)
    result[BEHIND] = STORED
    if request.param == "same order":
        result.arrange(digest.places)
    return result


def test_differing_subjects_returns_every_mismatch_except_the_observer(replicas, digest):
    assert replicas.differing_subjects(digest, own=OBSERVER) == [AHEAD, BEHIND, NEW]


def test_differing_subjects_includes_a_subject_whose_replica_was_deleted(replicas, digest):
    replicas.take_heartbeats(digest, own=OBSERVER, now=SECOND)
    assert replicas.differing_subjects(digest, own=OBSERVER) == [BEHIND]
    del replicas[AHEAD]
    assert replicas.differing_subjects(digest, own=OBSERVER) == [AHEAD, BEHIND]


def test_take_heartbeats_adopts_higher_heartbeats_except_the_observers_own(replicas, digest):
    replicas.take_heartbeats(digest, own=OBSERVER, now=SECOND)
    assert dict(replicas) == {OBSERVER: STORED, AHEAD: DIGEST[AHEAD], NEW: DIGEST[NEW], BEHIND: STORED}


def test_take_heartbeats_does_not_return_a_subjects_first_heartbeat(replicas, digest):
    """It returns the increases that the failure detector has to record, and chitchat doesn't count the first."""
    assert replicas.take_heartbeats(digest, own=OBSERVER, now=SECOND) == [replicas.places[AHEAD]]


def test_digest_without_leaves_out_the_given_generations(digest):
    assert digest.without({AHEAD, NEW}) == {BEHIND: DIGEST[BEHIND], OBSERVER: DIGEST[OBSERVER]}


# --- postponing the failure detector's verdicts ---

SUBJECT = 7


def replicas_with_postponed_verdict(*, judge_after):
    replicas = Replicas()
    replicas[SUBJECT] = Entry(heartbeat=1)
    replicas.judge_later(replicas.places[SUBJECT], patience=5, judge_after=judge_after)
    return replicas


def test_subjects_to_judge_includes_a_new_subject_at_once():
    replicas = Replicas()
    replicas[SUBJECT] = Entry(heartbeat=1)
    assert replicas.subjects_to_judge(now=1) == [SUBJECT]


def test_subjects_to_judge_includes_a_subject_only_after_its_deadline():
    replicas = replicas_with_postponed_verdict(judge_after=10)
    assert replicas.subjects_to_judge(now=10) == []
    assert replicas.subjects_to_judge(now=11) == [SUBJECT]


def test_each_subject_has_its_own_deadline():
    replicas = replicas_with_postponed_verdict(judge_after=10)
    overdue = 8
    replicas[overdue] = Entry(heartbeat=1)
    replicas.judge_later(replicas.places[overdue], patience=5, judge_after=9)
    assert replicas.subjects_to_judge(now=10) == [overdue]


def test_postpone_verdict_moves_the_deadline_to_now_plus_the_patience():
    replicas = replicas_with_postponed_verdict(judge_after=10)
    assert replicas.postpone_verdict(SUBJECT, now=20) == replicas.places[SUBJECT]
    assert replicas.subjects_to_judge(now=25) == []
    assert replicas.subjects_to_judge(now=26) == [SUBJECT]


def test_judge_later_accepts_a_deadline_that_does_not_fit_in_64_bits():
    assert replicas_with_postponed_verdict(judge_after=2**64).subjects_to_judge(now=2**62) == []
