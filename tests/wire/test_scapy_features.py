# SPDX-License-Identifier: GPL-2.0-or-later
"""Messages do all that Scapy's packets do: copied, pickled, shown, found, compared, drawn at random, kept in files."""

from __future__ import annotations

import copy
import json
import pickle
import random
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from scapy.config import conf
from scapy.layers.inet import IP, UDP
from scapy.packet import Packet, Raw, fuzz, ls
from scapy.plist import PacketList
from scapy.sendrecv import sniff
from scapy.utils import hexdump, rdpcap, wrpcap
from scapy.volatile import RandIP, RandLong, RandString

import scapy_chitchat
from scapy_chitchat import (
    Block,
    Chitchat,
    ChitchatSyn,
    ChitchatSynAck,
    KeyValueOp,
    Malformed,
    NodeDigest,
    NodeOp,
    SetMaxVersionOp,
)
from scapy_chitchat.wire.errors import BreakOff
from tests.support.packets import both_versions, built_syn_ack, dissected_syn_ack, redissect

# --- Scapy's habits ---

PARTS: dict[str, Callable[[Packet], Packet]] = {
    "datagram": lambda message: IP(bytes(IP() / UDP(sport=7280, dport=7280) / message)),
    "message": lambda message: message,
    "header": lambda message: Chitchat(version=message.version),
    "body": lambda message: message.payload,
    "entry": lambda message: message.payload.digest[1],
    "operation": lambda message: message.payload.delta[1],
    "block": lambda message: message.payload.delta_blocks[0],
    "broken message": lambda message: Chitchat(bytes(message)[:40]),
    "stump": lambda message: Chitchat(b"S"),
}
EACH_PART = pytest.mark.parametrize("part", PARTS)


@EACH_PART
@both_versions
def test_every_layer_survives_copying_and_pickling(part: str, version: int) -> None:
    packet = PARTS[part](dissected_syn_ack(version))
    for same in (packet.copy(), copy.deepcopy(packet), copy.copy(packet), pickle.loads(pickle.dumps(packet))):
        assert same == packet
        assert bytes(same) == bytes(packet)
        assert same.command() == packet.command()
        assert same is not packet


@EACH_PART
@both_versions
def test_every_layer_supports_the_display_methods_of_scapy(
    part: str, version: int, capsys: pytest.CaptureFixture[str]
) -> None:
    packet = PARTS[part](dissected_syn_ack(version))
    assert packet.show2(dump=True)
    if part != "header":  # of which show does not say what is computed
        assert packet.show(dump=True) == packet.show2(dump=True)
    ls(packet)
    assert all(field.name in capsys.readouterr().out for field in packet.fields_desc[:1])
    assert json.loads(packet.json())
    assert type(packet).__name__ in repr(packet)
    assert str(hexdump(packet, dump=True)).startswith("0000")
    assert packet.summary()
    assert set(packet.fieldtype) <= set(dir(packet))
    assert b"".join(part for _, _, part in packet.build_ps()[1][-1][1]) == packet.self_build()


@EACH_PART
def test_every_layer_supports_the_other_methods_of_packet(part: str) -> None:
    packet: Any = PARTS[part](dissected_syn_ack(1))
    packet.time = 5.0
    packet.comment = b"seen"
    assert (packet.copy().time, packet.copy().comment) == (5.0, b"seen")
    assert packet.layers()[0] is type(packet)
    assert packet.firstlayer() is not None
    assert packet.lastlayer() is not None
    assert next(packet.iterpayloads()) is packet
    assert [bytes(same) for same in packet] == [bytes(packet)]
    assert packet.sprintf("%" + type(packet).__name__ + ".time%")
    assert packet.answers(packet) in (True, False, 0, 1)
    assert packet.hashret() is not None
    assert len(packet) == len(bytes(packet))
    assert packet * 2 == [packet, packet]
    packet.clear_cache()
    behind: Any = packet.copy() / Raw(b"behind")
    assert bytes(behind) == bytes(packet) + b"behind"
    assert Raw in behind
    behind.lastlayer().underlayer.remove_payload()
    before = bytes(packet)
    packet.hide_defaults()
    assert bytes(packet) == before


@both_versions
def test_editing_a_copy_leaves_the_original_alone(version: int) -> None:
    message = dissected_syn_ack(version)
    before = bytes(message)
    copied: Any = message.copy()
    copied.payload.digest[0].node_id = "changed"
    copied.payload.delta.pop()
    copied.payload.delta_blocks[0].data = b""
    copied.version = 1 - version
    assert bytes(message) == before


def test_absent_fields_are_null_in_json() -> None:
    stump = json.loads(Chitchat(b"\x53\xb0").json())
    assert (stump["magic"], stump["version"], stump["type"]) == (45139, None, None)


def test_items_can_be_found_by_layer_name_and_value() -> None:
    message: Any = dissected_syn_ack(1)
    assert NodeDigest in message
    assert "SetMaxVersionOp" in message
    assert Block in message
    assert Malformed not in message
    assert message[NodeOp:2].node_id == "b"
    assert message.getlayer(NodeDigest, ip="::2").node_id == "b"
    assert message["KeyValueOp"].key == "k"
    assert message.sprintf("%Chitchat.version% %Chitchat.type% {ChitchatSynAck:both}") == "V1 SynAck both"
    assert message.sprintf("%r,Chitchat.type%") == "1"


