# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests frames whose IP and UDP lengths no longer match their message.

Scapy keeps the lengths that it has dissected, so they go stale when the whole UDP payload is replaced. They also don't
match in a partly captured frame, which must not be mistaken for an edited one.
"""

import copy

import pytest
from scapy.fields import RawVal
from scapy.layers.inet import IP, UDP, IPOption_NOP, fragment
from scapy.layers.inet6 import IPv6, IPv6ExtHdrDestOpt, IPv6ExtHdrFragment, fragment6
from scapy.layers.l2 import GRE, Dot1Q, Ether
from scapy.layers.vxlan import VXLAN
from scapy.packet import Raw
from scapy.utils import rdpcap

from scapy_chitchat import Chitchat, ChitchatBadCluster, ChitchatSyn, NodeDigest, findings, read_messages
from scapy_chitchat.wire.edits.frame_lengths import partial_size, prevent_address_resolution, wrong_lengths
from scapy_chitchat.wire.errors import UnbuildableError
from tests.support import PCAPS
from tests.wire.samples import draw, finding_codes, unpickled

ETHER = Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02")
IPV4 = IP(src="127.0.0.2", dst="127.0.0.3")
IPV6 = IPv6(src="::1", dst="::1")
VXLAN_TUNNEL = UDP(sport=50000) / VXLAN(flags="Instance", vni=5)
HEADERS = {
    "IPv4": ETHER / IPV4,
    "IPv4 options": ETHER / Dot1Q() / IP(src=IPV4.src, dst=IPV4.dst, options=[IPOption_NOP()] * 4),
    "IPv6": ETHER / IPV6,
    "IPv6 options": ETHER / IPV6 / IPv6ExtHdrDestOpt(),
    "GRE": ETHER / IPV6 / GRE() / IPV4,
    "VXLAN": ETHER / IPV4 / VXLAN_TUNNEL / ETHER / IPV6,
}
every_header = pytest.mark.parametrize("headers", HEADERS.values(), ids=HEADERS)


def syn():
    return Chitchat() / ChitchatSyn(digest=[NodeDigest(node_id="node")], cluster_id="c" * 200)


def frame_bytes(headers, message):
    return bytes(headers / UDP() / message)


def captured_syn(headers, padding=0):
    return Ether(frame_bytes(headers, syn()) + bytes(padding))


def replace_message(frame, cluster_id):
    """Replace the whole UDP payload with a Syn for another cluster. Unlike an edit, that leaves the lengths alone."""
    udp = frame[Chitchat].underlayer
    message = frame[Chitchat].copy()
    message.cluster_id = cluster_id
    udp.remove_payload()
    udp.add_payload(message)


def length_fields(frame):
    """Return the layer and the field name of each IP, IPv6 and UDP length in a frame."""
    layers = [layer for layer in frame.iterpayloads() if isinstance(layer, IP | IPv6 | UDP)]
    return [(layer, "plen" if isinstance(layer, IPv6) else "len") for layer in layers]


# --- findings ---


@every_header
@pytest.mark.parametrize("padding", [0, 4])
def test_findings_reports_each_stale_length_that_would_truncate_the_message(headers, padding):
    for index in range(len(length_fields(captured_syn(headers)))):
        frame = captured_syn(headers, padding)
        replace_message(frame, frame.cluster_id + "x")
        other_lengths = length_fields(frame)
        stale_layer, stale_field = other_lengths.pop(index)
        for layer, field in other_lengths:
            delattr(layer, field)

        (finding,) = findings(frame)
        assert (finding.code, finding.severity) == ("string-short", "error")
        assert f"{type(stale_layer).__name__}.{stale_field}" in finding.detail
        assert finding_codes(frame[Chitchat]) == []

        delattr(stale_layer, stale_field)
        assert finding_codes(frame) == []


@every_header
def test_findings_reports_a_length_beyond_the_message_as_cut(headers):
    frame = captured_syn(headers, padding=4)
    replace_message(frame, frame.cluster_id[:-1])
    assert finding_codes(frame) == ["cut"]


@every_header
def test_padded_and_truncated_frames_have_the_findings_of_their_message(headers):
    padded = frame_bytes(headers, Chitchat() / ChitchatBadCluster()) + bytes(14)
    data = frame_bytes(headers, syn() / b"trailing") + bytes(4)
    # These end in the padding, just before it, in the trailing bytes, just before those, and in the message.
    truncated = [data[:-missing] for missing in (1, 4, 5, 12, 13)]
    for frame in map(Ether, [padded, *truncated]):
        assert findings(frame) == findings(frame.copy()) == findings(frame[Chitchat]), frame


@pytest.mark.parametrize("name", ["v0-three-nodes.pcap", "v0-ipv6.pcap", "v0-large-fragmented.pcap.gz"])
def test_real_frames_have_the_findings_of_their_message(name):
    frames = [frame for frame in rdpcap(str(PCAPS / name), count=50) if Chitchat in frame]
    assert frames != []
    assert [findings(frame) for frame in frames] == [findings(frame[Chitchat]) for frame in frames]


def test_ip_length_of_zero_is_not_stale():
    """That's what captures have for jumbograms, and with segmentation offload."""
    assert finding_codes(captured_syn(ETHER / IP(src=IPV4.src, dst=IPV4.dst, len=0))) == []


