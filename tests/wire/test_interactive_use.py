# SPDX-License-Identifier: GPL-2.0-or-later
"""What a long-time user of Scapy expects at its prompt."""

from __future__ import annotations

import json
import pickle
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from scapy.config import conf
from scapy.fields import IntField
from scapy.layers.inet import IP, UDP
from scapy.packet import Packet, Raw, bind_layers, split_layers

import scapy_chitchat
from scapy_chitchat import (
    Chitchat,
    ChitchatAck,
    ChitchatBadCluster,
    ChitchatSyn,
    Malformed,
    NodeDigest,
    NodeOp,
    NotDissected,
    read_messages,
)
from tests.support import ROOT
from tests.support.packets import EVAL_NAMESPACE, both_versions, built_syn_ack, dissected_syn_ack, redissect


@both_versions
def test_type_is_kept_if_the_body_is_replaced_by_raw_bytes(version: int) -> None:
    message = dissected_syn_ack(version)
    body = bytes(message.payload)
    for same in (message, message.copy(), pickle.loads(pickle.dumps(message))):
        same.payload = Raw(body)
        assert same.type == 1
        assert bytes(same) == bytes(built_syn_ack(version))
        assert bytes(eval(same.command(), EVAL_NAMESPACE)) == bytes(pickle.loads(pickle.dumps(same))) == bytes(same)
        same.payload = ChitchatBadCluster()
        assert same.type == 3


def test_repr_of_a_malformed_message_shows_malformed(verdicts: list[dict[str, Any]]) -> None:
    assert repr(Chitchat(bytes.fromhex("53b0000203"))).startswith("<Chitchat  magic=0xb053 version=V0 type=Ack |<Chitc")
    broken = 0
    for row in verdicts:
        message = Chitchat(bytes.fromhex(row["hex"]))
        if Malformed in message:
            broken += 1
            assert "<Malformed" in repr(message), row["hex"]
    assert broken > 1000


class Ping(Packet):
    """A message that no node knows."""

    fields_desc = [IntField("number", 0)]


@pytest.fixture(params=[{"type": 4}, {"version": 7, "type": 0}, {"version": 7, "type": 9}], ids=str)
def bound(request: pytest.FixtureRequest) -> Iterator[dict[str, int]]:
    """The header to which the layer above is bound."""
    bind_layers(Chitchat, Ping, **request.param)
    yield request.param
    split_layers(Chitchat, Ping, **request.param)


def test_layer_can_be_bound_to_an_unknown_type_or_version(bound: dict[str, int]) -> None:
    message = redissect(Chitchat() / Ping(number=5))
    assert (message[Ping].number, message.type) == (5, bound["type"])
    assert message.version == bound.get("version", 0)
    assert Malformed not in message
    assert redissect(Chitchat(type=5) / Raw(b"12345")).type == 5
    assert type(redissect(Chitchat(type=5) / Raw(b"12345")).payload) is Malformed
    assert type(dissected_syn_ack(0).payload) is scapy_chitchat.ChitchatSynAck


@pytest.mark.parametrize("port", [7280, 7282, 10000])
def test_other_protocol_on_a_gossip_port_stays_raw(port: int) -> None:
    datagram = IP(bytes(IP() / UDP(sport=4, dport=port) / Raw(b"\x80\x60 a stream of Jitsi")))
    assert type(datagram[UDP].payload) is Raw
    assert Chitchat in IP(bytes(IP() / UDP(sport=4, dport=port) / Chitchat() / ChitchatAck()))


def test_evaluating_command_gives_an_equal_message(captures: list[Path]) -> None:
    for capture in captures:
        for captured in list(read_messages(capture))[:30]:
            message = Chitchat(captured.data)
            assert eval(message.command(), EVAL_NAMESPACE) == message
            message.payload.add_payload(Raw(b"more"))
            assert eval(message.command(), EVAL_NAMESPACE) == message
    assert Chitchat(bytes(Chitchat() / ChitchatSyn(cluster_id_len=9))) != Chitchat(bytes(Chitchat() / ChitchatSyn()))


def test_all_only_has_released_names() -> None:
    released = json.loads((ROOT / "tests" / "surface" / "released.json").read_text("utf-8"))
    names = {name.removeprefix("python scapy_chitchat.") for name, kind in _entries(released)}
    assert set(scapy_chitchat.__all__) <= names


def _entries(released: Any) -> Iterator[tuple[str, str]]:
    for name, value in released.items():
        if isinstance(value, dict):
            yield from _entries(value)
        else:
            yield name, value


def test_ip_of_none_is_sent_as_0_0_0_0() -> None:
    assert redissect(Chitchat() / ChitchatSyn(digest=[NodeDigest(ip=None)])).digest[0].ip == "0.0.0.0"


def test_show_prints_the_magic_number_in_hex() -> None:
    assert "magic     = 0xb053" in str(Chitchat().show(dump=True))


def test_summary_of_a_truncated_message_leaves_out_absent_fields() -> None:
    data = bytes(Chitchat() / ChitchatSyn(digest=[NodeDigest()], cluster_id="c"))
    for size in range(1, len(data)):
        assert "ABSENT" not in Chitchat(data[:size]).summary()


def test_max_items_limits_digest_entries_and_counts_blocks(monkeypatch: pytest.MonkeyPatch) -> None:
    data = bytes(Chitchat() / ChitchatSyn(digest=[NodeDigest(node_id="n")] * 9, cluster_id="c"))
    monkeypatch.setitem(conf.contribs["chitchat"], "max_items", 4)
    message = Chitchat(data)
    *entries, rest = message.digest
    assert (len(entries), rest.code) == (4, "stream-limit")
    assert bytes(message) == data
    full = ChitchatAck(delta=[NodeOp()] * 2)  # with two blocks
    assert redissect(Chitchat() / full)[ChitchatAck] == full
    assert NotDissected in redissect(Chitchat() / ChitchatAck(delta=[NodeOp()] * 3))