def test_messages_with_the_same_values_are_equal() -> None:
    assert dissected_syn_ack(1) == dissected_syn_ack(1)
    assert dissected_syn_ack(1) != dissected_syn_ack(0)
    other = dissected_syn_ack(1)
    other.payload.delta[0].node_id = "x"
    assert other != dissected_syn_ack(1)


def test_status_accepts_a_name_a_number_or_an_enum_member() -> None:
    status = scapy_chitchat.wire.protocol.DeletionStatus.Delete
    ops = [KeyValueOp(status="Delete"), KeyValueOp(status=1), KeyValueOp(status=status)]
    assert len({bytes(op) for op in ops}) == 1
    assert {op.command() for op in ops} == {"KeyValueOp(status=1)"}


def test_lists_of_values_give_one_packet_per_combination() -> None:
    messages: Any = Chitchat(version=[0, 1]) / ChitchatSyn(cluster_id=["a", "b"])
    assert [bytes(each).hex() for each in messages] == [
        "53b00000" + "0000" + "010061",
        "53b00000" + "0000" + "010062",
        "53b00100" + "00" + "010061",
        "53b00100" + "00" + "010062",
    ]
    assert len({bytes(entry) for entry in NodeDigest(heartbeat=[1, 2, 3])}) == 3


@both_versions
def test_random_values_in_items_differ_between_builds_and_have_correct_lengths(version: int) -> None:
    entry = NodeDigest(node_id=RandString(12), heartbeat=RandLong(), ip=RandIP())
    message = Chitchat(version=version) / ChitchatSyn(digest=[entry, entry])
    first, second = redissect(message), redissect(message)
    assert bytes(first) != bytes(second)
    assert first.payload.trouble is None
    assert [each.node_id_len for each in first.payload.digest] == [12, 12]


def test_random_values_in_a_dissected_item_differ_between_builds() -> None:
    message = dissected_syn_ack(1)
    message.payload.digest[0].node_id = RandString(9)
    message.payload.digest[0].ip = RandIP()
    assert bytes(message) != bytes(message)
    assert redissect(message).payload.digest[0].node_id_len == 9


def fuzzed_messages(body: Packet) -> list[bytes]:
    random.seed(1)
    fuzzed: Any = fuzz(IP() / UDP() / Chitchat() / body)
    return [bytes(fuzzed[Chitchat]) for _ in range(500)]


@pytest.mark.long
def test_fuzz_reproducibly_gives_valid_messages_and_every_kind_of_error() -> None:
    body = ChitchatSynAck(digest=[NodeDigest()], delta=[NodeOp(), KeyValueOp(), SetMaxVersionOp()])
    messages = fuzzed_messages(body)
    assert messages == fuzzed_messages(body)
    read = [Chitchat(data) for data in messages]
    troubles = Counter((message.trouble or message.payload.trouble or BreakOff("", 0, "")).code for message in read)
    assert 100 < troubles[""] < 400, "some are as a node would send them, some are not"
    wanted = {"bad-magic", "bad-version", "bad-utf8", "bad-status", "bad-tag", "bad-ip-version", "string-short"}
    assert wanted | {"bad-block-type", "bad-zstd"} <= set(troubles)


def test_fuzzed_packet_is_still_random_after_pickling() -> None:
    fuzzed: Any = fuzz(Chitchat() / ChitchatSyn())
    assert len({bytes(pickle.loads(pickle.dumps(fuzzed))) for _ in range(40)}) > 1


def test_messages_survive_wrpcap_rdpcap_and_sniff(tmp_path: Path) -> None:
    path = str(tmp_path / "messages.pcap")
    datagrams = [
        IP(src="1.1.1.1", dst="2.2.2.2") / UDP(sport=7280, dport=7280) / built_syn_ack(version) for version in (0, 1)
    ]
    wrpcap(path, datagrams)
    for read in (rdpcap(path), sniff(offline=path, quiet=True)):
        assert [bytes(datagram[Chitchat]) for datagram in read] == [bytes(built_syn_ack(0)), bytes(built_syn_ack(1))]
        assert len(read.filter(lambda datagram: ChitchatSynAck in datagram)) == 2
    again = pickle.loads(pickle.dumps(PacketList(list(rdpcap(path)))))
    assert [bytes(datagram) for datagram in again] == [bytes(datagram) for datagram in rdpcap(path)]


def test_bytearray_and_memoryview_can_be_dissected() -> None:
    data = bytes(built_syn_ack(1))
    kinds: tuple[Callable[[bytes], Any], ...] = (bytes, bytearray, memoryview)
    for kind in kinds:
        assert bytes(Chitchat(kind(data))) == data
        assert Chitchat(kind(data)) == Chitchat(data)


def test_max_list_count_of_scapy_does_not_limit_a_digest(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(conf, "max_list_count", 3)
    message = Chitchat() / ChitchatSyn(digest=[NodeDigest(node_id="")] * 1500)
    assert len(redissect(message).payload.digest) == 1500
