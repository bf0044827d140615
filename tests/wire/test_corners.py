# SPDX-License-Identifier: GPL-2.0-or-later
"""Rare inputs of the layers: odd headers, parts of datagrams, unusual values and their texts."""

import json
import pickle
import random
from itertools import pairwise
from operator import is_
from unittest.mock import patch

import pytest
from scapy.fields import RawVal
from scapy.layers.inet import IP, UDP
from scapy.layers.inet6 import IPv6, IPv6ExtHdrFragment
from scapy.packet import Padding, Raw, fuzz
from scapy.volatile import RandBin, RandChoice

from scapy_chitchat import (
    ABSENT,
    Block,
    Chitchat,
    ChitchatAck,
    ChitchatBadCluster,
    ChitchatSyn,
    ChitchatSynAck,
    KeyValueOp,
    NodeDigest,
    NodeOp,
    bind,
    findings,
)
from scapy_chitchat.wire import fuzzing, generated, headers, late_binding, lists
from scapy_chitchat.wire.checksum import use_generated
from scapy_chitchat.wire.draws import draw_items
from scapy_chitchat.wire.errors import UnbuildableError
from scapy_chitchat.wire.fuzzing import RandItems
from scapy_chitchat.wire.packet import WirePacket
from scapy_chitchat.wire.stream import compress_block, unpacked_size

MAGIC = b"\x53\xb0"
SYN = bytes(Chitchat() / ChitchatSyn(cluster_id="c", digest=[NodeDigest()]))
ACK = bytes(Chitchat() / ChitchatAck(delta=[NodeOp(), KeyValueOp(key="k")]))


def in_blocks(*parts):
    """An Ack with an uncompressed block for each part."""
    return bytes(Chitchat() / ChitchatAck(delta_blocks=[*(Block(type=2, data=part) for part in parts), Block(type=0)]))


def captured(data, size, header=IP):
    """The message in a packet that has only ``size`` of its bytes."""
    return header(bytes(header() / UDP(sport=7280, dport=7280) / data)[: size - len(data)])[Chitchat]


@pytest.mark.parametrize(
    ("data", "is_start", "has_unknown_type", "at_home", "elsewhere"),
    [
        (MAGIC + b"\0", True, False, True, False),
        (MAGIC + b"\0\0", False, False, True, True),
        (MAGIC + b"\0\x63", False, True, True, False),
        (MAGIC + b"\x63\x63", False, False, True, False),
        (b"no", False, False, False, False),
    ],
)
def test_what_the_first_bytes_tell(data, is_start, has_unknown_type, at_home, elsewhere):
    assert (headers.is_start_of_header(data), headers.has_unknown_type(data)) == (is_start, has_unknown_type)
    assert [headers.looks_like_message(data, usual) for usual in (True, False)] == [at_home, elsewhere]


def test_the_size_of_blocks_is_known_without_decompressing_them():
    assert [unpacked_size(compress_block(bytes(size))[1]) for size in (200, 3000)] == [200, 3000]
    assert unpacked_size(bytes.fromhex("28b52ffd 0000")) == 65_535


def test_outdated_generated_code_is_not_used(monkeypatch):
    monkeypatch.setattr(WirePacket, "unusable", "")
    use_generated(generated.CHECKSUM + 1, [])
    with pytest.raises(RuntimeError, match="regenerate"):
        Chitchat()


@pytest.mark.parametrize("data", [SYN, ACK, SYN[:10], in_blocks(bytes(NodeOp()) + b"\x63")])
def test_a_list_without_a_generated_reader_is_read_the_same(monkeypatch, data):
    expected = Chitchat(data)
    monkeypatch.setattr(lists, "READERS", {})
    assert Chitchat(data) == expected


@pytest.mark.parametrize("bound", [Padding, lambda data, **_: Padding(data)], ids=["layer", "function"])
def test_a_layer_that_is_bound_later_gets_the_other_datagrams_of_the_port(monkeypatch, bound):
    monkeypatch.setattr(UDP, "payload_guess", [*UDP.payload_guess, ({"sport": 1}, bound)])
    header = UDP(sport=1, dport=7280, chksum=0)
    assert [type(UDP(bytes(header / data)).payload) for data in (SYN, b"other")] == [Chitchat, Padding]
    assert type(Chitchat(_underlayer=header)) is Chitchat


