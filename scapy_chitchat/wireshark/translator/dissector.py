# SPDX-License-Identifier: GPL-2.0-or-later
"""Assembles a complete Lua dissector for a Scapy layer and the layers that it leads to.

We don't know those layers in advance. Whenever the code for one layer refers to another, ``target`` queues that layer
and returns the Lua expression for it, which is one of these:

    LAYERS.ping             a layer that we translate
    CHOICES[1]              a choice of layers that depends on the next bytes (see dispatch.py)
    BYTES                   Raw or Padding
    { foreign = "DNS" }     a layer that we can't translate, and so show as bytes
    { dissector = "ip" }    a payload that we hand over to Wireshark's own dissector

The finished file has the declarations, then reading.lua, one function per layer, and finally message.lua.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

from scapy.layers.inet import IP, TCP, UDP
from scapy.layers.inet6 import IPv6
from scapy.layers.l2 import ARP, Ether
from scapy.packet import Packet

from scapy_chitchat.wireshark.lua.source import LuaSource, literal, quoted
from scapy_chitchat.wireshark.model.names import layer_name, protocol_title
from scapy_chitchat.wireshark.translator.dispatch import DispatchTable, layers_made_by, returns_unchanged
from scapy_chitchat.wireshark.translator.layers import FieldsWriter, Note
from scapy_chitchat.wireshark.translator.names import DissectorNames, plain
from scapy_chitchat.wireshark.translator.payloads import PayloadWriter, is_bytes
from scapy_chitchat.wireshark.translator.tracing import UnreadableError

BUILTIN_DISSECTORS = {Ether: "eth_withoutfcs", IP: "ip", IPv6: "ipv6", ARP: "arp"}
"""The payload layers that we leave to Wireshark, with the names of its dissectors."""

OWN_FIELDS = {
    "payload": "Payload",
    "padding": "Padding",
    "unread": "Undecoded bytes",
}
"""The labels of the fields for bytes that don't belong to any layer."""

FINDINGS = {
    "TOO_SHORT": ("The message ends in the middle of a field", "MALFORMED", "ERROR"),
    "CUT": ("The rest of the message was not captured", "UNDECODED", "NOTE"),
}
"""The expert infos of a dissector: text, group, severity."""

MAX_LISTED_LAYERS = 12
"""How many layers from other modules are listed by name before the rest are just counted."""


@dataclass(frozen=True)
class Ports:
    """The UDP and TCP ports whose messages a dissector reads."""

    udp: Sequence[int] = ()
    tcp: Sequence[int] = ()


def bound_ports(layer: type[Packet]) -> Ports:
    """Return the ports that a layer is bound to in Scapy."""

    def of(below: type[Packet]) -> list[int]:
        ports = {port for when, bound in below.payload_guess if bound is layer for port in when.values()}
        return sorted(port for port in ports if isinstance(port, int))

    return Ports(of(UDP), of(TCP))


