# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds the hosts in keys and values, which an application might connect to, and moves them to loopback.

A host is an IP address, the host of a URL, the value of a key or JSON field such as "host", or a name with a likely
port: 80, 443, or any with four or five digits. Other names can't be told apart from ordinary words.

Some strings only look like hosts, such as ``cpu:4000``, ``1::2`` and ``{"address": "0000:c5:00.0"}``. So a plain word
needs a well-known port or a key that suggests an address, an IPv6 address has to be in an assigned range, and other
kinds of addresses are recognized by their form. When in doubt, we treat a value as a host.
"""

from __future__ import annotations

import re
from functools import partial
from ipaddress import IPv4Address, IPv6Address, IPv6Network, ip_address

HOST_KEY = r"(?i:host|hostname|addr|address|endpoint)"
"""Matches the end of a key or JSON field name whose value is usually a host."""

# The building blocks of the patterns
_BEFORE = r"(?<![^\s,;|=@\"'\[(])"  # the start of the string, or a separator
_AFTER = r"(?![^\s,;|=/\"'\])])"  # the end of the string, or a separator
_PORT = r"(?:80|443|[1-9]\d{3,4})"
_USER = r"(?:[^\s/@\"']*@)?"  # the optional user:password@ of a URL
_IPV4 = r"(?<![\w.])\d{1,3}(?:\.\d{1,3}){3}(?!\.?\w)"
_IPV6 = rf"{_BEFORE}(?:[0-9a-fA-F]{{0,4}}:){{2,7}}[0-9a-fA-F.]+(?:%\w+)?{_AFTER}"
# A name needs a letter, or we would take port mappings and dates for hosts. The exceptions are a Kubernetes pod's
# dashed IP address, and a Docker container ID that happens to have only digits.
_NAME = r"(?:(?=[\d_.-]{0,252}[A-Za-z])\w[\w.-]{0,252}|\d{1,3}(?:-\d{1,3}){3}|\d{12})"

# Patterns that find hosts
_IP = re.compile(f"{_IPV4}|{_IPV6}", re.ASCII)  # 10.0.0.1 or fd00::1
# The host in postgres://user@db.example.com/orders
_URL_HOST = re.compile(rf"(?P<before>://{_USER})(?P<host>(?!\w+://)[\w.-]+)", re.ASCII)
# gRPC puts the host where other URLs have their path: dns:///HOST, dns://RESOLVER/HOST or dns:HOST:PORT
_GRPC_HOST = re.compile(
    rf"(?P<before>\b(?:dns|xds|passthrough|kubernetes)://[^\s/\"']*/|(?::///|\bdns:)(?={_NAME}:{_PORT}{_AFTER}))"
    r"(?P<host>[\w.-]+)",
    re.ASCII,
)
# The name in db.example.com:5432
_NAME_WITH_PORT = re.compile(rf"{_BEFORE}(?P<name>{_NAME})(?=:(?P<port>{_PORT}){_AFTER})", re.ASCII)
_HOST_FIELD = re.compile(rf'(?P<start>{HOST_KEY}": ?")(?P<value>[^"]*)')  # "host": "db" in JSON
# Outside of a URL, what comes before an "@" may be the host, as in db.example.com@zone-a. So a login has no dots.
_LOGIN = rf"(?:[\w-]+(?::[^\s/@]*)?@(?={_NAME}|{_IPV4}))?"
_LEADING_HOST = re.compile(
    rf"\A(?![\w+.-]+://|unix:(?!\d+$))(?P<before>dns:(?=[A-Za-z])|{_LOGIN})(?P<host>[A-Za-z0-9_.-][\w.-]*)"
)
"""Matches the db in ``db:5432`` or ``admin@db``, at the start of a value that isn't a URL or a Unix socket."""
_ONLY_A_HOST = re.compile(rf"(?:[\w.:-]+@|dns:)?{_NAME}(?::\d+)?")

# Patterns that tell hosts from things that only look like them
_QUANTITY = re.compile(r"(?i)\d+(?:\.\d+)?(?:[kmgtp]i?b?|b|[num]?s|min|h|d)")
"""Matches the value of a setting such as mem_per_host=16GiB."""
_ENDS_IN_HOST_KEY = re.compile(f"{HOST_KEY}$")
_ENDS_IN_ADDRESS = re.compile(r"(?i)addr(?:ess)?$")

