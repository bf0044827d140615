# SPDX-License-Identifier: GPL-2.0-or-later
"""What makes the dissector a good citizen: preferences, heuristic, Decode As, data sources."""

from __future__ import annotations

from pathlib import Path

import pytest
from scapy.layers.inet import ICMP, IP, UDP, fragment
from scapy.packet import Packet, Raw
from scapy.utils import wrpcap

from scapy_chitchat import (
    Block,
    Chitchat,
    ChitchatAck,
    ChitchatSyn,
    KeyValueOp,
    NodeDigest,
    NodeOp,
)
from tests.support import PCAPS
from tests.support.capture_files import write_datagrams
from tests.support.dissecting import PROD_SYN, field_values, info_column
from tests.support.tsharks import Tshark, every_dissector

pytestmark = pytest.mark.long


# --- which datagrams ---


@every_dissector
@pytest.mark.parametrize(
    ("options", "taken", "others"),
    [
        (
            "",
            [(7280, PROD_SYN), (10000, PROD_SYN), (4444, PROD_SYN), (7280, b"\x53\xb0\x09")],
            [
                (7280, b"something else"),
                (10000, b"something else"),
                (7280, b"signed: " + PROD_SYN),
                (4444, b"\x53\xb0\xff\x00" + bytes(20)),
                (4444, b"\x53\xb0\x00\xff" + bytes(20)),
                (4444, b"\x53\xb0\x00"),
                (5353, PROD_SYN),
            ],
        ),
        (
            "-o chitchat.skip_bytes:8",
            [(7280, b"signed: " + PROD_SYN), (4444, b"signed: " + PROD_SYN)],
            [(7280, b"signed: ")],
        ),
        ("--disable-heuristic chitchat_udp", [], [(4444, PROD_SYN)]),
        ("-o chitchat.ports:7280", [(7280, b"something else")], []),
        ("-o chitchat.ports:4444", [(4444, b"something else")], [(7280, b"something else")]),
        ("-o chitchat.ports:", [], [(7280, b"something else")]),
        ("-d udp.port==4444,chitchat -d udp.port==5353,chitchat", [(4444, b"something else"), (5353, PROD_SYN)], []),
    ],
)
def test_default_ports_need_the_magic_number_and_other_ports_a_valid_header(
    tshark: Tshark, tmp_path: Path, options: str, taken: list[tuple[int, bytes]], others: list[tuple[int, bytes]]
) -> None:
    packets = [  # each from an address of its own: behind a message the conversation is known
        IP(src=f"10.0.0.{number}", dst="10.0.1.1") / UDP(sport=port, dport=port) / Raw(data)
        for number, (port, data) in enumerate(taken + others, 1)
    ]
    wrpcap(str(tmp_path / "all.pcap"), packets, linktype=101)
    rows = field_values(tshark, tmp_path / "all.pcap", "frame.protocols", options=tuple(options.split()))
    are_taken = ["chitchat" in protocols.split(":") for (protocols,) in rows]
    assert are_taken == [True] * len(taken) + [False] * len(others)


@every_dissector
def test_heuristic_claims_the_rest_of_a_conversation_after_one_valid_message(tshark: Tshark, tmp_path: Path) -> None:
    capture = write_datagrams(tmp_path / "two.pcap", [PROD_SYN, b"\x53\xb0\xff\x00"], port=4444)
    assert field_values(tshark, capture, "chitchat.bad_version")[1] != ("",)


@every_dissector
def test_message_quoted_in_an_icmp_error_gets_no_finding(tshark: Tshark, tmp_path: Path) -> None:
    entries = [NodeDigest(node_id=f"node-{index:02d}") for index in range(20)]
    sent: Packet = IP(src="10.0.0.1", dst="10.0.0.2") / UDP(sport=7280, dport=7280)
    sent = sent / Chitchat() / ChitchatSyn(digest=entries, cluster_id="prod")
    error = IP(src="10.0.0.2", dst="10.0.0.1") / ICMP(type=3, code=3) / Raw(bytes(sent)[:548])
    capture = tmp_path / "icmp.pcap"
    wrpcap(str(capture), [sent, error], linktype=101)
    fields = ("chitchat.type", "chitchat.string_short", "chitchat.field_short", "chitchat.cut", "_ws.lua.error")
    assert [row[1:3] for row in field_values(tshark, capture, *fields)] == [("", ""), ("", "")]
    assert field_values(tshark, capture, *fields)[1][0] == "0"


NODE = b"\x06\x00node-2"
ADDRESS = b"\x04\x7f\x00\x00\x03\x70\x1c"
STUN = b"\x00\x01\x00\x08\x21\x12\xa4\x42" + bytes(20)


