# SPDX-License-Identifier: GPL-2.0-or-later
"""Pins each rule in node/versioning/numbering.py and node/versioning/removals.py to the exact versions that are sent.

A member is written as ``LAST_GC_VERSION/MAX_VERSION`` followed by its keys. ``a1`` is the key a with version 1, ``a1!``
is deleted, ``a1~`` is a lease, and a plain ``a`` leaves the version to us. In a script, commas separate the handshakes.
"""

import re

import msgspec
import pytest

from scapy_chitchat import KeyValue, Member, Membership, SynRecord
from scapy_chitchat.records.classes import KeyValueOp, NodeDigest
from tests.node.versioning.lease_trials import OWN_ENTRY

STATUSES = {"": "Set", "!": "Delete", "~": "DeleteAfterTtl"}
MARKS = {status: mark for mark, status in STATUSES.items()}

RULES = {
    # rule: (the first keys, the script, what a new node is sent, the user's member if that differs)
    "1: a new key gets the next version": ("a b", "c", "0/3 a1 b2 c3", None),
    "1: so does an edited one": ("a b", "a", "0/3 b2 a3", None),
    "1: an unused version stays": ("a b", "c7", "0/7 a1 b2 c7", None),
    "1: even a stale one": ("a5", "b2", "0/5 b2 a5", None),
    "1: a used version is replaced": ("a b", "c1", "0/3 a1 b2 c3", None),
    "1: so is the announced max_version": ("a", "max=2, b2", "0/3 a1 b3", None),
    "1: and a collected version": ("a5", "gc=2, b2", "2/6 a5 b6", None),
    "1: a tombstone goes above last_gc_version": ("a", "gc=9, a!", "9/10 a10!", None),
    "2: a taken version is resent": ("a1 b2", "-a, c3", "3/4 b2 c4", "3/4 b2 c3"),
    "3: a rebuilt member doesn't fall back": ("a1 b2", "-a, rebuild", "3/3 b2", None),
    "3: not even behind a lingering tombstone": ("a~ b", "b!, -b rebuild", "0/3 a1~ b3!", "0/3 a1~"),
    "3: nor does a lowered max_version": ("a1 b6", "-b, max=7", "7/8 a8", "7/8 a1"),
    "4: last_gc_version stays below a new lease": ("a1 b2", "-a, c3~", "3/4 b2 c4~", "2/4 b2 c3~"),
    "4: and catches up when a lease is renewed": ("a~ b c", "-b, a~", "4/6 c3 a6~", None),
    "5: collecting a tombstone changes nothing": ("a b", "a!, -a gc=3", "3/3 b2", None),
    "5: nor does removing a key that never had a value": ("a b!", "-b", "0/2 a1", None),
    "6: a tombstone lingers beside a lease": ("a~ b", "b!, -b", "0/3 a1~ b3!", "0/3 a1~"),
    "6: and in a large member": ("L b", "b!, -b", "0/3 L1 b3!", "0/3 L1"),
    "6: as does an expired lease": ("a~ b~", "expired=1, -a", "0/2 a1! b2~", "0/2 b2~"),
    "6: until the key is back": ("a~ b", "b!, -b, b", "0/4 a1~ b4", None),
    "6: or is collected": ("L b", "b!, -b, gc=3 c", "3/4 L1 c4", None),
    "7: a removal resets nodes": ("a b", "-a", "3/3 b2", None),
    "7: even that of a tombstone": ("a b", "a!, c, -a", "5/5 b2 c4", None),
    "7: a tombstone can't linger if a live key goes too": ("a~ b c", "b!, -b -c", "5/6 a6~", "0/6 a1~"),
    "7: the user's own reset is enough": ("a b", "-b gc=5", "5/3 a1", None),
    "8: a running lease is resent": ("a~ b c", "-b", "4/5 c3 a5~", "0/5 a1~ c3"),
    "8: even one at last_gc_version": ("a b", "-a c5~ gc=5", "5/6 b2 c6~", "5/6 b2 c5~"),
    "8: an expired lease is not": ("a~ b c", "expired=1, -b", "4/4 c3", "0/4 a1~ c3"),
    "8: a plain key's version proves no expiry": ("a~ b c", "expired=2, -b", "4/5 c3 a5~", "0/5 a1~ c3"),
    "9: the newest key is resent": ("a1 b2 c3", "-c", "4/5 a1 b5", "4/5 a1 b2"),
    "9: wherever it is in the list": ("a5 b2 c6", "-c", "7/8 b2 a8", "7/8 b2 a5"),
    "9: and renumbered if we chose every version": ("a b c", "-c", "4/5 a1 b5", None),
    "9: which lasts through other edits": ("a b c", "-c, d", "4/6 a1 b5 d6", None),
    "9: until the user chooses a version": ("a b c", "-c, d4, e5", "4/7 a1 b5 d6 e7", "4/7 a1 b2 d4 e5"),
    "10: collecting up to a resent key isn't announced": ("a b", "-b, gc=4", "3/4 a4", "4/4 a4"),
}


