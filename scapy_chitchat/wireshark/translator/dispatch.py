# SPDX-License-Identifier: GPL-2.0-or-later
"""Translates functions that choose a layer from raw bytes, such as a ``dispatch_hook``.

These functions look values up in dicts and construct packets, so tracing.py can't follow them. We treat them as black
boxes instead. Take this one::

    def dispatch_hook(cls, data, *args, **kwargs):
        return {1: Ping, 2: Pong}.get(data[0], Unknown)

1. Call it with random messages, and record which offsets it reads. Here, that is only offset 0.
2. Call it with every possible value at those offsets. That gives {1: Ping, 2: Pong}, and Unknown for all other values.
3. Check that this table predicts its answers for the random messages.
4. Call it with shorter messages, to find out how many bytes it needs.
"""

from __future__ import annotations

import random
import sys
from collections.abc import Callable
from dataclasses import dataclass
from functools import cache
from typing import Any

from scapy.packet import Packet

from scapy_chitchat.wireshark.translator.tracing import UnreadableError

PROBE_SIZE = 64
"""The length of the test messages. A function that looks further into a message can't be translated."""

RANDOM_PROBES = 200
"""The number of random messages for which the resulting table is compared with the function."""


class _ConstructedError(BaseException):
    """Aborts a function as soon as it starts to construct a packet of ``layer``.

    It isn't an Exception, so that an ``except Exception`` in that function can't swallow it.
    """

    def __init__(self, layer: type[Packet]) -> None:
        super().__init__(layer)
        self.layer = layer


class _WatchedBytes(bytes):
    """Bytes that remember the positions at which a function has read them."""

    def __init__(self, _: bytes | int) -> None:
        self.seen: set[int] = set()

    def __getitem__(self, part: Any) -> Any:
        at = range(len(self))[part]
        self.seen.update([at] if isinstance(at, int) else at)
        return super().__getitem__(part)

    def __bool__(self) -> bool:
        frame = sys._getframe(1)
        if frame.f_code is Packet.__init__.__code__:
            raise _ConstructedError(type(frame.f_locals["self"]))
        return len(self) > 0


@dataclass(frozen=True)
class DispatchTable:
    """Selects a layer by a key, which is the big-endian number in the ``size`` bytes at offset ``at``."""

    at: int
    size: int
    layers: dict[int, type[Packet]]
    otherwise: type[Packet]
    """The layer for any key that isn't in ``layers``."""
    min_size: int
    """The number of bytes that are needed to choose a layer."""


class OpaquePacket:
    """A fake packet for functions that should only look at bytes. Using any attribute raises UnreadableError."""

    def __getattr__(self, name: str) -> Any:
        raise UnreadableError("depends on the enclosing packet")


def returns_unchanged(change: Callable[..., Any]) -> bool:
    """Return whether ``change``, a method such as ``pre_dissect``, returns the bytes of a message unchanged.

    The method is called with messages of many lengths. Those for which it raises an exception are ignored.
    """
    for length in range(1, 4 * PROBE_SIZE):
        watched = _WatchedBytes(length)
        try:
            if change(OpaquePacket(), watched) is not watched or watched.seen:
                return False
        except UnreadableError:
            return False
        except Exception:
            continue
    return True


@cache
def layers_made_by(factory: Callable[..., Any]) -> DispatchTable | type[Packet]:
    """Return the layer of the packets that ``factory`` creates, or a DispatchTable if that depends on the bytes.

    ``factory`` is a layer with a ``dispatch_hook``, or a function that takes bytes and returns a packet.
    """

    def choose(data: bytes) -> Any:
        try:
            return factory(data, _parent=OpaquePacket())
        except TypeError:  # it doesn't take _parent; Scapy's list fields fall back in the same way
            return factory(data)

    return _build_table(choose)


@cache
def layers_guessed_by(method: Callable[..., Any]) -> DispatchTable | type[Packet]:
    """Return the layers that ``method``, such as a ``guess_payload_class``, selects for a payload."""
    return _build_table(lambda data: method(OpaquePacket(), data))


def _build_table(choose: Callable[[bytes], Any]) -> DispatchTable | type[Packet]:
    """Return the layers that the function ``choose`` selects, or the layer if it always selects the same.

    Raises UnreadableError if the choice depends on anything but one byte or two neighbouring bytes.
    """
    generator = random.Random(0)
    samples = [bytes(PROBE_SIZE), *(generator.randbytes(PROBE_SIZE) for _ in range(RANDOM_PROBES))]
    seen = set().union(*(_probe(choose, data)[1] for data in samples))
    if not seen:
        return _probe(choose, samples[0])[0]
    at, size = min(seen), max(seen) - min(seen) + 1
    if size > 2:
        raise UnreadableError(f"chooses a layer based on {len(seen)} of the first bytes")
    found = {value: _probe(choose, _bytes_with(value, at, size))[0] for value in range(256**size)}
    default = max(set(found.values()), key=list(found.values()).count)
    table = {value: layer for value, layer in found.items() if layer is not default}
    for data in samples:
        if _probe(choose, data)[0] is not found[int.from_bytes(data[at : at + size], "big")]:
            raise UnreadableError("chooses a layer in a way that the generator cannot trace")
    return DispatchTable(at, size, table, default, _bytes_needed(choose, found, at, size))


def _probe(choose: Callable[[bytes], Any], data: bytes) -> tuple[type[Packet], set[int]]:
    """Return the layer that a function chooses for some bytes, and the positions of the bytes that it read."""
    watched = _WatchedBytes(data)
    try:
        found = choose(watched)
    except _ConstructedError as made:
        found = made.layer
    except Exception as error:  # whatever a layer's own function raises
        raise UnreadableError(f"chooses a layer with a function that raises {type(error).__name__}") from None
    if not (isinstance(found, type) and issubclass(found, Packet)):
        raise UnreadableError("chooses a layer with a function that does not return one")
    return found, watched.seen


def _bytes_with(value: int, at: int, size: int) -> bytes:
    """Return bytes that are all zero except for ``value`` in the ``size`` bytes from offset ``at``."""
    return (bytes(at) + value.to_bytes(size, "big") + bytes(PROBE_SIZE))[:PROBE_SIZE]


def _bytes_needed(choose: Callable[[bytes], Any], found: dict[int, type[Packet]], at: int, size: int) -> int:
    """Return how many bytes of a message the function ``choose`` needs to select the right layer.

    ``found``: the layer for each value of the ``size`` bytes from offset ``at``.
    """
    needed = at + size
    examples = {layer: _bytes_with(value, at, size) for value, layer in found.items()}
    for length in range(needed, PROBE_SIZE):
        for layer, data in examples.items():
            try:
                if _probe(choose, data[:length])[0] is not layer:
                    needed = length + 1
            except UnreadableError:
                needed = length + 1
    return needed
