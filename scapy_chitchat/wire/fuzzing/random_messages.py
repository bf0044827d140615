# SPDX-License-Identifier: GPL-2.0-or-later
"""Makes Scapy's ``fuzz()`` produce useful chitchat messages.

On its own, ``fuzz()`` leaves an empty list empty and every length correct. We hook into it at two points:

1. ``fuzz(pkt)`` installs random defaults in a copy of the packet. FuzzableDefaults adds a RandItems for each list.
2. Each time that packet is drawn, ``fuzzed_clone`` occasionally makes a length, a count or the blocks wrong.

Completely random items would never get past a node's parser, so RandItems starts from plausible ones, and only then
makes one item odd in some of the lists. A node only accepts keys for nodes that it has seen in a digest, so most
items are about the same few made-up nodes. A typical delta is::

    [NodeOp(node_id="fuzz-2", ip="127.66.0.3", port=9), KeyValueOp(key="x7", version=2), KeyValueOp(key="", version=5)]

Pickled packets refer to Unset and RandItems in this module, so don't rename or move them.
"""

import random
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import cache
from typing import Any

from scapy.error import log_runtime
from scapy.fields import PacketListField
from scapy.packet import Packet, fuzz
from scapy.volatile import RandChoice, VolatileValue

from scapy_chitchat.wire.conditions import BareField, inner, is_on_wire, may_be_on_wire, versioned_fields
from scapy_chitchat.wire.edits.frame_updates import LIST_MUTATORS
from scapy_chitchat.wire.edits.guards import ConditionGuard, check_blocks_guards, guards_for_draw, guards_for_set_blocks
from scapy_chitchat.wire.errors import ENCODING_ERRORS
from scapy_chitchat.wire.field_contract import blocks_field, holds_items
from scapy_chitchat.wire.fields import ODD_ONE_IN, AddressField, MostlyGood, TagField, measured_by, one_in
from scapy_chitchat.wire.fuzzing.draws import draw_items, outcome
from scapy_chitchat.wire.items.key_versions import is_key
from scapy_chitchat.wire.items.nesting import adopt_all, contains_instance, wire_underlayer
from scapy_chitchat.wire.items.shortcuts import is_plain_item
from scapy_chitchat.wire.protocol import MAX_U64
lazy from scapy_chitchat.wire.packet.wire_packet import WirePacket

_NODES = 8
"""The number of made-up nodes. With more, a delta is less likely to be about a node that an earlier digest named."""

_ODD_LIST_CHANCE = 0.4
"""The chance that one item of a list is fuzzed field by field. The higher it is, the more messages a node drops."""

_EDGE_VALUES = (2**16, 2**32, 2**63 - 1, 2**63, MAX_U64 - 1, MAX_U64)
_DISCARD_PORT = 9
_IDENTITY_FIELDS = ("node_id", "generation_id", "ip", "port")


# --- step 1: fuzz(pkt) ---


class Unset(list[Any]):
    """The empty list in a field that the user has not set. ``fuzz()`` replaces it, but keeps an explicit ``[]``."""

    def copy(self) -> Unset:
        return Unset(self)


