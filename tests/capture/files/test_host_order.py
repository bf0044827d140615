# SPDX-License-Identifier: GPL-2.0-or-later
"""Converting the NFLOG and pflog headers that a big-endian host wrote to little-endian."""

import struct

import pytest

from scapy_chitchat.capture.files.host_order import TO_LITTLE_ENDIAN
from tests.support.capture_files import padded

PFLOG, NFLOG = 117, 239
NFLOG_HEADER = b"\2\0\0\0"
PFLOG_IDS_END = 60
"""The user and process IDs are the four numbers that end at this offset."""


def nflog_frame(order, *values):
    attributes = [padded(struct.pack(order + "HH", 4 + len(value), 9) + value) for value in values]
    return NFLOG_HEADER + b"".join(attributes)


def pflog_header(order, stated_length=PFLOG_IDS_END):
    return struct.pack(order + "B43x4I", stated_length, 1000, 4242, 0, 77)


def test_nflog_attribute_headers_are_converted_but_their_values_are_not():
    values = [b"\1\2\3\4", b"", b"\5", b""]
    assert TO_LITTLE_ENDIAN[NFLOG](nflog_frame(">", *values)) == nflog_frame("<", *values)


def test_incomplete_nflog_attribute_header_is_left_unchanged():
    assert TO_LITTLE_ENDIAN[NFLOG](nflog_frame(">", b"x") + b"\0\4\0") == nflog_frame("<", b"x") + b"\0\4\0"


def test_nflog_conversion_stops_at_an_attribute_with_an_impossible_length():
    rest = b"\0\4\0\1"
    converted = TO_LITTLE_ENDIAN[NFLOG](NFLOG_HEADER + struct.pack(">HH", 3, 9) + rest)
    assert converted == NFLOG_HEADER + struct.pack("<HH", 3, 9) + rest


@pytest.mark.parametrize("rest", [b"", b"\1\0\0\0packet"], ids=["nothing after the IDs", "with a packet"])
def test_pflog_user_and_process_ids_are_converted(rest):
    assert TO_LITTLE_ENDIAN[PFLOG](pflog_header(">") + rest) == pflog_header("<") + rest


@pytest.mark.parametrize(
    "frame",
    [pflog_header(">")[:-1], pflog_header(">", stated_length=PFLOG_IDS_END - 1)],
    ids=["truncated frame", "older, shorter header"],
)
def test_pflog_header_without_all_the_ids_is_left_unchanged(frame):
    assert TO_LITTLE_ENDIAN[PFLOG](frame) == frame
