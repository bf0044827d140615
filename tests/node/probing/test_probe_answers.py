# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for ``CollectedAnswers``, which pieces together a node's state from its answers to a probe.

The answers are about a single member, whose max_version is 9 unless a test says otherwise. ``section(6, 9, after=4)``
has keys with the versions 6 and 9, and continues from version 4.
"""

import pytest

from scapy_chitchat.node.probing.answers import CollectedAnswers
from scapy_chitchat.records.classes import Ack, KeyValueOp, SetMaxVersionOp, SynAck
from tests.support.replaying import ack_with, member_entry


def section(*versions, deleted=(), **node_op):
    ops = (KeyValueOp(f"k{version}", "", version, "Delete" if version in deleted else "Set") for version in versions)
    return ack_with(*ops, **node_op).delta


def syn_ack(delta=(), *, max_version=9, **entry):
    return SynAck(digest=(member_entry(max_version=max_version, **entry),), delta=delta)


def collect(*answers):
    collected = CollectedAnswers()
    for answer in answers:
        collected.take_answer(answer)
    return collected


def member_in(collected):
    (member,) = collected.members(watched=False)
    return member


def key_versions(collected):
    return sorted(key_value.version for key_value in member_in(collected).keys)


# --- merging sections ---


def test_member_is_incomplete_until_its_max_version_has_been_received():
    collected = collect(syn_ack(section(1, 4)))
    member = member_in(collected)
    assert (member.told_up_to, member.max_version, member.complete) == (4, 9, False)
    assert collected.has_more_to_fetch


def test_consecutive_sections_complete_a_member():
    collected = collect(syn_ack(section(1, 4)), syn_ack(section(6, 9, after=4)))
    assert key_versions(collected) == [1, 4, 6, 9]
    assert member_in(collected).complete
    assert not collected.has_more_to_fetch


def test_set_max_version_completes_a_member():
    collected = collect(syn_ack(section(1, 4)), syn_ack(ack_with(SetMaxVersionOp(9), after=4).delta))
    assert member_in(collected).complete


def test_section_after_a_gap_is_ignored():
    collected = collect(syn_ack(section(1, 4)))
    has_new_data = collected.take_answer(Ack(delta=section(8, 9, after=7)))
    assert not has_new_data
    assert (key_versions(collected), member_in(collected).told_up_to) == ([1, 4], 4)


def test_late_answer_changes_nothing():
    first = syn_ack(section(1, 4), max_version=4, heartbeat=10)
    collected = collect(first, syn_ack(section(6, 9, after=4), heartbeat=11))
    assert collected.is_late(first)

    has_new_data = collected.take_answer(first)

    assert not has_new_data
    member = member_in(collected)
    assert (key_versions(collected), member.max_version, member.heartbeat) == ([1, 4, 6, 9], 9, 11)


# --- garbage collection and restarts ---


def test_reset_replaces_the_keys_received_so_far():
    collected = collect(syn_ack(section(1, 4)), syn_ack(section(2, 9, last_gc_version=6), last_gc_version=6))
    member = member_in(collected)
    assert (key_versions(collected), member.last_gc_version, member.complete) == ([2, 9], 6, True)


@pytest.mark.parametrize(
    ("next_answer", "expected_versions"),
    [
        pytest.param(syn_ack(), [1, 3, 9], id="nothing collected"),
        pytest.param(syn_ack(last_gc_version=3), [1, 9], id="according to the digest"),
        pytest.param(Ack(delta=section(10, after=9, last_gc_version=9)), [1, 10], id="according to a section"),
    ],
)
def test_tombstones_are_dropped_once_the_node_has_collected_them(next_answer, expected_versions):
    collected = collect(syn_ack(section(1, 3, 9, deleted=(3, 9))), next_answer)
    assert key_versions(collected) == expected_versions


def test_member_whose_max_version_goes_down_is_fetched_again():
    collected = collect(syn_ack(section(1, 9)), syn_ack(max_version=2))
    member = member_in(collected)
    assert (member.keys, member.told_up_to, member.complete) == ([], 0, False)
    assert collected.has_more_to_fetch


# --- the digest for the next request ---


def test_next_digest_has_the_received_version_and_heartbeat_zero():
    """The node would take a higher heartbeat than its own copy's as a sign that the member is alive."""
    assert collect(syn_ack(section(1, 4), heartbeat=50)).digest() == (member_entry(heartbeat=0, max_version=4),)


def test_member_that_left_the_nodes_digest_is_left_out_of_ours():
    collected = collect(syn_ack(section(1, 9)), syn_ack(node_id="other"))
    assert [entry.node_id for entry in collected.digest()] == ["other"]


# --- members whose next key-value is too large for a datagram ---


@pytest.fixture
def stuck():
    """The answers of a node that had a whole Ack for the member's changes after version 4, but couldn't fit any."""
    collected = collect(syn_ack(section(1, 4)))
    assert collected.mark_stuck_member(Ack(delta=section(after=4)))
    return collected


def test_answer_that_starts_with_an_empty_section_marks_the_member_as_stuck(stuck):
    member = member_in(stuck)
    assert (member.stuck, member.complete, member.told_up_to) == (True, False, 4)
    assert not stuck.has_more_to_fetch


def test_next_digest_claims_all_versions_of_a_stuck_member(stuck):
    assert [entry.max_version for entry in stuck.digest()] == [9]


def test_stuck_member_is_tried_again_once_it_changes(stuck):
    stuck.take_answer(syn_ack(max_version=10))
    assert stuck.has_more_to_fetch


@pytest.mark.parametrize(
    "delta",
    [
        pytest.param(section(6, after=4), id="section has a key"),
        pytest.param(section(after=1), id="answer to an earlier request"),
        pytest.param((), id="no section"),
    ],
)
def test_other_answers_do_not_mark_the_member_as_stuck(delta):
    collected = collect(syn_ack(section(1, 4)))
    assert not collected.mark_stuck_member(Ack(delta=delta))
    assert collected.has_more_to_fetch
