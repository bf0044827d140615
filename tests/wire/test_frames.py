# SPDX-License-Identifier: GPL-2.0-or-later
"""Frames whose IP and UDP lengths no longer match their message: what ``findings`` says, and what copies do."""

import copy
import pickle

import pytest
from scapy.all import GRE, IP, UDP, Dot1Q, Ether, IPOption_NOP, IPv6, Raw, fragment, rdpcap
from scapy.layers.inet6 import IPv6ExtHdrDestOpt, IPv6ExtHdrFragment, fragment6
from scapy.layers.vxlan import VXLAN

from scapy_chitchat import Chitchat, ChitchatBadCluster, ChitchatSyn, NodeDigest, findings, read_messages
from tests.support import PCAPS

LINK = Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02")
V4 = IP(src="127.0.0.2", dst="127.0.0.3")
V6 = IPv6(src="::1", dst="::1")
VXLAN_TUNNEL = UDP(sport=50000) / VXLAN(flags="Instance", vni=5)
HEADERS = {
    "IPv4": LINK / V4,
    "IPv4 options": LINK / Dot1Q() / IP(src=V4.src, dst=V4.dst, options=[IPOption_NOP()] * 4),
    "IPv6": LINK / V6,
    "IPv6 options": LINK / V6 / IPv6ExtHdrDestOpt(),
    "GRE": LINK / V6 / GRE() / V4,
    "VXLAN": LINK / V4 / VXLAN_TUNNEL / LINK / V6,
}
EACH_HEADER = pytest.mark.parametrize("headers", HEADERS.values(), ids=HEADERS)
SYN = Chitchat() / ChitchatSyn(digest=[NodeDigest(node_id="node")], cluster_id="c" * 200)

COPIES = {
    "copy": lambda frame: frame.copy(),
    "copy.copy": copy.copy,
    "deepcopy": copy.deepcopy,
    "pickle": lambda frame: pickle.loads(pickle.dumps(frame)),
    "iteration": lambda frame: next(iter(frame)),
    "stacking": lambda frame: frame.clone_with(**frame.fields) / frame.payload,
    "copy of a pickle": lambda frame: pickle.loads(pickle.dumps(frame.copy())).copy(),
}


def captured(headers, message=SYN, padding=0):
    return Ether(bytes(headers / UDP() / message) + bytes(padding))


def lengths_in(frame):
    layers = [layer for layer in frame.iterpayloads() if isinstance(layer, IP | IPv6 | UDP)]
    return [(layer, "plen" if isinstance(layer, IPv6) else "len") for layer in layers]


def codes(packet):
    return [finding.code for finding in findings(packet)]


@EACH_HEADER
@pytest.mark.parametrize("padding", [0, 4])
def test_findings_reports_each_stale_length_that_would_truncate_the_message(headers, padding):
    for stale in range(len(lengths_in(captured(headers)))):
        frame = captured(headers, padding=padding)
        frame.cluster_id += "x"
        lengths = lengths_in(frame)
        stale_layer, stale_field = lengths.pop(stale)
        for layer, field in lengths:
            delattr(layer, field)
        (finding,) = findings(frame)
        assert (finding.code, finding.severity) == ("string-short", "error")
        assert f"{type(stale_layer).__name__}.{stale_field}" in finding.detail
        assert codes(frame[Chitchat]) == []
        delattr(stale_layer, stale_field)
        assert codes(frame) == []


@EACH_HEADER
def test_findings_reports_a_length_beyond_the_message_as_cut(headers):
    frame = captured(headers, padding=4)
    frame.cluster_id = frame.cluster_id[:-1]
    assert codes(frame) == ["cut"]


@EACH_HEADER
def test_unedited_frames_have_the_findings_of_their_message(headers):
    frames = [captured(headers, Chitchat() / ChitchatBadCluster(), padding=14)]
    data = bytes(captured(headers, SYN / b"trailing", padding=4))
    frames += [Ether(data[:-missing]) for missing in range(1, 20)]
    for frame in frames:
        assert findings(frame) == findings(frame.copy()) == findings(frame[Chitchat]), frame


