# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for probing real nodes whose state needs several answers, or whose members come and go.

Each test compares the result with the state that the node reports itself. The nodes hear about members that don't
exist or have exited, so the tests run in a private network.
"""

import base64
import json
import random
import socket
from contextlib import contextmanager

import pytest

from scapy_chitchat import encode, probe
from scapy_chitchat.node.probing.probe import NoAnswerError
from scapy_chitchat.records.classes import Ack, KeyValueOp, NodeDigest, NodeOp, SynAck
from tests.support.commands import run
from tests.support.peers import NO_GOSSIP, free_port, running_nodes
from tests.support.releases import NEWEST
from tests.support.waiting import TIMEOUT, wait_until, wait_until_at_least, wait_until_contains, wait_until_equal

pytestmark = pytest.mark.usefixtures("peer", "private_network")

every_release = pytest.mark.parametrize(
    ("release", "protocol"), [("0.9", 0), ("0.10", 0), ("0.11", 0), (NEWEST, 0), (NEWEST, 1)]
)
oldest_and_newest_release = pytest.mark.parametrize(("release", "protocol"), [("0.9", 0), (NEWEST, 1)])


def random_text(size, seed):
    """Return text that hardly compresses."""
    return base64.b64encode(random.Random(seed).randbytes(size)).decode()[:size]


def random_keys(*, count, size):
    text = random_text(count * size, seed=count)
    return {f"key-{number}": text[number * size : (number + 1) * size] for number in range(count)}


def probe_node(nodes, node_id, protocol, **options):
    return probe(nodes.address[node_id], "test", version=protocol, timeout=TIMEOUT, **options)


def probed_state(answer):
    """Return the versions and the keys of each member that a probe has found, by ChitchatId."""
    return {
        member.chitchat_id: (
            member.max_version,
            member.last_gc_version,
            {(pair.key, pair.value, pair.version, pair.status) for pair in member.keys},
        )
        for member in answer.members
    }


def reported_state(nodes, node_id):
    """Return what a node says that it has, in the same form as ``probed_state``."""
    return {
        (member["node_id"], member["generation_id"], member["gossip_advertise_addr"]): (
            member["max_version"],
            member["last_gc_version"],
            {(pair["key"], pair["value"], pair["version"], pair["status"]) for pair in member["key_values"]},
        )
        for member in nodes.ask(node_id, "state")["nodes"]
    }


def member_field(nodes, node_id, member_id, field):
    """Return a field of one node's copy of a member, or 0 if it doesn't know that member."""
    return nodes.members_known_to(node_id).get(member_id, {}).get(field, 0)


# --- fetching everything ---


@pytest.mark.parametrize(
    ("release", "protocol", "count", "size"),
    [
        ("0.9", 0, 2000, 100),
        ("0.10", 0, 601, 250),
        ("0.11", 0, 601, 250),
        (NEWEST, 0, 601, 250),
        (NEWEST, 1, 2000, 100),
    ],
)
def test_probe_fetches_keys_that_need_several_answers(release, protocol, count, size):
    node = {"version": release, "protocol": protocol, "node_id": "n", "keys": random_keys(count=count, size=size)}
    with running_nodes(node) as nodes:
        answer = probe_node(nodes, "n", protocol)
        assert probed_state(answer) == reported_state(nodes, "n")
    assert answer.is_complete
    assert answer.answers > 1
    (member,) = answer.members
    assert (len(member.keys), member.told_up_to) == (count, count)


@pytest.mark.long
@oldest_and_newest_release
def test_probe_fetches_all_members_of_a_large_cluster(release, protocol):
    seed = f"127.0.0.1:{free_port()}"
    common = {"version": release, "protocol": protocol, "interval": 200, "seeds": [seed]}
    settings = [
        common | {"node_id": f"node-{number}", "keys": random_keys(count=400, size=20 * number)}
        for number in range(1, 9)
    ]
    settings[0]["listen"] = seed
    with running_nodes(*settings) as nodes:

        def max_versions():
            return [member["max_version"] for member in nodes.members_known_to("node-1").values()]

        wait_until_equal(max_versions, [400] * len(settings), timeout=90)
        answer = probe_node(nodes, "node-1", protocol)
        assert probed_state(answer) == reported_state(nodes, "node-1")
    assert answer.is_complete


@pytest.mark.long
@every_release
def test_probe_matches_the_node_after_garbage_collection(release, protocol):
    keys = random_keys(count=300, size=300)
    with running_nodes({"version": release, "protocol": protocol, "node_id": "n", "keys": keys, "grace": 300}) as nodes:

        def wait_until_collected(version):
            wait_until_at_least(lambda: member_field(nodes, "n", "n", "last_gc_version"), version)

        for number in (3, 77, 200):
            nodes.ask("n", "delete", key=f"key-{number}")
        nodes.ask("n", "set_with_ttl", key="first", value="v")
        wait_until_collected(303)

        nodes.ask("n", "set_with_ttl", key="second", value="v")
        assert probe_node(nodes, "n", protocol).is_complete  # the node may collect that key during this probe

        wait_until_collected(member_field(nodes, "n", "n", "max_version"))
        answer = probe_node(nodes, "n", protocol)
        assert probed_state(answer) == reported_state(nodes, "n")
    assert answer.is_complete


# --- answers that don't fit in a datagram ---


@contextmanager
def crowded_node(release, protocol, *, members, **settings):
    """Run the node "n", and tell it about made-up members. The first of them has 90 keys, which need two datagrams."""
    crowd = [(f"crowd-{number:04}", 1, f"127.99.{number // 256}.{number % 256}:9") for number in range(members)]
    digest = tuple(NodeDigest(*member, heartbeat=2, last_gc_version=0, max_version=0) for member in crowd)
    ops = [KeyValueOp(f"k{version}", random_text(900, version), version, "Set") for version in range(1, 91)]
    messages = [SynAck(protocol, digest=digest)]
    for start in (0, 30, 60):
        node_op = NodeOp(*crowd[0], last_gc_version=0, from_version_excluded=start)
        messages.append(Ack(protocol, delta=(node_op, *ops[start : start + 30])))

    node = {"version": release, "protocol": protocol, "node_id": "n", "interval": NO_GOSSIP, **settings}
    with running_nodes(node) as nodes, socket.socket(type=socket.SOCK_DGRAM) as sender:
        host, _, port = nodes.address["n"].rpartition(":")
        for message in messages:
            sender.sendto(encode(message), (host, int(port)))
        wait_until_equal(lambda: member_field(nodes, "n", "crowd-0000", "max_version"), 90)
        yield nodes


OVERSIZED_KEYS = {f"large-{number}": "x" * 65_480 for number in range(3)}
"""Together with its key and the node's ID, each of these values is too large for a datagram."""


