# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests which versions the edits to a simulated member get. test_edit_scripts.py tries random ones."""

import gc
from copy import copy, deepcopy

import pytest
from scapy.layers.inet import UDP
from scapy.layers.inet6 import IPv6

from scapy_chitchat import ChitchatNode_am, decode, encode
from scapy_chitchat.node.members import KeyValue, Member, Membership
from scapy_chitchat.records.classes import NodeDigest, Syn
from scapy_chitchat.wire.protocol import MAX_U64
from tests.support.call_counts import count_calls
from tests.support.model_node import ModelNode
from tests.support.releases import NEWEST
from tests.support.replaying import MEMBER_ID


def member_with(key_values, **fields):
    return Member(**MEMBER_ID._asdict(), key_values=key_values, **fields)


def gossip(node, cluster):
    """Have a model of a node fetch what it's missing, and return the values that it then has."""
    node.receive(cluster.answer(Syn(cluster_id="c", digest=node.digest())))
    return {key: value for key, (value, _) in node.replicas[MEMBER_ID].live_keys().items()}


def announced(member):
    """Return a cluster with one member, and a node that is up to date with it."""
    cluster, node = Membership("c", [member]), ModelNode(NEWEST)
    gossip(node, cluster)
    return cluster, node


# --- new and edited keys ---


@pytest.mark.parametrize(("version", "expected"), [(4, 10), (0, 10), (6, 10), (50, 50), (5, 5)])
def test_edited_key_gets_the_next_version_unless_the_user_chose_a_free_one(version, expected):
    member = member_with([KeyValue(f"k{version}", "v", version) for version in (4, 6, 9)])
    cluster = Membership("c", [member])
    cluster.answer(Syn(cluster_id="c"))
    member.keys[0].value, member.keys[0].version = "new", version
    for _ in range(2):
        answer = cluster.answer(Syn(cluster_id="c"))
        assert {op.key: op.version for op in answer.delta[1:]} == {"k4": expected, "k6": 6, "k9": 9}
        assert answer.digest[0].max_version == max(expected, 9)


def test_key_with_the_version_that_a_removal_used_up_is_still_sent():
    member = member_with({"a": "", "b": ""})
    cluster = Membership("c", [member])
    for _ in range(2):
        caught_up = cluster.answer(Syn(cluster_id="c")).digest
        member.key_values = member.keys[:1]
    member.keys.append(KeyValue("c", "", version=3))
    assert [op.key for op in cluster.answer(Syn(cluster_id="c", digest=caught_up)).delta[1:]] == ["c"]


@pytest.mark.parametrize("stale", [1, 3])
def test_deliberately_stale_versions_are_sent_as_they_are(stale):
    cluster = Membership("c", [member_with([KeyValue("a", "new", version=9)])])
    cluster.members[0].max_version = 8
    assert cluster.answer(Syn(cluster_id="c")).digest[0].max_version == 8
    cluster.members[0] = member_with([KeyValue("a", "old", version=stale)])
    assert cluster.answer(Syn(cluster_id="c")).delta[1].version == stale


@pytest.mark.parametrize("prepare", [lambda member: member, deepcopy], ids=["same", "copy"])
def test_switching_between_prepared_members_sends_each_change(prepare):
    cluster = Membership("c")
    digest = ()
    for member in [member_with({"a": "up"}), member_with({"a": "down"})] * 2:
        cluster.members = [prepare(member)]
        answer = cluster.answer(Syn(cluster_id="c", digest=digest))
        assert [op.value for op in answer.delta[1:]] == [member.keys[0].value]
        digest = answer.digest


def test_key_that_is_added_before_the_first_answer_raises_max_version():
    member = member_with([])
    member.keys.append(KeyValue("a", "", version=2))
    assert Membership("c", [member]).answer(Syn(cluster_id="c")).digest[0].max_version == 2


def test_reloaded_member_that_reuses_a_version_sends_each_change():
    cluster = Membership("c")
    for version, value in enumerate("abcd", 1):
        cluster.members = [member_with([KeyValue("k", value, version=1)])]
        _, op = cluster.answer(Syn(cluster_id="c")).delta
        assert (op.value, op.version) == (value, version)


