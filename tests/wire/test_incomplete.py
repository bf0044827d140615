# SPDX-License-Identifier: GPL-2.0-or-later
"""Packets that have only part of a datagram."""

import pytest
from scapy.layers.inet import IP, UDP
from scapy.layers.inet6 import IPv6, IPv6ExtHdrFragment

from scapy_chitchat import (
    Chitchat,
    NodeOp,
    findings,
)
from tests.wire.samples import ACK, SYN, captured, in_blocks


def test_item_that_continues_in_an_uncaptured_block_is_cut():
    item = bytes(NodeOp())
    data = in_blocks(item[:5], item[5:])
    assert captured(data, len(data) - 5).delta[-1].code == "cut"


@pytest.mark.parametrize(
    ("data", "code"),
    [
        (SYN[:3] + b"\x63", "bad-type"),
        (ACK[:4] + b"\x63", "bad-block-type"),
    ],
    ids=["header", "block"],
)
def test_error_before_the_end_of_a_truncated_capture_is_still_reported(data, code):
    assert code in captured(data + bytes(9), len(data)).summary()


@pytest.mark.parametrize("size", [3, 10], ids=["header", "body"])
def test_truncated_capture_has_cut_as_its_only_finding(size):
    assert [each.code for each in findings(captured(SYN, size))] == ["cut"]


def test_udp_and_ip_headers_decide_between_cut_and_first_fragment():
    assert Chitchat(SYN[:3], _underlayer=UDP(sport=1, dport=1, len=100)).trouble.code == "cut"
    for below in (IP(flags="MF"), IPv6() / IPv6ExtHdrFragment(m=1)):
        assert (
            Chitchat(SYN[:3], _underlayer=(below / UDP(sport=1, dport=1, len=100))[UDP]).trouble.code
            == "first-fragment"
        )
    for below in (UDP(sport=1, dport=1), IP(proto=253, len=100)):
        assert Chitchat(SYN[:3], _underlayer=below).trouble.code == "bad-type"
