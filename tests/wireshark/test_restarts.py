# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the tags that the dissector shows when a node restarts with a new generation ID."""

from scapy_chitchat import Chitchat, ChitchatSyn, NodeDigest
from scapy_chitchat.records.classes import Syn
from tests.support.dissecting import (
    ScriptedCapture,
    digest_entry,
    info_tags,
    ip_of,
    statistics_rows,
    tags_by_frame,
    write_addressed_messages,
)
from tests.support.tsharks import both_dissectors, every_dissector, every_tshark

NEW_IP = "10.0.0.9"


def syn_from(sender, digest, cluster_id="prod"):
    """Return an addressed Syn. In its digest, "b2" stands for generation 2 of the node b."""
    entries = [NodeDigest(node_id=node, generation_id=int(number), ip=ip_of(node)) for node, number in digest.split()]
    return ip_of(sender), "9.9.9.9", Chitchat() / ChitchatSyn(cluster_id=cluster_id, digest=entries)


@every_dissector
def test_restart_tag_marks_the_first_message_with_a_new_generation_of_a_known_node(tshark, sharkd, tmp_path):
    sent = [
        syn_from("a", "a5 b5 b6"),  # b restarted before the capture began
        syn_from("a", "a5 b4 b5 b6 c1"),  # an older generation of b, and a new node
        syn_from("b", "b7"),
        syn_from("a", "a5 b6 b7"),  # nothing new
        syn_from("a", "a5 b7 c2"),
        syn_from("c", "c9", cluster_id="test"),  # a node with the same ID in another cluster
        syn_from("b", "b1"),  # b restarts after its clock was set back
    ]
    capture = write_addressed_messages(tmp_path / "restarts.pcap", sent, at=range(len(sent)))
    expected = {3: "[Restart: b]", 5: "[Restart: c]", 7: "[Restart: b]"}

    assert info_tags(tshark, capture) == expected
    assert tags_by_frame(sharkd.info(capture)) == expected
    experts = sharkd.column(capture, "chitchat.restart")
    assert [frame for frame, is_present in enumerate(experts, 1) if is_present] == [3, 5, 7]


@every_tshark
def test_findings_table_lists_a_restart_under_the_node_that_restarted(tshark, tmp_path):
    script = ScriptedCapture()
    script.exchange(0, "alice", "bob")
    script.generations["carol"] = 2
    script.exchange(1, "alice", "bob")
    assert [row["Node"] for row in statistics_rows(tshark, script.write(tmp_path), "findings")] == ["carol"]


@both_dissectors
def test_new_generation_is_not_blamed_for_the_silence_of_the_old_one(tshark, sharkd, tmp_path):
    script = ScriptedCapture()
    for second in range(3):
        script.syn(second, "bob", "carol")
    script.generations["carol"] = 2
    script.exchange(4, "carol", "alice")
    script.exchange(5, "bob", "carol")
    capture = script.write(tmp_path)

    first_pass, second_pass = info_tags(tshark, capture), tags_by_frame(sharkd.info(capture))

    assert first_pass == {3: "[Destination silent: carol]", 4: "[Restart: carol]"}
    assert second_pass == {**dict.fromkeys([1, 2, 3], "[No response: carol]"), 4: "[Restart: carol]"}


@every_dissector
def test_low_heartbeat_after_a_restart_is_not_mistaken_for_a_repeated_syn(sharkd, tmp_path):
    script = ScriptedCapture()
    script.exchange(0, "alice", "bob")
    script.generations["alice"] = 2
    script.heartbeats["alice"] = 0
    script.syn(0.5, "alice", "bob")
    script.exchange(2, "alice", "carol")
    assert tags_by_frame(sharkd.info(script.write(tmp_path))) == {4: "[Restart: alice] [No response: bob]"}


@every_dissector
def test_syn_to_the_previous_address_of_a_node_is_tagged_old_generation(sharkd, tmp_path):
    script = ScriptedCapture()
    first_syn = script.syn(0, "alice", "carol")
    digest = [*first_syn.digest, digest_entry("carol", NEW_IP, generation=2)]
    script.send(2, "alice", "carol", Syn(cluster_id="c", digest=digest))
    script.exchange(4, "alice", "bob")
    assert tags_by_frame(sharkd.info(script.write(tmp_path))) == {
        1: "[No response: carol]",
        2: "[Restart: carol] [No response: carol, old generation]",
    }


@every_dissector
def test_two_generations_that_both_keep_sending_are_tagged_shared_node_id(sharkd, tmp_path):
    script = ScriptedCapture()
    syn = Syn(cluster_id="c", digest=[*script.digest(), digest_entry("carol", NEW_IP, generation=2)])
    script.send(0, "carol", "alice", syn)
    script.send(2, NEW_IP, "alice", syn)
    script.send(4, "alice", "carol", syn)
    script.send(6, "carol", "alice", syn)

    tags = tags_by_frame(sharkd.info(script.write(tmp_path)))

    assert tags[3] == "[No response: carol]"  # without "old generation", because that one is still running
    assert tags[4] == f"[Shared node ID: carol, also at {NEW_IP}:7280] [No response: alice]"
