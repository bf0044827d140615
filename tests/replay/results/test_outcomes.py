# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``replay --each``, and judges its outcomes by what real nodes report about their own state."""

import json
import random
import signal
import subprocess
import threading
import time
from contextlib import ExitStack
from itertools import count

import pytest
from msgspec import structs

from scapy_chitchat import Membership, encode, replay_captures
from scapy_chitchat.cli.printing import outcomes as printing
from scapy_chitchat.fuzz import STRATEGIES
from scapy_chitchat.node import requests
from scapy_chitchat.records.classes import Ack, NodeDigest, SetMaxVersionOp, Syn, SynAck
from tests.replay.results.judged_outcomes import (
    ADDRESS,
    DAVE,
    NODE,
    REPLAY,
    ack,
    capture_of,
    fresh_node,
    generated_messages,
    introduction,
    judge_replay,
    key,
    packet_of,
    random_ack,
)
from tests.support import PCAPS
from tests.support.commands import COMMAND, run
from tests.support.replaying import mock_node
from tests.support.waiting import wait_until_at_least

pytestmark = pytest.mark.usefixtures("private_network", "peer")


# --- judged by the node's own state ---


@pytest.mark.long
@pytest.mark.parametrize("version", ["0.9", "0.13"])
@pytest.mark.parametrize("strategy", STRATEGIES)
def test_outcomes_of_generated_cases_agree_with_the_node(monkeypatch, tmp_path, strategy, version):
    messages = generated_messages(strategy)[:100]
    judged = 0
    while messages:  # if a message stops the node, the rest go to a fresh one
        outcomes = judge_replay(monkeypatch, version, capture_of(tmp_path, messages), "--allow-remote")
        judged += len(outcomes)
        messages = messages[outcomes[-1].frame :] if outcomes else []
    assert judged > 0


@pytest.mark.parametrize("version", ["0.9", "0.13"])
def test_outcomes_of_random_resets_agree_with_the_node(monkeypatch, tmp_path, version):
    rng = random.Random(1)
    messages = []
    for generation in range(60):
        member = DAVE._replace(generation_id=generation)
        messages += [introduction(member), *(random_ack(rng, member) for _ in range(8))]
    outcomes = judge_replay(monkeypatch, version, capture_of(tmp_path, messages))
    assert len(outcomes) == len(messages)
    assert sum(bool(outcome.removed) for outcome in outcomes) > 10


@pytest.mark.parametrize("name", ["v0-gc-resets", "v0-large-fragmented"])
def test_outcomes_of_captured_messages_agree_with_the_node(monkeypatch, name):
    outcomes = judge_replay(monkeypatch, "0.13", PCAPS / f"{name}.pcap.gz", "--to-loopback", "--limit", 150)
    assert {outcome.outcome for outcome in outcomes} == {"stored", "answered", "ignored"}


def test_message_that_only_chitchat_0_9_accepts_is_stored_there(monkeypatch, tmp_path):
    capture = capture_of(tmp_path, [introduction(), ack(key("zero", 0), key("one", 1))])
    assert [outcome.outcome for outcome in judge_replay(monkeypatch, "0.9", capture)] == ["stored", "stored"]
    assert [outcome.outcome for outcome in judge_replay(monkeypatch, "0.13", capture)] == ["stored", "ignored"]


def test_value_that_the_node_cannot_send_makes_only_its_own_outcome_incomplete(monkeypatch, tmp_path):
    messages = [introduction(), ack(key("large", 1, "x" * 65_535)), ack(key("small", 2), since=1), ack(gc=3)]
    _, large, small, reset = judge_replay(monkeypatch, "0.13", capture_of(tmp_path, messages))
    assert (large.outcome, large.keys) == ("stored", [])
    assert "too large" in large.incomplete
    assert ([op.key for op in small.keys], small.incomplete) == (["small"], "")
    assert "too large" in reset.incomplete


def test_node_s_own_garbage_collection_is_not_a_removal(monkeypatch, tmp_path):
    """The second Ack has the last_gc_version that the node reaches by itself, right after we have probed it."""
    outcomes = []
    with fresh_node(interval=10, grace=200) as nodes:

        def note(outcome):
            outcomes.append(outcome)
            if outcome.keys:
                wait_until_at_least(lambda: nodes.members_known_to("dut")["dave"]["last_gc_version"], 1)

        monkeypatch.setattr(printing, "print_line", note)
        messages = [introduction(), ack(key("old", 1, "", "Delete")), ack(gc=1, since=1)]
        run(*REPLAY, capture_of(tmp_path, messages))
    assert [outcome.outcome for outcome in outcomes] == ["stored", "stored", "ignored"]