@every_release
def test_oversized_value_marks_its_member_as_stuck_and_hides_no_others(release, protocol):
    with crowded_node(release, protocol, members=3, keys=OVERSIZED_KEYS) as nodes:
        answer = probe_node(nodes, "n", protocol)
        reported = reported_state(nodes, "n")
    assert (answer.trouble, answer.is_complete) == ("", False)
    (stuck,) = [member for member in answer.members if not member.complete]
    assert (stuck.node_id, stuck.stuck, stuck.told_up_to, stuck.max_version) == ("n", True, 0, 3)
    probed = probed_state(answer)
    del probed[stuck.chitchat_id], reported[stuck.chitchat_id]
    assert probed == reported


def test_probe_command_exits_1_only_if_a_selected_member_is_stuck():
    with crowded_node(NEWEST, 1, members=3, keys=OVERSIZED_KEYS) as nodes:
        command = "probe", nodes.address["n"], "--cluster", "test", "--watch", 0, "--limit", 1
        everyone = run(*command)
        others = run(*command, "--node", "crowd-*")
    assert everyone.returncode == 1
    (line,) = everyone.stderr.splitlines()
    assert "key-value of n (up to version 0 of 3) is too large" in line
    assert (others.returncode, others.stderr) == (0, "")


def test_probe_fetches_everything_from_a_node_that_only_answers_v1():
    """A node that is set to V1 budgets for a compressed digest, so its answer to a V0 Syn is too large to send."""
    with crowded_node(NEWEST, 1, members=600) as nodes:
        answer = probe(nodes.address["n"], "test", timeout=2)
        assert probed_state(answer) == reported_state(nodes, "n")
    assert (answer.version, answer.is_complete) == (1, True)


@pytest.mark.long
def test_v0_probe_of_a_node_that_only_answers_v1_suggests_v1():
    with crowded_node(NEWEST, 1, members=600) as nodes, pytest.raises(NoAnswerError, match="it does answer V1"):
        probe(nodes.address["n"], "test", version=0, timeout=1, tries=1)


@pytest.mark.long
def test_probe_falls_back_to_syn_ack_if_the_node_cannot_answer_a_syn():
    """A 0.9 node budgets for our digest instead of its own, so its answer to an empty Syn is too large to send."""
    with crowded_node("0.9", 0, members=600) as nodes:
        answer = probe(nodes.address["n"], "test", timeout=1, tries=3)
        assert probed_state(answer) == reported_state(nodes, "n")
    assert (answer.is_complete, len(answer.members)) == (True, 601)


def test_answer_from_another_address_raises_an_error_that_names_it():
    port = free_port()
    node = {"version": NEWEST, "node_id": "n", "listen": f"0.0.0.0:{port}", "advertise": f"127.0.0.1:{port}"}
    with running_nodes(node), pytest.raises(NoAnswerError, match=rf"but 127\.0\.0\.1:{port} answered instead"):
        probe(f"127.0.0.2:{port}", "test", timeout=0.3, tries=2)


# --- probing changes nothing ---


def states_without_own_heartbeats(nodes):
    """Return everything that each node knows, except for its own heartbeat, which every message increments."""
    states = {node_id: nodes.ask(node_id, "state") for node_id in nodes.address}
    for node_id, state in states.items():
        (itself,) = [member for member in state["nodes"] if member["node_id"] == node_id]
        del itself["heartbeat"]
    return states


