# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``replay --each`` through a relay that delays and loses datagrams, and judges it by the node's own state."""

import json
import random
from bisect import bisect

import pytest

from scapy_chitchat import decode, encode
from scapy_chitchat.cli.printing import outcomes as printing
from scapy_chitchat.node.probing.view import NodeView
from scapy_chitchat.records.classes import Ack, SynAck
from scapy_chitchat.replay.results import outcomes as outcomes_module
from scapy_chitchat.wire.encoding.headers import type_of
from scapy_chitchat.wire.protocol import MessageType
from tests.replay.results.judged_outcomes import (
    DAVE,
    NODE_SOCKET,
    REPLAY,
    ack,
    assert_outcome_is_true,
    capture_of,
    fresh_node,
    generated_messages,
    introduction,
    judge_replay,
    key,
    random_ack,
    state_of,
)
from tests.support.commands import run
from tests.support.relay import Relay

pytestmark = pytest.mark.usefixtures("private_network", "peer")


def mixed_messages(seed, members):
    """Return the fuzzer's invalid messages, shuffled among valid ones of every type. None of them crashes a node."""
    rng = random.Random(seed)
    invalid = [data for data in generated_messages("truncation", seed=seed, count=2 * members) if len(data) < 1400]
    messages = []
    for generation in range(members):
        member = DAVE._replace(generation_id=generation)
        digest = introduction(member).digest
        others = [random_ack(rng, member) for _ in range(4)]
        others += [SynAck(digest=digest, delta=random_ack(rng, member).delta) for _ in range(2)]
        others = [*map(encode, others), encode(introduction(member)), *rng.sample(invalid, 2)]
        messages += [encode(introduction(member)), *rng.sample(others, len(others))]
    return messages


def replay_through(relay, monkeypatch, capture, on_outcome):
    monkeypatch.setattr(printing, "print_line", on_outcome)
    result = run("replay", "--to", relay.address, "--each", "--cluster-id", "demo", "--allow-remote", capture)
    assert result.returncode == 0, result.stderr


def line_of(outcome):
    return outcome.frame, outcome.outcome, outcome.answer and outcome.answer.type, outcome.incomplete


@pytest.mark.parametrize("version", ["0.9", "0.13"])
@pytest.mark.parametrize("seed", [1, *(pytest.param(seed, marks=pytest.mark.long) for seed in range(2, 5))])
def test_every_line_is_true_if_each_socket_has_its_own_delay(monkeypatch, tmp_path, seed, version):
    capture = capture_of(tmp_path, mixed_messages(seed, members=12))
    direct = judge_replay(monkeypatch, version, capture, "--allow-remote")
    relayed = []
    with fresh_node(version) as nodes, Relay(NODE_SOCKET, seed=seed, max_delay=0.01) as relay:
        states = [state_of(nodes)]

        def judge(outcome):
            relayed.append(line_of(outcome))
            states.append(state_of(nodes))
            assert_outcome_is_true(outcome, *states[-2:])

        replay_through(relay, monkeypatch, capture, judge)
    assert relayed == list(map(line_of, direct))
    assert {outcome.outcome for outcome in direct} == {"stored", "answered", "ignored"}


def losses_in(log, message):
    """Return whether a message or its answer was lost, and whether its marker or that one's answer was."""
    (sent,) = [entry for entry in log if entry.is_request and entry.data == message]
    exchange = [entry for entry in log if entry.client == sent.client]
    marker_answer = MessageType.SynAck if type_of(message) is MessageType.SynAck else MessageType.Ack
    of_marker = [
        entry.data != message if entry.is_request else type_of(entry.data) is marker_answer
        for entry in exchange
        if entry.is_lost
    ]
    return False in of_marker, True in of_marker


@pytest.mark.long
@pytest.mark.parametrize("version", ["0.9", "0.13"])
@pytest.mark.parametrize("seed", [1, 2])
def test_no_line_is_wrong_and_complete_once_a_marker_has_been_lost(monkeypatch, tmp_path, seed, version):
    messages = mixed_messages(seed, members=12)
    marker_losses, doubted_losses = [], []
    with fresh_node(version) as nodes, Relay(NODE_SOCKET, seed=seed, max_delay=0.002) as relay:
        states = [state_of(nodes)]

        def judge(outcome):
            is_lost, is_marker_lost = losses_in(relay.log, messages[outcome.frame - 1])
            relay.log.clear()
            relay.loss = 0.05 if outcome.frame < len(messages) else 0.0
            marker_losses.append(is_marker_lost)
            states.append(state_of(nodes))
            assert_outcome_is_true(outcome, *states[-2:], is_lossy=any(marker_losses))
            if is_lost and any(marker_losses):
                doubted_losses.append(bool(outcome.incomplete))

        replay_through(relay, monkeypatch, capture_of(tmp_path, messages), judge)
    assert set(doubted_losses) == {True}


