# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes the Lua that reads a layer's payload.

Scapy takes three steps after a layer's fields, and we trace each of them. ``post_dissect`` may change the remaining
bytes, ``extract_padding`` splits them into payload and padding, and ``guess_payload_class`` picks the payload's layer.
For example, with ``bind_layers(Header, Ping, kind=1)`` and an ``extract_padding`` that cuts at ``self.size``::

    if v.kind == 1 then
      payload(r, v.size, LAYERS.ping)
    else
      payload(r, v.size, nil)
    end
"""

from collections.abc import Callable
from typing import Any

from scapy.packet import Packet, Padding, Raw

from scapy_chitchat.wireshark.translator.dispatch import layers_guessed_by
from scapy_chitchat.wireshark.translator.layers import FieldsWriter
from scapy_chitchat.wireshark.translator.stand_ins import ENCLOSING_VALUES, OpaquePacket, Rest
from scapy_chitchat.wireshark.translator.tracing import Conditional, Outcome, UnreadableError, as_condition


class PayloadWriter:
    """Writes the Lua for a layer's payload, after ``fields`` has written the Lua for its fields.

    ``target`` returns the Lua expression for a layer. In the methods, ``size`` is the Lua expression for the payload's
    length, or ``nil`` for all remaining bytes.
    """

    def __init__(self, fields: FieldsWriter, target: Callable[[Any], str]) -> None:
        self.fields = fields
        self.layer = fields.layer
        self.out = fields.out
        self.target = target
        self.whole = Rest()

    def write(self) -> None:
        """Write the Lua that reads the payload, if the layer has one."""
        try:
            if self.fields.result_of(self.layer.post_dissect, self.whole) is not self.whole:
                raise UnreadableError("is changed by post_dissect")
            split = self.fields.result_of(self.layer.extract_padding, self.whole)
        except UnreadableError as error:
            self.fields.note("", str(error), ends=True)
            self.out.add('unread(r, "payload")')
            return
        self._write_branches(split, self._write_split)
        self._note_later_changes()

    def _note_later_changes(self) -> None:
        """Add a note if a method that runs after dissection does more than read fields, such as swap payloads."""
        for name in ("dissection_done", "post_dissection"):
            method = getattr(self.layer, name)
            if method is getattr(Packet, name):
                continue
            try:
                self.fields.result_of(method, OpaquePacket())
            except UnreadableError:
                self.fields.note("", f"may be changed by {name}, which the dissector does not run")

    def _write_branches(self, outcome: Outcome, write: Callable[[Outcome], None]) -> None:
        """Write an ``if``/``elseif`` chain for an outcome, and call ``write(result)`` to fill in each branch."""
        cases = []
        while isinstance(outcome, Conditional):
            cases.append((outcome.condition, outcome.then))
            outcome = outcome.otherwise
        for branch in self.out.branches(cases, outcome):
            if isinstance(branch, Conditional):
                self._write_branches(branch, write)
            else:
                write(branch)

    def _write_split(self, split: Outcome) -> None:
        """Write the Lua for one result of ``extract_padding``, which should be a (payload, padding) pair."""
        payload = padding = None
        if isinstance(split, tuple) and len(split) == 2:
            payload, padding = split

        if not isinstance(payload, Rest) and not payload:  # return b"", ...
            if padding is not self.whole:
                self.out.add("show_rest(r, F.padding)")  # Scapy drops these bytes, so the next layer mustn't get them
        elif payload is self.whole and not isinstance(padding, Rest) and not padding:  # return data, None
            self._write_payload("nil")
        elif isinstance(payload, Rest) and payload.stop and _are_adjacent(payload, padding):  # data[:n], data[n:]
            self._write_payload(payload.stop)
        else:
            self.fields.note("", "has a size that the generator cannot work out from extract_padding", ends=True)
            self.out.add('unread(r, "payload")')

    def _write_payload(self, size: str) -> None:
        """Write the Lua that chooses the payload's layer and reads it. If we can't tell which, it is shown as bytes."""
        line_count, depth = len(self.out.lines), self.out.depth
        try:
            if self.layer.guess_payload_class is Packet.guess_payload_class:
                cases, default = self._bindings()
                self._drop_redundant_cases(cases, default)
            else:
                cases = []
                default = self._chosen_layer(self.layer.guess_payload_class)
            for choice in self.out.branches(cases, default):
                self._write_branches(choice, lambda layer: self._write_layer(size, layer))
        except UnreadableError as error:
            self.out.forget(line_count, depth)
            self.fields.note("", f"is shown as bytes: {error}")
            self.out.add(f"payload(r, {size})")

    def _drop_redundant_cases(self, cases: list[tuple[str, Outcome]], default: Outcome) -> None:
        """Remove the cases at the end of the list that would do the same as the ``else`` branch."""
        if isinstance(default, Conditional):
            return
        while cases:
            _, layer = cases[-1]
            if self.target(layer) != self.target(default):
                return
            cases.pop()

    def _chosen_layer(self, method: Callable[..., Any]) -> Outcome:
        """Translate a method that picks the payload's layer. If tracing it fails, it may be looking at the bytes."""
        try:
            choice = self.fields.result_of(method, Rest(is_known_nonempty=True))
        except UnreadableError:
            return layers_guessed_by(method, self.layer)
        if self.layer is self.fields.names.root and _tests_underlayer(choice):
            raise UnreadableError("depends on the layer below, which is not part of the dissector")
        return choice

    def _bindings(self) -> tuple[list[tuple[str, Outcome]], Outcome]:
        """Translate the ``bind_layers`` rules. Return (Lua condition, layer) pairs, and the layer if none matches."""
        cases: list[tuple[str, Outcome]] = []
        for alias in self.layer.aliastypes:
            for values, layer in alias.payload_guess:
                if any(name not in self.fields.known for name in values):
                    continue
                condition = as_condition(self.fields.result_of(_has_values, values))
                if condition == "true":
                    return cases, layer
                if condition != "false":
                    cases.append((condition, layer))
        return cases, self._chosen_layer(self.layer.default_payload_class)

    def _write_layer(self, size: str, layer: Outcome) -> None:
        if layer is Padding and size == "nil":
            return  # leftover bytes are shown as padding anyway
        self.out.add(f"payload(r, {size}, {self.target(layer)})")


def is_bytes(layer: object) -> bool:
    """Return whether a layer is Raw or Padding, which Scapy uses for plain bytes."""
    return layer in (Raw, Padding)


def _are_adjacent(payload: Rest, padding: object) -> bool:
    """Return whether two slices are ``data[:size]`` and ``data[size:]``."""
    if not isinstance(padding, Rest):
        return False
    return payload.start is None and payload.stop == padding.start and padding.stop is None


def _tests_underlayer(outcome: Outcome) -> bool:
    if not isinstance(outcome, Conditional):
        return False
    branches = (outcome.then, outcome.otherwise)
    return ENCLOSING_VALUES["underlayer"] in outcome.condition or any(map(_tests_underlayer, branches))


def _has_values(packet: Packet, values: dict[str, Any]) -> bool:
    return all(value == packet.getfieldval(name) for name, value in values.items())
