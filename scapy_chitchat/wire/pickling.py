# SPDX-License-Identifier: GPL-2.0-or-later
"""Keeps the Chitchat layer of a frame through pickling, also on a UDP port that is not bound.

Scapy pickles a frame as its bytes, and dissects them again by their ports. So the pickle also says where the message
begins. Frames without a message are pickled as Scapy does it.
"""

from __future__ import annotations

import copyreg
from collections.abc import Callable
from typing import Any

from scapy.config import conf
from scapy.layers.inet import UDP
from scapy.packet import Packet

from scapy_chitchat.wire.layers import Chitchat


def keep_messages() -> None:
    """Let frames keep their message if they begin with UDP, IP, IPv6 or a link layer that Scapy has loaded."""
    first_layers: list[type[Packet]] = [UDP, *conf.l2types.layer2num]
    for layer in first_layers:
        if layer not in copyreg.dispatch_table:  # a program may pickle them its own way
            copyreg.pickle(layer, _reduce)


def _reduce(frame: Packet) -> tuple[Any, ...]:
    """Return what Scapy pickles of a frame. If it has a message, add the classes of its layers up to the header."""
    make, arguments, *state = frame.__reduce__()
    classes = []
    for layer in frame.iterpayloads():
        classes.append(type(layer))
        if isinstance(layer, Chitchat):
            return _restore, (make, arguments, classes), *state
    return make, arguments, *state


def _restore(make: Callable[..., Packet], arguments: tuple[Any, ...], classes: list[type[Packet]]) -> Packet:
    """Return the frame that Scapy unpickles, with its message dissected as on a bound port."""
    frame = make(*arguments)
    *below, header = classes
    layers = list(frame.iterpayloads())[: len(below)]
    udp = layers[-1]
    if [type(layer) for layer in layers] != below or isinstance(udp.payload, header):
        return frame
    data, padding = udp.extract_padding(bytes(udp.payload))
    udp.remove_payload()
    if data:
        message = header(data, _underlayer=udp, _internal=1)
        udp.add_payload(message if isinstance(message, header) else header(data))  # a bad header looks foreign
    if padding:
        udp.add_payload(conf.padding_layer(padding))
    return frame