@pytest.mark.parametrize("port", [7280, 4000])
def test_unpickling_dissects_a_message_once(port):
    pickled = pickle.dumps(IP() / UDP(sport=port, dport=port) / Chitchat(SYN))
    with patch.object(Chitchat, "read_fields", autospec=True, side_effect=Chitchat.read_fields) as read:
        assert pickle.loads(pickled).cluster_id == "c"
    assert read.call_count == 1


def test_a_module_that_is_loaded_or_of_no_interest_is_left_to_the_other_finders():
    assert [late_binding._Finder().find_spec(name) for name in ("scapy.layers.inet", "this")] == [None, None]


def test_a_type_or_an_operation_of_a_later_version_is_refused(monkeypatch):
    monkeypatch.setattr(lists, "READERS", {})
    monkeypatch.setitem(ChitchatAck().get_field("delta").first_versions, 1, 1)
    assert "tag 1 needs version 1" in Chitchat(ACK).delta[-1].reason
    monkeypatch.setattr("scapy_chitchat.wire.layers.first_version", lambda _: 1)
    assert "type 2 needs version 1" in Chitchat(ACK).payload.reason


# --- parts of datagrams ---


def test_an_item_that_goes_on_in_a_block_which_the_capture_lacks_is_not_malformed():
    item = bytes(NodeOp())
    data = in_blocks(item[:5], item[5:])
    assert captured(data, len(data) - 5).delta[-1].code == "cut"


@pytest.mark.parametrize(
    ("data", "code"),
    [
        (SYN[:3] + b"\x63", "bad-type"),
        (ACK[:4] + b"\x63", "bad-block-type"),
    ],
    ids=["header", "block"],
)
def test_a_fault_before_the_end_of_the_capture_stays_a_fault(data, code):
    assert code in captured(data + bytes(9), len(data)).summary()


@pytest.mark.parametrize("size", [3, 10], ids=["header", "body"])
def test_a_cut_is_the_only_finding(size):
    assert [each.code for each in findings(captured(SYN, size))] == ["cut"]


def test_a_cut_is_told_from_a_fragment_and_needs_a_udp_header():
    assert Chitchat(SYN[:3], _underlayer=UDP(sport=1, dport=1, len=100)).trouble.code == "cut"
    for below in (IP(flags="MF"), IPv6() / IPv6ExtHdrFragment(m=1)):
        assert (
            Chitchat(SYN[:3], _underlayer=(below / UDP(sport=1, dport=1, len=100))[UDP]).trouble.code
            == "first-fragment"
        )
    for below in (UDP(sport=1, dport=1), IP(proto=253, len=100)):
        assert Chitchat(SYN[:3], _underlayer=below).trouble.code == "bad-type"


# --- values ---


@pytest.mark.parametrize(
    ("make", "reason"),
    [
        (lambda: bind(0), "not a valid UDP port"),
        (lambda: NodeOp(gossip_advertise_addr="127.0.0.1"), "is not IP:PORT"),
        (lambda: bytes(ChitchatAck() / NodeOp()), "after the end of the message"),
        (lambda: bytes(ChitchatAck() / Block()), "after the end of the message"),
        (lambda: bytes(ChitchatAck(delta=[5])), "5 is not a packet$"),
        (lambda: bytes(KeyValueOp(key_len=70_000)), "key_len: 70000 does not fit"),
        (lambda: bytes(KeyValueOp(key="k" * 70_000, key_len=70_000)), "key: 70,000 bytes"),
        (lambda: KeyValueOp(status="Gone"), "KeyValueOp.status: 'Gone'"),
    ],
)
def test_a_wrong_value_is_explained(make, reason):
    with pytest.raises(ValueError, match=reason):
        make()


def test_items_may_follow_a_message_that_is_built_by_hand():
    assert bytes(ChitchatAck(delta_blocks=[]) / Block(type=0)) == b"\0"
    assert bytes(ChitchatSyn(digest_count=1, cluster_id_len=ABSENT) / NodeDigest()) == b"\1\0" + bytes(NodeDigest())
    assert bytes(ChitchatAck() / ChitchatAck()) == b"\0\0"


@pytest.mark.parametrize("name", ["ip", "port"])
def test_half_an_address_is_no_address(name):
    assert NodeOp(**{name: ABSENT}).gossip_advertise_addr is None


