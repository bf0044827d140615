# SPDX-License-Identifier: GPL-2.0-or-later
"""The layers keep their released methods, survive pickling, and name errors as the records do."""

from __future__ import annotations

import pickle

import pytest
from scapy.packet import Packet
from scapy.sendrecv import sniff

from scapy_chitchat import (
    Chitchat,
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
def test_pack_takes_an_item_or_only_values(layer: type[Packet], values: dict[str, object]) -> None:
    data = bytes(layer(**values))
    assert layer.pack(layer(), **values) == layer().pack(**values) == data
    with pytest.warns(DeprecationWarning, match="pack without an item") as warned:
        assert layer.pack(*values.values()) == layer.pack(**values) == layer().pack(*values.values()) == data
    assert [each.filename for each in warned] == [__file__] * 3


def test_packets_of_a_session_keep_their_layer_through_pickling() -> None:
    packets = list(sniff(offline=str(PCAPS / "v0-ipv6.pcap"), session=ChitchatSession))
    unbound = [each for each in packets if Chitchat not in type(each)(bytes(each))][:10]
    assert unbound
    loaded = pickle.loads(pickle.dumps(pickle.loads(pickle.dumps(unbound))))
    for before, after in zip(unbound, loaded, strict=True):
        assert (bytes(after), after.time, after[Chitchat]) == (bytes(before), before.time, before[Chitchat])


@pytest.mark.parametrize(
    "data", [b"ab", b"abc", b"abcd", bytes(Chitchat() / ChitchatSyn(digest=[NodeDigest(node_id=b"\xff")]))[:-5]]
)
def test_the_first_error_gives_the_code(data: bytes) -> None:
    assert Chitchat(data)[Malformed].code == findings(data)[0].code
