# SPDX-License-Identifier: GPL-2.0-or-later
"""``mutations``, which breaks each field of a message in turn.

The values to try follow from each field's class. strategies/swept_keys.py adds those that follow from the user's keys.
"""

import warnings
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from operator import attrgetter, methodcaller
from typing import Any

from scapy.layers.inet import IP, UDP
from scapy.packet import Packet
from scapy.utils import EDecimal

from scapy_chitchat.capture.generated_cases import ENDS, SWEEP_EPOCH
from scapy_chitchat.capture.mutation_labels import Change, assignment
from scapy_chitchat.fuzz.strategies.real_keys import MAX_KEYS
from scapy_chitchat.fuzz.strategies.swept_keys import (
    KEY_NAMES,
    TEXTS,
    first_of_each_pattern,
    for_fresh_node,
    key_changes,
)
from scapy_chitchat.net.addresses import ADDRESS_SIZES
from scapy_chitchat.net.packets import Endpoints
from scapy_chitchat.records.codec import DecodeError, decode, encode
from scapy_chitchat.records.sections import delta_of, keys_of
from scapy_chitchat.replay.safety.gate import is_from_network, is_unsafe_case
from scapy_chitchat.util.units import MILLISECOND
from scapy_chitchat.wire.conditions import BareField, inner, is_on_wire
from scapy_chitchat.wire.edits.frame_lengths import is_layer
from scapy_chitchat.wire.edits.frame_updates import computable_fields
from scapy_chitchat.wire.errors import UnbuildableError
from scapy_chitchat.wire.fields import AddressField, BytesField, IPVersionField, KnownByteField, StringField
from scapy_chitchat.wire.layers import Chitchat, KeyValueOp
from scapy_chitchat.wire.protocol import MAX_DATAGRAM

_INVALID_TEXTS = (b"\xff", b"\xc3", b"\xed\xa0\x80")
"""A byte that UTF-8 never has, half of a character, and a surrogate."""

_ADDRESSES = ("127.0.0.1", "127.255.255.254", "::1")

_MAX_IP_LENGTH = 65535
_IPV6_HEADER = 40
"""Unlike IPv4's length field, IPv6's doesn't count the header."""


def mutations(packet: Packet) -> Iterator[Packet]:
    """Yield copies of a packet in which one field of the message has been changed, always in the same order.

    Each field gets boundary values and invalid ones. Lengths, counts and compressed blocks follow the change, unless
    they are the field that is being changed. In a list, this applies to the first two items and the last one of each
    kind. Mutations that are too large for a datagram, or that would name another machine, are left out.

    Every kind of key is also left out, deleted, and given wrong values and names that are derived from the real ones.
    Keys that only differ in their numbers and IDs, such as ``shard:0`` and ``shard:15``, are of the same kind, and only
    the first is changed. You get a UserWarning if there are more than 64 kinds. If a fresh node would ignore the keys,
    as it does in most captured gossip, these changes are made in a SynAck that starts from version 0.

    Each copy's ``comment`` says what was changed, as in ``delta[2].value = '0' (key 'slots') mutation=260``. Save the
    copies with ``wrpcapng``, which keeps comments. Unless the packet comes from the network, they get the fuzzer's
    source address. Pass them to Scapy's ``send`` or ``sr`` as a list, because those skip a generator's first packet.

    Raises TypeError if ``packet`` is not a packet, and ValueError if it has no valid message or names another machine.
    """
    if not isinstance(packet, Packet):
        raise TypeError(f"mutations takes one Scapy packet, not an object of type {type(packet).__name__}")
    if Chitchat not in packet:
        raise ValueError("the packet has no Chitchat layer: put Chitchat() in front of the message's body")
    message = packet[Chitchat]
    original = _checked_bytes(next(iter(message)))  # a draw has no random values
    keys = first_of_each_pattern(decode(original))
    if len(keys) > MAX_KEYS:
        advice = "sweep the others in a separate message"
        warnings.warn(f"only the first {MAX_KEYS} of {len(keys):,} kinds of keys are mutated: {advice}", stacklevel=2)
    return _packets(_headers_below(message), original, keys[:MAX_KEYS])


def _checked_bytes(message: Chitchat) -> bytes:
    """Return the bytes of the message to mutate. Raises ValueError if it isn't suitable."""
    data = message.build_alone()
    if len(data) > MAX_DATAGRAM:
        raise ValueError("the message is too large to fit in a datagram: leave out some of its members or keys")
    try:
        decode(data)
    except DecodeError as error:
        raise ValueError(f"the message is already invalid ({error}): start from a valid one") from None
    if Chitchat(data).payload.trouble:
        raise ValueError("the message is too large to dissect: leave out some of its members or keys")
    if is_unsafe_case(data):
        raise ValueError(
            "the message names another machine, which a node would contact: "
            "move it to loopback first, with scapy-chitchat replay -w FILE --to-loopback CAPTURE"
        )
    return data


