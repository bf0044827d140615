# SPDX-License-Identifier: GPL-2.0-or-later
"""Probes of real nodes that hold more than an answer does: all of it is told, and the nodes are left as they were."""

from __future__ import annotations

import json
import random
import socket
import string
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

import pytest

from scapy_chitchat import Chitchat, ChitchatAck, ChitchatSynAck, KeyValueOp, NodeDigest, NodeOp
from scapy_chitchat.node.probe import Answer, NoAnswerError, probe
from scapy_chitchat.node.probe_answers import ToldMember
from tests.support.commands import run
from tests.support.peers import RunningNodes, free_port, running_nodes
from tests.support.programs import needs_peer
from tests.support.waiting import wait_until, wait_until_at_least, wait_until_equal

pytestmark = [
    needs_peer,
    pytest.mark.long,  # real nodes with more than an answer holds
]

EACH = [("0.9", 0), ("0.10", 0), ("0.11", 0), ("0.13", 0), ("0.13", 1)]
"""Versions, and the protocol version that they are set to."""
each_version = pytest.mark.parametrize(("version", "protocol"), EACH)

QUIET = 60_000
"""A gossip interval that no test waits for."""

TOO_LARGE = 65_480
"""Bytes of a value that with its key and its node's id fits no datagram."""


def text(size: int, source: random.Random) -> str:
    """Text that does not pack well."""
    return "".join(source.choices(string.ascii_letters + string.digits, k=size))


def keys(count: int, size: int) -> dict[str, str]:
    source = random.Random(count)
    return {f"key-{number}": text(size, source) for number in range(count)}


def as_told(members: list[ToldMember]) -> dict[Any, Any]:
    """What was told of each member."""
    return {
        member.chitchat_id: (
            member.max_version,
            member.last_gc_version,
            {(each.key, each.value, each.version, each.status) for each in member.keys},
        )
        for member in members
    }


def as_held(nodes: RunningNodes, name: str) -> dict[Any, Any]:
    """What a node holds of each member, in the same way."""
    return {
        (node["node_id"], node["generation_id"], node["gossip_advertise_addr"]): (
            node["max_version"],
            node["last_gc_version"],
            {(each["key"], each["value"], each["version"], each["status"]) for each in node["key_values"]},
        )
        for node in nodes.ask(name, "state")["nodes"]
    }


# --- all of it ---


@each_version
@pytest.mark.parametrize(("count", "size"), [(601, 250), (2000, 100)])
def test_probe_fetches_keys_that_need_several_answers(version: str, protocol: int, count: int, size: int) -> None:
    node = {"version": version, "protocol": protocol, "node_id": "full", "keys": keys(count, size)}
    with running_nodes(node) as nodes:
        answer = probe(nodes.address["full"], "test", version=protocol, timeout=5)
        assert answer.answers > 1
        assert answer.is_complete
        assert as_told(answer.members) == as_held(nodes, "full")
        assert len(answer.members[0].keys) == count
        assert answer.members[0].told_up_to == count


@pytest.mark.parametrize(("version", "protocol"), [("0.9", 0), ("0.13", 1)])
def test_probe_fetches_all_members_of_a_large_cluster(version: str, protocol: int) -> None:
    port = free_port()
    plain = {"version": version, "protocol": protocol, "interval": 500, "seeds": [f"127.0.0.1:{port}"]}
    names = [f"node-{number}" for number in range(16)]
    members = [{**plain, "node_id": name, "keys": keys(400, 10 * number)} for number, name in enumerate(names, 1)]
    members[0]["listen"] = f"127.0.0.1:{port}"
    with running_nodes(*members) as nodes:
        wait_until(lambda: all(holds_all(nodes, name) for name in names), timeout=90)
        answer = probe(nodes.address[names[0]], "test", version=protocol, timeout=5)
        assert answer.is_complete
        assert as_told(answer.members) == as_held(nodes, names[0])


