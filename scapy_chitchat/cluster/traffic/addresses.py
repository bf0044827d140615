# SPDX-License-Identifier: GPL-2.0-or-later
"""Recognizes advertised addresses that other hosts cannot reach."""

import ipaddress

from scapy_chitchat.records.identity import ChitchatId


def why_unreachable(identity: ChitchatId) -> str | None:
    """Return the reason why a generation's advertised address can't be reached, or None if it looks fine."""
    address = identity.gossip_advertise_addr
    if address.endswith(":0"):
        return "port 0"
    ip = ipaddress.ip_address(address.rpartition(":")[0].strip("[]"))
    if ip.is_unspecified:
        return "an unspecified address"
    return "a multicast address" if ip.is_multicast else None


def is_loopback(address: str) -> bool:
    """Return whether an address with a port is a loopback address."""
    return address.startswith(("127.", "[::1]"))
