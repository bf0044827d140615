# SPDX-License-Identifier: GPL-2.0-or-later
"""Messages rewritten for another cluster, other nodes, addresses, times and the other version."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from scapy_chitchat import (
    Chitchat,
    ChitchatAck,
    ChitchatSyn,
    ChitchatSynAck,
    KeyValueOp,
    NodeDigest,
    NodeOp,
    decode,
    encode,
    findings,
    read_messages,
)
from scapy_chitchat.records import classes
from scapy_chitchat.replay.rewrite import (
    LoopbackAddresses,
    RewriteError,
    Rewriter,
    Rewriting,
    canonical_address,
    new_generation_id,
    parse_address_mapping,
    parse_mapping,
)
from tests.support.typed_messages import decode_as, expect_type

DIGEST = [
    NodeDigest(node_id="a", generation_id=1, ip="10.0.0.1", port=7280, heartbeat=5, max_version=2),
    NodeDigest(node_id="b", generation_id=2, ip="::1", port=7281, heartbeat=2**64 - 1, max_version=3),
]
DELTA = [NodeOp(node_id="a", generation_id=1, ip="10.0.0.1", port=7280), KeyValueOp(key="k", value="v", version=1)]
SYN = bytes(Chitchat() / ChitchatSyn(cluster_id="prod", digest=DIGEST))
SYN_ACK = bytes(Chitchat(version=1) / ChitchatSynAck(digest=DIGEST, delta=DELTA))


def rewritten(data: bytes, **changes: Any) -> Any:
    return decode(Rewriter(Rewriting(**changes)).bytes_of(decode(data), data))


def test_unchanged_message_keeps_its_original_bytes() -> None:
    loose = SYN_ACK + b"trailing"
    for changes in ({"cluster_id": "x"}, {"nodes": {"z": "y"}}, {"version": 1}, {"fill_gaps": True}):
        assert Rewriter(Rewriting(**changes)).bytes_of(decode(loose), loose) == loose


def test_rewriting_captured_messages_is_reversible_and_adds_no_findings(capture: Path) -> None:
    there = Rewriter(Rewriting(cluster_id="else", nodes={"node-0": "zz"}, addresses={"127.0.0.1": "10.9.8.7"}))
    back = Rewriter(Rewriting(cluster_id="prod", nodes={"zz": "node-0"}, addresses={"10.9.8.7": "127.0.0.1"}))
    for captured in list(read_messages(capture))[:300]:
        if captured.message is None or getattr(captured.message, "cluster_id", "prod") != "prod":
            continue
        changed = there.bytes_of(captured.message, captured.data)
        assert not {"error", "warning"} & {finding.severity for finding in findings(changed)} or findings(captured.data)
        assert decode(back.bytes_of(decode(changed), changed)) == captured.message


def test_cluster_id_is_replaced_in_a_syn() -> None:
    assert rewritten(SYN, cluster_id="laptop").cluster_id == "laptop"


def test_nodes_and_addresses_are_replaced_in_digest_and_delta() -> None:
    message = rewritten(SYN_ACK, nodes={"a": "x"}, addresses={"10.0.0.1": "127.0.0.9", "[::1]:7281": "[::2]:1"})
    entries = {(entry.node_id, entry.gossip_advertise_addr) for entry in message.digest}
    assert entries == {("x", "127.0.0.9:7280"), ("b", "[::2]:1")}
    assert (message.delta[0].node_id, message.delta[0].gossip_advertise_addr) == ("x", "127.0.0.9:7280")
    assert message.delta[1].key == "k"


def test_digest_is_sorted_again_after_renaming() -> None:
    message = rewritten(SYN, nodes={"a": "z"})
    assert [entry.node_id for entry in message.digest] == ["b", "z"]


def test_changing_the_protocol_version_keeps_digest_and_delta() -> None:
    old, new = decode_as(classes.SynAck, SYN_ACK), rewritten(SYN_ACK, version=0)
    assert (old.version, new.version) == (1, 0)
    assert (old.digest, old.delta) == (new.digest, new.delta)
    assert rewritten(encode(new), version=1) == old


def test_heartbeat_offset_is_added_on_each_pass_and_saturates() -> None:
    rewriter = Rewriter(Rewriting(heartbeat_offset=10))
    assert [entry.heartbeat for entry in expect_type(classes.Syn, rewriter.rewrite(decode(SYN))).digest] == [
        15,
        2**64 - 1,
    ]
    rewriter.next_pass()
    assert expect_type(classes.Syn, rewriter.rewrite(decode(SYN))).digest[0].heartbeat == 25


def test_new_generation_ids_keep_their_order_and_increase_on_each_pass() -> None:
    rewriter = Rewriter(Rewriting(new_generation=True))
    first: Any = rewriter.rewrite(decode(SYN_ACK))
    a, b = (entry.generation_id for entry in first.digest)
    assert b == a + 1
    assert first.delta[0].generation_id == a
    rewriter.next_pass()
    assert expect_type(classes.SynAck, rewriter.rewrite(decode(SYN_ACK))).digest[0].generation_id > a


def test_new_generation_id_uses_the_unit_of_the_old_one() -> None:
    assert 1e9 < new_generation_id(1_700_000_000) < 1e10
    assert 1e18 < new_generation_id(1_700_000_000_000_000_000) < 1e19


def test_merging_two_nodes_of_one_delta_raises_rewrite_error() -> None:
    data = bytes(Chitchat() / ChitchatAck(delta=[NodeOp(node_id="a"), NodeOp(node_id="b")]))
    with pytest.raises(RewriteError, match="two nodes of one delta became node 'b'"):
        Rewriter(Rewriting(nodes={"a": "b"})).bytes_of(decode(data), data)


def test_message_that_outgrows_a_datagram_raises_rewrite_error() -> None:
    entries = [NodeDigest(node_id=f"node-{index}", ip="10.0.0.1") for index in range(2000)]
    data = bytes(Chitchat(version=1) / ChitchatSyn(digest=entries))
    with pytest.raises(RewriteError, match="too large"):
        Rewriter(Rewriting(version=0)).bytes_of(decode(data), data)


def test_parse_mapping_splits_at_the_first_equals_sign() -> None:
    assert parse_mapping(["a=b", "c=d=e"]) == {"a": "b", "c": "d=e"}
    assert parse_address_mapping(["10.0.0.1=::1", "[0::1]:5=1.2.3.4:6"]) == {"10.0.0.1": "::1", "[::1]:5": "1.2.3.4:6"}
    for pairs in (["a"], ["=b"], ["a=b", "a=c"]):
        with pytest.raises(ValueError, match=r"not of the form OLD=NEW|mapped twice"):
            parse_mapping(pairs)
    for wrong in ("host", "1.2.3", "1.2.3.4:65536", "[::1]:x"):
        with pytest.raises(ValueError, match=r"port|address"):
            canonical_address(wrong)


def test_mapping_with_a_port_takes_precedence_over_one_without() -> None:
    changes = Rewriting(addresses={"10.0.0.1": "127.0.0.1", "10.0.0.1:7": "127.0.0.2", "10.0.0.3": "127.0.0.3:9"})
    assert changes.address("10.0.0.1:8") == "127.0.0.1:8"
    assert changes.address("10.0.0.1:7") == "127.0.0.2:7"
    assert changes.address("10.0.0.3:8") == "127.0.0.3:9"
    assert changes.address("10.0.0.4:8") == "10.0.0.4:8"


def test_address_mapped_to_itself_is_not_moved_to_loopback() -> None:
    changes = Rewriting(addresses={"10.0.0.1": "10.0.0.1"}, loopback=LoopbackAddresses())
    assert [changes.address(old) for old in ("10.0.0.1:8", "10.0.0.2:8")] == ["10.0.0.1:8", "127.1.0.1:8"]
