# SPDX-License-Identifier: GPL-2.0-or-later
"""ItemsField, the field for a list in a message, such as the entries of a digest or the operations of a delta.

The items are either directly in the message, after their count, or in a compressed stream. In the second case, the
BlocksField before this one does all the reading from and writing to the message, and this field only deals
with the decompressed bytes.

Items are read in two ways. A reader from generated.py is fast, but gets stuck at anything that a node wouldn't send.
The item at that position is then read field by field, which finds out what is wrong with it. If the error allows us to
read on, the fast reader takes over again. So one key with invalid UTF-8 doesn't slow down the other thousand.
"""

import zlib
from collections.abc import Iterable, Sequence
from typing import Any, Protocol

from msgspec import UNSET, Struct
from scapy.fields import PacketListField
from scapy.packet import Packet

from scapy_chitchat.wire.conditions import inner, is_on_wire, presence_bytes
from scapy_chitchat.wire.edits.partial_errors import partial_dissection_error
from scapy_chitchat.wire.encoding.codec_helpers import StuckError
from scapy_chitchat.wire.errors import BreakOff
from scapy_chitchat.wire.fields import TagField
from scapy_chitchat.wire.fuzzing.random_messages import RandItems, Unset
from scapy_chitchat.wire.items.key_versions import numbered_items
from scapy_chitchat.wire.items.nesting import adopt, contains_instance, count_items
from scapy_chitchat.wire.lists import generated
from scapy_chitchat.wire.lists.blocks_field import DecompressedStream
from scapy_chitchat.wire.lists.elements import (
    as_list,
    items_bytes,
    read_element,
    room_left,
    too_many_items_error,
    unread_in,
)
from scapy_chitchat.wire.packet.computed_fields import saved_entry
from scapy_chitchat.wire.packet.dissecting import ReadContext
from scapy_chitchat.wire.packet.wire_packet import NotDissected, WirePacket
from scapy_chitchat.wire.protocol import FIRST_VERSIONS, DeltaOpTag, first_version


class FastReader(Protocol):
    """A function in generated.py that reads ``count`` items from ``pos`` on, or all of them if that is None.

    It returns the items and the position after them. At an unusual item, or after ``max_items``, it raises StuckError,
    which has the items and the position so far. With ``is_lenient``, it accepts invalid strings and statuses.
    """

    def __call__(
        self,
        data: bytes,
        pos: int,
        count: int | None,
        protocol: int,
        max_items: int,
        layers: Sequence[type[WirePacket]],
        is_lenient: bool,
        /,
    ) -> tuple[list[Packet], int]: ...


READERS: dict[tuple[type[WirePacket], ...], FastReader] = {}
"""The fast reader for each list, keyed by the layers of its items. use_generated fills this in. A list that isn't
here is read field by field."""