@pytest.mark.parametrize("name", ["v0-three-nodes.pcap", "v0-ipv6.pcap", "v0-large-fragmented.pcap.gz"])
def test_real_frames_have_the_findings_of_their_message(name):
    frames = [frame for frame in rdpcap(str(PCAPS / name), count=150) if Chitchat in frame]
    assert list(map(findings, frames)) == [findings(frame[Chitchat]) for frame in frames] != []


def test_ip_length_of_zero_is_not_stale():
    assert codes(Ether(bytes(LINK / IP(src=V4.src, dst=V4.dst, len=0) / UDP() / SYN))) == []


def test_checking_a_length_does_not_resolve_mac_addresses(monkeypatch):
    monkeypatch.setattr("scapy.layers.l2.Neighbor.resolve", lambda *_: pytest.fail("an address was resolved"))
    assert codes(Ether() / IP(dst=V4.dst, len=150) / VXLAN_TUNNEL / Ether() / V4 / UDP() / SYN) == ["string-short"]


def reading(frame):
    try:
        return [(message.data, message.datagram.cut) for message in read_messages([frame], [7280])]
    except ValueError as error:
        return type(error)


def partial_frames():
    whole = LINK / V4 / UDP() / SYN
    in_ipv6 = V6 / IPv6ExtHdrFragment() / UDP() / SYN
    invalid_at_first = LINK / V4 / UDP() / Chitchat() / ChitchatSyn(digest=[NodeDigest(node_id=b"\xff")] * 9)
    return {
        "IPv4 fragment": bytes(fragment(whole, 120)[0]),
        "IPv6 fragment": bytes(LINK / fragment6(in_ipv6, 160)[0]),
        "snap length": bytes(whole)[:150],
        "snap length after an error": bytes(invalid_at_first)[:150],
        "snap length in trailing bytes": bytes(whole / Raw(bytes(50)))[:-9],
    }


EDITS = {
    "none": "",
    "longer": "f[NodeDigest].node_id += 'xx'",
    "shorter": "f[NodeDigest].node_id = ''",
    "same size": "f[NodeDigest].heartbeat = 7",
}


@pytest.mark.parametrize("duplicate", COPIES.values(), ids=COPIES)
def test_copy_of_a_frame_is_read_like_the_original(duplicate):
    partial = partial_frames()
    for name, data in {**partial, **{name: bytes(captured(headers)) for name, headers in HEADERS.items()}}.items():
        for kind, edit in EDITS.items():
            original, edited_copy = Ether(data), duplicate(Ether(data))
            for frame in (original, edited_copy):
                exec(edit, {"f": frame, "NodeDigest": NodeDigest})
            expected = reading(original), codes(original), bytes(original)
            assert (expected[0] is ValueError) == (name in partial and kind in ("longer", "shorter")), (name, kind)
            for frame in (edited_copy, duplicate(original)):
                assert (reading(frame), codes(frame), bytes(frame)) == expected, (name, kind)


@pytest.mark.parametrize("duplicate", COPIES.values(), ids=COPIES)
def test_replacing_the_message_in_a_copy_of_a_fragment_makes_read_messages_raise(duplicate):
    frame = duplicate(Ether(partial_frames()["IPv4 fragment"]))
    frame[UDP].payload = Chitchat() / ChitchatSyn()
    assert reading(frame) is ValueError


def test_copy_copy_of_an_edited_frame_has_its_own_message():
    frame = captured(LINK / V4)
    frame.cluster_id = "edited"
    copy.copy(frame).cluster_id = "copy"
    assert frame.cluster_id == "edited"


@pytest.mark.parametrize(("layer", "field"), [(Ether, "src"), (IP, "ttl"), (IP, "len"), (UDP, "dport")])
def test_findings_ignores_a_header_field_with_an_empty_list_of_values(layer, field):
    frame = Ether(bytes(LINK / V4 / UDP(sport=7280, dport=7280) / SYN))
    frame[layer].setfieldval(field, [])
    assert findings(frame) == []
