# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for rewriting messages: their cluster ID, node IDs, addresses, heartbeats, generations and protocol version."""

import pickle
import random
from collections import Counter
from itertools import islice
from unittest.mock import Mock

import pytest
from msgspec import structs

from scapy_chitchat import decode, encode, findings, read_messages
from scapy_chitchat.records.classes import KeyValueOp, NodeDigest, NodeOp, Syn, SynAck
from scapy_chitchat.records.identity import id_of
from scapy_chitchat.records.sections import digest_of, named_nodes
from scapy_chitchat.replay import LoopbackAddresses, Messages, Rewriting
from scapy_chitchat.replay.rewrite import canonical_address, parse_address_mapping, parse_mapping
from scapy_chitchat.replay.rewrite.rewriter import RewriteError, Rewriter, new_generation_id
from scapy_chitchat.wire.protocol import MAX_DATAGRAM, MAX_U64
from tests.support import PCAPS
from tests.support.commands import output_of
from tests.support.replaying import MEMBER_ID, ack_with_keys, joined_acks, member_entry, member_syn, write_messages

DIGEST = (
    NodeDigest("a", 1, "10.0.0.1:7280", heartbeat=5, last_gc_version=0, max_version=2),
    NodeDigest("b", 2, "[::1]:7281", heartbeat=MAX_U64, last_gc_version=0, max_version=3),
)
DELTA = NodeOp("a", 1, "10.0.0.1:7280", last_gc_version=0, from_version_excluded=0), KeyValueOp("k", "v", 1, "Set")
SYN = Syn(cluster_id="prod", digest=DIGEST)
SYN_ACK = SynAck(version=1, digest=DIGEST, delta=DELTA)
ACK_ABOUT_A_AND_B = joined_acks(ack_with_keys(1, name="a"), ack_with_keys(1, name="b"))


def rewritten(message, **changes):
    """Rewrite and encode a message, and return what a node would decode."""
    return decode(Rewriter(Rewriting(**changes)).bytes_of(message, encode(message)))


# --- messages ---


def test_cluster_id_is_replaced_in_a_syn():
    assert rewritten(SYN, cluster_id="laptop") == structs.replace(SYN, cluster_id="laptop")


def test_nodes_and_addresses_are_replaced_in_digest_and_delta():
    message = rewritten(SYN_ACK, nodes={"a": "x"}, addresses={"10.0.0.1": "127.0.0.9", "[::1]:7281": "[::2]:1"})
    members = {entry.node_id: entry.gossip_advertise_addr for entry in message.digest}
    assert members == {"x": "127.0.0.9:7280", "b": "[::2]:1"}
    node_op, key_value = message.delta
    assert (node_op.node_id, node_op.gossip_advertise_addr, key_value.key) == ("x", "127.0.0.9:7280", "k")


def test_digest_is_sorted_again_after_renaming():
    assert [entry.node_id for entry in rewritten(SYN, nodes={"a": "z"}).digest] == ["b", "z"]


@pytest.mark.parametrize(("old", "new"), [(1, 0), (0, 1)])
def test_changing_the_protocol_version_keeps_digest_and_delta(old, new):
    original = decode(encode(structs.replace(SYN_ACK, version=old)))
    assert rewritten(original, version=new) == structs.replace(original, version=new)


@pytest.mark.parametrize(
    "changes", [{"cluster_id": "x"}, {"nodes": {"unused": "y"}}, {"version": 1}, {"fill_gaps": True}], ids=str
)
def test_unchanged_message_keeps_its_original_bytes(changes):
    data = encode(SYN_ACK) + b"encoding the message again would lose this"
    assert Rewriter(Rewriting(**changes)).bytes_of(decode(data), data) == data


def problem_codes(data):
    return Counter(finding.code for finding in findings(data) if finding.severity in ("error", "warning"))


