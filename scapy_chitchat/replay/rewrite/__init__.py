# SPDX-License-Identifier: GPL-2.0-or-later
"""Changes captured messages so that another node accepts them.

``Rewriting`` below says what to change, and rewriter.py does it, with generations.py for ``--new-generation``. gaps.py
fills the gaps in deltas, missing_versions.py counts what was in them, and kept_headers.py copies fields from captured
packets. The two classes are defined here because stored pickles name this module.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from hashlib import blake2s
from ipaddress import IPv4Address, ip_address
from itertools import count

from scapy_chitchat.capture import Datagram
from scapy_chitchat.net.addresses import address_bytes, address_text, join_address, split_address
from scapy_chitchat.net.packets import Endpoints
from scapy_chitchat.net.udp import Address


class LoopbackAddresses:
    """Maps IP addresses to distinct addresses in 127.0.0.0/8, but outside 127.0.0.0/16, where local services listen.

    Each address is derived from the original, so a host gets the same one in every replay, unless it's already taken.
    Loopback addresses stay as they are. IPv6 addresses become IPv4 ones, because IPv6 has only one loopback address.
    """

    def __init__(self, taken: Iterable[str] = ()) -> None:
        """``taken``: IP addresses that must not be assigned, such as the receiver's. Any port is ignored."""
        self._taken = {split_address(address)[0] for address in taken}
        """The addresses that can't be handed out: those in ``taken``, and those in ``_used``."""
        self._replacements: dict[str, str] = {}
        self._used: set[str] = set()
        """The replacements so far. A captured loopback address stays as it is unless it is one of them."""

    def instead_of(self, address: str) -> str:
        """Return the loopback address that replaces an address. Both have a port, which stays the same."""
        ip, port = split_address(address)
        if ip not in self._replacements:
            may_stay = ip_address(ip).is_loopback and ip not in self._used
            self._assign(ip, ip if may_stay else self._free_address(ip))
        return join_address(self._replacements[ip], port or 0)

    def _instead_of_name(self, name: str) -> str:
        """Return the loopback address that replaces a host name. Each gets its own, or different keys could merge."""
        if name == "localhost":
            return name
        if name not in self._replacements:
            self._assign(name, self._free_address(name))
        return self._replacements[name]

    def _assign(self, old: str, new: str) -> None:
        self._replacements[old] = new
        self._taken.add(new)
        self._used.add(new)

    def _free_address(self, host: str) -> str:
        return next(address for address in _candidates(host) if address not in self._taken)


def _candidates(host: str) -> Iterator[str]:
    """Yield the loopback addresses that a host may get, best first."""
    with suppress(ValueError):  # it's an IPv6 address or a name
        # Neighbors stay neighbors. With hashed addresses, a full V1 digest would no longer compress enough to fit.
        first, second, third, fourth = IPv4Address(host).packed
        yield f"127.{1 + (5 * (first - 10) + second) % 254}.{third}.{fourth}"
    for attempt in count():
        hashed = blake2s(f"{attempt} {host}".encode(errors="replace")).digest()
        yield f"127.{1 + hashed[0] % 254}.{hashed[1]}.{hashed[2]}"