@pytest.mark.parametrize("nothing", [None, ABSENT])
def test_a_missing_value_has_no_bytes_and_a_missing_version_counts_as_the_first(nothing):
    assert bytes(KeyValueOp(key=nothing)) == bytes(KeyValueOp(key=""))
    assert bytes(ChitchatAck(delta=nothing)) == b"\0"
    assert bytes((Chitchat(version=nothing) / ChitchatSyn()).payload) == bytes(ChitchatSyn())
    assert bytes(Block(type=0, data=nothing)) == b"\0"


def test_a_field_can_be_asked_without_a_packet():
    version, digest = NodeOp().get_field("ip_version"), ChitchatSyn().get_field("digest")
    assert (version.i2m(None, None), version.i2m(None, 6)) == (0, 6)
    assert NodeOp().get_field("node_id").i2len(None, RandBin(3)) == 3
    items = captured(SYN, 10).digest
    assert digest.i2count(None, items) == len(items)
    assert digest.any2i(None, items)[0].parent


@pytest.mark.parametrize("items", [[b"raw"], RawVal(b"raw")])
def test_raw_items_are_not_lost_behind_blocks_that_were_set(items):
    ack = ChitchatAck(delta=items, delta_blocks=[Block(type=0)])
    assert bytes(ack) == b"\0"
    ack.delta = [b"other"]
    with pytest.raises(UnbuildableError, match="delta has changed"):
        bytes(ack)


def test_a_dissected_message_with_random_items_has_blocks_only_in_its_draws():
    packet = Chitchat(ACK)
    packet.delta[1].key = RandChoice("other")
    assert packet.delta_blocks is None
    assert Chitchat(bytes(packet)).delta[1].key == "other"


def test_packets_differ_by_their_values_and_by_their_payloads():
    assert KeyValueOp(key_len=0) == KeyValueOp() != KeyValueOp(key_len=5)
    assert Chitchat(version=1) / ChitchatAck() != Chitchat() / ChitchatAck() != Chitchat() / ChitchatAck() / b"x"


def test_a_quick_writer_is_not_used_if_it_would_lose_a_wrong_length_or_a_payload(monkeypatch):
    cut = bytes(KeyValueOp(key="key"))[:3]
    item = Chitchat(in_blocks(cut)).delta[0]
    monkeypatch.setattr(KeyValueOp, "_writer", lambda *_, **__: b"quick")
    assert (Chitchat(ACK).delta[1].item_bytes(), item.item_bytes()) == (b"quick", cut)
    assert (KeyValueOp() / b"more").item_bytes().endswith(b"more")


def test_a_length_is_unknown_if_it_is_not_sent_or_its_text_is_random():
    packet = Chitchat(SYN)
    packet.cluster_id = RandChoice("c")
    assert (packet.cluster_id_len, packet.digest_blocks) == (None, None)


def test_stacked_items_count_and_get_the_version_of_their_message():
    packet = Chitchat(version=1) / ChitchatSyn(digest=[NodeDigest() / NodeDigest(), Raw(b"a") / b"b", b"c"])
    assert packet.digest[0].payload.protocol_version() == 1
    assert KeyValueOp(version=1).protocol_version() == 0
    assert bytes(ChitchatSyn(digest=packet.digest))[:2] == b"\4\0"


def test_a_request_of_unknown_type_may_get_any_answer():
    requests = Raw(SYN), Raw(load=RandChoice(SYN)), ChitchatSyn()
    assert [Chitchat(ACK).answers(request) for request in requests] == [False, True, True]


# --- blocks ---


def test_deleted_blocks_are_made_anew():
    packet = Chitchat(in_blocks(bytes(NodeOp()), bytes(KeyValueOp(key="k"))))
    del packet.delta_blocks
    assert b"".join(map(bytes, packet.delta_blocks)) == ACK[4:]


def test_a_random_block_counts_as_edited_whatever_it_draws():
    packet = Chitchat(in_blocks(bytes(NodeOp())))
    packet.delta_blocks[0].data = RandChoice(bytes(NodeOp()))
    packet.delta[0].node_id = "other"
    with pytest.raises(UnbuildableError, match="delta has changed"):
        bytes(packet)


