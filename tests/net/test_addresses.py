# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for converting IP addresses between text and bytes."""

import ipaddress

import pytest

from scapy_chitchat.net.addresses import address_bytes, address_text


@pytest.mark.parametrize("text", ["", "host", "1.2.3", "1.2.3.4.5", "01.2.3.4", "::1%lo", ":::", "1.2.3.4:80", 7, None])
def test_address_bytes_rejects_invalid_addresses(text):
    with pytest.raises(ValueError, match=r"IPv4|address"):
        address_bytes(text)


@pytest.mark.parametrize("text", ["0.0.0.0", "255.255.255.255", "::", "2001:db8::1", "::ffff:1.2.3.4", "fe80::1"])
def test_address_text_and_address_bytes_agree_with_ipaddress(text):
    assert address_bytes(text) == ipaddress.ip_address(text).packed
    assert address_text(address_bytes(text)) == text