class ItemsField(PacketListField):
    """A list of items, such as digest entries or delta operations.

    - ``layers`` are the layers that an item can have. If they start with a TagField, an item's first byte selects one.
    - ``blocks_from`` names the BlocksField that contains the items whenever it is on the wire.
    - ``count_from`` names the field with the number of items, for when they are directly in the message.
    - ``refused_as`` is the finding code for an unknown tag.
    - ``section`` is the layer that starts a section of the list, and ``carried`` names those of its fields that
      Wireshark and records repeat in the section's other items.
    """

    __slots__ = [
        "blocks_from",
        "by_tag",
        "carried",
        "first_versions",
        "has_conditions",
        "layers",
        "refused_as",
        "section",
    ]
    count_from: str | None  # type: ignore[assignment]  # Scapy's is a function, which no generator can read

    def __init__(
        self,
        name: str,
        layers: Sequence[type[WirePacket]],
        *,
        blocks_from: str = "",
        count_from: str | None = None,
        refused_as: str = "",
        section: type[Packet] | None = None,
        carried: Sequence[str] = (),
    ) -> None:
        self.layers = tuple(layers)
        for layer in layers:
            # building.py, conditions.py and nesting.py need to recognize an item even when it isn't in a list.
            layer._is_item = True
        super().__init__(name, Unset(), layers[0])
        self.blocks_from = blocks_from
        self.count_from = count_from
        self.refused_as = refused_as
        self.section = section
        self.carried = tuple(carried)
        self.has_conditions = any(inner(field) is not field for layer in layers for field in layer.fields_desc)
        self.by_tag = _layers_by_tag(layers)
        self.first_versions = {int(tag): first_version(tag) for tag in DeltaOpTag if tag in self.by_tag}
        """The protocol version that introduced each tag. Tags that aren't delta operations are left out."""

    # --- dissecting ---

    def getfield(self, pkt: WirePacket, s: bytes) -> tuple[bytes, list[Packet]]:  # type: ignore[override]
        """Return the bytes after the items, and the items."""
        # The packet gets the list before it is filled, so that the items count towards max_items and survive an error.
        items: list[Packet] = []
        pkt.fields[self.name] = items

        blocks, stream = saved_entry(pkt, self.blocks_from)  # see DecompressedStream.hand_over
        if blocks is not None:
            return s, self._read_from_stream(pkt, items, stream)

        count = pkt.getfieldval(self.count_from) if self.count_from else None
        rest = self._read_items(pkt, items, s, count, pkt.read_context)
        return rest, items

    def _read_from_stream(self, pkt: WirePacket, items: list[Packet], stream: DecompressedStream) -> list[Packet]:
        """Read the items in a decompressed stream into ``items``, and return the field's value.

        An error in here doesn't stop the dissection of the message, because we know where the blocks end.
        """
        data = stream.data()
        context = ReadContext(end=len(data), stream=self.name)
        try:
            self._read_items(pkt, items, data, count=None, context=context)
        except BreakOff as error:
            return stream.finish(items, item_error=error)
        return stream.finish(items, item_error=None)

    def _read_items(
        self, pkt: WirePacket, items: list[Packet], data: bytes, count: int | None, context: ReadContext
    ) -> bytes:
        """Read ``count`` items, or all of ``data`` if that is None, into ``items``. Return the bytes after them."""
        protocol = pkt.protocol_version()
        pos = 0

        def has_more_items() -> bool:
            if count is None:
                return pos < len(data)
            return len(items) < count

        while has_more_items():
            pos, is_done = self._read_fast(pkt, items, data, pos, count, protocol)
            if is_done:
                break
            rest = self._read_one_item(pkt, items, data[pos:], protocol, context)
            pos = len(data) - len(rest)
        return data[pos:]

    def _read_fast(
        self, pkt: WirePacket, items: list[Packet], data: bytes, pos: int, count: int | None, protocol: int
    ) -> tuple[int, bool]:
        """Add as many items as the fast reader can read. Return the new position, and whether the list is complete."""
        reader = READERS.get(self.layers)
        if reader is None:
            return pos, False
        items_left = None if count is None else count - len(items)
        is_lenient = pkt.trouble is not None  # only the first error is reported, so there's no need to find more
        try:
            found, end = reader(data, pos, items_left, protocol, room_left(pkt), self.layers, is_lenient)
        except StuckError as stuck:
            items.extend(adopt(pkt, stuck.items))
            return stuck.pos, False
        items.extend(adopt(pkt, found))
        return end, True

    def _read_one_item(
        self, pkt: WirePacket, items: list[Packet], data: bytes, protocol: int, context: ReadContext
    ) -> bytes:
        """Read the first item in ``data`` field by field into ``items``. Return the bytes after it."""
        if room_left(pkt) <= 0:
            raise too_many_items_error(pkt, self.name, len(data))
        layer = self._layer_of(data, protocol)
        try:
            return read_element(pkt, layer, data, context, items)
        finally:
            # An item's error is an error of the message, whether or not it stopped dissection.
            if items and items[-1].trouble:
                pkt.note(items[-1].trouble)

    def _layer_of(self, data: bytes, protocol: int) -> type[WirePacket]:
        """Return the layer of the first item in ``data``. Raises BreakOff if its tag is not valid."""
        if not self.by_tag or not data:
            return self.layers[0]
        tag = data[0]
        if tag not in self.by_tag:
            known = ", ".join(f"{number} ({layer.__name__})" for number, layer in self.by_tag.items())
            raise BreakOff(self.refused_as, len(data), f"tag {tag}; expected one of {known}")
        min_version = self.first_versions.get(tag, 0)
        if protocol < min_version:
            raise BreakOff(self.refused_as, len(data), f"tag {tag} needs version {min_version}")
        return self.by_tag[tag]

    # --- building ---

    def addfield(self, pkt: Packet, s: bytes, val: object) -> bytes:
        if self.blocks_from and is_on_wire(pkt.get_field(self.blocks_from), pkt):
            return s  # the BlocksField has already added the items
        return s + self.bytes_of(pkt, val)

    def bytes_of(self, pkt: Packet, items: object) -> bytes:
        """Return the uncompressed bytes of the items."""
        if self.has_conditions:
            items = as_list(pkt, items)  # an appended item has no parent yet, and needs one for the protocol version
        if self.section and isinstance(items, list):
            items = numbered_items(items)
        return items_bytes(items)

    def i2count(self, pkt: Packet | None, val: object) -> int:
        """Return the number of items. Raises UnbuildableError if it is unknown, because not all were dissected."""
        if not isinstance(val, list):
            return 0
        if pkt is not None:
            for unread in unread_in(val):
                if unread.is_gap or isinstance(unread, NotDissected):
                    raise partial_dissection_error(pkt, self.name, unread)
        return count_items(val)

    # --- assigning, copying and fuzzing ---

    def any2i(self, pkt: Packet | None, x: object) -> Any:
        """Convert an assigned value to a list of packets. The items may also be records, as ``decode`` returns them."""
        if x is None:
            return []
        items = as_list(pkt, x)
        if not isinstance(items, list) or not contains_instance(items, Struct):
            return items
        packets = [self._record_to_packet(item) if isinstance(item, Struct) else item for item in items]
        return as_list(pkt, packets)

    def _record_to_packet(self, record: Struct) -> Packet:
        """Return a packet with the values of a record. Raises ValueError if the record doesn't belong in this list."""
        record_name = type(record).__name__
        for layer in self.layers:
            if layer.__name__ == record_name:
                return layer(**_values_to_set(layer, record))
        raise ValueError(f"{record_name} is not a valid item in a {self.name}")

    def do_copy(self, x: Any) -> Any:
        copied: Any = super().do_copy(x)
        return Unset(copied) if isinstance(x, Unset) else copied

    def randval(self) -> RandItems:  # type: ignore[override]
        # Scapy draws the list before the header, so its items have to be valid in any protocol version.
        not_in_v0 = [self.by_tag[tag] for tag, version in self.first_versions.items() if version]
        return RandItems(tuple(layer for layer in self.layers if layer not in not_in_v0), self.section)