def holds_all(nodes: RunningNodes, name: str) -> bool:
    held = as_held(nodes, name)
    return len(held) == 16 and all(len(told) == 400 for _, _, told in held.values())


@each_version
def test_probe_matches_the_node_after_garbage_collection(version: str, protocol: int) -> None:
    node = {"version": version, "protocol": protocol, "node_id": "n", "keys": keys(300, 300), "grace": 300}
    with running_nodes(node) as nodes:
        for number in (3, 77, 200):
            nodes.ask("n", "delete", key=f"key-{number}")
        nodes.ask("n", "set_with_ttl", key="passing", value="v")
        wait_until_at_least(lambda: nodes.members_known_to("n")["n"]["last_gc_version"], 303)
        nodes.ask("n", "set_with_ttl", key="again", value="v")
        answer = probe(nodes.address["n"], "test", version=protocol, timeout=5)
        wait_until(
            lambda: (
                nodes.members_known_to("n")["n"]["last_gc_version"] == nodes.members_known_to("n")["n"]["max_version"]
            )
        )
        later = probe(nodes.address["n"], "test", version=protocol, timeout=5)
        assert as_told(later.members) == as_held(nodes, "n")
    assert answer.is_complete
    assert later.is_complete


@each_version
def test_oversized_value_marks_its_member_as_stuck_and_hides_no_others(version: str, protocol: int) -> None:
    large = {f"large-{number}": "x" * TOO_LARGE for number in range(3)}
    node = {"version": version, "protocol": protocol, "node_id": "full", "keys": large, "interval": QUIET}
    with running_nodes(node) as nodes:
        fill(nodes.address["full"], protocol, members=3, values=90)
        wait_until_equal(lambda: len(nodes.members_known_to("full").get("crowd-0000", {}).get("key_values", [])), 90)
        target = nodes.address["full"]
        answer = probe(target, "test", version=protocol, timeout=5)
        held = as_held(nodes, "full")
        done = run("probe", target, "--cluster", "test")
        other = run("probe", target, "--cluster", "test", "--node", "crowd-*")
    stuck = [each for each in answer.members if not each.complete]
    assert [(each.node_id, each.stuck, each.told_up_to, each.max_version) for each in stuck] == [("full", True, 0, 3)]
    told = as_told(answer.members)
    told.pop(stuck[0].chitchat_id)
    held.pop(stuck[0].chitchat_id)
    assert told == held
    assert (answer.trouble, answer.is_complete) == ("", False)
    assert done.returncode == 1
    assert "the next key-value of full (up to version 0 of 3) is too large to fit in a datagram" in done.stderr
    assert done.stderr.count("\n") == 1
    assert (other.returncode, other.stderr) == (0, "")


# --- nodes whose answers fit no datagram ---


def fill(target: str, version: int, *, members: int, values: int) -> None:
    """Make a node hold members that are not there; the first of them has ``values`` keys."""
    crowd: list[dict[str, Any]] = [
        {"node_id": f"crowd-{number:04}", "ip": f"127.99.{number >> 8}.{number & 255}", "port": 9}
        for number in range(members)
    ]
    source = random.Random(1)
    host, _, port = target.rpartition(":")
    with socket.socket(type=socket.SOCK_DGRAM) as opened:
        opened.connect((host, int(port)))
        digest = [NodeDigest(**each, heartbeat=2) for each in crowd]
        opened.send(bytes(Chitchat(version=version) / ChitchatSynAck(digest=digest)))
        for first in range(0, values, 30):
            ops = [
                KeyValueOp(key=f"k{number}", value=text(900, source), version=number + 1)
                for number in range(first, min(first + 30, values))
            ]
            delta = [NodeOp(**crowd[0], from_version_excluded=first), *ops]
            opened.send(bytes(Chitchat(version=version) / ChitchatAck(delta=delta)))


@contextmanager
def filled(version: str, protocol: int, members: int) -> Iterator[RunningNodes]:
    node = {"version": version, "protocol": protocol, "node_id": "full", "interval": QUIET}
    with running_nodes(node) as nodes:
        fill(nodes.address["full"], protocol, members=members, values=100)
        wait_until_equal(lambda: len(nodes.members_known_to("full").get("crowd-0000", {}).get("key_values", [])), 100)
        yield nodes


