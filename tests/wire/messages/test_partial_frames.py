# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that a message which was only partly read can't be saved or sent short by accident."""

import copy
import random
import subprocess

import pytest
from scapy.config import conf
from scapy.layers.inet import IP, UDP, fragment
from scapy.layers.inet6 import IPv6, IPv6ExtHdrFragment, fragment6
from scapy.layers.l2 import Ether
from scapy.sendrecv import sniff
from scapy.utils import wrpcap

from scapy_chitchat import (
    Block,
    Chitchat,
    ChitchatSession,
    ChitchatSynAck,
    GossipSocket,
    KeyValueOp,
    NodeDigest,
    NodeOp,
    NotDissected,
    UnbuildableError,
    decode,
    key_values,
)
from tests.support.programs import needs_programs
from tests.wire.samples import end_block, unpickled
lazy from scapy_chitchat.wire.messages.partial_frames import warn_of_first_fragment

ETHER = Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02")


def large_message(version=0, block_size=16384):
    noise = random.Random(1)
    keys = [KeyValueOp(key=f"k{index}", value=noise.randbytes(40).hex(), version=index + 1) for index in range(80)]
    digest = [NodeDigest(node_id=f"n{index}") for index in range(10)]
    stream = b"".join(map(bytes, [NodeOp(), *keys]))
    blocks = [Block(type=2, data=stream[start : start + block_size]) for start in range(0, len(stream), block_size)]
    return Chitchat(version=version) / ChitchatSynAck(digest=digest, delta_blocks=[*blocks, end_block()])


def fragments(ip_version=4, ip_id=1, block_size=500):
    datagram = UDP(sport=7280, dport=7280) / large_message(block_size=block_size)
    if ip_version == 4:
        pieces = fragment(IP(src="127.0.0.1", dst="127.0.0.1", id=ip_id) / datagram, 1400)
    else:
        pieces = fragment6(IPv6(src="::1", dst="::1") / IPv6ExtHdrFragment(id=ip_id) / datagram, 1400)
    return [Ether(bytes(ETHER / piece)) for piece in pieces]


def keep_only(packet, name, *layers):
    setattr(packet, name, [item for item in getattr(packet, name) if isinstance(item, layers)])


@pytest.mark.parametrize("duplicate", [lambda frame: frame, lambda frame: frame.copy(), copy.deepcopy, unpickled])
@pytest.mark.parametrize("ip_version", [4, 6])
def test_first_fragment_cannot_be_built_after_its_delta_was_filtered(ip_version, duplicate):
    first = duplicate(fragments(ip_version)[0])
    keep_only(first, "delta", NodeOp, KeyValueOp)
    with pytest.raises(UnbuildableError, match="only part of the message"):
        bytes(first)
    with pytest.raises(UnbuildableError, match="only part of the message"):
        bytes(duplicate(first))


def test_gossip_socket_makes_the_same_check(udp_receiver):
    first = fragments()[0]
    first[UDP].dport = udp_receiver.port
    keep_only(first, "delta", NodeOp, KeyValueOp)
    with GossipSocket("127.0.0.1:0") as sock, pytest.raises(UnbuildableError):
        sock.send(first)
    assert udp_receiver.received() == []


def test_shortened_message_can_be_built_by_itself_and_put_into_a_new_frame():
    message = fragments()[0][Chitchat]
    assert isinstance(message.delta.pop(), NotDissected)
    frame = IP(bytes(IP() / UDP() / Chitchat(bytes(message))))
    assert bytes(frame[Chitchat]) == bytes(message)
    assert len(frame.digest) == 10


@pytest.mark.parametrize("version", [0, 1])
def test_frame_cannot_lose_the_items_beyond_max_items(version, monkeypatch):
    data = bytes(IP() / UDP(sport=7280, dport=7280) / large_message(version))
    monkeypatch.setitem(conf.contribs["chitchat"], "max_items", 5)
    frame = IP(data)
    assert bytes(frame) == data
    keep_only(frame, "digest", NodeDigest)
    with pytest.raises(UnbuildableError):
        bytes(frame)


def test_only_a_script_that_reads_a_list_is_warned_and_only_once(caplog, tmp_path):
    warn_of_first_fragment.cache_clear()
    frames = fragments()
    first = frames[0]
    for harmless in (repr, bytes, copy.deepcopy, unpickled, Ether.summary, lambda frame: frame.show(dump=True)):
        harmless(first)
    wrpcap(str(tmp_path / "copy.pcap"), frames)
    (whole,) = sniff(offline=frames, session=ChitchatSession)
    assert len(whole.delta) == 81
    assert caplog.messages == []

    assert (len(first.digest), type(first.delta[-1])) == (10, NotDissected)
    (warning,) = caplog.messages
    assert "ChitchatSession" in warning


# --- random sequences, judged by tshark ---


def edit_at_random(packet, expected, rng):
    """Edit a message as a script would, and make the same change to ``expected``, the keys of the whole message."""
    keys = [op for op in packet.delta if isinstance(op, KeyValueOp) and isinstance(op.value, str)]
    kind = rng.choice(["filter", "filter the digest", "heartbeat", "value", "remove"])
    if kind == "filter":
        keep_only(packet, "delta", NodeOp, KeyValueOp)
    elif kind == "filter the digest":
        keep_only(packet, "digest", NodeDigest)
    elif kind == "heartbeat":
        packet.digest[0].heartbeat = rng.randrange(100)
    elif kind == "value" and keys:
        key = rng.choice(keys)
        key.value = expected[key.key] = "x" * rng.choice([5, len(key.value)])
    elif keys:
        key = rng.choice(keys)
        packet.delta = [op for op in packet.delta if op is not key]
        del expected[key.key]


@needs_programs("tshark")
def test_random_edits_end_in_a_valid_capture_with_all_the_kept_keys_or_in_an_error(tmp_path):
    saved, expected_keys, errors = [], [], 0
    for seed in range(120):
        rng = random.Random(seed)
        frames = fragments(rng.choice([4, 6]), ip_id=seed + 1, block_size=rng.choice([500, 16384]))
        (whole,) = sniff(offline=frames, session=ChitchatSession)
        expected = {key.key: key.value for _, key in key_values(whole)}
        frames = rng.choice([frames, [whole]])
        for _ in range(rng.randrange(3)):
            edit_at_random(frames[0], expected, rng)
        try:
            list(map(bytes, frames))
        except UnbuildableError:
            errors += 1
            continue
        saved += frames
        expected_keys.append(expected)
    assert min(errors, len(expected_keys)) > 10

    path = tmp_path / "edited.pcap"
    wrpcap(str(path), saved)
    command = ["tshark", "-n", "-r", "-", "-o", "ip.check_checksum:TRUE", "-o", "udp.check_checksum:TRUE", "-Y", "udp"]
    command += ["-Tfields", "-eudp.checksum.status", "-e_ws.expert", "-eudp.payload"]
    output = subprocess.run(command, input=path.read_bytes(), capture_output=True, check=True).stdout.decode()
    for expected, line in zip(expected_keys, output.splitlines(), strict=True):
        checksum_status, complaints, payload = line.split("\t")
        assert (checksum_status, complaints) == ("1", "")
        assert {op.key: op.value for op in decode(bytes.fromhex(payload)).delta[1:]} == expected


def test_first_fragment_that_the_snap_length_has_cut_keeps_its_checksum():
    data = bytes(fragments()[0])
    frame = Ether(data[:400])
    frame.wirelen = len(data)
    frame.digest[0].heartbeat = 7
    assert bytes(frame) != data[:400]
    assert Ether(bytes(frame))[UDP].chksum == Ether(data)[UDP].chksum