@dataclass(frozen=True)
class Rewriting:
    """The changes to make to messages before they are replayed. This example renames a node and changes its address:

        from scapy_chitchat.replay import Rewriting

        rewriting = Rewriting(nodes={"node-0": "old-0"}, addresses={"10.0.0.1": "127.0.0.5"})
        result = replay_captures("capture.pcap", "127.0.0.1:7285", rewriting=rewriting)

    To move all other addresses to loopback, pass ``to_loopback=True``, which sets ``loopback`` for you.
    """

    cluster_id: str | None = None
    """The cluster ID to write into every Syn."""
    nodes: Mapping[str, str] = field(default_factory=dict)
    """Maps old node IDs to new ones."""
    addresses: Mapping[str, str] = field(default_factory=dict)
    """Maps old addresses to new ones, in members and in their keys and values. The port is optional in both."""
    new_generation: bool = False
    """Whether to give nodes a generation_id as if they had just been started."""
    heartbeat_offset: int = 0
    """A number to add to every heartbeat. It is added again each time the replay loops."""
    version: int | None = None
    """The protocol version to convert all messages to."""
    fill_gaps: bool = False
    """The same as the ``fill_gaps`` argument of ``replay_captures``."""
    loopback: LoopbackAddresses | None = None
    """If set, replaces every host that isn't listed in ``addresses`` with a loopback address."""

    def address(self, old: str) -> str:
        """Return the address that replaces ``old``, or ``old`` if it stays. Both have a port."""
        new = None
        if self.addresses:  # an entry for IP:PORT takes precedence over one for the IP address alone
            new = self.addresses.get(old) or self.addresses.get(split_address(old)[0])
        if new is None:
            return self.loopback.instead_of(old) if self.loopback else old
        _, port = split_address(old)
        new_ip, new_port = split_address(new)
        if new_port is None:
            new_port = port or 0
        return join_address(new_ip, new_port)

    def endpoint(self, ip: str, port: int) -> tuple[str, int]:
        """Return the IP address and port that replace those of a packet's sender or receiver."""
        if not (self.addresses or self.loopback):
            return ip, port  # a shortcut: joining and splitting would slow down every plain replay
        new_ip, new_port = split_address(self.address(join_address(ip, port)))
        return new_ip, port if new_port is None else new_port

    @property
    def differs_by_pass(self) -> bool:
        """True if the same messages are changed differently when they are sent again."""
        return bool(self.new_generation or self.heartbeat_offset or self.fill_gaps)

    def __bool__(self) -> bool:
        return self != UNCHANGED


UNCHANGED = Rewriting()
"""The rewriting that changes nothing."""


def with_loopback(rewriting: Rewriting, target: Address | None) -> Rewriting:
    """Return a rewriting that also moves all unmapped addresses to loopback, avoiding the address of ``target``."""
    taken = {ip for ip, _ in map(split_address, rewriting.addresses.values())}
    if target:
        taken.add(str(target[0]))
    return replace(rewriting, loopback=LoopbackAddresses(taken))


def parse_mapping(pairs: Iterable[str]) -> dict[str, str]:
    """Parse ``OLD=NEW`` strings into a dict. Raises ValueError if one is malformed, or if OLD occurs twice."""
    mapping: dict[str, str] = {}
    for pair in pairs:
        old, equals, new = pair.partition("=")
        if not (equals and old):
            raise ValueError(f"{pair!r} is not of the form OLD=NEW")
        if re.search(r"(?<!\\),.*=", new):  # a=b,c=d is probably meant as two mappings
            raise ValueError(
                f"{pair} is ambiguous: repeat the option for several mappings, or write a comma in a name as \\,"
            )
        old, new = (name.replace("\\,", ",") for name in (old, new))
        if old in mapping:
            raise ValueError(f"{old!r} is mapped twice")
        mapping[old] = new
    return mapping


def parse_address_mapping(pairs: Iterable[str]) -> dict[str, str]:
    """Parse ``OLD=NEW`` strings into a dict of canonical addresses."""
    return {canonical_address(old): canonical_address(new) for old, new in parse_mapping(pairs).items()}


def canonical_address(text: str) -> str:
    """Return an IP address, with or without a port, as decoded messages spell it: ``0:0::1`` becomes ``::1``.

    Raises ValueError for anything else.
    """
    ip, port = split_address(text)
    try:
        ip = address_text(address_bytes(ip))
    except ValueError:
        raise ValueError(f"{text!r} is not an IP address or IP:PORT") from None
    return ip if port is None else join_address(ip, port)


def endpoints(datagram: Datagram, rewriting: Rewriting, target: Address | None = None) -> Endpoints:
    """Return the source and the destination for a replayed packet: its captured addresses, rewritten.

    ``target``: the destination to use instead of the captured one.
    """
    source = rewriting.endpoint(datagram.source, datagram.source_port)
    destination = rewriting.endpoint(datagram.destination, datagram.destination_port)
    if target is not None:
        destination = target[0], target[1]
    is_to_ipv6 = ":" in destination[0]
    if (":" in source[0]) != is_to_ipv6:  # a packet can't mix IP versions
        loopback = "::1" if is_to_ipv6 else "127.0.0.1"
        source = loopback, source[1]
    return Endpoints(*source, *destination)
