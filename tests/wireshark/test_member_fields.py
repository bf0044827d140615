# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the ``chitchat.member`` preference, and the fields that show that member's digest entry."""

import pytest

from scapy_chitchat import Chitchat, ChitchatSyn, NodeDigest, read_messages
from scapy_chitchat.records.sections import digest_of
from scapy_chitchat.wire.protocol import ProtocolVersion
from tests.support import PCAPS
from tests.support.capture_files import write_datagrams
from tests.support.captures import FIVE_NODES_PCAP
from tests.support.dissecting import field_values, matching_frames
from tests.support.tsharks import both_dissectors, every_dissector

NUMBERS = ("heartbeat", "last_gc_version", "max_version")
FIELDS = [f"chitchat.member.{name}" for name in NUMBERS]
NO_NUMBERS = ("", "", "")

MODES = [
    pytest.param((), id="one pass"),
    pytest.param(("-2",), id="two passes"),
    pytest.param(("-o", "chitchat.analyze_conversations:FALSE"), id="no analysis"),
    pytest.param(("-o", "chitchat.tree_items:1"), id="tree limit"),
]


def shown_numbers(tshark, capture, member, *options):
    """Return the three fields of each frame, and check that the dissector didn't raise an error."""
    options = ("-o", f"chitchat.member:{member}", *options)
    rows = field_values(tshark, capture, "_ws.lua.error", *FIELDS, options=options)
    assert {row[0] for row in rows} == {""}
    return [row[1:] for row in rows]


def numbers_in_columns(tshark, capture, member, *options):
    """Return the same from the packet list. Unlike ``-T fields``, it lets the Lua dissector take its shortcuts."""
    columns = ",".join(f'"{field}","%Cus:{field}"' for field in FIELDS)
    options = ("-o", f"chitchat.member:{member}", "-o", f"gui.column.format:{columns}", *options)
    return [tuple(line.split("\t")) for line in tshark.run(capture, "-T", "tabs", *options).splitlines()]


def expected_numbers(digest, member):
    entries = [entry for entry in digest if entry.node_id == member]
    if not entries:
        return NO_NUMBERS
    newest = max(reversed(entries), key=lambda entry: entry.generation_id)  # of equal ones, the last
    return tuple(str(getattr(newest, name)) for name in NUMBERS)


def entry(node_id, generation, heartbeat, ip="10.0.0.1"):
    numbers = {"heartbeat": heartbeat, "last_gc_version": heartbeat - 2, "max_version": heartbeat - 1}
    return NodeDigest(node_id=node_id, generation_id=generation, ip=ip, **numbers)


def syn(version, digest):
    return bytes(Chitchat(version=version) / ChitchatSyn(cluster_id="c", digest=digest))


def write_in_every_version(folder, digests):
    """Write a Syn for each digest and protocol version. Return the capture, and the digests as Scapy decodes them."""
    messages = [syn(version, digest) for version in ProtocolVersion for digest in digests]
    return write_datagrams(folder / "syns.pcap", messages), [Chitchat(data).digest for data in messages]


@every_dissector
@pytest.mark.parametrize(
    ("name", "member"),
    [
        ("quickwit-rolling-restart.pcap.gz", "quickwit-searcher-1"),
        ("story.pcap.gz", "searcher-0"),
    ],
)
def test_fields_match_the_digests_of_a_capture(tshark, name, member):
    capture = PCAPS / name
    expected = {
        message.frame: expected_numbers(digest_of(message.message), member) for message in read_messages(capture)
    }
    assert len(set(expected.values())) > 10

    shown = dict(enumerate(shown_numbers(tshark, capture, member), 1))

    assert shown == dict.fromkeys(shown, NO_NUMBERS) | expected