def test_rewriting_captured_messages_is_reversible_and_adds_no_findings(capture):
    forward = Rewriter(Rewriting(cluster_id="other", nodes={"node-0": "zz"}, addresses={"127.0.0.1": "10.9.8.7"}))
    backward = Rewriter(Rewriting(cluster_id="prod", nodes={"zz": "node-0"}, addresses={"10.9.8.7": "127.0.0.1"}))
    changed_count = 0
    for captured in islice(read_messages(capture), 300):
        if captured.message is None or getattr(captured.message, "cluster_id", "prod") != "prod":
            continue
        changed = forward.bytes_of(captured.message, captured.data)
        assert problem_codes(changed) - problem_codes(captured.data) == {}, f"frame {captured.datagram.frame}"
        assert decode(backward.bytes_of(decode(changed), changed)) == captured.message
        changed_count += changed != captured.data
    assert changed_count > 0


def test_heartbeat_offset_is_added_on_each_pass_and_saturates():
    rewriter = Rewriter(Rewriting(heartbeat_offset=10))
    assert [entry.heartbeat for entry in rewriter.rewrite(SYN).digest] == [15, MAX_U64]
    rewriter.next_pass()
    assert [entry.heartbeat for entry in rewriter.rewrite(SYN).digest] == [25, MAX_U64]


# --- generations ---

NOW = 1_800_000_000
"""Seconds since 1970."""


@pytest.fixture
def frozen_time(monkeypatch):
    monkeypatch.setattr("scapy_chitchat.replay.rewrite.rewriter.time", Mock(time_ns=lambda: NOW * 10**9))


@pytest.mark.usefixtures("frozen_time")
def test_new_generation_shifts_all_generation_ids_by_the_same_amount():
    message = rewritten(SYN_ACK, new_generation=True)
    assert [entry.generation_id for entry in message.digest] == [NOW, NOW + 1]
    assert message.delta[0].generation_id == NOW


@pytest.mark.usefixtures("frozen_time")
def test_new_generation_increases_on_each_pass_even_within_the_same_second():
    rewriter = Rewriter(Rewriting(new_generation=True))
    assert rewriter.rewrite(SYN).digest[0].generation_id == NOW
    rewriter.next_pass()
    assert rewriter.rewrite(SYN).digest[0].generation_id == NOW + 1


@pytest.mark.usefixtures("frozen_time")
@pytest.mark.parametrize(
    ("old", "expected"),
    [
        pytest.param(1_700_000_000, NOW, id="seconds"),
        pytest.param(10**11 - 1, NOW, id="seconds, or milliseconds before 1973"),
        pytest.param(10**11, NOW * 10**3, id="milliseconds since 1973"),
        pytest.param(1_700_000_000 * 10**6, NOW * 10**6, id="microseconds"),
        pytest.param(1_700_000_000 * 10**9, NOW * 10**9, id="nanoseconds"),
    ],
)
def test_new_generation_id_uses_the_unit_of_the_old_one(old, expected):
    assert new_generation_id(old) == expected


@pytest.mark.usefixtures("frozen_time")
@pytest.mark.parametrize("captured", [(1, 2, 3), (NOW - 10**6, NOW - 5)], ids=["counters", "timestamps"])
def test_new_generation_of_a_node_that_restarts_never_goes_down_between_passes(captured):
    rewriter = Rewriter(Rewriting(new_generation=True))
    restarting, steady = [], []
    for _ in range(3):
        restarting += [rewriter.new_id(MEMBER_ID._replace(generation_id=old)).generation_id for old in captured]
        steady.append(rewriter.new_id(MEMBER_ID._replace(node_id="b", generation_id=captured[0])).generation_id)
        rewriter.next_pass()
    assert restarting == sorted(set(restarting))
    assert steady == [NOW, NOW + 1, NOW + 2]


@pytest.mark.usefixtures("frozen_time")
@pytest.mark.parametrize(
    "captured",
    [(NOW - 600, (NOW - 5) * 10**9), (0, 2**63), (5, MAX_U64 - 1, MAX_U64), (MAX_U64,), (MAX_U64 - 10**6, MAX_U64)],
    ids=["seconds, then nanoseconds", "half the range apart", "near the limit", "at the limit", "all near the limit"],
)
def test_new_generations_never_merge_or_repeat(captured):
    rewriter = Rewriter(Rewriting(new_generation=True))
    sent = []
    for _ in range(100):
        sent += [rewriter.new_id(MEMBER_ID._replace(generation_id=old)).generation_id for old in captured]
        rewriter.next_pass()
    assert sent == sorted(set(sent))
    assert sent[-1] <= MAX_U64


