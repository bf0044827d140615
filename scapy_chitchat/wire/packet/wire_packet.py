# SPDX-License-Identifier: GPL-2.0-or-later
"""WirePacket, the base class of every chitchat layer, and the layers for bytes that could not be dissected.

tests/test_scapy_internals.py lists the private parts of Scapy that it relies on.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import Any, ClassVar, Self

from scapy.fields import AnyField, StrField
from scapy.packet import Packet

from scapy_chitchat.wire import slots
from scapy_chitchat.wire.conditions import VERSION, OnlyIf, inner, removed_numbers, value_around, versioned_fields
from scapy_chitchat.wire.edits import frame_updates
from scapy_chitchat.wire.edits.guards import AnyGuard, guards_after_replacing, guards_after_setting, guards_for_draw
from scapy_chitchat.wire.errors import ENCODING_ERRORS, MAY_BE_VALID, BreakOff
from scapy_chitchat.wire.field_contract import blocks_field, holds_blocks
from scapy_chitchat.wire.fields import NoteField, measured_by
from scapy_chitchat.wire.fuzzing.random_messages import Unset
from scapy_chitchat.wire.items import shortcuts
from scapy_chitchat.wire.items.nesting import NO_PAYLOAD, wire_underlayer
from scapy_chitchat.wire.packet import building, cloning, computed_fields, displaying, dissecting, pickled_state

_set = object.__setattr__


class WirePacket(shortcuts.SparsePacket):
    """The base of all chitchat layers. Its bytes are always built from its current values, also after a dissection."""

    __slots__ = ["captured_headers", "guards", "home_list", "read_context", "trouble"]

    # --- declared by each layer ---

    fields_desc: ClassVar[list[AnyField]] = []
    field_docs: ClassVar[Mapping[str, str]] = {}
    """A one-sentence description of each field, keyed by its name in packets and records."""
    field_labels: ClassVar[Mapping[str, str]] = {}
    """Wireshark labels for the fields whose label is not simply their name."""
    item_label: ClassVar[str] = ""
    """The Wireshark label for an item of this layer, if it is not simply the layer's name."""
    item_summaries: ClassVar[Mapping[OnlyIf | None, str]] = {}
    """Templates for an item's summary, such as ``"{key} = {value}"``. The first whose condition holds is used, and the
    key None is the fallback. Without templates, Wireshark shows the item's label and its strings."""
    counted_as: ClassVar[str] = ""
    """The noun, such as "key", that Wireshark uses to count these items in the heading of their list or section."""

    # --- managed by this package ---

    is_wire_layer: ClassVar[bool] = True
    """Marks a WirePacket, for the modules that can't import this one."""
    _is_item: ClassVar[bool] = False
    """Whether packets of this layer belong in a list, such as a digest. ItemsField sets it."""
    _is_unread: ClassVar[bool] = False
    """Whether this is a layer for bytes that could not be dissected."""
    _writer: ClassVar[Callable[..., bytes] | None] = None
    """The function that ``item_bytes`` calls to build an item, which is faster than going field by field. For our
    own item layers, it is in lists/generated.py, and ``use_generated`` installs it."""
    unusable: ClassVar[str] = ""
    """An error message if generated.py is out of date. It would misread packets, so creating one raises instead."""

    # --- per packet: slots.py says what a copy, a draw and a pickle do with each ---

    as_read: computed_fields.AsRead | None
    """The computed values that computing them again might not reproduce.

    It is None if the packet was made by hand, and empty if it was dissected but nothing had to be saved. So
    ``as_read is None`` asks where the packet came from, and ``not as_read`` whether everything can be computed.
    """
    captured_headers: frame_updates.CapturedHeaders | None
    """On the header of a message that was dissected from a frame, what its first edit unsets or drops."""
    guards: tuple[AnyGuard, ...]
    """The checks that run before each build, so that no edit is lost."""
    home_list: frame_updates.WatchedList | None
    """On a dissected item or block, the list that it reports its edits to."""
    is_pristine: bool
    """True if ``shortcuts.blank`` created this item, and only its fields and parent may have changed since."""
    read_context: dissecting.ReadContext
    """Where the packet's bytes come from. It is only used during dissection."""
    trouble: BreakOff | None
    """The first error that dissection ran into."""
    _partial_size: int | None = None
    """On a copy of a header, what ``partial_size`` returned for the original. Few packets need it, so it isn't a slot
    that each one would have to initialize."""

    def __init_subclass__(cls, **options: Any) -> None:
        super().__init_subclass__(**options)
        # Never inherit a writer: it would leave out any fields that the subclass adds.
        cls._writer = None

    def __init__(self, _pkt: bytes = b"", **arguments: Any) -> None:
        if self.unusable:
            raise RuntimeError(self.unusable)
        # Scapy's __init__ dissects _pkt, so these have to exist before it runs. Scapy's __setattr__ is slow.
        for slot, value in slots.INITIAL_VALUES:
            _set(self, slot, value)

        # Scapy stores keyword arguments without calling setfieldval, but they need the same guards.
        if _pkt:
            edits = _pop_field_values(type(self), arguments)
            super().__init__(_pkt, **arguments)
            for name, value in edits.items():
                self.setfieldval(name, value)
        else:
            super().__init__(_pkt, **arguments)
            if arguments:
                _set(self, "guards", guards_after_setting(self, arguments))

    def protocol_version(self) -> Any:
        """Return the protocol version of the message that this layer is part of; 0 without a header."""
        return value_around(self, VERSION) or 0

    # --- getting and setting values ---

    def __getattr__(self, attr: str) -> Any:
        """Return a field's value, or initialize a slot that ``blank`` skipped."""
        # This is the common case, and Scapy's lookup is slow.
        value = self.fields.get(attr)
        if value is not None:
            return value
        # Python only calls __getattr__ for a slot if that slot has never been assigned. See items/shortcuts.py.
        if attr in self.__all_slots__:
            return shortcuts.initialize_slot(self, attr)
        value = super().__getattr__(attr)
        if value is None and attr in removed_numbers(type(self)):
            return 0
        if type(value) is Unset and any(field.name == attr for field in versioned_fields(type(self))):
            # The version that was dissected had no such list. The default is shared, so the user can't append to that.
            value = self.fields[attr] = Unset()
        return value

    def __setattr__(self, attr: str, val: object) -> None:
        """Set a field or an attribute. A new payload is an edit too, and ``add_payload`` and ``/`` end up here."""
        if attr not in self.__all_slots__:
            super().__setattr__(attr, val)
            return
        is_edit = attr == "payload" and frame_updates.is_edit_of_payload(self.payload, val)
        _set(self, attr, val)  # as Scapy would. Dissection sets many slots, so save the extra call.
        _set(self, "is_pristine", False)
        if is_edit:
            frame_updates.report_edit(self)

    def getfieldval(self, attr: str) -> Any:
        """Return the value of the field ``attr``. Lengths, counts and blocks are computed again after an edit."""
        # Only a dissected packet shows its computed values. On others they are None until set, as usual in Scapy.
        if attr not in self.fields and self.as_read is not None:
            field = self.fieldtype.get(attr)
            if field is not None and measured_by(inner(field)):
                return computed_fields.computed_value(self, field)
            if field is not None and self.is_pristine:
                return field.default  # Scapy's lookup would give the item its own copy of all the defaults

        value = super().getfieldval(attr)
        if value is None:
            # None means "automatic", so it must not mask a value that the payload implies, such as the message type.
            return self.overloaded_fields.get(attr)
        return value

    def getfield_and_val(self, attr: str) -> tuple[AnyField, Any]:
        """Return a field and its value. Scapy's version bypasses ``getfieldval``, and would miss computed values."""
        if attr in self.fieldtype:
            return self.fieldtype[attr], self.getfieldval(attr)
        return super().getfield_and_val(attr)

    def setfieldval(self, attr: str, val: Any) -> None:
        """Set a field, and add the guards that keep the new value from being silently ignored."""
        if val is None and self.trouble and blocks_field(self, attr):
            # None asks for computed blocks, as del does. Storing it would hide undissected bytes in the saved blocks.
            self.delfieldval(attr)
            return
        old_value = self.fields.get(attr)
        super().setfieldval(attr, val)
        if attr in self.fieldtype:
            frame_updates.report_edit(self)
            self.guards = guards_after_setting(self, [attr])
            if self.guards and self.fields[attr] is not old_value:
                self.guards = guards_after_replacing(self, attr)

    def delfieldval(self, attr: str) -> None:
        """Reset the field ``attr`` to its default. A length, a count or blocks are then computed again."""
        blocks = blocks_field(self, attr)
        if blocks:
            blocks.reset(self)
        else:
            computed_fields.forget_entry(self, attr)
        super().delfieldval(attr)
        if attr in self.fieldtype:
            frame_updates.report_edit(self)

        # The default list is shared, so appending to it would change other packets. Give this packet its own.
        if isinstance(self.default_fields.get(attr), Unset):
            self.fields[attr] = Unset()
            self.guards = guards_after_replacing(self, attr)

    def __eq__(self, other: object) -> bool:
        """Compare layers and values, including computed ones, so that a packet equals its dissected counterpart."""
        if type(other) is not type(self):
            return False
        for field in self.fields_desc:
            is_equal = computed_fields.effective_value(self, field) == computed_fields.effective_value(other, field)
            if not is_equal:
                return False
        return bool(self.payload == other.payload)

    __hash__ = None  # type: ignore[assignment]  # packets are mutable, and unhashable in Scapy too

    # --- dissecting ---

    def pre_dissect(self, s: bytes) -> bytes:
        """Convert the input to bytes, so that a bytearray or a memoryview can be dissected too."""
        return bytes(s)

    def do_dissect(self, s: bytes) -> bytes:
        """Read the fields, and return the bytes after them. An error adds a payload that says what is wrong."""
        rest = dissecting.dissect_layer(self, s)
        if self.packetfields:
            frame_updates.watch_lists(self)
        return rest

    def read_fields(self, s: bytes) -> bytes:
        """Read the fields, and return the bytes after them. Fields that cannot be read because of an error are ABSENT.

        After an error in a list, the list ends with a Malformed packet of the other bytes. Other errors raise BreakOff.
        """
        return dissecting.read_fields(self, s)

    def note(self, trouble: BreakOff) -> None:
        """Store the error for which a node refuses the packet, unless there is an earlier one."""
        dissecting.note_error(self, trouble)

    def _wrap_unread(self, error: BreakOff, data: bytes) -> UnreadBytes:
        """Return a Malformed or NotDissected packet for the ``data`` that ``error`` kept us from reading."""
        # The error outlives dissection, and its traceback would keep everything that was read in memory.
        error.__traceback__ = None
        layer = NotDissected if error.code in MAY_BE_VALID else Malformed
        return layer(code=error.code, reason=str(error), load=data)

    # --- building ---

    def self_build(self) -> bytes:
        """Build this layer from its current values. Raises UnbuildableError, which names the offending field."""
        return building.build_layer(self)

    def do_build_ps(self) -> tuple[bytes, building.Diagram]:
        return building.build_diagram(self)

    def item_bytes(self) -> bytes:
        """Return the same bytes as ``build``, but faster, for a packet that is an item of a digest or delta."""
        writer = type(self)._writer
        # The generated writer computes every length itself, and knows nothing about payloads or transforms.
        if writer and not self.as_read and self.payload is NO_PAYLOAD and not self.post_transforms:
            try:
                return writer(self, **self.fields)
            except ENCODING_ERRORS:
                pass  # a value is missing, random or invalid, and the slow path will handle or explain it
        return self.build()

    def _ends_message(self) -> bool:
        """Return whether this element of a list has all the remaining bytes of the message, so nothing may follow."""
        return False

    # --- copying and pickling ---

    def copy(self) -> Self:
        """Return a deep copy that builds to the same bytes."""
        if shortcuts.can_copy(self):  # Scapy copies a whole message just to compute its UDP checksum
            return shortcuts.twin(self, self.fields.copy())
        copy: Self = super().copy()
        cloning.complete_copy(self, copy)
        return copy

    def __copy__(self) -> Self:
        # By default, copy.copy would use __reduce__, and the two packets would share their fields and their payload.
        return self.copy()

    def __iter__(self) -> Iterator[Packet]:
        """Return the draws of this packet, one for each combination of its values."""
        values = shortcuts.only_draw(self)
        if values is None:
            return super().__iter__()
        return iter([cloning.draw(self, None, values)])

    def clone_with(self, payload: Packet | None = None, **kargs: Any) -> WirePacket:
        """Return a draw with the values ``kargs``, in which the items of lists have been drawn too."""
        return cloning.draw(self, payload, kargs)

    def _shallow_clone(self, payload: Packet | None, /, **values: Any) -> WirePacket:
        """Return Scapy's clone, plus our own slots. It shares its lists and ``as_read`` with this packet."""
        if payload is None and shortcuts.is_plain_item(self):
            return shortcuts.twin(self, values)
        clone: WirePacket = super().clone_with(payload, **values)
        for slot in slots.DRAWN:
            _set(clone, slot, getattr(self, slot))
        if self.guards:
            _set(clone, "guards", guards_for_draw(self))
        cloning.keep_partial_size(self, clone)
        return clone

    def __reduce__(self) -> tuple[object, ...]:
        return type(self), (), pickled_state.get_state(self)

    def __setstate__(self, state: dict[str, Any]) -> None:  # type: ignore[override]
        pickled_state.set_state(self, state)

    # --- displaying ---

    def mysummary(self) -> Any:
        """Return the summary of an item or a block, and the layers that Scapy should summarize along with it.

        Without that list, the summary of ``NodeOp() / KeyValueOp()`` would only describe the last item.
        """
        if None not in self.item_summaries:
            return ""
        return displaying.item_summary(self), displaying.layers_below(self)

    def __repr__(self) -> str:
        shown = displaying.with_broken_blocks_shown(self)
        return super(WirePacket, shown).__repr__()

    def _show_or_dump(self, *args: Any, **options: Any) -> str | None:
        return super(WirePacket, displaying.for_show(self))._show_or_dump(*args, **options)

    def sprintf(self, fmt: str, relax: int = 1) -> str:
        """Return ``fmt`` with the values of fields filled in. See Scapy's ``Packet.sprintf`` for the format."""
        has_raw_values = "r," in fmt
        shown = displaying.for_sprintf(self) if has_raw_values else self
        return super(WirePacket, shown).sprintf(fmt, relax)

    def show2(self, dump: bool = False, indent: int = 3, lvl: str = "", label_lvl: str = "") -> str | None:
        """Build the packet, dissect it again and print the result. With ``dump``, return the text instead."""
        # Scapy's version dissects the layer in isolation, where a body or an item can't see its protocol version.
        rebuilt = type(self)(bytes(self), _underlayer=wire_underlayer(self), _parent=self.parent)
        return rebuilt.show(dump, indent, lvl, label_lvl)

    def _command(self, json: bool = False) -> list[tuple[str, object]]:
        """Add wrong lengths and unusual blocks to ``command()``, so that evaluating it gives the same bytes."""
        shown = displaying.for_json(self) if json else displaying.for_command(self)
        arguments: list[tuple[str, object]] = super(WirePacket, shown)._command(json)
        if json:
            return arguments
        unsent = displaying.unsent_fields(self)
        arguments = [(name, value) for name, value in arguments if name not in unsent]
        return [*arguments, *displaying.unusual_arguments(self)]