def _packets(headers: Packet, original: bytes, keys: list[int]) -> Iterator[Packet]:
    """``keys``: the indexes in the delta of the keys that get derived values."""
    seen = {original}
    max_size = _room_above(headers)
    for change, data, message in _all_changes(original, keys):
        if data in seen or len(data) > max_size:
            continue
        if is_unsafe_case(data):  # a wrong length can make a node read other bytes as an address
            continue
        number = len(seen)
        seen.add(data)
        packet = headers.copy()
        packet.time = EDecimal(SWEEP_EPOCH // MILLISECOND + number - 1) / 1000
        packet.comment = change.label(number).encode()  # later, Scapy would search the body for a field of that name
        packet.add_payload(message)
        yield packet


def _headers_below(message: Packet) -> Packet:
    """Return a copy of the layers below a message, whose lengths and checksums are left to be computed."""
    below = message.underlayer
    layers = list(next(iter(below.firstlayer())).iterpayloads()) if below is not None else []
    ips = [layer for layer in layers if is_layer(type(layer), "IP", "IPv6")]
    udps = [layer for layer in layers if is_layer(type(layer), "UDP")]
    if not ips or not udps:
        return IP(src=ENDS.source, dst=ENDS.destination) / UDP(sport=ENDS.source_port, dport=ENDS.destination_port)
    ip, udp = ips[-1], udps[-1]  # in a tunnel, the innermost

    # The fuzzer's source address makes even a wrong magic number count as a message in a file. But a packet from the
    # network has to keep its own, or a replay would no longer check it for production's hosts.
    if not is_from_network(Endpoints(ip.src, udp.sport, ip.dst, udp.dport)):
        ip.src = ENDS.source if is_layer(type(ip), "IP") else "::1"
        udp.sport = ENDS.source_port
    udp.remove_payload()
    headers = layers[0]
    for layer in headers.iterpayloads():
        layer.wirelen = None
        for name in computable_fields(type(layer)):
            layer.setfieldval(name, None)
    return headers


def _room_above(headers: Packet) -> int:
    """Return the size of the largest message that fits into these layers. A tunnel's outer headers take up room."""
    layers = list(headers.copy().iterpayloads())
    for layer in layers:
        if is_layer(type(layer), "Ether"):  # or building it would send ARP requests
            layer.src = layer.dst = "00:00:00:00:00:00"
    outer_ip = next(layer for layer in layers if is_layer(type(layer), "IP", "IPv6"))
    uncounted = _IPV6_HEADER if is_layer(type(outer_ip), "IPv6") else 0
    return min(MAX_DATAGRAM, _MAX_IP_LENGTH + uncounted - len(bytes(outer_ip)))


# --- the changes ---

type _Mutation = tuple[Change, bytes, Chitchat]
"""A change, and the bytes and the layers of a new message that has it."""


def _all_changes(original: bytes, keys: list[int]) -> Iterator[_Mutation]:
    header = Chitchat(original)
    for find_layer in (methodcaller("firstlayer"), attrgetter("payload")):
        for field in _fields_of(find_layer(header)):
            yield from _field_changes(header, find_layer, field)
            if field.holds_packets:
                yield from _list_changes(header, field.name)
    message = decode(original)
    if not keys_of(delta_of(message)):
        return
    storable = for_fresh_node(message)
    is_rebuilt = storable is not message
    if is_rebuilt:
        for change, data, changed in _list_changes(Chitchat(encode(storable)), "delta", only=KeyValueOp):
            yield change._replace(is_rebuilt=True), data, changed
    for change, data in key_changes(storable, keys):
        yield change._replace(is_rebuilt=is_rebuilt), data, Chitchat(data)


def _list_changes(original: Chitchat, name: str, only: type[Packet] = Packet) -> Iterator[_Mutation]:
    """Yield the changes to the fields of a list's items or blocks, or ``only`` to those of one kind."""
    elements = original.payload.getfieldval(name)
    for index in _sample(elements):
        if isinstance(elements[index], only):
            for field in _fields_of(elements[index]):
                yield from _field_changes(original, partial(_element, name, index), field, f"{name}[{index}].")


def _element(name: str, index: int, message: Packet) -> Any:
    return message.payload.getfieldval(name)[index]


def _field_changes(
    original: Chitchat, find_layer: Callable[[Packet], Packet], field: BareField, prefix: str = ""
) -> Iterator[_Mutation]:
    """Yield the changes to one field. ``find_layer`` takes a message, and returns the layer that has the field."""
    layer = find_layer(original)
    key = layer.key if isinstance(layer, KeyValueOp) else None
    for value in _values_for(field, layer):
        message = Chitchat(original.original)  # dissecting the bytes is faster than copying
        with suppress(UnbuildableError):  # such as for a version that doesn't have one of the values
            find_layer(message).setfieldval(field.name, value)
            yield Change(assignment(prefix + field.name, value), key), message.build_alone(), message


def _fields_of(layer: Packet) -> list[BareField]:
    """Return the fields that a layer has on the wire."""
    return [inner(field) for field in layer.fields_desc if is_on_wire(field, layer)]


def _sample(items: Sequence[Packet]) -> list[int]:
    """Return the indexes of the first two items and the last one of each kind."""
    by_kind = defaultdict(list)
    for index, item in enumerate(items):
        by_kind[type(item)].append(index)
    return sorted({index for indexes in by_kind.values() for index in (*indexes[:2], indexes[-1])})


def _values_for(field: BareField, layer: Packet) -> Sequence[Any]:
    """Return the values to try in one of a layer's fields. They may include the one that it has."""
    value = layer.getfieldval(field.name)
    if field.islist:
        return [[]]
    match field:
        case StringField():
            return (*(KEY_NAMES if field.name == "key" else TEXTS), *_INVALID_TEXTS)
        case AddressField():
            return _ADDRESSES
        case BytesField():
            return b"", value[:-1], value + b"\0"
        case KnownByteField():
            return *field.i2s, max(field.i2s) + 1, 255
        case IPVersionField():
            return *ADDRESS_SIZES, 0, 255
    limit: int = 256**field.sz
    numbers = {0, 1, 2**32, limit // 2, limit - 1, value - 1, value + 1}
    return sorted(number for number in numbers if 0 <= number < limit)
