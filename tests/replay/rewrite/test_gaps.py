# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for finding and filling gaps: versions of a member that are missing from a capture.

A node ignores everything after a gap. replay/rewrite/gaps.py explains late keys, renumbering and resets.
``ack_with_keys(3, 4, after=2)`` is an Ack with the keys k3 and k4, which continues from version 2.
"""

import gc
import random
import tracemalloc

import pytest

from scapy_chitchat import decode, read_messages
from scapy_chitchat.records.classes import KeyValueOp, SetMaxVersionOp, SynAck
from scapy_chitchat.replay import Messages, Rewriting
from scapy_chitchat.replay.rewrite.gaps import GapFiller, GapFinder, find_late_keys, halves
from tests.support import PCAPS
from tests.support.replaying import (
    ack_with,
    ack_with_keys,
    apply_message,
    joined_acks,
    member_entry,
    member_syn,
    write_messages,
)


def fill(messages, *, read_ahead=False, is_renamed=False):
    """Introduce the member to a GapFiller, and return the filler along with what it makes of the messages."""
    filler = GapFiller(find_late_keys(messages) if read_ahead else {}, lambda _: is_renamed)
    filler.fill(member_syn())
    return filler, [part for message in messages for part in filler.fill(message)]


def versions_on_a_node(messages):
    """Return the version of each key that a node has after learning about the member and receiving the messages."""
    members = []
    for message in [member_syn(), *messages]:
        apply_message(members, message)
    (member,) = members
    return {key_value.key: key_value.version for key_value in member.keys}


def incompressible_text(length, seed):
    return random.Random(seed).randbytes(length // 2).hex()


# --- finding gaps ---


@pytest.mark.parametrize(
    ("second_ack", "version_on_node", "expected"),
    [
        pytest.param(ack_with_keys(2, after=1), 0, [], id="no gap"),
        pytest.param(ack_with_keys(3, after=2), 1, ["a"], id="gap"),
        pytest.param(ack_with_keys(3, after=2), 3, [], id="gap, but the node already had those versions"),
        pytest.param(ack_with_keys(6, after=1, last_gc_version=5), 1, ["a"], id="missed deletions"),
        pytest.param(ack_with_keys(6, after=1, last_gc_version=1), 1, [], id="no missed deletions"),
    ],
)
def test_gap_finder_reports_a_member_that_is_behind_after_a_gap(second_ack, version_on_node, expected):
    finder = GapFinder()
    finder.see(ack_with_keys(1).delta)
    finder.see(second_ack.delta)
    assert finder.ignored([member_entry(max_version=version_on_node)]) == expected


@pytest.mark.parametrize(
    ("second_ack", "expected"),
    [
        pytest.param(ack_with_keys(1), ["a"], id="earlier version"),
        pytest.param(ack_with_keys(6, last_gc_version=5), [], id="reset"),
    ],
)
def test_gap_finder_forgets_a_gap_only_after_a_reset(second_ack, expected):
    finder = GapFinder()
    finder.see(ack_with_keys(3, after=2).delta)
    finder.see(second_ack.delta)
    assert finder.ignored([member_entry(max_version=1)]) == expected


def test_find_late_keys_returns_unseen_keys_from_inside_a_gap():
    messages = [ack_with_keys(1), ack_with_keys(4, after=3), ack_with_keys(1, 2, 4, 5)]
    (late_keys,) = find_late_keys(messages).values()
    assert [op.key for op in late_keys] == ["k2"]


# --- filling gaps ---


@pytest.mark.parametrize("name", ["v0-three-nodes.pcap", "v0-gc-resets.pcap.gz"])
def test_fill_gaps_does_not_change_a_capture_without_gaps(name):
    filled = Messages([PCAPS / name], rewriting=Rewriting(fill_gaps=True))
    assert [message.data for message in filled] == [captured.data for captured in read_messages(PCAPS / name)]


def test_section_after_a_gap_starts_at_the_nodes_version_instead():
    _, filled = fill([ack_with_keys(1), ack_with_keys(5, after=4)])
    assert filled == [ack_with_keys(1), ack_with_keys(5, after=1)]


def test_repeated_keys_are_left_in_a_section_that_needs_no_late_keys():
    _, filled = fill([ack_with_keys(3, after=2), ack_with_keys(3, 4, after=2)])
    assert filled == [ack_with_keys(3), ack_with_keys(3, 4, after=2)]


def test_member_that_was_in_no_digest_is_introduced_with_a_syn_ack():
    filler = GapFiller({}, lambda _: False)
    assert filler.fill(ack_with_keys(1)) == [SynAck(digest=(member_entry(heartbeat=0),)), ack_with_keys(1)]


@pytest.mark.parametrize(("last_gc_version", "expected"), [(2, 2), (3, 0)])
def test_last_gc_version_is_hidden_if_it_could_make_the_node_reset(last_gc_version, expected):
    """The node is at version 3. Old nodes reset even if the last_gc_version is equal to theirs."""
    _, filled = fill([ack_with_keys(3, after=2), ack_with_keys(6, after=5, last_gc_version=last_gc_version)])
    assert filled[-1] == ack_with_keys(6, after=3, last_gc_version=expected)


# --- late keys ---

K1_AND_K2_ARE_LATE = [ack_with_keys(3, after=2), ack_with_keys(1, 2, 3), ack_with_keys(4, after=3)]


def test_read_ahead_moves_late_keys_into_the_section_that_bridges_the_gap():
    filler, filled = fill(K1_AND_K2_ARE_LATE, read_ahead=True)
    assert filled == [ack_with_keys(1, 2, 3), ack_with_keys(1, 2, 3), ack_with_keys(4, after=3)]
    assert (filler.renumbered, len(filler.lost_keys)) == ([], 0)


def test_late_keys_of_a_renamed_member_are_renumbered_without_read_ahead():
    filler, filled = fill(K1_AND_K2_ARE_LATE, is_renamed=True)
    assert versions_on_a_node(filled) == {"k3": 3, "k1": 4, "k2": 5, "k4": 6}
    assert (filler.renumbered, len(filler.lost_keys)) == (["a"], 0)


def test_late_keys_of_a_member_with_its_real_id_are_lost_without_read_ahead():
    filler, filled = fill(K1_AND_K2_ARE_LATE)
    assert versions_on_a_node(filled) == {"k3": 3, "k4": 4}
    assert (filler.renumbered, len(filler.lost_keys)) == ([], 2)


def test_late_key_with_the_same_version_as_an_earlier_set_max_version_is_lost():
    filler, _ = fill([ack_with(SetMaxVersionOp(3), after=2), ack_with_keys(3)])
    assert [key for _, key in filler.lost_keys] == ["k3"]


def test_late_key_that_was_already_sent_early_is_not_sent_again_or_lost():
    messages = [ack_with(SetMaxVersionOp(3), after=2), ack_with_keys(3, 5), ack_with_keys(4, after=3)]
    filler, filled = fill(messages, read_ahead=True)
    assert filled[:2] == [ack_with_keys(3), ack_with_keys(4, 5)]
    assert filler.lost_keys == []


def test_adding_late_keys_keeps_the_sections_set_max_version():
    _, filled = fill([ack_with(SetMaxVersionOp(5), after=2), ack_with_keys(1)], read_ahead=True)
    assert filled[0] == ack_with(KeyValueOp("k1", "v", 1, "Set"), SetMaxVersionOp(5))


@pytest.mark.parametrize(
    ("captured_gc_version", "sent_gc_version", "expected"),
    [
        pytest.param(5, 0, {"k3": 3, "k1": 4, "k2": 5, "new": 7}, id="not beyond the node's version"),
        pytest.param(6, 6, {"new": 7}, id="beyond the node's version"),
    ],
)
def test_reset_after_renumbering_is_only_sent_if_the_node_would_obey_it(captured_gc_version, sent_gc_version, expected):
    """The capture has reached version 3, but renumbering has taken the node to version 5."""
    reset = ack_with(KeyValueOp("new", "v", 7, "Set"), last_gc_version=captured_gc_version)
    _, filled = fill([ack_with_keys(3, after=2), ack_with_keys(1, 2, 3), reset], is_renamed=True)
    assert versions_on_a_node(filled) == expected
    assert filled[-1].delta[0].last_gc_version == sent_gc_version


@pytest.mark.usefixtures("as_if_piped")
def test_replay_of_a_pipe_warns_about_renumbered_keys(replay):
    result = replay(*K1_AND_K2_ARE_LATE, fill_gaps=True, rewriting=Rewriting(nodes={"a": "b"}))
    assert result.failures == []
    (warning,) = result.warnings
    assert warning.startswith("some keys of a turned up late")
    assert "in a pipe" in warning


@pytest.mark.usefixtures("as_if_piped")
def test_replay_of_a_pipe_fails_if_late_keys_are_lost(replay):
    result = replay(*K1_AND_K2_ARE_LATE, fill_gaps=True)
    assert result.warnings == []
    (failure,) = result.failures
    assert failure.startswith("2 keys came after higher versions")
    assert "in a pipe" in failure


@pytest.mark.long
def test_gap_filler_memory_does_not_grow_with_the_number_of_messages():
    def swapped_pairs(count):
        """Yield updates of two keys, in which every other version comes late."""
        for version in range(2, count, 2):
            yield ack_with(KeyValueOp("on time", "", version + 1, "Set"), after=version)
            yield ack_with(KeyValueOp("late", "", version, "Set"), after=version - 1)

    def peak_bytes(count):
        gc.collect()  # empties Python's free lists, so that both runs have to fill them
        tracemalloc.start()
        try:
            filler = GapFiller(find_late_keys(swapped_pairs(count)), lambda _: False)
            for message in swapped_pairs(count):
                filler.fill(message)
            assert filler.lost_keys == []
            return tracemalloc.get_traced_memory()[1]
        finally:
            tracemalloc.stop()

    assert peak_bytes(9000) < peak_bytes(3000) + 100_000  # under 17 bytes for each extra message


# --- splitting messages that become too large ---

DIGEST = (member_entry(),)


@pytest.mark.parametrize(
    ("message", "expected"),
    [
        pytest.param(
            joined_acks(ack_with_keys(1, 2), ack_with_keys(1, name="b")),
            [ack_with_keys(1, 2), ack_with_keys(1, name="b")],
            id="two sections",
        ),
        pytest.param(ack_with_keys(1, 2, 3), [ack_with_keys(1), ack_with_keys(2, 3, after=1)], id="several keys"),
        pytest.param(
            SynAck(digest=DIGEST, delta=ack_with_keys(1).delta),
            [SynAck(digest=DIGEST), ack_with_keys(1)],
            id="a digest and one key",
        ),
        pytest.param(ack_with_keys(1), [], id="only one key"),
        pytest.param(SynAck(digest=DIGEST), [], id="only a digest"),
    ],
)
def test_halves_splits_between_sections_then_keys_then_after_the_digest(message, expected):
    assert halves(message) == expected


def test_filled_delta_that_is_too_large_for_a_datagram_is_split(tmp_path):
    late = [ack_with_keys(number, after=number - 1, value=incompressible_text(50_000, number)) for number in (1, 2, 3)]
    captured = [member_syn(), ack_with_keys(4, after=3), *late]
    messages = Messages([write_messages(tmp_path, captured)], rewriting=Rewriting(fill_gaps=True))
    sent = [decode(message.data) for message in messages]
    assert versions_on_a_node(sent) == {"k1": 1, "k2": 2, "k3": 3, "k4": 4}
    assert messages.tally.added == len(sent) - len(captured) > 0
    assert messages.tally.skipped == {}


def test_message_that_becomes_too_large_is_skipped_without_fill_gaps(tmp_path):
    large_section = ack_with_keys(1, 2, name="b", value=incompressible_text(50_000, seed=1))
    capture = write_messages(tmp_path, [joined_acks(ack_with_keys(1), large_section)])
    messages = Messages([capture], rewriting=Rewriting(nodes={"a": incompressible_text(60_000, seed=2)}))
    assert list(messages) == []
    assert messages.tally.skipped == {"too large for a datagram once rewritten": 1}


def test_message_with_another_rewrite_error_is_not_split_even_with_fill_gaps(tmp_path):
    capture = write_messages(tmp_path, [joined_acks(ack_with_keys(1), ack_with_keys(1, name="b"))])
    messages = Messages([capture], rewriting=Rewriting(nodes={"a": "b"}, fill_gaps=True))
    assert [message.kind for message in messages] == ["SynAck"]  # this only introduces the members
    (reason,) = messages.tally.skipped
    assert "two nodes of one delta" in reason
