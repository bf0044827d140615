# SPDX-License-Identifier: GPL-2.0-or-later
"""Translates functions that choose a layer from raw bytes, such as a ``dispatch_hook``.

These functions look values up in dicts and construct packets, so tracing.py can't follow them. Instead, we call them
with every message that they can tell apart. Take this one::

    def dispatch_hook(cls, data, *args, **kwargs):
        if len(data) < 4:
            return Raw
        return {1: Ping, 2: Pong}.get(data[0], Unknown)

1. Call it with a message of one byte (see probes.py). It returns Raw without reading anything, and the message records
   that the answer can't change below a length of 4.
2. Call it with four bytes. It reads offset 0, so call it with every possible value there. That gives
   {1: Ping, 2: Pong}, and Unknown for all other values.
3. None of those calls read another offset or asked about a greater length, so the table covers all longer messages.

Nothing here relies on samples. If a function uses the message in a way that we can't record, we don't translate it.
"""

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from functools import cache, wraps
from typing import Any, NoReturn

from scapy.packet import Packet, Raw

from scapy_chitchat.wireshark.translator.probes import (
    KEY_TOO_LONG,
    MAX_KEY_SIZE,
    MAX_MESSAGE_SIZE,
    Dissected,
    Probe,
    intercepting,
)
from scapy_chitchat.wireshark.translator.stand_ins import OpaquePacket, RecordedPacket
from scapy_chitchat.wireshark.translator.watching import UnreadableError, watching

MAX_TABLES = 16
"""How many ranges of lengths may have a table of their own."""

MAX_PROBES = 5 * 256**MAX_KEY_SIZE
"""The limit on test messages for one function, which keeps it to a few seconds."""

MAX_EXACT_LENGTH_PROBES = 32 * 256
"""The limit for a function that needs both a key and the exact length, so that we'd have to try every combination."""

type Choice = type[Packet] | None
"""A layer, or None if the function raises an exception."""


@dataclass(frozen=True)
class DispatchTable:
    """Selects a layer by a key, which is the big-endian number in the ``size`` bytes at offset ``at``."""

    at: int
    size: int
    layers: dict[int, Choice]
    otherwise: Choice
    """The layer for any key that isn't in ``layers``."""
    min_size: int = field(default=1, compare=False)
    """The length of the shortest message that this table applies to."""
    shorter: DispatchTable | None = field(default=None, compare=False)
    """The table for messages that are shorter than that."""


type Dispatch = DispatchTable | type[Packet]


def _cache_with_refusals[**P](translate: Callable[P, Dispatch]) -> Callable[P, Dispatch]:
    """Like ``functools.cache``, but also remembers an UnreadableError, which can take seconds to arrive at."""

    @cache
    def result_or_reason(*arguments: Any, **options: Any) -> Dispatch | str:
        try:
            return translate(*arguments, **options)
        except UnreadableError as error:
            return str(error)

    @wraps(translate)
    def cached(*arguments: Any, **options: Any) -> Dispatch:
        result = result_or_reason(*arguments, **options)
        if isinstance(result, str):
            raise UnreadableError(result)
        return result

    return cached


def returns_unchanged(layer: type[Packet]) -> bool:
    """Return whether a layer's ``pre_dissect`` always returns its bytes, without reading them or affecting the rest."""

    packet_class = type("PacketOfLayer", (OpaquePacket,), {"__class__": layer})  # it may check its own class

    def keeps(probe: Probe) -> bool:
        packet: Any = packet_class()
        try:
            result: object = layer.pre_dissect(packet, probe)  # type: ignore[arg-type]
        except Exception:
            result = probe  # it may reject some lengths, which doesn't change any bytes
        # Traced functions would see the class's value of such an attribute, rather than the one that was just set.
        hides_class_attribute = any(isinstance(getattr(layer, name, None), (int, str, bytes)) for name in vars(packet))
        return result is probe and not probe.offsets_read and not hides_class_attribute

    try:
        with intercepting(), watching():
            length = 1
            while length <= MAX_MESSAGE_SIZE:
                probe = Probe(length)
                if not keeps(probe):
                    return False
                length = probe.next_length
    except UnreadableError:
        return False
    return True


@_cache_with_refusals
def layers_made_by(factory: Callable[..., Any], *, is_payload: bool) -> Dispatch:
    """Return the layer of the packets that ``factory`` creates, or a DispatchTable if that depends on the bytes.

    ``factory`` is a layer with a ``dispatch_hook``, or a function that takes bytes and returns a packet. Scapy passes
    it different arguments for a payload than for a field.
    """

    def make_field(probe: Probe) -> Any:
        try:
            return factory(probe, _parent=OpaquePacket())
        except TypeError:  # it doesn't take _parent; Scapy's fields fall back in the same way
            return factory(probe)

    if is_payload:
        return _Explorer(lambda probe: _make_payload(factory, probe)).explore()
    return _Explorer(make_field).explore()


