# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that an edited message is saved as a valid frame, and that all other frames keep their bytes."""

import copy
import gc
import random
import socket
import subprocess
import weakref
from dataclasses import dataclass

import pytest
from scapy.layers.inet import IP, UDP
from scapy.layers.inet6 import IPv6
from scapy.layers.l2 import GRE, LLC, SNAP, Dot1Q, Dot3, Ether
from scapy.layers.ppp import PPP, PPPoE
from scapy.layers.vxlan import VXLAN
from scapy.packet import Padding, Raw
from scapy.sendrecv import sniff
from scapy.utils import rdpcap, wrpcap

from scapy_chitchat import (
    Block,
    Chitchat,
    ChitchatAck,
    ChitchatSession,
    ChitchatSynAck,
    GossipSocket,
    KeyValueOp,
    NodeDigest,
    NodeOp,
    decode,
)
from tests.support.programs import needs_programs
from tests.wire.samples import draw, unpickled

ETHER = Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02")
IPV4 = IP(src="127.0.0.2", dst="127.0.0.3")
IPV6 = IPv6(src="::1", dst="::1")
GOSSIP = UDP(sport=7280, dport=7280)
TUNNEL = UDP(sport=50000, dport=4789) / VXLAN(flags="Instance", vni=5)
COMMON_HEADERS = {
    "IPv4": ETHER / IPV4,
    "IPv6": ETHER / IPV6,
    "VLAN": ETHER / Dot1Q(vlan=5) / IPV4,
    "IPv4 in VXLAN": ETHER / IPV4 / TUNNEL / ETHER / IPV4,
    "IPv6 in VXLAN": ETHER / Dot1Q(vlan=5) / IPV6 / TUNNEL / ETHER / IPV6,
}
RARE_HEADERS = {
    "GRE": ETHER / IPV4 / GRE(chksum_present=1) / IPV4,
    "PPPoE": ETHER / PPPoE() / PPP() / IPV4,
    "802.3": Dot3(src=ETHER.src, dst=ETHER.dst) / LLC() / SNAP() / IPV4,
}


def syn_ack(version=0):
    digest = [NodeDigest(node_id=name) for name in "abc"]
    delta = [NodeOp(node_id="a"), KeyValueOp(key="k", value="v", version=1)]
    return Chitchat(version=version) / ChitchatSynAck(digest=digest, delta=delta)


def offloaded_frame():
    """Return a captured frame with a wrong UDP checksum, so that its bytes show whether that was computed again."""
    return Ether(bytes(ETHER / IPV4 / UDP(sport=7280, dport=7280, chksum=0x1234) / syn_ack()))


def is_valid(frame, headers=COMMON_HEADERS["IPv4"], udp=GOSSIP):
    return bytes(frame) == bytes(headers / udp / frame[Chitchat].do_build())


# --- single edits ---

EDITS = [
    "frame.delta[1].value = 'longer'",
    "frame.digest[0].heartbeat = 7",
    "frame.digest[0].heartbeat = frame.digest[0].heartbeat",
    "del frame.digest[0].node_id",
    "frame.digest[0].add_payload(NodeDigest())",
    "frame.digest.pop()",
    "frame.digest.reverse()",
    "frame.digest[1:] = []",
    "frame.digest += [NodeDigest()]",
    "frame.digest = []",
    "del frame.delta",
    "frame.delta_blocks.insert(0, Block())",
    "frame.delta_blocks[0].data = b''",
    "frame[Chitchat].version = 1",
    "frame[Chitchat].payload = ChitchatAck()",
    "frame[ChitchatSynAck] = ChitchatAck()",
    "frame.add_payload(b'trailing')",
]
DUPLICATES = {"copy": lambda frame: frame.copy(), "copy.copy": copy.copy, "pickle": unpickled}
"""The ways to get a frame that shares nothing with its original. A draw shares its lists."""


def execute(statement, frame):
    layers = (Block, Chitchat, ChitchatAck, ChitchatSynAck, NodeDigest)
    exec(statement, {"frame": frame, **{layer.__name__: layer for layer in layers}})


@pytest.mark.parametrize("statement", EDITS)
def test_edit_gives_a_valid_frame_and_leaves_other_copies_alone(statement):
    for duplicate in DUPLICATES.values():
        original = offloaded_frame()
        captured = bytes(original)
        edited, untouched = duplicate(original), duplicate(original)
        execute(statement, edited)
        assert is_valid(edited)
        assert bytes(original) == captured

        execute(statement, original)
        assert is_valid(original)
        assert bytes(untouched) == captured


@pytest.mark.parametrize("name", RARE_HEADERS)
def test_lengths_and_checksums_of_other_layers_follow_too(name):
    frame = Ether(bytes(RARE_HEADERS[name] / GOSSIP / syn_ack()))
    frame.delta[1].value = "longer"
    assert is_valid(frame, RARE_HEADERS[name])