def test_outcome_is_incomplete_if_the_node_no_longer_lists_the_member(tmp_path):
    capture = capture_of(tmp_path, [introduction(), ack(key("late", 1))], milliseconds=[0, 600])
    with fresh_node(interval=10, dead_grace=400):
        result = run(*REPLAY, "--speed", 1, capture)
    assert result.stdout.splitlines()[1].endswith("because the node no longer lists one of the message's members")


def test_changes_from_elsewhere_are_not_credited_to_a_message():
    def messages(nodes):
        yield packet_of(introduction())
        nodes.ask("dut", "set", key="own", value="change")
        yield packet_of(ack(key("own", 1, "change"), member=NODE))

    with fresh_node() as nodes:
        result = replay_captures(messages(nodes), ADDRESS, cluster_id="demo", each=True)
    assert [outcome.outcome for outcome in result.outcomes] == ["stored", "ignored"]


def test_message_that_makes_the_node_refuse_later_keys_is_stored(monkeypatch, tmp_path):
    messages = [introduction(), ack(SetMaxVersionOp(50)), ack(key("late", 2)), ack(SetMaxVersionOp(50))]
    _, jump, refused, repeated = judge_replay(monkeypatch, "0.13", capture_of(tmp_path, messages))
    assert (jump.outcome, [entry.max_version for entry in jump.versions]) == ("stored", [50])
    assert (refused.outcome, repeated.outcome) == ("ignored", "ignored")


def test_several_values_that_the_node_cannot_send_do_not_stop_the_replay(monkeypatch, tmp_path):
    members = [DAVE._replace(generation_id=number) for number in range(6)]
    delta = [op for member in members for op in ack(key("large", 1, "x" * 65_500), member=member).delta]
    digest = [entry for member in members for entry in introduction(member).digest]
    capture = capture_of(tmp_path, [SynAck(digest=tuple(digest), delta=tuple(delta)), Ack()])
    assert [outcome.outcome for outcome in judge_replay(monkeypatch, "0.13", capture)] == ["stored", "ignored"]


def test_change_while_the_output_is_blocked_is_not_credited_to_the_next_message(monkeypatch, tmp_path):
    outcomes = []
    with fresh_node() as nodes:

        def note(outcome):
            outcomes.append(outcome.outcome)
            nodes.ask("dut", "set", key="own", value="change")
            time.sleep(0.05)

        monkeypatch.setattr(printing, "print_line", note)
        run(*REPLAY, capture_of(tmp_path, [introduction(), ack(key("own", 1, "change"), member=NODE)]))
    assert outcomes == ["stored", "ignored"]


def test_probes_do_not_bring_back_a_member_that_the_node_has_forgotten(tmp_path):
    erin = DAVE._replace(node_id="erin")
    capture = capture_of(tmp_path, [introduction(), introduction(erin)], milliseconds=[0, 3000])
    with fresh_node("0.9", interval=10, dead_grace=1500) as nodes:
        run(*REPLAY, "--speed", 1, capture)
        assert "dave" not in nodes.members_known_to("dut")


def test_member_that_the_node_was_hiding_is_not_simply_called_new(monkeypatch, tmp_path):
    """A real node lists a dead member again at a moment that we can't choose, so this node is a mock."""
    answer = Membership.answer
    heartbeats = count(1)

    def answer_without_dead_members(cluster, request):
        heard.update(entry.heartbeat for entry in request.digest)
        response = answer(cluster, request)
        if not isinstance(response, SynAck):
            return response
        own, *others = sorted(response.digest, key=lambda entry: entry.node_id != "mock")
        return SynAck(digest=(structs.replace(own, heartbeat=next(heartbeats)), *(others if 3 in heard else ())))

    heard = set()
    monkeypatch.setattr(Membership, "answer", answer_without_dead_members)
    syns = [Syn(cluster_id="demo", digest=(NodeDigest(*DAVE, heartbeat, 0, 0),)) for heartbeat in (2, 3)]
    with mock_node("demo", stores_state=True) as (address, _):
        result = replay_captures(capture_of(tmp_path, syns), address, each=True, verify=False)
    assert result.failures == []
    hidden, listed = result.outcomes
    assert (hidden.outcome, listed.members) == ("answered", [DAVE])
    assert listed.incomplete == "the node may already have had one of the members, without listing it"


