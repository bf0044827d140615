# SPDX-License-Identifier: GPL-2.0-or-later
"""Formats all the fields of a message for ``-v``, exactly as Scapy's ``show()`` does, but faster.

Scapy creates a styling function for every name and value that it prints. We style the names once per layer instead.
This only has to handle freshly dissected messages, whose values never take more than one line.
"""

from collections.abc import Iterator
from functools import cache
from sys import getsizeof

from scapy.fields import AnyField
from scapy.packet import Packet
from scapy.themes import DefaultTheme, NoTheme

from scapy_chitchat.wire.conditions import is_on_wire
from scapy_chitchat.wire.layers import Chitchat

_MAX_CACHED_BYTES = 4_000_000
_NAME_WIDTH = 10


class FieldTree:
    """Formats messages. It caches recent messages and list items, because gossip repeats most of them."""

    def __init__(self, *, colour: bool) -> None:
        self._theme = DefaultTheme() if colour else NoTheme()
        self._style_value = self._theme.field_value
        self._labels = cache(self._style_labels)
        self._recent: dict[bytes | str, str] = {}
        self._cached_bytes = 0

    def format(self, data: bytes) -> str:
        """Return what ``Chitchat(data).show()`` prints."""
        if data in self._recent:
            return self._recent[data]
        text = "\n".join(self._lines(Chitchat(data), margin="")) + "\n\n"
        return self._remember(data, text)

    def _format_item(self, item: Packet, margin: str, version: int) -> str:
        """Return the lines of a digest entry, an operation or a block. Its fields can depend on the version."""
        if item.as_read or item.payload:  # it is malformed, and ``fields`` doesn't have all that is shown
            return "\n".join(self._lines(item, margin))
        key = f"{margin}{type(item).__name__} {version} {item.fields}"
        if key in self._recent:
            return self._recent[key]
        return self._remember(key, "\n".join(self._lines(item, margin)))

    def _remember(self, key: bytes | str, text: str) -> str:
        self._recent[key] = text
        self._cached_bytes += getsizeof(key) + getsizeof(text)
        if self._cached_bytes > _MAX_CACHED_BYTES:
            self._recent.clear()
            self._cached_bytes = 0
        return text

    def _lines(self, packet: Packet, margin: str) -> Iterator[str]:
        indent = margin
        for layer in packet.iterpayloads():
            heading, labels = self._labels(type(layer))
            yield margin + heading
            for field, value_label, list_label in labels:
                if not is_on_wire(field, layer):
                    continue
                value = layer.fields.get(field.name)  # much faster than getfieldval, but has no computed values
                if value is None:
                    value = layer.getfieldval(field.name)
                if isinstance(value, list) and field.holds_packets:
                    yield indent + list_label
                    version = layer.protocol_version()
                    for item in value:
                        yield self._format_item(item, f"{indent}   |", version)
                else:
                    yield indent + value_label + self._style_value(field.i2repr(layer, value))
            indent += "   "

    def _style_labels(self, layer: type[Packet]) -> tuple[str, list[tuple[AnyField, str, str]]]:
        """Return a layer's heading, and each field with its labels for a single value and for a list of packets."""
        punctuation = self._theme.punct
        backslash = punctuation("\\")
        labels = []
        for field in layer.fields_desc:
            name = self._theme.field_name(field.name) + " " * (_NAME_WIDTH - len(field.name))
            labels.append((field, f"  {name}{punctuation('=')} ", f"  {backslash}{name}{backslash}"))
        return f"{punctuation('###[')} {self._theme.layer_name(layer().name)} {punctuation(']###')}", labels
