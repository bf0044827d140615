# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for ``RecordingChannel``, which compares the messages that it has passed on with what a node says it has."""

from unittest.mock import Mock

import pytest

from scapy_chitchat import encode
from scapy_chitchat.node.members import KeyValue
from scapy_chitchat.node.probing.answers import ToldMember
from scapy_chitchat.records.classes import KeyValueOp
from scapy_chitchat.replay.results.verify import RecordingChannel
from tests.replay.outgoing import outgoing
from tests.support.replaying import MEMBER_ID, ack_with, ack_with_keys, member_syn

MEMBER_NAME = "a (127.0.0.9:7280, 1)"


def recording_of(*messages):
    recording = RecordingChannel(Mock())
    for message in messages:
        recording.selected.see(getattr(message, "delta", ()), new_id=lambda member: member, messages_to_send=1)
        recording.send(outgoing(encode(message)))
    return recording


def node_with(*key_values, **fields):
    """Return the members that a probe would find on a node whose copy of the member has these keys."""
    return [ToldMember(**MEMBER_ID._asdict(), key_values=list(key_values), **fields)]


def test_differences_reports_a_missing_member():
    assert list(recording_of(member_syn()).differences([])) == [f"{MEMBER_NAME} is missing"]


@pytest.mark.parametrize(
    ("on_node", "difference"),
    [
        pytest.param([], "k3 is missing, but version 3 was sent", id="missing"),
        pytest.param([KeyValue("k3", "v", version=2)], "k3 has version 2, but version 3 was sent", id="older"),
        pytest.param([KeyValue("k3", "other", version=3)], "k3 differs in version 3", id="other value"),
        pytest.param([KeyValue("k3", "v", version=3, status="Delete")], "k3 differs in version 3", id="other status"),
    ],
)
def test_differences_lists_missing_and_outdated_keys(on_node, difference):
    assert list(recording_of(ack_with_keys(3)).differences(node_with(*on_node))) == [f"{MEMBER_NAME}: {difference}"]


@pytest.mark.parametrize(
    "on_node", [KeyValue("k3", "v", version=3), KeyValue("k3", "newer", version=9)], ids=["same", "newer"]
)
def test_differences_accepts_the_same_or_a_newer_version(on_node):
    assert list(recording_of(ack_with_keys(3)).differences(node_with(on_node))) == []


@pytest.mark.parametrize(
    ("status", "last_gc_version", "expected_count"),
    [
        pytest.param("Delete", 4, 0, id="collected"),
        pytest.param("Delete", 3, 1, id="not collected yet"),
        pytest.param("Set", 4, 1, id="not a tombstone"),
    ],
)
def test_missing_key_is_a_difference_unless_it_was_garbage_collected(status, last_gc_version, expected_count):
    recording = recording_of(ack_with(KeyValueOp("k", "", version=4, status=status)))
    assert len(list(recording.differences(node_with(last_gc_version=last_gc_version)))) == expected_count


def test_tombstone_that_the_node_has_just_collected_is_not_an_ignored_value():
    recording = recording_of(ack_with(KeyValueOp("k", "", version=4, status="Delete")))
    assert list(recording.ignored_values(node_with(last_gc_version=4))) == []


def test_value_that_the_node_has_replaced_with_a_newer_one_is_not_an_ignored_value():
    recording = recording_of(ack_with_keys(3))
    assert list(recording.ignored_values(node_with(KeyValue("k3", "newer", version=4)))) == []


def test_edit_is_an_ignored_value_even_if_the_original_was_renumbered():
    recording = recording_of(ack_with_keys(3), ack_with_keys(3, value="edited"))
    (line,) = recording.ignored_values(node_with(KeyValue("k3", "v", version=4)))
    assert "k3=edited with version 3" in line


def test_unsent_value_is_reported_if_the_node_has_another_with_the_same_version():
    recording = RecordingChannel(Mock())
    recording.selected.see(ack_with_keys(3).delta, new_id=lambda member: member, messages_to_send=1)
    recording.send(outgoing(encode(member_syn())))  # as if filling a gap had dropped the key
    (line,) = recording.ignored_values(node_with(KeyValue("k3", "other", version=3)))
    assert "k3=v with version 3" in line


@pytest.mark.parametrize(("sent", "expected_count"), [(0, 0), (1, 0), (2, 1)])
def test_value_is_only_expected_once_every_part_of_its_message_has_been_sent(sent, expected_count):
    recording = RecordingChannel(Mock())
    recording.selected.see(ack_with_keys(3).delta, new_id=lambda member: member, messages_to_send=2)
    for _ in range(sent):
        recording.send(outgoing(encode(member_syn())))
    assert len(list(recording.ignored_values(node_with(KeyValue("k3", "other", version=3))))) == expected_count


def test_ignored_values_leaves_out_keys_that_are_already_differences():
    assert list(recording_of(ack_with_keys(3)).ignored_values(node_with())) == []


@pytest.mark.parametrize(
    ("heartbeat", "expected"), [(8, [f"{MEMBER_NAME} has heartbeat 8, but 9 was sent"]), (9, [])], ids=["lower", "same"]
)
def test_ignored_heartbeats_reports_a_heartbeat_below_the_one_that_was_sent(heartbeat, expected):
    recording = recording_of(member_syn(heartbeat=9))
    assert list(recording.ignored_heartbeats(node_with(heartbeat=heartbeat))) == expected


@pytest.mark.parametrize(
    ("last_ack", "expected_keys"),
    [
        pytest.param(ack_with_keys(6, last_gc_version=3), 1, id="reset"),
        pytest.param(ack_with_keys(6, last_gc_version=2), 3, id="no deletions were missed"),
        pytest.param(ack_with_keys(6, after=2, last_gc_version=3), 3, id="does not start from version 0"),
    ],
)
def test_earlier_keys_are_expected_unless_a_reset_replaces_them(last_ack, expected_keys):
    assert recording_of(ack_with_keys(1, 2), last_ack).keys == expected_keys