def _values_to_set(layer: type[Packet], record: Struct) -> dict[str, Any]:
    """Return the field values that make a packet of this layer equal to a record."""
    values = {field.name: getattr(record, field.name, UNSET) for field in layer.fields_desc}
    for number, byte in presence_bytes(layer).items():
        if values[number] is None:
            values[byte], values[number] = 0, UNSET
        elif values[number] is not UNSET:
            values[byte] = 1
    # A record can have the default for a field that its version doesn't send, and setting such a field is an error.
    for field in layer.fields_desc:
        if field is not inner(field) and values[field.name] == field.default:
            values[field.name] = UNSET
    return {name: value for name, value in values.items() if value is not UNSET}


def _layers_by_tag(layers: Sequence[type[WirePacket]]) -> dict[int, type[WirePacket]]:
    first_fields = [(layer.fields_desc[0], layer) for layer in layers]
    return {int(field.default): layer for field, layer in first_fields if isinstance(field, TagField)}


# --- using generated.py, unless the layers have changed since it was generated ---


def checksum(layers: Iterable[type[WirePacket]]) -> int:
    """Return a checksum of the layers' fields: their names, classes, sizes, conditions and known values."""
    described = [(layer.__name__, *map(_describe, layer.fields_desc)) for layer in layers]
    return zlib.crc32(repr([*described, *FIRST_VERSIONS.items()]).encode())


def _describe(field: Any) -> tuple[object, ...]:
    bare = inner(field)
    condition = getattr(field, "cond", None)
    if condition:
        condition = (type(condition).__name__, int(getattr(condition, "equals", 0)))
    tag = int(bare.default) if isinstance(bare, TagField) else None
    return bare.name, type(bare).__name__, bare.fmt, condition, tag, getattr(bare, "i2s", None)


def use_generated(layers_checksum: int, lists: Iterable[ItemsField]) -> None:
    """Make the lists use the generated code, provided that it matches the layers' checksum.

    If it doesn't, creating a packet raises. The import has to succeed, because the generator needs the layers too.
    """
    if layers_checksum != generated.CHECKSUM:
        WirePacket.unusable = "wire/layers.py has changed, but not the generated code: run python -m tools.regenerate"
        return
    for items in lists:
        READERS[items.layers] = generated.READERS[items.name]
        for layer in items.layers:
            layer._writer = generated.WRITERS[layer.__name__]