# --- the output ---

STORY = [
    introduction(),
    ack(key("role", 1), key("jobs", 2, "\x1b[2J")),
    SynAck(),
    encode(Ack())[:-1],
    SynAck(delta=ack(key("role", 6), gc=5).delta),
    ack(key("role", 8), SetMaxVersionOp(7), gc=5, since=6),
    introduction(),
]


def test_each_message_gets_one_line_until_the_node_stops(tmp_path):
    with fresh_node():
        result = run(*REPLAY, "-v", capture_of(tmp_path, STORY))
    assert result.stdout.splitlines() == [
        "     1  Syn     stored    1 member; answered with SynAck",
        "        dave  new member at 127.0.0.4:7281, generation 1",
        "     2  Ack     stored    2 keys",
        '        dave  role = "v"  version 1  Set',
        '        dave  jobs = "\\x1b[2J"  version 2  Set',
        "     3  SynAck  answered  with Ack",
        "     4  Ack     ignored   [field-short]",
        "     5  SynAck  stored    1 key, 1 removed, new versions for 1 member; answered with Ack  [reset]",
        '        dave  role = "v"  version 6  Set',
        "        dave  jobs  removed",
        "        dave  last_gc_version 5, max_version 6",
        "     6  Ack     stopped   [lowered-max-version]",
    ]
    assert result.returncode == 1
    assert result.stderr.startswith("sent        6 messages")
    assert result.stderr.endswith(f"the node at {ADDRESS} stopped answering after frame 6: check its log\n")


def test_json_has_the_answer_the_changes_and_with_several_captures_the_file(tmp_path):
    first, second = capture_of(tmp_path, STORY[:4], "a.pcap"), capture_of(tmp_path, STORY[4:5], "b.pcap")
    with fresh_node():
        result = run(*REPLAY, "--json", "--as-given", first, second)
    rows = list(map(json.loads, result.stdout.splitlines()))
    assert rows[0]["members"] == [DAVE._asdict()]
    assert rows[-1].pop("answer")["type"] == "Ack"
    assert [finding["code"] for finding in rows[-1].pop("findings")] == ["reset"]
    dave = {"node_id": "dave", "generation_id": 1}
    assert rows[-1] == {
        "file": str(second),
        "frame": 1,
        "type": "SynAck",
        "outcome": "stored",
        "members": [],
        "keys": [{**dave, "key": "role", "value": "v", "version": 6, "status": "Set"}],
        "removed": [{**dave, "key": "jobs"}],
        "versions": [{**dave, "last_gc_version": 5, "max_version": 6}],
    }


def test_two_fresh_nodes_give_the_same_lines():
    outputs = []
    for _ in range(2):
        with fresh_node():
            outputs.append(run(*REPLAY, "-v", "--cluster-id", "demo", PCAPS / "v1-emptied-nodes.pcap.gz").stdout)
    assert "[reset]" in outputs[0]
    assert outputs[0] == outputs[1]


def test_syn_from_another_cluster_is_answered_before_the_node_s_cluster_is_known(tmp_path):
    with fresh_node():
        result = run(*REPLAY, "--allow-remote", capture_of(tmp_path, [Syn(cluster_id="other"), introduction()]))
    assert result.stdout.splitlines() == [
        "     1  Syn     answered  with BadCluster",
        "     2  Syn     stored    1 member; answered with SynAck",
    ]


@pytest.mark.parametrize(("options", "waits"), [((), False), (("--speed", 1), True), (("-x", 1), True)])
def test_capture_s_timing_is_only_followed_on_request(tmp_path, options, waits):
    capture = capture_of(tmp_path, [introduction()] * 2, milliseconds=[0, 3_600_000])
    with fresh_node():
        result = run(*REPLAY, *options, "--seconds", 60, capture)
    assert len(result.stdout.splitlines()) == (1 if waits else 2)


# --- refusals and failures ---


@pytest.mark.parametrize("options", [("-w", "out.pcapng"), ("-i", "lo"), ("--asap", "--no-window"), ("-t",)], ids=str)
def test_options_that_cannot_work_are_refused(tmp_path, monkeypatch, options):
    monkeypatch.chdir(tmp_path)
    result = run(*REPLAY, *options, capture_of(tmp_path, STORY))
    assert result.returncode == 2
    assert "--each" in result.stderr