def test_unused_version_below_a_new_last_gc_version_is_kept():
    member = member_with({"a": ""})
    cluster = Membership("c", [member])
    cluster.answer(Syn(cluster_id="c"))
    member.key_values = [KeyValue("a", "survivor", version=5), KeyValue("b", "", version=12)]
    member.last_gc_version = 10
    assert [op.version for op in cluster.answer(Syn(cluster_id="c")).delta[1:]] == [5, 12]


def test_removal_is_sent_if_the_user_only_raises_last_gc_version():
    member = member_with({"a": "", "b": ""})
    cluster = Membership("c", [member])
    caught_up = cluster.answer(Syn(cluster_id="c")).digest
    del member.keys[0]
    member.last_gc_version = 5
    node_op, key = cluster.answer(Syn(cluster_id="c", digest=caught_up)).delta
    assert (node_op.last_gc_version, node_op.from_version_excluded, key.key) == (5, 0, "b")


def test_member_that_is_partway_through_a_reset_can_still_gain_and_lose_keys():
    cluster = Membership("c", [member_with({"a": ""})])
    digest = cluster.answer(Syn(cluster_id="c")).digest
    # Each step has the member's versions, and the version after which the answer should start. 0 is a reset.
    for versions, expected_start in [([4], 0), ([4, 5], 4), ([5], 0)]:
        keys = [KeyValue(f"k{version}", "", version) for version in versions]
        cluster.members = [member_with(keys, last_gc_version=9)]
        answer = cluster.answer(Syn(cluster_id="c", digest=digest))
        node_op, key = answer.delta
        assert (node_op.from_version_excluded, key.version) == (expected_start, versions[-1])
        digest = answer.digest


def test_key_gets_a_new_version_if_its_own_was_already_announced_as_max_version():
    member = member_with({"a": "old"})
    cluster, node = announced(member)
    member.max_version += 1
    gossip(node, cluster)
    member.keys[0].value, member.keys[0].version = "new", member.max_version
    assert gossip(node, cluster) == {"a": "new"}


def test_two_keys_with_the_same_unused_version_are_both_sent():
    member = member_with([])
    cluster, node = announced(member)
    member.keys.extend([KeyValue("a", "1", version=7), KeyValue("b", "2", version=7)])
    assert gossip(node, cluster) == {"a": "1", "b": "2"}


def test_deletion_gets_a_version_above_last_gc_version():
    member = member_with([KeyValue("a", "", version=4)], last_gc_version=9)
    cluster, node = announced(member)
    member.keys[0].status = "Delete"
    assert gossip(node, cluster) == {}


def test_copied_key_is_not_taken_for_stale_if_we_chose_its_version():
    cluster, node = announced(member_with([KeyValue("a", "old", version=9)]))
    cluster.members = [member_with(list(map(copy, member_with({"a": "new"}).keys)))]
    assert gossip(node, cluster) == {"a": "new"}


# --- removed keys ---


def test_removal_keeps_the_keys_that_are_expiring():
    member = member_with([KeyValue("a", ""), KeyValue("b", "2", status="DeleteAfterTtl"), KeyValue("c", "3")])
    cluster, node = announced(member)
    del member.keys[0]
    assert gossip(node, cluster) == {"b": "2", "c": "3"}


@pytest.mark.parametrize("status", ["Set", "DeleteAfterTtl", "Delete"])
def test_removed_key_disappears_from_a_node_that_missed_its_last_change(status):
    member = member_with({"a": "1", "b": "2"})
    cluster, node = announced(member)
    member.keys[0].status = status
    gossip(ModelNode(NEWEST), cluster)
    del member.keys[0]
    assert gossip(node, cluster) == {"b": "2"}


@pytest.mark.parametrize("is_added_later", [False, True], ids=["from the start", "added later"])
def test_removing_a_key_that_was_only_ever_deleted_changes_no_version(is_added_later):
    keys = [KeyValue("a", "1", version=1), KeyValue("b", "", version=2, status="Delete")]
    member = member_with(keys[:1] if is_added_later else keys[:])
    cluster, node = announced(member)
    member.key_values = keys
    gossip(node, cluster)
    del member.keys[1]
    answer = cluster.answer(Syn(cluster_id="c"))
    assert (answer.digest[0].last_gc_version, answer.digest[0].max_version) == (0, 2)
    assert [(op.key, op.version) for op in answer.delta[1:]] == [("a", 1)]


