# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the tables of ``tshark -z chitchat,NAME``, mostly by counting the same things with ``read_messages``."""

import re
import subprocess
from collections import Counter, defaultdict

import pytest
from rich.cells import cell_len

from scapy_chitchat import Chitchat, ChitchatAck, ChitchatSynAck, Cluster, KeyValueOp, NodeOp, read_messages
from scapy_chitchat.records import classes as records
from scapy_chitchat.records.sections import delta_of, digest_of
from scapy_chitchat.util.times import generation_text
from scapy_chitchat.wireshark.experts import EXPERTS
from tests.support import PCAPS
from tests.support.capture_files import write_datagrams
from tests.support.captures import FIVE_NODES_PCAP, STORY_PCAP, THREE_NODES_PCAP
from tests.support.dissecting import (
    PROD_SYN,
    ip_of,
    parse_tables,
    statistics_rows,
    statistics_tables,
    syn_with_heartbeats,
    write_addressed_messages,
    write_excerpt,
)
from tests.support.tsharks import every_tshark

pytestmark = every_tshark

BAD_CLUSTER_PCAP = PCAPS / "v0-bad-cluster.pcap"
EMPTIED_NODES_PCAP = PCAPS / "v1-emptied-nodes.pcap.gz"
ROLLING_RESTART_PCAP = PCAPS / "quickwit-rolling-restart.pcap.gz"
A, B, C = map(ip_of, "abc")


def node_ids_by_address(capture):
    entries = (entry for message in read_messages(capture) for entry in digest_of(message.message))
    return {entry.gossip_advertise_addr: entry.node_id for entry in entries}


def key_values(capture):
    """Yield each KeyValueOp in a capture, with its frame number."""
    for message in read_messages(capture):
        yield from ((message.frame, op) for op in delta_of(message.message) if isinstance(op, records.KeyValueOp))


def as_table_label(text):
    """Drop the spaces, since line breaks add and remove them."""
    return text.replace(" ", "")


def syn_ack_with_heartbeats(delta=(), **heartbeats):
    return Chitchat() / ChitchatSynAck(digest=syn_with_heartbeats(**heartbeats).digest, delta=list(delta))


# --- messages ---


def test_messages_table_counts_messages_and_bytes_by_type_and_by_node_pair(tshark):
    capture = PCAPS / "v0-v1-mixed-fragmented.pcap.gz"
    node_ids = node_ids_by_address(capture)
    sizes_by_type, sizes_by_pair = defaultdict(list), defaultdict(list)
    for message in read_messages(capture):
        sizes_by_type[f"{message.message.type} (V{message.message.version})"].append(len(message.data))
        sizes_by_pair[node_ids[message.source], node_ids[message.destination]].append(len(message.data))

    by_type, by_pair = statistics_tables(tshark, capture, "messages")

    def totals(row):
        return [int(row["Count"]), int(row["Bytes"]), int(row["Max"])]

    def expected_totals(sizes_by_label):
        return {label: [len(sizes), sum(sizes), max(sizes)] for label, sizes in sizes_by_label.items()}

    assert {row["Type"]: totals(row) for row in by_type} == expected_totals(sizes_by_type)
    assert {(row["Source"], row["Destination"]): totals(row) for row in by_pair} == expected_totals(sizes_by_pair)


@pytest.mark.parametrize(
    ("name", "snap_length", "options"),
    [
        ("quickwit-rolling-restart", 512, ()),
        ("v0-large-fragmented", 262144, ("-o", "ip.defragment:false", "-o", "ipv6.defragment:false")),
        pytest.param("v0-large-fragmented", 200, (), marks=pytest.mark.long),
    ],
    ids=["snap length", "first fragments", "truncated first fragments"],
)
def test_messages_table_has_the_true_sizes_of_truncated_messages(tshark, tmp_path, name, snap_length, options):
    capture = write_excerpt(tmp_path / "cut.pcap", PCAPS / f"{name}.pcap.gz", snap_length=snap_length)
    sizes = [len(message.data) for message in read_messages(PCAPS / f"{name}.pcap.gz")]

    for rows in parse_tables(tshark.run(capture, "-q", *options, "-z", "chitchat,messages")):
        assert sum(int(row["Count"]) for row in rows) == len(sizes)
        assert sum(int(row["Bytes"]) for row in rows) == sum(sizes)
        assert max(int(row["Max"]) for row in rows) == max(sizes)