@every_dissector
def test_gossip_from_before_0_8_is_identified_but_not_called_malformed(tshark: Tshark, tmp_path: Path) -> None:
    old = [b"\x00\x01\x00" + NODE + ADDRESS + bytes(14), b"\x02\x01\x00" + NODE + b"\x40" * 8 + ADDRESS + bytes(20)]
    others = [STUN, b"\x00\x01\x00\x04\x00\x01\x02\x03\x04" + ADDRESS, b"\x00\x01\x00" + NODE + bytes(20)]
    capture = write_datagrams(tmp_path / "old.pcap", [*old, *others], port=10000)
    rows = field_values(tshark, capture, "frame.protocols", "_ws.expert.message", info_column(tshark))
    named = "CHITCHAT before 0.8, without a magic number: not read"
    assert rows[:2] == [("raw:ip:udp:chitchat", "", named)] * 2
    assert all("chitchat" not in protocols for protocols, *_ in rows[2:])


@every_dissector
def test_first_fragment_is_cut_when_reassembly_is_off(tshark: Tshark, tmp_path: Path) -> None:
    entries = [NodeDigest(node_id=f"node-{index:02d}") for index in range(80)]
    whole = IP(src="10.0.0.1", dst="10.0.0.2") / UDP(sport=7280, dport=7280) / Chitchat() / ChitchatSyn(digest=entries)
    capture = tmp_path / "fragments.pcap"
    wrpcap(str(capture), fragment(IP(bytes(whole)), 1400), linktype=101)  # type: ignore[no-untyped-call]
    fields = ("chitchat.cut", "_ws.expert.severity", info_column(tshark))
    first, _, last = field_values(tshark, capture, *fields, options=("-o", "ip.defragment:FALSE"))
    assert first[0]
    assert first[1] == "6291456"  # a warning
    assert first[2].startswith("[cut] Syn V0, at least ")
    assert last[0] == ""
    assert field_values(tshark, capture, *fields)[-1][:2] == ("", "")


# --- the packet list ---


@every_dissector
def test_display_filter_accepts_value_names(tshark: Tshark) -> None:
    named = tshark.run(PCAPS / "v0-bad-cluster.pcap", "-Y", 'chitchat.type == "BadCluster" && chitchat.version == "V0"')
    assert named == tshark.run(PCAPS / "v0-bad-cluster.pcap", "-Y", "chitchat.type == 3")
    assert named


@every_dissector
def test_display_filter_matches_inside_a_compressed_delta(tshark: Tshark, tmp_path: Path) -> None:
    delta = [NodeOp(node_id="a"), *(KeyValueOp(key=f"key-{index:04d}", version=index + 1) for index in range(2000))]
    message = bytes(Chitchat() / ChitchatAck(delta=delta))
    assert b"key-1999" not in message
    capture = write_datagrams(tmp_path / "packed.pcap", [message, PROD_SYN])
    for condition in (
        'chitchat.key_value_op.key == "key-1999"',
        "chitchat.key_value_op",
        "chitchat.node_op.ip == 127.0.0.1",
    ):
        assert len(tshark.run(capture, "-Y", condition).splitlines()) == 1, condition


@every_dissector
def test_value_that_spans_two_blocks_is_read_in_one_piece(tshark: Tshark, tmp_path: Path) -> None:
    delta = [NodeOp(node_id="a"), KeyValueOp(key="straddling", value="v" * 20000), KeyValueOp(key="end", version=2)]
    capture = write_datagrams(tmp_path / "packed.pcap", [bytes(Chitchat() / ChitchatAck(delta=delta))])
    assert "\nDecompressed delta (" in tshark.run(capture, "-V", "-x")
    assert field_values(tshark, capture, "chitchat.key_value_op.value_len") == [("20000,0",)]


# --- broken and expensive input ---


@every_dissector
def test_decompression_bomb_stops_at_the_default_stream_limit(tshark: Tshark, tmp_path: Path) -> None:
    import zstandard

    bomb = Block(type=1, data=zstandard.ZstdCompressor(level=19).compress(bytes(65535)))
    message = Chitchat() / ChitchatAck(delta_blocks=[*[bomb] * 2800, Block(type=0)])
    assert len(bytes(message)) < 65507
    capture = write_datagrams(tmp_path / "bomb.pcap", [bytes(message)])
    assert field_values(tshark, capture, "chitchat.stream_limit", "_ws.lua.error") != [("", "")]
    held = tshark.run(capture, "-x").count("\n")
    assert held < 2 * 1024 * 1024 / 16
