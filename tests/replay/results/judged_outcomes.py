# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs ``replay --each`` against a real node, and judges the outcomes by what the node reports about its own state."""

import subprocess
from collections.abc import Mapping
from contextlib import contextmanager
from itertools import islice
from typing import NamedTuple

from scapy.layers.inet import IP, UDP

from scapy_chitchat import ChitchatId, encode
from scapy_chitchat.cli.printing import outcomes as printing
from scapy_chitchat.fuzz import Context, Pause, cases
from scapy_chitchat.node.cluster_guard import answer_to
from scapy_chitchat.records.classes import Ack, KeyValueOp, NodeDigest, NodeOp, SetMaxVersionOp, Syn, SynAck
from tests.support.capture_files import write_payloads
from tests.support.commands import run
from tests.support.peers import running_nodes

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


class MemberState(NamedTuple):
    last_gc_version: int = 0
    max_version: int = 0
    keys: Mapping = frozendict()


def state_of(nodes):
    """Return the node's members, as it reports them on its standard output."""
    state = {}
    for member in nodes.ask("dut", "state")["nodes"]:
        identity = ChitchatId(member["node_id"], member["generation_id"], member["gossip_advertise_addr"])
        keys = {held["key"]: tuple(held[name] for name in KEY_FIELDS) for held in member["key_values"]}
        state[identity] = MemberState(member["last_gc_version"], member["max_version"], keys)
    return state


def true_changes(before, after):
    """Return the keys, removed keys and versions by which two states differ."""
    keys, removed, versions = set(), set(), set()
    for member, new in after.items():
        old = before.get(member, MemberState())
        stored = {held for name, held in new.keys.items() if old.keys.get(name) != held}
        keys |= {(*member[:2], *held) for held in stored}
        removed |= {(*member[:2], name) for name in old.keys.keys() - new.keys.keys()}
        explained = {old.max_version, *(version for _, _, version, _ in stored)}
        if new.last_gc_version != old.last_gc_version or new.max_version not in explained:
            versions.add((*member[:2], new.last_gc_version, new.max_version))
    return keys, removed, versions


def reported_changes(outcome):
    return (
        {(op.node_id, op.generation_id, op.key, op.value, op.version, op.status) for op in outcome.keys},
        {(op.node_id, op.generation_id, op.key) for op in outcome.removed},
        {(entry.node_id, entry.generation_id, entry.last_gc_version, entry.max_version) for entry in outcome.versions},
    )


def assert_outcome_is_true(outcome, before, after, *, is_lossy=False):
    reported, true = reported_changes(outcome), true_changes(before, after)
    assert set(outcome.members) == after.keys() - before.keys()
    if outcome.incomplete and not (
        is_lossy and "lost" in outcome.incomplete
    ):  # that needs a value as large as a datagram
        assert max(len(str(held)) for state in (before, after) for held in state.values()) > 60_000
        assert reported[0] <= true[0]
        assert reported[1] <= true[1]
    else:
        assert reported == true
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


def generated_messages(strategy, *, seed=1, count=12):
    """Return the messages in the fuzzer's first cases."""
    captured = (encode(SynAck(digest=introduction().digest, delta=ack(key("role", 1)).delta)),)
    generated = islice(cases(seed, [strategy], Context("demo", NODE, captured=captured)), count)
    messages = [data for case in generated for data in case.messages if not isinstance(data, Pause)]
    return [data for data in messages if 0 < len(data) <= 65_507]


def random_ack(rng, member):
    """Return an Ack with such small versions that it often repeats, skips or resets those of the earlier ones."""
    versions = sorted(rng.sample(range(1, 12), rng.randrange(4)))
    statuses = ["Set", "Set", "Delete", "DeleteAfterTtl"]
    changes = [key(rng.choice("abcd"), version, rng.choice("xy"), rng.choice(statuses)) for version in versions]
    changes = changes or [SetMaxVersionOp(rng.randrange(12))]
    return ack(*changes, gc=rng.randrange(12), since=rng.choice([0, 0, 3]), member=member)