def test_size_of_a_truncated_message_leaves_out_the_skipped_bytes(tshark, tmp_path):
    capture = write_datagrams(tmp_path / "signed.pcap", [bytes(16) + PROD_SYN], truncate_by=3)
    (by_type,), _ = parse_tables(tshark.run(capture, "-q", "-o", "chitchat.skip_bytes:16", "-z", "chitchat,messages"))
    assert int(by_type["Max"]) == len(PROD_SYN)


# --- answers ---

AFTER_FIRST_FRAME = "frame.number > 1"
"""In BAD_CLUSTER_PCAP, the first Syn is rejected before any message has named its destination."""


def test_answers_table_accounts_for_every_request(tshark):
    node_ids = node_ids_by_address(BAD_CLUSTER_PCAP)
    _first, *messages = read_messages(BAD_CLUSTER_PCAP)
    requests = Counter(
        (f"{message.message.type} to {node_ids[message.destination]}", node_ids[message.source])
        for message in messages
        if message.message.type in ("Syn", "SynAck")
    )

    rows, _times = statistics_tables(tshark, BAD_CLUSTER_PCAP, f"answers,{AFTER_FIRST_FRAME}")

    assert {(row["Request"], row["Source"]): int(row["Sent"]) for row in rows} == requests
    for row in rows:
        assert sum(int(row[outcome]) for outcome in ("Answered", "Refused", "Unanswered", "Unknown")) == int(
            row["Sent"]
        )
    bad_clusters = [message for message in messages if message.message.type == "BadCluster"]
    assert sum(int(row["Refused"]) for row in rows) == len(bad_clusters) - 1 > 0  # one of them answers the first frame


@pytest.mark.long
def test_answers_table_for_one_node_has_the_requests_from_and_to_it(tshark):
    all_rows = statistics_rows(tshark, BAD_CLUSTER_PCAP, f"answers,{AFTER_FIRST_FRAME}")
    expected = [row for row in all_rows if row["Source"] == "node-2" or row["Request"].endswith(" to node-2")]
    assert statistics_rows(tshark, BAD_CLUSTER_PCAP, f"answers=node-2,{AFTER_FIRST_FRAME}") == expected != []


def test_response_time_percentiles_use_the_nearest_rank(tshark, tmp_path):
    sent, milliseconds = [], []
    for second, delay in enumerate([7, 3, 11, 1, 9, 5, 2, 10, 4, 8, 6]):
        sent += [(A, B, syn_with_heartbeats(a=second)), (B, A, syn_ack_with_heartbeats(a=second, b=1))]
        milliseconds += [1000 * second, 1000 * second + delay]
    capture = write_addressed_messages(tmp_path / "delays.pcap", sent, at=milliseconds)

    row = statistics_rows(tshark, capture, "answers=a")[0]

    assert row == {"Request": "Syn to b", "Source": "a", "Median": "6", "90%": "10", "99%": "11", "Max": "11"}


# --- members ---


@pytest.mark.parametrize(
    "capture",
    [
        pytest.param(THREE_NODES_PCAP, id="healthy"),
        pytest.param(EMPTIED_NODES_PCAP, id="with a restart", marks=pytest.mark.long),
    ],
)
def test_members_table_matches_the_cluster_engine(tshark, capture):
    cluster = Cluster()
    for message in read_messages(capture):
        cluster.feed(message)
    nodes = [(state.cluster_id, node) for state in cluster.at() for node in state.nodes]
    expected = {
        (cluster_id, f"{node.node_id} ({node.gossip_advertise_addr})", generation_text(node.generation_id)): (
            node.heartbeat,
            node.max_version,
            node.last_gc_version,
        )
        for cluster_id, node in nodes
    }

    shown = {
        (row["Cluster"], row["Node"], row["Generation"]): (
            int(row["Heartbeat"]),
            int(row["Max Version"]),
            int(row["GC Version"]),
        )
        for row in statistics_rows(tshark, capture, "members")
    }

    assert shown == expected