def test_findings_ignores_a_length_that_is_raw_bytes():
    assert finding_codes(IPV4 / UDP(len=RawVal(b"\0\1")) / syn()) == []


@pytest.mark.parametrize(("layer", "field"), [(Ether, "src"), (IP, "ttl"), (IP, "len"), (UDP, "dport")])
def test_findings_ignores_a_header_field_with_an_empty_list_of_values(layer, field):
    frame = captured_syn(ETHER / IPV4)
    frame[layer].setfieldval(field, [])
    assert findings(frame) == []


def test_checking_a_length_does_not_resolve_mac_addresses(monkeypatch):
    monkeypatch.setattr("scapy.layers.l2.Neighbor.resolve", lambda *_: pytest.fail("an address was resolved"))
    frame = Ether() / IP(dst=IPV4.dst, len=150) / VXLAN_TUNNEL / Ether() / IPV4 / UDP() / syn()
    assert finding_codes(frame) == ["string-short"]


def test_prevent_address_resolution_only_fills_in_missing_destinations():
    frame = Ether() / IPV4 / VXLAN_TUNNEL / ETHER
    prevent_address_resolution(frame)
    assert [frame[Ether:1].dst, frame[Ether:2].dst] == ["ff:ff:ff:ff:ff:ff", ETHER.dst]


# --- wrong_lengths and partial_size ---


def test_wrong_lengths_lists_only_stale_lengths_from_the_inside_out():
    frame = captured_syn(ETHER / IPV4)
    message = frame[Chitchat]
    assert wrong_lengths(frame, message, size=len(message)) == []

    stale_lengths = wrong_lengths(frame, message, size=len(message) + 3)
    assert [(type(length.layer), length.missing) for length in stale_lengths] == [(UDP, 3), (IP, 3)]


def test_wrong_lengths_is_empty_for_a_message_that_is_not_in_the_frame():
    assert wrong_lengths(captured_syn(ETHER / IPV4), syn(), size=9999) == []


@pytest.mark.parametrize(("missing", "is_partial"), [(0, False), (1, True)])
def test_partial_size_is_none_unless_bytes_are_missing(missing, is_partial):
    data = frame_bytes(ETHER / IPV4, syn())
    message = Ether(data[: len(data) - missing])[Chitchat]
    assert partial_size(message) == (len(syn()) - missing if is_partial else None)


def test_partial_size_is_none_for_the_payload_of_another_layer():
    packet = IP(bytes(IP(id=9999, proto=253) / b"data"))  # the id is where UDP has its length
    assert partial_size(packet.payload) is None


# --- copies of a frame ---

FRAME_COPY_METHODS = {
    "copy": lambda frame: frame.copy(),
    "copy.copy": copy.copy,
    "deepcopy": copy.deepcopy,
    "pickle": unpickled,
    "draw": draw,
    "stacking": lambda frame: frame.clone_with(**frame.fields) / frame.payload,
    "copy of a pickle": lambda frame: unpickled(frame.copy()).copy(),
}


