# SPDX-License-Identifier: GPL-2.0-or-later
"""Builds the bytes of a WirePacket from its current values, or says why that isn't possible.

Before it encodes any field, ``build_layer`` makes sure that a node would see everything that the packet shows. It runs
the guards from edits/guards.py, and checks that nothing would end up after the end of the message.
"""

from contextlib import suppress
from typing import Any

from scapy.fields import AnyField, Field, RawVal
from scapy.packet import Packet

from scapy_chitchat.wire.conditions import ABSENT, BareField, inner, is_on_wire
from scapy_chitchat.wire.edits.guards import ConditionGuard
from scapy_chitchat.wire.edits.partial_errors import missing_list_error, partial_dissection_error
from scapy_chitchat.wire.errors import ENCODING_ERRORS, UnbuildableError
from scapy_chitchat.wire.field_contract import blocks_field, holds_blocks, holds_items
from scapy_chitchat.wire.fields import is_plain_number, measured_by
from scapy_chitchat.wire.fuzzing.draws import has_random_values
from scapy_chitchat.wire.items.nesting import is_wire_packet
from scapy_chitchat.wire.packet.cloning import draw_for_build
from scapy_chitchat.wire.packet.computed_fields import saved_entry
lazy from scapy_chitchat.wire.packet.wire_packet import WirePacket

type Diagram = list[tuple[Packet, list[tuple[BareField, str, bytes]]]]
"""What Scapy's ``psdump`` draws: each layer, with the text and the bytes of each of its fields."""


def build_layer(pkt: WirePacket) -> bytes:
    """Return the bytes of one layer, without its payload. Raises UnbuildableError."""
    for guard in pkt.guards:
        guard.check(pkt)

    has_lists = bool(pkt.packetfields)
    if has_lists:
        _check_payload_is_not_an_item(pkt)
        if pkt.trouble:
            _check_lists_have_counts(pkt)
            _check_nothing_follows_the_end(pkt)
            _check_unsent_blocks(pkt)
        # Scapy draws a packet before building it, but not a dissected one, even if it has been given random items.
        if any(map(has_random_values, pkt.fields.values())):
            pkt = draw_for_build(pkt)

    return b"".join([_field_bytes(pkt, field) for field in pkt.fields_desc])


def build_diagram(pkt: WirePacket) -> tuple[bytes, Diagram]:
    """Return the bytes of a packet and the diagram for ``psdump``, which then shows what we would really send."""
    if not pkt.explicit:
        return next(iter(pkt)).do_build_ps()  # as in a build, a list of values stands for its first one
    parts = []
    for field in pkt.fields_desc:
        if is_on_wire(field, pkt):
            text = field.i2repr(pkt, pkt.getfieldval(field.name))
            ascii_text = text.encode("ascii", "backslashreplace").decode()  # PyX refuses anything else
            parts.append((inner(field), ascii_text, _field_bytes(pkt, field)))
    own_bytes = b"".join(data for _field, _text, data in parts)
    payload_bytes, payload_diagram = pkt.payload.build_ps(internal=1)
    return own_bytes + payload_bytes, [*payload_diagram, (pkt, parts)]


# --- encoding a field ---


def _field_bytes(pkt: WirePacket, field: AnyField) -> bytes:
    """Return the bytes that one field contributes to the layer."""
    bare = inner(field)
    is_conditional = bare is not field  # testing this first saves a call for most fields
    if is_conditional and not is_on_wire(field, pkt):
        return b""

    is_dissected = pkt.as_read is not None
    if is_dissected and field.name not in pkt.fields and holds_blocks(bare):
        # Unlike getfieldval, this raises if both the dissected blocks and their items were edited.
        value: Any = bare.to_send(pkt)
    else:
        value = pkt.getfieldval(field.name)

    if value is ABSENT:
        return b""
    if value is None and is_plain_number(bare):  # Scapy would send 0
        raise UnbuildableError(f"{type(pkt).__name__}.{bare.name}: None is not an integer")
    # A list field handles RawVal itself, because the bytes may have to go inside blocks.
    if isinstance(value, RawVal) and not bare.islist:
        return bytes(value)

    try:
        return bare.addfield(pkt, b"", value)
    except UnbuildableError:
        raise  # it already names its field, but as a ValueError it would be caught below
    except ENCODING_ERRORS as error:
        explanation = _explain_bad_value(pkt, bare, value, error)
        raise UnbuildableError(f"{type(pkt).__name__}.{explanation}") from error


