# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds the hosts in keys and values, which an application might connect to, and moves them to loopback.

A host is an IP address, the host of a URL, the value of a key or JSON field such as "host", or a name with a likely
port: 80, 443, or any with four or five digits. Other names can't be told apart from ordinary words.

Some strings only look like hosts. So a plain word needs a well-known port or a hint that it is an address, an IPv6
address has to be in an assigned range, and other kinds of addresses are recognized by their form. When in doubt, we
treat a value as a host. For example::

    key            value                 moved value
    service        10.1.2.3:7280         127.66.2.3:7280
    store          postgres://me@db/x    postgres://me@localhost/x
    host           db                    localhost
    seeds          alpha:4000            localhost:4000       "seed" is a hint
    limits         cpu:4000              cpu:4000             no hint, and not a well-known port
    pci_address    0000:c5:00.0          0000:c5:00.0         another kind of address

The regular expressions are in host_patterns.py. The output of ``fuzz generate`` must never change, so it keeps using
cruder rules (``lookalikes=True``). Those are in lookalikes.py, and this module only hands over to them.
"""

from __future__ import annotations

import re
from functools import partial
from ipaddress import IPv4Address, IPv6Address, IPv6Network, ip_address

from scapy_chitchat.net import host_patterns as patterns
from scapy_chitchat.net import lookalikes as crude_rules

HOST_KEY = crude_rules.HOST_KEY
"""Matches the end of a key whose value ``fuzz generate`` treats as a host."""
has_host = crude_rules.has_host
"""Unlike ``has_other_host``, this always uses the cruder rules, and also counts loopback hosts."""

_SERVICE_PORTS = {80, 443, 2379, 3306, 4222, 5432, 5672, 6379, 7280, 7281, 8080, 8443, 9092, 9200, 11211, 27017, 50051}
"""Well-known ports. Any name in front of one of these is a host, even a plain word."""
_MAX_PORT = 65535
_NAT64 = IPv6Network("64:ff9b::/32")  # in a reserved range, but used to reach IPv4 hosts
_CONTEXT = 40
"""How many characters before a possible host we search for a hint at what it is."""


def may_have_host(data: bytes) -> bool:
    """Return False if ``has_other_host`` can't find anything in these bytes. This is much faster than decoding them."""
    return any(sign.search(data) for sign in patterns.SIGNS)


def value_may_have_host(value: str) -> bool:
    """Return False if ``has_other_host`` can't find anything in a value. This also rules out most JSON."""
    return any(sign.search(value) for sign in patterns.VALUE_SIGNS)


def to_loopback(key: str, value: str, *, lookalikes: bool = False) -> tuple[str, str]:
    """Return a key and its value with loopback hosts instead of all others.

    ``lookalikes``: use the cruder rules of ``fuzz generate``, which also move what only looks like a host.
    """
    if lookalikes:
        return crude_rules.to_loopback(key, value)
    new_key = _move_in_key(key)
    if patterns.ENDS_IN_HOST_KEY.search(key) and patterns.ONLY_A_HOST.fullmatch(value):
        return new_key, _move_leading_host(key, value)  # under a key such as "host", even a bare name is a host
    return new_key, _move_in_value(key, value)


def has_other_host(key: str, value: str, *, lookalikes: bool = False) -> bool:
    """Return True if a key or its value evidently contains a host that may be another machine.

    A value that is just a bare name doesn't count, even under a key such as "api_addr". Test cases put words like
    "garbage" there on purpose, and holding those back would let a test pass without having sent them.
    """
    if lookalikes:
        return crude_rules.to_loopback(key, value) != (key, value)
    new_key = _move_in_key(key)
    new_value = _move_in_value(key, value)
    return (new_key, new_value) != (key, value)


def _move_in_key(key: str) -> str:
    """Move the hosts in a key, without taking the start of the key for a host name or an IPv6 address."""
    if not may_have_host(key.encode()):
        return key
    # A key such as shard:2048 isn't a name with a port. The patterns for names and IPv6 addresses don't match right
    # after a colon, so a temporary colon hides the first word from them.
    return _move_hosts(key, f":{key}")[1:]


def _move_in_value(key: str, value: str) -> str:
    """Move the hosts in a value, except for one that is just a bare name."""
    if not (may_have_host(value.encode()) and value_may_have_host(value)):
        return value
    return _move_hosts(key, value)


