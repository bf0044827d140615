# SPDX-License-Identifier: GPL-2.0-or-later
"""The test messages that dispatch.py passes to a function, which record everything that it learns about them.

A Probe isn't a subclass of bytes, because C code can read those without our knowledge. The only ways to get at its
contents are an index, a short slice and its length.
"""

import builtins
import operator
import struct
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from scapy.base_classes import Packet_metaclass
from scapy.error import Scapy_Exception
from scapy.packet import Packet, Padding, Raw

from scapy_chitchat.wireshark.translator.log_lines import expect_log_line
from scapy_chitchat.wireshark.translator.stand_ins import OpaqueBytes, OpaquePacket
from scapy_chitchat.wireshark.translator.watching import PATCH_LOCK, UnreadableError

MAX_KEY_SIZE = 2
"""How many adjacent bytes a choice may depend on. Each additional byte takes 256 times as many calls."""

MAX_MESSAGE_SIZE = 65535

KEY_TOO_LONG = "chooses a layer based on more than two adjacent bytes"

CAPTURE_ATTRIBUTES = ("direction", "sniffed_on", "time")
"""The attributes of Scapy's Packet that only say how it was captured."""


class Probe(OpaqueBytes):
    """A message of ``length`` bytes, which are all zeros except for ``key`` at offset ``at``."""

    def __init__(self, length: int, at: int = 0, key: bytes = b"", *, is_malformed: bool = False) -> None:
        self.length = length
        self._bytes_by_offset = dict(enumerate(key, at))
        self.is_malformed = is_malformed
        """Whether dissecting it raises an exception."""
        self.layers_tried = 0
        """How often the function has tried to dissect it, other than as plain bytes."""
        self.has_fallible_call = False
        """Whether the function dissected it itself, and so could have caught an exception from that."""
        self.was_too_short = False
        """Whether the function has tried to read beyond its end."""
        self.gave_exact_length = False
        """Whether the function got its length as a plain number."""
        self.offsets_read: set[int] = set()
        self.next_length = MAX_MESSAGE_SIZE + 1
        """The next message length at which the function might make a different choice."""

    def may_differ_from(self, length: int) -> None:
        """Record that the function can tell messages of this length from shorter ones."""
        if self.length < length < self.next_length:
            self.next_length = length

    def __bool__(self) -> bool:
        return True

    def __len__(self) -> int:
        self.gave_exact_length = True
        self.may_differ_from(self.length + 1)
        return self.length

    def __getitem__(self, index: Any) -> int | bytes:
        if not isinstance(index, slice):
            selected = self._read(index, index + 1)
            return selected[0]  # raises IndexError beyond the end, as bytes do
        if index.stop is None or index.step is not None:
            raise UnreadableError(KEY_TOO_LONG)
        return self._read(index.start or 0, index.stop)

    def _read(self, start: int, stop: int) -> bytes:
        if start < 0 or stop < 0:
            raise UnreadableError("chooses a layer based on the last bytes")
        if stop - start > MAX_KEY_SIZE:
            raise UnreadableError(KEY_TOO_LONG)
        values = []
        for offset in range(start, stop):
            if offset < self.length:
                self.offsets_read.add(offset)
                values.append(self._bytes_by_offset.get(offset, 0))
            else:
                self.was_too_short = True
                self.may_differ_from(offset + 1)
        return bytes(values)