def _explain_bad_value(pkt: WirePacket, field: BareField, value: object, error: Exception) -> str:
    """Turn the ``error`` from encoding ``value`` into a message such as ``port: 70000 does not fit in 16 bits``."""
    reason = str(error).split("\n")[0]

    # When a computed field fails and the user didn't choose its value, the field to fix is its basis.
    basis_name = measured_by(field)
    if basis_name:
        # If the size can be computed, the basis is valid but too large.
        with suppress(*ENCODING_ERRORS):
            size = field.i2m(pkt, None)
            if value is None or value == size:
                return f"{basis_name}: {_explain_overflow(field, size)}"
        if value is None:
            return f"{basis_name}: {reason}"

    # Scapy's stock addfield is a bare struct.pack, whose errors talk about format characters.
    is_integer_field = type(field).addfield is Field.addfield
    if not is_integer_field:
        return f"{field.name}: {reason}"
    if isinstance(value, int):
        return f"{field.name}: {value} does not fit in {field.sz * 8} bits"
    return f"{field.name}: {value!r} is not an integer"


def _explain_overflow(field: BareField, size: int) -> str:
    unit = "bytes" if getattr(field, "length_of", None) else "entries"
    limit = 256**field.sz - 1
    return f"{size:,} {unit}, but {field.name} can be at most {limit:,}"


# --- checks before a build ---


def _check_payload_is_not_an_item(pkt: WirePacket) -> None:
    """Reject ``ChitchatAck() / NodeOp()``: a natural mistake, which puts the item after the end of the message."""
    payload = pkt.payload
    if not is_wire_packet(payload):
        return

    # A user who leaves fields out or supplies the blocks is laying out the message by hand, and may well mean it.
    for name, value in pkt.fields.items():
        if value is ABSENT or blocks_field(pkt, name):
            return

    block_layers = [field.block for field in map(inner, pkt.packetfields) if holds_blocks(field)]
    if payload._is_item or type(payload) in block_layers:
        raise UnbuildableError(
            f"{type(pkt).__name__} / {type(payload).__name__} puts the item after the end of the "
            "message: put it in its list, as in ChitchatAck(delta=[NodeOp()]), or add bytes(item)"
        )


def _check_lists_have_counts(pkt: WirePacket) -> None:
    """Reject a list that the user has set in a message that ended before the list's count."""
    for field in map(inner, pkt.packetfields):
        if not holds_items(field) or not field.count_from:
            continue
        count = field.count_from
        if pkt.fields.get(count) is not ABSENT or not is_on_wire(pkt.fieldtype[count], pkt):
            continue
        is_left_out_on_purpose = ConditionGuard(count) in pkt.guards  # the user has set the count to ABSENT
        if pkt.fields.get(field.name) is not ABSENT and not is_left_out_on_purpose:
            raise missing_list_error(pkt, field.name, count)


def _check_nothing_follows_the_end(pkt: WirePacket) -> None:
    """Reject anything that was added after a NotDissected packet whose bytes run to the end of the message."""
    end_of_message = None
    for field in pkt.fields_desc:
        for part in _parts_sent_for(pkt, field):
            if end_of_message is not None and part is not ABSENT:
                raise partial_dissection_error(pkt, field.name, end_of_message)
            if is_wire_packet(part) and part._ends_message():
                end_of_message = part


def _parts_sent_for(pkt: WirePacket, field: AnyField) -> list[Any]:
    """Return what is sent at a field's position: the elements of a list, or one value. None is a computed value."""
    if not is_on_wire(field, pkt):
        return []
    bare = inner(field)
    if holds_items(bare) and bare.blocks_from and is_on_wire(pkt.fieldtype[bare.blocks_from], pkt):
        return []  # these items are sent inside their blocks

    if field.name in pkt.fields:
        value = pkt.fields[field.name]
    elif holds_blocks(bare) and not bare.unread_rest(pkt):
        value = None  # the saved blocks either have no unread bytes, or the user has dropped those from the items
    else:
        value, _basis = saved_entry(pkt, field.name)
    return value if isinstance(value, list) else [value]


def _check_unsent_blocks(pkt: WirePacket) -> None:
    """Reject a change of protocol version that would leave out blocks which weren't fully dissected."""
    for name in pkt.as_read or ():
        field = blocks_field(pkt, name)
        if field and not is_on_wire(pkt.fieldtype[name], pkt):
            field.check_fully_dissected(pkt)
