# SPDX-License-Identifier: GPL-2.0-or-later
"""The layers keep their released methods, survive pickling, and name errors as the records do."""

from __future__ import annotations

import pickle

import pytest
from scapy.layers.inet import IP, UDP
from scapy.layers.l2 import Ether
from scapy.layers.vxlan import VXLAN
from scapy.packet import Packet, Padding
from scapy.sendrecv import sniff

from scapy_chitchat import (
    Chitchat,
    ChitchatBadCluster,
    ChitchatSession,
    ChitchatSyn,
    KeyValueOp,
    Malformed,
    NodeDigest,
    NodeOp,
    SetMaxVersionOp,
    findings,
)
from tests.support import PCAPS

NODE = {"node_id": "n", "generation_id": 1, "ip": "::1", "port": 7}


@pytest.mark.parametrize(
    ("layer", "values"),
    [
        (KeyValueOp, {"key": "k", "value": "v", "version": 3, "status": 1}),
        (SetMaxVersionOp, {"max_version": 5}),
        (NodeOp, {**NODE, "last_gc_version": 2, "from_version_excluded": 3}),
        (NodeDigest, {**NODE, "heartbeat": 2, "last_gc_version": 3, "max_version": 4}),
    ],
)
def test_pack_accepts_an_item_or_only_its_values(layer: type[Packet], values: dict[str, object]) -> None:
    data = bytes(layer(**values))
    assert layer.pack(layer(), **values) == layer().pack(**values) == data
    with pytest.warns(DeprecationWarning, match="pack without an item") as warned:
        assert layer.pack(*values.values()) == layer.pack(**values) == layer().pack(*values.values()) == data
    assert [each.filename for each in warned] == [__file__] * 3


def test_pickling_keeps_messages_that_chitchat_session_found_on_unbound_ports() -> None:
    packets = list(sniff(offline=str(PCAPS / "v0-ipv6.pcap"), session=ChitchatSession))
    unbound = [each for each in packets if Chitchat not in type(each)(bytes(each))][:10]
    assert unbound
    loaded = pickle.loads(pickle.dumps(pickle.loads(pickle.dumps([each.copy() for each in unbound]))))
    for before, after in zip(unbound, loaded, strict=True):
        assert (bytes(after), after.time, after[Chitchat]) == (bytes(before), before.time, before[Chitchat])


ETHER = Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02")
LOCAL = IP(src="127.0.0.1", dst="127.0.0.1")
SYN = Chitchat(version=1) / ChitchatSyn(cluster_id="c", digest=[NodeDigest(node_id="n")])
FRAMES = {
    "udp": UDP(sport=9, dport=9) / SYN,
    "port of DNS": LOCAL / UDP(sport=53, dport=53) / SYN,
    "padding": ETHER / LOCAL / UDP(sport=9, dport=9) / Chitchat() / ChitchatBadCluster() / Padding(bytes(14)),
    "tunnel": ETHER / LOCAL / UDP() / VXLAN() / ETHER / LOCAL / UDP(sport=9, dport=9) / SYN,
    "bad header": LOCAL / UDP(sport=9, dport=9) / Chitchat(b"no message"),
}


@pytest.mark.parametrize("name", FRAMES)
def test_pickling_keeps_the_layers_of_a_built_frame(name: str) -> None:
    frame = FRAMES[name]
    loaded = pickle.loads(pickle.dumps(frame))
    assert (loaded.layers(), bytes(loaded), loaded.time) == (frame.layers(), bytes(frame), frame.time)


def test_frame_without_a_message_is_pickled_without_this_package() -> None:
    assert b"chitchat" not in pickle.dumps(ETHER / LOCAL / UDP(sport=9, dport=9) / b"data")


@pytest.mark.parametrize(
    "data", [b"ab", b"abc", b"abcd", bytes(Chitchat() / ChitchatSyn(digest=[NodeDigest(node_id=b"\xff")]))[:-5]]
)
def test_malformed_has_the_same_code_as_findings(data: bytes) -> None:
    assert Chitchat(data)[Malformed].code == findings(data)[0].code
