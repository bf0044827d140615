# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the functions that classify a datagram by its first four bytes: the magic number, the version and the type."""

import pytest

from scapy_chitchat.wire.encoding import headers
from scapy_chitchat.wire.protocol import MessageType

SAMPLES = {
    "only the magic number": b"\x53\xb0",
    "no type": b"\x53\xb0\0",
    "valid": b"\x53\xb0\0\2",
    "unknown type": b"\x53\xb0\0\xff",
    "unknown version": b"\x53\xb0\xff\2",
    "unknown version and type": b"\x53\xb0\xff\xff",
    "other protocol": b"HTTP",
    "short, from another protocol": b"no",
}


def samples_where(predicate):
    return [name for name, data in SAMPLES.items() if predicate(data)]


def test_is_start_of_header_is_only_true_for_a_truncated_header():
    assert samples_where(headers.is_start_of_header) == ["only the magic number", "no type"]


def test_has_unknown_type_needs_a_known_version():
    assert samples_where(headers.has_unknown_type) == ["unknown type"]


def test_has_unknown_header_is_true_for_an_unknown_version_or_type():
    assert samples_where(headers.has_unknown_header) == ["unknown type", "unknown version", "unknown version and type"]


def test_looks_like_message_only_needs_the_magic_number_on_a_usual_port():
    rejected = samples_where(lambda data: not headers.looks_like_message(data, at_home=True))
    assert rejected == ["other protocol", "short, from another protocol"]


def test_looks_like_message_needs_a_valid_header_on_other_ports():
    assert samples_where(lambda data: headers.looks_like_message(data, at_home=False)) == ["valid"]


def test_type_of_is_none_unless_the_header_is_valid():
    assert headers.type_of(SAMPLES["valid"]) is MessageType.Ack
    assert samples_where(lambda data: headers.type_of(data) is not None) == ["valid"]


@pytest.mark.parametrize(("sample", "expected"), [("unknown version", 2), ("unknown type", 255), ("no type", -1)])
def test_stated_type_returns_the_type_byte_of_an_invalid_header(sample, expected):
    assert headers.stated_type(SAMPLES[sample]) == expected
