# SPDX-License-Identifier: GPL-2.0-or-later
"""Decides which request a response belongs to, for Scapy's ``sr()`` and ``sr1()``.

Gossip has no transaction ids, so we can only compare ports, message types and protocol versions.

Some cases depend on the other requests of the same ``sr()``. A request that a node would drop only gets a response that
no valid request is waiting for. It does get that one, because a node may well respond to a request that we consider
invalid, and the user needs to see that. And on loopback, ``sr()`` also receives its own requests, which must not count
as responses.

Scapy doesn't check which port a response comes from. Unless ``conf.checkIPsrc`` is off, these rules do:

    A response comes from                                 What we do
    ----------------------------------------------------  ------------------------------------------------------
    1. the port that we sent to                           Pair it.
    2. another port, which the same sr() also sent to     Leave it for that request.
    3. another port, after we overheard a request to it   Don't pair it. Another program is using our port, and
       from our address and port, which wasn't ours       its peer would make a dead node look alive.
    4. a port to which our request was redirected         Pair it with that request, and warn.
    5. any other port of another host, on a raw socket    Pair it, and warn. We can't see that host's port mappings.
    6. any other port                                     Don't pair it. It is a late response to an earlier call.

We know of a redirection if a copy of our request, with the same IP ID, went to the other port, and there is exactly one
port on that host that we sent it to without overhearing it there. Anything more lenient would make a hung node look
alive. A UDP socket never needs rule 4 or 5, because a response only reaches it once the mapping has been undone.

Rule 4 wins over rule 3 if the other request is from before our first send, since that may be the script's own, sent
through the same socket.
"""

import inspect
import socket
import time
from collections import defaultdict, deque
from collections.abc import Iterator
from contextlib import suppress
from functools import cache
from itertools import chain, pairwise
from math import inf
from typing import NamedTuple

from scapy.config import conf
from scapy.error import log_runtime
from scapy.packet import Packet, Raw
from scapy.plist import QueryAnswer
from scapy.volatile import VolatileValue

from scapy_chitchat.net.packets import UDP_HEADER_SIZE
from scapy_chitchat.net.targets import is_here
from scapy_chitchat.wire.encoding.headers import ANSWERED_BY, VERSION_AT, looks_like_message, stated_type, version_of
from scapy_chitchat.wire.errors import MAY_BE_VALID, UnbuildableError
from scapy_chitchat.wire.fuzzing.draws import has_random_values
from scapy_chitchat.wire.packet.wire_packet import WirePacket
from scapy_chitchat.wire.protocol import MAGIC, MessageType, ProtocolVersion
lazy from scapy_chitchat import DecodeError, decode

_Endpoint = tuple[object, object]
_Flow = tuple[_Endpoint | None, _Endpoint | None]
"""A source and a destination, each with an IP address and a port."""

_TYPES = {int(kind): kind for kind in MessageType}
_VERSIONS = {int(version): version for version in ProtocolVersion}
_ANY_PORT: _Endpoint = "any host", "any port"


class Header(NamedTuple):
    """The type and protocol version of a message. None stands for an unknown or random value, and matches any."""

    type: MessageType | None
    version: ProtocolVersion | None

    @property
    def is_known(self) -> bool:
        return None not in self

    def may_answer(self, request: Header) -> bool:
        """Return whether a message with this header can be the response to one with the header ``request``."""
        versions = {self.version, request.version} - {None}
        if len(versions) > 1:
            return False
        request_types = list(ANSWERED_BY) if request.type is None else [request.type]
        expected: list[MessageType] = []
        for request_type in request_types:
            expected += ANSWERED_BY.get(request_type, ())
        if self.type is None:
            return bool(expected)
        return self.type in expected


class _Memory:
    """What one ``sr()`` has learned. It must not outlive the call, since the next may use the ports differently."""

    def __init__(self) -> None:
        self.created_at = time.time()
        self.overheard: defaultdict[_Flow, deque[tuple[float, Packet]]] = defaultdict(lambda: deque(maxlen=4))
        """Each flow's latest requests, with their times. Comparing them with ours is slow, so we defer it."""
        self.foreign_flows: set[_Flow] = set()
        """The flows with a request that wasn't ours, from after our first send."""
        self.earlier_flows: set[_Flow] = set()
        """The flows with a request that wasn't ours, from before our first send."""
        self.copies: dict[_Flow, Packet] = {}
        """For each flow, a request from after our first send that looks like one of ours."""
        self.mappings: dict[_Flow, _Endpoint | None] = {}
        """The destination that is redirected into each flow, or None if the flow's copy doesn't prove a mapping."""
        self.warned_ports: set[tuple[int, int]] = set()
        self.valid: set[int] = set()
        """The ``id`` of each request that we have found to be valid. Scapy keeps them alive until it returns."""
        self.invalid: set[int] = set()


