# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads the fields of a WirePacket from bytes, and keeps whatever can't be read.

If an exception escaped from dissection, Scapy would show the whole layer as Raw. Instead, we keep the fields that we
could read, set the others to ABSENT, and put the leftover bytes in a Malformed or NotDissected packet. That packet goes
where its bytes were, so that building restores them: at the end of the list in which the error occurred, and otherwise
in the payload. A Syn that ends in the middle of the cluster id "prod" is dissected as::

    ChitchatSyn(digest=[], cluster_id_len=4, cluster_id=ABSENT) / Malformed(code="string-short", load=b"pr")

Some errors, such as invalid UTF-8, don't keep us from reading on. Either way, the first one ends up in ``pkt.trouble``.
"""

import struct
from typing import NamedTuple

from scapy.packet import Packet

from scapy_chitchat.net.packets import UDP_HEADER_SIZE
from scapy_chitchat.util.text import counted
from scapy_chitchat.wire.conditions import ABSENT, BareField, inner, is_on_wire
from scapy_chitchat.wire.edits.guards import guards_for_set_blocks
from scapy_chitchat.wire.encoding.headers import HEADER_SIZE
from scapy_chitchat.wire.errors import CUT, ERRORS_OF_MISSING_BYTES, FIRST_FRAGMENT, MAY_BE_VALID, BreakOff
from scapy_chitchat.wire.field_contract import holds_items, truncation_code, validates
from scapy_chitchat.wire.fields import TagField, measured_by
from scapy_chitchat.wire.items.nesting import is_wire_packet
from scapy_chitchat.wire.packet.computed_fields import AsRead, basis_of, matches_computed
lazy from scapy_chitchat.wire.packet.wire_packet import WirePacket


class ReadContext(NamedTuple):
    """The buffer that is being dissected. Fields only see the bytes that remain, so errors need this for an offset."""

    end: int
    """The length of the whole buffer."""
    stream: str | None
    """``digest`` or ``delta`` if the buffer is that decompressed stream, or None if it is the message itself."""


def dissect_layer(pkt: WirePacket, data: bytes) -> bytes:
    """Read a layer from the start of ``data``, and return the bytes that are left for its payload."""
    # Error offsets count from the start of the message, and a body comes after the header.
    start = HEADER_SIZE if is_wire_packet(pkt.underlayer) else 0
    pkt.read_context = ReadContext(end=start + len(data), stream=None)
    pkt.explicit = 1  # tells Scapy that there are no random values to draw before a build
    try:
        return pkt.read_fields(data)
    except BreakOff as stop:
        error = error_to_report(pkt, stop)
        if pkt.trouble and pkt.trouble.code == stop.code:
            # One problem can be noted twice: a two-byte header is too short at the magic number, where a node checks
            # the length, and again at the version. Always report the first.
            error = pkt.trouble
        pkt.add_payload(pkt._wrap_unread(error, stop.leftover(data)))
        return b""


def read_fields(pkt: WirePacket, data: bytes) -> bytes:
    """Read the fields, and return the bytes after them.

    If an error stops us outside of a list, this raises BreakOff, and the caller has to keep the leftover bytes.
    """
    as_read: AsRead = {}
    pkt.as_read = as_read
    values = pkt.fields
    values.clear()
    stop: BreakOff | None = None
    is_leftover_kept = False

    for field in pkt.fields_desc:
        bare = inner(field)
        name = bare.name
        is_conditional = bare is not field  # testing this first saves a call for most fields
        if is_conditional and not is_on_wire(field, pkt):
            continue
        if stop and not _can_read_from_blocks(bare, as_read):
            values[name] = _unreached_value(pkt, bare, stop)
            continue

        try:
            rest, values[name] = bare.getfield(pkt, data)
            if validates(bare):
                refusal = bare.refusal(data, values[name])
                if refusal:
                    pkt.note(refusal)
            data = rest
        except (BreakOff, struct.error) as error:
            stop = _as_break_off(error, bare, data)
            pkt.note(stop)
            is_leftover_kept = _end_broken_field(pkt, name, stop, data)

    _drop_computed_values(pkt, as_read)
    if not stop:
        return data

    if pkt.packetfields:
        # ABSENT blocks act like blocks set by hand: they would be sent in place of any items that the user adds.
        pkt.guards = guards_for_set_blocks(pkt)
    if not is_leftover_kept:
        raise stop
    return b""


def _can_read_from_blocks(field: BareField, as_read: AsRead) -> bool:
    """Return whether a field is still readable after an error, because its items are in the blocks read until then."""
    return holds_items(field) and field.blocks_from in as_read


def _unreached_value(pkt: WirePacket, field: BareField, stop: BreakOff) -> object:
    """Return the value of a field after the one in which ``stop`` occurred."""
    if holds_items(field) and pkt.fields.get(field.blocks_from) is ABSENT:
        # A loop over ABSENT finds nothing, so a delta after a truncated digest would look empty.
        return [pkt._wrap_unread(error_to_report(pkt, stop), b"").as_empty_gap()]
    return ABSENT


def _as_break_off(error: Exception, field: BareField, data: bytes) -> BreakOff:
    """Return a field's error as a BreakOff. Scapy's integer fields raise struct.error when ``data`` is too short."""
    if isinstance(error, BreakOff):
        return error
    reason = f"{field.name} needs {counted(field.sz, 'byte')}, found {len(data)}"
    return BreakOff(truncation_code(field), len(data), reason)


def _end_broken_field(pkt: WirePacket, name: str, stop: BreakOff, data: bytes) -> bool:
    """Give a value to the field that ``stop`` occurred in. Return whether that value has the leftover bytes.

    A list field stores its list before filling it, so the elements read so far survive. Any other field is ABSENT.
    """
    partial_value = pkt.fields.setdefault(name, ABSENT)
    if not isinstance(partial_value, list):
        return False
    partial_value.append(_end_of_list(pkt, stop, data))
    return True


def _end_of_list(pkt: WirePacket, stop: BreakOff, data: bytes) -> WirePacket:
    """Return the packet with the leftover bytes for a list that ``stop`` has cut short."""
    error = error_to_report(pkt, stop)
    leftover = pkt._wrap_unread(error, stop.leftover(data))
    if error.code in MAY_BE_VALID:
        leftover.is_gap = True  # in a valid message, these bytes also include the fields after the list
    return leftover


def _drop_computed_values(pkt: WirePacket, as_read: AsRead) -> None:
    """Remove the computed values from the freshly read ``pkt.fields``, and save the wrong ones in ``as_read``."""
    values = pkt.fields
    for name, value in list(values.items()):
        field = inner(pkt.fieldtype[name])
        if isinstance(field, TagField) and value == field.default:
            del values[name]  # the layer implies its tag
            continue
        if not measured_by(field):
            continue
        if value is ABSENT:
            continue  # it has to stay, or a build would add a field that the original didn't have

        del values[name]
        is_already_saved = name in as_read  # a BlocksField saves its own value
        if not is_already_saved and not matches_computed(pkt, field, value):
            as_read[name] = (value, basis_of(pkt, field))


def note_error(pkt: WirePacket, error: BreakOff) -> None:
    """Fill in the position of an error, and make it the packet's ``trouble`` unless there is an earlier one."""
    error.locate(pkt.read_context.end, pkt.read_context.stream)

    # Running out of bytes may be the capture's fault and not the sender's. Inside a decompressed stream, that is only
    # possible if the message around it has already failed, because otherwise all of its blocks were there.
    if error.stream is None or pkt.trouble:
        _explain_missing_bytes(error, pkt)

    if pkt.trouble is None:
        pkt.trouble = error


