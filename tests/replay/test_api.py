# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for how ``replay_captures`` checks its arguments, and how it reports captures that it can't read."""

import pytest

from scapy_chitchat import CaptureError, replay_captures
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.replay import Choice, Rewriting
from tests.support.replaying import THREE_NODES_CLUSTER_ID, member_syn, mock_node

UNSUPPORTED_LINK_TYPE = 281

INVALID_ARGUMENTS = {
    "captures": [[], 5, [None], b"a.pcap"],
    "to": [("127.0.0.1", 7280), "", "127.0.0.1:x"],
    "cluster_id": [5, "c" * 70_000],
    "allow_remote": ["no"],
    "speed": [0, "2", float("nan")],
    "rate": [-1],
    "max_gap": [-1],
    "loop": [-1, 1.5],
    "seconds": ["1m"],
    "ports": [7280, [0], "7280"],
    "unwrap": ["module:function"],
    "skip_bytes": [-1],
    "choice": ["Syn", Choice(types=frozenset({"syn"}))],
    "rewriting": [{}, Rewriting(version=9), Rewriting(nodes={"a": 1}), Rewriting(addresses={"a": "b"})],
}


@pytest.fixture
def nothing_may_be_sent(monkeypatch):
    monkeypatch.setattr(
        "scapy_chitchat.replay.api.replay_to_node", lambda *_, **__: pytest.fail("the replay has started")
    )


@pytest.mark.usefixtures("nothing_may_be_sent")
@pytest.mark.parametrize("name", INVALID_ARGUMENTS)
def test_invalid_argument_raises_an_error_that_names_it(short_capture, udp_receiver, name):
    valid_arguments = {"captures": short_capture, "to": udp_receiver.endpoint}
    for value in INVALID_ARGUMENTS[name]:
        with pytest.raises((TypeError, ValueError), match=rf"\b{name}\b"):
            replay_captures(**valid_arguments | {name: value})


@pytest.mark.usefixtures("nothing_may_be_sent")
def test_missing_capture_raises_before_anything_is_sent(short_capture, udp_receiver):
    with pytest.raises(CaptureError, match=r"missing\.pcap"):
        replay_captures([short_capture, "missing.pcap"], udp_receiver.endpoint)


@pytest.mark.parametrize("name", ["speed", "max_gap"])
@pytest.mark.parametrize("other", [{"rate": 5}, {"asap": True}], ids=["rate", "asap"])
def test_speed_and_max_gap_conflict_with_rate_and_asap(replay, name, other):
    with pytest.raises(ValueError, match=name):
        replay(member_syn(), **{name: 2}, **other)


def test_speed_and_max_gap_can_be_combined(replay):
    assert replay(member_syn(), speed=2, max_gap=2).verified


def test_choice_may_list_every_message_type(replay):
    every_type = frozenset({"Syn", "SynAck", "Ack", "BadCluster", "refused"})
    assert replay(member_syn(), choice=Choice(types=every_type)).tally.sent == {"Syn": 1}


@pytest.mark.usefixtures("as_if_piped")
@pytest.mark.parametrize(
    "rewriting",
    [Rewriting(new_generation=True), Rewriting(heartbeat_offset=1), Rewriting(fill_gaps=True)],
    ids=["new_generation", "heartbeat_offset", "fill_gaps"],
)
def test_looping_a_pipe_raises_if_each_pass_differs(replay, rewriting):
    with pytest.raises(ValueError, match="cannot be pipes"):
        replay(member_syn(), loop=2, rewriting=rewriting)


def test_truncated_capture_is_replayed_up_to_the_cut_and_fails(short_capture, tmp_path):
    truncated = tmp_path / "truncated.pcapng"  # 29 of the 30 messages are complete
    truncated.write_bytes(short_capture.read_bytes()[:-5])
    with mock_node(THREE_NODES_CLUSTER_ID) as (address, _):
        result = replay_captures(truncated, address, asap=True, verify=False, fill_gaps=True)
    (failure,) = result.failures
    assert "cut off" in failure
    assert result.tally.sent.total() == 29


def test_capture_without_readable_frames_gives_one_failure(tmp_path, udp_receiver):
    with CaptureWriter(tmp_path / "in.pcapng", UNSUPPORTED_LINK_TYPE) as writer:
        writer.write(bytes(60), nanoseconds=0)
    (failure,) = replay_captures(tmp_path / "in.pcapng", udp_receiver.endpoint).failures
    assert "no readable frames" in failure
