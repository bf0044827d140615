# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that messages and their parts support everything that Scapy users expect from a packet."""

import copy
import json

import pytest
from scapy.layers.inet import IP
from scapy.packet import Raw, ls
from scapy.sendrecv import sniff
from scapy.utils import hexdump, rdpcap, wrpcap

from scapy_chitchat import (
    Block,
    Chitchat,
    ChitchatAck,
    ChitchatSyn,
    ChitchatSynAck,
    KeyValueOp,
    Malformed,
    NodeDigest,
    NodeOp,
)
from tests.support.packets import SYN, both_versions, built_syn_ack, dissected_syn_ack, redissect
from tests.wire.samples import ACK, COPY_METHODS, in_udp, unpickled

PARTS = {
    "frame": lambda message: IP(bytes(in_udp(message))),
    "message": lambda message: message,
    "header": lambda message: Chitchat(version=message.version, type=message.type),
    "body": lambda message: message.payload,
    "entry": lambda message: message.digest[1],
    "operation": lambda message: message.delta[1],
    "block": lambda message: message.delta_blocks[0],
    "truncated message": lambda message: Chitchat(bytes(message)[:40]),
    "truncated header": lambda message: Chitchat(bytes(message)[:1]),
}


@pytest.fixture(params=PARTS)
def packet(request, version):
    """Each kind of packet that a user can get from a dissected SynAck."""
    return PARTS[request.param](dissected_syn_ack(version))


@pytest.fixture
def version():
    """The protocol version of ``packet``, unless the test is marked with ``both_versions``."""
    return 1


# --- copying ---


@both_versions
def test_every_layer_survives_copying_and_pickling(packet):
    for same in (packet.copy(), copy.copy(packet), copy.deepcopy(packet), unpickled(packet)):
        assert same is not packet
        assert same == packet
        assert bytes(same) == bytes(packet)
        assert same.command() == packet.command()


def test_copy_keeps_the_time_and_the_comment(packet):
    packet.time, packet.comment = 5.0, b"seen"
    duplicate = packet.copy()
    assert (duplicate.time, duplicate.comment) == (5.0, b"seen")


@both_versions
def test_editing_a_copy_leaves_the_original_alone(version):
    message = dissected_syn_ack(version)
    duplicate = message.copy()
    duplicate.digest[0].node_id = "changed"
    duplicate.delta_blocks[0].data = b""
    duplicate.delta.pop()
    duplicate.version = 1 - version
    assert bytes(message) == bytes(built_syn_ack(version))


@pytest.mark.parametrize("layer", [Chitchat, ChitchatAck, NodeOp])
def test_editing_the_result_of_copy_copy_leaves_the_original_alone(layer):
    message = Chitchat(ACK)
    duplicate = copy.copy(message[layer])
    duplicate[NodeOp].node_id = "changed"
    assert b"changed" in bytes(duplicate[NodeOp])
    assert bytes(message) == ACK


@pytest.mark.parametrize("copy_method", ["no copy", "copy", "pickle"])
def test_items_have_the_message_body_as_their_parent(copy_method):
    body = COPY_METHODS[copy_method](dissected_syn_ack(1)).payload
    assert [item for item in (*body.digest, *body.delta) if item.parent is not body] == []


# --- displaying ---


@both_versions
def test_show2_prints_the_same_as_show(packet):
    assert packet.show2(dump=True).startswith(packet.show(dump=True))


@both_versions
def test_every_layer_supports_the_other_display_methods(packet, capsys):
    layer_name = type(packet).__name__
    assert layer_name in repr(packet)
    assert packet.summary() != ""
    assert packet.sprintf(f"%{layer_name}.time%") != ""
    assert json.loads(packet.json()) != {}
    assert hexdump(packet, dump=True).startswith("0000")
    assert set(packet.fieldtype) <= set(dir(packet))
    ls(packet)
    assert packet.fields_desc[0].name in capsys.readouterr().out


@both_versions
def test_psdump_diagram_has_the_bytes_that_are_sent(packet):
    _data, diagram = packet.build_ps()
    _layer, fields = diagram[-1]
    assert b"".join(data for _field, _text, data in fields) == packet.self_build()