@pytest.mark.parametrize("status", ["DeleteAfterTtl", "Delete"])
def test_garbage_collection_by_the_user_does_not_make_nodes_start_over(status):
    member = member_with([KeyValue("a", "", status=status), KeyValue("b", "")])
    cluster, node = announced(member)
    del member.keys[0]
    member.last_gc_version = 1
    assert cluster.answer(Syn(cluster_id="c", digest=node.digest())).delta == ()


def test_rebuilt_member_delivers_a_removal_and_the_edits_after_it():
    task, state = KeyValue("task", "", version=1), KeyValue("state", "starting", version=2)
    cluster, prompt_node = announced(member_with([task, state]))
    late_node = deepcopy(prompt_node)
    ready, role = KeyValue("state", "ready", version=3), KeyValue("role", "indexer", version=4)
    for keys in [state], [ready], [ready, role]:
        expected = {key.key: key.value for key in keys}
        for node in prompt_node, deepcopy(late_node):
            cluster.members = [member_with(keys)]
            assert gossip(node, cluster) == expected


def test_rebuilt_member_does_not_resend_the_keys_that_a_removal_moved():
    def expiring():
        return KeyValue("lease", "", version=1, status="DeleteAfterTtl")

    cluster, node = announced(member_with([expiring(), KeyValue("task", "", version=2)]))
    cluster.members = [member_with([expiring()])]
    assert gossip(node, cluster) == {"lease": ""}
    cluster.members = [member_with([expiring()])]
    assert cluster.answer(Syn(cluster_id="c", digest=node.digest())).delta == ()


def test_script_can_keep_counting_its_own_versions_on_copies_of_the_keys_after_a_removal():
    cluster, node = announced(member_with([KeyValue("a", "", version=1), KeyValue("b", "", version=2)]))
    del cluster.members[0].keys[1]
    gossip(node, cluster)
    for version, name in enumerate("cdef", 3):
        cluster.members = [member_with([*map(copy, cluster.members[0].keys), KeyValue(name, "", version)])]
        assert name in gossip(node, cluster)


@pytest.mark.parametrize("status", ["Set", "Delete"])
def test_copy_of_a_cluster_keeps_the_keys_that_were_expiring_during_a_removal(status):
    member = member_with([KeyValue("lease", "", status="DeleteAfterTtl"), KeyValue("old", "", status=status)])
    cluster, node = announced(member)
    del member.keys[1]
    assert gossip(node, cluster) == {"lease": ""}
    assert gossip(ModelNode(NEWEST), deepcopy(cluster)) == {"lease": ""}


def test_copy_of_a_cluster_announces_a_removal_once_the_expiring_keys_are_renewed():
    member = member_with([KeyValue("lease", "1", status="DeleteAfterTtl"), KeyValue("old", "2")])
    cluster, node = announced(member)
    del member.keys[1]
    cluster.answer(Syn(cluster_id="c"))
    member.keys[0].value = "renewed"
    cluster.answer(Syn(cluster_id="c"))
    assert gossip(node, deepcopy(cluster)) == {"lease": "renewed"}


def test_expiring_key_with_the_version_of_a_removal_survives_a_restart():
    member = member_with({"a": "1", "b": "2"})
    cluster, node = announced(member)
    del member.keys[0]
    gossip(node, cluster)
    member.keys.append(KeyValue("lease", "x", 3, "DeleteAfterTtl"))
    gossip(node, cluster)
    member.generation_id += 1
    node.receive(cluster.answer(Syn(cluster_id="c", digest=node.digest())))
    assert set(node.replicas[member.chitchat_id].live_keys()) == {"b", "lease"}


def test_script_can_keep_counting_its_own_versions_after_a_removal_and_a_restart():
    member = member_with({"a": "1", "b": "2"})
    cluster, node = announced(member)
    del member.keys[1]
    gossip(node, cluster)
    member.generation_id += 1
    for added in [], [KeyValue("c", "3", 3)], [KeyValue("d", "4", 4)]:
        member.keys.extend(added)
        node.receive(cluster.answer(Syn(cluster_id="c", digest=node.digest())))
    assert set(node.replicas[member.chitchat_id].live_keys()) == {"a", "c", "d"}


def test_collecting_garbage_after_a_removal_does_not_make_an_old_node_lose_keys():
    member = member_with({"a": "1", "b": "2"})
    cluster, node = Membership("c", [member]), ModelNode("0.9")
    gossip(node, cluster)
    del member.keys[1]
    gossip(node, cluster)
    member.last_gc_version = member.max_version
    member.keys.append(KeyValue("c", "3"))
    assert gossip(node, cluster) == {"a": "1", "c": "3"}


