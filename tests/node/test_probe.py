# SPDX-License-Identifier: GPL-2.0-or-later
"""Talking to real nodes: probing them, answering them, and having them take what we built."""

from __future__ import annotations

import json
import re
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any
from unittest.mock import Mock

import pytest
from scapy.layers.inet import IP, UDP

from scapy_chitchat import (
    Chitchat,
    ChitchatAck,
    ChitchatSyn,
    ChitchatSynAck,
    KeyValueOp,
    NodeDigest,
    NodeOp,
)
from scapy_chitchat.net.targets import TargetError, split_target
from scapy_chitchat.node.answering_machine import ChitchatNode_am
from scapy_chitchat.node.members import KeyValue, Member, Membership
from scapy_chitchat.node.probe import BadClusterError, NoAnswerError, NotChitchatError, ProbeError, probe
from scapy_chitchat.records import classes
from tests.support.commands import run as command
from tests.support.peers import RunningNodes, free_port, running_nodes
from tests.support.systems import IS_WINE
from tests.support.typed_messages import decode_as
from tests.support.waiting import TIMEOUT, wait_until, wait_until_contains, wait_until_equal

# --- probe ---


@pytest.fixture(scope="module")
def nodes() -> Iterator[RunningNodes]:
    """One node of each version, IPv4 and IPv6, each a cluster of its own."""
    one_of_each = [
        {"version": version, "node_id": f"{version} {host}", "listen": f"{host}:0", "keys": {"k": version}}
        for version in ("0.9", "0.10", "0.11", "0.13")
        for host in ("127.0.0.1", "[::1]")
    ]
    with running_nodes(*one_of_each) as started:
        yield started


@pytest.mark.usefixtures("peer")
@pytest.mark.parametrize("host", ["127.0.0.1", "[::1]"])
@pytest.mark.parametrize(
    ("version", "protocol", "answered_in"),
    [("0.9", None, 0), ("0.10", None, 0), ("0.11", 0, 0), ("0.13", None, 1), ("0.13", 0, 0), ("0.13", 1, 1)],
)
def test_probe_returns_a_real_nodes_own_state(
    nodes: RunningNodes, host: str, version: str, protocol: int | None, answered_in: int
) -> None:
    name = f"{version} {host}"
    answer = probe(nodes.address[name], "test", version=protocol)
    assert answer.version == answered_in
    (member,) = answer.cluster.members
    known = nodes.members_known_to(name)[name]
    for key in ("node_id", "generation_id", "gossip_advertise_addr", "max_version", "last_gc_version"):
        assert getattr(member, key) == known[key]
    assert [(each.key, each.value, each.version, each.status) for each in member.keys] == [("k", version, 1, "Set")]
    assert answer.is_complete
    assert answer.answers == 1


@pytest.mark.long
@pytest.mark.usefixtures("peer")
def test_probe_changes_nothing_but_the_nodes_own_heartbeat() -> None:
    keys = {"a": "1", "b": "2"}
    with running_nodes(
        {"version": "0.13", "node_id": "one", "keys": keys, "interval": 60_000},
        {"version": "0.10", "node_id": "two", "keys": keys, "interval": 60_000},
    ) as nodes:
        assert nodes.ask("one", "gossip", peer=nodes.address["two"])["ok"]
        wait_until(lambda: know_each_other_and_are_quiet(nodes))
        before = views(nodes)
        for name in ("one", "two"):
            assert {each.node_id for each in probe(nodes.address[name], "test").cluster.members} == {"one", "two"}
        time.sleep(0.3)
        assert views(nodes) == before


def know_each_other_and_are_quiet(nodes: RunningNodes) -> bool:
    """Whether two nodes hold each other's keys, and nothing is under way any more."""
    before = views(nodes)
    time.sleep(0.5)
    keys = [len(entry["key_values"]) for state in before for entry in state["nodes"]]
    return keys == [2] * 4 and views(nodes) == before


def views(nodes: RunningNodes) -> list[dict[str, Any]]:
    """All that each knows, but for its own heartbeat: that rises with each message that it receives."""
    states = [nodes.ask(name, "state") for name in ("one", "two")]
    for state in states:
        for entry in state["nodes"]:
            if entry["node_id"] == state["node"]:
                del entry["heartbeat"]
    return states