@pytest.mark.parametrize("how", ["edited", "set"])
def test_new_items_do_not_discard_broken_blocks_that_the_user_has_changed(how):
    packet = Chitchat(ACK[:-1])
    if how == "set":
        packet.delta_blocks = [Block(type=0)]
    else:
        packet.delta_blocks[0].data = b"mine"
    packet.delta = [NodeOp(node_id="other")]
    with pytest.raises(UnbuildableError, match="delta has changed"):
        bytes(packet)


def test_added_items_do_not_discard_broken_blocks():
    packet = Chitchat(ACK[:-1])
    packet.delta += [NodeOp(node_id="other")]
    with pytest.raises(UnbuildableError, match="delta has changed"):
        bytes(packet)


def test_the_field_of_blocks_also_takes_a_packet_that_was_not_dissected():
    ack = ChitchatAck()
    field = ack.get_field("delta_blocks")
    assert (field.to_send(ack), field.kept(ack)) == (None, [Block(type=0)])


def test_unusual_blocks_stay_if_the_same_items_are_assigned():
    packet = Chitchat(data := in_blocks(bytes(NodeOp()), bytes(KeyValueOp())))
    packet.delta = list(packet.delta)
    assert bytes(packet) == data


def test_nothing_after_a_corrupt_block_is_read_as_an_item():
    blocks = [Block(type=1, data=b"no zstd"), Block(type=2, data=bytes(NodeOp())), Block(type=0)]
    assert [item.name for item in ChitchatAck(b"".join(map(bytes, blocks))).delta] == ["Malformed"]


def test_a_cut_neither_hides_a_fault_nor_is_hidden_by_one():
    data = bytes(Chitchat() / ChitchatSyn(digest=[NodeDigest(node_id=b"\xff"), NodeDigest()]))
    body = captured(data, len(data) - 9).payload
    assert (body.trouble.code, body.digest[-1].code) == ("bad-utf8", "cut")


def test_a_limit_does_not_hide_a_later_fault(monkeypatch):
    monkeypatch.setattr("scapy_chitchat.wire.blocks.DISSECTION_LIMIT", 5)
    body = Chitchat(ACK[:-1] + b"\x63").payload
    assert (body.delta[-1].code, body.delta_blocks[-1].code) == ("stream-limit", "bad-block-type")


def test_a_limit_does_not_hide_an_earlier_fault(monkeypatch):
    monkeypatch.setattr("scapy_chitchat.wire.blocks.DISSECTION_LIMIT", 5)
    assert Chitchat(in_blocks(b"\x63" * 9)).delta[-1].code == "bad-tag"


def test_drawing_the_blocks_of_one_list_keeps_those_of_the_other():
    digest = [Block(type=2, data=bytes(NodeDigest())), Block(type=0)]
    data = bytes(Chitchat(version=1) / ChitchatSynAck(digest_blocks=digest, delta=[NodeOp()]))
    packet = Chitchat(data)
    packet.delta_blocks[0].data = RandChoice(packet.delta_blocks[0].data)
    assert bytes(next(iter(packet))) == data


def test_new_blocks_of_one_list_keep_those_of_the_other():
    digest = [Block(type=2, data=bytes(NodeDigest())), Block(type=0)]
    packet = Chitchat(data := bytes(Chitchat(version=1) / ChitchatSynAck(digest_blocks=digest)))
    packet.delta.append(NodeOp())
    assert len(packet.delta_blocks) == 2
    assert bytes(packet).startswith(data[:-1])


# --- random values ---


@pytest.fixture
def chance(monkeypatch):
    """Seeds the choices of ``fuzz()`` about lists, and leaves out odd items."""
    monkeypatch.setattr(fuzzing, "random", random.Random(1))
    monkeypatch.setattr(fuzzing, "_ODD_LIST_CHANCE", 0)


def test_a_random_delta_begins_with_a_section_and_mostly_has_rising_versions(chance):
    deltas = [RandItems([KeyValueOp, NodeOp], NodeOp)._fix() for _ in range(20)]
    assert {type(delta[0]) for delta in deltas if delta} == {NodeOp}
    steps = [b.version - a.version for delta in deltas for a, b in pairwise(delta) if type(a) is type(b) is KeyValueOp]
    assert sum(1 <= step <= 3 for step in steps) > len(steps) * 0.7
    nodes = [item for delta in deltas for item in delta if type(item) is NodeOp]
    assert sum(node.node_id.startswith("fuzz-") for node in nodes) > len(nodes) / 2
    assert sum(node.ip != "::1" for node in nodes) > len(nodes) / 2


