# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds the hosts in keys and values, to which an application may connect, and moves them to loopback.

A host is an IP address, the host of a URL, the value of a JSON member such as "host", or a name with a likely port: 80,
443, or one of four or five digits. Any other name cannot be told from an ordinary word.

Some texts only look like that, such as ``cpu:4000`` and ``1::2``. So a plain word needs a service's port or a key that
speaks of addresses, and an IPv6 address has to be in an assigned range.
"""

from __future__ import annotations

import re
from ipaddress import IPv4Address, IPv6Address, IPv6Network, ip_address

HOST_KEY = r"(?i:host|hostname|addr|address|endpoint)"
"""Matches the end of a key, or of a name in JSON, whose value is a host."""

_BEFORE, _AFTER = r"(?<![^\s,;|=@\"'\[(])", r"(?![^\s,;|=/\"'\])])"
_PORT = r"(?:80|443|[1-9]\d{3,4})"
_HOST = re.compile(
    r"(?P<ip>(?<![\w.])\d{1,3}(?:\.\d{1,3}){3}(?!\.?\w)"
    rf"|{_BEFORE}(?:[0-9a-fA-F]{{0,4}}:){{2,7}}[0-9a-fA-F.]+(?:%\w+)?{_AFTER})"
    rf"|(?P<before>://(?:[^\s/@\"']*@)?|{HOST_KEY}\": ?\")(?P<named>(?!\w+://)[\w.-]+)"
    rf"|{_BEFORE}(?P<name>[A-Za-z][\w.-]{{0,252}})(?=:(?P<port>{_PORT}){_AFTER})",
    re.ASCII,
)
_PLAIN_WORD = re.compile(r"[A-Za-z_]+|v[\d.]+")
_OF_ADDRESSES = re.compile(r"(?i)host|addr|endpoint|ur[il]|peer|seed|server|broker|leader|listen|rpc|http|api|db")
_SERVICE_PORTS = {80, 443, 2379, 3306, 4222, 5432, 5672, 6379, 7280, 7281, 8080, 8443, 9092, 9200, 11211, 27017, 50051}
_NAT64 = IPv6Network("64:ff9b::/32")
# each begins with a fixed character, which makes the search fast
_SIGNS = (
    re.compile(rb"\.\d{1,3}\.\d{1,3}\.\d"),
    re.compile(rb":(?://|:[0-9a-fA-F]|(?:[0-9a-fA-F]{1,4}:){4}|80|443|[1-9]\d{3})"),
    re.compile(rb'": ?"'),
)


def may_have_host(data: bytes) -> bool:
    """Return False if bytes certainly have no host. This is much faster than decoding and searching them."""
    return any(sign.search(data) for sign in _SIGNS)


def _is_address(match: re.Match[str], key: str) -> bool:
    """Return False for a match in a key or its value that is probably another text with colons."""
    if match["name"]:
        port, near = int(match["port"]), f"{key} {match.string[max(match.start() - 40, 0) : match.end()]}"
        is_likely = port in _SERVICE_PORTS or not _PLAIN_WORD.fullmatch(match["name"]) or _OF_ADDRESSES.search(near)
        return port < 2**16 and bool(is_likely)
    try:
        ip = IPv6Address(match["ip"])
    except ValueError:
        return True
    return not ip.is_reserved or ip.ipv4_mapped is not None or ip in _NAT64


def _loopback(match: re.Match[str]) -> str:
    """Return the text of a match, with a loopback host instead of any other."""
    try:
        ip = ip_address(match["ip"] or match["named"] or match["name"])
    except ValueError:
        return match[0] if match["ip"] else f"{match['before'] or ''}localhost"
    if (getattr(ip, "ipv4_mapped", None) or ip).is_loopback:
        return match[0]
    moved = IPv6Address(1) if ip.version == 6 else IPv4Address(bytes((127, 66)) + ip.packed[2:])
    return f"{match['before'] or ''}{moved}"


def has_host(value: str) -> bool:
    """Return True if a value has a host, of this machine or of another."""
    return value == "localhost" or _HOST.search(value) is not None


def to_loopback(key: str, value: str, *, lookalikes: bool = False) -> tuple[str, str]:
    """Return a key and its value with loopback hosts instead of all others.

    The start of a key is no host, as in ``shard:2048``. ``lookalikes``: also move what only looks like a host, as
    ``fuzz generate`` has to, because its bytes are promised.
    """

    def moved(match: re.Match[str]) -> str:
        return _loopback(match) if lookalikes or _is_address(match, key) else match[0]

    new_key = _HOST.sub(moved, f":{key}")[1:] if may_have_host(key.encode()) else key
    return new_key, _HOST.sub(moved, value) if may_have_host(value.encode()) else value


def has_other_host(key: str, value: str, *, lookalikes: bool = False) -> bool:
    """Return True if a key or its value has a host that may be another machine, which ``to_loopback`` would move."""
    return to_loopback(key, value, lookalikes=lookalikes) != (key, value)