@pytest.mark.usefixtures("peer")
def test_wrong_cluster_id_raises_bad_cluster_error(nodes: RunningNodes) -> None:
    with pytest.raises(BadClusterError, match="is not in cluster 'other'"):
        probe(nodes.address["0.13 127.0.0.1"], "other")


@pytest.mark.usefixtures("peer")
def test_v1_probe_of_an_old_node_suggests_v0(nodes: RunningNodes) -> None:
    with pytest.raises(NoAnswerError, match="only support V0"):
        probe(nodes.address["0.11 127.0.0.1"], "test", version=1, timeout=0.1, tries=2)


@pytest.mark.parametrize("host", ["127.0.0.1", "::1"])
@pytest.mark.skipif(IS_WINE, reason="Wine drops ICMP errors; test_socket_portability.py simulates them")
def test_probe_of_a_closed_port_fails_without_waiting_for_the_timeout(host: str) -> None:
    target = f"[{host}]:{free_port(host)}" if ":" in host else f"{host}:{free_port(host)}"
    started = time.monotonic()
    with pytest.raises(NoAnswerError, match="nothing is listening"):
        probe(target, "test", timeout=TIMEOUT, tries=1)
    assert time.monotonic() - started < TIMEOUT, "an answer was waited for"


@contextmanager
def peer_that_answers(*answers: bytes | None, host: str = "127.0.0.1") -> Iterator[str]:
    """Something at an address that gives these answers, one after the other; to None it keeps silent."""
    with socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET, socket.SOCK_DGRAM) as made:
        made.bind((host, 0))

        def serve() -> None:
            for answer in answers:
                try:
                    _, asker = made.recvfrom(65535)
                except OSError:
                    return
                if answer is not None:
                    made.sendto(answer, asker)

        thread = threading.Thread(target=serve, daemon=True)
        thread.start()
        yield f"{host}:{made.getsockname()[1]}"


def syn_ack(version: int = 1, max_version: int = 0) -> bytes:
    digest = [NodeDigest(node_id="n", max_version=max_version)]
    return bytes(Chitchat(version=version) / ChitchatSynAck(digest=digest))


@pytest.mark.long
def test_invalid_answer_raises_not_chitchat_error() -> None:
    with peer_that_answers(b"what?", b"\x53\xb0\0\1") as target, pytest.raises(NotChitchatError, match="field-short"):
        probe(target, "test", timeout=0.5, tries=2)
    with (
        peer_that_answers(bytes(Chitchat() / ChitchatAck())) as target,
        pytest.raises(NotChitchatError, match="it sent Ack"),
    ):
        probe(target, "test", timeout=0.5, tries=1)


def test_probe_retries_an_unanswered_syn() -> None:
    with peer_that_answers(None, None, syn_ack(version=0)) as target:
        answer = probe(target, "test", version=0, timeout=0.1, tries=100)
    assert [each.node_id for each in answer.members] == ["n"]
    with peer_that_answers(None, None) as target, pytest.raises(NoAnswerError, match="to 2 Syns in V0 or V1"):
        probe(target, "test", timeout=0.1, tries=2)


def test_probe_ignores_garbage_before_a_valid_answer() -> None:
    with peer_that_answers(b"what?", syn_ack()) as target:
        assert probe(target, "test", timeout=0.1, tries=100).version == 1


def test_probe_is_incomplete_if_the_node_stops_answering() -> None:
    with peer_that_answers(syn_ack(max_version=1)) as target:
        answer = probe(target, "test", timeout=0.05)
    assert not answer.is_complete
    assert answer.trouble == "it stopped answering"
    assert [(each.node_id, each.told_up_to, each.max_version, each.complete) for each in answer.members] == [
        ("n", 0, 1, False)
    ]