@pytest.mark.usefixtures("frozen_time")
def test_generation_keeps_one_new_id_at_all_its_addresses():
    rewriter = Rewriter(Rewriting(new_generation=True))
    moved = MEMBER_ID._replace(gossip_advertise_addr="127.0.0.99:7280")
    assert rewriter.new_id(MEMBER_ID).generation_id == rewriter.new_id(moved).generation_id


# --- errors ---


def test_merging_two_nodes_of_one_delta_raises_rewrite_error():
    with pytest.raises(RewriteError, match="node 'b'"):
        rewritten(ACK_ABOUT_A_AND_B, nodes={"a": "b"})


def test_rewritten_message_may_fill_a_datagram_but_not_exceed_it():
    longest_cluster_id = "c" * (MAX_DATAGRAM - len(encode(member_syn(""))))
    assert rewritten(member_syn(), cluster_id=longest_cluster_id).cluster_id == longest_cluster_id
    with pytest.raises(RewriteError, match="too large"):
        rewritten(member_syn(), cluster_id=longest_cluster_id + "c")


def test_v1_digest_that_is_too_large_without_compression_raises_rewrite_error():
    syn = Syn(version=1, digest=tuple(member_entry(node_id=f"node-{number}") for number in range(2000)))
    with pytest.raises(RewriteError, match="too large"):
        rewritten(syn, version=0)


@pytest.mark.parametrize(
    ("new_name", "reason"),
    [
        pytest.param("b", "two nodes of one delta became node 'b': map them to different ones", id="name in use"),
        pytest.param("x" * 70_000, "NodeOp.node_id: 70,000 bytes, at most 65,535", id="name too long"),
    ],
)
def test_rewrite_error_is_counted_under_its_released_key(tmp_path, new_name, reason):
    """Scripts look up the keys of ``Tally.skipped``, so this wording must not change."""
    messages = Messages([write_messages(tmp_path, [ACK_ABOUT_A_AND_B])], rewriting=Rewriting(nodes={"a": new_name}))
    assert list(messages) == []
    assert messages.tally.skipped == {reason: 1}


# --- addresses ---


@pytest.mark.parametrize(
    ("old", "expected"),
    [
        pytest.param("10.0.0.1:8", "127.0.0.1:8", id="IP address only"),
        pytest.param("10.0.0.1:7", "127.0.0.2:7", id="IP and port take precedence"),
        pytest.param("10.0.0.3:8", "127.0.0.3:9", id="new port"),
        pytest.param("10.0.0.4:8", "10.0.0.4:8", id="not mapped"),
        pytest.param("10.0.0.1:0", "127.0.0.1:0", id="port 0"),
    ],
)
def test_address_uses_the_most_specific_mapping_and_keeps_the_port_by_default(old, expected):
    rewriting = Rewriting(addresses={"10.0.0.1": "127.0.0.1", "10.0.0.1:7": "127.0.0.2", "10.0.0.3": "127.0.0.3:9"})
    assert rewriting.address(old) == expected


def test_address_mapped_to_itself_is_not_moved_to_loopback():
    rewriting = Rewriting(addresses={"10.0.0.1": "10.0.0.1"}, loopback=LoopbackAddresses())
    assert rewriting.address("10.0.0.1:8") == "10.0.0.1:8"
    assert rewriting.address("10.0.0.2:8") == "127.1.0.2:8"


def test_loopback_also_moves_the_endpoints_of_packets():
    assert Rewriting(loopback=LoopbackAddresses()).endpoint("10.0.0.1", 7280) == ("127.1.0.1", 7280)


def test_loopback_addresses_are_distinct_and_stable():
    loopback = LoopbackAddresses(taken={"127.1.0.2"})
    expected = {
        "10.0.0.1:1": "127.1.0.1:1",
        "10.0.0.1:2": "127.1.0.1:2",
        "10.0.0.2:1": "127.134.252.242:1",  # its usual address is taken
        "10.0.0.3:1": "127.1.0.3:1",
        "[fd00::1]:1": "127.238.47.173:1",
        "127.1.0.3:1": "127.79.0.3:1",  # it's a loopback address, but it already stands for 10.0.0.3
        "0.0.0.0:3": "127.205.0.0:3",
    }
    assert {old: loopback.instead_of(old) for old in expected} == expected
    assert {old: loopback.instead_of(old) for old in reversed(expected)} == expected


