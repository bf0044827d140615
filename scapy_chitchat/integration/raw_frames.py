# SPDX-License-Identifier: GPL-2.0-or-later
"""Receives frames from Scapy's sockets and readers without dissecting them, since a session drops most of them."""

import time
from collections.abc import Callable
from decimal import Decimal
from functools import partial
from typing import Any, NamedTuple

from scapy.config import conf
from scapy.data import MTU
from scapy.packet import Packet
from scapy.supersocket import SuperSocket
from scapy.utils import EDecimal, PcapNgReader, PcapReader

from scapy_chitchat.integration.captures import CaptureSocket, dissected


class RawFrame(NamedTuple):
    """A frame that hasn't been dissected yet."""

    layer: type[Packet]
    """The layer that the socket would dissect it with."""
    data: bytes
    seconds: float
    """The capture time since 1970."""
    length: int | None
    """The size on the wire. A live socket doesn't report one."""
    dissect: Callable[[], Packet]
    """Returns the packet that the socket's ``recv`` would have returned."""


def raw_receiver(sock: SuperSocket) -> Callable[..., RawFrame | None] | None:
    """Return a replacement for ``type(sock).recv``, or None if the socket has its own way of building packets."""
    if getattr(sock.recv, "__func__", None) is SuperSocket.recv:
        return _from_live_socket
    if any(_is_replaced(sock, name) for name in ("recv", "read_packet") if hasattr(sock, name)):
        return None
    return _FILE_RECEIVERS.get(type(sock))


def _is_replaced(reader: object, method: str) -> bool:
    """Return whether a reader's method was defined outside the module of its class. ``__module__`` may be copied."""
    namespace: dict[str, Any] = getattr(getattr(reader, method), "__globals__", {})
    return namespace.get("__name__") != type(reader).__module__


def _from_live_socket(sock: Any, size: int = MTU) -> RawFrame | None:
    layer, data, timestamp = sock.recv_raw(size)
    if not layer or not data:
        return None
    seconds = timestamp or time.time()
    return RawFrame(layer, data, float(seconds), None, partial(dissected, layer, data, time=seconds))


def _from_pcap(reader: Any, size: int) -> RawFrame:
    data, record = reader._read_packet(size)
    decimals = 9 if reader.nano else 6
    ticks = record.sec * 10**decimals + record.usec

    def dissect() -> Packet:
        return dissected(reader.LLcls, data, time=EDecimal(Decimal(ticks).scaleb(-decimals)), wirelen=record.wirelen)

    return RawFrame(reader.LLcls, data, ticks / 10**decimals, record.wirelen, dissect)


def _from_pcapng(reader: Any, size: int) -> RawFrame:
    data, block = reader._read_packet(size)
    layer = conf.l2types.num2layer.get(block.linktype, conf.raw_layer)
    ticks = None if block.tshigh is None else (block.tshigh << 32) + block.tslow  # a simple packet block has no time
    seconds = time.time() if ticks is None else ticks / block.tsresol

    def dissect() -> Packet:
        return dissected(
            layer,
            data,
            time=seconds if ticks is None else EDecimal(ticks) / block.tsresol,
            wirelen=block.wirelen,
            comments=block.comments,
            direction=block.direction,
            process_information=block.process_information.copy(),
            sniffed_on=None if block.ifname is None else block.ifname.decode("utf-8", "backslashreplace"),
        )

    return RawFrame(layer, data, seconds, block.wirelen, dissect)


def _from_capture_socket(sock: CaptureSocket) -> RawFrame:
    frame, layer = sock._next_frame()
    seconds = frame.time / 10**frame.decimals
    return RawFrame(layer, frame.data, seconds, frame.length, partial(sock._dissect, frame, layer))


_FILE_RECEIVERS: dict[type, Callable[..., RawFrame]] = {
    PcapReader: _from_pcap,
    PcapNgReader: _from_pcapng,
    CaptureSocket: _from_capture_socket,
}
"""These don't apply to subclasses, which may change the packets."""
