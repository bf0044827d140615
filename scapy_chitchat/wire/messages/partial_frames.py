# SPDX-License-Identifier: GPL-2.0-or-later
"""Keeps a message that was only partly read from being saved or sent without the rest.

A script that filters a list with ``isinstance`` also removes the NotDissected packet at its end, and what is left looks
like a whole message. So dissection notes what it couldn't read, and inside a frame, these rules apply:

- If the frame only had a part of its datagram, the message has to keep its size, or it wouldn't fit the other parts.
  In a first IP fragment, the UDP checksum follows any edit that does, so that the datagram can be reassembled.
- If we stopped at one of our own limits, each list has to keep its NotDissected packet, which holds the rest.

A message by itself is exempt, since that is how the user drops the rest on purpose.
"""

from functools import cache
from struct import Struct

from scapy.error import log_runtime
from scapy.packet import Packet

from scapy_chitchat.wire.errors import FIRST_FRAGMENT, INCOMPLETE, UnbuildableError
from scapy_chitchat.wire.lists.elements import unread_in
from scapy_chitchat.wire.packet.wire_packet import NotDissected, WirePacket

_CHECKSUM = Struct("!H")


def note_unread_parts(body: WirePacket, message: bytes, udp: Packet | None) -> None:
    """Note what is missing from a body that has just been dissected. ``message`` includes the header."""
    error = body.trouble
    if error is None:
        return
    markers = _markers(body)
    if any(marker.code in INCOMPLETE for marker in markers.values()):
        error.required_size = len(message)
        is_first_fragment = any(marker.code == FIRST_FRAGMENT for marker in markers.values())
        if is_first_fragment and udp is not None and (checksum := udp.fields.get("chksum")):
            error.captured_sums = checksum, _word_sum(message)
    else:
        error.unread_parts = tuple(markers)


def check_nothing_is_lost(body: Packet, size: int) -> None:
    """Raise UnbuildableError unless a frame may hold the message of ``body``, which now has ``size`` bytes."""
    if not isinstance(body, WirePacket) or body.trouble is None:
        return
    error = body.trouble
    is_resized = error.required_size not in (None, size)
    has_lost_marker = not _markers(body).keys() >= set(error.unread_parts)
    if is_resized or has_lost_marker:
        raise UnbuildableError(
            f"{type(body).__name__} was edited, but only part of the message was dissected ({error.reason}). "
            "To drop the rest of the message on purpose, put Chitchat(bytes(message)) into a new frame"
        )


def with_updated_checksum(frame: bytes, body: Packet) -> bytes:
    """Return a built frame whose UDP checksum allows for any edits of ``body``, if that is in a first IP fragment.

    Scapy can't compute the checksum without the other fragments, but we can add the difference to it (RFC 1624).
    """
    error = body.trouble if isinstance(body, WirePacket) else None
    if error is None or error.captured_sums is None or error.required_size is None:
        return frame
    if (body.firstlayer().wirelen or 0) > len(frame):
        return frame  # the snap length has cut it, so nobody can reassemble it, and its headers stay as captured
    checksum, captured_sum = error.captured_sums
    end = len(frame) - len(body.build_padding())
    start = end - error.required_size
    if start < _CHECKSUM.size or not frame[:start].endswith(_CHECKSUM.pack(checksum)):
        return frame  # the message is by itself, or the user has set the checksum
    updated = (checksum + captured_sum - _word_sum(frame[start:end])) % 0xFFFF or 0xFFFF  # 0 would mean "none"
    return frame[: start - _CHECKSUM.size] + _CHECKSUM.pack(updated) + frame[start:]


def _word_sum(data: bytes) -> int:
    """Return the one's complement sum of the 16-bit words in ``data``."""
    return int.from_bytes(data + bytes(len(data) % 2), "big") % 0xFFFF


def _markers(body: WirePacket) -> dict[str, NotDissected]:
    """Return the NotDissected packets of a body, by the name of their list, or under ``payload``."""
    parts = {**body.fields, "payload": [body.payload]}
    return {name: rest for name, items in parts.items() for rest in unread_in(items) if isinstance(rest, NotDissected)}


@cache  # so that it only warns once
def warn_of_first_fragment() -> None:
    """Tell a script that it is reading from a message that goes on in other packets."""
    log_runtime.warning(
        "A chitchat message is incomplete, because its packet is only the first IP fragment. To get whole messages, "
        "use sniff(..., session=ChitchatSession). For a file, pass offline= to that instead of calling rdpcap()."
    )
