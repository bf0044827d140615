# SPDX-License-Identifier: GPL-2.0-or-later
"""Asserts that a decoded message has the expected type."""

from __future__ import annotations

from typing import TypeVar

from scapy_chitchat import Message, decode

M = TypeVar("M", bound=Message)


def decode_as(kind: type[M], data: bytes, **limits: int) -> M:
    """Decode a message, and assert that it is an instance of ``kind``."""
    return expect_type(kind, decode(data, **limits))


def expect_type(kind: type[M], message: Message) -> M:
    """Assert that the message is an instance of ``kind``, and return it."""
    assert isinstance(message, kind)
    return message