@pytest.mark.parametrize("path", [{"repeats": 0.5}, {"max_delay": 0.004, "keeps_order": False}], ids=str)
@pytest.mark.parametrize("seed", [1, 2])
def test_disorder_never_passes_for_a_restart_or_for_an_ignored_request(tmp_path, path, seed):
    members = [DAVE._replace(generation_id=generation) for generation in range(40)]
    messages = [SynAck(digest=introduction(member).digest) for member in members]
    with fresh_node() as nodes, Relay(NODE_SOCKET, seed=seed, **path) as relay:
        options = "--each", "--json", "--cluster-id", "demo"
        result = run("replay", "--to", relay.address, *options, capture_of(tmp_path, messages))
        assert len(state_of(nodes)) == 1 + len(members)
    rows = list(map(json.loads, result.stdout.splitlines()))
    assert [row for row in rows if row["outcome"] != "stored" and "incomplete" not in row] == []
    assert (len(rows), result.returncode) == (len(members), 0)
    assert "repeats" not in path or "the network has repeated or reordered datagrams" in result.stderr


def test_only_silence_is_doubted_if_the_node_is_on_another_machine(monkeypatch, tmp_path):
    monkeypatch.setattr(outcomes_module, "is_here", lambda _: False)
    with fresh_node():
        result = run(*REPLAY, capture_of(tmp_path, [introduction(), ack(key("role", 1)), introduction(), Ack()]))
    assert result.stdout.splitlines()[1:] == [
        "     2  Ack     stored    1 key",
        "     3  Syn     answered  with SynAck",
        "     4  Ack     ignored   incomplete, because the network may have lost the message or its answer",
    ]


def test_node_gets_each_message_once_and_no_syn_from_another_cluster(monkeypatch, tmp_path):
    messages = [encode(message) for message in (ack(key("role", 1)), introduction(), ack(key("jobs", 2), since=9))]
    with fresh_node(), Relay(NODE_SOCKET, seed=1) as relay:
        replay_through(relay, monkeypatch, capture_of(tmp_path, messages), lambda _: None)
    received = [entry.data for entry in relay.log if entry.is_request]
    assert [data for data in received if data in messages] == messages
    assert {getattr(decode(data), "cluster_id", "demo") for data in received} == {"demo"}


@pytest.mark.parametrize("version", ["0.9", "0.13"])
def test_node_ends_up_as_after_a_plain_replay(tmp_path, version):
    capture = capture_of(tmp_path, mixed_messages(1, members=10))
    states = []
    for option in ("--each", "--asap"):
        with fresh_node(version) as nodes:
            run(*REPLAY[:-1], option, "--cluster-id", "demo", "--allow-remote", capture)
            states.append(state_of(nodes))
    assert states[0] == states[1]
    assert len(states[0]) > 10


def test_outage_of_a_lossy_path_is_not_simply_blamed_on_the_node(monkeypatch, tmp_path):
    monkeypatch.setattr(outcomes_module, "is_here", lambda _: False)
    monkeypatch.setattr(NodeView, "is_current", True)  # so that the outage isn't noticed before the message
    outcomes = []
    with fresh_node(), Relay(NODE_SOCKET, seed=1) as relay:

        def cut_path(outcome):
            outcomes.append(outcome)
            relay.loss = 1.0

        monkeypatch.setattr(printing, "print_line", cut_path)
        run("replay", "--to", relay.address, "--each", capture_of(tmp_path, [introduction(), Ack()]))
    assert outcomes[1].outcome == "stopped"
    assert "lost" in outcomes[1].incomplete


@pytest.mark.long
def test_answer_that_is_too_large_for_chitchat_0_9_is_not_taken_for_loss(monkeypatch, tmp_path):
    rng = random.Random(1)
    members = [DAVE._replace(generation_id=number) for number in range(200)]
    digest = tuple(entry for member in members for entry in introduction(member).digest)
    keys = [key(f"k{version}", version, rng.randbytes(10).hex()) for version in range(1, 4001)]

    def syn_ack(count):
        return encode(SynAck(digest=digest, delta=ack(*keys[:count]).delta))

    with_keys = syn_ack(bisect(range(len(keys)), 65_507, key=lambda count: len(syn_ack(count))) - 1)
    _, empty = judge_replay(monkeypatch, "0.9", capture_of(tmp_path, [with_keys, Ack()]))
    assert (empty.outcome, empty.incomplete) == ("ignored", "")
