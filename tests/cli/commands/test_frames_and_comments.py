# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``--frame`` in ``read`` and ``replay``, and how ``read`` shows a frame's comment."""

import json

import pytest
from scapy.layers.inet import IP, UDP, fragment
from scapy.utils import wrpcapng

from scapy_chitchat import Chitchat, ChitchatSyn, read_messages
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import json_output_of, output_of, run

COMMENT = 'é "x"\x1b[31m\nmore'


def frames_in(*arguments):
    return list(map(int, output_of("read", "--fields", "frame", *arguments).split()))


@pytest.fixture
def commented(tmp_path):
    """Frames 1 and 2 have the same bytes, and 3 to 5 are fragments. Frames 1 and 3 have a comment."""
    small, large = (
        IP(src="127.0.0.1", dst="127.0.0.1") / UDP(sport=7281, dport=7280) / Chitchat() / ChitchatSyn(cluster_id=name)
        for name in ("demo", "x" * 250)
    )
    packets = [small, small.copy(), *fragment(large, 104)]
    packets[0].comment, packets[2].comment = COMMENT.encode(), b"large"
    wrpcapng(str(tmp_path / "commented.pcapng"), packets)
    return tmp_path / "commented.pcapng"


@pytest.mark.parametrize("jobs", ["1", "2"])
def test_frame_takes_numbers_and_ranges(jobs):
    assert frames_in("--jobs", jobs, "--frame", "9,3-5", "--frame", "4", THREE_NODES_PCAP) == [3, 4, 5, 9]
    assert frames_in("--jobs", jobs, "--frame", f"563-{10**17}", THREE_NODES_PCAP) == [563, 564]


@pytest.mark.parametrize("command", ["read", "replay"])
def test_fragmented_message_is_saved_whole(command, commented, tmp_path):
    run(command, "--frame", "5", "-w", tmp_path / "one", commented)
    (saved,) = read_messages(tmp_path / "one")
    assert (saved.message.cluster_id, saved.comment) == ("x" * 250, "large")


@pytest.mark.parametrize("command", ["read", "replay"])
def test_sender_is_still_known_from_the_other_frames(command, tmp_path):
    sender = next(read_messages(THREE_NODES_PCAP)).message.digest[0].node_id
    ack = frames_in("--type", "Ack", "--from", sender, THREE_NODES_PCAP)[-1]
    run(command, "--frame", str(ack), "--from", sender, "-w", tmp_path / "one", THREE_NODES_PCAP)
    assert [saved.message.type for saved in read_messages(tmp_path / "one")] == ["Ack"]


@pytest.mark.parametrize("command", ["read", "replay"])
@pytest.mark.parametrize("value", ["", "0", "5-3", "x", "3-", "1,,2", "٣"])
def test_invalid_frame_is_refused(command, value, tmp_path):
    result = run(command, "--frame", value, "-w", tmp_path / "one", THREE_NODES_PCAP)
    assert "is not a frame number" in result.stderr
    assert result.returncode == 2


@pytest.mark.parametrize("command", ["read", "replay"])
def test_frame_is_refused_for_several_captures(command, commented, tmp_path):
    result = run(command, "--frame", "1", "-w", tmp_path / "one", THREE_NODES_PCAP, commented)
    assert "use --frame with only one" in result.stderr
    assert result.returncode == 2


def test_frame_without_a_message_gets_a_hint(commented):
    assert "--frame 3: the messages are in frames 1 to 5" in run("read", "--frame", "3", commented).stderr


@pytest.mark.parametrize("jobs", ["1", "2"])
@pytest.mark.parametrize("options", [[], ["-tt"], ["-e"], ["--fields", "frame,comment"]])
def test_comment_is_text_on_its_messages_line(commented, jobs, options):
    first, second, third = output_of("read", "--jobs", jobs, *options, commented).splitlines()
    assert "more" in first
    assert first.replace("\t", " ").isprintable()
    assert "more" not in second
    assert third.endswith("large")


def test_json_has_the_comment_and_equals_as_json(commented):
    rows = json_output_of("read", "--json", commented)
    assert [row.get("comment") for row in rows] == [COMMENT, None, "large"]
    messages = list(read_messages(commented))
    assert [json.loads(message.as_json()) for message in messages] == rows
    assert not any(message.datagram.frames for message in messages)