class FuzzableDefaults(dict[str, Any]):
    """The ``default_fields`` of a copied packet, which notice when ``fuzz()`` is working on that copy.

    Scapy has no hook for ``fuzz()``, and never asks a list field for a random value. All it does to a packet is::

        copy = pkt.copy()
        copy.default_fields.update(random_values)

    So ``WirePacket.copy`` installs this class, and we take a call to ``update`` to mean that the packet is being
    fuzzed. tests/test_scapy_internals.py checks that Scapy still works this way.
    """

    def __init__(self, pkt: WirePacket) -> None:
        super().__init__(pkt.default_fields)
        self._pkt = pkt

    def update(self, *args: Any, **values: Any) -> None:
        new_defaults = dict(*args, **values)
        super().update(new_defaults)
        # fuzz() passes random values, or none at all if the layer only has lists.
        if not new_defaults or contains_instance(new_defaults.values(), VolatileValue):
            self._randomize_versioned_fields()
            self._randomize_lists()
            if is_key(self._pkt):  # Scapy skips a field whose default is None
                self["version"] = self._pkt.fieldtype["version"].randval()
            if is_dissected_body(self._pkt):
                _warn_unless_random(self._pkt)

    def _randomize_versioned_fields(self) -> None:
        # Scapy skips fields whose condition is false right now, but the header may be added or drawn later.
        for field in versioned_fields(type(self._pkt)):
            if not measured_by(field):
                self[field.name] = field.randval()

    def _randomize_lists(self) -> None:
        for field in map(inner, self._pkt.fields_desc):
            if isinstance(field, PacketListField) and isinstance(field.default, Unset):
                self[field.name] = field.randval()
                # Every packet starts out with its own empty list, which would hide the random default.
                items = self._pkt.fields.get(field.name)
                if isinstance(items, Unset) and not items:
                    del self._pkt.fields[field.name]
                elif isinstance(items, list) and field is not self._pkt.fieldtype[field.name]:
                    # Scapy doesn't look inside a list that has a condition.
                    items[:] = [fuzz(item) if isinstance(item, Packet) else item for item in items]


def is_dissected_body(pkt: WirePacket) -> bool:
    """Return whether ``pkt`` is the body of a message that was dissected, or a copy of one."""
    return pkt.as_read is not None and not pkt._is_item and (bool(pkt.packetfields) or bool(wire_underlayer(pkt)))


def _warn_unless_random(body: WirePacket) -> None:
    """Warn if ``fuzz()`` has found nothing to vary in a message, since every draw would be the captured one."""
    header = wire_underlayer(body)
    if is_fuzzed(body) or _has_random_field(body) or (header is not None and _has_random_field(header)):
        return
    all_lists = [field.name for field in map(inner, body.fields_desc) if holds_items(field)]
    lists = [name for name in all_lists if getattr(body, name) is not None]  # those that this version has
    log_runtime.warning(
        "fuzz() skips fields that are set, so it left nothing random in this dissected chitchat message. "
        "First delete the fields that should vary, as in: del packet[Chitchat].%s",
        lists[-1] if lists else "version",
    )


def _has_random_field(layer: Packet) -> bool:
    """Return whether a layer, or an item in one of its lists, sends a random value."""
    values = layer.fields if layer.explicit else layer.default_fields | layer.fields
    if contains_instance(values.values(), VolatileValue):
        return True
    items = [*value for value in values.values() if isinstance(value, list)]
    if contains_instance(items, VolatileValue):
        return True
    return any(_has_random_field(item) for item in items if isinstance(item, Packet))


# --- step 2: each draw ---


def is_fuzzed(pkt: Packet) -> bool:
    """Return whether this layer has random defaults, as ``fuzz()`` leaves them."""
    return not pkt.explicit and contains_instance(pkt.default_fields.values(), VolatileValue)


def fuzzed_clone(pkt: WirePacket, values: dict[str, Any], make_clone: Callable[..., WirePacket]) -> WirePacket:
    """Return a draw of a fuzzed layer, in which some lengths, counts or blocks may be wrong.

    ``values`` is what Scapy has drawn for the fields, and ``make_clone`` creates a packet from such values.
    """
    check_blocks_guards(pkt)

    garbage_blocks: dict[str, Any] = {}
    for field in _structural_fields(type(pkt)):
        value = values.get(field.name)
        if field.holds_packets and isinstance(value, list):
            values[field.name] = draw_items(value)
        elif isinstance(field, TagField) and value == field.default and field.name not in pkt.fields:
            del values[field.name]  # the generated writer doesn't take a tag
        if one_in(ODD_ONE_IN) and _may_be_wrong(pkt, field, values):
            if blocks_field(pkt, field.name):
                garbage_blocks[field.name] = field.randval()
            else:
                values[field.name] = outcome(_random_value(field))

    random_fields = values.keys() - pkt.fields.keys()
    if "digest" in random_fields and "delta" in random_fields:
        digest_field: Any = pkt.fieldtype["digest"]
        _introduce_nodes(values["digest"], values["delta"], digest_field.cls)

    clone = make_clone(**values)
    _restore_defaults(pkt, clone)
    if is_plain_item(pkt):
        return clone  # it has neither lists nor conditions
    adopt_all(clone)
    for name, blocks in garbage_blocks.items():
        _append_blocks(clone, inner(pkt.fieldtype[name]), blocks)

    condition_guards = [guard for guard in guards_for_draw(pkt) if isinstance(guard, ConditionGuard)]
    clone.guards = (*condition_guards, *guards_for_set_blocks(clone))
    return clone