@every_release
def test_probe_changes_nothing_but_the_nodes_own_heartbeat(release, protocol):
    common = {"version": release, "protocol": protocol, "interval": NO_GOSSIP}
    large = common | {"node_id": "large", "keys": random_keys(count=601, size=250)}
    small = common | {"node_id": "small", "keys": random_keys(count=20, size=9)}
    with running_nodes(large, small) as nodes:
        nodes.wait_for_first_round("large")
        nodes.wait_for_first_round("small")
        assert nodes.ask("large", "gossip", peer=nodes.address["small"])["ok"]
        # These keys come in the Ack, so once they have arrived, the only handshake is over.
        wait_until_at_least(lambda: member_field(nodes, "small", "large", "max_version"), 1)
        before = states_without_own_heartbeats(nodes)

        # A probe that never has to retry only returns when the node has processed all of its requests.
        answers = [probe_node(nodes, node_id, protocol, watch=0.01) for node_id in ("large", "small")]

        assert states_without_own_heartbeats(nodes) == before
    assert [len(answer.members) for answer in answers] == [2, 2]
    assert answers[0].answers > 2


def listed_as(nodes, status):
    """Return the IDs of the members that the node "n" considers "live" or "dead"."""
    return [member["node_id"] for member in nodes.ask("n", "state")[status]]


def wait_until_established(nodes, member_id):
    """Wait until the node "n" has seen so many heartbeats of a member that it will soon notice if they stop."""
    wait_until_at_least(lambda: member_field(nodes, "n", member_id, "heartbeat"), 500)
    wait_until_contains(lambda: listed_as(nodes, "live"), member_id)


@pytest.mark.long
@pytest.mark.parametrize(("release", "protocol"), [("0.9", 0), ("0.11", 0), (NEWEST, 1)])
def test_probing_neither_keeps_alive_nor_revives_a_dead_member(release, protocol):
    seed = f"127.0.0.1:{free_port()}"
    common = {"version": release, "protocol": protocol, "seeds": [seed], "interval": 10, "dead_grace": 3000}
    with running_nodes(common | {"node_id": "n", "listen": seed, "keys": random_keys(count=300, size=300)}) as nodes:
        with running_nodes(common | {"node_id": "stopped", "keys": {"k": "v"}}):
            wait_until_established(nodes, "stopped")
        probe_node(nodes, "n", protocol)  # the member's last messages are ahead of this in the node's socket
        last_heartbeat = member_field(nodes, "n", "stopped", "heartbeat")
        probed_states = set()

        def probe_again():
            answer = probe_node(nodes, "n", protocol, watch=0.02)
            assert answer.answers > 2
            probed_states.update(member.state for member in answer.members if member.node_id == "stopped")

        def dead_after_probe():
            probe_again()
            return listed_as(nodes, "dead")

        def known_after_probe():
            probe_again()
            return list(nodes.members_known_to("n"))

        wait_until_contains(dead_after_probe, "stopped")
        assert member_field(nodes, "n", "stopped", "heartbeat") == last_heartbeat

        wait_until_equal(known_after_probe, ["n"])
        assert [known_after_probe() for _ in range(5)] == [["n"]] * 5
    assert probed_states == {"silent"}


# --- who is alive ---


@pytest.mark.long
def test_watch_classifies_members_as_alive_silent_or_ghost():
    seed = f"127.0.0.1:{free_port()}"
    common = {"version": NEWEST, "seeds": [seed], "interval": 10}
    first_run = common | {"node_id": "restarted", "generation": 1, "keys": {"run": "first"}}
    second_run = common | {"node_id": "restarted", "generation": 2, "keys": {"run": "second"}}

    def states(watch):
        return [(member.node_id, member.state) for member in probe(seed, "test", timeout=TIMEOUT, watch=watch).members]

    with running_nodes(common | {"node_id": "n", "listen": seed}) as nodes:
        with running_nodes(first_run, common | {"node_id": "gone"}):
            wait_until(lambda: member_field(nodes, "n", "restarted", "max_version"))
            wait_until_contains(lambda: nodes.members_known_to("n"), "gone")
        with running_nodes(second_run):
            expected = [("gone", "silent"), ("n", "alive"), ("restarted", "ghost"), ("restarted", "alive")]
            wait_until_equal(lambda: states(watch=0.5), expected)
            unwatched = states(watch=0)
            table = run("probe", seed, "--cluster", "test").stdout
            filtered = run(
                "probe", seed, "--cluster", "test", "--watch", 0, "--json", "--node", "rest*", "--key", "r?n"
            )

    assert {state for _, state in unwatched} == {None}
    assert "ghost (other generation)" in table
    members = json.loads(filtered.stdout)["members"]
    assert {member["generation_id"]: member["key_values"][0]["value"] for member in members} == {
        1: "first",
        2: "second",
    }