@pytest.mark.parametrize(
    "capture",
    [
        pytest.param(THREE_NODES_PCAP, id="healthy"),
        pytest.param(ROLLING_RESTART_PCAP, id="with restarts", marks=pytest.mark.long),
    ],
)
def test_members_table_gives_the_first_frame_of_each_generation(tshark, capture):
    first_frames = {}
    for message in read_messages(capture):
        for entry in digest_of(message.message):
            first_frames.setdefault((entry.node_id, entry.generation_id), message.frame)
    rows = statistics_rows(tshark, capture, "members")
    assert sorted(int(row["Frame"]) for row in rows) == sorted(first_frames.values())


# --- keys and prefixes ---

KEY_LABELS = {"Set": "{key}={value}", "Delete": "{key}[deleted]", "DeleteAfterTtl": "{key}={value}[TTL]"}
with_keys = pytest.mark.parametrize(
    "capture", [THREE_NODES_PCAP, pytest.param(FIVE_NODES_PCAP, marks=pytest.mark.long)], ids=lambda path: path.name
)


@with_keys
def test_keys_table_for_one_node_has_its_latest_values_and_how_often_they_were_sent(tshark, capture):
    changes = defaultdict(list)
    for _, op in key_values(capture):
        if op.node_id == "node-1":
            changes[op.key].append(op)
    expected = set()
    for key, ops in changes.items():
        latest = max(ops, key=lambda op: op.version)
        label = KEY_LABELS[latest.status].format(key=key, value=latest.value)
        expected.add((as_table_label(label), latest.version, len(ops)))

    rows = statistics_rows(tshark, capture, "keys=node-1")

    assert {(row["Key"].replace(" ", ""), int(row["Version"]), int(row["Sent"])) for row in rows} == expected
    assert {row["Node (Generation)"].split()[0] for row in rows} == {"node-1"}


@pytest.mark.long
def test_keys_table_gives_the_first_frame_with_the_latest_version_of_every_key(tshark):
    first_frames = defaultdict(dict)
    for frame, op in key_values(ROLLING_RESTART_PCAP):
        first_frames[op.node_id, op.generation_id, op.key].setdefault(op.version, frame)
    expected = [by_version[max(by_version)] for by_version in first_frames.values()]
    rows = statistics_rows(tshark, ROLLING_RESTART_PCAP, "keys")
    assert sorted(int(row["Frame"]) for row in rows) == sorted(expected)


@with_keys
def test_prefixes_table_counts_keys_and_bytes_up_to_the_first_colon_or_slash(tshark, capture):
    fixed_size = len(KeyValueOp(key="", value=""))
    sizes_by_prefix = defaultdict(list)
    for _, op in key_values(capture):
        prefix = re.match("[^:/]*[:/]?", op.key)[0]
        sizes_by_prefix[as_table_label(prefix)].append(fixed_size + len(op.key.encode()) + len(op.value.encode()))

    rows = statistics_rows(tshark, capture, "prefixes")

    assert {row["Prefix"]: (int(row["Sent"]), int(row["Bytes"])) for row in rows} == {
        prefix: (len(sizes), sum(sizes)) for prefix, sizes in sizes_by_prefix.items()
    }


# --- resets and findings ---


def test_resets_table_only_counts_resets_that_discard_keys(tshark, tmp_path):
    def digest_with_version_of_c(sender, max_version):
        syn = syn_with_heartbeats(**{sender: 1, "c": 1})
        syn.digest[-1].max_version = max_version
        return syn

    reset_of_c = Chitchat() / ChitchatAck(delta=[NodeOp(node_id="c", ip=C, last_gc_version=9)])
    sent = [
        (A, C, digest_with_version_of_c("a", max_version=5)),
        (B, C, digest_with_version_of_c("b", max_version=0)),
        (C, A, reset_of_c),
        (C, A, reset_of_c),  # a has already had this reset
        (C, B, reset_of_c),  # b has no keys to discard
    ]

    rows = statistics_rows(tshark, write_addressed_messages(tmp_path / "resets.pcap", sent), "resets")

    assert [(row["Node"], row["Destination"], row["Count"]) for row in rows] == [("c", "to a", "1")]


