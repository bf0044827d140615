# SPDX-License-Identifier: GPL-2.0-or-later
"""Datagrams that Linux joined before they were captured: on a router, a Syn, the same Syn and an Ack in each frame.

The three captures are of a real kernel: with rx-gro-list, with and without checksums by the sender's network card, and
with rx-udp-gro-forwarding.
"""

from __future__ import annotations

import io
from pathlib import Path

import pytest
from scapy.layers.inet import IP, UDP
from scapy.layers.inet6 import IPv6
from scapy.packet import Packet, Raw
from scapy.sendrecv import sniff

from scapy_chitchat import Chitchat, ChitchatSession, ChitchatSyn, NodeDigest, read_messages
from scapy_chitchat.capture import Counters, notes
from scapy_chitchat.capture.gro import TURN_OFF
from scapy_chitchat.integration.captures import CaptureSocket
from scapy_chitchat.integration.session import BytesSession
from scapy_chitchat.net.packets import PROTOCOL_UDP
from tests.support.capture_files import timed_pcap_bytes
from tests.support.captures import UNUSUAL_CAPTURES
from tests.support.commands import run
from tests.support.packets import EMPTY_ACK, SYN

FOLDER = UNUSUAL_CAPTURES
CAPTURES = ["gro-list.pcap", "gro-list-checksums.pcap", "gro-forwarding.pcap"]
TYPES = ["Syn", "Syn", "Ack"] * 2


def read(*frames: Packet, **options: object) -> tuple[list[bytes], list[str]]:
    """The messages in frames, and the notes about them."""
    counters = Counters()
    data = io.BytesIO(timed_pcap_bytes([(0.0, bytes(each)) for each in frames]))
    found = [each.data for each in read_messages(data, counters=counters, **options)]  # type: ignore[arg-type]
    return found, list(notes(counters))


def datagram(data: bytes, *, checksum: int | None = None, ip: Packet | None = None) -> Packet:
    ip = ip or IP(src="10.0.0.1", dst="10.0.0.2", id=7)
    return type(ip)(bytes(ip / UDP(sport=7280, dport=7280, chksum=checksum) / Raw(data)))


@pytest.mark.parametrize("name", CAPTURES)
def test_read_messages_splits_gro_frames_into_messages(name: str, tmp_path: Path) -> None:
    counters = Counters()
    found = list(read_messages(FOLDER / name, counters=counters))
    assert [(each.frame, each.values()["type"]) for each in found] == list(zip([1, 1, 1, 2, 2, 2], TYPES, strict=True))
    assert [each.findings for each in found] == [[]] * 6
    assert (counters.frames, counters.datagrams, list(notes(counters))) == (2, 6, [])
    copy = str(tmp_path / "copy.pcapng")
    shown = run("read", str(FOLDER / name), "-w", copy).stdout
    assert run("read", copy).stdout == shown
    assert run("read", "--jobs", "2", "--dedup", copy).stdout == shown


@pytest.mark.parametrize("name", CAPTURES)
@pytest.mark.parametrize("session", [ChitchatSession, BytesSession])
def test_sniff_splits_gro_frames_into_messages(name: str, session: type[ChitchatSession]) -> None:
    messages = [each.data for each in read_messages(FOLDER / name)]
    for source in ({"offline": str(FOLDER / name)}, {"opened_socket": CaptureSocket(FOLDER / name)}):
        packets = sniff(session=session, quiet=True, **source)
        assert [bytes(each[UDP].payload) for each in packets] == messages


JOINED = SYN + SYN + EMPTY_ACK
IPV6 = IPv6(src="fd00::1", dst="fd00::2")


@pytest.mark.parametrize("ip", [None, IPV6], ids=["IPv4", "IPv6"])
@pytest.mark.parametrize("signature", [b"", b"\xaa" * 64])
def test_datagram_with_the_checksum_of_its_first_message_is_split(ip: Packet | None, signature: bytes) -> None:
    parts = [signature + each for each in (SYN, SYN, EMPTY_ACK)]
    checksum = datagram(parts[0], ip=ip)[UDP].chksum
    joined = datagram(b"".join(parts), checksum=checksum, ip=ip)
    assert read(joined, skip_bytes=len(signature)) == ([SYN, SYN, EMPTY_ACK], [])


def test_messages_that_were_sent_as_one_datagram_are_not_split() -> None:
    """A node ignores what follows the first message, and so does who reads the capture."""
    assert read(datagram(JOINED)) == ([JOINED], [])
    assert read(datagram(JOINED, checksum=0)) == ([JOINED], [])


def test_loopback_datagram_is_never_split() -> None:
    local = IP(src="127.0.0.1", dst="127.0.0.2", id=7)
    first = datagram(SYN, ip=local)[UDP].chksum
    assert read(datagram(JOINED, checksum=first, ip=local)) == ([JOINED], [])


def test_inconclusive_checksum_gives_a_note_on_turning_gro_off() -> None:
    found, (note,) = read(datagram(JOINED, checksum=0x1234))
    assert found == [JOINED]
    assert note.startswith("1 datagram with several messages, of which only the first was read")
    assert note.endswith(TURN_OFF)


def test_datagram_is_not_split_if_its_last_message_is_the_longest() -> None:
    first = datagram(EMPTY_ACK)[UDP].chksum
    assert read(datagram(EMPTY_ACK + SYN, checksum=first)) == ([EMPTY_ACK + SYN], [])


def test_header_lookalike_inside_a_message_does_not_split_it() -> None:
    """As captured where it was sent, the checksum is only the sum of addresses and length."""
    entry = NodeDigest(node_id="n" * 100, generation_id=int.from_bytes(EMPTY_ACK[:4], "little"))
    syn = bytes(Chitchat() / ChitchatSyn(cluster_id="c", digest=[entry]))
    assert EMPTY_ACK[:4] in syn[4:]
    packet = datagram(syn)
    partial = (int.from_bytes(bytes(packet)[12:20], "big") + PROTOCOL_UDP + 8 + len(syn)) % 0xFFFF
    for checksum in (partial, 0x1234):
        assert read(datagram(syn, checksum=checksum)) == ([syn], [])
