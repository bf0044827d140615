# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that replay into real nodes, and compare the outcome with the state that the nodes themselves report.

The ``node`` fixture is a fresh node in the cluster "laptop". Unless a test picks a release, it runs two of them.
"""

import json
import random
import re
from collections import Counter
from itertools import islice

import pytest
from msgspec import structs

from scapy_chitchat import encode, read_messages, replay_captures
from scapy_chitchat.records.classes import KeyValueOp
from scapy_chitchat.records.sections import delta_of
from scapy_chitchat.replay import Rewriting
from tests.replay.trials import Stored, piped, replay_to_fresh_node
from tests.support import PCAPS
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import run
from tests.support.peers import NO_GOSSIP, running_nodes
from tests.support.releases import NEWEST
from tests.support.replaying import ack_with_keys, keys_in_capture, member_syn, write_captured, write_messages
from tests.support.waiting import wait_until_equal

pytestmark = pytest.mark.usefixtures("peer", "private_network")

newest_release_only = pytest.mark.parametrize("node_release", [NEWEST])


def replay_to(node, capture, **options):
    return replay_captures(capture, node.address, cluster_id="laptop", asap=True, **options)


@pytest.fixture(scope="module")
def late_capture(tmp_path_factory):
    """A capture that starts when the members already have keys, and in which they go on to change some."""
    messages = list(read_messages(PCAPS / "v0-ipv6.pcap"))
    start = len(messages) // 3
    return write_captured(tmp_path_factory.mktemp("late") / "late.pcapng", messages[start : start + 300])


# --- whole captures ---


@pytest.mark.parametrize(
    ("node_release", "name"),
    [
        ("0.10", "v0-three-nodes.pcap"),
        ("0.10", "v1-five-nodes.pcap"),
        (NEWEST, "v1-five-nodes.pcap"),
        pytest.param("0.10", "v0-large-fragmented.pcap.gz", marks=pytest.mark.long),
        pytest.param(NEWEST, "v0-large-fragmented.pcap.gz", marks=pytest.mark.long),
    ],
)
def test_fresh_node_stores_all_keys_of_a_capture(node, name):
    protocol = 0 if node.version == "0.10" else None
    result = replay_to(node, PCAPS / name, rewriting=Rewriting(version=protocol), verify=False)
    assert (result.tally.skipped, result.failures, result.warnings) == ({}, [], [])
    expected = keys_in_capture(PCAPS / name)
    wait_until_equal(node.stored_keys, expected)


def test_node_stores_renamed_members_under_their_new_names(node, short_capture):
    rewriting = Rewriting(nodes={"node-0": "indexer"}, addresses={"127.0.0.1": "127.1.0.1"}, new_generation=True)
    replay_to(node, short_capture, rewriting=rewriting)
    expected = keys_in_capture(short_capture)
    expected["indexer", "127.1.0.1:7280"] = expected.pop(("node-0", "127.0.0.1:7280"))
    assert expected["indexer", "127.1.0.1:7280"] != {}
    assert node.stored_keys() == expected


@pytest.mark.parametrize(
    ("node_release", "name"),
    [
        ("0.10", "v0-gc-resets.pcap.gz"),
        (NEWEST, "v0-gc-resets.pcap.gz"),
        ("0.10", "v0-bad-cluster.pcap"),
        (NEWEST, "v0-v1-mixed-fragmented.pcap.gz"),
    ],
)
def test_unedited_capture_is_verified_without_warnings(node, name):
    result = replay_to(node, PCAPS / name, to_loopback=True)
    if name == "v0-bad-cluster.pcap":  # it has two clusters
        assert "merges several clusters (other-cluster, prod)" in result.warnings.pop()
    assert (result.verified, result.failures, result.warnings) == (True, [], [])


def test_real_node_with_a_member_at_two_addresses_causes_a_warning(node, short_capture):
    assert replay_to(node, short_capture).warnings == []
    assert replay_to(node, short_capture).warnings == []
    (warning,) = replay_to(node, short_capture, rewriting=Rewriting(addresses={"127.0.0.2": "127.0.0.9"})).warnings
    assert "duplicates of 1 member" in warning
    assert sorted(node_id for node_id, _ in node.stored_keys()) == ["node-0", "node-1", "node-1", "node-2"]


# --- answers ---


@newest_release_only
def test_replay_json_prints_every_answer_that_it_counts(node, short_capture):
    result = run("replay", "--to", node.address, "--json", "--rate", 1000, "--cluster-id", "laptop", short_capture)
    answers = [json.loads(line) for line in result.stdout.splitlines()]
    counts = Counter(answer["type"] for answer in answers)
    assert set(counts) == {"SynAck", "Ack"}
    assert {answer["source"] for answer in answers} == {node.address}
    assert f"answered    {len(answers)} of 21 " in result.stderr  # the capture has 12 Syns and 9 SynAcks


@newest_release_only
def test_replay_of_syns_from_another_cluster_exits_1(node, short_capture):
    result = run("replay", "--to", node.address, "--rate", 1000, "--type", "Syn", short_capture)
    assert result.returncode == 1
    assert re.search(r"BadCluster +[1-9]", result.stdout)
    assert "--cluster-id" in result.stderr


# --- gaps ---


def test_node_accepts_a_capture_that_starts_late_only_with_fill_gaps(node, late_capture):
    expected = keys_in_capture(late_capture)
    assert sum(map(len, expected.values())) > 0

    replay_to(node, late_capture)
    assert node.stored_keys() == {member: {} for member in expected}

    assert replay_to(node, late_capture, fill_gaps=True).failures == []
    assert node.stored_keys() == expected


@newest_release_only
def test_replay_verify_lists_the_keys_that_the_node_is_missing(node, late_capture):
    result = run("replay", "--verify", "--to", node.address, "--asap", "--cluster-id", "laptop", late_capture)
    assert result.returncode == 1
    assert re.search(r"node-\d \(\[::1\]:\d+, \d+\): key-\d is missing", result.stderr)
    assert "--fill-gaps" in result.stderr


@pytest.mark.parametrize(
    ("node_release", "options"), [("0.10", []), (NEWEST, ["--allow-remote"])], ids=["guarded", "unguarded"]
)
def test_ignored_deltas_are_reported_until_the_node_has_their_versions(node, options, tmp_path):
    capture = write_messages(tmp_path, [member_syn(max_version=6), ack_with_keys(6, after=5)])
    command = "replay", "--to", node.address, "--cluster-id", "laptop", *options, capture

    assert "ignored key updates from 1 member (a)" in run(*command).stderr
    assert list(node.stored_keys().values()) == [{}]

    assert run(*command, "--fill-gaps").stderr == ""
    assert run(*command).stderr == ""


def test_production_capture_is_verified_with_fill_gaps():
    with running_nodes({"version": NEWEST, "node_id": "n", "interval": NO_GOSSIP}) as nodes:
        capture, address = PCAPS / "quickwit-rolling-restart.pcap.gz", nodes.address["n"]
        result = replay_captures(capture, address, cluster_id="test", to_loopback=True, asap=True, fill_gaps=True)
        keys_on_node = sum(len(member["key_values"]) for member in nodes.ask("n", "state")["nodes"])
    assert (result.verified, result.failures, result.keys) == (True, [], keys_on_node)


def test_real_node_gets_late_keys_that_need_several_datagrams(tmp_path):
    values = {version: random.Random(version).randbytes(25_000).hex() for version in range(1, 7)}
    late = [ack_with_keys(version, after=version - 1, value=value) for version, value in values.items()]
    capture = write_messages(tmp_path, [ack_with_keys(7, after=6), *late])

    result, keys = replay_to_fresh_node(capture, NEWEST, Rewriting(), fill_gaps=True)

    assert keys == {("a", 1, f"k{version}"): Stored(version, value) for version, value in (values | {7: "v"}).items()}
    assert result.verified


@pytest.mark.parametrize(
    ("nodes", "expected_versions", "expected_failures"),
    [
        pytest.param({"a": "renamed a"}, {"k3": 3, "k1": 4, "k2": 5, "k4": 6}, 0, id="renamed"),
        pytest.param({}, {"k3": 3, "k4": 4}, 1, id="not renamed"),
    ],
)
def test_real_node_gets_late_keys_from_a_pipe_only_for_a_renamed_member(
    tmp_path, nodes, expected_versions, expected_failures
):
    capture = write_messages(tmp_path, [ack_with_keys(3, after=2), ack_with_keys(1, 2, 3), ack_with_keys(4, after=3)])
    result, keys = replay_to_fresh_node(piped(capture), NEWEST, Rewriting(nodes=nodes), fill_gaps=True)
    assert {key: stored.version for (_, _, key), stored in keys.items()} == expected_versions
    assert len(result.failures) == expected_failures


# --- changes that a node ignores ---

PROTOCOL_HINT = "the node only answered the V0 messages: if it is older than 0.12, add --protocol 0"


@pytest.mark.parametrize(
    ("node_release", "expected_warnings"),
    [("0.10", ["a (127.0.0.9:7280, 1) has heartbeat 5, but 9 was sent", PROTOCOL_HINT]), (NEWEST, [])],
    ids=["0.10", NEWEST],
)
def test_v1_heartbeat_that_an_old_node_ignores_causes_a_warning(node, tmp_path, expected_warnings):
    v0_syn, v1_syn = member_syn(heartbeat=5), structs.replace(member_syn(heartbeat=9), version=1)
    result = replay_to(node, write_messages(tmp_path, [v0_syn, v1_syn]))
    assert (result.failures, result.warnings) == ([], expected_warnings)
    assert result.verified == (expected_warnings == [])


def test_invalid_v1_request_does_not_make_a_node_look_old(node, tmp_path):
    truncated = encode(structs.replace(member_syn(), version=1))[:-1]
    assert PROTOCOL_HINT not in replay_to(node, write_messages(tmp_path, [member_syn(), truncated])).warnings


def with_edited_copy(messages, which):
    """Change the value in the first or last copy (``which`` is 0 or -1) of a key-value that is sent several times."""
    ops = [(index, op) for index, message in enumerate(messages) for op in delta_of(message) if type(op) is KeyValueOp]
    newest_versions = {(op.node_id, op.key): op.version for _, op in sorted(ops, key=lambda pair: pair[1].version)}
    copy_counts = Counter(op for _, op in ops if op.version == newest_versions[op.node_id, op.key])
    ((target, _),) = copy_counts.most_common(1)
    index = [index for index, op in ops if op == target][which]
    delta = tuple(structs.replace(op, value="edited") if op == target else op for op in messages[index].delta)
    return [*messages[:index], structs.replace(messages[index], delta=delta), *messages[index + 1 :]]


@pytest.mark.parametrize(("which", "is_stored"), [(0, True), (-1, False)], ids=["first copy", "last copy"])
def test_edit_is_either_stored_by_the_node_or_reported_as_ignored(node, tmp_path, which, is_stored):
    messages = [captured.message for captured in islice(read_messages(THREE_NODES_PCAP), 60)]
    result = replay_to(node, write_messages(tmp_path, with_edited_copy(messages, which)))

    values = [value for keys in node.stored_keys().values() for value, _, _ in keys.values()]
    assert ("edited" in values) is is_stored
    (warning,) = result.warnings  # if the node has stored the edit, it has ignored the original value instead
    assert ("=edited" in warning) is not is_stored
    assert not result.verified
