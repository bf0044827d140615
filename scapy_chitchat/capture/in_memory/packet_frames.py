# SPDX-License-Identifier: GPL-2.0-or-later
"""Turns Scapy packets into the frames that ``wrpcap`` would write, so that they are read just like a file.

The frames differ from the file where the file would lose what the user meant:

- Stale IP and UDP lengths are corrected, so that an edited message stays whole.
- An inner layer such as ``packet[IP]`` keeps the time of its frame.
- A Chitchat layer that the user built or edited counts as a message, even if it has an invalid header, is too large for
  a datagram, or is inside a UDP tunnel that only Scapy can open.

Layers are recognized by their class names, because a program that only reads files shouldn't have to import Scapy.
"""

import logging
import struct
from collections.abc import Iterator, Sequence
from decimal import Decimal
from functools import cache
from typing import Any

lazy from scapy.packet import Packet, Raw

from scapy_chitchat.capture.datagrams import Datagram, DatagramFrame, DatagramReader
from scapy_chitchat.capture.files.frame import Frame, RemarkedFrame
from scapy_chitchat.capture.files.pcapng import NO_REMARKS
from scapy_chitchat.capture.files.pcapng_options import comment_option
from scapy_chitchat.net.packets import UDP_HEADER_SIZE
from scapy_chitchat.wire.edits.frame_lengths import (
    assign,
    is_layer,
    length_field,
    partial_size,
    prevent_address_resolution,
    wrong_lengths,
)


class MessageFrame(RemarkedFrame):
    """A frame whose datagram the user built or edited as a Chitchat layer. It is a message whatever its header says."""

    remarks = NO_REMARKS


