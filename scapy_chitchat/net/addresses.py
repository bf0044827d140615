# SPDX-License-Identifier: GPL-2.0-or-later
"""Converts IP addresses and ports between bytes and text, as nodes write it."""

import ipaddress
import re
import socket
from functools import lru_cache


@lru_cache(maxsize=8192)
def address_text(raw: bytes) -> str:
    """Return an IP address of 4 or 16 bytes as text (RFC 5952), as nodes write it."""
    if len(raw) == 16 and not any(raw[:12]):
        # The C library would use dotted notation for the last four bytes. That is deprecated, and nodes don't do it.
        high, low = raw[12] << 8 | raw[13], raw[14] << 8 | raw[15]
        if high:
            return f"::{high:x}:{low:x}"
        return f"::{low:x}" if low else "::"
    return socket.inet_ntop(socket.AF_INET if len(raw) == 4 else socket.AF_INET6, raw)


@lru_cache(maxsize=8192)
def address_bytes(text: str) -> bytes:
    """Return the 4 or 16 bytes of an IP address. Raises ValueError for other text, and for a zone such as ``%eth0``."""
    if not isinstance(text, str) or "%" in text:
        raise ValueError(f"{text!r} is not an IPv4 or IPv6 address")
    return ipaddress.ip_address(text).packed


def split_address(text: str) -> tuple[str, int | None]:
    """Split a string such as ``[::1]:7280`` into its address and its port, which is None if there isn't one.

    Raises ValueError if the port is not a number up to 65535.
    """
    ip, colon, port = text.rpartition(":")
    bracketed = ip.startswith("[") and ip.endswith("]")
    if not colon or (":" in ip and not bracketed):
        return text.removeprefix("[").removesuffix("]"), None
    if not (port.isascii() and port.isdecimal()) or int(port) > 65535:
        raise ValueError(f"{text!r}: the port must be a number no greater than 65535")
    return ip.removeprefix("[").removesuffix("]"), int(port)


@lru_cache(maxsize=8192)
def join_address(ip: str, port: int) -> str:
    """Join an address and a port into a string such as ``[::1]:7280``."""
    return f"[{ip}]:{port}" if ":" in ip else f"{ip}:{port}"


@lru_cache(maxsize=8192)
def as_in_packets(address: str) -> str:
    """Return an address, with or without a port, as packets have it: without a zone, and as IPv4 if it is mapped."""
    return _MAPPED.sub(r"\1", _ZONE.sub("", address))


_MAPPED = re.compile(r"^\[?::ffff:([\d*?]+\.[\d.*?]+)\]?", re.IGNORECASE)
_ZONE = re.compile(r"(?<=[\da-fA-F:])%[\w.-]+(?=\]|$)")

ADDRESS_SIZES = {4: 4, 6: 16}
"""The size of an address in bytes, by the IP version in front of it."""
