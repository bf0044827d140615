# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the reasons that a replay gives for failing, apart from those that verification finds."""

import errno
from collections import Counter
from dataclasses import replace
from math import inf
from unittest.mock import Mock

import pytest

from scapy_chitchat import encode, replay_captures
from scapy_chitchat.capture import CaptureSet
from scapy_chitchat.node.cluster_guard import ClusterGuard
from scapy_chitchat.records.classes import Ack, Syn
from scapy_chitchat.replay import Choice, Messages, Pace, Rewriting, Tally, ToFile, ToNode
from scapy_chitchat.replay.results import node_status, summary
from scapy_chitchat.replay.runs import Replay
from scapy_chitchat.replay.safety.held_back import NOT_ITS_CLUSTER
from tests.support.capture_files import pcap_header
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import error_of
from tests.support.replaying import member_syn, mock_node, write_messages, write_syns_at

# --- nothing was sent ---


@pytest.mark.parametrize(
    ("sender", "suggestions"),
    [("nobody", "node-0, node-1, node-2"), ("10.9.9.9", "127.0.0.1:7280, 127.0.0.2:7280, 127.0.0.3:7280")],
    ids=["node ID", "address"],
)
def test_unknown_sender_gets_suggestions_of_the_same_kind(short_capture, tmp_path, sender, suggestions):
    error = error_of("replay", "-w", tmp_path / "out.pcapng", "--from", sender, short_capture)
    assert error.endswith(f"choose from {suggestions}")


def test_unknown_node_id_gets_addresses_as_suggestions_if_no_sender_was_identified(replay):
    (failure,) = replay(Ack(), choice=Choice(sender="nobody")).failures  # an Ack doesn't show who sent it
    assert failure.endswith("choose from 127.0.0.1:7281")


@pytest.mark.parametrize("sender", ["127.0.0.1:7281", "127.0.0.1"])
def test_filter_that_matches_nothing_gives_one_failure_and_no_warning(replay, sender):
    """The sender exists, so it mustn't be blamed. Nor is it worth mentioning that the mapping wasn't used."""
    choice = Choice(types=frozenset({"Ack"}), sender=sender)
    result = replay(member_syn(), choice=choice, rewriting=Rewriting(nodes={"unused": "x"}))
    assert result.warnings == []
    (failure,) = result.failures
    assert "matches the filters" in failure


def test_time_limit_is_not_blamed_if_a_generators_packets_were_all_filtered_out(tmp_path, monkeypatch):
    messages = Messages([write_messages(tmp_path, [member_syn()])], choice=Choice(types=frozenset({"Ack"})))
    assert list(messages) == []
    monkeypatch.setattr(CaptureSet, "has_generators", True)
    messages.tally.ended_early = True
    (failure,) = summary.failures_of(messages, node=None)
    assert "matches the filters" in failure


def test_ports_that_match_nothing_are_named_in_the_failure(replay):
    (failure,) = replay(member_syn(), ports=[4000]).failures
    assert "4000" in failure


def test_empty_capture_is_not_blamed_on_the_filters(tmp_path, udp_receiver):
    (tmp_path / "empty.pcap").write_bytes(pcap_header())
    (failure,) = replay_captures(tmp_path / "empty.pcap", udp_receiver.endpoint).failures
    assert "empty.pcap" in failure
    assert "filters" not in failure


# --- sending failed ---


def test_send_error_is_a_failure_that_keeps_the_counts_so_far(replay, monkeypatch):
    blocked_by_firewall = OSError(errno.EPERM, "Operation not permitted")
    monkeypatch.setattr(ToNode, "send", Mock(side_effect=[None, None, blocked_by_firewall]))
    result = replay(*[member_syn()] * 5)
    assert (result.verified, result.tally.sent.total(), result.tally.ended_early) == (False, 2, True)
    (failure,) = result.failures
    assert "after 2 messages: Operation not permitted" in failure


@pytest.mark.parametrize(
    ("channel_class", "error_number"),
    [pytest.param(ToFile, errno.EPERM, id="writing a file"), pytest.param(ToNode, errno.EPIPE, id="printing answers")],
)
def test_output_error_is_raised_instead_of_reported_as_a_network_failure(tmp_path, channel_class, error_number):
    channel = Mock(channel_class, send=Mock(side_effect=OSError(error_number, "broken")))
    with pytest.raises(OSError, match="broken"):
        Replay(Messages([write_messages(tmp_path, [member_syn()])]), channel).play(seconds=inf)


# --- something is wrong with the node ---

NO_ANSWERS = {"answers": Counter()}
ALL_REJECTED = {"answers": Counter(BadCluster=2)}
HELD_BACK = {"skipped": Counter({NOT_ITS_CLUSTER: 1})}
UNCONFIRMED = {"cluster_id": None}
"""The guard has not heard from the node which cluster it is in."""