def test_a_random_digest_names_most_nodes_of_the_delta_once_unless_it_is_empty(chance):
    ids = [{"node_id": str(number), "generation_id": 1, "ip": "::1", "port": 9} for number in range(40)]
    empty, digest = [], [NodeDigest(**each) for each in ids[:10]]
    for each in (empty, digest):
        fuzzing._introduce_nodes(each, [*(NodeOp(**each) for each in ids), *[KeyValueOp()] * 9], NodeDigest)
    assert not empty
    assert 25 < len({entry.node_id for entry in digest}) == len(digest) < 40


def test_fuzz_keeps_a_list_that_was_emptied_or_filled():
    body = ChitchatSynAck(digest=[])
    body.delta.append(NodeOp(node_id="mine"))
    drawn = next(iter(fuzz(body)))
    assert (drawn.digest, [item.node_id for item in drawn.delta]) == ([], ["mine"])


def test_fuzz_falsifies_only_lengths_that_are_sent_and_not_set(monkeypatch):
    monkeypatch.setattr(fuzzing, "ODD_ONE_IN", 1)
    drawn = next(iter(fuzz(ChitchatSyn(digest=[], cluster_id_len=7)))).fields
    assert (drawn["cluster_id_len"], "digest_count" in drawn, "digest_blocks" in drawn) == (7, True, False)


def test_a_draw_shares_only_fixed_items_and_only_if_asked_to():
    fixed, stacked = Chitchat(ACK).delta
    stacked.add_payload(Raw(RandBin(3)))
    items = [fixed, stacked, KeyValueOp(key=RandBin(3)), b"raw"]
    for share in (False, True):
        assert list(map(is_, draw_items(items, share), items)) == [share, False, False, True]


def test_a_draw_owns_its_items_and_a_build_takes_none_away():
    body = Chitchat(ACK).payload
    body.delta[1].key = RandChoice("other")
    bytes(body)
    for each in (body, next(iter(body))):
        assert [item.parent is each for item in each.delta] == [True, True]


# --- texts ---


@pytest.mark.parametrize(
    ("packet", "summary"),
    [
        (Chitchat(), "Chitchat V0"),
        (Chitchat(version=ABSENT, type=ABSENT), "Chitchat"),
        (Chitchat(version=99, type=0) / ChitchatBadCluster(), "Chitchat version=99 type=Syn BadCluster"),
        (Chitchat() / ChitchatSyn(cluster_id=ABSENT), "Chitchat V0 Syn digest=0"),
        (Chitchat(SYN).payload, "Chitchat Syn cluster=c digest=1"),
        (ChitchatBadCluster(), "BadCluster (no Chitchat() header)"),
        (Chitchat() / fuzz(ChitchatSynAck()), "Chitchat V0 SynAck digest=random delta=random nodes/random keys"),
        (KeyValueOp(key="k", value="v", status=99), "k = v (version 1), status=99"),
        (KeyValueOp(key="k", status="Delete"), "k [deleted] (version 1)"),
    ],
    ids=lambda each: each if isinstance(each, str) else "",
)
def test_the_summary_of_an_odd_packet(packet, summary):
    assert packet.summary() == summary


def test_the_command_of_a_random_list_names_its_layers():
    fuzzed = fuzz(ChitchatSynAck())
    assert fuzzed.digest.command() == "RandItems([NodeDigest])"
    assert fuzzed.delta.command().endswith("], NodeOp)")


def test_the_command_of_a_header_has_the_type_once_and_only_if_no_body_gives_it():
    bare = Chitchat(ACK)
    bare.remove_payload()
    packets = Chitchat(), Chitchat(ACK), Chitchat(type=2), bare
    assert [packet.command().count("type=") for packet in packets] == [0, 0, 1, 1]
    assert json.loads(bare.json())["type"] == 2


def test_blocks_are_shown_only_if_one_is_broken():
    assert "delta_blocks" not in repr(Chitchat(ACK))
    broken = Chitchat(ACK[:-3])
    assert "delta_blocks" in repr(broken)
    broken.delta_blocks = [Block(type=0)]
    assert "Malformed" not in repr(broken)
