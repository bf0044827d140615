# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds the hosts in keys and values, to which an application may connect, and moves them to loopback.

A host is an IP address, the host of a URL, the value of a JSON member such as "host", or a name with a likely port: 80,
443, or one of four or five digits. Any other name cannot be told from an ordinary word.
"""

from __future__ import annotations

import re
from ipaddress import IPv4Address, IPv6Address, ip_address

HOST_KEY = r"(?i:host|hostname|addr|address|endpoint)"
"""Matches the end of a key, or of a name in JSON, whose value is a host."""

_BEFORE, _AFTER = r"(?<![^\s,;|=@\"'\[(])", r"(?![^\s,;|=/\"'\])])"
_PORT = r"(?:80|443|[1-9]\d{3,4})"
_HOST = re.compile(
    r"(?P<ip>(?<![\w.])\d{1,3}(?:\.\d{1,3}){3}(?!\.?\w)"
    rf"|{_BEFORE}(?:[0-9a-fA-F]{{0,4}}:){{2,7}}[0-9a-fA-F.]+(?:%\w+)?{_AFTER})"
    rf"|(?P<before>://(?:[^\s/@\"']*@)?|{HOST_KEY}\": ?\")(?P<named>(?!\w+://)[\w.-]+)"
    rf"|{_BEFORE}(?P<name>[A-Za-z][\w.-]{{0,252}})(?=:{_PORT}{_AFTER})",
    re.ASCII,
)
# each begins with a fixed character, which makes the search fast
_SIGNS = (
    re.compile(rb"\.\d{1,3}\.\d{1,3}\.\d"),
    re.compile(rb":(?://|:[0-9a-fA-F]|(?:[0-9a-fA-F]{1,4}:){4}|80|443|[1-9]\d{3})"),
    re.compile(rb'": ?"'),
)


def may_have_host(data: bytes) -> bool:
    """Return False if bytes certainly have no host. This is much faster than decoding and searching them."""
    return any(sign.search(data) for sign in _SIGNS)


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


def to_loopback(key: str, value: str) -> tuple[str, str]:
    """Return a key and its value with loopback hosts instead of all others.

    The start of a key is no host, as in ``shard:2048``.
    """
    if may_have_host(key.encode()):
        key = _HOST.sub(_loopback, f":{key}")[1:]
    return key, _HOST.sub(_loopback, value) if may_have_host(value.encode()) else value


def has_other_host(key: str, value: str) -> bool:
    """Return True if a key or its value has a host that may be another machine."""
    return to_loopback(key, value) != (key, value)
