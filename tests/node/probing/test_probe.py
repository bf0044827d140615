# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for ``probe`` and the ``probe`` command against real nodes whose state fits in a single answer."""

import json

import pytest

from scapy_chitchat import Membership, probe
from scapy_chitchat.node.members import KeyValue
from scapy_chitchat.node.probing.probe import BadClusterError, NoAnswerError
from tests.support.commands import run
from tests.support.peers import free_port, running_nodes
from tests.support.releases import NEWEST
from tests.support.waiting import TIMEOUT


@pytest.fixture(scope="module")
def nodes(peer):
    """Nodes in the cluster "test" that don't know about each other. Each has the key "k", set to its release."""

    def node(node_id, release, host="127.0.0.1", **settings):
        return {"node_id": node_id, "version": release, "listen": f"{host}:0", "keys": {"k": release}, **settings}

    with running_nodes(
        *(node(release, release) for release in ("0.9", "0.10", "0.11", NEWEST)),
        *(node(f"{release} on IPv6", release, "[::1]") for release in ("0.9", NEWEST)),
        node("three keys", NEWEST, keys={"short": "v", "long": "Q" * 5000, "other": "x"}),
    ) as nodes:
        yield nodes


@pytest.mark.parametrize(
    ("node_id", "requested_protocol", "answered_protocol"),
    [
        ("0.9", None, 0),
        ("0.9 on IPv6", None, 0),
        ("0.10", None, 0),
        ("0.11", 0, 0),
        (NEWEST, None, 1),
        (NEWEST, 0, 0),
        (NEWEST, 1, 1),
        (f"{NEWEST} on IPv6", 0, 0),
        (f"{NEWEST} on IPv6", 1, 1),
    ],
)
def test_probe_returns_a_real_nodes_own_state(nodes, node_id, requested_protocol, answered_protocol):
    answer = probe(nodes.address[node_id], "test", version=requested_protocol)
    assert (answer.version, answer.answers, answer.is_complete) == (answered_protocol, 1, True)

    (member,) = answer.members
    own_state = nodes.members_known_to(node_id)[node_id]
    fields = "node_id", "generation_id", "gossip_advertise_addr", "max_version", "last_gc_version"
    assert {name: getattr(member, name) for name in fields} == {name: own_state[name] for name in fields}
    release = node_id.removesuffix(" on IPv6")
    assert member.keys == [KeyValue("k", release, version=1, status="Set")]


def test_wrong_cluster_id_raises_bad_cluster_error(nodes):
    with pytest.raises(BadClusterError, match="not in cluster 'other'"):
        probe(nodes.address[NEWEST], "other", timeout=TIMEOUT)


def test_v1_probe_of_an_old_node_suggests_v0(nodes):
    with pytest.raises(NoAnswerError, match="only support V0"):
        probe(nodes.address["0.11"], "test", version=1, timeout=0.2, tries=1)


# --- the command ---


def run_probe(address, *options):
    return run("probe", address, "--cluster", "test", "--watch", 0, *options)


def test_probe_command_prints_members_and_keys(nodes):
    result = run_probe(nodes.address["0.10"], "--protocol", 0)
    assert (result.returncode, result.stderr) == (0, "")
    assert "1 member, 1 key\n" in result.stdout
    assert ["0.10", "k", "0.10"] in [line.split()[:3] for line in result.stdout.splitlines()]


def test_probe_json_has_the_documented_fields(nodes):
    output = json.loads(run_probe(nodes.address[NEWEST], "--json").stdout)
    statistics = ["address", "version", "seconds", "answers", "size", "watched", "complete", "trouble"]
    assert list(output) == ["format", *statistics, "cluster_id", "members"]
    assert (output["format"], output["complete"]) == ("scapy-chitchat.cluster 1", True)
    (member,) = output["members"]
    assert (member["told_up_to"], member["max_version"]) == (1, 1)
    assert member["key_values"] == [{"key": "k", "value": NEWEST, "version": 1, "status": "Set"}]


def test_probe_json_can_be_loaded_as_a_membership(nodes):
    cluster = Membership.from_json(run_probe(nodes.address[NEWEST], "--json").stdout)
    assert [member.node_id for member in cluster.members] == [NEWEST]


def test_probe_command_limit_truncates_the_table_and_says_so(nodes):
    stdout = run_probe(nodes.address["three keys"], "--limit", 2).stdout
    assert "1 member, 3 keys" in stdout
    assert "and 1 more key: use --limit 0" in stdout
    assert stdout.count("Q") <= 200


def test_probe_command_limit_0_prints_every_key_in_full(nodes):
    stdout = run_probe(nodes.address["three keys"], "--limit", 0).stdout
    assert "more key" not in stdout
    assert stdout.count("Q") == 5000


def test_probe_command_lists_the_members_if_no_key_matches(nodes):
    result = run_probe(nodes.address["three keys"], "--key", "nothing*")
    assert result.returncode == 0
    (line,) = result.stderr.splitlines()
    assert "the members are three keys" in line


def assert_one_line_error(result, exit_code, fragment):
    assert (result.returncode, result.stdout) == (exit_code, "")
    (line,) = result.stderr.splitlines()
    assert fragment in line


def test_probe_command_with_the_wrong_cluster_exits_1(nodes):
    assert_one_line_error(run("probe", nodes.address[NEWEST], "--cluster", "other"), 1, "not in cluster 'other'")


@pytest.mark.usefixtures("private_network")
def test_probe_command_for_a_closed_port_exits_1():
    assert_one_line_error(run_probe(f"127.0.0.1:{free_port()}"), 1, "nothing is listening")


@pytest.mark.parametrize(
    ("arguments", "fragment"),
    [
        pytest.param("192.0.2.1:1 --cluster test", "--allow-remote", id="remote address"),
        pytest.param("127.0.0.1:x --cluster test", "port", id="invalid port"),
        pytest.param("127.0.0.1:1", "--cluster", id="no cluster"),
    ],
)
def test_probe_command_with_invalid_arguments_exits_2(monkeypatch, arguments, fragment):
    monkeypatch.setattr("scapy_chitchat.node.probing.probe.Line", lambda _: pytest.fail("a socket was opened"))
    assert_one_line_error(run("probe", *arguments.split()), 2, fragment)