@pytest.fixture
def failures(monkeypatch):
    """A function that returns the failures of a replay in which a healthy node in the cluster "c" answered two Syns.

    Its arguments change fields of the tally and of the ClusterGuard. If there's a first answer to compare with, and the
    node is asked in its own cluster, it turns out to have restarted.
    """
    monkeypatch.setattr(node_status, "has_restarted", lambda _address, cluster_id, *_: cluster_id == "c")

    def failures(tally_changes, guard_changes):
        messages = Messages([THREE_NODES_PCAP])
        messages.tally = replace(Tally(sent=Counter(Syn=2), answers=Counter(SynAck=2)), **tally_changes)
        guard = Mock(address=("node", 1), cluster_id="c", others=set(), is_silent=False, first_answer=b"")
        guard.last_answer = None
        guard.has_stopped.return_value = False
        guard.configure_mock(**guard_changes)
        return list(summary.failures_of(messages, node_status.query_node(guard, messages.tally)))

    return failures


def first_exchange(cluster_id):
    return {"first_syn_ack": b"an answer", "answered_syn": encode(Syn(cluster_id=cluster_id))}


@pytest.mark.parametrize(
    ("tally", "guard"),
    [
        pytest.param({}, {}, id="healthy"),
        pytest.param({}, UNCONFIRMED, id="cluster not confirmed"),
        pytest.param({"answers": Counter(BadCluster=1, SynAck=1)}, UNCONFIRMED, id="only some Syns rejected"),
        pytest.param(NO_ANSWERS | {"sent": Counter(Ack=1)}, UNCONFIRMED, id="nothing needed an answer"),
        pytest.param({"first_syn_ack": b"an answer"}, UNCONFIRMED, id="no cluster ID to check for a restart with"),
    ],
)
def test_failures_of_is_empty_without_evidence_against_the_node(failures, tally, guard):
    assert failures(tally, guard) == []


@pytest.mark.parametrize(
    ("tally", "guard", "reason"),
    [
        pytest.param(NO_ANSWERS | {"nobody": 1}, UNCONFIRMED, "nothing is listening", id="closed port"),
        pytest.param(NO_ANSWERS, UNCONFIRMED, "nothing at node:1 answered", id="never answered"),
        pytest.param(NO_ANSWERS, {}, "answered none", id="only answered the guard"),
        pytest.param({}, {"has_stopped": lambda: True}, "stopped answering", id="stopped"),
        pytest.param({}, {"first_answer": b"an answer"}, "restarted", id="restarted since it answered the guard"),
        pytest.param(first_exchange("c"), UNCONFIRMED, "restarted", id="restarted since it answered a Syn"),
        pytest.param(first_exchange("other"), {}, "restarted", id="restarted, going by the guard's cluster ID"),
        pytest.param({"nobody": 1}, {}, "was down", id="port was closed for a while"),
        pytest.param({"dropped": 3}, {}, "dropped 3 datagrams", id="buffer overflowed"),
        pytest.param(ALL_REJECTED, UNCONFIRMED, "is in another cluster", id="every Syn rejected"),
        pytest.param(ALL_REJECTED | HELD_BACK, {"others": {"c"}}, "is not in cluster 'c'", id="guard rejected too"),
        pytest.param(HELD_BACK, {"is_silent": True}, "did not say", id="guard got no answer"),
    ],
)
def test_failures_of_reports_only_the_most_serious_problem(failures, tally, guard, reason):
    (failure,) = failures(tally, guard)
    assert reason in failure


@pytest.fixture
def stop_failure(monkeypatch):
    """A function that replays captures to a node that goes silent after some datagrams, and returns the failure."""
    monkeypatch.setattr(ClusterGuard, "allows", lambda *_: True)  # so that the node only gets the replayed messages
    monkeypatch.setattr(ClusterGuard, "has_stopped", lambda _: True)

    def stop_failure(*captures, after):
        with mock_node("c", max_answers=after) as (address, _):
            (failure,) = replay_captures(captures, address, asap=True, verify=False).failures
        return failure

    return stop_failure


def test_stopped_node_is_reported_with_the_last_frame_that_it_answered(tmp_path, stop_failure):
    invalid_syn = encode(member_syn())[:-1]
    messages = [member_syn("other"), Ack(), invalid_syn, member_syn(), Ack(), member_syn(), member_syn()]
    assert stop_failure(write_messages(tmp_path, messages), after=5).endswith("answered was frame 4")


def test_last_answered_frame_comes_with_its_file_if_there_are_several(tmp_path, stop_failure):
    first, second = write_syns_at(tmp_path / "a.pcapng", 0, 1), write_syns_at(tmp_path / "b.pcapng", 2, 3)
    assert stop_failure(first, second, after=3).endswith(f"frame 1 of {second}")


def test_missing_answers_are_not_a_failure_unless_replaying_to_a_node():
    messages = Messages([THREE_NODES_PCAP])
    messages.tally = Tally(sent=Counter(Syn=2))
    assert list(summary.failures_of(messages, node=None)) == []


def test_messages_held_back_from_an_interface_are_a_failure():
    messages = Messages([THREE_NODES_PCAP])
    messages.tally = Tally(sent=Counter(Syn=2), **HELD_BACK)
    (failure,) = summary.failures_of(messages, node=None)
    assert "has not confirmed" in failure


@pytest.mark.parametrize(("pace", "advice"), [(Pace(), "use --rate"), (Pace(rate=9), "use a lower --rate")])
def test_advice_about_drops_depends_on_whether_a_rate_was_given(pace, advice):
    messages = Messages([THREE_NODES_PCAP], pace=pace)
    messages.tally = Tally(sent=Counter(Syn=2), dropped=1)
    (failure,) = summary.failures_of(messages, Mock(health="running"))
    assert advice in failure
