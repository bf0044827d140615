# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests packets that only have a part of their datagram, because of fragmentation or a short snap length.

The sender isn't to blame for the missing bytes, so they get the code ``first-fragment`` or ``cut`` and not an error.
"""

import random

import pytest
from scapy.layers.inet import IP, UDP, fragment
from scapy.layers.inet6 import IPv6, IPv6ExtHdrFragment, fragment6

from scapy_chitchat import Chitchat, ChitchatSyn, Malformed, NodeDigest, NodeOp, NotDissected
from tests.support.packets import SYN, both_versions
from tests.wire.samples import ACK_HEADER, UNKNOWN, ack_with_blocks, finding_codes, in_udp, truncated_capture


def large_syn(version):
    """Return a Syn of several kilobytes. Its names are random, so that it stays large when V1 compresses it."""
    rng = random.Random(1)
    digest = [NodeDigest(node_id=rng.randbytes(200).hex()) for _ in range(10)]
    return bytes(Chitchat(version=version) / ChitchatSyn(digest=digest))


def first_ipv4_fragment(message):
    return IP(bytes(fragment(in_udp(message), 1480)[0]))


def first_ipv6_fragment(message):
    packet = IPv6(src="::1", dst="::1") / IPv6ExtHdrFragment() / UDP(sport=7280, dport=7280) / message
    return IPv6(bytes(fragment6(packet, 1280)[0]))


@both_versions
@pytest.mark.parametrize("first_fragment", [first_ipv4_fragment, first_ipv6_fragment])
def test_first_fragment_is_not_dissected_and_suggests_chitchat_session(first_fragment, version):
    packet = first_fragment(large_syn(version))
    assert packet[NotDissected].code == "first-fragment"
    assert "session=ChitchatSession" in packet[NotDissected].reason
    assert "first IP fragment" in packet.summary()
    assert finding_codes(packet) == ["cut"]


@both_versions
def test_truncated_capture_is_not_dissected_with_the_code_cut(version):
    assert truncated_capture(large_syn(version), 500)[NotDissected].code == "cut"


@both_versions
def test_message_that_was_sent_truncated_is_malformed(version):
    packet = IP(bytes(in_udp(large_syn(version)[:500])))
    assert packet[Malformed].code in ("string-short", "block-short")


def test_item_that_continues_in_an_uncaptured_block_is_cut():
    item = bytes(NodeOp())
    data = ack_with_blocks(item[:5], item[5:])
    assert truncated_capture(data, len(data) - 5).delta[-1].code == "cut"


@pytest.mark.parametrize(
    ("captured_part", "code"),
    [(ACK_HEADER[:3] + bytes([UNKNOWN]), "bad-type"), (ACK_HEADER + bytes([UNKNOWN]), "bad-block-type")],
    ids=["message type", "block type"],
)
def test_error_before_the_end_of_a_truncated_capture_is_still_reported(captured_part, code):
    message = truncated_capture(captured_part + bytes(9), len(captured_part))
    assert message[Malformed].code == code


@pytest.mark.parametrize("missing", [1, 9], ids=["in the cluster ID", "in the digest"])
def test_invalid_value_and_truncated_capture_are_both_reported(missing):
    data = bytes(Chitchat() / ChitchatSyn(digest=[NodeDigest(node_id=b"\xff"), NodeDigest()], cluster_id="c"))
    syn = truncated_capture(data, len(data) - missing).payload
    assert syn.trouble.code == "bad-utf8"
    assert syn[NotDissected].code == "cut"


def udp_announcing_100_bytes():
    return UDP(sport=1, dport=1, len=100)


@pytest.mark.parametrize(
    ("make_headers", "code"),
    [
        pytest.param(udp_announcing_100_bytes, "cut", id="only UDP"),
        pytest.param(lambda: IP(flags="MF") / udp_announcing_100_bytes(), "first-fragment", id="IPv4 fragment"),
        pytest.param(
            lambda: IPv6() / IPv6ExtHdrFragment(m=1) / udp_announcing_100_bytes(), "first-fragment", id="IPv6 fragment"
        ),
        pytest.param(lambda: UDP(sport=1, dport=1), "bad-type", id="UDP without a length"),
        pytest.param(lambda: IP(proto=253, len=100), "bad-type", id="no UDP"),
    ],
)
def test_code_for_a_missing_type_byte_depends_on_the_ip_and_udp_headers(make_headers, code):
    message = Chitchat(SYN[:3], _underlayer=make_headers().lastlayer())
    assert message.trouble.code == code