def test_probe_fetches_everything_from_a_node_that_only_answers_v1() -> None:
    with filled("0.13", 1, members=600) as nodes:
        answer = probe(nodes.address["full"], "test")
        assert (answer.version, answer.is_complete) == (1, True)
        assert as_told(answer.members) == as_held(nodes, "full")
        with pytest.raises(NoAnswerError, match=r"to 2 Syns in V0, but it does answer V1"):
            probe(nodes.address["full"], "test", version=0, timeout=0.2, tries=2)


def test_probe_falls_back_to_syn_ack_if_the_node_cannot_answer_a_syn() -> None:
    with filled("0.9", 0, members=600) as nodes:
        answer = probe(nodes.address["full"], "test", timeout=1, tries=3)
        assert answer.is_complete
        assert as_told(answer.members) == as_held(nodes, "full")
        assert len(answer.members) == 601


def test_answer_from_another_address_raises_an_error_that_names_it() -> None:
    port = free_port("0.0.0.0")
    node = {"version": "0.13", "node_id": "n", "listen": f"0.0.0.0:{port}", "advertise": f"127.0.0.1:{port}"}
    with running_nodes(node), pytest.raises(NoAnswerError, match=rf"but 127\.0\.0\.1:{port} answered instead"):
        probe(f"127.0.0.2:{port}", "test", timeout=0.2, tries=2)


# --- nothing changes ---


@each_version
def test_probe_with_several_requests_changes_nothing_in_the_cluster(version: str, protocol: int) -> None:
    plain = {"version": version, "protocol": protocol, "interval": QUIET}
    with running_nodes(
        {**plain, "node_id": "one", "keys": keys(601, 250)}, {**plain, "node_id": "two", "keys": keys(20, 9)}
    ) as nodes:
        for _ in range(4):
            assert nodes.ask("one", "gossip", peer=nodes.address["two"])["ok"]
        wait_until(lambda: set(nodes.members_known_to("one")) == set(nodes.members_known_to("two")) == {"one", "two"})
        before = settled(nodes)
        asked = [
            probe(nodes.address[name], "test", version=protocol, timeout=5, watch=0.05).answers
            for name in ("one", "two")
        ]
        assert asked[0] > 2
        assert settled(nodes) == before


def settled(nodes: RunningNodes) -> list[dict[str, Any]]:
    """All that two nodes know but for their own heartbeats, which rise with each message; once it is at rest."""

    def views() -> list[dict[str, Any]]:
        states = [nodes.ask(name, "state") for name in ("one", "two")]
        for state in states:
            state["nodes"] = [
                {**each, "heartbeat": 0} if each["node_id"] == state["node"] else each for each in state["nodes"]
            ]
        return states

    last: list[Any] = [None, None, None]

    def is_at_rest() -> bool:
        last.append(views())
        del last[0]
        return bool(last[0] == last[1] == last[2])

    wait_until(is_at_rest)
    return last[0]  # type: ignore[no-any-return]


@each_version
def test_probing_neither_keeps_alive_nor_revives_a_dead_member(version: str, protocol: int) -> None:
    port = free_port()
    plain = {"version": version, "protocol": protocol, "seeds": [f"127.0.0.1:{port}"], "interval": 10}
    plain["dead_grace"] = 3000
    asked = {**plain, "node_id": "asked", "listen": f"127.0.0.1:{port}", "keys": keys(300, 300)}
    with running_nodes(asked) as nodes:
        with running_nodes({**plain, "node_id": "mortal", "keys": {"k": "v"}}):
            wait_until(lambda: has_lived(nodes, "mortal"))
        # its last messages may still wait in the socket, and this answer comes after them
        probe(nodes.address["asked"], "test", version=protocol, timeout=2)
        heartbeat = nodes.members_known_to("asked")["mortal"]["heartbeat"]
        states: list[str] = []

        def until(condition: Callable[[], bool]) -> None:
            """Ask, and ask on, without a pause, until then."""

            def holds() -> bool:
                answer = probe(nodes.address["asked"], "test", version=protocol, timeout=2, watch=0.02)
                assert answer.answers > 2
                states.extend(each.state or "" for each in answer.members if each.node_id == "mortal")
                return condition()

            wait_until(holds)

        until(lambda: "mortal" in listed(nodes, "dead"))
        assert nodes.members_known_to("asked")["mortal"]["heartbeat"] == heartbeat
        until(lambda: "mortal" not in nodes.members_known_to("asked"))
        assert "alive" not in states[1:]
        for _ in range(5):
            until(lambda: True)
        assert "mortal" not in nodes.members_known_to("asked")