_OTHER_ADDRESS = re.compile(
    r"""
      (?i:(?:[0-9a-f]{4,8}:)?[0-9a-f]{2}:[0-9a-f]{2}\.[0-7])  # PCI
    | (?i:[0-9a-f]{2}(?:[:-][0-9a-f]{2}){5,19})               # MAC
    | (?i:[0-9a-f]{4}(?:\.[0-9a-f]{4}){2})                    # MAC in Cisco's notation
    | (?:mailto:)?[\w.+%'-]+@(?:[\w-]+\.)+[A-Za-z]{2,}        # email
    | 0x[0-9a-fA-F]{9,}                                       # wallet or memory; any shorter could be IPv4 in hex
    | [a-z]{2,10}1[02-9ac-hj-np-z]{38,}                       # wallet in Bech32
    | (?=.*\d)(?=.*[A-Z])[1-9A-HJ-NP-Za-km-z]{32,}            # wallet in Base58
    | \d+[A-Za-z]?,?\ [A-Z0-9].*                              # street
    """,
    re.VERBOSE,
)
"""Addresses that aren't hosts. Some are valid host names too, so this only applies to keys that end in "address"."""
_MAC_OR_WALLET_KEY = re.compile(r"(?i)(?:mac|hw|hardware|wallet)[_. -]?addr(?:ess)?$")
_OPAQUE_ID = re.compile(r"(?=.*\d)[A-Za-z0-9]{12,}")

_PLAIN_WORD = re.compile(r"(?![0-9a-f]{12}$)\d*[A-Za-z_]+|v[\d.]+")
"""Matches ``cpu``, ``1080p`` and ``v1.2``, but not a Docker container ID."""
_OF_ADDRESSES = re.compile(r"(?i)host|addr|endpoint|ur[il]|peer|seed|server|broker|leader|listen|rpc|http|api|db")
_SERVICE_PORTS = {80, 443, 2379, 3306, 4222, 5432, 5672, 6379, 7280, 7281, 8080, 8443, 9092, 9200, 11211, 27017, 50051}
_NAT64 = IPv6Network("64:ff9b::/32")  # in a reserved range, but used to reach IPv4 hosts
_CONTEXT = 40
"""How many characters before a possible host we search for a hint at what it is."""

# Traces of an IPv4 address; a URL, IPv6 address or port; and a JSON field. A fixed first character makes them fast.
_SIGNS = (
    re.compile(rb"\.\d{1,3}\.\d{1,3}\.\d"),
    re.compile(rb":(?://|:[0-9a-fA-F]|(?:[0-9a-fA-F]{1,4}:){4}|80|443|[1-9]\d{3})"),
    re.compile(rb'": ?"'),
)

_ANY_LOOKALIKE = re.compile(
    rf"(?P<ip>{_IPV4}|{_IPV6})"
    rf"|(?P<before>://{_USER}|{HOST_KEY}\": ?\")(?P<named>(?!\w+://)[\w.-]+)"
    rf"|{_BEFORE}(?P<name>[A-Za-z][\w.-]{{0,252}})(?=:{_PORT}{_AFTER})",
    re.ASCII,
)
"""What ``fuzz generate`` treats as a host. Its output is promised to stay the same, so this pattern must not change."""


def may_have_host(data: bytes) -> bool:
    """Return False if ``has_other_host`` can't find anything in these bytes. This is much faster than decoding them."""
    return any(sign.search(data) for sign in _SIGNS)


def has_host(value: str) -> bool:
    """Return True if a value looks as if it contains a host, whether that is this machine or another."""
    return value == "localhost" or _ANY_LOOKALIKE.search(value) is not None


