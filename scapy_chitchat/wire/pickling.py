# SPDX-License-Identifier: GPL-2.0-or-later
"""Lets a pickled frame keep its Chitchat layer, even if its UDP port is not bound.

Scapy pickles a frame as its bytes, and dissects them again on loading. A message that ChitchatSession found on port
4711 would then come back as Raw, because nothing binds that port to chitchat. So for a frame like
``Ether() / IP() / UDP() / Chitchat() / ...``, we also pickle the classes ``[Ether, IP, UDP, Chitchat]``, and use them
to dissect the UDP payload again.

If an edit has changed the size of the message, the frame still has its old IP and UDP lengths, and dissecting it again
would cut the message short. In that case we also pickle the message itself, so the result is like ``frame.copy()``.

Frames without a message are pickled exactly as Scapy does it, so they can be loaded without this package. For a packet
that starts with a chitchat layer, see packet_state.py.
"""

from __future__ import annotations

import copyreg
from collections.abc import Callable
from typing import Any

from scapy.config import conf
from scapy.layers.inet import UDP
from scapy.packet import Packet

from scapy_chitchat.wire.frames import partial_size, wrong_lengths
from scapy_chitchat.wire.layers import Chitchat


def keep_messages() -> None:
    """Take over the pickling of frames that begin with UDP, IP, IPv6 or a link layer that Scapy has loaded."""
    # Pickle only asks the outermost layer, whose class belongs to Scapy. With copyreg we don't have to patch it.
    first_layers: list[type[Packet]] = [UDP, *conf.l2types.layer2num]
    for layer in first_layers:
        if layer not in copyreg.dispatch_table:  # the program may have registered its own function
            copyreg.pickle(layer, _reduce)


def _reduce(frame: Packet) -> tuple[Any, ...]:
    """Return Scapy's recipe for unpickling a frame, wrapped in a call to ``_restore`` if the frame has a message."""
    make, arguments, *state = frame.__reduce__()
    classes = []
    for layer in frame.iterpayloads():
        classes.append(type(layer))
        if isinstance(layer, Chitchat):
            # copy.copy uses this recipe too, and doesn't copy its arguments.
            resized = (layer.copy(),) if _was_resized(frame, layer, data=arguments[0]) else ()
            return _restore, (make, arguments, classes, *resized), *state
    return make, arguments, *state


def _was_resized(frame: Packet, message: Packet, data: bytes) -> bool:
    """Return True if a dissected frame, which now builds to ``data``, has lengths that an edit has made stale."""
    was_dissected = any(layer.raw_packet_cache for layer in frame.iterpayloads())  # unlike ``original``, it is copied
    if not was_dissected or data == frame.original:
        return False
    size = len(message.do_build())
    captured_size = partial_size(message)
    if captured_size is not None:
        return size != captured_size
    return bool(wrong_lengths(frame, message, size))


def _restore(
    make: Callable[..., Packet], arguments: tuple[Any, ...], classes: list[type[Packet]], resized: Packet | None = None
) -> Packet:
    """Unpickle a frame as Scapy would, and then dissect its message. Pickles refer to this function by name."""
    frame = make(*arguments)
    *classes_below, header_class = classes
    # Go by position, because a tunnel has more than one UDP layer.
    layers_below = list(frame.iterpayloads())[: len(classes_below)]
    if [type(layer) for layer in layers_below] != classes_below:
        return frame  # Scapy has dissected the lower layers differently, so we can't tell where the message is
    udp = layers_below[-1]
    if resized is not None:
        udp.remove_payload()
        udp.add_payload(resized)
        for layer in layers_below:
            layer.original = b""  # these bytes weren't captured
    elif not isinstance(udp.payload, header_class):
        _dissect_payload_as(header_class, udp)
    return frame


def _dissect_payload_as(header_class: type[Packet], udp: Packet) -> None:
    data, padding = udp.extract_padding(bytes(udp.payload))
    udp.remove_payload()
    if data:
        # With the UDP layer below it, the message can tell whether the capture has truncated it.
        message = header_class(data, _underlayer=udp, _internal=1)
        if not isinstance(message, header_class):
            # Chitchat.dispatch_hook took an invalid header for another protocol. Without an underlayer, it never does.
            message = header_class(data)
        udp.add_payload(message)
    if padding:
        udp.add_payload(conf.padding_layer(padding))