def has_lived(nodes: RunningNodes, name: str) -> bool:
    """Whether a node is listed as alive and has sent so many heartbeats that its silence will soon be noticed."""
    return name in listed(nodes, "live") and bool(nodes.members_known_to("asked")[name]["heartbeat"] > 500)


def listed(nodes: RunningNodes, what: str) -> set[str]:
    return {each["node_id"] for each in nodes.ask("asked", "state")[what]}


# --- who is alive ---


def test_watch_classifies_members_as_alive_silent_or_ghost() -> None:
    port = free_port()
    seeds = {"version": "0.13", "seeds": [f"127.0.0.1:{port}"], "interval": 10}
    with running_nodes({**seeds, "node_id": "asked", "listen": f"127.0.0.1:{port}"}) as nodes:
        with running_nodes(
            {**seeds, "node_id": "restarted", "generation": 1, "keys": {"run": "first"}},
            {**seeds, "node_id": "gone", "generation": 1},
        ):
            wait_until(lambda: has_lived(nodes, "restarted") and has_lived(nodes, "gone"))
        with running_nodes({**seeds, "node_id": "restarted", "generation": 2, "keys": {"run": "second"}}):
            wait_until_equal(lambda: len(nodes.ask("asked", "state")["live"]), 2)
            target = nodes.address["asked"]
            answer = wait_until(lambda: seen_alive(probe(target, "test", watch=0.5)))
            shown = run("probe", target, "--cluster", "test")
            told = run("probe", target, "--cluster", "test", "--json", "--node", "rest*", "--key", "r?n")
            assert probe(target, "test").members[0].state is None
    assert [(each.node_id, each.state) for each in answer.members] == [
        *(("asked", "alive"), ("gone", "silent"), ("restarted", "ghost"), ("restarted", "alive"))
    ]
    assert "ghost (other generation)" in shown.stdout
    runs = [(each["generation_id"], each["key_values"][0]["value"]) for each in json.loads(told.stdout)["members"]]
    assert runs == [(1, "first"), (2, "second")]


def seen_alive(answer: Answer) -> Answer | None:
    """The answer, once the restarted node was seen to move; a starved machine may take longer."""
    return answer if [each.state for each in answer.members].count("alive") == 2 else None


def test_probe_command_limit_truncates_the_table_and_says_so() -> None:
    values = {"short": "v", "long": "Q" * 5000, "other": "x"}
    with running_nodes({"version": "0.13", "node_id": "n", "keys": values}) as nodes:
        asked = ["probe", nodes.address["n"], "--cluster", "test", "--watch", "0"]
        cut = run(*asked, "--limit", "2")
        whole = run(*asked, "--limit", "0")
        none = run(*asked, "--key", "nothing*")
    assert "1 member, 3 keys" in cut.stdout
    assert "and 1 more key: use --limit 0 or --json to see everything" in cut.stdout
    assert "Q" * 201 not in "".join(cut.stdout.split())
    assert "more key" not in whole.stdout
    assert whole.stdout.count("Q") == 5000
    assert (none.returncode, none.stderr.count("\n")) == (0, 1)
    assert "no member or key matches --node and --key; the members are " in none.stderr
