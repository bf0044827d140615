# SPDX-License-Identifier: GPL-2.0-or-later
"""The random lists and wrong lengths that fuzz() generates."""

import random
from itertools import pairwise
from operator import is_

import pytest
from scapy.packet import Raw, fuzz
from scapy.volatile import RandBin, RandChoice

from scapy_chitchat import (
    Chitchat,
    ChitchatSyn,
    ChitchatSynAck,
    KeyValueOp,
    NodeDigest,
    NodeOp,
)
from scapy_chitchat.wire import fuzzing
from scapy_chitchat.wire.draws import draw_items
from scapy_chitchat.wire.fuzzing import RandItems
from tests.wire.samples import ACK


@pytest.fixture
def chance(monkeypatch):
    """Seeds the choices of ``fuzz()`` about lists, and leaves out odd items."""
    monkeypatch.setattr(fuzzing, "random", random.Random(1))
    monkeypatch.setattr(fuzzing, "_ODD_LIST_CHANCE", 0)


def test_random_delta_starts_with_a_node_op_and_has_mostly_increasing_versions(chance):
    deltas = [RandItems([KeyValueOp, NodeOp], NodeOp)._fix() for _ in range(20)]
    assert {type(delta[0]) for delta in deltas if delta} == {NodeOp}
    steps = [b.version - a.version for delta in deltas for a, b in pairwise(delta) if type(a) is type(b) is KeyValueOp]
    assert sum(1 <= step <= 3 for step in steps) > len(steps) * 0.7
    nodes = [item for delta in deltas for item in delta if type(item) is NodeOp]
    assert sum(node.node_id.startswith("fuzz-") for node in nodes) > len(nodes) / 2
    assert sum(node.ip != "::1" for node in nodes) > len(nodes) / 2


def test_random_digest_lists_most_nodes_of_the_delta_unless_it_is_empty(chance):
    ids = [{"node_id": str(number), "generation_id": 1, "ip": "::1", "port": 9} for number in range(40)]
    empty, digest = [], [NodeDigest(**each) for each in ids[:10]]
    for each in (empty, digest):
        fuzzing._introduce_nodes(each, [*(NodeOp(**each) for each in ids), *[KeyValueOp()] * 9], NodeDigest)
    assert not empty
    assert 25 < len({entry.node_id for entry in digest}) == len(digest) < 40


def test_fuzz_keeps_a_list_that_was_emptied_or_appended_to():
    body = ChitchatSynAck(digest=[])
    body.delta.append(NodeOp(node_id="mine"))
    drawn = next(iter(fuzz(body)))
    assert (drawn.digest, [item.node_id for item in drawn.delta]) == ([], ["mine"])


def test_fuzz_only_falsifies_lengths_that_are_sent_and_not_set(monkeypatch):
    monkeypatch.setattr(fuzzing, "ODD_ONE_IN", 1)
    drawn = next(iter(fuzz(ChitchatSyn(digest=[], cluster_id_len=7)))).fields
    assert (drawn["cluster_id_len"], "digest_count" in drawn, "digest_blocks" in drawn) == (7, True, False)


def test_draw_items_only_shares_fixed_items_and_only_if_asked_to():
    fixed, stacked = Chitchat(ACK).delta
    stacked.add_payload(Raw(RandBin(3)))
    items = [fixed, stacked, KeyValueOp(key=RandBin(3)), b"raw"]
    for share in (False, True):
        assert list(map(is_, draw_items(items, share), items)) == [share, False, False, True]


def test_draw_and_build_leave_each_item_with_its_own_parent():
    body = Chitchat(ACK).payload
    body.delta[1].key = RandChoice("other")
    bytes(body)
    for each in (body, next(iter(body))):
        assert [item.parent is each for item in each.delta] == [True, True]
