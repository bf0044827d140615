# SPDX-License-Identifier: GPL-2.0-or-later
"""Assembles a complete Lua dissector for a Scapy layer and the layers that it leads to.

We don't know those layers in advance. Whenever the code for one layer refers to another, ``target`` queues that layer
and returns the Lua expression for it, which is one of these:

    LAYERS.ping             a layer that we translate
    CHOICES[1]              a choice of layers that depends on the next bytes (see dispatch.py)
    BYTES, PADDING          Scapy's Raw and Padding
    UNDECIDED               no layer, because the function that chooses one fails on a message this short
    { foreign = "DNS" }     a layer that we can't translate, and so show as bytes
    { dissector = "ip" }    a payload that we hand over to Wireshark's own dissector

The finished file has the declarations, then reading.lua, one function per layer, and finally message.lua.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

from scapy.layers.inet import IP, TCP, UDP
from scapy.layers.inet6 import IPv6
from scapy.layers.l2 import ARP, Ether
from scapy.packet import Packet, Padding

from scapy_chitchat.wireshark.lua.source import LuaSource, literal, quoted
from scapy_chitchat.wireshark.model.names import layer_name, protocol_title
from scapy_chitchat.wireshark.translator.dispatch import Choice, DispatchTable, layers_made_by, returns_unchanged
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
    one_way_udp: Mapping[int, str] = frozendict()
    """The UDP ports that are only bound in one direction, each with "sport" or "dport"."""
    one_way_tcp: Mapping[int, str] = frozendict()
    """The TCP ports that are only bound in one direction, each with "sport" or "dport"."""


def bound_ports(layer: type[Packet]) -> Ports:
    """Return the ports that a layer is bound to in Scapy."""
    udp = _bound_sides(UDP, layer)
    tcp = _bound_sides(TCP, layer)
    return Ports(sorted(udp), sorted(tcp), _one_way(udp), _one_way(tcp))


def _bound_sides(transport: type[Packet], layer: type[Packet]) -> dict[int, set[str]]:
    """Return each port that a layer is bound to, with "sport", "dport" or both."""
    bindings = [values for values, payload in transport.payload_guess if payload is layer]
    sides: dict[int, set[str]] = {}
    for values in bindings:
        for side in ("sport", "dport"):
            port = values.get(side)
            if isinstance(port, int):
                sides.setdefault(port, set()).add(side)
    return sides


def _one_way(bound_sides: Mapping[int, set[str]]) -> dict[int, str]:
    return {port: next(iter(sides)) for port, sides in bound_sides.items() if len(sides) == 1}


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
        self.read_from_enclosing: set[str] = set()
        """The names of the fields that some layer reads from its enclosing packet. Every layer stores these."""
        self.numeric_fields: set[str] = set()
        """The names of the fields whose values some layer is able to store."""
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
        self.start = self.target(root, is_payload=True)
        if why_untranslatable(root) and not self.layers:  # a dispatch_hook may still have led to other layers
            raise UnreadableError(why_untranslatable(root))

    def write_layers(self) -> None:
        """Write the Lua function for each layer."""
        # An inner layer may turn out to need a value from an outer layer that we have already written without storing
        # it. So we start over until no more such fields turn up.
        while True:
            read_before = set(self.read_from_enclosing)
            self.out = LuaSource()
            self.notes = []
            for layer in self.layers:  # writing a layer can append to this list
                self.write_layer(layer)
            if self.read_from_enclosing == read_before:
                return

    # --- layers ---

    def owns(self, layer: type[Packet]) -> bool:
        """Return whether a payload layer belongs in this dissector."""
        root_module = self.root.__module__
        if root_module.startswith("scapy."):  # the whole package would pull in unrelated protocols
            return layer.__module__ == root_module
        return layer.__module__.partition(".")[0] == root_module.partition(".")[0]

    def target(self, choice: Any, *, is_payload: bool = False) -> str:
        """Return the Lua expression for a layer, a DispatchTable, or a function that creates a packet."""
        is_function = not isinstance(choice, (type, DispatchTable))
        has_dispatch_hook = "dispatch_hook" in getattr(choice, "__dict__", {})  # Scapy ignores an inherited one
        if is_function or has_dispatch_hook:
            choice = layers_made_by(choice, is_payload=is_payload)
        if isinstance(choice, DispatchTable):
            return f"CHOICES[{self._table_index(choice, self._layer_target)}]"
        return self._layer_target(choice)

    def _table_index(self, table: DispatchTable, target: Callable[[Choice], str]) -> int:
        """Return the index of a DispatchTable in CHOICES, and add it unless an equal one is there."""
        cases = ", ".join(f"[{key}] = {target(layer)}" for key, layer in table.layers.items())
        otherwise = target(table.otherwise)
        location = f"from = {table.at}, size = {table.size}, min_size = {table.min_size}"
        if table.shorter:
            location += f", shorter = {self._table_index(table.shorter, target)}"
        lua = f"{{ {location}, otherwise = {otherwise}, by_bytes = {{ {cases} }} }}"
        return self.choices.setdefault(lua, len(self.choices) + 1)

    def payload_target(self, choice: Any) -> str:
        """Like ``target``, but for a payload, which we can also leave to Wireshark or show as bytes (``nil``)."""
        if isinstance(choice, DispatchTable) and not choice.layers:  # only the length matters
            return f"CHOICES[{self._table_index(choice, self._payload_in_table)}]"
        if not isinstance(choice, type):
            return self.target(choice, is_payload=True)
        if choice in BUILTIN_DISSECTORS and choice is not self.root:
            return f"{{ dissector = {quoted(BUILTIN_DISSECTORS[choice])} }}"
        if is_bytes(choice):
            return "nil"
        if not self.owns(choice):
            self.external[choice] = None
            return "nil"
        return self.target(choice, is_payload=True)

    def _payload_in_table(self, layer: Choice) -> str:
        """Like ``payload_target``, for a layer that has already been through any ``dispatch_hook``."""
        if layer is None or is_bytes(layer) or self.owns(layer):
            return self._layer_target(layer)
        target = self.payload_target(layer)
        return "BYTES" if target == "nil" else target

    def _layer_target(self, layer: Choice) -> str:
        """Return the Lua expression for a layer, and queue the layer if it needs a function."""
        if layer is None:
            return "UNDECIDED"
        if is_bytes(layer):
            return "PADDING" if layer is Padding else "BYTES"
        if why_untranslatable(layer):
            self.untranslatable[layer] = None
            return f"{{ foreign = {quoted(layer.__name__)} }}"
        if layer not in self.layers:
            self.layers.append(layer)
        return f"LAYERS.{self.names.layer(layer)}"

    def write_layer(self, layer: type[Packet]) -> None:
        """Write the Lua function that reads a layer."""
        values_to_store = set(self.read_from_enclosing)
        self._translate(layer, values_to_store)  # a dry run, to find out which values later fields need
        fields = self._translate(layer, values_to_store)
        self.notes += fields.notes
        self.numeric_fields.update(name for name, value in fields.known.items() if not value.reason)
        key = self.names.layer(layer)
        self.out.add("")
        with self.out.block(f"LAYERS.{key}.read = function(r, v)"):
            self.out.add(*fields.out.lines)

    def _translate(self, layer: type[Packet], values_to_store: set[str]) -> FieldsWriter:
        """Return a writer with the Lua for a layer's fields and payload, and add to ``values_to_store``."""
        fields = FieldsWriter(self.names, layer, values_to_store, self.read_from_enclosing, self.target)
        fields.write_fields(layer.fields_desc)
        PayloadWriter(fields, self.payload_target).write()
        return fields

    # --- the file ---

    def text(self, written_by: str, ports: Ports) -> str:
        """Return the whole Lua file. ``written_by`` is the command to credit in its header."""
        title = protocol_title(self.root, self.names.abbreviation)
        out = LuaSource()
        out.add("-- SPDX-License-Identifier: GPL-2.0-or-later", "--")
        out.add(f"-- {title}: a dissector for Wireshark and tshark, 4.0 and newer.", "--")
        out.add(f"-- Written by {written_by}.")
        limitations = self.not_expressed()
        if limitations:
            out.add("--", "-- Not translated:")
            out.add(*(f"-- * {line}" for line in limitations))

        out.section("Names and fields")
        out.add(f"local PROTOCOL = Proto({quoted(self.names.abbreviation)}, {quoted(title)})")
        self._declare_fields(out)
        self._declare_experts(out)
        with out.block("local PORTS = {", "}"):
            out.add(f"udp = {{ all = {literal(ports.udp)}, one_way = {literal(ports.one_way_udp)} }},")
            out.add(f"tcp = {{ all = {literal(ports.tcp)}, one_way = {literal(ports.one_way_tcp)} }},")
        self._declare_layers(out)

        out.section("Reading (hand-written)")
        out.add(*_hand_written("reading"))
        out.section("Layers")
        out.add(*self.out.lines[1:])  # the first line is blank
        out.section("A whole message (hand-written)")
        out.add(f"local NAME, FIRST = {quoted(layer_name(self.root))}, {self.start}")
        out.add(*_hand_written("message"))
        return "\n".join(out.lines) + "\n"

    def not_expressed(self) -> list[str]:
        """Return one line for each thing that the dissector doesn't show the way Scapy does."""
        lines = [_describe(note) for note in self.notes]
        for name in sorted(self.read_from_enclosing - self.numeric_fields):
            lines.append(f"no enclosing layer has a number called {name}; whatever depends on it is shown as bytes")
        for layer in self.untranslatable:
            lines.append(f"{layer.__name__} {why_untranslatable(layer)}; it is shown as bytes")
        if self.external:
            names = sorted({layer.__name__ for layer in self.external})
            listed = ", ".join(names[:MAX_LISTED_LAYERS])
            if len(names) > MAX_LISTED_LAYERS:
                listed += f" and {len(names) - MAX_LISTED_LAYERS} more"
            lines.append(f"layers from other modules are shown as bytes: {listed}")
        return lines

    def _declare_fields(self, out: LuaSource) -> None:
        for key, label in OWN_FIELDS.items():
            self.names.fields[key] = self.names.declaration(key, label, "bytes")
        with out.block("local NAMES = {", "}"):
            out.add(*(f"{key} = {table}," for key, table in self.names.values.items()))
        with out.block("local F = {", "}"):
            out.add(*(f"{key} = {declaration}," for key, declaration in self.names.fields.items()))
        out.add("PROTOCOL.fields = F")

    def _declare_experts(self, out: LuaSource) -> None:
        for name, (text, group, severity) in FINDINGS.items():
            filter_name = quoted(f"{self.names.abbreviation}.{name.lower()}")
            category = f"expert.group.{group}, expert.severity.{severity}"
            out.add(f"local {name} = ProtoExpert.new({filter_name}, {quoted(text)}, {category})")
        out.add(f"PROTOCOL.experts = {{ {', '.join(FINDINGS)} }}")

    def _declare_layers(self, out: LuaSource) -> None:
        with out.block("local LAYERS = {", "}"):
            for layer in self.layers:
                key = self.names.layer(layer)
                out.add(f"{key} = {{ name = {quoted(layer_name(layer))}, field = F.{key} }},")
        out.add("local BYTES, PADDING, UNDECIDED = {}, {}, {}")
        with out.block("local CHOICES = {", "}"):
            out.add(*(f"{choice}," for choice in self.choices))


def _describe(note: Note) -> str:
    part = note.field or "payload"
    line = f"{note.layer.__name__}.{part} {note.reason}"
    if note.ends:
        line += "; the rest of the layer is shown as bytes"
    return line


def _hand_written(name: str) -> list[str]:
    """Return the lines of a hand-written file in this folder, without its licence."""
    return Path(__file__).with_name(f"{name}.lua").read_text(encoding="utf-8").splitlines()[2:]


@cache
def why_untranslatable(layer: type[Packet]) -> str | None:
    """Return why a layer cannot be translated; None if it can."""
    for name in ("dissect", "do_dissect", "do_dissect_payload"):
        if getattr(layer, name) is not getattr(Packet, name):
            return f"does its own parsing in {getattr(layer, name).__qualname__}"
    if layer.pre_dissect is not Packet.pre_dissect and not returns_unchanged(layer):
        return "may modify its bytes in pre_dissect before parsing them"
    return None


def default_name(layer: type[Packet]) -> str:
    """Return the default prefix for a layer's filter names."""
    name = plain(layer.__name__)
    if layer.__module__.startswith("scapy."):
        return f"scapy_{name}"  # Wireshark already uses the plain names of most of Scapy's layers
    return name
