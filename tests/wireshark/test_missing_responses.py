# SPDX-License-Identifier: GPL-2.0-or-later
"""What becomes of requests when a node freezes or dies, a link breaks, or a host translates addresses."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from scapy.layers.inet import ICMP, IP
from scapy.packet import Raw

from scapy_chitchat import encode
from scapy_chitchat.records.classes import Ack, BadCluster, KeyValueOp, NodeDigest, NodeOp, Syn, SynAck
from tests.support.capture_files import write_datagrams
from tests.support.dissecting import NODE_IPS, ScriptedCapture, field_values, info_tags, parse_tables, statistics_rows
from tests.support.tsharks import both_dissectors, every_tshark

PASSES = ((), ("-2",))


def frozen(folder: Path) -> Path:
    story, waiting = ScriptedCapture(), []
    story.exchange(0, "alice", "carol")
    for second in range(1, 6):
        story.syn(second, "alice", "carol")
        waiting.append(story.heartbeats["alice"])
    for place, heartbeat in enumerate(waiting):
        story.answer(5.5 + place / 100, "carol", "alice", alice=heartbeat)
    story.exchange(6, "alice", "carol")
    return story.write(folder)


@both_dissectors
def test_first_pass_tags_a_paused_node_as_silent_and_then_its_responses_as_late(tshark, tmp_path):
    one, two = (info_tags(tshark, frozen(tmp_path), *passes) for passes in PASSES)
    late = [f"[Late response: carol, {seconds} s]" for seconds in (4.5, 3.5, 2.5, 1.5)]
    assert [*one.values()] == ["[Destination silent: carol]"] * 3 + late
    assert [*two.values()] == [*late, *late]


@every_tshark
def test_statistics_count_late_responses_under_the_slow_node(tshark, tmp_path):
    rows = statistics_rows(tshark, frozen(tmp_path), "findings")
    assert [(row["Node"], row["Count"]) for row in rows] == [("carol", "8")]
    requests, _ = parse_tables(tshark.run(frozen(tmp_path), "-q", "-z", "chitchat,answers"))
    assert [requests[0][name] for name in ("Request", "Answered", "Late")] == ["Syn to carol", "3", "4"]


@both_dissectors
def test_syns_over_a_broken_link_are_tagged_although_the_node_answers_others(tshark, tmp_path):
    story = ScriptedCapture()
    for second in range(5):
        story.exchange(second, "alice", "carol")
        story.syn(second + 0.5, "bob", "carol")
    one, two = (info_tags(tshark, story.write(tmp_path), *passes) for passes in PASSES)
    assert one == dict.fromkeys((12, 16, 20), "[Destination silent: carol]")
    assert two == dict.fromkeys((4, 8, 12, 16, 20), "[No response: carol]")


@both_dissectors
def test_third_syn_ack_without_an_ack_is_tagged_although_the_node_answers_syns(tshark, tmp_path):
    story = ScriptedCapture()
    for second in range(3):
        story.exchange(second, "alice", "carol")
        story.exchange(second + 0.5, "carol", "alice")
        story.frames.pop()  # the Ack
    assert info_tags(tshark, story.write(tmp_path)) == {15: "[Destination silent: carol]"}


@both_dissectors
def test_message_with_an_invalid_header_still_names_both_nodes(tshark, tmp_path):
    story = ScriptedCapture()
    story.exchange(0, "alice", "carol")
    story.frames[-1].load = bytes.fromhex("53b00900")
    ends = field_values(tshark, story.write(tmp_path), "chitchat.malformed", "chitchat.src", "chitchat.dst")
    assert ends[-1] == ("bad-version", "alice", "carol")


@both_dissectors
def test_new_generation_is_not_blamed_for_the_silence_of_the_old_one(tshark, tmp_path):
    story = ScriptedCapture()
    for second in range(3):
        story.syn(second, "bob", "carol")
    story.generations["carol"] = 2
    story.exchange(4, "carol", "alice")
    story.exchange(5, "bob", "carol")
    marks = info_tags(tshark, story.write(tmp_path), "-2")
    assert [*marks.values()] == ["[No response: carol]"] * 3 + ["[Restart: carol]"]
    assert info_tags(tshark, story.write(tmp_path)) == {3: "[Destination silent: carol]", 4: "[Restart: carol]"}


@both_dissectors
def test_low_heartbeat_after_a_restart_is_not_mistaken_for_a_repeated_syn(tshark, tmp_path):
    story = ScriptedCapture()
    story.exchange(0, "alice", "bob")
    story.generations["alice"], story.heartbeats["alice"] = 2, 0
    story.syn(0.5, "alice", "bob")
    story.exchange(2, "alice", "carol")
    assert info_tags(tshark, story.write(tmp_path), "-2") == {4: "[Restart: alice] [No response: bob]"}


@both_dissectors
def test_syn_to_the_previous_address_of_a_node_is_tagged_old_generation(tshark, tmp_path):
    story = ScriptedCapture()
    syn = story.syn(0, "alice", "carol")
    moved = NodeDigest("carol", 2, "10.0.0.9:7280", 1, 0, 0)
    story.send(2, "alice", "carol", Syn(cluster_id="c", digest=[*syn.digest, moved]))
    story.exchange(4, "alice", "bob")
    marks = info_tags(tshark, story.write(tmp_path), "-2")
    assert marks == {1: "[No response: carol]", 2: "[Restart: carol] [No response: carol, old generation]"}


@both_dissectors
def test_two_generations_that_both_keep_sending_are_tagged_shared_node_id(tshark, tmp_path):
    story = ScriptedCapture()
    digest = [*story.digest(), NodeDigest("carol", 2, "10.0.0.9:7280", 1, 0, 0)]
    senders = ("carol", "10.0.0.9", "alice", "carol")
    for second, (source, target) in enumerate(zip(senders, ("alice", "alice", "carol", "alice"), strict=True)):
        story.send(2 * second, source, target, Syn(cluster_id="c", digest=digest))
    marks = info_tags(tshark, story.write(tmp_path), "-2")
    assert (marks[3], marks[4]) == (
        "[No response: carol]",
        "[Shared node ID: carol, also at 10.0.0.9:7280] [No response: alice]",
    )


@both_dissectors
def test_refused_tag_names_both_clusters(tshark, tmp_path):
    story = ScriptedCapture()
    story.send(0, "bob", "carol", Syn(cluster_id="other", digest=story.digest()))
    story.syn(0.1, "alice", "bob")
    story.send(0.1, "bob", "alice", BadCluster())
    assert info_tags(tshark, story.write(tmp_path)) == {3: "[Refused: alice, cluster c, by bob of cluster other]"}


@both_dissectors
def test_string_with_a_nul_byte_is_marked_as_continuing(tshark, tmp_path):
    delta = (NodeOp("a", 1, "10.0.0.1:7280", 0, 0), KeyValueOp("k", "v\0w", 1, "Set"))
    shown = tshark.run(write_datagrams(tmp_path / "nul.pcap", [encode(Ack(delta=delta))]), "-V")
    assert re.findall(r"(\w+): \w \[continues after a NUL byte\]", shown) == ["Value"]


@both_dissectors
def test_seed_that_starts_late_gets_a_note_and_one_that_never_starts_a_warning(tshark, tmp_path):
    story = ScriptedCapture(known=["alice"])
    story.syn(0, "alice", "bob", "carol")
    story.exchange(2, "alice", "bob")
    capture = story.write(tmp_path)
    assert info_tags(tshark, capture, "-2") == {1: "[Not yet seen: bob]", 2: "[No response: 10.0.0.3:7280]"}
    assert field_values(tshark, capture, "chitchat.finding.severity", options=["-2"])[:2] == [("Note",), ("Warning",)]


@both_dissectors
@pytest.mark.parametrize("ends", [("alice", "bob"), ("bob", "alice"), ("carol", "alice")])
@pytest.mark.parametrize(("seconds", "flag"), [(29, "[Not yet seen: bob]"), (31, "[No response: bob]")])
def test_seed_may_take_30_seconds_to_start_before_it_gets_a_warning(tshark, tmp_path, ends, seconds, flag):
    story = ScriptedCapture(known=["alice"])
    story.syn(0, "alice", "bob")
    story.syn(seconds - 2, "alice", "bob")
    story.heartbeats["bob"] = 1
    story.exchange(seconds, *ends)
    story.exchange(100, "alice", "bob")
    assert info_tags(tshark, story.write(tmp_path), "-2") == {1: flag, 2: flag}


@both_dissectors
def test_findings_do_not_appear_in_the_protocol_hierarchy(tshark, tmp_path):
    assert re.findall(r"(chitchat\S*) +frames:(\d+)", tshark.run(frozen(tmp_path), "-qz", "io,phs")) == [
        ("chitchat", "21")
    ]


@both_dissectors
@pytest.mark.parametrize("answered_port", [7280, 40000])
def test_nat_copy_of_an_unanswered_syn_is_only_tagged_as_a_copy(tshark, tmp_path, answered_port):
    story = ScriptedCapture()
    for second in range(4):
        syn = story.syn(second, "alice", "bob", "carol")
        for target in ("bob", "carol"):
            story.send(second + 0.0001, "alice", target, syn, source_port=40000)
        story.answer(second + 0.001, "bob", "alice", port=answered_port)
    capture = story.write(tmp_path)
    one, two = (info_tags(tshark, capture, *passes) for passes in PASSES)
    copies = {first + place + 2: f"[Copy of {first + place}]" for first in (1, 7, 13, 19) for place in (0, 1)}
    assert one == copies | dict.fromkeys((14, 20), "[Destination silent: carol]")
    assert two == copies | dict.fromkeys((2, 8, 14, 20), "[No response: carol]")
    assert field_values(tshark, capture, "chitchat.copy_of")[:4] == [("",), ("",), ("1",), ("2",)]


@both_dissectors
def test_message_quoted_in_an_icmp_error_gets_no_finding(tshark, tmp_path):
    story = ScriptedCapture()
    story.syn(0, "alice", "carol")
    error = IP(src=NODE_IPS["carol"], dst=NODE_IPS["alice"]) / ICMP(type=3, code=3) / Raw(bytes(story.frames[0])[:90])
    error.time = story.frames[0].time + 0.001
    story.frames.append(error)
    assert field_values(tshark, story.write(tmp_path), "chitchat.type", "chitchat.finding") == [("0", "")] * 2


@every_tshark
def test_findings_table_lists_a_restart_under_the_node_that_restarted(tshark, tmp_path):
    story = ScriptedCapture()
    story.exchange(0, "alice", "bob")
    story.generations["carol"] = 2
    story.exchange(1, "alice", "bob")
    assert [row["Node"] for row in statistics_rows(tshark, story.write(tmp_path), "findings")] == ["carol"]


@both_dissectors
def test_digest_marks_the_older_generation_of_a_node(tshark, tmp_path):
    digest = [NodeDigest("a", generation, "10.0.0.1:7280", generation, 0, 0) for generation in (1, 2)]
    shown = tshark.run(write_datagrams(tmp_path / "old.pcap", [encode(Syn(digest=digest))]), "-V")
    assert "Digest (1 node in 2 generations)" in shown
    assert re.findall(r"heartbeat (\d), max version 0(.*)", shown) == [
        ("1", " [not its highest generation]"),
        ("2", ""),
    ]


def keys(count: int) -> bytes:
    changes = (KeyValueOp(f"k{version}", "", version, "Set") for version in range(1, count + 1))
    return encode(Ack(delta=(NodeOp("a", 1, "10.0.0.1:7280", 0, 0), *changes)))


@both_dissectors
@pytest.mark.long
def test_message_beyond_tree_items_is_tagged_not_all_shown(tshark, tmp_path):
    capture = write_datagrams(tmp_path / "keys.pcap", [keys(50), keys(200), keys(400)])
    low = ("-o", "chitchat.tree_items:1000")
    for passes in PASSES:
        assert info_tags(tshark, capture, *low, *passes) == {2: "[Not all shown]", 3: "[Not all shown]"}
        assert tshark.run(capture, *low, *passes, "-Y", "chitchat.tree_limit").count("[Not all shown]") == 2
    assert tshark.run(capture, *low, "-Y", 'chitchat.key_value_op.key == "k200"').count("\n") == 2
    assert "Key: k200" not in tshark.run(capture, *low, "-V")
    assert not info_tags(tshark, capture)


@pytest.mark.long
@both_dissectors
def test_default_tree_items_shows_as_many_keys_as_a_real_node_sends(tshark, tmp_path):
    capture = write_datagrams(tmp_path / "keys.pcap", [keys(21_831)])
    assert field_values(tshark, capture, "chitchat.key_value_op.key")[0][0].endswith(",k21831")


def takeover(folder):
    """Bob leaves three Syns unanswered, a stranger at his address refuses one, and then dave answers there."""
    story = ScriptedCapture(known=["alice", "bob"])
    story.exchange(0, "alice", "bob")
    for second in range(1, 6):
        syn = story.syn(second, "alice", "bob")
    story.send(4.001, "bob", "alice", BadCluster())
    story.send(5.001, "bob", "alice", SynAck(digest=[*syn.digest, NodeDigest("dave", 1, "10.0.0.2:7280", 1, 0, 0)]))
    return story.write(folder)


@pytest.mark.long
@both_dissectors
def test_address_has_no_name_between_two_owners(tshark, tmp_path):
    capture = takeover(tmp_path)
    asked = field_values(tshark, capture, "chitchat.dst_node", options=("-2", "-Y", "chitchat.type == 0"))
    assert [name for (name,) in asked] == ["bob"] * 4 + ["", "dave"]
    assert info_tags(tshark, capture, "-2")[8] == "[Refused: alice, cluster c, by 10.0.0.2:7280]"


@pytest.mark.long
@every_tshark
def test_statistics_count_each_frame_under_the_owner_at_the_time(tshark, tmp_path):
    capture = takeover(tmp_path)
    requests, _ = parse_tables(tshark.run(capture, "-q", "-z", "chitchat,answers"))
    counts = {row["Request"]: (row["Sent"], row["Unanswered"]) for row in requests if row["Source"] == "alice"}
    assert counts == {"Syn to bob": ("4", "3"), "Syn to 10.0.0.2:7280": ("1", "0"), "Syn to dave": ("1", "0")}
    assert {row["Node"]: row["Count"] for row in statistics_rows(tshark, capture, "findings")} == {
        "alice": "1",
        "bob": "3",
    }
    assert {row["Source"] for row in statistics_rows(tshark, capture, "messages")} == {
        "alice",
        "bob",
        "10.0.0.2:7280",
        "dave",
    }
