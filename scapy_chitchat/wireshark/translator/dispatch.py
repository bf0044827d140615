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
from typing import Any, NamedTuple

from scapy.packet import Packet

from scapy_chitchat.wireshark.translator.tracing import UnreadableError

PROBE_SIZE = 64
"""The length of the test messages. A function that looks further into a message can't be translated."""

RANDOM_PROBES = 200
"""The number of random test messages. More take longer, but are likelier to reveal a byte that is rarely read."""

MAX_KEY_SIZE = 2
"""How many adjacent bytes the choice may depend on. Each additional byte takes 256 times as many calls."""


class _ConstructedError(BaseException):
    """Aborts a function as soon as it starts to construct a packet of ``layer``.

    It isn't an Exception, so that an ``except Exception`` in that function can't swallow it.
    """

    def __init__(self, layer: type[Packet]) -> None:
        super().__init__(layer)
        self.layer = layer


class _WatchedBytes(bytes):
    """Bytes that record which of their offsets have been read."""

    def __init__(self, _: bytes | int) -> None:
        self.offsets_read: set[int] = set()

    def __getitem__(self, index: Any) -> Any:
        selected = range(len(self))[index]  # resolves negative indexes and slices
        if isinstance(selected, int):
            self.offsets_read.add(selected)
        else:
            self.offsets_read.update(selected)
        return super().__getitem__(index)

    def __bool__(self) -> bool:
        # Many functions return a packet rather than a class, as in `return Ping(data)`. We have to stop them before
        # Scapy dissects the bytes, or Ping's own reads and errors would look like part of the choice. Scapy has no hook
        # there, but Packet.__init__ runs `if _pkt:` just before dissecting. So if that is our caller, its `self` is the
        # new packet. tests/test_scapy_internals.py checks that Scapy still works this way.
        caller = sys._getframe(1)
        if caller.f_code is Packet.__init__.__code__:
            raise _ConstructedError(type(caller.f_locals["self"]))
        return len(self) > 0


class _ProbeResult(NamedTuple):
    """What a function did with one test message."""

    layer: type[Packet]
    offsets_read: set[int]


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


def returns_unchanged(method: Callable[..., Any]) -> bool:
    """Return whether a method such as ``pre_dissect`` always returns its bytes without reading or changing them."""
    for length in range(1, 4 * PROBE_SIZE):
        data = _WatchedBytes(length)
        try:
            result = method(OpaquePacket(), data)
        except UnreadableError:
            return False
        except Exception:
            continue  # it may reject some lengths, which doesn't change any bytes
        if result is not data or data.offsets_read:
            return False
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
    """Return a table that makes the same choices as ``choose``, or just the layer if it doesn't read the bytes.

    Raises UnreadableError if the choice depends on anything other than one byte or two adjacent bytes.
    """
    samples = _sample_messages()
    offsets: set[int] = set()
    for sample in samples:
        offsets |= _probe(choose, sample).offsets_read
    if not offsets:
        return _probe(choose, samples[0]).layer

    at = min(offsets)
    size = max(offsets) - at + 1
    if size > MAX_KEY_SIZE:
        raise UnreadableError(f"chooses a layer based on {len(offsets)} of the first bytes")
    layer_by_key = {key: _probe(choose, _message_with(key, at, size)).layer for key in range(256**size)}

    # The function may have read other bytes in ways that we can't see, such as struct.unpack.
    for sample in samples:
        key = int.from_bytes(sample[at : at + size], "big")
        if _probe(choose, sample).layer is not layer_by_key[key]:
            raise UnreadableError("chooses a layer in a way that the generator cannot trace")

    choices = list(layer_by_key.values())
    most_common = max(set(choices), key=choices.count)
    exceptions = {key: layer for key, layer in layer_by_key.items() if layer is not most_common}
    return DispatchTable(at, size, exceptions, most_common, _bytes_needed(choose, layer_by_key, at, size))


def _sample_messages() -> list[bytes]:
    """Return a message of zeros and some random ones. The seed is fixed so that the output is reproducible."""
    generator = random.Random(0)
    random_messages = [generator.randbytes(PROBE_SIZE) for _ in range(RANDOM_PROBES)]
    return [bytes(PROBE_SIZE), *random_messages]


def _probe(choose: Callable[[bytes], Any], data: bytes) -> _ProbeResult:
    """Call ``choose`` with one test message. Raises UnreadableError if it doesn't come up with a layer."""
    watched = _WatchedBytes(data)
    try:
        layer = choose(watched)
    except _ConstructedError as constructed:
        layer = constructed.layer
    except Exception as error:  # it is someone else's code, so it can raise anything
        raise UnreadableError(f"chooses a layer with a function that raises {type(error).__name__}") from None
    if not (isinstance(layer, type) and issubclass(layer, Packet)):
        raise UnreadableError("chooses a layer with a function that does not return one")
    return _ProbeResult(layer, watched.offsets_read)


def _message_with(key: int, at: int, size: int) -> bytes:
    """Return a test message that is all zeros, except for ``key`` in the ``size`` bytes at offset ``at``."""
    return (bytes(at) + key.to_bytes(size, "big") + bytes(PROBE_SIZE))[:PROBE_SIZE]


def _bytes_needed(choose: Callable[[bytes], Any], layer_by_key: dict[int, type[Packet]], at: int, size: int) -> int:
    """Return the shortest length from which ``choose`` agrees with the table.

    That can be longer than the key, because functions often start with a check such as ``if len(data) < 4``.
    """
    examples = {layer: _message_with(key, at, size) for key, layer in layer_by_key.items()}
    needed = at + size
    for length in range(at + size, PROBE_SIZE):
        for layer, message in examples.items():
            if not _chooses(choose, message[:length], layer):
                needed = length + 1
    return needed


def _chooses(choose: Callable[[bytes], Any], data: bytes, layer: type[Packet]) -> bool:
    try:
        return _probe(choose, data).layer is layer
    except UnreadableError:
        return False