def test_target_that_does_not_answer_gets_no_message(tmp_path, udp_receiver):
    result = run("replay", "--to", "{}:{}".format(*udp_receiver.address), "--each", capture_of(tmp_path, STORY))
    assert (result.returncode, result.stdout) == (1, "")
    assert "doesn't answer, so nothing was sent" in result.stderr
    assert encode(STORY[0]) not in udp_receiver.received()


def test_wrong_cluster_id_is_refused(tmp_path):
    with fresh_node():
        result = run(*REPLAY, "--cluster-id", "other", capture_of(tmp_path, STORY))
    assert (result.returncode, result.stdout) == (1, "")
    assert "is in another cluster" in result.stderr


def replay_with_accident(monkeypatch, tmp_path, accident):
    """Call ``accident`` after the second of four messages. Return the outcomes, the exit code and the errors."""
    outcomes = []

    def note(outcome):
        outcomes.append(outcome.outcome)
        if len(outcomes) == 2:
            accident()

    monkeypatch.setattr(printing, "print_line", note)
    result = run(*REPLAY, capture_of(tmp_path, [introduction()] * 4))
    errors = [line for line in result.stderr.splitlines() if line.startswith("scapy-chitchat: ")]
    return outcomes, result.returncode, errors


@pytest.mark.parametrize("name", ["SIGKILL", pytest.param("SIGSTOP", marks=pytest.mark.long)])
def test_killed_or_frozen_node_ends_the_replay(monkeypatch, tmp_path, name):
    with fresh_node() as nodes:

        def accident():
            nodes.process.send_signal(getattr(signal, name))
            time.sleep(0.2)

        result = replay_with_accident(monkeypatch, tmp_path, accident)
        nodes.process.kill()
    error = f"scapy-chitchat: the node at {ADDRESS} stopped answering before frame 3: check its log"
    assert result == (["stored", "answered"], 1, [error])


@pytest.mark.parametrize("generation", [1, 2])
def test_restarted_node_ends_the_replay(monkeypatch, tmp_path, generation):
    with fresh_node() as nodes, ExitStack() as stack:

        def accident():
            nodes.stop()
            stack.enter_context(fresh_node(generation=generation))
            time.sleep(0.01)  # or replay might trust its last probe

        result = replay_with_accident(monkeypatch, tmp_path, accident)
    error = f"scapy-chitchat: the node at {ADDRESS} restarted before frame 3: check its log"
    assert result == (["stored", "answered"], 1, [error])


def test_late_answers_of_a_stalled_node_are_not_taken_for_later_ones(monkeypatch, tmp_path):
    outcomes = []
    with fresh_node() as nodes:

        def note(outcome):
            outcomes.append([op.key for op in outcome.keys])
            if len(outcomes) == 1:
                nodes.process.send_signal(signal.SIGSTOP)
                threading.Timer(1.2, nodes.process.send_signal, [signal.SIGCONT]).start()

        monkeypatch.setattr(printing, "print_line", note)
        messages = [introduction(), ack(), *(ack(key(f"k{n}", n), since=n - 1) for n in (1, 2, 3))]
        assert run(*REPLAY, capture_of(tmp_path, messages)).returncode == 0
    assert outcomes == [[], [], ["k1"], ["k2"], ["k3"]]


def test_ctrl_c_keeps_the_lines_so_far(tmp_path):
    capture = capture_of(tmp_path, [introduction()] * 2, milliseconds=[0, 50_000])
    command = [*COMMAND, *REPLAY, "--speed", "1", capture]
    with fresh_node(), subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        assert "stored" in process.stdout.readline()
        process.send_signal(signal.SIGINT)
        _, errors = process.communicate()
    assert process.returncode == 130
    assert errors.startswith("sent        1 message")


@pytest.mark.parametrize("options", [("--each",), ("--asap",)], ids=str)
def test_message_whose_send_was_interrupted_counts_as_sent(monkeypatch, tmp_path, options):
    last = encode(ack(key("role", 1)))
    send = requests.send

    def send_and_interrupt(opened, data):
        send(opened, data)
        if data == last:
            raise KeyboardInterrupt

    monkeypatch.setattr(requests, "send", send_and_interrupt)
    with fresh_node():
        result = run("replay", "--to", ADDRESS, *options, capture_of(tmp_path, [introduction(), last, Ack()]))
    assert result.returncode == 130
    assert "sent        2 messages" in result.stdout + result.stderr