@pytest.mark.parametrize("address", ["[::1]:5", "127.9.9.9:0"])
def test_loopback_addresses_keeps_an_address_that_is_already_loopback(address):
    assert LoopbackAddresses().instead_of(address) == address


def test_address_without_a_port_is_replaced_by_one_with_port_0():
    assert Rewriting(addresses={"10.0.0.1": "127.0.0.5"}).address("10.0.0.1") == "127.0.0.5:0"
    assert LoopbackAddresses().instead_of("10.0.0.1") == "127.1.0.1:0"


def test_loopback_addresses_keeps_its_assignments_when_pickled():
    loopback = LoopbackAddresses()
    loopback.instead_of("10.0.0.1:1")
    restored = pickle.loads(pickle.dumps(loopback))
    assert restored.instead_of("10.0.0.2:1") == "127.1.0.2:1"
    assert restored.instead_of("10.0.0.1:1") == "127.1.0.1:1"


# --- parsing --map-node and --map-addr ---


def test_parse_mapping_splits_at_the_first_equals_sign():
    assert parse_mapping(["a=b", "c=d=e"]) == {"a": "b", "c": "d=e"}


def test_parse_mapping_accepts_a_comma_that_is_escaped_or_unambiguous():
    assert parse_mapping([r"a=b\,c=d", "e=f,g"]) == {"a": "b,c=d", "e": "f,g"}


@pytest.mark.parametrize(
    ("pairs", "expected_error"),
    [(["a"], "OLD=NEW"), (["=b"], "OLD=NEW"), (["a=b", "a=c"], "mapped twice"), (["a=b,c=d"], "ambiguous")],
    ids=str,
)
def test_parse_mapping_rejects_malformed_pairs(pairs, expected_error):
    with pytest.raises(ValueError, match=expected_error):
        parse_mapping(pairs)


def test_parse_address_mapping_returns_canonical_addresses():
    assert parse_address_mapping(["10.0.0.1=::1", "[0::1]:5=1.2.3.4:6"]) == {"10.0.0.1": "::1", "[::1]:5": "1.2.3.4:6"}


@pytest.mark.parametrize("text", ["host", "1.2.3", "1.2.3.4:65536", "[::1]:x"])
def test_canonical_address_rejects_an_invalid_address_or_port(text):
    with pytest.raises(ValueError, match=r"port|address"):
        canonical_address(text)


@pytest.mark.usefixtures("frozen_time")
def test_new_generations_keep_their_order_in_every_pass_if_the_newer_one_is_seen_first():
    rewriter = Rewriter(Rewriting(new_generation=True))
    for _ in range(3):
        newer, older = (rewriter.new_id(MEMBER_ID._replace(generation_id=old)) for old in (NOW - 5, NOW - 600))
        assert older.generation_id < newer.generation_id
        rewriter.next_pass()


@pytest.mark.parametrize("path", sorted(PCAPS.glob("*.pcap*")), ids=lambda path: path.name)
def test_any_selection_of_frames_gives_each_member_the_same_loopback_address(path):
    originals = sorted(
        {member.gossip_advertise_addr for sent in read_messages(path) for member in named_nodes(sent.message)}
    )
    generator = random.Random(path.name)
    moved = set()
    for _ in range(20):
        loopback = LoopbackAddresses(["127.0.0.1"])
        moved |= {
            (old, loopback.instead_of(old)) for old in generator.sample(originals, generator.randint(1, len(originals)))
        }
    assert len(moved) == len(dict(moved)) == len({new for _, new in moved})


def test_two_parts_of_a_capture_get_the_same_loopback_addresses(tmp_path):
    members = []
    for part in ("1-30", "91-120"):
        output_of("replay", "--to-loopback", "--frame", part, "-w", tmp_path / part, PCAPS / "quickwit-healthy.pcap.gz")
        members.append({id_of(node) for sent in read_messages(tmp_path / part) for node in digest_of(sent.message)})
    assert members[0] == members[1]