def layers_guessed_by(method: Callable[..., Any], layer: type[Packet]) -> Dispatch:
    """Return the layers that ``method``, such as a ``guess_payload_class``, selects for the payload of ``layer``."""
    try:
        return _layers_guessed_by(method, None)  # dozens of layers can share one method, and so this result
    except UnreadableError as error:
        if str(error) != OpaquePacket.REASON:
            raise
    return _layers_guessed_by(method, layer)


def _refuse_field(name: str, _or_default: bool) -> NoReturn:
    raise UnreadableError(f"depends on {name} in a way that the generator cannot trace")


@_cache_with_refusals
def _layers_guessed_by(method: Callable[..., Any], layer: type[Packet] | None) -> Dispatch:
    """If there is a ``layer``, the method can use its methods and bindings, but still not its fields."""
    packet = OpaquePacket() if layer is None else RecordedPacket(layer, _refuse_field)

    def guess_and_make(probe: Probe) -> Any:
        factory = method(packet, probe)
        if probe.layers_tried:
            raise UnreadableError(Dissected.REASON)
        if not callable(factory):
            return Dissected(Raw)  # as Scapy does
        return _make_payload(factory, probe)

    return _Explorer(guess_and_make).explore()


def _make_payload(factory: Callable[..., Any], probe: Probe) -> Any:
    return factory(probe, stop_dissection_after=None, _internal=1, _underlayer=OpaquePacket())


class _Explorer:
    """Builds the tables for a function that creates a packet from a Probe."""

    def __init__(self, make: Callable[[Probe], Any]) -> None:
        self._make = make
        self._probe_count = 0
        self._exact_length_count = 0

    def explore(self) -> Dispatch:
        """Return the table for the longest messages, or just the layer if it's the same for all messages."""
        tables: list[DispatchTable] = []
        length = 1
        with intercepting(), watching():
            while length <= MAX_MESSAGE_SIZE:
                table, next_length = self._table_for(length)
                if not tables:
                    tables.append(table)
                elif table != tables[-1]:
                    tables.append(replace(table, min_size=length, shorter=tables[-1]))
                if len(tables) > MAX_TABLES:
                    raise UnreadableError("chooses a layer based on the exact length")
                length = next_length

        longest = tables[-1]
        if longest.otherwise is None or None in longest.layers.values():
            raise UnreadableError("chooses a layer with a function that raises an exception")
        if longest.layers or longest.shorter:
            return longest
        return longest.otherwise

    def _table_for(self, length: int, at: int = 0, size: int = 0) -> tuple[DispatchTable, int]:
        """Return the table for messages of this length, and the next length for which it could be different.

        If the function reads a byte outside the ``size`` bytes at offset ``at``, we start over with a wider key.
        """
        key_offsets = set(range(at, at + size))
        choices = []
        next_length = MAX_MESSAGE_SIZE + 1
        for number in range(256**size):
            key = number.to_bytes(size, "big")
            probe = Probe(length, at, key)
            choice = self._choose(probe)
            if not probe.offsets_read <= key_offsets:
                return self._table_for(length, *_span_of(key_offsets | probe.offsets_read))
            if probe.has_fallible_call:
                self._refuse_fallback(Probe(length, at, key, is_malformed=True))
            if probe.gave_exact_length and size:
                self._exact_length_count += 1
            if self._exact_length_count > MAX_EXACT_LENGTH_PROBES:
                raise UnreadableError("needs the exact length, but the generator can only add, subtract and compare it")
            choices.append(choice)
            next_length = min(next_length, probe.next_length)

        ((most_common, _),) = Counter(choices).most_common(1)
        exceptions = {number: choice for number, choice in enumerate(choices) if choice is not most_common}
        if not exceptions:
            at = size = 0
        return DispatchTable(at, size, exceptions, most_common), next_length

    def _refuse_fallback(self, malformed: Probe) -> None:
        """Raise UnreadableError if the function tries another layer when its first choice can't dissect the bytes."""
        self._choose(malformed)
        if malformed.layers_tried > 1:
            raise UnreadableError(Dissected.REASON)

    def _choose(self, probe: Probe) -> Choice:
        self._probe_count += 1
        if self._probe_count > MAX_PROBES:
            raise UnreadableError("chooses a layer based on too many combinations of length and bytes")
        try:
            packet = self._make(probe)
        except Exception:  # it is someone else's code, so it can raise anything
            return None
        if type(packet) is Dissected:
            layer: Choice = vars(packet)["_chosen_layer"]
            if layer is None or (isinstance(layer, type) and issubclass(layer, Packet)):
                return layer
        raise UnreadableError("chooses a layer with a function that does not return one")


def _span_of(offsets: set[int]) -> tuple[int, int]:
    """Return the offset and size of the key that covers these offsets. Raises UnreadableError if it's too long."""
    size = max(offsets) - min(offsets) + 1
    if size > MAX_KEY_SIZE:
        raise UnreadableError(KEY_TOO_LONG)
    return min(offsets), size