class KeepsRequests:
    """A base class for sockets that can tell us what they have sent, which saves us from building it again."""

    sent_in_sr: dict[int, bytes]
    """While ``sr`` runs, the bytes of each request so far, by the ``id`` of its UDP payload."""


class Exchange(NamedTuple):
    """What a running ``sr()`` knows while it looks for the request that a received packet belongs to."""

    received: Packet
    unanswered: list[Packet]
    answered: list[QueryAnswer]
    memory: _Memory
    receiver: object
    """The Scapy socket that ``received`` came from."""

    def requests(self) -> Iterator[Packet]:
        """Yield the Chitchat layer of everything that has been sent so far."""
        return map(_message_in, chain(self.unanswered, (pair.query for pair in self.answered)))


def is_response(response: Packet, request: Packet) -> bool:
    """Return whether the Chitchat layer ``response`` may answer ``request``, the UDP payload of a sent packet."""
    if id(request) in vars(response).get("_passed_over", ()):
        return False
    ports = mismatched_ports(response, request)
    if ports and _belongs_elsewhere(response, request):
        return False
    response_header = _header_of(response)
    request_header = _header_of(request)
    if not response_header.may_answer(request_header):
        return False
    if response_header.is_known and _must_give_way(request, response):
        return False
    if _is_own_request(response, request):
        return False
    if ports:
        _warn_about(ports, response)
    return True


def overhear(message: Packet) -> None:
    """Remember the Chitchat layer ``message`` if it's a request that a running ``sr()`` has just received."""
    exchange = _running_exchange(message)
    if exchange and _header_of(message).type in ANSWERED_BY:
        flow = _source(message), _destination(message)
        exchange.memory.overheard[flow].append((float(exchange.received.time), message))


# --- ports ---


def mismatched_ports(response: Packet, request: Packet) -> tuple[int, int] | None:
    """Return the port that ``request`` went to and the one that ``response`` came from, unless rule 1 applies."""
    asked = getattr(request.underlayer, "dport", None)
    answering = getattr(response.underlayer, "sport", None)
    if not isinstance(asked, int) or not isinstance(answering, int):  # a port can be random, or a list
        return None
    return (asked, answering) if conf.checkIPsrc and asked != answering else None


def _belongs_elsewhere(response: Packet, request: Packet) -> bool:
    """Return whether rule 2, 3 or 6 applies. Outside ``sr()``, we can't tell, so we assume that one does."""
    exchange = _running_exchange(response)
    if exchange is None:
        return True
    memo = vars(response)  # Scapy asks again for every unanswered request
    if "_mapped_from" not in memo:
        host, _ = _destination(request) or (None, None)
        memo["_mapped_from"] = _mapped_from(response, host, exchange)
    asked = memo["_mapped_from"]
    return asked is None or (asked != _ANY_PORT and asked != _destination(request))


def _mapped_from(response: Packet, host: object, exchange: Exchange) -> _Endpoint | None:
    """Return the destination whose requests may take ``response`` from another port, or _ANY_PORT, or None."""
    if _has_own_request(response, host, exchange) or _is_foreign(response, exchange):
        return None
    memory = exchange.memory
    flow = _destination(response), _source(response)
    if flow in memory.copies and flow not in memory.mappings:
        ours = _requests_from_same_port(response, exchange)
        memory.mappings[flow] = _redirected_from(memory.copies[flow], ours, memory)
    if asked := memory.mappings.get(flow):
        return asked
    if flow in memory.earlier_flows or not _may_hide_mapping(response, exchange):
        return None
    return _ANY_PORT