def to_loopback(key: str, value: str, *, lookalikes: bool = False) -> tuple[str, str]:
    """Return a key and its value with loopback hosts instead of all others.

    The start of a key is never a host, as in ``shard:2048``. ``lookalikes``: use the cruder rules of ``fuzz generate``,
    whose output is promised to stay the same. They also move what only looks like a host.
    """
    new_key, new_value = _move_evident_hosts(key, value, lookalikes)
    if not lookalikes and _ENDS_IN_HOST_KEY.search(key) and _ONLY_A_HOST.fullmatch(value):
        new_value = _move_leading_host(key, value)
    return new_key, new_value


def has_other_host(key: str, value: str, *, lookalikes: bool = False) -> bool:
    """Return True if a key or its value evidently contains a host that may be another machine.

    A bare name doesn't count, even under a key such as "api_addr". Test cases put words like "garbage" there on
    purpose, and holding those back would let a test pass without having sent them.
    """
    return _move_evident_hosts(key, value, lookalikes) != (key, value)


def _move_evident_hosts(key: str, value: str, lookalikes: bool) -> tuple[str, str]:
    move = _move_lookalikes if lookalikes else partial(_move_hosts, key)
    new_key, new_value = key, value
    if may_have_host(key.encode()):
        new_key = move(f":{key}")[1:]  # the colon keeps the start of the key from matching as a host
    if may_have_host(value.encode()):
        new_value = move(value)
    return new_key, new_value


def _move_hosts(key: str, text: str) -> str:
    """Return a key or its value with every host moved to loopback."""
    # This step goes first because it looks for words such as "host" nearby, and the others insert "localhost".
    text = _NAME_WITH_PORT.sub(partial(_move_name_with_port, key), text)
    text = _URL_HOST.sub(_move_host, text)
    text = _GRPC_HOST.sub(_move_host, text)
    text = _HOST_FIELD.sub(_move_field, text)
    return _IP.sub(_move_ip, text)


def _move_host(match: re.Match[str]) -> str:
    return match["before"] + _loopback(match["host"])


def _move_name_with_port(key: str, match: re.Match[str]) -> str:
    name, port = match["name"], int(match["port"])
    if port >= 2**16:
        return name
    if port in _SERVICE_PORTS or not _PLAIN_WORD.fullmatch(name):
        return "localhost"
    context = f"{key} {_text_before(match)}{name}"
    return "localhost" if _OF_ADDRESSES.search(context) else name


def _move_field(match: re.Match[str]) -> str:
    field_name = _text_before(match) + match["start"].partition('"')[0]
    return match["start"] + _move_leading_host(field_name, match["value"])


def _text_before(match: re.Match[str]) -> str:
    return match.string[max(match.start() - _CONTEXT, 0) : match.start()]


def _move_leading_host(key: str, value: str) -> str:
    """Move the host that a value starts with. ``key``: the key or JSON field name, which ends in ``HOST_KEY``."""
    if _is_other_address(key, value) or _QUANTITY.fullmatch(value):
        return value
    if _parse_ip(re.split("[/, ]", value)[0]):  # _move_ip handles it; the "fd00" of fd00::1 isn't a name
        return value
    moved = _LEADING_HOST.sub(_move_host, value)
    # Either side of first.last@db could be the host. Once the left one is "localhost", a second pass moves the right.
    return _LEADING_HOST.sub(_move_host, moved)


def _is_other_address(key: str, value: str) -> bool:
    """Return True if a value is an address of something other than a host, such as a PCI device or a mailbox."""
    if _MAC_OR_WALLET_KEY.search(key) and _OPAQUE_ID.fullmatch(value):
        return True
    return bool(_ENDS_IN_ADDRESS.search(key) and _OTHER_ADDRESS.fullmatch(value))


def _move_ip(match: re.Match[str]) -> str:
    ip = _parse_ip(match[0])
    if ip is None:
        return match[0]
    is_unassigned = isinstance(ip, IPv6Address) and ip.is_reserved and ip.ipv4_mapped is None and ip not in _NAT64
    return match[0] if is_unassigned else _loopback(match[0])


def _move_lookalikes(text: str) -> str:
    def move(match: re.Match[str]) -> str:
        if match["ip"] and not _parse_ip(match["ip"]):
            return match[0]
        return (match["before"] or "") + _loopback(match["ip"] or match["named"] or match["name"])

    return _ANY_LOOKALIKE.sub(move, text)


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