def _explain_missing_bytes(error: BreakOff, layer: Packet) -> None:
    """If an error is due to bytes that the UDP header announces but the packet is missing, make it say so."""
    if error.code not in ERRORS_OF_MISSING_BYTES:
        return
    if error.code == "bad-type" and error.left:
        return  # the type byte is there, but has an unknown value

    while is_wire_packet(layer.underlayer):
        layer = layer.underlayer
    udp = layer.underlayer
    if udp is None or "dport" not in udp.fieldtype:
        return

    udp_length = udp.fields.get("len") or 0
    size = udp_length - UDP_HEADER_SIZE
    present = len(layer.original)
    if size <= present:
        return
    if _has_more_fragments(udp.underlayer):
        error.code = FIRST_FRAGMENT
        error.reason = f"first IP fragment, {present:,} of {size:,} bytes: use session=ChitchatSession"
    else:
        error.code = CUT
        error.reason = f"the packet has only {present:,} of the message's {size:,} bytes"


def _has_more_fragments(ip: Packet | None) -> bool:
    """Return whether an IPv4 header, or an IPv6 fragment header, has the "more fragments" flag."""
    if not ip:
        return False
    ipv4_flag = int(ip.fields.get("flags", 0)) & 1
    return bool(ipv4_flag or ip.fields.get("m"))


def error_to_report(pkt: WirePacket, stop: BreakOff) -> BreakOff:
    """Return the error with which to label the bytes that ``stop`` left unread."""
    first = pkt.trouble
    if first is None:
        return stop
    # Reaching one of our own limits, or the end of a truncated capture, says nothing about the message. It must not
    # hide a real error that follows, nor be mistaken for one that came before.
    if first.code in MAY_BE_VALID or stop.code in MAY_BE_VALID:
        return stop
    # A node gives up at the first error, and so does the record decoder.
    return first