@pytest.mark.parametrize(
    "target", ["192.0.2.1:7280", "[2001:db8::1]:7280", "[::ffff:192.0.2.1]:7280", "255.255.255.255:1", "224.0.0.1:1"]
)
def test_probe_of_a_remote_address_needs_allow_remote(target: str) -> None:
    with pytest.raises(TargetError, match="--allow-remote"):
        probe(target, "test", timeout=0.01, tries=1)


@pytest.mark.parametrize(
    ("member", "why"),
    [
        ({"gossip_advertise_addr": "nonsense"}, "is not an IP address with a port"),
        ({"heartbeat": -1}, "NodeDigest.heartbeat: -1 does not fit in 64 bits"),
        ({"key_values": [{"key": "k" * 65536, "value": ""}]}, "KeyValueOp.key: 65,536 bytes"),
        ({"key_values": [{"key": "a", "value": "", "version": 3}] * 2}, "two keys of 'n' have the same version"),
        ({"key_values": 5}, "Expected"),
    ],
)
def test_from_json_rejects_a_member_that_cannot_be_encoded(member: dict[str, Any], why: str) -> None:
    described = {"cluster_id": "c", "members": [{"node_id": "n", "gossip_advertise_addr": "127.0.0.1:1", **member}]}
    with pytest.raises(ValueError, match=re.escape(why)):
        Membership.from_json(json.dumps(described))


def test_key_without_a_version_gets_the_next_free_one() -> None:
    keys = [KeyValue("a", "", 3), KeyValue("b", "", 2), KeyValue("c", "")]
    member = Member("n", "127.0.0.1:1", heartbeat=2**64 - 1, key_values=keys)
    assert [each.version for each in member.keys] == [3, 2, 4]
    machine = ChitchatNode_am(cluster=Membership("c", [member]))
    request = IP(src="127.0.0.1", dst="127.0.0.1") / UDP(sport=1, dport=1) / Chitchat() / ChitchatSyn(cluster_id="c")
    reply = decode_as(classes.SynAck, bytes(machine.make_reply(request)[Chitchat]))
    assert reply.digest[0].heartbeat == 2**64 - 1
    assert [op.version for op in reply.delta if isinstance(op, classes.KeyValueOp)] == [2, 3, 4]


def test_host_name_with_any_remote_address_needs_allow_remote(monkeypatch: pytest.MonkeyPatch) -> None:
    addresses = ["127.0.0.1", "192.0.2.7"]

    def resolve(host: str, port: int, **_: Any) -> list[Any]:
        return [(socket.AF_INET, socket.SOCK_DGRAM, 17, "", (ip, port)) for ip in addresses]

    monkeypatch.setattr(socket, "getaddrinfo", resolve)
    with pytest.raises(TargetError, match=r"192\.0\.2\.7 is not on this machine"):
        probe("both.example:7280", "test")
    addresses.pop()
    with pytest.raises(NoAnswerError):
        probe(f"both.example:{free_port()}", "test", timeout=0.1)


@pytest.mark.parametrize(
    ("target", "split"),
    [
        ("indexer-0:7281", ("indexer-0", 7281)),
        ("indexer-0", ("indexer-0", 7280)),
        ("[::1]:7281", ("::1", 7281)),
        ("[::1]", ("::1", 7280)),
        ("::1", ("::1", 7280)),
    ],
)
def test_split_target_returns_host_and_port(target: str, split: tuple[str, int]) -> None:
    assert split_target(target, 7280) == split


@pytest.mark.parametrize("target", ["", ":7280", "host:0", "host:70000", "host:port"])
def test_split_target_rejects_an_invalid_target(target: str) -> None:
    with pytest.raises(TargetError):
        split_target(target, 7280)