def _may_hide_mapping(response: Packet, exchange: Exchange) -> bool:
    """Return whether a raw socket got ``response`` across a network, where it may not see what we send."""
    receiver = getattr(exchange.receiver, "ins", None)
    if isinstance(receiver, socket.socket) and receiver.type == socket.SOCK_DGRAM:
        return False
    return _is_elsewhere(_source(response)) or _is_elsewhere(_destination(response))


def _is_elsewhere(endpoint: _Endpoint | None) -> bool:
    host, port = endpoint or (None, None)
    return isinstance(host, str) and isinstance(port, int) and not is_here((host, port))


def _has_own_request(response: Packet, host: object, exchange: Exchange) -> bool:
    """Return whether we have also sent a request to the port on ``host`` that ``response`` came from."""
    node = host, getattr(response.underlayer, "sport", None)
    return any(_destination(sent) == node for sent in _requests_from_same_port(response, exchange))


def _is_foreign(response: Packet, exchange: Exchange) -> bool:
    """Classify the overheard requests that ``response`` may answer, and return whether one is another program's."""
    flow = _destination(response), _source(response)
    memory = exchange.memory
    while flow not in memory.foreign_flows and memory.overheard[flow]:
        seen_at, overheard = memory.overheard[flow].pop()
        is_earlier = _is_before_first_send(seen_at, exchange)
        ours = _requests_from_same_port(response, exchange)
        # Behind a port mapping, we may overhear our own request on its way to the other port.
        if not any(_is_copy(overheard, sent) for sent in ours):
            flows = memory.earlier_flows if is_earlier else memory.foreign_flows
            flows.add(flow)
        elif not is_earlier:
            memory.copies[flow] = overheard
    return flow in memory.foreign_flows


def _is_before_first_send(seen_at: float, exchange: Exchange) -> bool:
    # sent_time isn't enough, because Scapy overwrites it each time that it sends the same packet object.
    if seen_at >= exchange.memory.created_at:
        return False
    return all(seen_at < (sent.firstlayer().sent_time or inf) for sent in exchange.requests())


def _redirected_from(copy: Packet, ours: Iterator[Packet], memory: _Memory) -> _Endpoint | None:
    """Return where we sent the original of ``copy``, or None if the copy doesn't prove a mapping."""
    host, _ = _destination(copy) or (None, None)
    to_host = (sent for sent in ours if _may_go_to(sent, host))
    originals = [sent for sent in to_host if _ip_id(sent) == _ip_id(copy) and _is_copy(copy, sent)]
    if not originals:
        return None
    if all(map(_is_random, originals)):  # any message can pass for a copy of a request that has random values
        return None
    ports = [getattr(sent.underlayer, "dport", None) for sent in originals]
    if not all(isinstance(port, int) for port in ports):
        return None
    unheard = {port for port in ports if not memory.overheard[_source(copy), (host, port)]}
    return (host, unheard.pop()) if len(unheard) == 1 else None  # of several, we can't tell which is the mapped one


def _may_go_to(request: Packet, host: object) -> bool:
    address, _ = _destination(request) or (None, None)
    return not isinstance(address, str) or address == host  # it can also be random, or a range


def _ip_id(message: Packet) -> int | None:
    """Return the IPv4 ID or IPv6 flow label, which a port mapping preserves, and another program rarely shares."""
    ip = _ip_layer(message)
    if ip is None:
        return None
    value = getattr(ip, "fl" if "fl" in ip.fieldtype else "id", None)
    return value if isinstance(value, int) else None


def _requests_from_same_port(response: Packet, exchange: Exchange) -> Iterator[Packet]:
    our_port = getattr(response.underlayer, "dport", None)
    return (sent for sent in exchange.requests() if getattr(sent.underlayer, "sport", 0) == our_port)


def _warn_about(ports: tuple[int, int], response: Packet) -> None:
    exchange = _running_exchange(response)
    if exchange and ports not in exchange.memory.warned_ports:
        exchange.memory.warned_ports.add(ports)
        log_runtime.warning(
            "A chitchat request to port %d was answered from port %d. Unless there is a port mapping, that response "
            "was meant for another request, so send from another source port.",
            *ports,
        )


# --- headers ---


def _header_of(message: Packet) -> Header:
    """Return the header of a Chitchat layer or of Raw bytes, without drawing any random value."""
    if _is_header_layer(message):
        return _header_from_fields(message)
    if isinstance(message, Raw):
        load = message.getfieldval("load")
        if isinstance(load, bytes):
            return _header_from_bytes(load)
    return Header(None, None)


