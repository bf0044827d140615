# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds the keys in a message, and the member that each of them belongs to."""

from scapy.packet import Packet

from scapy_chitchat.wire.conditions import ABSENT
from scapy_chitchat.wire.errors import CUT, FIRST_FRAGMENT
from scapy_chitchat.wire.layers import ChitchatMessage, KeyValueOp, NodeOp
from scapy_chitchat.wire.lists.elements import unstacked
from scapy_chitchat.wire.packet.wire_packet import Malformed, NotDissected

_ADVICE = {
    FIRST_FRAGMENT: ". To put IP fragments back together, use sniff() with session=ChitchatSession",
    CUT: ". The capture has truncated it, so capture again without a snap length",
}


def key_values(packet: Packet) -> list[tuple[NodeOp, KeyValueOp]]:
    """Return the keys in a packet's delta with their owners, as ``(NodeOp, KeyValueOp)`` pairs that you can edit.

    The list is empty if the packet doesn't have a delta. If it's malformed, you get the keys before the damage.

    Raises ValueError if only a part of the delta could be read, as in the first IP fragment of a large message. To get
    whole messages, use ``sniff`` with ``session=ChitchatSession``.
    """
    pairs: list[tuple[NodeOp, KeyValueOp]] = []
    owner = None
    for op in _operations(packet):
        if isinstance(op, NodeOp):
            owner = op
        elif isinstance(op, KeyValueOp) and owner is not None:
            pairs.append((owner, op))
        elif isinstance(op, NotDissected):
            advice = _ADVICE.get(op.code, "")
            raise ValueError(f"only a part of this message's keys could be read ({op.reason}){advice}")
        elif isinstance(op, Malformed):  # the error may be in the middle of the last key
            return [(node, key) for node, key in pairs if ABSENT not in key.fields.values()]
    return pairs


def _operations(packet: Packet) -> list[Packet]:
    """Return the items of a packet's delta, or whatever takes the place of a body that wasn't dissected."""
    for layer in packet.iterpayloads():
        if isinstance(layer, ChitchatMessage):
            return unstacked(layer.getfieldval("delta")) if "delta" in layer.fieldtype else []
        if isinstance(layer, NotDissected):
            return [layer]
    return []