def test_unknown_host_name_raises_probe_error(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(socket, "getaddrinfo", Mock(side_effect=socket.gaierror(socket.EAI_NONAME, "unknown name")))
    with pytest.raises(ProbeError, match=r"nowhere\.invalid"):
        probe("nowhere.invalid:7280", "test")


@pytest.mark.long
@pytest.mark.usefixtures("peer")
def test_probe_command_prints_members_and_keys(nodes: RunningNodes) -> None:
    target = nodes.address["0.10 127.0.0.1"]
    shown = command("probe", target, "--cluster", "test", "--protocol", "0")
    assert (shown.returncode, shown.stderr) == (0, "")
    assert "1 member, 1 key\n" in shown.stdout
    assert "0.10 127.0.0.1" in shown.stdout
    told = json.loads(command("probe", target, "--cluster", "test", "--json").stdout)
    assert list(told) == [
        *("format", "address", "version", "seconds", "answers", "size", "watched", "complete", "trouble"),
        *("cluster_id", "members", "untold"),
    ]
    assert (told["complete"], told["members"][0]["told_up_to"], told["members"][0]["max_version"]) == (True, 1, 1)
    assert told["members"][0]["key_values"] == [{"key": "k", "value": "0.10", "version": 1, "status": "Set"}]
    assert told["format"] == "scapy-chitchat.cluster 1"
    assert Membership.from_json(json.dumps(told)).members[0].node_id == "0.10 127.0.0.1"


@pytest.mark.long
@pytest.mark.usefixtures("peer")
@pytest.mark.parametrize(
    ("arguments", "code", "says"),
    [
        (["TARGET", "--cluster", "other"], 1, "is not in cluster 'other'"),
        (["127.0.0.1:1", "--cluster", "test"], 1, "nothing is listening"),
        (["192.0.2.1:1", "--cluster", "test"], 2, "--allow-remote"),
        (["127.0.0.1:x", "--cluster", "test"], 2, "port"),
        (["127.0.0.1:1"], 2, "--cluster"),
    ],
)
def test_probe_command_fails_with_a_one_line_error(
    nodes: RunningNodes, arguments: list[str], code: int, says: str
) -> None:
    target = nodes.address["0.10 127.0.0.1"]
    done = command("probe", *(target if each == "TARGET" else each for each in arguments))
    assert (done.returncode, done.stdout) == (code, "")
    assert says in done.stderr
    assert done.stderr.count("\n") == 1


# --- what we build, taken by real nodes ---


@pytest.mark.usefixtures("peer")
@pytest.mark.parametrize(("version", "protocol"), [("0.13", 0), ("0.13", 1), ("0.10.1", 0)])
def test_real_node_stores_the_keys_of_a_crafted_syn_ack_and_ack(version: str, protocol: int) -> None:
    ours: dict[str, Any] = {"node_id": "ours", "generation_id": 3, "ip": "127.0.0.1", "port": free_port()}
    first = Chitchat(version=protocol) / ChitchatSynAck(
        digest=[NodeDigest(**ours, heartbeat=5, max_version=3)],
        delta=[
            NodeOp(**ours),
            KeyValueOp(key="color", value="green", version=1),
            KeyValueOp(key="gone", value="", version=2, status="Delete"),
            KeyValueOp(key="größe", value="日本" * 9000, version=3, status="DeleteAfterTtl"),
        ],
    )
    second = Chitchat(version=protocol) / ChitchatAck(
        delta=[NodeOp(**ours, from_version_excluded=3), KeyValueOp(key="color", value="blue", version=4)]
    )
    with (
        running_nodes({"version": version, "node_id": "real"}) as nodes,
        socket.socket(type=socket.SOCK_DGRAM) as sender,
    ):
        host, _, port = nodes.address["real"].rpartition(":")
        sender.sendto(bytes(first), (host, int(port)))
        wait_until_contains(lambda: nodes.members_known_to("real"), "ours")
        assert held(nodes) == [
            ("color", "green", 1, "Set"),
            ("gone", "", 2, "Delete"),
            ("größe", "日本" * 9000, 3, "DeleteAfterTtl"),
        ]
        sender.sendto(bytes(second), (host, int(port)))
        wait_until_equal(lambda: nodes.members_known_to("real")["ours"]["max_version"], 4)
        assert held(nodes)[0] == ("color", "blue", 4, "Set")
        assert nodes.ask("real", "state")["panics"] == 0


def held(nodes: RunningNodes) -> list[tuple[str, str, int, str]]:
    """The keys of our made-up node that the real one holds."""
    keys = nodes.members_known_to("real")["ours"]["key_values"]
    return sorted((each["key"], each["value"], each["version"], each["status"]) for each in keys)
