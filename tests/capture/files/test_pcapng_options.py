# SPDX-License-Identifier: GPL-2.0-or-later
"""Parsing the options of a pcapng block, and choosing and converting those that may be copied to another file.

The option codes and layouts are those of draft-ietf-opsawg-pcapng.
"""

import struct

import pytest

from scapy_chitchat.capture.files.pcapng_options import (
    INTERFACE_OPTIONS,
    PACKET_OPTIONS,
    copyable_options,
    read_options,
)
from tests.support.capture_files import pcapng_options

COMMENT, EPB_FLAGS, IF_FILTER, CUSTOM = 1, 2, 11, 2988
END_MARKER = bytes(4)
A_COMMENT = (COMMENT, b"kept")

both_byte_orders = pytest.mark.parametrize("order", "<>", ids=["little-endian", "big-endian"])


def copied(options, order, rules=PACKET_OPTIONS):
    """Return the (code, value) pairs that would be written to a little-endian file."""
    return list(read_options(copyable_options(pcapng_options(order, options), order, rules), "<"))


@both_byte_orders
def test_read_options_yields_each_value_without_its_padding(order):
    options = [(COMMENT, b"12345"[:size]) for size in range(6)]
    assert list(read_options(pcapng_options(order, options), order)) == options


@pytest.mark.parametrize("value", [b"", b"1234"])
def test_read_options_does_not_need_an_end_marker(value):
    data = pcapng_options("<", [(COMMENT, value)]).removesuffix(END_MARKER)
    assert list(read_options(data, "<")) == [(COMMENT, value)]


@pytest.mark.parametrize(
    "rest",
    [END_MARKER + pcapng_options("<", [(COMMENT, b"late")]), struct.pack("<HH", COMMENT, 5) + b"1234", b"\1\0"],
    ids=["end marker", "value longer than the block", "half a header"],
)
def test_read_options_stops_at_the_end_marker_or_an_incomplete_option(rest):
    data = pcapng_options("<", [A_COMMENT]).removesuffix(END_MARKER) + rest
    assert list(read_options(data, "<")) == [A_COMMENT]


@both_byte_orders
@pytest.mark.parametrize(
    "option",
    [
        pytest.param((19372, b"\0\0\0\0text"), id="do-not-copy string"),
        pytest.param((19373, b"\0\0\0\0\1"), id="do-not-copy bytes"),
        pytest.param((0x8000, b"local"), id="first code for local use"),
        pytest.param((EPB_FLAGS, bytes(2)), id="flags too short"),
        pytest.param((EPB_FLAGS, bytes(8)), id="flags too long"),
        pytest.param((CUSTOM, b"\0"), id="custom without an owner"),
    ],
)
def test_option_that_must_not_be_copied_is_dropped(order, option):
    assert copied([option, A_COMMENT], order) == [A_COMMENT]


def test_only_the_first_of_repeated_flags_is_copied():
    inbound, outbound = (EPB_FLAGS, b"\1\0\0\0"), (EPB_FLAGS, b"\2\0\0\0")
    assert copied([inbound, outbound], "<") == [inbound]


def test_repeated_comments_are_all_copied():
    comments = [(COMMENT, b"first"), (COMMENT, b"second")]
    assert copied(comments, "<") == comments


def test_unknown_option_is_only_copied_if_it_needs_no_conversion():
    unknown = (99, b"new!")
    assert copied([unknown], "<") == [unknown]
    assert copied([unknown], ">") == []


def test_big_endian_filter_string_is_copied_unchanged():
    option = (IF_FILTER, b"\0udp port 7280")
    assert copied([option], ">", INTERFACE_OPTIONS) == [option]


def test_big_endian_bpf_program_is_converted_up_to_its_last_complete_instruction():
    accept = (6, 0, 0, 262144)
    program = b"\1" + struct.pack(">HBBI", *accept) + b"\xff\xff"
    assert copied([(IF_FILTER, program)], ">", INTERFACE_OPTIONS) == [
        (IF_FILTER, b"\1" + struct.pack("<HBBI", *accept))
    ]