@every_dissector
@pytest.mark.parametrize("options", MODES)
def test_fields_come_from_the_highest_generation(tshark, tmp_path, options):
    digests = [
        [entry("bob", 9, 10), entry("carol", 1, 900), entry("carol", 2, 20), entry("dave", 9, 30)],
        # The Lua dissector has shortcuts for a digest with the same nodes as a recent one, and for a repeated message.
        *[[entry("bob", 9, 11), entry("carol", 1, 900), entry("carol", 2, 21), entry("dave", 9, 31)]] * 2,
        [entry("carol", 2, 40, ip="::1"), entry("bob", 9, 10), entry("carol", 1, 900)],  # unsorted
        [entry("carol", 2, 60), entry("carol", 2, 50)],  # a duplicate
        [entry("carol", 2**64 - 1, 2**64 - 1), entry("carol", 2**64 - 2, 70)],
        [entry("carol", 2**32, 2**53 + 1), entry("carol", 2**32 - 1, 80)],
        [entry("carol", 0, 2)],
        [entry("bob", 9, 10)],
        [],
    ]
    capture, decoded = write_in_every_version(tmp_path, digests)
    expected = [expected_numbers(digest, "carol") for digest in decoded]

    assert shown_numbers(tshark, capture, "carol", *options) == expected
    assert numbers_in_columns(tshark, capture, "carol", *options) == expected


@every_dissector
@pytest.mark.parametrize("member", ["nœud-節点", 'a.*%s [b]:"c",#\\d', "n" * 300], ids=["non-ASCII", "symbols", "long"])
def test_node_id_has_to_match_exactly(tshark, tmp_path, member):
    similar = [entry(node_id, 2, 99) for node_id in (member[:-1], f"{member}x", f"{member}\0", member.upper())]
    capture, _ = write_in_every_version(tmp_path, [[entry(member, 1, 10), *similar], similar])

    assert shown_numbers(tshark, capture, member) == [("10", "8", "9"), NO_NUMBERS] * len(ProtocolVersion)


@every_dissector
def test_empty_preference_does_not_select_a_node_with_an_empty_id(tshark, tmp_path):
    capture, _ = write_in_every_version(tmp_path, [[entry("", 1, 10), entry("carol", 1, 20)]])

    assert field_values(tshark, capture, *FIELDS) == [NO_NUMBERS] * len(ProtocolVersion)


@every_dissector
@pytest.mark.parametrize("version", ProtocolVersion)
def test_truncated_digest_has_no_fields(tshark, tmp_path, version):
    data = syn(version, [entry("carol", 1, 900), entry("carol", 2, 20)])
    digest_end = len(data) - len(b"\x01\x00c")  # the cluster ID follows it
    sizes = range(4, len(data) + 1)
    capture = write_datagrams(tmp_path / "truncated.pcap", [data[:size] for size in sizes])

    expected = [("20", "18", "19") if size >= digest_end else NO_NUMBERS for size in sizes]
    assert shown_numbers(tshark, capture, "carol") == expected


@every_dissector
def test_digest_with_an_unreadable_entry_has_no_fields(tshark, tmp_path):
    unreadable = NodeDigest(node_id="carol", generation_id=2, ip_version=5)
    capture, _ = write_in_every_version(tmp_path, [[entry("carol", 1, 900), unreadable]])

    assert shown_numbers(tshark, capture, "carol") == [NO_NUMBERS] * len(ProtocolVersion)


@both_dissectors
def test_compressed_digest_has_no_fields_without_decompression(tshark):
    member = digest_of(next(iter(read_messages(FIVE_NODES_PCAP))).message)[0].node_id

    assert shown_numbers(tshark, FIVE_NODES_PCAP, member)[0] != NO_NUMBERS
    assert set(shown_numbers(tshark, FIVE_NODES_PCAP, member, "-o", "chitchat.decompress:FALSE")) == {NO_NUMBERS}


@both_dissectors
def test_fields_work_in_filters_graphs_and_the_packet_details(tshark, tmp_path):
    digests = [[entry("bob", 1, 500), entry("carol", 1, heartbeat)] for heartbeat in (200, 400)]
    capture = write_datagrams(tmp_path / "syns.pcap", [syn(ProtocolVersion.V1, digest) for digest in digests])
    carol = ("-o", "chitchat.member:carol")
    graph = "io,stat,0,MAX(chitchat.member.heartbeat)chitchat.member.heartbeat"

    assert matching_frames(tshark, capture, "chitchat.member.heartbeat > 300", *carol) == [2]
    assert " 400 |" in tshark.run(capture, *carol, "-q", "-z", graph)
    assert "\n    [Member Last GC Version: 398]\n" in tshark.run(capture, *carol, "-V")