class StockDissector:
    """A Lua dissector for ``root``, the layers in its fields, and any payloads from the same module or package.

    Call ``write_layers`` and then ``text``. ``name`` is the prefix of all filter names. The constructor raises
    UnreadableError if no part of the layer can be translated.
    """

    def __init__(self, root: type[Packet], name: str) -> None:
        self.root = root
        self.names = DissectorNames(name, root)
        self.names.layer(root)
        self.notes: list[Note] = []
        self.used_by_inner: set[str] = set()
        """The names of the fields that some layer reads from its enclosing packet. Every layer stores these."""
        self.layers: list[type[Packet]] = []
        """The layers of the dissector, in the order in which they are written."""
        self.untranslatable: dict[type[Packet], None] = {}
        """The layers that are shown as bytes because we can't translate them, as an ordered set."""
        self.external: dict[type[Packet], None] = {}
        """The payloads that are shown as bytes because they are from another module or package."""
        self.out = LuaSource()
        """The functions that read layers."""
        self.choices: dict[str, int] = {}
        """The Lua for each DispatchTable, with its index in CHOICES."""
        self.start = self.target(root)
        if why_untranslatable(root) and not self.layers:
            raise UnreadableError(why_untranslatable(root))

    def write_layers(self) -> None:
        """Write the Lua function that reads each layer."""
        used_by_inner = None
        while (
            used_by_inner != self.used_by_inner
        ):  # a layer needs a field of the layer around, whose function must keep the value
            used_by_inner = set(self.used_by_inner)
            self.out, self.notes = LuaSource(), []
            for layer in self.layers:  # the list grows meanwhile
                self.write_layer(layer)

    # --- layers ---

    def owns(self, layer: type[Packet]) -> bool:
        """Return whether this dissector also reads ``layer``: it is in the same module or package as ``root``."""
        own, other = self.root.__module__, layer.__module__
        return own == other or (not own.startswith("scapy.") and own.partition(".")[0] == other.partition(".")[0])

    def target(self, found: Any) -> str:
        """Return the Lua expression for a layer. ``found``: a layer, a DispatchTable, or a function that creates a packet."""
        if not isinstance(found, (type, DispatchTable)) or "dispatch_hook" in getattr(found, "__dict__", {}):
            found = layers_made_by(found)
        if not isinstance(found, DispatchTable):
            return self._layer_target(found)
        cases = ", ".join(f"[{value}] = {self._layer_target(layer)}" for value, layer in found.layers.items())
        place = f"from = {found.at}, size = {found.size}, min_size = {found.min_size}"
        lua = f"{{ {place}, otherwise = {self._layer_target(found.otherwise)}, by_bytes = {{ {cases} }} }}"
        return f"CHOICES[{self.choices.setdefault(lua, len(self.choices) + 1)}]"

    def payload_target(self, found: Any) -> str:
        """Return Lua for the layer of a payload, or ``nil`` to show it as bytes. ``found``: as for ``target``."""
        if isinstance(found, type) and found in BUILTIN_DISSECTORS and found is not self.root:
            return f"{{ dissector = {quoted(BUILTIN_DISSECTORS[found])} }}"
        if isinstance(found, type) and is_bytes(found):
            return "nil"
        if isinstance(found, type) and not self.owns(found):
            self.external[found] = None
            return "nil"
        return self.target(found)

    def _layer_target(self, layer: type[Packet]) -> str:
        """Return the Lua expression for a layer, and queue the layer if it needs a function."""
        if is_bytes(layer):
            return "BYTES"
        if why_untranslatable(layer):
            self.untranslatable[layer] = None
            return f"{{ foreign = {quoted(layer.__name__)} }}"
        if layer not in self.layers:
            self.layers.append(layer)
        return f"LAYERS.{self.names.layer(layer)}"

    def write_layer(self, layer: type[Packet]) -> None:
        """Write the Lua function that reads a layer."""
        used = set(self.used_by_inner)
        for _ in range(2):  # the first only shows which values of fields the function must store for other fields
            fields = FieldsWriter(self.names, layer, used, self.used_by_inner, self.target)
            fields.write_fields(layer.fields_desc)
            PayloadWriter(fields, self.payload_target).write()
        self.notes += fields.notes
        key = self.names.layer(layer)
        self.out.add("")
        with self.out.block(f"LAYERS.{key}.read = function(r, v)"):
            self.out.add(*fields.out.lines)

    # --- the file ---

    def text(self, written_by: str, ports: Ports) -> str:
        """Return the text of the dissector for these ``ports``. ``written_by``: the command that writes it."""
        out, title = LuaSource(), protocol_title(self.root, self.names.abbreviation)
        add, missing = out.add, self.not_expressed()
        add("-- SPDX-License-Identifier: GPL-2.0-or-later", "--")
        add(f"-- {title}: a dissector for Wireshark and tshark, 4.0 and newer.", "--", f"-- Written by {written_by}.")
        if missing:
            add("--", "-- Not translated:", *(f"-- * {line}" for line in missing))
        out.section("Names and fields")
        add(f"local PROTOCOL = Proto({quoted(self.names.abbreviation)}, {quoted(title)})")
        self._tables(out, ports)
        out.section("Reading (hand-written)")
        add(*_hand_written("reading"))
        out.section("Layers")
        add(*self.out.lines[1:])
        out.section("A whole message (hand-written)")
        add(f"local NAME, FIRST = {quoted(layer_name(self.root))}, {self.start}", *_hand_written("message"))
        return "\n".join(out.lines) + "\n"

    def not_expressed(self) -> list[str]:
        """Return lines of text that say what the dissector does not show as Scapy does."""
        lines = [
            f"{note.layer.__name__}.{note.field or 'payload'} {note.reason}"
            + ("; the rest of the layer is shown as bytes" if note.ends else "")
            for note in self.notes
        ]
        lines += [
            f"{layer.__name__} {why_untranslatable(layer)}; it is shown as bytes" for layer in self.untranslatable
        ]
        if self.external:
            names = sorted({layer.__name__ for layer in self.external})
            more = f" and {len(names) - MAX_LISTED_LAYERS} more" if len(names) > MAX_LISTED_LAYERS else ""
            lines.append(f"layers from other modules are shown as bytes: {', '.join(names[:MAX_LISTED_LAYERS])}{more}")
        return lines

    def _tables(self, out: LuaSource, ports: Ports) -> None:
        """Write to ``out`` the Lua tables of fields, names of values, ports, layers, and choices between layers."""
        names, add = self.names, out.add
        for key, label in OWN_FIELDS.items():
            names.fields[key] = names.declaration(key, label, "bytes")
        for title, table in (("NAMES", names.values), ("F", names.fields)):
            with out.block(f"local {title} = {{", "}"):
                add(*(f"{key} = {value}," for key, value in table.items()))
        add("PROTOCOL.fields = F")
        for name, (text, group, severity) in FINDINGS.items():
            code = quoted(f"{names.abbreviation}.{name.lower()}")
            kind = f"expert.group.{group}, expert.severity.{severity}"
            add(f"local {name} = ProtoExpert.new({code}, {quoted(text)}, {kind})")
        add(f"PROTOCOL.experts = {{ {', '.join(FINDINGS)} }}")
        add(f'local PORTS = {{ ["udp.port"] = {literal(ports.udp)}, ["tcp.port"] = {literal(ports.tcp)} }}')
        with out.block("local LAYERS = {", "}"):
            for layer in self.layers:
                key = names.layer(layer)
                add(f"{key} = {{ name = {quoted(layer_name(layer))}, field = F.{key} }},")
        add("local BYTES = {}")
        with out.block("local CHOICES = {", "}"):
            add(*(f"{choice}," for choice in self.choices))


def _hand_written(name: str) -> list[str]:
    """Return the lines of a hand-written file in this folder, without its licence."""
    return Path(__file__).with_name(f"{name}.lua").read_text(encoding="utf-8").splitlines()[2:]


@cache
def why_untranslatable(layer: type[Packet]) -> str | None:
    """Return why a layer cannot be translated; None if it can."""
    for name in ("dissect", "do_dissect", "do_dissect_payload"):
        if getattr(layer, name) is not getattr(Packet, name):
            return f"does its own parsing in {getattr(layer, name).__qualname__}"
    if layer.pre_dissect is not Packet.pre_dissect and not returns_unchanged(layer.pre_dissect):
        return "may modify its bytes in pre_dissect before parsing them"
    return None


def default_name(layer: type[Packet]) -> str:
    """Return the first word of every filter, made from the name of the layer."""
    # Wireshark has its own dissectors for most of Scapy's layers
    return f"scapy_{plain(layer.__name__)}" if layer.__module__.startswith("scapy.") else plain(layer.__name__)
