# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests how the members of many cases are put on one node."""

import itertools
import random

import pytest

from scapy_chitchat import decode
from scapy_chitchat.fuzz.search.shared_node import MAX_DIGEST_BYTES, SharedNode, batches, distinct_members
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.records.sections import keys_of
from scapy_chitchat.replay.spawned.live_test import StoredCase, StoredKey, StoredMember
from scapy_chitchat.wire.protocol import MAX_DATAGRAM

NODE = ChitchatId("dut", 1, "127.0.0.1:7280")
OWN_ADDRESS = "127.0.0.1:9999"


def member(name, **keys):
    stored = (StoredKey(key, value, "Set") for key, value in keys.items())
    return StoredMember(ChitchatId(name, 1, "127.0.0.1:7281"), tuple(stored))


def shared_node(members):
    shared = SharedNode(NODE, OWN_ADDRESS)
    for distinct in members:
        shared.add(distinct)
    return shared


def keys_by_name(*cases):
    shared = shared_node(distinct_members(StoredCase(members=list(members)) for members in cases))
    return {update.member.node_id: {op.key: op.value for op in update.ops} for update in shared.updates}


def test_unchanged_member_is_only_added_once():
    cases = [(member("dave", a=value), member("erin", a="0")) for value in "12"]
    assert keys_by_name(*cases) == {"dave": {"a": "1"}, "erin": {"a": "0"}, "dave-2": {"a": "2"}}


def test_renamed_member_still_refers_to_itself():
    renamed = keys_by_name([member("dave", a="dave", b='{"id":"dave"}', c="127.0.0.1:7281")], [member("dave", a="")])
    assert renamed["dave"] == {"a": "dave", "b": '{"id":"dave"}', "c": OWN_ADDRESS}
    renamed = keys_by_name([member("dave", a="", b="")], [member("dave", a="dave", b='{"id":"dave"}')])
    assert renamed["dave-2"] == {"a": "dave-2", "b": '{"id":"dave-2"}'}


def test_members_that_refer_to_each_other_still_do():
    erin = member("erin", leader="dave")
    keys = keys_by_name([member("dave", leader=""), erin], [member("dave", leader="erin"), erin])
    assert (keys["dave-2"], keys["erin-2"]) == ({"leader": "erin-2"}, {"leader": "dave-2"})


def test_new_name_is_neither_the_nodes_nor_one_that_the_member_refers_to():
    assert list(keys_by_name([member("dut", successor="dut-2")])) == ["dut-3"]


def test_new_name_never_becomes_a_host():
    keys = keys_by_name(*([member("localhost", db="localhost:5432", n=n)] for n in "12"))
    assert keys["localhost-2"]["db"] == "localhost:5432"


def test_every_key_of_random_cases_arrives_within_the_size_limits():
    generator = random.Random(1)
    cases = []
    for number in range(60):
        keys = {f"k{key}": generator.randbytes(generator.choice([1, 30_000])).hex() for key in range(number % 4)}
        cases.append(StoredCase(members=[member(generator.choice(["a", "b" * 5000]), n=str(number), **keys)]))
    arrived = []
    for batch in batches(distinct_members(cases), NODE):
        shared = shared_node(batch)
        assert shared.digest_bytes <= MAX_DIGEST_BYTES
        assert max(map(len, shared.messages())) <= MAX_DATAGRAM
        arrived += [(op.key, op.value) for data in shared.messages() for op in keys_of(decode(data).delta)]
    assert sorted(arrived) == sorted(key[:2] for case in cases for key in case.members[0].keys)


@pytest.mark.parametrize("has_labels", [True, False])
@pytest.mark.parametrize("key_count", [2, 30])
def test_closest_case_and_each_mutated_key_get_a_life_of_their_own(key_count, has_labels):
    real = {f"key{number}": "7" for number in range(key_count)}
    cases = [StoredCase(members=[member("dave", **real)])]
    for value, key in itertools.product("012", real):
        comment = f"delta[1].value = '{value}' (key '{key}') mutation=1" if has_labels else ""
        cases.append(StoredCase(comment=comment, members=[member("dave", **real | {key: value})]))

    lives = list(batches(distinct_members(cases), NODE))
    mutated = [{key.key for distinct in life for key in distinct.member.keys if key.value != "7"} for life in lives]
    assert len(lives) == min(key_count + 1, 10)
    assert mutated[0] == set()
    assert sum(map(len, mutated)) == key_count
    assert sum(map(len, lives)) == len(cases)