def test_sprintf_formats_the_header_fields():
    message = dissected_syn_ack(1)
    assert message.sprintf("%Chitchat.version% %Chitchat.type% {ChitchatSynAck:has a body}") == "V1 SynAck has a body"
    assert message.sprintf("%r,Chitchat.type%") == "1"


# --- Scapy's operators and other methods ---


def test_every_layer_supports_len_iteration_and_multiplication(packet):
    assert len(packet) == len(bytes(packet))
    assert [bytes(drawn) for drawn in packet] == [bytes(packet)]
    assert packet * 2 == [packet, packet]


def test_every_layer_can_be_given_a_payload(packet):
    stacked = packet / Raw(b"payload")
    assert stacked.layers() == [*packet.layers(), Raw]
    if IP in packet:  # the lengths and checksums of a captured frame follow its message
        assert IP(bytes(stacked))[Raw].load == b"payload"
        stacked, packet = stacked[Chitchat], packet[Chitchat]
    assert bytes(stacked) == bytes(packet) + b"payload"
    stacked.lastlayer().underlayer.remove_payload()
    assert stacked == packet


def test_clear_cache_and_hide_defaults_do_not_change_the_bytes(packet):
    expected = bytes(packet)
    packet.clear_cache()
    packet.hide_defaults()
    assert bytes(packet) == expected


def test_every_layer_supports_hashret_and_answers(packet):
    assert isinstance(packet.hashret(), bytes)
    assert packet.answers(packet) in (True, False)


def test_items_can_be_found_by_layer_name_and_value():
    message = dissected_syn_ack(1)
    assert NodeDigest in message
    assert "SetMaxVersionOp" in message
    assert Block in message
    assert Malformed not in message
    assert message[NodeOp:2].node_id == "b"
    assert message["KeyValueOp"].key == "k"
    assert message.getlayer(NodeDigest, ip="::2").node_id == "b"


def test_field_of_another_version_is_none():
    assert Chitchat(SYN).digest_blocks is None


def test_lists_of_values_give_one_packet_per_combination():
    messages = Chitchat(version=[0, 1]) / ChitchatSyn(cluster_id=["a", "b"])
    combinations = [(0, "a"), (0, "b"), (1, "a"), (1, "b")]
    assert [(message.version, message.cluster_id) for message in map(redissect, messages)] == combinations
    assert [entry.heartbeat for entry in NodeDigest(heartbeat=[1, 2, 3])] == [1, 2, 3]


# --- comparing ---


def test_messages_are_equal_until_the_header_an_item_or_the_payload_differs():
    message, edited = dissected_syn_ack(1), dissected_syn_ack(1)
    assert message == edited
    edited.delta[0].node_id = "x"
    assert message != edited
    assert message != dissected_syn_ack(0)
    assert message != message / b"x"


def test_equality_compares_computed_lengths():
    assert KeyValueOp(key="k", key_len=1) == KeyValueOp(key="k")
    assert KeyValueOp(key="k", key_len=5) != KeyValueOp(key="k")
    assert redissect(Chitchat() / ChitchatSyn(cluster_id_len=9)) != redissect(Chitchat() / ChitchatSyn())


# --- capture files ---


@pytest.mark.parametrize(
    "read",
    [rdpcap, lambda path: sniff(offline=path, quiet=True), lambda path: unpickled(rdpcap(path))],
    ids=["rdpcap", "sniff", "pickled PacketList"],
)
def test_messages_survive_a_round_trip_through_wrpcap(tmp_path, read):
    path = str(tmp_path / "messages.pcap")
    messages = [built_syn_ack(0), built_syn_ack(1)]
    wrpcap(path, [in_udp(message) for message in messages])

    frames = read(path).filter(lambda frame: ChitchatSynAck in frame)
    assert [bytes(frame[Chitchat]) for frame in frames] == [bytes(message) for message in messages]


def test_psdump_diagram_escapes_what_pyx_cannot_draw():
    ((_, parts),) = KeyValueOp(key="caf\xe9").build_ps()[1]
    assert "'caf\\xe9'" in [text for _, text, _ in parts]


@pytest.mark.parametrize("layer", [NodeDigest, NodeOp])
def test_rfc_diagram_draws_an_address_32_bits_wide(layer):
    assert layer().get_field("ip").sz * 8 == 32  # what Scapy's rfc() goes by
