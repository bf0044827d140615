# SPDX-License-Identifier: GPL-2.0-or-later
"""What other messages tell about a message: its request and response, that it has none, and restarts."""

from __future__ import annotations

import subprocess
from collections import Counter
from pathlib import Path

import pytest

from scapy_chitchat import Chitchat, ChitchatSyn, ChitchatSynAck, NodeDigest
from tests.support import PCAPS
from tests.support.captures import FIVE_NODES_PCAP
from tests.support.dissecting import field_values, info_column, syn_with_heartbeats, write_addressed_messages
from tests.support.response_links import drop_tenth_of_frames, first_duplicates, response_links, score_links
from tests.support.tsharks import Tshark, every_dissector

METASTORE_KILLED = PCAPS / "quickwit-metastore-killed.pcap.gz"
A, B = "9.9.9.1", "9.9.9.2"


def frames(tshark: Tshark, capture: Path, condition: str, *options: str) -> list[int]:
    return [int(each) for each in tshark.run(capture, *options, "-Y", condition, "-Tfields", "-eframe.number").split()]


@every_dissector
def test_response_time_is_measured_from_the_syn_that_was_answered(tshark: Tshark, tmp_path: Path) -> None:
    first, second = syn_with_heartbeats(a=1, b=1), syn_with_heartbeats(a=2, b=1)
    sent = [(A, B, first), (A, B, second), (B, A, Chitchat() / ChitchatSynAck(digest=first.digest))]
    capture = write_addressed_messages(tmp_path / "slow.pcap", sent, (0, 1000, 2345))
    assert field_values(tshark, capture, "chitchat.response_to", "chitchat.response_time")[2] == ("1", "2.345000000")


@pytest.mark.long
@every_dissector
def test_links_are_rarely_wrong_or_missing_when_a_tenth_of_the_frames_are_lost(tshark: Tshark, tmp_path: Path) -> None:
    counts = Counter[str]()
    for capture in (METASTORE_KILLED, FIVE_NODES_PCAP):
        whole = response_links(tshark, capture)
        assert sorted(whole) == frames(tshark, capture, 'chitchat.type != "Syn" && !icmp')
        for seed in range(3):
            kept = drop_tenth_of_frames(capture, lossy := tmp_path / f"{seed}-{capture.stem}.pcap", seed)
            counts += score_links(whole, response_links(tshark, lossy), kept, first_duplicates(capture))
    assert counts["wrong"] <= counts["links"] / 500
    assert counts["right"] >= 0.9 * counts["possible"] > 3000


@pytest.mark.long
@every_dissector
def test_first_pass_reports_only_the_dead_node_as_silent(tshark: Tshark, tmp_path: Path) -> None:
    """A live window draws a row when the capture ends somewhere behind it; a filter sees only the first pass."""
    dead = frames(tshark, METASTORE_KILLED, "chitchat.no_response", "-2")
    assert len(dead) == 22
    assert not frames(tshark, METASTORE_KILLED, "chitchat.no_response")
    silent = frames(tshark, METASTORE_KILLED, "chitchat.destination_silent")
    assert set(dead[4:]) <= set(silent) <= set(dead)
    for last in (*range(400, 404), dead[-1]):
        subprocess.run(
            ["editcap", "-r", METASTORE_KILLED, start := tmp_path / f"{last}.pcapng", f"1-{last}"], check=True
        )
        accused = frames(tshark, start, "chitchat.no_response || chitchat.destination_silent", "-2")
        assert accused == [frame for frame in dead if frame <= last]


def entries(*nodes: str) -> list[NodeDigest]:
    """Entries for words such as b2: the generation 2 of the node b."""
    return [NodeDigest(node_id=each[0], generation_id=int(each[1]), ip=f"9.9.9.{ord(each[0]) - 96}") for each in nodes]


@every_dissector
def test_restart_tag_marks_the_first_message_with_a_new_generation_of_a_known_node(
    tshark: Tshark, tmp_path: Path
) -> None:
    sent = [
        (A, "prod", "a5 b5 b6", ""),  # it restarted before the capture
        (A, "prod", "a5 b4 b5 b6 c1", ""),  # an earlier generation, and a new node
        (B, "prod", "b7", "b"),
        (A, "prod", "a5 b6 b7", ""),
        (A, "prod", "a5 b7 c2", "c"),
        ("9.9.9.3", "test", "c9", ""),  # a namesake in another cluster
        (B, "prod", "b1", "b"),  # its clock was set back
    ]
    messages = [
        (source, "9.9.9.9", Chitchat() / ChitchatSyn(cluster_id=cluster, digest=entries(*digest.split())))
        for source, cluster, digest, _ in sent
    ]
    capture = write_addressed_messages(tmp_path / "restarts.pcap", messages, range(len(sent)))
    for options in ((), ("-2",)):
        rows = field_values(tshark, capture, info_column(tshark), "chitchat.restart", options=options)
        assert [(info.partition("Syn")[0], bool(restart)) for info, restart in rows] == [
            (name and f"[Restart: {name}] ", bool(name)) for *_, name in sent
        ]
