# SPDX-License-Identifier: GPL-2.0-or-later
"""Provides the parts of ``summary()``, ``repr()``, ``show()`` and ``command()`` that Scapy can't work out for us."""

from collections.abc import Mapping
from typing import Any

from scapy.base_classes import Gen
from scapy.fields import RawVal
from scapy.packet import Packet, Raw
from scapy.volatile import RandChoice, VolatileValue

from scapy_chitchat.util.text import printable
from scapy_chitchat.wire.conditions import ABSENT, inner, may_be_on_wire
from scapy_chitchat.wire.edits.guards import ConditionGuard
from scapy_chitchat.wire.fields import BYTES, KnownByteField
from scapy_chitchat.wire.items.nesting import is_unread, wire_underlayer
from scapy_chitchat.wire.packet.computed_fields import effective_value, matches_computed
lazy from scapy_chitchat.wire.packet.wire_packet import WirePacket


def item_summary(pkt: WirePacket) -> str:
    """Return the summary of an item or a block, such as ``k = v (version 1)``, from its layer's ``item_summaries``."""
    values = {}
    for field in pkt.fields_desc:
        value = effective_value(pkt, field)
        # Printing a random value would draw it, and show an outcome that is never sent.
        values[field.name] = "random" if isinstance(value, VolatileValue) else value

    strings = {name: "?" if value is None else printable(value) for name, value in values.items()}
    if ":" in strings.get("ip", ""):
        strings["ip"] = f"[{strings['ip']}]"  # it is IPv6, and the templates append ":port"
    summary = _summary_template(pkt, values).format_map(strings)

    # An unknown status or block type gets the fallback template, which would make it look normal.
    for field in pkt.fields_desc:
        if isinstance(field, KnownByteField):
            known_values = list(field.i2s)  # a list, because the user's value may be unhashable
            if values[field.name] not in known_values:
                summary += f", {field.name}={strings[field.name]}"
    return summary


def _summary_template(pkt: WirePacket, values: Mapping[str, Any]) -> str:
    for condition, template in pkt.item_summaries.items():
        if condition is not None and condition.holds(values[condition.field]):
            return template
    return pkt.item_summaries[None]


def named_values(pkt: WirePacket, name: str) -> str:
    """Return an enum field as ``show()`` would, but always as one string: ``V0``, or for a list ``[V0, V1]``."""
    shown = pkt.get_field(name).i2repr(pkt, pkt.getfieldval(name))
    return f"[{', '.join(map(str, shown))}]" if isinstance(shown, list) else str(shown)


def layers_below(pkt: Packet) -> list[type[Packet]]:
    """Return the classes of the chitchat layers below a packet, nearest first."""
    below = wire_underlayer(pkt)
    if below is None:
        return []
    return [type(below), *layers_below(below)]


def with_broken_blocks_shown(pkt: WirePacket) -> WirePacket:
    """Return the packet for ``repr()`` to print.

    Scapy only prints ``fields``, and dissected blocks are in ``as_read``. If they end in unread bytes, that would hide
    the error, so this returns a clone that has them in ``fields``.
    """
    broken_blocks = {}
    for name, (saved, _basis) in (pkt.as_read or {}).items():
        if _ends_in_unread_bytes(saved) and pkt.getfieldval(name) is saved:
            broken_blocks[name] = saved
    if not broken_blocks:
        return pkt

    clone = pkt._shallow_clone(None, **pkt.fields, **broken_blocks)
    object.__setattr__(clone, "payload", pkt.payload)  # add_payload would make the clone the payload's underlayer
    return clone


def _ends_in_unread_bytes(value: object) -> bool:
    return isinstance(value, list) and bool(value) and is_unread(value[-1])


def unsent_fields(pkt: WirePacket) -> set[str]:
    """Return the fields that have a value but are rightly left out, as in a draw of a packet with a random version.

    In the output of ``command()``, such a value would look like an edit that can't be sent, which is an error.
    """
    left_out = (name for name in pkt.fields if not may_be_on_wire(pkt.fieldtype[name], pkt))
    return {name for name in left_out if ConditionGuard(name) not in pkt.guards}


def unusual_arguments(pkt: WirePacket) -> list[tuple[str, str]]:
    """Return the name and the source code of each wrong length or unusual list of blocks that was dissected."""
    arguments = []
    for name in pkt.as_read or ():
        value = pkt.getfieldval(name)
        if value is None or matches_computed(pkt, inner(pkt.fieldtype[name]), value):
            continue
        arguments.append((name, source_code(value)))
    return arguments


# --- stand-ins for the values that Scapy can build, but can't print ---
#
# Examples are bytes in a list of items, a RandChoice of numbers in command(), and a range in json(). Each for_ function
# returns the packet to print. That is normally the packet itself, and otherwise a clone with such values replaced.