def test_editing_a_shared_list_updates_a_frame_and_all_its_draws():
    frame = offloaded_frame()
    first = draw(frame)
    second = draw(first)
    first.digest.pop()
    assert [is_valid(packet) for packet in (frame, first, second)] == [True] * 3


def test_replacing_the_list_of_a_draw_leaves_its_original_alone():
    frame = offloaded_frame()
    drawn = draw(frame)
    drawn.digest = []
    assert is_valid(drawn)
    assert bytes(frame) == frame.original


@pytest.mark.parametrize("layer", [UDP, Chitchat, ChitchatSynAck, NodeDigest])
def test_editing_a_copy_of_a_part_leaves_the_frame_alone(layer):
    frame = offloaded_frame()
    frame[layer].copy().getlayer(NodeDigest).heartbeat = 7
    assert bytes(frame) == frame.original


def test_item_that_is_in_a_second_message_still_updates_its_first_frame():
    frame = offloaded_frame()
    other = ChitchatAck(delta=list(frame.delta))
    assert bytes(frame) == frame.original
    other.delta[1].value = "longer"
    assert is_valid(frame)


def test_values_that_the_user_has_set_stay_and_so_does_a_checksum_of_zero():
    frame = IP(bytes(IPV4 / UDP(sport=7280, dport=7280, chksum=0) / syn_ack()))
    frame[IP].len = 77
    frame.digest.pop()
    frame[IP].chksum = 5
    frame.digest.pop()
    for packet in (frame, unpickled(frame)):
        assert (packet[IP].len, packet[IP].chksum, packet[UDP].chksum) == (77, 5, 0)


@pytest.mark.parametrize(
    "data",
    [lambda: bytes(IPV4 / GOSSIP / syn_ack())[:-5], lambda: bytes(IPV4 / GOSSIP / (bytes(syn_ack()) * 2))],
    ids=["truncated", "joined by Linux"],
)
def test_frame_that_is_not_exactly_one_datagram_keeps_its_headers(data):
    frame = IP(data())
    frame.digest[0].heartbeat = 7
    assert bytes(frame) != data()
    assert bytes(frame)[:28] == data()[:28]


def test_message_that_only_the_session_finds_is_updated_too(tmp_path):
    on_a_taken_port = UDP(sport=7281, dport=4789)
    wrpcap(str(tmp_path / "in.pcap"), ETHER / IPV4 / on_a_taken_port / Raw(bytes(syn_ack())))
    (frame,) = sniff(offline=str(tmp_path / "in.pcap"), session=ChitchatSession)
    for packet in (unpickled(frame), frame):
        packet.digest.pop()
        assert is_valid(packet, udp=on_a_taken_port)


def test_empty_list_does_not_keep_its_frame_alive():
    frame = Ether(bytes(ETHER / IPV4 / GOSSIP / Chitchat() / ChitchatAck()))
    delta, body = frame.delta, weakref.ref(frame[ChitchatAck])
    del frame
    gc.collect()
    assert body() is None
    delta.append(NodeOp())


def test_gossip_socket_sends_the_padding_of_the_user_but_not_that_of_the_frame():
    with socket.socket(type=socket.SOCK_DGRAM) as node, GossipSocket("127.0.0.1:0") as sock:
        node.bind(("127.0.0.1", 0))
        node.settimeout(5)
        headers = ETHER / IP(dst="127.0.0.1") / UDP(sport=7280, dport=node.getsockname()[1])
        frame = Ether(bytes(headers / syn_ack()) + b"ethernet")
        frame.digest.pop()
        message = frame[Chitchat].do_build()
        for packet, expected in [(frame, b""), (frame.copy(), b""), (frame / Padding(b"mine"), b"mine")]:
            sock.send(packet)
            assert node.recv(2000) == message + expected


@pytest.mark.parametrize("headers", COMMON_HEADERS.values(), ids=COMMON_HEADERS)
def test_edit_drops_the_frame_check_sequence(headers):
    frame = Ether(bytes(headers / GOSSIP / syn_ack()) + b"\1\2\3\4")
    frame.delta[1].value = "longer"
    assert is_valid(frame, headers)


def test_padding_that_the_user_has_changed_survives_an_edit():
    frame = Ether(bytes(ETHER / IPV4 / GOSSIP / syn_ack()) + bytes(4))
    frame[Padding].load = b"mine"
    frame.delta[1].value = "longer"
    assert bytes(frame).endswith(b"mine")


