# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the fast path that the dissector takes when the packet details aren't displayed (lua/reading/cache.lua).

It then only builds the fields that a column or a filter asks for. They must have the same values as in the full tree.
"""

import itertools

import pytest

from scapy_chitchat import (
    Chitchat,
    ChitchatAck,
    ChitchatBadCluster,
    ChitchatSyn,
    ChitchatSynAck,
    KeyValueOp,
    NodeDigest,
    NodeOp,
    SetMaxVersionOp,
    read_messages,
)
from scapy_chitchat.records.sections import delta_of, digest_of
from scapy_chitchat.wireshark.experts import EXPERTS
from tests.support.capture_files import write_datagrams
from tests.support.captures import FIVE_NODES_PCAP
from tests.support.dissecting import write_excerpt
from tests.support.mutator import Mutator
from tests.support.tsharks import every_dissector, every_tshark, last_tshark

DEPEND_ON_LATER_FRAMES = tuple(
    f"chitchat.{prefix}" for prefix in ("src", "dst", "node_id", "finding", "exchange_id", "copy_of")
)
"""The prefixes of the fields for which the second pass may know more than the first."""


def sample_messages(version):
    """Return messages of every type. Some are repeated, so that the dissector answers from its cache."""
    generation_id = 1_800_000_000
    digest = [NodeDigest(node_id=name, generation_id=generation_id, ip="10.0.0.1", heartbeat=7) for name in "abü"]
    delta = [
        NodeOp(node_id="a", generation_id=generation_id, last_gc_version=3),
        KeyValueOp(key="k", value="v", version=4),
        KeyValueOp(key="é", value="\x00", version=5),
        NodeOp(node_id="b", ip="::1", ip_version=6),
        SetMaxVersionOp(max_version=9),
    ]
    header = Chitchat(version=version)
    syn = bytes(header / ChitchatSyn(cluster_id="prod", digest=digest))
    unsorted_syn = bytes(header / ChitchatSyn(cluster_id="prod", digest=digest[::-1]))
    syn_ack = bytes(header / ChitchatSynAck(digest=digest, delta=delta))
    syn_ack_with_orphan_keys = bytes(header / ChitchatSynAck(digest=digest, delta=delta[1:]))
    ack = bytes(header / ChitchatAck(delta=delta))
    bad_cluster = bytes(header / ChitchatBadCluster())
    return [syn, syn, unsorted_syn, syn, syn_ack, syn_ack_with_orphan_keys, ack, ack, ack[:-9], ack + b"?", bad_cluster]


@pytest.fixture
def samples(tmp_path):
    return write_datagrams(tmp_path / "samples.pcap", [*sample_messages(0), *sample_messages(1)])


def item_count(data):
    fields = Chitchat(data).payload.fields
    return sum(len(fields.get(name) or ()) for name in ("digest", "delta"))


@pytest.fixture(scope="module")
def many_samples(tmp_path_factory):
    """Messages with thousands of items are left out, because just two of them would take most of the time."""
    mutated = [data[:1400] for _, data in itertools.islice(Mutator(seed=5), 300)]
    small = [data for data in mutated if item_count(data) < 1000]
    path = tmp_path_factory.mktemp("samples") / "many.pcap"
    return write_datagrams(path, [*sample_messages(0), *sample_messages(1), *small])


def field_names(tshark):
    experts = {f"chitchat.{code.replace('-', '_')}" for code in EXPERTS}
    names = sorted(name for _, _, name, *_ in tshark.glossary("fields") if name not in experts)
    assert len(names) > 50
    return names


def columns(tshark, capture, fields, *options):
    """Return each field's column in the packet list. ``-T fields`` won't do, because it builds the full tree."""
    column_formats = ",".join(f'"{field}","%Cus:{field}:0:R"' for field in fields)
    output = tshark.run(capture, "-T", "tabs", "-o", f'gui.column.format:"No.","%m",{column_formats}', "-P", *options)
    lines = output.split("\n")
    if "-V" in options:
        lines = [line for line, next_line in itertools.pairwise(lines) if next_line.startswith("Frame ")]
    _frame_numbers, *values = zip(*(line.split("\t") for line in lines if line), strict=True)
    return dict(zip(fields, map(list, values), strict=True))


@every_tshark
@pytest.mark.parametrize(
    "field",
    [
        "chitchat.key_value_op.key",
        pytest.param("chitchat.node_digest.node_id", marks=pytest.mark.long),
        pytest.param("chitchat.malformed.load", marks=pytest.mark.long),
        pytest.param("chitchat.finding.detail", marks=pytest.mark.long),
        pytest.param("chitchat.src_node", marks=pytest.mark.long),
    ],
)
def test_single_column_matches_the_full_tree_on_the_first_pass(tshark, field, samples):
    expected = columns(tshark, samples, field_names(tshark), "-V")[field]
    assert any(expected)
    assert columns(tshark, samples, [field])[field] == expected


@pytest.mark.long
@last_tshark
def test_each_field_as_the_only_column_matches_the_full_tree(tshark, sharkd, many_samples):
    for field, expected in columns(tshark, many_samples, field_names(tshark), "-2", "-V").items():
        assert [value.strip() for value in sharkd.column(many_samples, field)] == [
            value.strip() for value in expected
        ], field


@pytest.mark.long
@every_tshark
@pytest.mark.parametrize("passes", [pytest.param((), id="one pass"), pytest.param(("-2",), id="two passes")])
def test_all_fields_as_columns_match_the_full_tree(tshark, many_samples, passes):
    fields = field_names(tshark)
    assert columns(tshark, many_samples, fields, *passes) == columns(tshark, many_samples, fields, *passes, "-V")


@pytest.mark.long
@every_tshark
def test_second_pass_only_changes_fields_that_depend_on_later_frames(tshark, many_samples):
    first_pass = columns(tshark, many_samples, field_names(tshark))
    second_pass = columns(tshark, many_samples, field_names(tshark), "-2")
    changed = [field for field in first_pass if second_pass[field] != first_pass[field]]
    assert [field for field in changed if not field.startswith(DEPEND_ON_LATER_FRAMES)] == []


# --- fields that are computed from a list, which the fast path might skip ---


@pytest.fixture
def five_nodes(tmp_path):
    """The start of a capture, during which the digests grow to five nodes."""
    return write_excerpt(tmp_path / "start.pcapng", FIVE_NODES_PCAP, "1-300")


def frames_in_packet_list(tshark, capture, display_filter):
    return [int(line.split()[0]) for line in tshark.run(capture, "-Y", display_filter).splitlines()]


def frames_with_five_entries(capture):
    return [message.frame for message in read_messages(capture) if len(digest_of(message.message)) == 5]


def frames_involving(node_id, capture):
    messages = list(read_messages(capture))
    entries = [entry for message in messages for entry in digest_of(message.message)]
    (address,) = {entry.gossip_advertise_addr for entry in entries if entry.node_id == node_id}
    return [
        message.frame
        for message in messages
        if address in (message.source, message.destination)
        or node_id in {item.node_id for item in (*digest_of(message.message), *delta_of(message.message))}
    ]


@every_dissector
def test_digest_entries_column_counts_the_entries(sharkd, five_nodes):
    counts = enumerate(sharkd.column(five_nodes, "chitchat.digest_entries"), 1)
    assert [frame for frame, count in counts if count == "5"] == frames_with_five_entries(five_nodes) != []


@every_dissector
def test_node_id_column_lists_the_sender_the_receiver_and_every_node_mentioned(sharkd, five_nodes):
    node_ids = enumerate(sharkd.column(five_nodes, "chitchat.node_id"), 1)
    assert [frame for frame, ids in node_ids if "node-3" in ids.split(",")] == frames_involving("node-3", five_nodes)


@pytest.mark.long
@every_dissector
def test_digest_entries_and_node_id_filters_work_on_the_first_pass(tshark, five_nodes):
    by_count = frames_in_packet_list(tshark, five_nodes, "chitchat.digest_entries == 5")
    assert by_count == frames_with_five_entries(five_nodes)
    by_node = frames_in_packet_list(tshark, five_nodes, 'chitchat.node_id == "node-3"')
    assert by_node == frames_involving("node-3", five_nodes)