def test_collecting_a_tombstone_that_a_removal_resent_does_not_make_an_old_node_lose_keys():
    member = member_with([KeyValue("a", "1"), KeyValue("b", "2"), KeyValue("c", "", status="Delete")])
    cluster, node = Membership("c", [member]), ModelNode("0.9")
    gossip(node, cluster)
    for index in (0, -1):
        del member.keys[index]
        gossip(node, cluster)
    member.last_gc_version = member.max_version
    member.keys.append(KeyValue("d", "3"))
    assert gossip(node, cluster) == {"b": "2", "d": "3"}


def test_script_can_make_nodes_start_over_with_a_version_that_we_have_taken():
    a, lease, b = KeyValue("a", "", 1), KeyValue("lease", "", 2, "DeleteAfterTtl"), KeyValue("b", "", 3)
    cluster, node = announced(member_with([a, lease, b]))
    for version, keys in (4, [a, lease]), (5, [a]):
        cluster.members = [member_with(keys, last_gc_version=version, max_version=version)]
        assert gossip(node, cluster).keys() == {key.key for key in keys}


def test_subclass_of_key_value_is_not_initialized_twice():
    class Quoted(KeyValue):
        def __post_init__(self):
            self.value = f"'{self.value}'"

    cluster, node = announced(member_with([copy(Quoted("a", "1")), Quoted("b", "2")]))
    del cluster.members[0].keys[1]
    assert gossip(node, cluster) == {"a": "'1'"}


def test_copy_of_a_real_member_that_has_collected_its_newest_key_keeps_its_versions():
    role = KeyValue("role", "", version=1)
    cluster, node = announced(member_with([role, KeyValue("task", "", version=2)]))
    cluster.members = [member_with([role], last_gc_version=3, max_version=3)]
    answer = cluster.answer(Syn(cluster_id="c", digest=node.digest()))
    assert (answer.digest[0].max_version, answer.delta[1].version) == (3, 1)


@pytest.mark.parametrize("release", ["0.9", NEWEST])
def test_node_does_not_get_a_removed_key_back_from_a_peer(release):
    member = member_with({"a": "1", "b": "2"})
    cluster, node, peer = Membership("c", [member]), ModelNode(release), ModelNode(release)
    gossip(node, cluster)
    gossip(peer, cluster)
    del member.keys[1]
    gossip(node, cluster)
    node.gossip_with(peer)
    assert gossip(node, cluster) == {"a": "1"}


def test_node_ends_up_with_the_members_own_versions_if_we_chose_them_all():
    member = member_with({"a": "1", "b": "2"})
    cluster, node = announced(member)
    del member.keys[1]
    gossip(node, cluster)
    assert node.replicas[MEMBER_ID].keys["a"].version == member.keys[0].version == 4
    cluster.members = [member_with([*member.keys, KeyValue("c", "3", version=4)])]
    assert gossip(node, cluster) == {"a": "1", "c": "3"}


def test_lowering_max_version_does_not_hide_a_resent_key():
    member = member_with([KeyValue("a", "1", version=1), KeyValue("b", "2", version=6)])
    cluster, node = announced(member)
    del member.keys[1]
    gossip(node, cluster)
    member.max_version = 7
    assert cluster.answer(Syn(cluster_id="c")).digest[0].max_version == 8


def test_rebuilding_from_the_same_dict_after_a_removal_sends_nothing():
    cluster, node = announced(member_with({"a": "1", "b": "2"}))
    cluster.members = [member_with({"a": "1"})]
    gossip(node, cluster)
    cluster.members = [member_with({"a": "1"})]
    assert cluster.answer(Syn(cluster_id="c", digest=node.digest())).delta == ()


def test_tombstones_that_nodes_have_collected_are_neither_resent_nor_kept_forever():
    member = member_with({"large": "x" * 40_000})
    cluster, node = announced(member)
    for number in range(150):
        member.keys.append(KeyValue(str(number), ""))
        gossip(node, cluster)
        member.keys[-1].status = "Delete"
        gossip(node, cluster)
        node.wait(node.grace)
        member.keys.pop()

    def tombstones_for(last_gc_version):
        digest = (NodeDigest(*MEMBER_ID, 1, last_gc_version, 1),)
        return sum(
            getattr(op, "status", "") == "Delete" for op in cluster.answer(Syn(cluster_id="c", digest=digest)).delta
        )

    assert (tombstones_for(0), tombstones_for(member.max_version)) == (100, 0)


