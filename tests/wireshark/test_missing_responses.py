# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the tags in the Info column when responses are late or missing.

On its first pass, which is all that a live capture gets, the dissector can only say that a destination has been silent
so far. On the second it knows whether the response ever came. ``info_tags`` shows the first pass, and the ``sharkd``
fixture the second.
"""

import re

import pytest

from scapy_chitchat.records.classes import BadCluster, Syn
from tests.support.dissecting import ScriptedCapture, info_tags, statistics_rows, statistics_tables, tags_by_frame
from tests.support.tsharks import both_dissectors, every_dissector, every_tshark

SILENT = "[Destination silent: carol]"
NO_RESPONSE = "[No response: carol]"


# --- a paused node ---


@pytest.fixture
def paused_carol(tmp_path):
    """A capture in which carol is paused for five Syns, and then answers them all at once."""
    script = ScriptedCapture()
    script.exchange(0, "alice", "carol")
    unanswered_heartbeats = []
    for second in range(1, 6):
        script.syn(second, "alice", "carol")
        unanswered_heartbeats.append(script.heartbeats["alice"])
    for index, heartbeat in enumerate(unanswered_heartbeats):
        script.answer(5.5 + index / 100, "carol", "alice", alice=heartbeat)
    script.exchange(6, "alice", "carol")
    return script.write(tmp_path)


LATE_TAGS = [f"[Late response: carol, {seconds} s]" for seconds in (4.5, 3.5, 2.5, 1.5)]
"""The fifth Syn only waits for half a second, which isn't late."""


@both_dissectors
def test_first_pass_tags_a_paused_node_as_silent_and_then_its_responses_as_late(tshark, paused_carol):
    assert list(info_tags(tshark, paused_carol).values()) == [SILENT, SILENT, SILENT, *LATE_TAGS]


@every_dissector
def test_second_pass_tags_both_the_late_responses_and_their_requests(sharkd, paused_carol):
    assert list(tags_by_frame(sharkd.info(paused_carol)).values()) == [*LATE_TAGS, *LATE_TAGS]


@every_tshark
def test_statistics_count_late_responses_under_the_slow_node(tshark, paused_carol):
    (finding,) = statistics_rows(tshark, paused_carol, "findings")
    assert (finding["Node"], finding["Count"]) == ("carol", "8")

    (syns, *_), _times = statistics_tables(tshark, paused_carol, "answers")
    assert (syns["Request"], syns["Answered"], syns["Late"]) == ("Syn to carol", "3", "4")


@both_dissectors
def test_findings_do_not_appear_in_the_protocol_hierarchy(tshark, paused_carol):
    hierarchy = tshark.run(paused_carol, "-q", "-z", "io,phs")
    assert re.findall(r"(chitchat\S*) +frames:(\d+)", hierarchy) == [("chitchat", "21")]


# --- lost messages ---


@both_dissectors
def test_syns_over_a_broken_link_are_tagged_although_the_node_answers_others(tshark, sharkd, tmp_path):
    script = ScriptedCapture()
    for second in range(5):
        script.exchange(second, "alice", "carol")
        script.syn(second + 0.5, "bob", "carol")
    capture = script.write(tmp_path)
    frames_from_bob = [4, 8, 12, 16, 20]

    assert info_tags(tshark, capture) == dict.fromkeys(frames_from_bob[2:], SILENT)
    assert tags_by_frame(sharkd.info(capture)) == dict.fromkeys(frames_from_bob, NO_RESPONSE)


@both_dissectors
def test_third_syn_ack_without_an_ack_is_tagged_although_the_node_answers_syns(tshark, tmp_path):
    script = ScriptedCapture()
    for second in range(3):
        script.exchange(second, "alice", "carol")
        script.exchange(second + 0.5, "carol", "alice")
        script.frames.pop()  # carol's Ack
    assert info_tags(tshark, script.write(tmp_path)) == {15: SILENT}


@both_dissectors
@pytest.mark.parametrize(
    "answered_port", [pytest.param(7280, id="original answered"), pytest.param(40000, id="copy answered")]
)
def test_nat_copy_of_an_unanswered_syn_is_only_tagged_as_a_copy(tshark, sharkd, answered_port, tmp_path):
    """A NAT host captures each Syn twice, before and after it changes the source port. Only bob ever answers."""
    script = ScriptedCapture()
    for second in range(4):
        syn = script.syn(second, "alice", "bob", "carol")
        for target in ("bob", "carol"):
            script.send(second + 0.0001, "alice", target, syn, source_port=40000)
        script.answer(second + 0.001, "bob", "alice", port=answered_port)
    capture = script.write(tmp_path)
    to_bob, to_carol = [1, 7, 13, 19], [2, 8, 14, 20]
    copies = {original + 2: f"[Copy of {original}]" for original in to_bob + to_carol}

    assert info_tags(tshark, capture) == copies | dict.fromkeys(to_carol[2:], SILENT)
    assert tags_by_frame(sharkd.info(capture)) == copies | dict.fromkeys(to_carol, NO_RESPONSE)
    assert sharkd.column(capture, "chitchat.copy_of")[:4] == ["", "", "1", "2"]


@every_dissector
def test_refused_tag_names_both_clusters(sharkd, tmp_path):
    script = ScriptedCapture()
    script.send(0, "bob", "carol", Syn(cluster_id="other", digest=script.digest()))
    script.syn(0.1, "alice", "bob")
    script.send(0.1, "bob", "alice", BadCluster())
    assert tags_by_frame(sharkd.info(script.write(tmp_path))) == {
        3: "[Refused: alice, cluster c, by bob of cluster other]"
    }


# --- seeds that haven't started yet ---


@every_dissector
def test_seed_that_starts_late_gets_a_note_and_one_that_never_starts_a_warning(sharkd, tmp_path):
    script = ScriptedCapture(known=["alice"])
    script.syn(0, "alice", "bob", "carol")
    script.exchange(2, "alice", "bob")
    capture = script.write(tmp_path)

    assert tags_by_frame(sharkd.info(capture)) == {1: "[Not yet seen: bob]", 2: "[No response: 10.0.0.3:7280]"}
    assert sharkd.column(capture, "chitchat.finding.severity")[:2] == ["Note", "Warning"]


@every_dissector
@pytest.mark.parametrize(
    ("initiator", "responder"),
    [
        pytest.param("alice", "bob", id="bob answers"),
        pytest.param("bob", "alice", id="bob asks"),
        pytest.param("carol", "alice", id="carol lists bob"),
    ],
)
@pytest.mark.parametrize(("start_time", "tag"), [(29, "[Not yet seen: bob]"), (31, "[No response: bob]")])
def test_seed_may_take_30_seconds_to_start_before_it_gets_a_warning(
    sharkd, initiator, responder, start_time, tag, tmp_path
):
    script = ScriptedCapture(known=["alice"])
    script.syn(0, "alice", "bob")
    script.syn(start_time - 2, "alice", "bob")
    script.heartbeats["bob"] = 1  # from now on, the digests list bob
    script.exchange(start_time, initiator, responder)
    script.exchange(100, "alice", "bob")
    assert tags_by_frame(sharkd.info(script.write(tmp_path))) == {1: tag, 2: tag}
