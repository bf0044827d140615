# SPDX-License-Identifier: GPL-2.0-or-later
"""The rules with which ``fuzz generate`` finds hosts and moves them to loopback. Don't change them.

We promise that ``fuzz generate`` always produces the same output, and that output depends on these rules. They are
cruder than those in hosts.py, and also match *lookalikes* such as ``cpu:4000``. This module has its own copies of
everything that it needs from hosts.py and host_patterns.py, so that you can improve those without breaking the promise.
"""

from __future__ import annotations

import re
from ipaddress import IPv4Address, IPv6Address, ip_address

HOST_KEY = r"(?i:host|hostname|addr|address|endpoint)"
"""Matches the end of a key or JSON field name whose value ``fuzz generate`` treats as a host."""

_WORD_START = r"(?<![^\s,;|=@\"'\[(])"
_WORD_END = r"(?![^\s,;|=/\"'\])])"
_PORT = r"(?:80|443|[1-9]\d{3,4})"
_URL_USER = r"(?:[^\s/@\"']*@)?"
_IPV4 = r"(?<![\w.])\d{1,3}(?:\.\d{1,3}){3}(?!\.?\w)"
_IPV6 = rf"{_WORD_START}(?:[0-9a-fA-F]{{0,4}}:){{2,7}}[0-9a-fA-F.]+(?:%\w+)?{_WORD_END}"

LOOKALIKE = re.compile(
    rf"""
      (?P<ip> {_IPV4} | {_IPV6} )
    | (?P<before> ://{_URL_USER} | {HOST_KEY}":\ ?" ) (?P<named> (?!\w+://) [\w.-]+ )  # in a URL or JSON field
    | {_WORD_START} (?P<name> [A-Za-z][\w.-]{{0,252}} ) (?= :{_PORT}{_WORD_END} )     # before a port
    """,
    re.ASCII | re.VERBOSE,
)
"""Matches anything that looks like a host. The host is in one of the ``ip``, ``named`` and ``name`` groups."""

_SIGNS = (
    re.compile(rb"\.\d{1,3}\.\d{1,3}\.\d"),  # an IPv4 address
    re.compile(rb":(?://|:[0-9a-fA-F]|(?:[0-9a-fA-F]{1,4}:){4}|80|443|[1-9]\d{3})"),  # a URL, IPv6 address or port
    re.compile(rb'": ?"'),  # a JSON field
)
"""``to_loopback`` only searches strings that contain one of these."""


def has_host(value: str) -> bool:
    """Return True if a value contains anything that looks like a host, even this machine."""
    return value == "localhost" or LOOKALIKE.search(value) is not None


def to_loopback(key: str, value: str) -> tuple[str, str]:
    """Return a key and its value with a loopback host instead of everything that looks like a host."""
    if _has_sign(key.encode()):
        # A temporary colon keeps us from taking the start of a key such as shard:2048 for a host.
        key = LOOKALIKE.sub(_replace, f":{key}")[1:]
    if _has_sign(value.encode()):
        value = LOOKALIKE.sub(_replace, value)
    return key, value


def _has_sign(data: bytes) -> bool:
    return any(sign.search(data) for sign in _SIGNS)


def _replace(match: re.Match[str]) -> str:
    if match["ip"] and not _parse_ip(match["ip"]):
        return match[0]
    host = match["ip"] or match["named"] or match["name"]
    return (match["before"] or "") + _loopback(host)


def _parse_ip(text: str) -> IPv4Address | IPv6Address | None:
    try:
        return ip_address(text)
    except ValueError:
        return None


def _loopback(host: str) -> str:
    ip = _parse_ip(host)
    if ip is None:
        return "localhost"
    unmapped = getattr(ip, "ipv4_mapped", None) or ip
    if unmapped.is_loopback:
        return host
    if ip.version == 6:
        return "::1"
    return f"127.66.{ip.packed[2]}.{ip.packed[3]}"
