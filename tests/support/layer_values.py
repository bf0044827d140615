# SPDX-License-Identifier: GPL-2.0-or-later
"""Converts the Scapy layers of a message to the plain values of its JSON form, without using the records."""

from typing import Any

from scapy.packet import Packet

from scapy_chitchat import KeyValueOp, NodeOp, SetMaxVersionOp
from scapy_chitchat.wire.layers import TYPE_NAMES

_OPERATION_NAMES = {NodeOp: "Node", KeyValueOp: "KeyValue", SetMaxVersionOp: "SetMaxVersion"}
_STATUS_NAMES = ["Set", "Delete", "DeleteAfterTtl"]
_NOT_IN_JSON = ("node_id_len", "ip_version", "key_len", "value_len", "tag")


def layer_values(message: Packet) -> dict[str, Any]:
    """Return the values of a message under the keys that its JSON has."""
    body = message.payload
    values: dict[str, Any] = {"version": message.version, "type": TYPE_NAMES[type(body)]}
    if "cluster_id" in body.fieldtype:
        values["cluster_id"] = body.cluster_id
    for name in ("digest", "delta"):
        if name in body.fieldtype:
            values[name] = [_item_values(item) for item in getattr(body, name)]
    return values


def _item_values(item: Packet) -> dict[str, Any]:
    values = {name: item.getfieldval(name) for name in item.fieldtype if name not in _NOT_IN_JSON}
    if "ip" in values:
        ip, port = values.pop("ip"), values.pop("port")
        values["gossip_advertise_addr"] = f"[{ip}]:{port}" if ":" in ip else f"{ip}:{port}"
    if "status" in values:
        values["status"] = _STATUS_NAMES[values["status"]]
    if type(item) in _OPERATION_NAMES:
        values["op"] = _OPERATION_NAMES[type(item)]
    return values
