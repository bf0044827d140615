# SPDX-License-Identifier: GPL-2.0-or-later
"""Keeps the Chitchat layer of a frame through pickling, also on a UDP port that is not bound.

Scapy pickles a frame as its bytes, and dissects them again by their ports.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any

from scapy.layers.inet import UDP
from scapy.packet import Packet

from scapy_chitchat.wire.layers import Chitchat


def keep_layer(frame: Packet) -> Packet:
    """Return ``frame``, whose pickles then restore its Chitchat layer. Other frames of its class are not affected."""
    vars(frame)["__reduce_ex__"] = partial(_reduce, frame)
    return frame


def _reduce(frame: Packet, protocol: int) -> tuple[Any, ...]:
    """Return what Scapy pickles of a frame, with the bytes of its message."""
    make, arguments, *state = frame.__reduce__()
    message = frame.getlayer(Chitchat)
    return _restore, (make, arguments, None if message is None else bytes(message)), *state


def _restore(make: Callable[..., Packet], arguments: tuple[Any, ...], message: bytes | None) -> Packet:
    """Return the frame that Scapy unpickles, with ``message`` as its Chitchat layer."""
    frame = make(*arguments)
    udp = frame.getlayer(UDP)
    if message is not None and udp is not None and Chitchat not in frame:
        udp.remove_payload()
        udp.add_payload(Chitchat(message))
    return keep_layer(frame)
