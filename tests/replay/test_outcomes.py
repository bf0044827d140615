# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``replay --each``, and judges its outcomes by what real nodes report about their own state."""

import json
import random
import signal
import subprocess
import threading
import time
from contextlib import ExitStack, contextmanager
from itertools import islice

import pytest
from scapy.layers.inet import IP, UDP

from scapy_chitchat import ChitchatId, encode, replay_captures
from scapy_chitchat.cli.printing import outcomes as printing
from scapy_chitchat.fuzz import STRATEGIES, Context, Pause, cases
from scapy_chitchat.node.cluster_guard import answer_to
from scapy_chitchat.records.classes import Ack, KeyValueOp, NodeDigest, NodeOp, SetMaxVersionOp, Syn, SynAck
from tests.support import PCAPS
from tests.support.capture_files import write_payloads
from tests.support.commands import COMMAND, run
from tests.support.peers import running_nodes
from tests.support.waiting import wait_until_at_least

pytestmark = pytest.mark.usefixtures("private_network", "peer")

ADDRESS = "127.0.0.99:7280"
NODE_SOCKET = ("127.0.0.99", 7280)
NODE = ChitchatId("dut", 1, ADDRESS)
DAVE = ChitchatId("dave", 1, "127.0.0.4:7281")
REPLAY = ("replay", "--to", ADDRESS, "--each")
KEY_FIELDS = ("key", "value", "version", "status")


@contextmanager
def fresh_node(version="0.13", **settings):
    """Run a node that never starts a handshake."""
    usual = {"node_id": "dut", "generation": 1, "cluster_id": "demo", "listen": ADDRESS, "interval": 3_600_000}
    with running_nodes(dict(usual, version=version, **settings), stderr=subprocess.DEVNULL) as nodes:
        nodes.wait_for_first_round("dut")
        yield nodes


def capture_of(tmp_path, messages, name="cases.pcap", milliseconds=()):
    payloads = [message if isinstance(message, bytes) else encode(message) for message in messages]
    return write_payloads(tmp_path / name, [(data, "127.0.0.1", "127.0.0.2") for data in payloads], milliseconds)


def packet_of(message):
    return IP(dst="127.0.0.1") / UDP(sport=7281, dport=7280) / encode(message)


def introduction(member=DAVE):
    return Syn(cluster_id="demo", digest=(NodeDigest(*member, 1, 0, 0),))


def ack(*changes, gc=0, since=0, member=DAVE):
    return Ack(delta=(NodeOp(*member, gc, since), *changes))


def key(name, version, value="v", status="Set"):
    return KeyValueOp(name, value, version, status)


# --- judged by the node's own state ---


def state_of(nodes):
    """Return the node's keys by member, as it reports them on its standard output."""
    state = {}
    for member in nodes.ask("dut", "state")["nodes"]:
        identity = ChitchatId(member["node_id"], member["generation_id"], member["gossip_advertise_addr"])
        state[identity] = {held["key"]: tuple(held[name] for name in KEY_FIELDS) for held in member["key_values"]}
    return state


def assert_outcome_is_true(outcome, before, after):
    keys = {
        (*member[:2], *held)
        for member, member_keys in after.items()
        for name, held in member_keys.items()
        if before.get(member, {}).get(name) != held
    }
    removed = {(*member[:2], name) for member in before for name in before[member].keys() - after[member].keys()}
    reported = {(op.node_id, op.generation_id, op.key, op.value, op.version, op.status) for op in outcome.keys}
    assert set(outcome.members) == after.keys() - before.keys()
    reported_removed = {(op.node_id, op.generation_id, op.key) for op in outcome.removed}
    if outcome.incomplete:  # that needs a value which fills a datagram
        assert max(len(str(held)) for state in (before, after) for held in state.values()) > 60_000
        assert reported <= keys
        assert reported_removed <= removed
    else:
        assert (reported, reported_removed) == (keys, removed)
    assert (outcome.outcome == "stored") == (before != after)


def judge_replay(monkeypatch, version, capture, *options):
    """Replay a capture into a fresh node, check each outcome against the node's state, and return the outcomes."""
    outcomes = []
    with fresh_node(version) as nodes:
        states = [state_of(nodes)]

        def judge(outcome):
            outcomes.append(outcome)
            if outcome.outcome != "stopped":
                states.append(state_of(nodes))
                assert_outcome_is_true(outcome, *states[-2:])

        monkeypatch.setattr(printing, "print_line", judge)
        result = run(*REPLAY, "--cluster-id", "demo", *options, capture)
        if outcomes and outcomes[-1].outcome == "stopped":
            assert result.returncode == 1
            assert not answer_to(NODE_SOCKET, "demo", tries=2, timeout=0.2)
    return outcomes


@pytest.mark.long
@pytest.mark.parametrize("version", ["0.9", "0.13"])
@pytest.mark.parametrize("strategy", STRATEGIES)
def test_outcomes_of_generated_cases_agree_with_the_node(monkeypatch, tmp_path, strategy, version):
    captured = (encode(SynAck(digest=introduction().digest, delta=ack(key("role", 1)).delta)),)
    generated = islice(cases(1, [strategy], Context("demo", NODE, captured=captured)), 12)
    messages = [data for case in generated for data in case.messages if not isinstance(data, Pause)]
    messages = [data for data in messages if 0 < len(data) <= 65_507][:100]
    judged = 0
    while messages:  # if a message stops the node, the rest go to a fresh one
        outcomes = judge_replay(monkeypatch, version, capture_of(tmp_path, messages), "--allow-remote")
        judged += len(outcomes)
        messages = messages[outcomes[-1].frame :] if outcomes else []
    assert judged > 0


def random_ack(rng, member):
    """Return an Ack with such small versions that it often repeats, skips or resets those of the earlier ones."""
    versions = sorted(rng.sample(range(1, 12), rng.randrange(4)))
    statuses = ["Set", "Set", "Delete", "DeleteAfterTtl"]
    changes = [key(rng.choice("abcd"), version, rng.choice("xy"), rng.choice(statuses)) for version in versions]
    changes = changes or [SetMaxVersionOp(rng.randrange(12))]
    return ack(*changes, gc=rng.randrange(12), since=rng.choice([0, 0, 3]), member=member)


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
        "     5  SynAck  stored    1 key, 1 removed; answered with Ack  [reset]",
        '        dave  role = "v"  version 6  Set',
        "        dave  jobs  removed",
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
    error = f"scapy-chitchat: the node at {ADDRESS} stopped answering after frame 3: check its log"
    assert result == (["stored", "answered", "stopped"], 1, [error])


@pytest.mark.parametrize("generation", [1, 2])
def test_restarted_node_ends_the_replay(monkeypatch, tmp_path, generation):
    with fresh_node() as nodes, ExitStack() as stack:

        def accident():
            nodes.stop()
            stack.enter_context(fresh_node(generation=generation))

        result = replay_with_accident(monkeypatch, tmp_path, accident)
    error = f"scapy-chitchat: the node at {ADDRESS} restarted after frame 3: check its log"
    assert result == (["stored", "answered", "stopped"], 1, [error])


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
