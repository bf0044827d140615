# SPDX-License-Identifier: GPL-2.0-or-later
"""Fake members get their own version of the node's name, address and IDs."""

import json

import pytest

from scapy_chitchat.fuzz.search.members import MemberFactory, life_deviations
from scapy_chitchat.fuzz.strategies.deviations import PLAIN, Deviation
from scapy_chitchat.records.identity import ChitchatId

NODE = ChitchatId("host-2f9c", 7, "127.0.0.1:7280")
KEYS = {"node_id": "2f9c", "name": "host-2f9c", "grpc": "127.0.0.1:7281", "slots": "4"}


def test_each_member_gets_its_own_name_and_address_in_its_values():
    members = MemberFactory(NODE, []).members(KEYS, [PLAIN, PLAIN])
    assert len({NODE.node_id, *(member.id.node_id for member in members)}) == 3
    for member in members:
        host = member.id.gossip_advertise_addr.rpartition(":")[0]
        assert member.id.node_id == member.keys["name"] == f"host-{member.keys['node_id']}"
        assert (member.keys["grpc"], member.keys["slots"]) == (f"{host}:7281", "4")
        assert host != "127.0.0.1"


@pytest.mark.parametrize("node_id", ["17", "web-17", "web"])
def test_each_member_gets_its_own_id_in_a_json_value(node_id):
    members = MemberFactory(NODE._replace(node_id=node_id), []).members(
        {"meta": '{"id": 17, "cores": 17}'}, [PLAIN] * 30
    )
    metas = [json.loads(member.keys["meta"]) for member in members]
    assert {meta["cores"] for meta in metas} == {17}
    assert len({17, *(meta["id"] for meta in metas)}) == 31
    assert node_id == "web" or all(
        each.id.node_id.endswith(str(meta["id"])) for each, meta in zip(members, metas, strict=True)
    )


def test_life_deviations_reuse_the_name_and_addresses_of_the_node():
    members = {each.deviation.life: each for each in MemberFactory(NODE, []).members(KEYS, life_deviations(NODE, KEYS))}
    assert members["node-name"].id[:2] == (NODE.node_id, 8)
    assert members["gossip-address"].id.gossip_advertise_addr == NODE.gossip_advertise_addr
    assert members["node-address"].deviation == Deviation("grpc", KEYS["grpc"], life="node-address")
