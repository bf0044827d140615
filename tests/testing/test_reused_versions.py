# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that a node reads each of a test's own cases, even if they use the same version for different changes."""

import shlex

import pytest

from scapy_chitchat import ChitchatId, encode, probe
from scapy_chitchat.records.classes import Ack, KeyValueOp, NodeDigest, NodeOp, SynAck
from scapy_chitchat.testing.node import NodeUnderTest
from scapy_chitchat.testing.reused_versions import VersionHistory
from tests.support.fuzzing import real_node_command, spawns_real_node
from tests.support.replaying import write_messages

MEMBER = ChitchatId("m", 1, "127.0.0.1:7281")
DIGEST = (NodeDigest(*MEMBER, 1, 0, 0),)


def delta(value, version=1, key="api_addr"):
    return NodeOp(*MEMBER, 0, version - 1), KeyValueOp(key, value, version, "Set")


def syn_ack(*arguments, **options):
    return encode(SynAck(digest=DIGEST, delta=delta(*arguments, **options)))


def ack(*arguments, **options):
    return encode(Ack(delta=delta(*arguments, **options)))


def test_only_a_new_change_under_a_used_version_needs_a_fresh_node():
    history = VersionHistory()
    cases = [syn_ack("a"), ack("a"), syn_ack("b"), syn_ack("b"), syn_ack("c", version=2), syn_ack("a", key="other")]
    assert [history.add((case,)) for case in cases] == [None, None, (cases[2],), None, None, (cases[5],)]


def test_every_combination_in_a_grid_of_values_is_read():
    def case(first, second):
        return (encode(SynAck(digest=DIGEST, delta=(*delta(first), KeyValueOp("other", second, 2, "Set")))),)

    history = VersionHistory()
    grid = [case(first, second) for first in "ab" for second in "ab"]
    assert list(map(history.add, grid)) == [None, *grid[1:]]


def values_at(node):
    return [key.value for member in probe(node.address, "c").members if member.node_id == "m" for key in member.keys]


@pytest.mark.long
@spawns_real_node
@pytest.mark.parametrize(
    ("calls", "expected"),
    [
        pytest.param([[syn_ack("a"), syn_ack("b")]], ["b"], id="one call"),
        pytest.param([[syn_ack("a")], [syn_ack("b")]], ["b"], id="two calls"),
        pytest.param([[syn_ack("a"), [ack("b"), 0.01]]], ["b"], id="a case with a pause"),
        pytest.param([[syn_ack("a"), ack("a", version=5), ack("b", version=3)]], ["b"], id="a lower version"),
        pytest.param([[syn_ack("a"), ack("b")]], ["b"], id="an earlier case introduces the member"),
        pytest.param(
            [[syn_ack("worker", key="role"), ack("a", version=2), ack("b", version=2)]],
            ["worker", "b"],
            id="an earlier case has the previous version",
        ),
    ],
)
def test_node_stores_the_last_case(tmp_path, calls, expected):
    with NodeUnderTest(real_node_command(), cluster_id="c", findings=tmp_path) as node:
        for cases in calls:
            node.assert_survives(cases)
        assert values_at(node) == expected


@pytest.mark.long
@spawns_real_node
def test_messages_of_a_capture_all_go_to_one_node(tmp_path):
    with NodeUnderTest(real_node_command(), cluster_id="c", findings=tmp_path) as node:
        node.replay_capture(write_messages(tmp_path, [syn_ack("a", key="role"), syn_ack("b", key="role")]))
        assert values_at(node) == ["a"]


@pytest.mark.long
@spawns_real_node
def test_value_in_the_middle_of_a_list_fails_the_test(peer, tmp_path):
    command = f"{shlex.quote(str(peer.with_name('job-runner')))} --interval 3600000 --listen {{listen}}"
    with NodeUnderTest(command, cluster_id="jobs", findings=tmp_path) as node, pytest.raises(AssertionError) as raised:
        node.assert_survives([syn_ack(value) for value in ("127.0.0.1:7281", "?", "127.0.0.1:7282")])
    assert "job-runner.rs" in str(raised.value)