def _header_from_fields(message: Packet) -> Header:
    message_type = _known_value(message.getfieldval("type"), _TYPES)
    version = _known_value(message.getfieldval("version"), _VERSIONS)
    magic = message.getfieldval("magic")
    if isinstance(magic, int) and magic != MAGIC:
        version = None  # it isn't a message of any protocol version
    return Header(message_type, version)


def _known_value[Enum: (MessageType, ProtocolVersion)](value: object, known: dict[int, Enum]) -> Enum | None:
    """Return the enum member that a header field is sent as, or None if its value is unknown or random."""
    if value is None:
        value = 0  # the type of a header without a body layer is built that way
    return known.get(value) if isinstance(value, int) else None


def _header_from_bytes(data: bytes) -> Header:
    message_type = _TYPES.get(stated_type(data))
    has_version = looks_like_message(data, at_home=True) and len(data) > VERSION_AT
    version = _VERSIONS.get(version_of(data)) if has_version else None
    return Header(message_type, version)


def _is_header_layer(layer: Packet) -> bool:
    return isinstance(layer, WirePacket) and "magic" in layer.fieldtype


def _message_in(packet: Packet) -> Packet:
    """Return the Chitchat layer of a packet. If it doesn't have one, return its UDP payload or its last layer."""
    layers = list(packet.iterpayloads())
    payloads = (upper for lower, upper in pairwise(layers) if "dport" in lower.fieldtype)
    return next(filter(_is_header_layer, layers), None) or [layers[-1], *payloads][-1]


# --- the other requests ---


def _running_exchange(response: Packet) -> Exchange | None:
    """Return the state of the ``sr()`` that is pairing ``response``, or None if ``answers()`` was called directly.

    Scapy offers a response to one request at a time, oldest first, and takes the first that accepts. It has no way to
    rank requests, and doesn't pass the other ones to ``answers()``, so we have to get them from its stack frame.
    """
    frame = inspect.currentframe()
    while frame and frame.f_code.co_name not in ("_process_packet", "sndrcv"):
        frame = frame.f_back
    if frame is None:
        return None
    with suppress(KeyError, AttributeError):
        if frame.f_code.co_name == "sndrcv" and hasattr(frame.f_globals["SndRcvHandler"], "_process_packet"):
            return None  # sr() isn't pairing right now, but sending, or running one of the user's callbacks
        handler, received = frame.f_locals["self"], frame.f_locals["r"]
        if not any(layer is response for layer in received.iterpayloads()):
            return None
        if not hasattr(handler, "_chitchat_memory"):
            handler._chitchat_memory = _Memory()
        if "hlst" in frame.f_code.co_varnames:
            unanswered = frame.f_locals.get("hlst", [])  # Scapy only looks these up after calling hashret()
            return Exchange(received, unanswered, handler.ans, handler._chitchat_memory, handler.rcv_pks)
    if frame.f_globals.get("__name__") == "scapy.sendrecv":
        _warn_of_hidden_state()
    return None


@cache  # so that it only warns once
def _warn_of_hidden_state() -> None:
    log_runtime.warning("With this version of Scapy, sr() may pair chitchat responses incorrectly: use 2.8.")


def _must_give_way(request: Packet, response: Packet) -> bool:
    """Return whether a node would drop ``request``, whereas a valid request is waiting for ``response``."""
    exchange = _running_exchange(response)
    if exchange is None or len(exchange.unanswered) < 2 or _is_valid(request, exchange):
        return False
    # Scapy asks again for every invalid request. Searching each time would make sr() fall behind and miss responses.
    memo = vars(response)
    if "_passed_over" not in memo:
        is_awaited = any(map(exchange.received.answers, _valid_candidates(response, exchange)))
        memo["_passed_over"] = exchange.memory.invalid if is_awaited else ()
    return id(request) in memo["_passed_over"]


def _valid_candidates(response: Packet, exchange: Exchange) -> Iterator[Packet]:
    """Yield the unanswered requests that are valid, and whose type and version fit ``response``."""
    header = _header_of(response)
    for sent in reversed(exchange.unanswered):  # Scapy has already tried the oldest ones
        request = _message_in(sent)
        if _is_valid(request, exchange) and header.may_answer(_header_of(request)):
            yield sent


