# SPDX-License-Identifier: GPL-2.0-or-later
"""The base classes of the layers in layers.py, which adapt Scapy's methods to a header, a body and certain items."""

from collections.abc import Iterator, Mapping
from typing import Any, ClassVar

from scapy.config import conf
from scapy.packet import Packet
from scapy.volatile import VolatileValue
lazy from scapy.layers.inet import UDP

from scapy_chitchat.net.addresses import join_address, split_address
from scapy_chitchat.util.text import counted, printable
from scapy_chitchat.wire.conditions import ABSENT
from scapy_chitchat.wire.edits.frame_updates import remember_headers
from scapy_chitchat.wire.edits.partial_errors import missing_body_error
from scapy_chitchat.wire.encoding.headers import HEADER_SIZE, looks_like_message
from scapy_chitchat.wire.errors import FIRST_FRAGMENT, INCOMPLETE, TOO_LARGE, BreakOff
from scapy_chitchat.wire.field_contract import holds_items
from scapy_chitchat.wire.fuzzing.templates import expanded
from scapy_chitchat.wire.items.key_versions import numbered_alone
from scapy_chitchat.wire.items.nesting import contains_instance
from scapy_chitchat.wire.lists.elements import unread_in
from scapy_chitchat.wire.messages.pairing import is_response, overhear
from scapy_chitchat.wire.messages.partial_frames import (
    check_nothing_is_lost,
    note_unread_parts,
    warn_of_first_fragment,
    with_updated_checksum,
)
from scapy_chitchat.wire.packet.displaying import for_haslayer, named_values
from scapy_chitchat.wire.packet.wire_packet import UnreadBytes, WirePacket
from scapy_chitchat.wire.protocol import MessageType, first_version


class HeaderLayer(WirePacket):
    """The behavior of a message's header, which chooses the body and represents the whole message in its frame."""

    _bodies: ClassVar[Mapping[MessageType, type[Packet]]]
    """The body layer for each message type."""

    def read_fields(self, s: bytes) -> bytes:
        """Read the header, and return the bytes after it. A type that doesn't exist in that version is an error."""
        rest = super().read_fields(s)
        if self.trouble:
            return rest
        min_version = first_version(MessageType(self.type))
        if self.version < min_version:
            self.note(BreakOff("bad-type", len(rest) + 1, f"type {self.type} needs version {min_version}"))
        return rest

    def guess_payload_class(self, payload: bytes) -> type[Packet]:
        """Return the layer of the body. After an invalid header, that is a layer bound by the user, or Raw."""
        if not self.trouble:
            return super().guess_payload_class(payload)
        for values, layer in self.payload_guess:
            is_ours = layer in self._bodies.values()
            if not is_ours and all(self.getfieldval(name) == value for name, value in values.items()):
                return layer
        return conf.raw_layer

    def dissect(self, s: bytes) -> None:
        """Dissect the message, and remember which of its frame's lengths and checksums an edit would make stale."""
        super().dissect(s)
        remember_headers(self)
        if isinstance(self.payload, BodyLayer):
            note_unread_parts(self.payload, s, self.underlayer)

    def do_dissect_payload(self, s: bytes) -> None:
        """Dissect the body, which may be empty. If there is no layer for it, it becomes a Malformed layer."""
        if self.payload:
            return  # the header is truncated, and already has a payload that says so
        if self.trouble and self.guess_payload_class(s) is conf.raw_layer:
            self.add_payload(self._wrap_unread(self.trouble, s))
        elif s:
            super().do_dissect_payload(s)
        else:
            body = self.guess_payload_class(s)(_underlayer=self, _internal=1)
            self.add_payload(body)
            if isinstance(body, WirePacket):
                body.dissect(s)
        if "type" in self.overloaded_fields:
            # Demote the type that was read to a default. A new body then brings its own type, and Raw keeps this one.
            self.default_fields = {**self.default_fields, "type": self.fields.pop("type")}

    def _command(self, json: bool = False) -> list[tuple[str, object]]:
        pairs = super()._command(json)
        is_type_shown = "type" in self.fields or "type" in self.overloaded_fields
        if json or is_type_shown or self.type is None:
            return pairs
        return [*pairs, ("type", repr(self.type))]  # it is only in default_fields, which Scapy leaves out

    def __setattr__(self, attr: str, val: object) -> None:
        """Set an attribute. For ``payload``, also link the new body to this header, as ``header / body`` does."""
        super().__setattr__(attr, val)
        if attr == "payload" and isinstance(val, Packet):
            val.add_underlayer(self)
            self.overloaded_fields = val.overload_fields.get(type(self), {})

    def setfieldval(self, attr: str, val: Any) -> None:
        """Set a field of the header or the body. Raises UnbuildableError for a list if the body wasn't dissected."""
        # Scapy ignores an assignment to a field that no layer has.
        if isinstance(self.payload, UnreadBytes):
            body_fields = (field for body in self._bodies.values() for field in body.fields_desc)
            if any(field.name == attr and field.islist for field in body_fields):
                raise missing_body_error(attr, self.payload)
        super().setfieldval(attr, val)

    def do_build(self) -> bytes:
        """Build the message for its frame. Raises UnbuildableError if that would lose a part that wasn't read."""
        data = self.build_alone()
        check_nothing_is_lost(self.payload, len(data))
        return data

    def build(self) -> bytes:
        # Scapy only calls this for a packet's first layer, so the message isn't being built inside a frame.
        return self.build_done(self.build_alone() + self.build_padding())

    def build_done(self, p: bytes) -> bytes:
        # Scapy passes the finished frame through each of its layers.
        return super().build_done(with_updated_checksum(p, self.payload))

    def build_alone(self) -> bytes:
        """Return the bytes of the message by itself, without the padding of its frame."""
        return super().do_build()

    def hashret(self) -> bytes:
        # sr() calls this for each message that it receives, whereas UDP rejects requests before they reach answers().
        overhear(self)
        return super().hashret()

    def answers(self, other: Packet) -> bool:
        """Return whether this message could be the response to ``other``.

        The protocol has no transaction IDs, so more than one message can match. The type has to be a valid response to
        the request's type, and the protocol versions have to be the same. An unknown or random type or version matches
        anything, so that you still see the response to an invalid request. A message never answers itself.
        """
        return is_response(self, other)

    def mysummary(self) -> tuple[str, list[type[Packet]]]:  # type: ignore[override]  # Scapy also accepts a pair
        """Return a summary, such as "Chitchat V1 Syn digest=5", and the layers whose summaries Scapy prints first."""
        version = named_values(self, "version")
        words = ["Chitchat"]
        if self.version is not ABSENT:
            words.append(version if version.startswith("V") else f"version={version}")
        is_type_of_body = (self.type, type(self.payload)) in list(self._bodies.items())  # a list of types has no hash
        if isinstance(self.type, VolatileValue):
            words.append("type=random")
        elif self.type not in (None, ABSENT) and not is_type_of_body:
            words.append(f"type={named_values(self, 'type')}")
        if isinstance(self.payload, BodyLayer):
            words.append(self.payload.carries())
        return " ".join(words), [UDP]


