# SPDX-License-Identifier: GPL-2.0-or-later
"""Makes Scapy compute a frame's lengths and checksums again once the message in it has been edited.

Scapy keeps the values that it has dissected, so an edited message would be saved or sent in a corrupt frame. We can't
tell at build time whether anything has changed, because the lower layers are built by Scapy, and before ours. Instead,
each edit reports itself, and we do what the user would otherwise have to do::

    frame[UDP].len                      # 210: the header has remembered this value in ``captured_headers``
    frame.delta[1].value = "longer"     # the item tells its list, which tells the body, which finds the header
    frame[UDP].len                      # None, and so are the other lengths, the checksums and ``wirelen``

The edit also drops whatever was captured after the datagram, which is padding or a frame check sequence.

Three kinds of object can be edited, and each has its own way to the frame:

- A header or a body follows ``underlayer``. Scapy's copy of a layer keeps its original's underlayer, so a layer below
  only counts if its payloads really lead back up to the edited one.
- A dissected list is a WatchedList, which knows the body that has it. A draw shares its lists with its original, so an
  edit to a list is an edit to all of them.
- An item or a block has a ``home_list``. Its ``parent`` won't do, because a copy of an item keeps the original's
  parent, and an item that is put into a second message loses its first.

These invariants keep the mechanism small:

- Only the first edit matters, because values that have been unset stay unset. So a list or an item that the user adds
  later needn't be watched: adding it was an edit.
- Every assignment is an edit, even of an equal value. Reading, building, copying and pickling never are.
- A value is only unset if it still is the captured one, so whatever the user has changed stays. So does their padding.
- A list only has weak references to its bodies, so a script that keeps an empty delta doesn't keep the whole frame.
"""

from collections.abc import Callable, Iterator
from functools import cache
from typing import Any, NamedTuple
from weakref import WeakValueDictionary, ref

from scapy.packet import NoPayload, Packet, Padding

from scapy_chitchat.net.packets import UDP_HEADER_SIZE
from scapy_chitchat.wire.edits.frame_lengths import is_layer
from scapy_chitchat.wire.encoding.headers import type_of
from scapy_chitchat.wire.items.nesting import is_wire_packet
lazy from scapy_chitchat.wire.packet.wire_packet import WirePacket

LIST_MUTATORS = ("append", "clear", "extend", "insert", "pop", "remove", "reverse", "sort")
"""The methods that modify a list in place, not counting operators."""

ALL_LIST_MUTATORS: tuple[str, ...] = (*LIST_MUTATORS, "__setitem__", "__delitem__", "__iadd__", "__imul__")

_LENGTHS = ("len", "plen", "length", "payload_len")
_LENGTHS_AND_CHECKSUMS = (*_LENGTHS, "chksum", "cksum", "fcs")
"""What Scapy's layers call the fields that depend on their payload."""


# --- the captured values ---


class CapturedHeaders(NamedTuple):
    """What a message's header remembers about its frame. It is immutable, so copies and draws share it."""

    values: tuple[tuple[type[Packet], str, int], ...]
    """The layer, the field and the value of each length and checksum to unset."""
    padding: bytes
    """The bytes after the datagram. Nothing else tells their Padding layers from the user's own."""


def remember_headers(header: WirePacket) -> None:
    """Remember the lengths and checksums below a message that has just been dissected, if they can be computed."""
    udp = header.underlayer
    if udp is None or not is_layer(type(udp), "UDP"):
        return
    if udp.fields.get("len") != UDP_HEADER_SIZE + len(header.original):
        return  # we only have a part of the datagram, and the values are those of all of it
    trailing = header.payload.payload
    if trailing and type_of(trailing.original) is not None:
        return  # Linux may have joined several datagrams, which only the captured checksum shows (capture/udp/gro.py)
    *_, frame = _underlayers(header)
    header.captured_headers = headers_below(header, padding=_bytes_after(header.original, frame.original))


def _bytes_after(message: bytes, frame: bytes) -> bytes:
    """Return the end of a frame, after its message. Scapy only adds the Padding layers once we are done dissecting."""
    if frame.endswith(message):  # the usual case, in which we needn't search
        return b""
    _before, found, after = frame.rpartition(message)
    return after if found else b""


def headers_below(header: Packet, padding: bytes) -> CapturedHeaders:
    """Return the current lengths and checksums of the layers below a message."""
    values = []
    for layer in _underlayers(header):
        for name in computable_fields(type(layer)):
            value = layer.fields.get(name)
            if value or (value == 0 and not _is_left_blank(type(layer), name)):
                values.append((type(layer), name, value))
    return CapturedHeaders(tuple(values), padding)


def _is_left_blank(layer: type[Packet], name: str) -> bool:
    """Return whether 0 in this field means that UDP has no checksum, or that the network card fills in the length."""
    return is_layer(layer, "UDP") or name in _LENGTHS