def test_ipv4_checksum_of_zero_is_computed_again():
    headers = ETHER / IP(src=IPV4.src, dst=IPV4.dst, id=0)
    headers.id = Ether(bytes(headers / GOSSIP / syn_ack()))[IP].chksum  # cancels out the rest of the header
    frame = Ether(bytes(headers / GOSSIP / syn_ack()))
    assert frame[IP].chksum == 0
    frame.delta[1].value = "longer"
    assert is_valid(frame, headers)


# --- random sequences, judged by tshark ---


@dataclass
class Tracked:
    """A frame, and what it should contain."""

    frame: Ether
    node_ids: list[str]
    value: str
    captured: bytes | None
    """The bytes that the frame must still have, or None once it has been changed."""


def edit(tracked, rng):
    frame, text = tracked.frame, "x" * rng.randrange(1, 40)
    kind = rng.choice(["value", "rename", "append", "pop", "assign", "version"])
    if kind == "value":
        frame.delta[1].value = tracked.value = text
    elif kind == "rename":
        frame.digest[0].node_id = tracked.node_ids[0] = text
    elif kind == "pop" and len(tracked.node_ids) > 1:
        frame.digest.pop()
        tracked.node_ids.pop()
    elif kind == "assign":
        frame.digest = frame.digest[::-1]
        tracked.node_ids.reverse()
    elif kind == "version":
        frame[Chitchat].version = 1 - frame[Chitchat].version
    else:
        frame.digest.append(NodeDigest(node_id=text))
        tracked.node_ids.append(text)
    tracked.captured = None


def read(tracked, _rng):
    frame = tracked.frame
    assert all([frame.show(dump=True), frame.summary(), frame.command(), frame.delta_blocks, bytes(draw(frame))])


def duplicated(tracked, rng):
    frame = rng.choice(list(DUPLICATES.values()))(tracked.frame)
    return Tracked(frame, list(tracked.node_ids), tracked.value, tracked.captured)


def under_new_layers(tracked, rng):
    headers = rng.choice(list(COMMON_HEADERS.values()))
    message = tracked.frame[Chitchat]
    udp = message.underlayer
    # A checksum that is still set belongs to the old addresses, as anywhere in Scapy.
    can_keep_udp = udp.chksum is None and rng.random() < 0.5
    frame = headers / udp if can_keep_udp else headers / GOSSIP / message
    return Tracked(frame, list(tracked.node_ids), tracked.value, captured=None)


def random_frames(seed, folder):
    """Capture a frame with each kind of headers, and return all the frames that random steps make of them."""
    rng = random.Random(seed)
    path = str(folder / "captured.pcap")
    udp = UDP(sport=7280, dport=7280, chksum=0x1234)
    captured = [bytes(headers / udp / syn_ack(rng.randrange(2))) for headers in COMMON_HEADERS.values()]
    wrpcap(path, [Ether(data + bytes(rng.choice([0, 6]))) for data in captured])
    frames = [Tracked(frame, list("abc"), "v", frame.original) for frame in rdpcap(path)]
    for _ in range(25):
        step = rng.choice([edit, edit, read, duplicated, duplicated, under_new_layers])
        if new := step(rng.choice(frames), rng):
            frames.append(new)
    return frames


@needs_programs("tshark")
def test_random_steps_give_valid_frames_with_the_edits_and_keep_all_others(tmp_path):
    frames = [tracked for seed in range(15) for tracked in random_frames(seed, tmp_path)]
    untouched = [tracked for tracked in frames if tracked.captured]
    edited = [tracked for tracked in frames if not tracked.captured]
    assert min(len(untouched), len(edited)) > 50
    for tracked in untouched:
        assert (bytes(tracked.frame), tracked.frame.wirelen) == (tracked.captured, len(tracked.captured))

    path = tmp_path / "edited.pcap"
    wrpcap(str(path), [tracked.frame for tracked in edited])
    fields = ["frame.len", "frame.cap_len", "ip.checksum.status", "udp.checksum.status", "_ws.expert", "udp.payload"]
    command = ["tshark", "-n", "-r", "-", "-o", "ip.check_checksum:TRUE", "-o", "udp.check_checksum:TRUE", "-Tfields"]
    command += [f"-e{field}" for field in fields]
    output = subprocess.run(command, input=path.read_bytes(), capture_output=True, check=True).stdout.decode()

    good = {"1"}
    for tracked, line in zip(edited, output.splitlines(), strict=True):
        length, captured_length, ip_status, udp_status, complaints, payloads = line.split("\t")
        assert (length, complaints) == (captured_length, "")
        assert set(udp_status.split(",")) == good
        assert set(ip_status.split(",")) == (good if IP in tracked.frame else {""})
        message = decode(bytes.fromhex(payloads.split(",")[-1]))
        assert [entry.node_id for entry in message.digest] == tracked.node_ids
        assert message.delta[1].value == tracked.value