@cache
def _structural_fields(layer: type[Packet]) -> list[BareField]:
    """Return a layer's lists, its tag and its computed fields."""
    fields = map(inner, layer.fields_desc)
    return [field for field in fields if field.holds_packets or isinstance(field, TagField) or measured_by(field)]


@cache
def _random_value(field: BareField) -> Any:
    return field.randval()  # this is slow, because Scapy creates a random value of every size each time


def _may_be_wrong(pkt: Packet, field: BareField, values: dict[str, Any]) -> bool:
    """Return whether a field may get a wrong value. Only computed fields that the user hasn't set can."""
    basis = measured_by(field)
    if not basis or field.name in values:
        return False
    if basis in pkt.fields and not pkt.fieldtype[basis].holds_packets:
        return False  # a node would read a different string or address from the one that the user has set
    return may_be_on_wire(pkt.fieldtype[field.name], pkt)


def drop_unsent_values(template: Packet, drawn: Packet) -> None:
    """Remove the random values that a body can't send in the protocol version that has now been drawn.

    Scapy draws the body before the header, so the body had to prepare for every version.
    """
    for field in versioned_fields(type(drawn)):
        is_random = field.name in drawn.fields and field.name not in template.fields
        if is_random and not is_on_wire(drawn.fieldtype[field.name], drawn):
            del drawn.fields[field.name]


def _restore_defaults(pkt: Packet, clone: Packet) -> None:
    """Remove the random defaults from a draw. Otherwise, editing the draw would turn it into a fuzzed layer again."""
    for name, default in pkt.default_fields.items():
        if isinstance(default, VolatileValue):
            clone.default_fields[name] = pkt.fieldtype[name].default


def _append_blocks(clone: Packet, field: BareField, blocks: list[Packet]) -> None:
    """Put ``blocks`` in place of the block that ends a stream, so that the items are still sent before them."""
    with suppress(*ENCODING_ERRORS):  # an invalid item is reported when the packet is built
        item_blocks = field.i2m(clone, None)[:-1]
        clone.fields[field.name] = [*item_blocks, *blocks]


def _introduce_nodes(digest: list[Packet], delta: Sequence[Packet], entry_layer: type[Packet]) -> None:
    """Add most of the nodes in a random delta to a random digest, so that the receiver will accept their keys."""
    if not digest:
        return  # RandItems leaves some lists empty on purpose
    known = [_identity_of(entry) for entry in digest]
    for operation in delta:
        identity = _identity_of(operation)
        is_about_a_node = None not in identity.values()
        if is_about_a_node and identity not in known and not one_in(4):
            digest.append(_plausible_item(entry_layer, **identity))


def _identity_of(item: Packet) -> dict[str, Any]:
    return {name: item.fields.get(name) for name in _IDENTITY_FIELDS}


# --- random lists ---


