# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for MemberFactory, which copies the node's keys to simulated members.

Wherever those keys contain the node's own name, ID or address, each member should get its own instead.
"""

import json

import pytest

from scapy_chitchat.fuzz.search.key_learner import _is_fake
from scapy_chitchat.fuzz.search.members import MemberFactory, life_deviations
from scapy_chitchat.fuzz.strategies.deviations import PLAIN, Deviation
from scapy_chitchat.fuzz.strategies.keys import member_ids
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.replay import LoopbackAddresses

NODE = ChitchatId("host-2f9c", 7, "127.0.0.1:7280")
KEYS = {"node_id": "2f9c", "name": "host-2f9c", "grpc": "127.0.0.1:7281", "slots": "4"}


def members_of(node, keys, deviations):
    return MemberFactory(node, []).members(keys, deviations)


def test_each_member_gets_its_own_name_and_address_in_its_values():
    first, second = members_of(NODE, KEYS, [PLAIN, PLAIN])
    assert len({NODE.node_id, first.id.node_id, second.id.node_id}) == 3
    for member in (first, second):
        name = member.id.node_id
        host = member.id.gossip_advertise_addr.rpartition(":")[0]
        assert name.startswith("host-")
        assert host != "127.0.0.1"
        assert member.keys == {
            "node_id": name.removeprefix("host-"),
            "name": name,
            "grpc": f"{host}:7281",
            "slots": "4",
        }


def members_with_json_id(node_id):
    """Return 30 members of a node whose ID is 17, and which happens to have 17 cores as well."""
    return members_of(NODE._replace(node_id=node_id), {"meta": '{"id": 17, "cores": 17}'}, [PLAIN] * 30)


@pytest.mark.parametrize("node_id", ["17", "web-17", "web"])
def test_each_member_gets_its_own_id_in_a_json_value_and_keeps_other_numbers(node_id):
    values = [json.loads(member.keys["meta"]) for member in members_with_json_id(node_id)]
    ids = {value["id"] for value in values}
    assert len(ids) == 30
    assert 17 not in ids
    assert {value["cores"] for value in values} == {17}


@pytest.mark.parametrize("node_id", ["17", "web-17"])
def test_id_in_a_json_value_matches_the_name_of_the_member(node_id):
    for member in members_with_json_id(node_id):
        assert member.id.node_id.endswith(str(json.loads(member.keys["meta"])["id"]))


def test_life_deviations_reuse_the_name_and_addresses_of_the_node():
    by_life = {member.deviation.life: member for member in members_of(NODE, KEYS, life_deviations(NODE, KEYS))}
    assert by_life["node-name"].id.node_id == NODE.node_id
    assert by_life["node-name"].id.generation_id == NODE.generation_id + 1
    assert by_life["gossip-address"].id.gossip_advertise_addr == NODE.gossip_advertise_addr
    assert by_life["node-address"].deviation == Deviation("grpc", KEYS["grpc"], life="node-address")


def test_member_that_was_moved_from_a_docker_network_is_not_taken_for_a_simulated_one():
    assert not _is_fake(ChitchatId("a", 1, LoopbackAddresses().instead_of("172.17.0.2:7280")))
    assert _is_fake(next(member_ids([ChitchatId("a", 1, "127.0.0.1:7280")])))