@pytest.mark.long
def test_resets_and_findings_tables_agree_on_a_recorded_pause(tshark):
    """searcher-0 was paused twice. It then got hundreds of resets, but only had to discard its copy a few times."""
    resets = statistics_rows(tshark, STORY_PCAP, "resets")
    findings = statistics_rows(tshark, STORY_PCAP, "findings")

    to_searcher = [row for row in resets if (row["Node"], row["Destination"]) == ("control-plane-0", "to searcher-0")]
    assert 1 <= sum(int(row["Count"]) for row in to_searcher) <= 3
    assert {row["Node"] for row in findings if "(reset)" in row["Finding"]} == {row["Node"] for row in resets}


@pytest.mark.long
def test_resets_table_is_empty_if_only_a_new_node_is_reset(tshark):
    assert statistics_rows(tshark, EMPTIED_NODES_PCAP, "resets") == []


def expert_counts(sharkd, capture):
    """Count the frames in which each finding code has an expert item."""
    codes = {expert.summary: code for code, expert in EXPERTS.items()}
    counts = Counter()
    for summaries in sharkd.column(capture, "_ws.expert.message"):
        counts.update({codes[summary] for summary in summaries.split(",") if summary in codes})
    return counts


with_findings = pytest.mark.parametrize("capture", [ROLLING_RESTART_PCAP, BAD_CLUSTER_PCAP], ids=lambda path: path.name)


@pytest.mark.long
@with_findings
def test_findings_table_agrees_with_the_expert_items(tshark, sharkd, capture):
    counts = Counter()
    for row in statistics_rows(tshark, capture, "findings"):
        code = re.search(r"\((.*?)\)", row["Finding"])[1]
        counts[code] += int(row["Count"])
    assert counts == expert_counts(sharkd, capture) != {}


@pytest.mark.long
@with_findings
def test_unanswered_column_agrees_with_the_expert_items(tshark, sharkd, capture):
    requests, _times = statistics_tables(tshark, capture, "answers")
    experts = expert_counts(sharkd, capture)
    assert sum(int(row["Unanswered"]) for row in requests) == experts["no-response"] + experts["not-yet-seen"]


# --- all tables ---

LONG_NAMES = [f"quickwit-control-plane-59b8d7c6f4-k2xp{letter}" for letter in "ab"]
LONG_KEYS = [f"indexer.shard_positions:app-logs:{'0' * 26}:_ingest-source:{'1' * 25}{letter}" for letter in "AB"]


@pytest.fixture
def tables_with_long_labels(tshark, tmp_path):
    """The text of every table, for a capture with node IDs and keys as long as Quickwit's."""
    first, second = LONG_NAMES
    reset = NodeOp(node_id=first, last_gc_version=1)
    keys = [
        KeyValueOp(key=LONG_KEYS[0], value="é日😀" + "v" * 999, version=2),
        KeyValueOp(key=LONG_KEYS[1], version=3, status="Delete"),
    ]
    sent = [
        (A, B, syn_with_heartbeats(**{first: 1})),
        (B, A, syn_ack_with_heartbeats([reset, *keys], **{first: 1, second: 1})),
        (A, B, syn_with_heartbeats(**{first: 2}) / b"trailing"),
        (B, C, Chitchat() / ChitchatAck(delta=[reset])),
    ]
    names = ("messages", "answers", "members", "keys", "prefixes", "resets", "findings")
    capture = write_addressed_messages(tmp_path / "long.pcap", sent)
    return tshark.run(capture, "-q", *(f"-zchitchat,{name}" for name in names))


def test_tables_are_narrower_than_80_columns(tables_with_long_labels):
    assert [] not in parse_tables(tables_with_long_labels)
    assert [line for line in tables_with_long_labels.splitlines() if cell_len(line) >= 80] == []


