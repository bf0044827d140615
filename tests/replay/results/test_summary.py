# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the summary that a replay prints, and for its warnings. test_failures.py covers the reasons for failing."""

from collections import Counter
from unittest.mock import Mock

import pytest

from scapy_chitchat import encode
from scapy_chitchat.records.classes import SynAck
from scapy_chitchat.replay import Messages, Rewriting, Tally
from scapy_chitchat.replay.results.node_status import query_node
from scapy_chitchat.replay.results.summary import (
    duplicate_members_warning,
    gap_warning,
    summary_lines,
    verification_line,
)
from scapy_chitchat.replay.rewrite.gaps import GapFinder
from scapy_chitchat.wire.protocol import NEWEST_RELEASE
from tests.support.commands import run
from tests.support.replaying import MEMBER_ID, ack_with_keys, member_entry, member_syn, write_messages

# --- the summary ---


def test_summary_has_a_line_for_each_nonzero_count():
    tally = Tally(
        sent=Counter(Syn=3, refused=1),
        bytes=90,
        seconds=2,
        added=1,
        skipped=Counter(damaged=2),
        answers=Counter(SynAck=1, refused=1),
        dropped=2,
    )
    assert list(summary_lines(tally, to_file=False, to_node=True, is_timed=True)) == [
        "sent        4 messages, 90 bytes in 2.00 s, 2 per second",
        "            3 Syn, 1 invalid",
        "added       1 of them, to fill gaps",
        "skipped     2 damaged",
        "answered    1 of 3 that expect an answer",
        "BadCluster  0",
        "unanswered  2",
        "dropped     2",
        f"refused     1 answer that chitchat {NEWEST_RELEASE} would drop",
        "delay       at most 0.0 ms",
    ]


def test_summary_expects_answers_to_both_syns_and_syn_acks():
    lines = summary_lines(Tally(sent=Counter(Syn=2, SynAck=1)), to_file=False, to_node=True, is_timed=True)
    (answered,) = (line for line in lines if line.startswith("answered"))
    assert " 0 of 3 " in answered


def test_summary_of_a_file_omits_speed_answers_and_delay():
    tally = Tally(sent=Counter(Ack=1), bytes=5, seconds=1)
    lines = summary_lines(tally, to_file=True, to_node=False, is_timed=True)
    assert list(lines) == ["written     1 message, 5 bytes in 1.00 s", "            1 Ack"]


def test_summary_omits_skipped_messages_if_nothing_was_sent():
    """In that case they are listed in the error message instead."""
    lines = summary_lines(Tally(skipped=Counter(damaged=1)), to_file=False, to_node=False, is_timed=False)
    assert list(lines) == ["sent        0 messages, 0 bytes in 0.00 s", "            none"]


def test_summary_lists_sent_messages_of_the_type_refused_as_invalid():
    lines = summary_lines(Tally(sent=Counter(Syn=1, refused=2)), to_file=True, to_node=False, is_timed=False)
    assert "            2 invalid, 1 Syn" in list(lines)


def test_summary_counts_messages_that_were_filtered_out(short_capture, tmp_path):
    stdout = run("replay", "-w", tmp_path / "out.pcapng", "--type", "Syn", short_capture).stdout
    assert "unselected  18 filtered out" in stdout
    assert "stopped" not in stdout


def test_summary_says_if_the_time_limit_stopped_the_replay(short_capture, tmp_path):
    assert (
        "stopped" in run("replay", "-w", tmp_path / "out.pcapng", "--rate", 0.1, "--seconds", 60, short_capture).stdout
    )


def test_verified_line_counts_messages_and_members_that_were_held_back(tmp_path):
    messages = Messages([write_messages(tmp_path, [ack_with_keys(1)])], allows=lambda *_: False)
    assert verification_line(messages, members=2, keys=1).endswith("2 members, 1 key")

    assert list(messages) == []
    line = verification_line(messages, members=2, keys=1)
    assert line.endswith("1 key; the safety checks held back 1 message and 1 other member")


# --- warnings ---


@pytest.mark.parametrize(
    ("option", "ending"),
    [
        ("--map-node=nobody=a", "the nodes are node-0, node-1, node-2"),
        ("--map-addr=10.9.9.9=10.0.0.1", "check --map-node and --map-addr"),
    ],
)
def test_unused_mapping_causes_a_warning_with_suggestions(short_capture, tmp_path, option, ending):
    result = run("replay", "-w", tmp_path / "out.pcapng", option, short_capture)
    assert result.returncode == 0
    assert result.stderr.strip().endswith(ending)


def status_after(last_answer, first_answer=b""):
    """Return the status of a node that gave these answers."""
    guard = Mock(address=("127.0.0.1", 7280), others=set(), last_answer=last_answer)
    return query_node(guard, Tally(sent=Counter(Syn=1), first_syn_ack=first_answer))


def gaps_in(node_ids):
    gaps = GapFinder()
    for node_id in node_ids:
        gaps.see(ack_with_keys(2, after=1, name=node_id).delta)
    return gaps


@pytest.mark.parametrize(("node_ids", "expected"), [("abc", "3 members (a, b, c)"), ("abcd", "4 members (a, b, c …)")])
def test_gap_warning_lists_at_most_three_members(node_ids, expected):
    assert expected in gap_warning(gaps_in(node_ids), status_after(None))


def test_gap_warning_only_claims_to_know_what_the_node_did_if_it_has_answered():
    answer = encode(SynAck(digest=(member_entry(),)))
    assert gap_warning(gaps_in("a"), status_after(answer)).startswith("the node ignored")
    assert gap_warning(gaps_in("a"), status_after(None)).startswith("a node ignores")


def test_replaying_a_member_at_a_second_address_warns_of_duplicates(replay):
    assert replay(member_syn()).warnings == []
    assert replay(member_syn()).warnings == []
    (warning,) = replay(member_syn(), rewriting=Rewriting(addresses={"127.0.0.9": "127.0.0.8"})).warnings
    assert "duplicates of 1 member at other addresses, such as a at 127.0.0.9:7280 and 127.0.0.8:7280" in warning


@pytest.mark.parametrize("has_last_answer", [True, False])
def test_duplicate_members_warning_uses_the_last_answer_or_else_the_first(has_last_answer):
    one_copy = encode(SynAck(digest=(member_entry(),)))
    two_copies = encode(SynAck(digest=(member_entry(gossip_advertise_addr="127.0.0.8:7280"), member_entry())))
    first_answer, last_answer = (one_copy, two_copies) if has_last_answer else (two_copies, None)
    messages = Mock(guards=Mock(passed={MEMBER_ID}))
    assert "duplicates of 1 member" in duplicate_members_warning(messages, status_after(last_answer, first_answer))
