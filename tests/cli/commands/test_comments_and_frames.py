# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that the commands show all of a frame's comments, and name and select the right frames."""

import re

import pytest
from scapy.layers.inet import IP, UDP, fragment
from scapy.utils import wrpcapng

from scapy_chitchat import Chitchat, ChitchatSyn, read_messages
from scapy_chitchat.capture.generated_cases import is_mutation, place_in_case
from scapy_chitchat.capture.mutation_labels import key_in
from scapy_chitchat.capture.origins.frame_numbers import FrameNumbers
from tests.support.captures import STORY_PCAP
from tests.support.commands import json_output_of, output_of, run


def syn(*comments, cluster_id="demo", ident=1):
    packet = IP(id=ident) / UDP(sport=7281, dport=7280) / Chitchat() / ChitchatSyn(cluster_id=cluster_id)
    packet.comments = list(comments)
    return packet


def test_all_distinct_comments_are_shown_and_saved_up_to_a_zero_byte(tmp_path):
    packet = syn(b"first\0junk", b"", b"second", b"first")
    wrpcapng(str(tmp_path / "in"), packet)
    output_of("replay", "-w", tmp_path / "out", tmp_path / "in")
    comments = [
        message.comment for source in ([packet], tmp_path / "in", tmp_path / "out") for message in read_messages(source)
    ]
    assert comments == ["first\nsecond"] * 3


def test_label_and_case_are_recognized_if_a_note_follows():
    packets = [syn(b"delta[1].value = '' (key 'a') mutation=3", b"a note"), syn(b"x message=2/3", b"a note")]
    mutation, case = (message.datagram for message in read_messages(packets))
    assert (is_mutation(mutation), key_in(mutation.comment), place_in_case(case).position) == (True, "a", 2)


@pytest.mark.parametrize(("frames", "code"), [("1-2", 0), ("1-5", 1)])
def test_replay_of_a_range_fails_if_its_own_messages_are_missing_fragments(tmp_path, frames, code):
    first_fragments = [fragment(syn(cluster_id="c" * 4000, ident=ident), 1480)[0] for ident in range(3)]
    wrpcapng(str(tmp_path / "in"), [syn(), syn(), *first_fragments])
    assert run("replay", "--frame", frames, "-w", tmp_path / "out", tmp_path / "in").returncode == code


def test_frame_ranges_may_overlap_in_any_order():
    numbers = FrameNumbers(["30-31,1-20,5-6", "7,19-22"])
    assert [number for number in range(40) if number in numbers] == [*range(1, 23), 30, 31]


def test_event_about_one_message_names_that_messages_frame():
    messages = {message.frame: message.message for message in read_messages(STORY_PCAP)}
    events = json_output_of("timeline", "--json", "--kind", "unanswered,not-read,reset,gap", STORY_PCAP)
    assert {"unanswered", "reset"} <= {event["event"] for event in events}
    for event in events:
        frame = int(event["what"].removeprefix("frame "))
        assert frame < event["frame"]
        assert messages[frame].type == event["type"] if "type" in event else messages[frame].delta
    assert re.search(r"to its Syn in frame \d+$", output_of("timeline", "--all", STORY_PCAP), re.MULTILINE)


def test_timeline_only_marks_the_old_values_of_an_earlier_generation(tmp_path):
    output_of("read", "--stats", "--since", "+40", "-w", tmp_path / "late", STORY_PCAP)
    lines = output_of("timeline", "--all", "--kind", "changed", tmp_path / "late").splitlines()
    marked = [line for line in lines if "(earlier)" in line]
    assert marked
    assert all("old value" in line for line in marked)
