# SPDX-License-Identifier: GPL-2.0-or-later
"""Turns what a program passes as captures into sources: paths and open files stay, packets and messages become frames.

A packet with its captured UDP data is read like a frame of a file. Any other, such as an edited one, is taken by its
addresses and its data, because the lengths in its IP and UDP headers may be stale.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from decimal import Decimal
from itertools import groupby
from os import PathLike, fspath
from typing import TYPE_CHECKING, Any, TypeAlias

from scapy_chitchat.capture.datagrams import Datagram, DatagramFrame
from scapy_chitchat.capture.files.frame import RAW_IP, Frame
from scapy_chitchat.capture.files.sources import FramesInMemory, Source
from scapy_chitchat.net.packets import UDP_HEADER_SIZE
from scapy_chitchat.wire.errors import INCOMPLETE

if TYPE_CHECKING:
    from scapy.packet import Packet

Captures: TypeAlias = "str | PathLike[str] | Iterable[Any]"
"""A path, packets of Scapy, messages of ``read_messages``, or a list of these."""


def as_sources(argument: str, value: Source | Captures, *, by_capture: bool = False) -> list[Source]:
    """Return a source for each capture in ``value``. Raises TypeError or ValueError, which name the ``argument``.

    ``by_capture``: divide messages by the captures that they came from, whose clocks may differ.
    """
    sources: list[Source] = []
    for part in _parts(argument, value):
        if not isinstance(part, list):
            sources.append(part)
            continue
        captures: dict[int, list[Frame]] = {}
        for number, item in enumerate(part, 1):
            try:
                frame = _frame_of(item, number)
            except ValueError as error:
                error.args = (f"{argument}: packet {number}: {error}",)
                raise
            origin = frame.datagram.capture if by_capture and isinstance(frame, DatagramFrame) else 0
            captures.setdefault(origin, []).append(frame)
        for origin in sorted(captures):
            source = FramesInMemory(f"<packets {len(sources) + 1}>" if sources else "<packets>")
            source.frames = captures[origin]
            sources.append(source)
    return sources


def capture_names(argument: str, value: Captures, *, by_capture: bool = False) -> list[str]:
    """Return what ``as_sources`` does, for a CaptureSet, which needs at least one capture and takes no open file."""
    sources: list[Any] = as_sources(argument, value, by_capture=by_capture)
    if not sources:
        raise ValueError(f"{argument} is empty: give at least one file, folder or packet")
    if not all(isinstance(source, (str, PathLike)) for source in sources):
        raise TypeError(f"{argument} cannot be an open file: give its path, or the result of read_messages")
    return list(map(fspath, sources))


def _parts(argument: str, value: Any) -> Iterator[Source | list[Any]]:
    """Yield each path and each open file, and a list for each run of packets and messages."""
    if _is_item(value):
        yield [value]
    elif isinstance(value, (str, PathLike)) or hasattr(value, "read"):
        yield value
    elif isinstance(value, Iterable) and not isinstance(value, (bytes, bytearray)):
        for are_items, run in groupby(value, _is_item):
            if are_items:
                yield list(run)
            else:
                yield from (part for each in run for part in _parts(argument, each))
    else:
        raise TypeError(f"{argument} must be paths, packets or captured messages, not {type(value).__name__}")


def _is_item(value: object) -> bool:
    """Return True for a Packet or a CapturedMessage. A program that has only messages should not import Scapy."""
    return hasattr(type(value), "fields_desc") or hasattr(type(value), "datagram")


def link_type_of(layer: type[Packet]) -> int:
    """Return the link type of packets that begin with this layer, or -1 if there is none."""
    from scapy.config import conf

    is_ip = any(base.__name__ in ("IP", "IPv6") for base in layer.__mro__)
    return RAW_IP if is_ip else conf.l2types.layer2num.get(layer, -1)


def _frame_of(item: Any, number: int) -> Frame:
    """Return the frame for a message, or for the packet with this number. Raises ValueError."""
    if hasattr(type(item), "datagram"):
        return DatagramFrame.of(item.datagram, is_message=True)
    nanoseconds = round(Decimal(str(item.time)).scaleb(9))
    time, decimals = (nanoseconds, 9) if nanoseconds % 1000 else (nanoseconds // 1000, 6)
    if (linktype := link_type_of(type(item))) < 0:
        raise ValueError(f"it begins with {type(item).__name__}, but needs a link layer or IP() / UDP() first")
    layers = {type(layer).__name__: layer for layer in item.iterpayloads()}  # in a tunnel, the inner ones
    if "UDP" in layers and (data := _new_data(layers["UDP"], is_message="Chitchat" in layers)) is not None:
        udp = layers["UDP"]
        ip = [layer for layer in item.iterpayloads() if "src" in layer.fieldtype][-1]
        ends = str(ip.src), int(udp.sport), str(ip.dst), int(udp.dport)
        return DatagramFrame.of(Datagram(number, time, decimals, *ends, data, 0), is_message="Chitchat" in layers)
    data = bytes(item)
    return Frame(number, time, decimals, linktype, data, max(item.wirelen or 0, len(data)))


def _new_data(udp: Packet, *, is_message: bool) -> bytes | None:
    """Return the data of a whole datagram, unless they are as captured. ``is_message``: they are a Chitchat layer."""
    data = udp.payload.do_build()  # without padding
    if udp.len is None:
        return data
    announced = udp.len - UDP_HEADER_SIZE
    if not udp.original:  # a copy, of which only our layers know whether it was whole
        troubles = filter(None, (getattr(layer, "trouble", None) for layer in udp.iterpayloads()))
        was_whole = is_message and not any(trouble.code in INCOMPLETE for trouble in troubles)
        return data if was_whole or len(data) > announced else None
    captured = udp.original[UDP_HEADER_SIZE:][:announced]
    if len(captured) >= announced:
        return None if data == captured else data
    if is_message and len(data) != len(captured):
        raise ValueError("it was edited, but has only a part of its datagram: sniff with session=ChitchatSession")
    return None
