# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests response times and links, mostly on recorded captures. test_pairing.py has a small story for each rule."""

import re
from collections import Counter

import pytest

from scapy_chitchat import Chitchat, ChitchatSynAck, read_messages
from tests.support import PCAPS
from tests.support.captures import FIVE_NODES_PCAP, THREE_NODES_PCAP
from tests.support.dissecting import (
    field_values,
    ip_of,
    matching_frames,
    syn_with_heartbeats,
    write_addressed_messages,
    write_excerpt,
)
from tests.support.response_links import drop_tenth_of_frames, first_duplicates, score_links
from tests.support.tsharks import every_dissector

METASTORE_KILLED = PCAPS / "quickwit-metastore-killed.pcap.gz"


def links(sharkd, capture):
    """Return the frame number of each response's request."""
    requests = sharkd.column(capture, "chitchat.response_to")
    return {frame: int(request) for frame, request in enumerate(requests, 1) if request}


def frames_with(sharkd, capture, *fields):
    return [frame for frame, values in enumerate(sharkd.columns(capture, *fields), 1) if any(values)]


@every_dissector
def test_response_time_is_measured_from_the_syn_that_was_answered(sharkd, tmp_path):
    a, b = ip_of("a"), ip_of("b")
    first_syn, second_syn = syn_with_heartbeats(a=1, b=1), syn_with_heartbeats(a=2, b=1)
    sent = [(a, b, first_syn), (a, b, second_syn), (b, a, Chitchat() / ChitchatSynAck(digest=first_syn.digest))]
    capture = write_addressed_messages(tmp_path / "slow.pcap", sent, at=(0, 1000, 2345))
    assert sharkd.columns(capture, "chitchat.response_to", "chitchat.response_time")[2] == ("1", "2.345000000")


@every_dissector
@pytest.mark.parametrize(
    "capture", [METASTORE_KILLED, pytest.param(FIVE_NODES_PCAP, marks=pytest.mark.long)], ids=lambda path: path.name
)
def test_every_response_in_a_complete_capture_is_linked(sharkd, capture):
    responses = [message.frame for message in read_messages(capture) if message.message.type != "Syn"]
    assert list(links(sharkd, capture)) == responses


@pytest.mark.long
@every_dissector
def test_links_are_rarely_wrong_or_missing_when_a_tenth_of_the_frames_are_lost(sharkd, tmp_path):
    score = Counter()
    lossy = tmp_path / "lossy.pcap"
    for capture in (METASTORE_KILLED, FIVE_NODES_PCAP):
        true_links, duplicates = links(sharkd, capture), first_duplicates(capture)
        for seed in range(3):
            kept_frames = drop_tenth_of_frames(capture, lossy, seed)
            score += score_links(true_links, links(sharkd, lossy), kept_frames, duplicates)

    assert score["possible"] > 3400
    assert score["wrong"] <= score["links"] / 500
    assert score["right"] >= 0.9 * score["possible"]


@pytest.fixture
def syns_to_dead_node(sharkd):
    frames = frames_with(sharkd, METASTORE_KILLED, "chitchat.no_response")
    assert len(frames) == 22
    return frames


@pytest.mark.long
@every_dissector
def test_first_pass_reports_only_the_dead_node_as_silent(tshark, syns_to_dead_node):
    assert matching_frames(tshark, METASTORE_KILLED, "chitchat.no_response") == []
    silent = matching_frames(tshark, METASTORE_KILLED, "chitchat.destination_silent")
    # It takes a few unanswered requests before a node counts as silent.
    assert set(syns_to_dead_node[4:]) <= set(silent) <= set(syns_to_dead_node)


@pytest.mark.long
@every_dissector
def test_capture_that_ends_mid_handshake_blames_only_the_dead_node(sharkd, syns_to_dead_node, tmp_path):
    """This is what Wireshark shows during a live capture. Four frames in a row cover every stage of a handshake."""
    for last_frame in (400, 401, 402, 403, syns_to_dead_node[-1]):
        capture = write_excerpt(tmp_path / "start.pcapng", METASTORE_KILLED, f"1-{last_frame}")
        blamed = frames_with(sharkd, capture, "chitchat.no_response", "chitchat.destination_silent")
        assert blamed == [frame for frame in syns_to_dead_node if frame <= last_frame]


@every_dissector
def test_time_is_a_hidden_alias_of_the_response_time(tshark):
    times = field_values(tshark, THREE_NODES_PCAP, "chitchat.time", options=("-c", "20"))
    assert times == field_values(tshark, THREE_NODES_PCAP, "chitchat.response_time", options=("-c", "20"))
    assert any(time for (time,) in times)
    assert not re.search(r"^ +\[?Time: ", tshark.run(THREE_NODES_PCAP, "-c", "20", "-O", "chitchat"), re.MULTILINE)