def _pop_field_values(layer: type[WirePacket], arguments: dict[str, Any]) -> dict[str, Any]:
    """Remove the values of fields from ``arguments``, and return them in the order in which they should be set."""
    fields = [field for field in layer.fields_desc if field.name in arguments]
    # Blocks come last, or items that were passed along with them would count as a later, conflicting edit.
    fields.sort(key=lambda field: holds_blocks(inner(field)))
    return {field.name: arguments.pop(field.name) for field in fields}


# --- bytes that could not be dissected ---


class LoadField(StrField):
    """A field of raw bytes that abbreviates long values, because the rest of a message can fill many screens."""

    def i2repr(self, pkt: Packet | None, x: bytes) -> str:
        if not isinstance(x, bytes) or len(x) <= 1000:
            return repr(x)
        return f"{x[:100]!r} and {len(x) - 100:,} more bytes"


class UnreadBytes(WirePacket):
    """The base class of the layers for bytes that were not read (``load``), and the reason for that.

    As the last element of a list, such a packet normally has exactly the rest of that list, so the list can still be
    edited and re-encoded. If it has more or less than that, it is a *gap*. For example, the items in a block that can't
    be decompressed are a gap without any bytes. A list with a gap can only be sent the way it was read.
    """

    fields_desc = [NoteField("code", ""), NoteField("reason", ""), LoadField("load", b"")]
    _is_unread = True

    is_gap = False
    """Whether this packet has more or less than the rest of its list."""

    def mysummary(self) -> tuple[str, list[type[Packet]]]:  # type: ignore[override]  # Scapy also accepts a pair
        """Return a summary, and the layers whose summaries Scapy prints before it."""
        size = f" ({len(self.load)} bytes)" if isinstance(self.load, bytes) and self.load else ""
        return f"{self.name} {self.code}{size}", displaying.layers_below(self)

    def as_empty_gap(self) -> Self:
        """Return a gap without any bytes, for another list that is incomplete for the same reason."""
        gap = type(self)(code=self.code, reason=self.reason, load=b"")
        gap.is_gap = True
        return gap

    def copy(self) -> Self:
        """Return a deep copy, which is a gap if this packet is."""
        copy = super().copy()
        copy.is_gap = self.is_gap
        return copy

    def _shallow_clone(self, payload: Packet | None, /, **values: Any) -> WirePacket:
        clone = super()._shallow_clone(payload, **values)
        clone.is_gap = self.is_gap
        return clone


class Malformed(UnreadBytes):
    """The rest of an invalid message, starting at the error that makes a node drop it.

    Some invalid messages, such as those with bad UTF-8, don't have this layer, so use ``findings`` to check a message.
    """

    name = "Malformed"


class NotDissected(UnreadBytes):
    """The rest of a message that may well be valid, but is too large to dissect or is only partly in the packet."""

    name = "NotDissected"

    def _ends_message(self) -> bool:
        # When we stop reading a valid list, we can't find its end, so the gap also gets the fields after it.
        return self.is_gap