def test_digest_entry_of_an_unrelated_node_does_not_need_a_valid_address():
    syn = Syn(cluster_id="c", digest=(NodeDigest("other", 1, "localhost:1", 1, 0, 0),))
    assert Membership("c", [member_with({"a": "1"})]).answer(syn).delta[1].key == "a"


def test_written_back_version_does_not_flicker_while_another_key_is_edited():
    versions = set()

    class Watched(KeyValue):
        def __setattr__(self, name, value):
            super().__setattr__(name, value)
            if self is watched:
                versions.add(self.version)

    watched = Watched("a", "")
    member = member_with([watched, KeyValue("b", "")])
    cluster, node = announced(member)
    del member.keys[1]
    gossip(node, cluster)
    versions.clear()
    member.keys.append(KeyValue("c", ""))
    gossip(node, cluster)
    assert versions <= {4}


# --- limits ---


@pytest.mark.parametrize("versions_left", range(4))
def test_answers_stay_valid_when_the_versions_run_out(versions_left, scapy_log):
    expiring = KeyValue("expiring", "kept", status="DeleteAfterTtl")
    member = member_with([expiring, KeyValue("removed", ""), KeyValue("k", "old", MAX_U64 - versions_left)])
    cluster, node = announced(member)
    del member.keys[1]
    for value in "abcd":
        member.keys[1].value = value
        assert gossip(node, cluster)["expiring"] == "kept"
        assert gossip(ModelNode(NEWEST), cluster) == {"expiring": "kept", "k": value}
    assert "has run out of versions" in scapy_log.text


def test_answer_to_a_node_that_is_up_to_date_makes_no_calls_per_key():
    def calls_with(key_count):
        cluster, node = announced(member_with({str(number): "" for number in range(key_count)}))
        return count_calls(cluster.answer, Syn(cluster_id="c", digest=node.digest()))

    assert calls_with(1000) == calls_with(1)


@pytest.mark.parametrize(("keeps_name", "limit"), [(True, 5), (False, 101)])
def test_generations_that_are_long_gone_are_forgotten(keeps_name, limit):
    cluster = Membership("c")
    for generation in range(300):
        node_id = "short-lived" if keeps_name else f"short-lived-{generation}"
        cluster.members = [Member(node_id, "127.0.0.1:7280", generation)]
        cluster.answer(Syn(cluster_id="c"))
    gc.collect()
    remembered = [item for item in gc.get_objects() if type(item) is Member and item.node_id.startswith("short-lived")]
    assert len(remembered) == limit


def test_edits_are_delivered_after_a_large_cluster_was_taken_out_for_a_while():
    members = [*(Member(f"n{number}", "127.0.0.1:7280") for number in range(300)), member_with({"a": "old"})]
    cluster, node = Membership("c", members), ModelNode(NEWEST)
    gossip(node, cluster)
    cluster.members = []
    gossip(node, cluster)
    members[-1].keys[0].value = "new"
    cluster.members = members
    assert gossip(node, cluster) == {"a": "new"}


# --- identities ---


@pytest.mark.parametrize("spelling", ["[::1]:7280", "[0:0:0:0:0:0:0:1]:7280"])
def test_member_that_is_listed_twice_is_sent_once_and_not_again(spelling):
    members = [Member("n", "[::1]:7280", key_values={"k": "first"}), Member("n", spelling, key_values={"k": "last"})]
    cluster = Membership("c", members)
    answer = decode(encode(cluster.answer(Syn(cluster_id="c"))))
    assert (len(answer.digest), [op.value for op in answer.delta[1:]]) == (1, ["last"])
    assert cluster.answer(Syn(cluster_id="c", digest=answer.digest)).delta == ()


def test_sniffing_machine_answers_for_an_address_that_is_written_out_in_full():
    machine = ChitchatNode_am(cluster=Membership("c", [Member("n", "[0:0:0:0:0:0:0:1]:7280")]))
    assert machine.is_request(IPv6(src="::1", dst="::1") / UDP(sport=9000, dport=7280) / encode(Syn(cluster_id="c")))