def _move_hosts(key: str, text: str) -> str:
    """Return ``text``, which is either the key or its value, with every host moved to loopback."""
    key_has_hint = bool(patterns.ADDRESS_HINT.search(key))
    # This step goes first because it looks for words such as "host" nearby, and the others insert "localhost".
    text = patterns.NAME_WITH_PORT.sub(partial(_replace_name_with_port, key_has_hint), text)
    text = patterns.URL_HOST.sub(_replace_host, text)
    text = patterns.GRPC_HOST.sub(_replace_host, text)
    text = patterns.HOST_FIELD.sub(_replace_field, text)
    return patterns.IP.sub(_replace_ip, text)


def _move_leading_host(text_ending_in_key: str, value: str) -> str:
    """Move the host at the start of the value of a key or JSON field such as "host"."""
    if _is_other_address(text_ending_in_key, value) or patterns.QUANTITY.fullmatch(value):
        return value
    first_word = re.split("[/, ]", value)[0]
    if _parse_ip(first_word):  # _replace_ip handles it; the "fd00" of fd00::1 isn't a name
        return value
    # In first.last@db, either side could be the host, so both are moved. LEADING_HOST skips a login, but only if it
    # has no dots, so this takes two steps.
    first_part_moved = patterns.LEADING_HOST.sub(_replace_host, value)  # first.last@db -> localhost@db
    return patterns.LEADING_HOST.sub(_replace_host, first_part_moved)  # localhost@db -> localhost@localhost


def _is_other_address(text_ending_in_key: str, value: str) -> bool:
    """Return True if a value is an address of something other than a host, such as a PCI device or a mailbox."""
    if patterns.MAC_OR_WALLET_KEY.search(text_ending_in_key) and patterns.OPAQUE_ID.fullmatch(value):
        return True
    return bool(patterns.ENDS_IN_ADDRESS.search(text_ending_in_key) and patterns.OTHER_ADDRESS.fullmatch(value))


# --- callbacks for re.sub, which each return the replacement for one match ---


def _replace_host(match: re.Match[str]) -> str:
    return match["before"] + _loopback(match["host"])


def _replace_name_with_port(key_has_hint: bool, match: re.Match[str]) -> str:
    """Replace the name in NAME:PORT, unless it is a plain word and nothing else suggests that it is a host."""
    name, port = match["name"], int(match["port"])
    if port > _MAX_PORT:
        return name
    if key_has_hint or port in _SERVICE_PORTS or not patterns.PLAIN_WORD.fullmatch(name):
        return "localhost"
    context = _text_before(match) + name
    return "localhost" if patterns.ADDRESS_HINT.search(context) else name


def _replace_field(match: re.Match[str]) -> str:
    # In {"pci_address": "...", the match only starts at "address". We don't look for the start of the name, because
    # the patterns that are applied to it only care how it ends.
    end_of_name = match["start"].partition('"')[0]
    text_ending_in_key = _text_before(match) + end_of_name
    return match["start"] + _move_leading_host(text_ending_in_key, match["value"])


def _replace_ip(match: re.Match[str]) -> str:
    ip = _parse_ip(match[0])
    if ip is None or _is_unassigned(ip):
        return match[0]
    return _loopback(match[0])


def _text_before(match: re.Match[str]) -> str:
    return match.string[max(match.start() - _CONTEXT, 0) : match.start()]


# --- IP addresses ---


def _is_unassigned(ip: IPv4Address | IPv6Address) -> bool:
    """Return True for an IPv6 address that no host can have, such as ``1::2``."""
    return isinstance(ip, IPv6Address) and ip.is_reserved and ip.ipv4_mapped is None and ip not in _NAT64


def _parse_ip(text: str) -> IPv4Address | IPv6Address | None:
    try:
        return ip_address(text)
    except ValueError:
        return None


def _loopback(host: str) -> str:
    """Return the loopback host that replaces a name or an IP address. A loopback address stays as it is."""
    ip = _parse_ip(host)
    if ip is None:
        return "localhost"
    unmapped = getattr(ip, "ipv4_mapped", None) or ip
    if unmapped.is_loopback:
        return host
    if ip.version == 6:
        return "::1"
    return f"127.66.{ip.packed[2]}.{ip.packed[3]}"  # keeping the last two bytes keeps most hosts distinct