@cache
def computable_fields(layer: type[Packet]) -> list[str]:
    """Return the names of a layer's lengths and checksums. A default of None means that Scapy can compute them."""
    return [field.name for field in layer.fields_desc if field.name in _LENGTHS_AND_CHECKSUMS and field.default is None]


# --- from an edit to the frame ---


def report_edit(pkt: WirePacket) -> None:
    """Unset the captured values of each frame that has ``pkt``, which is a header, a body, an item or a block."""
    if pkt.home_list is not None:
        pkt.home_list.report_edit()
        return
    header = pkt
    while is_wire_packet(header.underlayer):
        header = header.underlayer
    captured = header.captured_headers
    if captured and _carries(header, pkt):
        _unset_captured_values(header, captured)


def is_edit_of_payload(old: object, new: object) -> bool:
    """Return whether replacing a payload changes the message. Padding isn't part of it, and dissection adds it late."""
    return not (isinstance(old, (NoPayload, Padding)) and isinstance(new, (NoPayload, Padding)))


def _unset_captured_values(header: WirePacket, captured: CapturedHeaders) -> None:
    header.captured_headers = None
    _drop_padding(header, captured.padding)
    for layer in _underlayers(header):
        if not _carries(layer, header):
            continue
        layer.wirelen = None
        for name in computable_fields(type(layer)):
            value = layer.fields.get(name)
            if isinstance(value, int) and (type(layer), name, value) in captured.values:  # a random one may equal it
                layer.delfieldval(name)


def _drop_padding(header: Packet, captured: bytes) -> None:
    """Remove the Padding layers after a message, provided that they still have the ``captured`` bytes."""
    below = header
    while below.payload and not isinstance(below.payload, Padding):
        below = below.payload
    found = b""
    for layer in below.payload.iterpayloads():
        if not isinstance(layer, Padding) or not isinstance(layer.load, bytes):
            return
        found += layer.load  # in a tunnel, each frame has its own padding
        if captured and found == captured:
            rest = layer.payload
            below.remove_payload()
            below.add_payload(rest)
            return


def _underlayers(layer: Packet) -> Iterator[Packet]:
    while layer.underlayer is not None:
        layer = layer.underlayer
        yield layer


def _carries(below: Packet, pkt: Packet) -> bool:
    """Return whether ``below`` is ``pkt`` or has it among its payloads, and not just its original."""
    return any(layer is pkt for layer in below.iterpayloads())


# --- lists ---


class WatchedList(list[Packet]):
    """A list of items or blocks that reports its edits to the bodies that have it."""

    __slots__ = ["_body", "_draws"]

    def __init__(self, *items: Any) -> None:
        super().__init__(*items)
        self._body: ref[WirePacket] | None = None
        self._draws: WeakValueDictionary[int, WirePacket] | None = None  # making one for each list would be slow

    def watch(self, body: WirePacket) -> None:
        """Start to report edits to ``body``, including those to the list's items."""
        self._body = ref(body)
        for item in self:
            if is_wire_packet(item):
                object.__setattr__(item, "home_list", self)

    def share_with(self, draw: WirePacket) -> None:
        """Report edits to a draw of the body too."""
        if self._draws is None:
            self._draws = WeakValueDictionary()
        self._draws[id(draw)] = draw

    def report_edit(self) -> None:
        if self._body is None:
            return
        bodies = [self._body(), *(self._draws or {}).values()]
        self._body = self._draws = None  # only the first edit matters
        for body in bodies:
            if body is not None:
                report_edit(body)

    def __reduce__(self) -> tuple[Any, ...]:
        return list, (list(self),)


def _reporting(list_method: Callable[..., Any]) -> Callable[..., Any]:
    """Wrap a method of ``list`` so that it reports an edit, unless it raises."""

    def modify(items: WatchedList, *args: Any, **kwargs: Any) -> Any:
        result = list_method(items, *args, **kwargs)
        items.report_edit()
        return result

    return modify


# A list has no single hook that all modifications go through, so each method has to be wrapped.
for _method in ALL_LIST_MUTATORS:
    setattr(WatchedList, _method, _reporting(getattr(list, _method)))


def watch_lists(body: WirePacket) -> None:
    """Watch the lists of a body that has just been dissected, or that is a new copy of a dissected one."""
    for name, value in body.fields.items():
        if type(value) is list and body.fieldtype[name].holds_packets:
            body.fields[name] = WatchedList(value)
    for items in _watched_lists(body):
        items.watch(body)


def share_lists(draw: WirePacket) -> None:
    """Let a new draw hear of the edits to the lists that it shares with its original."""
    for items in _watched_lists(draw):
        items.share_with(draw)


def _watched_lists(body: WirePacket) -> list[WatchedList]:
    saved_values = [value for value, _basis in (body.as_read or {}).values()]
    return [value for value in (*body.fields.values(), *saved_values) if isinstance(value, WatchedList)]