def _is_valid(request: Packet, exchange: Exchange) -> bool:
    """Return whether a node would accept a request. Each one is only judged once, since that means decoding it."""
    memory = exchange.memory
    if id(request) not in memory.valid and id(request) not in memory.invalid:
        is_valid = _header_of(request).is_known and not _has_invalid_body(request, exchange)
        (memory.valid if is_valid else memory.invalid).add(id(request))
    return id(request) in memory.valid


def _has_invalid_body(request: Packet, exchange: Exchange) -> bool:
    # This runs while sr()'s timeout does. Dissecting large requests into layers is slow enough to lose responses.
    sent = exchange.receiver.sent_in_sr.get(id(request)) if isinstance(exchange.receiver, KeepsRequests) else None
    if sent is None and _is_random(request):
        return False  # building it again would draw other values than the ones that were sent
    try:
        decode(request.do_build() if sent is None else sent)
    except DecodeError as error:
        return error.code not in MAY_BE_VALID
    except UnbuildableError:
        return True  # it wasn't even sent
    return False


# --- requests that come back ---


def _is_own_request(received: Packet, request: Packet) -> bool:
    """Return whether ``received`` is ``request`` itself, or another request that the same ``sr()`` has sent.

    On loopback, Scapy also receives what it sends. If the two ports are equal, its own checks don't notice that.
    """
    if _destination(received) != _destination(request):
        return False
    if "_is_own_request" in vars(received):
        return True
    exchange = _running_exchange(received)
    if exchange is None:
        return _is_copy(received, request)
    if not any(_is_copy(received, sent) for sent in exchange.requests()):
        return False
    vars(received)["_is_own_request"] = True  # Scapy is about to ask again for every other unanswered request
    return True


def _source(message: Packet) -> _Endpoint | None:
    return _endpoint(message, "src", "sport")


def _destination(message: Packet) -> _Endpoint | None:
    return _endpoint(message, "dst", "dport")


def _endpoint(message: Packet, address_field: str, port_field: str) -> _Endpoint | None:
    """Return an IP address and a UDP port from the layers below a message, or None if there aren't any."""
    udp = message.underlayer
    if udp is None:
        return None
    return getattr(_ip_layer(udp), address_field, None), getattr(udp, port_field, None)


def _ip_layer(layer: Packet) -> Packet | None:
    ip = layer.underlayer
    while ip is not None and "dst" not in ip.fieldtype:  # skip UDP and IPv6 extension headers
        ip = ip.underlayer
    return ip


def _is_copy(received: Packet, request: Packet) -> bool:
    """Return whether ``received`` has the bytes of ``request``, or may be what a random ``request`` was sent as."""
    received_type = _header_of(received).type
    sent_type = _header_of(request).type
    if sent_type is not None and sent_type != received_type:
        return False
    if _is_random(request):
        if request.underlayer is None:
            return False  # it hasn't been sent anywhere
        request = _with_header_values(request, received)
    if _is_random(request):
        return True  # we can't know what was drawn, and it's worse to mistake a request for a response
    try:
        sent, seen = request.do_build(), received.do_build()  # unlike bytes(), this leaves out a frame's padding
    except UnbuildableError:
        return False
    # We may only have the first IP fragment, but its UDP header still has the full length.
    has_same_length = len(seen) == len(sent) or getattr(received.underlayer, "len", None) == UDP_HEADER_SIZE + len(sent)
    return has_same_length and sent.startswith(seen)


def _is_random(message: Packet) -> bool:
    """Return whether any layer of a message has a random value, either in a field or in an item of a list."""
    if has_random_values([message]):
        return True
    return any(any(map(has_random_values, layer.fields.values())) for layer in message.iterpayloads())


def _with_header_values(request: Packet, received: Packet) -> Packet:
    """Return a copy of ``request`` whose random header fields have the values that they have in ``received``."""
    drawn: Packet = request.copy()
    for name in request.fieldtype.keys() & received.fieldtype.keys():
        if isinstance(request.getfieldval(name), VolatileValue):
            drawn.setfieldval(name, received.getfieldval(name))
            drawn.default_fields[name] = request.fieldtype[name].default  # fuzz() puts random values there
    return drawn