def for_show(pkt: WirePacket) -> WirePacket:
    """Return the packet for ``show()``, which expects every element of a list to be a packet."""
    if not pkt.packetfields:
        return pkt
    values = _all_values(pkt)
    lists = {field.name: values[field.name] for field in pkt.packetfields if _has_non_packets(values[field.name])}
    if not lists:
        return pkt
    for name, items in lists.items():
        values[name] = [item if isinstance(item, Packet) else Raw(load=item) for item in items]
    return _clone(pkt, values)


def for_sprintf(pkt: WirePacket) -> WirePacket:
    """Return the packet for printing raw values with ``sprintf()``, whose ``%`` operator would unpack a tuple."""
    tuples = {name: _StandIn(value) for name, value in pkt.fields.items() if isinstance(value, tuple)}
    return _clone(pkt, _all_values(pkt) | tuples) if tuples else pkt


def for_haslayer(pkt: WirePacket) -> Packet:
    """Return the packet for ``haslayer()``, which loops over each list. Scapy calls it to print a PacketList."""
    raw_lists = [field.name for field in pkt.packetfields if isinstance(pkt.fields.get(field.name), RawVal)]
    return _clone(pkt, _all_values(pkt) | dict.fromkeys(raw_lists, ())) if raw_lists else pkt


def for_command(pkt: WirePacket) -> WirePacket:
    """Return the packet for ``command()``."""
    stand_ins = {}
    for name, value in pkt.fields.items():
        is_mixed_list = pkt.fieldtype[name].holds_packets and _has_non_packets(value)
        if is_mixed_list or isinstance(value, RandChoice):
            stand_ins[name] = _StandIn(value)
    return _clone(pkt, pkt.fields | stand_ins) if stand_ins else pkt


def for_json(pkt: WirePacket) -> WirePacket:
    """Return the packet for ``json()``."""
    if not pkt.packetfields and not any(map(_needs_conversion_for_json, pkt.fields.values())):
        return pkt  # a shortcut for ordinary items
    values = _all_values(pkt)
    stand_ins = {name: _StandIn(value) for name, value in values.items() if _needs_conversion_for_json(value)}
    return _clone(pkt, values | stand_ins) if stand_ins else pkt


def source_code(value: Any) -> str:
    """Return a Python expression for the value of a field."""
    if isinstance(value, list):
        return f"[{','.join(map(source_code, value))}]"
    if isinstance(value, RawVal):
        return f"RawVal({bytes(value)!r})"
    if isinstance(value, RandChoice):
        value = _with_choices_as_code(value)
    return str(value.command()) if _has_command(value) else repr(value)


class _StandIn:
    """Takes the place of a value. Scapy leaves it to any value that has a ``command`` method to convert itself."""

    def __init__(self, value: object) -> None:
        self.value = value

    def __repr__(self) -> str:
        return repr(self.value)

    def command(self, json: bool = False) -> object:
        return _as_json(self.value) if json else source_code(self.value)


def _needs_conversion_for_json(value: object) -> bool:
    if isinstance(value, list):
        # Even a list of packets does, because Scapy would bypass their own ``_command``. It leaves out an empty list.
        return bool(value)
    return isinstance(value, (tuple, range, Gen, RawVal, RandChoice, bytearray, memoryview))


def _as_json(value: Any) -> object:
    if value is None or isinstance(value, (int, float, str)):
        return value
    if value is ABSENT:
        return None
    if isinstance(value, Packet):
        return dict(value._command(json=True))
    if isinstance(value, (list, tuple)):
        return list(map(_as_json, value))
    if isinstance(value, (*BYTES, RawVal)):
        return bytes(value).decode(errors="backslashreplace")  # as Scapy does for bytes
    if isinstance(value, RandChoice):
        value = _with_choices_as_code(value)
    return value.command(json=True) if _has_command(value) else repr(value)


def _with_choices_as_code(choice: RandChoice) -> RandChoice:
    """Return a RandChoice whose ``command()`` works. That method joins the choices, so they have to be strings."""
    return RandChoice(*map(source_code, choice._choice))


def _has_command(value: object) -> bool:
    return hasattr(type(value), "command")


def _has_non_packets(value: object) -> bool:
    return isinstance(value, list) and not all(isinstance(item, Packet) for item in value)


def _all_values(pkt: WirePacket) -> dict[str, Any]:
    return {field.name: pkt.getfieldval(field.name) for field in pkt.fields_desc}


def _clone(pkt: WirePacket, values: Mapping[str, Any]) -> WirePacket:
    """Return a packet with these values and the same payload. It computes nothing, so the values needn't be valid."""
    clone = pkt._shallow_clone(None, **values)
    clone.as_read = None
    object.__setattr__(clone, "payload", pkt.payload)  # add_payload would make the clone the payload's underlayer
    return clone
