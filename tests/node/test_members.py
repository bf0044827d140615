# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for ``Member`` and ``Membership``, which describe a simulated cluster and answer Syns on its behalf."""

import json
import logging
import re

import pytest

from scapy_chitchat import encode
from scapy_chitchat.node.answering_machine import as_membership
from scapy_chitchat.node.members import KeyValue, Member, Membership
from scapy_chitchat.records.classes import KeyValueOp, NodeOp, SetMaxVersionOp, Syn
from scapy_chitchat.records.codec import item_bytes
from scapy_chitchat.wire.protocol import BLOCK_SIZE, MAX_DATAGRAM
from tests.support.replaying import MEMBER_ID, member_entry

KEY_VERSIONS = 4, 6, 9


def member_with(key_values, **fields):
    return Member(**MEMBER_ID._asdict(), key_values=key_values, **fields)


def member_with_three_keys(**fields):
    return member_with([KeyValue(f"k{version}", "v", version) for version in KEY_VERSIONS], **fields)


def answer_about(member, *digest):
    return Membership("c", [member]).answer(Syn(cluster_id="c", digest=digest))


# --- describing members ---


def test_key_without_a_version_gets_the_next_free_one():
    member = member_with([KeyValue("a", "", version=3), KeyValue("b", "", version=2), KeyValue("c", "")])
    assert [key_value.version for key_value in member.keys] == [3, 2, 4]
    assert member.max_version == 4


@pytest.mark.parametrize(
    ("fields", "expected_error"),
    [
        pytest.param({"gossip_advertise_addr": "nonsense"}, "not an IP address", id="invalid address"),
        pytest.param({"heartbeat": -1}, "NodeDigest.heartbeat: -1", id="negative heartbeat"),
        pytest.param({"key_values": {"k" * 65536: ""}}, "KeyValueOp.key: 65,536 bytes", id="key too long"),
        pytest.param({"key_values": [{"key": "k", "value": "", "version": 3}] * 2}, "same version", id="same version"),
        pytest.param({"key_values": 5}, "key_values", id="wrong type"),
    ],
)
def test_from_json_rejects_a_member_that_cannot_be_encoded(fields, expected_error):
    member = {"node_id": "n", "gossip_advertise_addr": "127.0.0.1:1"} | fields
    with pytest.raises(ValueError, match=re.escape(expected_error)):
        Membership.from_json(json.dumps({"cluster_id": "c", "members": [member]}))


MEMBER = {"node_id": "n", "gossip_advertise_addr": "127.0.0.1:1"}


@pytest.mark.parametrize(
    ("fields", "warning"),
    [
        ({"nodes": [MEMBER]}, "Ignoring 'nodes' in the cluster: did you mean 'members'?"),
        (
            {"members": [MEMBER | {"keys": {"k": "v"}}] * 2},
            "Ignoring 'keys' in the cluster: did you mean 'key_values'?",
        ),
        ({"members": [MEMBER | {"keys": {}, "note": "no keys"}], "tags": ["staging"]}, None),
        ({"members": [MEMBER | {"key_values": {}, "labels": {"a": "b"}}]}, None),
    ],
)
@pytest.mark.parametrize("form", [dict, json.dumps])
def test_members_or_keys_under_another_name_cause_one_warning(monkeypatch, form, fields, warning):
    warnings = []
    logger = logging.getLogger("scapy.runtime")
    monkeypatch.setattr(logger, "warning", lambda text, *values: warnings.append(text % values))
    as_membership(form({"cluster_id": "c", **fields}))
    assert warnings == ([warning] if warning else [])


# --- answering a Syn ---


@pytest.mark.parametrize(
    ("senders_version", "expected_start", "expected_versions"),
    [
        pytest.param(4, 0, [4, 6, 9], id="sender missed deletions and must start over"),
        pytest.param(5, 5, [6, 9], id="sender is exactly at last_gc_version"),
        pytest.param(6, 6, [9], id="sender has the version of a key"),
        pytest.param(8, 8, [9], id="sender is one version behind"),
    ],
)
def test_answer_starts_after_the_version_that_the_sender_has(senders_version, expected_start, expected_versions):
    member = member_with_three_keys(last_gc_version=5)
    node_op, *key_values = answer_about(member, member_entry(max_version=senders_version)).delta
    assert node_op == NodeOp(*MEMBER_ID, last_gc_version=5, from_version_excluded=expected_start)
    assert [op.version for op in key_values] == expected_versions


@pytest.mark.parametrize("senders_version", [9, 12])
def test_answer_has_no_section_if_the_sender_is_up_to_date(senders_version):
    assert answer_about(member_with_three_keys(), member_entry(max_version=senders_version)).delta == ()


def test_answer_has_every_key_in_version_order_for_a_sender_that_does_not_know_the_member():
    member = member_with([KeyValue("a", "", version=3), KeyValue("b", "", version=2)])
    node_op, *key_values = answer_about(member).delta
    assert node_op.from_version_excluded == 0
    assert [op.key for op in key_values] == ["b", "a"]


def test_answer_has_set_max_version_if_there_are_no_newer_keys():
    delta = answer_about(member_with_three_keys(max_version=20), member_entry(max_version=9)).delta
    assert delta == (NodeOp(*MEMBER_ID, last_gc_version=0, from_version_excluded=9), SetMaxVersionOp(20))


@pytest.mark.parametrize(
    "difference", [{"node_id": "other"}, {"generation_id": 2}, {"gossip_advertise_addr": "127.0.0.9:7281"}], ids=str
)
def test_digest_entry_with_another_chitchat_id_is_ignored(difference):
    member = member_with_three_keys()
    assert answer_about(member, member_entry(max_version=9, **difference)) == answer_about(member)


def member_with_section_of(size):
    """Return a member with four keys, whose operations take exactly ``size`` bytes before compression."""
    empty_ops = [NodeOp(*MEMBER_ID, 0, 0), *[KeyValueOp("k", "", 1, "Set")] * 4]
    value_size, remainder = divmod(size - sum(len(item_bytes(op, 0)) for op in empty_ops), 4)
    values = ["v" * value_size] * 3 + ["v" * (value_size + remainder)]
    return member_with([KeyValue(key, value) for key, value in zip("abcd", values, strict=True)])


@pytest.mark.parametrize(("excess_bytes", "expected_keys"), [(-1, 4), (0, 4), (1, 3), (12, 3)])
def test_answer_is_truncated_where_a_real_node_would_truncate_it(excess_bytes, expected_keys):
    """A node assumes that nothing will compress, and allows three bytes for each block's header."""
    room = MAX_DATAGRAM - len(encode(answer_about(member_with([]))))
    blocks = room // BLOCK_SIZE + 1
    largest_section = room - 3 * blocks
    _node_op, *key_values = answer_about(member_with_section_of(largest_section + excess_bytes)).delta
    assert len(key_values) == expected_keys


def test_answer_continues_for_a_sender_that_has_already_started_over():
    entry = member_entry(max_version=4, last_gc_version=8)
    assert answer_about(member_with_three_keys(last_gc_version=8), entry).delta[0].from_version_excluded == 4