def first_ipv4_fragment():
    return bytes(fragment(ETHER / IPV4 / UDP() / syn(), 120)[0])


def syn_with_invalid_utf8():
    return Chitchat() / ChitchatSyn(digest=[NodeDigest(node_id=b"\xff")] * 9)


PARTIAL_FRAMES = {
    "IPv4 fragment": first_ipv4_fragment,
    "IPv6 fragment": lambda: bytes(ETHER / fragment6(IPV6 / IPv6ExtHdrFragment() / UDP() / syn(), 160)[0]),
    "snap length": lambda: frame_bytes(ETHER / IPV4, syn())[:150],
    "snap length after an error": lambda: frame_bytes(ETHER / IPV4, syn_with_invalid_utf8())[:150],
    "snap length in trailing bytes": lambda: frame_bytes(ETHER / IPV4, syn() / Raw(bytes(50)))[:-9],
}
COMPLETE_FRAMES = {
    "IPv4": lambda: frame_bytes(HEADERS["IPv4"], syn()),
    "IPv6 options": lambda: frame_bytes(HEADERS["IPv6 options"], syn()),
    "VXLAN": lambda: frame_bytes(HEADERS["VXLAN"], syn()),
}
ALL_FRAMES = PARTIAL_FRAMES | COMPLETE_FRAMES

RESIZING_EDITS = {"longer": {"node_id": "longer"}, "shorter": {"node_id": ""}}
ALL_EDITS = {"no edit": {}, "same size": {"heartbeat": 7}, **RESIZING_EDITS}


def edit_first_entry(frame, fields):
    for name, value in fields.items():
        frame[NodeDigest].setfieldval(name, value)
    return frame


def read_frame(frame):
    """Return what ``read_messages`` gets from a frame, or ValueError if it rejects the frame."""
    try:
        return [(message.data, message.datagram.cut) for message in read_messages([frame], [7280])]
    except ValueError:
        return ValueError


@pytest.mark.parametrize("frame_name", ALL_FRAMES)
def test_read_messages_only_rejects_a_frame_that_is_both_partial_and_resized(frame_name):
    data = ALL_FRAMES[frame_name]()
    rejected = [
        name for name, edit in ALL_EDITS.items() if read_frame(edit_first_entry(Ether(data), edit)) is ValueError
    ]
    assert rejected == (list(RESIZING_EDITS) if frame_name in PARTIAL_FRAMES else [])


@pytest.mark.parametrize("edit", ALL_EDITS.values(), ids=ALL_EDITS)
@pytest.mark.parametrize("make_frame", ALL_FRAMES.values(), ids=ALL_FRAMES)
def test_copy_of_a_frame_is_read_like_the_original(make_frame, edit):
    def observe(frame):
        try:
            built = bytes(frame)
        except UnbuildableError:
            built = UnbuildableError
        return read_frame(frame), finding_codes(frame), built

    data = make_frame()
    original = edit_first_entry(Ether(data), edit)
    expected = observe(original)
    for name, duplicate in FRAME_COPY_METHODS.items():
        if expected[-1] is not UnbuildableError:  # some ways to copy a frame begin by building it
            assert observe(duplicate(original)) == expected, f"edit, then {name}"
        if edit:
            assert observe(edit_first_entry(duplicate(Ether(data)), edit)) == expected, f"{name}, then edit"


@pytest.mark.parametrize("duplicate", FRAME_COPY_METHODS.values(), ids=FRAME_COPY_METHODS)
def test_replacing_the_message_in_a_copy_of_a_fragment_makes_read_messages_raise(duplicate):
    frame = duplicate(Ether(first_ipv4_fragment()))
    frame[UDP].payload = Chitchat() / ChitchatSyn()
    assert read_frame(frame) is ValueError


def test_copy_copy_of_an_edited_frame_has_its_own_message():
    frame = captured_syn(ETHER / IPV4)
    frame.cluster_id = "edited"
    copy.copy(frame).cluster_id = "copy"
    assert frame.cluster_id == "edited"