def layer_for(cls: type[Packet], _pkt: bytes = b"", *args: Any, **options: Any) -> type[Packet]:
    """Return the layer for the bytes ``_pkt``: Chitchat, or for another UDP payload what Scapy would choose."""
    below = options.get("_underlayer")
    header = bytes(_pkt[:HEADER_SIZE])
    if below is None or not _pkt or looks_like_message(header, at_home=False):
        return cls
    other = _other_bound_layer(cls, below) or below.default_payload_class(_pkt)
    if other is conf.raw_layer:
        return cls if looks_like_message(header, at_home=True) else conf.raw_layer
    if not isinstance(other, type):  # Scapy also accepts a function that dissects the bytes
        return type(other(_pkt, *args, **options))
    if "dispatch_hook" in vars(other):  # Scapy won't call a second hook
        return other.dispatch_hook(_pkt, *args, **options)  # type: ignore[attr-defined, no-any-return]
    return other


def _other_bound_layer(layer: type[Packet], below: Packet) -> Any:
    """Return the first layer other than ``layer`` that is bound to the values of the packet ``below``, or None."""
    for alias in below.aliastypes:
        for values, other in alias.payload_guess:
            if other is not layer and all(value == getattr(below, name, None) for name, value in values.items()):
                return other
    return None


class BodyLayer(WirePacket):
    """The behavior of a message's body."""

    _counted_items: ClassVar[tuple[type[Packet], ...]]
    """The layers that a summary counts: digest entries, sections and keys."""

    @property
    def show_summary(self) -> bool:  # type: ignore[override]
        """Return False if the summary of the header already describes this body."""
        return not isinstance(self.underlayer, HeaderLayer)

    def __getattr__(self, attr: str) -> Any:
        is_list = attr not in self.__all_slots__ and holds_items(self.fieldtype.get(attr))
        if is_list and self.trouble and self.trouble.code == FIRST_FRAGMENT:
            warn_of_first_fragment()  # our own code calls getfieldval, which doesn't warn
        return super().__getattr__(attr)

    def __iter__(self) -> Iterator[Packet]:
        """Yield a draw for each combination of values, including the values in items, which Scapy doesn't look at."""
        for body in expanded(self):
            yield from Packet.__iter__(body)

    def mysummary(self) -> str:
        return "" if isinstance(self.underlayer, HeaderLayer) else f"{self.carries()} (no Chitchat() header)"

    def summary(self, intern: int = 0) -> str:
        """Return a one-line summary, even if the body has no header. As in Scapy, ``intern`` has no effect."""
        return super().summary(intern) or f"Chitchat {self.carries()}"

    def haslayer(self, cls: type[Packet] | str, _subclass: bool | None = None) -> int:
        """Return whether this body, an item in one of its lists or its payload is a layer of the class ``cls``."""
        return Packet.haslayer(for_haslayer(self), cls, _subclass)

    def carries(self) -> str:
        """Return the message type and a summary of the contents, such as ``Syn cluster=prod digest=5``."""
        entry_layer, section_layer, key_layer = self._counted_items
        words = [type(self).__name__.removeprefix("Chitchat")]
        if "cluster_id" in self.fieldtype and self.cluster_id is not ABSENT:
            is_random = isinstance(self.cluster_id, VolatileValue)
            cluster_id = "random" if is_random else printable(self.cluster_id)
            words.append(f"cluster={cluster_id}")
        if "digest" in self.fieldtype:
            digest = self.getfieldval("digest")
            words.append(f"digest={self._qualified(_count(digest, entry_layer), digest, entry_layer)}")
        if "delta" in self.fieldtype:
            delta = self.getfieldval("delta")
            nodes = _count(delta, section_layer, "node")
            keys = _count(delta, key_layer, "key")
            words.append(f"delta={self._qualified(f'{nodes}/{keys}', delta, key_layer)}")
        if self.trouble:
            words.append(f"({_summarize_error(self.trouble)})")
        return " ".join(words)

    def _qualified(self, counts: str, items: object, layer: type[Packet]) -> str:
        """Return the ``counts`` for a list, or say that it is incomplete. ``layer`` is its main kind of item."""
        if items is ABSENT and self.trouble:
            return "incomplete"
        if not isinstance(items, list) or not unread_in(items):
            return counts
        return f"at least {counts}" if contains_instance(items, layer) else "incomplete"