@pytest.mark.parametrize(
    "letters",
    ["naïve", "日本語", "😀✅", "e\u0301", "\uff21", "ﾊﾝｶｸ", "\U0001d400", "𠀀", "한\u1112\u1161\u11ab", "ไม้"],
)
def test_printable_text_is_shown_as_it_is_and_the_numbers_line_up(tshark, tmp_path, letters):
    names = [f"{count:02}{letters * count}" for count in range(1, 17)]
    keys = [KeyValueOp(key=name, value=letters, version=version) for version, name in enumerate(names, 1)]
    capture = write_datagrams(tmp_path / "wide.pcap", [bytes(Chitchat() / ChitchatAck(delta=[NodeOp(), *keys]))])

    table = tshark.run(capture, "-q", "-z", "chitchat,keys")

    assert [as_table_label(row["Key"]) for row in parse_tables(table)[0]] == [f"{name}={letters}" for name in names]
    assert max(map(cell_len, table.splitlines())) == 79
    assert [cell_len(line) for line in table.splitlines() if re.search(" 1 +1$", line)] == [79] * len(keys)


def test_invisible_characters_are_escaped(tshark, tmp_path):
    delta = [NodeOp(), KeyValueOp(key="\u200b", value="a\xadb\ufeff\U000e0041")]
    capture = write_datagrams(tmp_path / "invisible.pcap", [bytes(Chitchat() / ChitchatAck(delta=delta))])
    (row,) = statistics_rows(tshark, capture, "keys")
    assert row["Key"] == r"\u{200b} = a\u{ad}b\u{feff}\u{e0041}"


@pytest.mark.parametrize("blank", ["\xa0", "\u2003", "\u3000"])
def test_characters_that_look_like_a_space_are_escaped(tshark, tmp_path, blank):
    delta = [NodeOp(), KeyValueOp(key=f"a{blank}b", value="1")]
    capture = write_datagrams(tmp_path / "blank.pcap", [bytes(Chitchat() / ChitchatAck(delta=delta))])
    (row,) = statistics_rows(tshark, capture, "keys")
    assert row["Key"] == rf"a\u{{{ord(blank):x}}}b = 1"


def test_long_node_ids_are_not_wrapped(tables_with_long_labels):
    for name in LONG_NAMES:
        assert name in tables_with_long_labels


def test_long_keys_are_shown_in_full_and_long_values_are_shortened(tables_with_long_labels):
    rows = [row for table in parse_tables(tables_with_long_labels) for row in table if "Key" in row]
    assert [row["Key"].replace(" ", "") for row in rows] == [
        LONG_KEYS[0] + "=é日😀" + "v" * 71 + "...",
        LONG_KEYS[1] + "[deleted]",
    ]


@pytest.mark.long
def test_filter_after_the_table_name_selects_the_messages(tshark):
    rows = statistics_rows(tshark, BAD_CLUSTER_PCAP, "messages,frame.number < 4 && udp")
    assert sum(int(row["Count"]) for row in rows) == 3


def test_invalid_filter_and_unsupported_node_each_print_one_error_line(tshark):
    command = [*tshark.command(), *tshark.dissector(), "-q", "-c", "1", "-r", tshark.path_of(BAD_CLUSTER_PCAP)]
    invalid = ["-z", "chitchat,keys,no ==", "-z", "chitchat,messages=node-0"]

    result = subprocess.run([*command, *invalid], capture_output=True, text=True)

    invalid_filter, unsupported_node = sorted(
        line for line in result.stderr.splitlines() if line.startswith("tshark: ")
    )
    assert invalid_filter.startswith('tshark: -z chitchat,keys,no ==: Filter "no ==" is invalid')
    assert unsupported_node == "tshark: -z chitchat,messages=node-0: this table cannot be filtered by node"


def test_tree_is_an_alias_of_the_messages_table(tshark):
    tree = statistics_rows(tshark, BAD_CLUSTER_PCAP, "tree,ip.src == 127.0.0.2")
    assert tree == statistics_rows(tshark, BAD_CLUSTER_PCAP, "messages,ip.src == 127.0.0.2") != []