def packet_frames(given: Packet, linktype: int, first_number: int, seconds: Any) -> Iterator[Frame]:
    """Yield the frame for a packet, or one frame per combination if its fields have lists of values.

    ``seconds``: the time of the frames since 1970. Raises ValueError if the packet can't be built.
    """
    nanoseconds = round(Decimal(str(seconds)).scaleb(9))
    time, decimals = (nanoseconds, 9) if nanoseconds % 1000 else (nanoseconds // 1000, 6)
    if _is_as_captured(given):
        frame = _with_data(Frame(first_number, time, decimals, linktype, b"", 0), given.original, given.wirelen)
        yield _with_comments(frame, given.comments)
        return
    # Iterating makes copies, which we are free to change. Only ``given`` still has the bytes that were captured.
    for number, packet in enumerate(given, first_number):
        yield _with_comments(_filled(Frame(number, time, decimals, linktype, b"", 0), packet, given), given.comments)


def _with_comments(frame: Frame, comments: Sequence[object] | None) -> Frame:
    if not comments or isinstance(frame, DatagramFrame):
        return frame
    encoded = (text.encode(errors="replace") if isinstance(text, str) else text for text in comments)
    options = b"".join(comment_option(data) for data in encoded if isinstance(data, bytes))
    remarked = frame if isinstance(frame, RemarkedFrame) else RemarkedFrame(*frame)
    remarked.remarks = NO_REMARKS._replace(packet=options)
    return remarked


def capture_time(packet: Packet) -> Any:
    """Return the time of a packet. An inner layer has the time of its frame, unless the user assigned it another."""
    while packet.underlayer is not None and _has_default_time(packet):
        packet = packet.underlayer
    return packet.time


def _has_default_time(layer: Packet) -> bool:
    """Return True if an inner layer still has the time that Scapy gave it: either 0, or the moment it was created."""
    seconds = layer.time
    if not isinstance(seconds, float):
        return False
    if seconds == 0:
        return seconds is _unset_time()  # a zero that the user assigned is another object
    below = layer.underlayer
    was_dissected = below is not None and (below.original or below.raw_packet_cache)
    if was_dissected and layer.payload and seconds > layer.payload.time:
        return False  # dissection creates a layer before its payload, so a later time was assigned
    # Scapy imports logging before it creates any layer, and a log record knows how long ago that import was.
    record = logging.makeLogRecord({})
    return 0 <= record.created - seconds <= record.relativeCreated / 1000


@cache
def _unset_time() -> Any:
    """Return the very object that Scapy 2.8 uses as the time of each inner layer that it dissects."""
    return Raw(_internal=1).time


def _is_as_captured(packet: Packet) -> bool:
    """Return True if a packet still has exactly the bytes that it was dissected from."""
    # Assigning to a field clears ``explicit``. The new value may be a list, even if the first item gives the old bytes.
    if not packet.original or not all(layer.explicit for layer in packet.iterpayloads()):
        return False
    return bytes(packet) == packet.original  # an edit inside a digest or delta only shows in the bytes


def _filled(empty: Frame, packet: Packet, given: Packet) -> Frame:
    """Return the frame ``empty`` with the bytes of ``packet``, which is a copy of ``given``."""
    prevent_address_resolution(packet)
    if not _udp_layers(packet):
        return _with_data(empty, bytes(packet), given.wirelen)
    udp, given_udp = _udp_layers(packet)[-1], _udp_layers(given)[-1]  # in a tunnel, the innermost
    if not _is_whole(packet, udp, given_udp) or _is_fragment(packet):
        return _with_data(empty, bytes(packet), given.wirelen)

    _reset_lengths(packet)
    try:
        frame = _with_data(empty, bytes(packet), None)
    except struct.error:  # the datagram is too large for the length fields
        return _bare_datagram(empty, packet, udp)
    if _is_in_unknown_tunnel(frame, packet, udp):
        return _bare_datagram(empty, packet, udp)
    return MessageFrame(*frame) if _has_message(udp) else frame


def _with_data(empty: Frame, data: bytes, wire_length: int | None) -> Frame:
    return empty._replace(data=data, length=max(wire_length or 0, len(data)))


def _bare_datagram(empty: Frame, packet: Packet, udp: Packet) -> DatagramFrame:
    """Return a frame that has only the addresses and the payload of ``udp``, without any headers."""
    ip = [layer for layer in packet.iterpayloads() if "src" in layer.fieldtype][-1]
    ends = str(ip.src), int(udp.sport), str(ip.dst), int(udp.dport)
    datagram = Datagram(empty.number, empty.time, empty.decimals, *ends, udp.payload.do_build(), 0)
    return DatagramFrame.of(datagram, is_message=_has_message(udp))


def _is_in_unknown_tunnel(frame: Frame, packet: Packet, udp: Packet) -> bool:
    """Return True if the reader would stop at a UDP tunnel around ``udp``, such as VXLAN with Scapy's default flags."""
    if len(_udp_layers(packet)) < 2:
        return False
    found = DatagramReader().read(frame)
    return found is not None and found.data != udp.payload.do_build()


def _udp_layers(packet: Packet) -> list[Packet]:
    return [layer for layer in packet.iterpayloads() if type(layer).__name__ == "UDP"]


def _has_message(udp: Packet) -> bool:
    return any(type(layer).__name__ == "Chitchat" for layer in udp.iterpayloads())


def _is_fragment(packet: Packet) -> bool:
    for layer in packet.iterpayloads():
        if is_layer(type(layer), "IP") and (layer.flags.MF or layer.frag):
            return True
        if is_layer(type(layer), "IPv6ExtHdrFragment") and (layer.m or layer.offset):
            return True
    return False


def _is_whole(packet: Packet, udp: Packet, given_udp: Packet) -> bool:
    """Return True if a UDP layer has its whole datagram. If it has only a part, its lengths say how much is missing.

    ``given_udp``: the layer that ``udp`` is a copy of. Raises ValueError if a partial message was edited to another
    size, because it then no longer fits the rest of its datagram.
    """
    if udp.len is None:
        return True
    if udp.len < UDP_HEADER_SIZE:  # as in a jumbogram: Scapy takes the end of such a datagram for padding
        return False
    if len(given_udp.original) >= udp.len:
        return True
    if not _has_message(udp):
        return not given_udp.original and UDP_HEADER_SIZE + len(udp.payload.do_build()) >= udp.len

    captured_size = _captured_size(packet, given_udp)
    if captured_size is None:
        return True
    if len(udp.payload.do_build()) != captured_size:  # unlike bytes(), do_build() leaves out padding
        raise ValueError("it was edited, but holds only part of its datagram: sniff with session=ChitchatSession")
    return False


def _captured_size(packet: Packet, given_udp: Packet) -> int | None:
    """Return the size that a message had when it was dissected, or None if it was probably whole."""
    if given_udp.original:
        return len(given_udp.original) - UDP_HEADER_SIZE
    remembered = partial_size(given_udp.payload)
    if remembered is not None or not given_udp.raw_packet_cache or not _is_fragment(packet):
        return remembered

    # The user has replaced the message in a copy of a fragment, so only the IP length shows the size of the old one.
    message = _udp_layers(packet)[-1].payload
    size = len(message.do_build())
    ip_lengths = [wrong for wrong in wrong_lengths(packet, message, size) if not is_layer(type(wrong.layer), "UDP")]
    return size - max((wrong.missing for wrong in ip_lengths), default=0)


def _reset_lengths(packet: Packet) -> None:
    """Make Scapy compute all IP and UDP lengths again, including those of tunnels."""
    for layer in packet.iterpayloads():
        field = length_field(type(layer))
        if field and layer.getfieldval(field) is not None:
            assign(layer, field, None)