def parse_key(word, value):
    name, version, mark = re.fullmatch(r"(\w)(\d*)(\W?)", word).groups()
    return KeyValue(name, value.ljust(40_000 if name == "L" else 0), int(version or 0), STATUSES[mark])


def describe(versions, keys):
    words = [f"{key.key}{key.version}{MARKS[key.status]}" for key in sorted(keys, key=lambda key: key.version)]
    return " ".join([f"{versions.last_gc_version}/{versions.max_version}", *words])


def apply(word, cluster):
    (member,) = cluster.members
    match word.split("="):
        case ["gc", version]:
            member.last_gc_version = int(version)
        case ["max", version]:
            member.max_version = int(version)
        case ["expired", version]:
            entry = NodeDigest(*member.chitchat_id, 1, int(version), member.max_version)
            cluster.answer(SynRecord(cluster_id="c", digest=(entry,)))
        case ["rebuild"]:
            cluster.members = [Member(member.node_id, member.gossip_advertise_addr, key_values=member.keys)]
        case _ if word.startswith("-"):
            member.key_values = [key for key in member.keys if key.key != word[1:]]
        case _:
            edited = parse_key(word, "edited")
            member.key_values = [*(key for key in member.keys if key.key != edited.key), edited]


@pytest.mark.parametrize("rule", RULES)
def test_script_sends_exactly_these_versions(rule):
    first_keys, script, sent, own = RULES[rule]
    keys = [parse_key(word, "first") for word in first_keys.split()]
    cluster = Membership("c", [Member("n", "127.0.0.1:7280", key_values=keys)])
    for step in ["", *script.split(",")]:
        for word in step.split():
            apply(word, cluster)
        answer = cluster.answer(SynRecord(cluster_id="c", digest=(OWN_ENTRY,)))
    (member,) = cluster.members
    assert describe(answer.digest[0], [op for op in answer.delta if isinstance(op, KeyValueOp)]) == sent
    assert describe(member, member.keys) == (own or sent)
    probed = cluster.answer(SynRecord(cluster_id="c")).delta
    assert {op.key for op in probed if isinstance(op, KeyValueOp)} == {key.key for key in member.keys}


@pytest.mark.parametrize("added", ["d5", "d5~", "d4 e5", "a5"])
def test_saved_member_loads_if_the_script_reused_a_version_that_we_wrote_back(added):
    cluster = Membership("c", [Member("n", "127.0.0.1:7280", key_values=dict.fromkeys("abc", "first"))])
    for step in ["-c", added]:
        cluster.answer(SynRecord(cluster_id="c"))
        for word in step.split():
            apply(word, cluster)

    loaded = Membership.from_json(msgspec.json.encode(cluster))

    sent = [op for op in loaded.answer(SynRecord(cluster_id="c")).delta if isinstance(op, KeyValueOp)]
    assert {op.key: op.value for op in sent} == {key.key: key.value for key in cluster.members[0].keys}
    assert len({op.version for op in sent}) == len(sent)


@pytest.mark.parametrize(("last_gc_version", "words"), [(0, "a1 b1"), (4, "a6 b6"), (4, "a5 b5 c5")])
def test_member_refuses_a_duplicate_version_that_we_cannot_have_caused(last_gc_version, words):
    keys = [parse_key(word, "first") for word in words.split()]
    with pytest.raises(ValueError, match="same version"):
        Member("n", "127.0.0.1:7280", last_gc_version=last_gc_version, key_values=keys)


def test_last_value_wins_if_a_loaded_member_lists_a_key_twice_with_one_version():
    keys = [KeyValue("b", "old", 5), KeyValue("b", "new", 5)]
    cluster = Membership("c", [Member("n", "127.0.0.1:7280", last_gc_version=4, key_values=keys)])
    assert cluster.answer(SynRecord(cluster_id="c")).delta[-1] == KeyValueOp("b", "new", 6, "Set")


def test_member_refuses_a_duplicate_version_among_records_that_we_cannot_renumber():
    keys = [KeyValueOp(name, "first", 5, "Set") for name in "ab"]
    with pytest.raises(ValueError, match="same version"):
        Member("n", "127.0.0.1:7280", last_gc_version=4, key_values=keys)


def test_value_inserted_before_the_first_answer_wins_over_the_original():
    member = Member("n", "127.0.0.1:7280", key_values={"a": "old"})
    member.keys.insert(0, KeyValue("a", "new", 1))
    assert Membership("c", [member]).answer(SynRecord(cluster_id="c")).delta[-1].value == "new"