class RandItems(VolatileValue[list[Packet]]):
    """A random list of items of these ``layers``. If there is a ``section`` layer, it starts each node's items."""

    def __init__(self, layers: Sequence[type[Packet]], section: type[Packet] | None = None) -> None:
        self.layers = layers
        self.section = section

    def __iter__(self) -> Iterator[Packet]:
        return iter(())  # fuzzing a packet again iterates over its lists, to fuzz their items

    def __getattr__(self, attr: str) -> Any:
        if attr in LIST_MUTATORS:  # Scapy would draw one list, edit that, and throw it away
            raise AttributeError(
                f"cannot {attr}: fuzz() generates a new list for each message. Assign your own list, fill it before "
                "calling fuzz(), or edit a single message: next(iter(packet))"
            )
        return super().__getattr__(attr)

    def _command_args(self) -> str:
        layers = ", ".join(layer.__name__ for layer in self.layers)
        if self.section:
            return f"[{layers}], {self.section.__name__}"
        return f"[{layers}]"

    def _fix(self) -> list[Packet]:
        """Return one outcome. This is how Scapy draws a random value."""
        node_count = random.choice((1, 1, 2, 2, 3, 5, _NODES))
        node_layer = self.section or self.layers[0]
        is_about_a_node = any(isinstance(field, AddressField) for field in node_layer.fields_desc)
        items = []
        for node in sorted(random.sample(range(_NODES), node_count)):
            identity = _made_up_identity(node) if is_about_a_node else {}
            items.append(_plausible_item(node_layer, **identity))
            if self.section:
                items += self._section_changes()

        if random.random() < _ODD_LIST_CHANCE:
            index = random.randrange(len(items))
            items[index] = _odd_item_like(items[index])
        return [] if one_in(20) else items

    def _section_changes(self) -> Iterator[Packet]:
        """Yield the operations that follow the start of a section. Their versions nearly always increase."""
        layers = [layer for layer in self.layers if layer is not self.section]
        weights = [4] + [1] * (len(layers) - 1)  # the first layer is KeyValueOp
        version = random.choice((0, _random_number()))
        count = random.choice((0, 1, 2, 3, 8))
        for layer in random.choices(layers, weights, k=count):
            version = min(version + random.randint(1, 3), MAX_U64)
            sent = _random_number() if one_in(32) else version
            yield _plausible_item(layer, version=sent, max_version=sent)


def _made_up_identity(node: int) -> dict[str, Any]:
    """Return the address of a made-up node, and usually its fixed name and generation too.

    The receiver will send gossip to that address, so it is always the discard port on loopback.
    """
    identity: dict[str, Any] = {}
    if not one_in(3):
        identity["node_id"] = f"fuzz-{node}"
        identity["generation_id"] = 1
    identity["ip"] = "::1" if node % 4 == 0 else f"127.66.0.{node + 1}"
    identity["port"] = _DISCARD_PORT
    return identity


def _plausible_item(layer: type[Packet], **values: Any) -> Packet:
    """Return an item with any of these values that fit it. Its other fields get random values that a node accepts."""
    values = {field.name: values[field.name] for field in layer.fields_desc if field.name in values}
    for field in map(inner, layer.fields_desc):
        if field.name not in values and not measured_by(field) and not isinstance(field, TagField):
            values[field.name] = _plausible_value(field)
    item = layer(**values)
    item.guards = ()  # the user didn't set these values, so nothing is lost if a protocol version leaves some out
    return item


def _plausible_value(field: BareField) -> Any:
    generator = _random_value(field)
    if isinstance(generator, MostlyGood):
        return outcome(generator.good)
    return _random_number() % 256 ** int(field.sz)  # only Scapy's integer fields have no MostlyGood


def _odd_item_like(item: Packet) -> Packet:
    """Return a fuzzed item of the same layer. It keeps the address, so that the receiver only gossips to loopback."""
    fuzzed = fuzz(type(item)())
    # An address that was set would never get a wrong IP version, so make it a random default with only one outcome.
    for name in item.fields.keys() & {"ip", "port"}:
        fuzzed.default_fields[name] = RandChoice(item.fields[name])
    return next(iter(fuzzed))


def _random_number() -> int:
    """Return a 64-bit number, which is usually zero or small."""
    roll = random.getrandbits(4)
    if roll < 8:
        return 0
    if roll < 14:
        return random.randint(1, 20)
    return random.choice(_EDGE_VALUES) if roll == 14 else random.getrandbits(64)