def _summarize_error(error: BreakOff) -> str:
    if error.code == TOO_LARGE:
        return "not dissected further"
    if error.code in INCOMPLETE:
        return error.reason
    return error.place()


def _count(items: object, layer: type[Packet], noun: str = "") -> str:
    """Return how many of the items are of this layer, as "3", or with a noun as "3 keys"."""
    if isinstance(items, VolatileValue):
        return f"random {noun}s" if noun else "random"
    packets = [item for item in items if isinstance(item, Packet)] if isinstance(items, list) else []
    number = sum(item.layers().count(layer) if item.payload else type(item) is layer for item in packets)
    return counted(number, noun) if noun else str(number)


class AboutNode(WirePacket):
    """The base class of the items with a CHITCHAT_ID. It adds ``gossip_advertise_addr``, which records have too."""

    def __init__(self, _pkt: bytes = b"", *, gossip_advertise_addr: str | None = None, **arguments: Any) -> None:
        super().__init__(_pkt, **arguments)
        if gossip_advertise_addr is not None:
            self.gossip_advertise_addr = gossip_advertise_addr

    @property
    def gossip_advertise_addr(self) -> str | None:
        """``ip`` and ``port`` as one string, such as 10.0.0.1:7280 or [::1]:7280, or None if either is missing."""
        ip, port = self.getfieldval("ip"), self.getfieldval("port")  # unlike self.ip, these ignore the protocol version
        return None if ip is ABSENT or port is ABSENT or self.ip is None else join_address(str(ip), int(port))

    @gossip_advertise_addr.setter
    def gossip_advertise_addr(self, address: str) -> None:
        if isinstance(address, VolatileValue):
            raise ValueError("gossip_advertise_addr cannot be random; set ip and port to random values instead")
        ip, port = split_address(address)
        if port is None:
            raise ValueError(f"gossip_advertise_addr: {address!r} is not IP:PORT")
        self.ip, self.port = ip, port


class VersionedKey(WirePacket):
    """The behavior of a key whose version may be unset. items/key_versions.py explains how it's filled in."""

    def self_build(self) -> bytes:
        return WirePacket.self_build(numbered_alone(self))

    def do_build_ps(self) -> Any:
        return WirePacket.do_build_ps(numbered_alone(self))

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Packet) and WirePacket.__eq__(numbered_alone(self), numbered_alone(other))
