# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests how long the ``probe`` command waits before it calls a member silent. The node and the clock are fakes."""

import json
from types import SimpleNamespace

import pytest

from scapy_chitchat import encode
from scapy_chitchat.records.classes import NodeDigest, SynAck
from tests.support.commands import run


@pytest.fixture
def run_probe(monkeypatch, udp_receiver):
    """A function that runs the command. Its first argument takes the time, and returns the node's digest at that time.

    A digest is written as ``{node_id: heartbeat}``, with a list of heartbeats if the node has several generations.
    """
    pauses = []
    clock = SimpleNamespace(sleep=pauses.append, monotonic=lambda: sum(pauses))
    monkeypatch.setattr("scapy_chitchat.node.probing.probe.time", clock)
    monkeypatch.setattr("scapy_chitchat.node.probing.heartbeat_wait.time", clock)

    def run_probe(digest_at, *options):
        def ask(line, _request, _timeout, merge_datagram):
            digest = tuple(
                NodeDigest(
                    node_id, generation, "127.0.0.1:9", heartbeat=int(heartbeat), last_gc_version=0, max_version=0
                )
                for node_id, heartbeats in digest_at(sum(pauses)).items()
                for generation, heartbeat in enumerate(heartbeats if isinstance(heartbeats, list) else [heartbeats])
            )
            return merge_datagram(encode(SynAck(digest=digest)), line.address) if digest else None

        monkeypatch.setattr("scapy_chitchat.node.probing.probe.ask", ask)
        result = run("probe", udp_receiver.endpoint, "--cluster-id", "c", "--json", *options)
        states = [member["state"] for member in json.loads(result.stdout)["members"]]
        return SimpleNamespace(states=states, seconds=sum(pauses), stderr=result.stderr, code=result.returncode)

    return run_probe


def test_probe_waits_until_a_slow_heartbeat_arrives_and_says_so_once(run_probe):
    result = run_probe(lambda now: {"a": now, "slow": now // 4})
    assert (result.states, result.seconds) == (["alive", "alive"], 4)
    assert result.stderr == "scapy-chitchat: waiting up to 10 s for a heartbeat from slow\n"


def test_member_is_silent_after_ten_seconds(run_probe):
    result = run_probe(lambda now: {"a": now, "dead": 7})
    assert (result.states, result.seconds, result.code) == (["alive", "silent"], 10, 0)


def test_probe_does_not_wait_for_earlier_generations_or_unselected_members(run_probe):
    result = run_probe(lambda now: {"a": [7, now], "dead": 7}, "--node", "a")
    assert (result.states, result.seconds, result.stderr) == (["ghost", "alive"], 1, "")


def test_explicit_watch_waits_exactly_that_long(run_probe):
    result = run_probe(lambda now: {"a": now, "slow": now // 4}, "--watch", 1)
    assert (result.states, result.seconds) == (["alive", "silent"], 1)


def test_member_that_joins_at_the_end_of_the_wait_is_not_silent(run_probe):
    result = run_probe(lambda now: {"dead": 7} if now < 9 else {"dead": 7, "new": 1})
    assert result.states == ["silent", None]


def test_nobody_is_silent_if_the_node_stops_answering_early(run_probe):
    result = run_probe(lambda now: {"a": now, "slow": 7} if now < 2 else {})
    assert (result.states, result.code) == (["alive", None], 1)


def test_ctrl_c_prints_what_is_known_so_far(run_probe):
    def digest_at(now):
        if now == 3:
            raise KeyboardInterrupt
        return {"a": now, "slow": 7}

    result = run_probe(digest_at)
    assert (result.states, result.code) == (["alive", None], 130)