class _Length:
    """The result of ``len(probe)``, or of adding and subtracting numbers: ``sign * len(probe) + offset``.

    A comparison with a number gives the same answer for a whole range of lengths, so we only need to try one of them.
    After any other use, we have to try the very next length.
    """

    def __init__(self, probe: Probe, sign: int = 1, offset: int = 0) -> None:
        self._probe = probe
        self._sign = sign
        self._offset = offset

    def _value_for(self, length: int) -> int:
        return self._sign * length + self._offset

    @property  # type: ignore[misc]
    def __class__(self) -> type:  # isinstance() falls back on this
        return int

    def __index__(self) -> int:
        return self._value_for(self._probe.__len__())

    def __bool__(self) -> bool:
        return self.compare(operator.ne, 0)

    def __add__(self, other: Any) -> Any:
        if type(other) is not int:
            return self.__index__() + other
        return _Length(self._probe, self._sign, self._offset + other)

    __radd__ = __add__

    def __neg__(self) -> _Length:
        return _Length(self._probe, -self._sign, -self._offset)

    def __sub__(self, other: Any) -> Any:
        return self + -other

    def __rsub__(self, other: Any) -> Any:
        return -self + other

    def __format__(self, spec: str) -> str:
        return format(0 if expect_log_line(sys._getframe(1)) else self.__index__(), spec)

    def __getattr__(self, name: str) -> Any:
        return getattr(self.__index__(), name)

    def compare(self, test: Callable[[int, Any], bool], other: object) -> bool:
        if type(other) is not int:
            return test(self.__index__(), other)
        result = test(self._value_for(self._probe.length), other)
        equal_at = self._sign * (other - self._offset)
        for boundary in (equal_at, equal_at + 1):
            if test(self._value_for(boundary), other) != result:
                self._probe.may_differ_from(boundary)
        return result


def _comparison(test: Callable[[int, Any], bool]) -> Callable[[_Length, object], bool]:
    return lambda length, other: length.compare(test, other)


def _method_of_int(name: str) -> Callable[..., Any]:
    return lambda length, *arguments: getattr(length.__index__(), name)(*arguments)


for _name in ("eq", "ne", "lt", "le", "gt", "ge"):
    setattr(_Length, f"__{_name}__", _comparison(getattr(operator, _name)))
for _name in ("mul", "rmul", "floordiv", "mod", "and", "hash", "repr"):
    setattr(_Length, f"__{_name}__", _method_of_int(f"__{_name}__"))


class Dissected(OpaquePacket):
    """What a function gets for ``layer(probe)``. It may only return this packet, or add attributes of its own."""

    REASON = "chooses a layer by dissecting the bytes"

    def __init__(self, layer: type[Packet] | None) -> None:
        self.__dict__["_chosen_layer"] = layer

    def __setattr__(self, name: str, value: object) -> None:
        is_field_or_structure = hasattr(self._chosen_layer or Raw, name) and name not in CAPTURE_ATTRIBUTES
        if is_field_or_structure:
            raise UnreadableError(f"changes {name} after dissecting the bytes")


@contextmanager
def intercepting() -> Iterator[None]:
    """Within the block, ``len(probe)`` records how the length is used, and ``layer(probe)`` returns a Dissected.

    A Probe can't do either of these itself: Python insists on a plain int from ``__len__``, and Scapy has no hook
    between choosing a layer and dissecting it. Other arguments are unaffected.
    """

    def length_of(value: Any) -> Any:
        return _Length(value) if type(value) is Probe else real_len(value)

    def construct(layer: Any, /, *arguments: Any, **options: Any) -> Any:
        probe = arguments[0] if arguments else options.get("_pkt")
        if type(probe) is not Probe:
            return real_call(layer, *arguments, **options)
        if "dispatch_hook" in layer.__dict__:  # Scapy ignores an inherited one
            tried_before = probe.layers_tried
            try:
                layer = layer.dispatch_hook(*arguments, **options)
            except Exception:  # Scapy leaves the bytes undecoded
                return Dissected(None if probe.was_too_short else Raw)
            if probe.layers_tried > tried_before:
                raise UnreadableError(Dissected.REASON)
        if layer in (Raw, Padding):
            return Dissected(layer)
        probe.layers_tried += 1
        probe.has_fallible_call |= sys._getframe(1).f_globals.get("__package__") != __package__
        if probe.is_malformed:
            raise _MalformedError
        return Dissected(layer)

    with PATCH_LOCK:
        real_len, real_call = builtins.len, Packet_metaclass.__call__
        builtins.len, Packet_metaclass.__call__ = length_of, construct  # type: ignore[assignment,method-assign]
        try:
            yield
        finally:
            builtins.len, Packet_metaclass.__call__ = real_len, real_call  # type: ignore[method-assign]


class _MalformedError(struct.error, ValueError, IndexError, Scapy_Exception):
    """Matches the ``except`` clauses that a function would put around a layer that might not fit the bytes."""
