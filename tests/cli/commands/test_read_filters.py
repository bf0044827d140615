# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the filters of ``read``, and for the hint that it prints if no message passes them.

In ``short_capture``, node-0, node-1 and node-2 listen on port 7280 of 127.0.0.1, 127.0.0.2 and 127.0.0.3.
"""

import json
from collections import Counter
from datetime import UTC, datetime
from decimal import Decimal

import pytest

from scapy_chitchat import Chitchat, ChitchatAck, ChitchatSyn, KeyValueOp, NodeDigest, NodeOp
from scapy_chitchat.cli.declarations import Option, options_of
from scapy_chitchat.cli.options.shared import FILTERS, ReadOptions
from tests.support import PCAPS
from tests.support.capture_files import pcap_bytes, udp_packet, write_datagrams
from tests.support.captures import UNUSUAL_CAPTURES
from tests.support.commands import run
from tests.support.packets import EMPTY_ACK, SYN
from tests.support.replaying import write_messages
from tests.support.small_captures import ip_fragments


def read_lines(*arguments):
    result = run("read", *arguments)
    assert result.returncode == 0, result.stderr
    return result.stdout.splitlines()


def read_json(*arguments):
    """Return the messages that ``read`` selects. Times are Decimals, so that they can be passed back exactly."""
    return [json.loads(line, parse_float=Decimal) for line in read_lines("--json", *arguments)]


@pytest.fixture(scope="module")
def all_messages(short_capture):
    return read_json(short_capture)


# --- rules for every filter ---

FILTERS_THAT_EXCLUDE_SYN = [
    "--since +1h",
    "--until 0",
    "--frame 2",
    "--from x",
    "--to x",
    "--cluster x",
    "--node x",
    "--key x",
    "--type BadCluster",
    "--status DeleteAfterTtl",
    "--findings",
]


def test_every_filter_has_an_example_that_excludes_a_message():
    options = [option for option in options_of(ReadOptions) if isinstance(option.declared, Option)]
    filters = {option.declared.names[-1] for option in options if (option.declared.panel or option.panel) == FILTERS}
    examples = {example.split()[0] for example in FILTERS_THAT_EXCLUDE_SYN}
    # --port drops datagrams before they count as messages, so it has a hint and a test of its own.
    assert filters - {"--port"} == examples, "add each new filter to FILTERS_THAT_EXCLUDE_SYN in this file"


@pytest.mark.parametrize("example", FILTERS_THAT_EXCLUDE_SYN)
def test_every_filter_can_exclude_a_message_and_is_named_in_the_hint(example, tmp_path):
    result = run("read", *example.split(), write_datagrams(tmp_path / "syn.pcap", [SYN]))
    assert (result.returncode, result.stdout) == (0, "")
    assert f"0 of 1 message matches {example}: " in result.stderr


def test_combined_filters_must_all_match(short_capture):
    messages = read_json("--from", "node-0", "--to", "node-2", "--type", "SynAck", "--count", 3, short_capture)
    shown = [(message["source"], message["destination"], message["type"]) for message in messages]
    assert shown == [("127.0.0.1:7280", "127.0.0.3:7280", "SynAck")] * 3


def test_count_does_not_report_unread_fragments_as_missing():
    first_fragment, *later_fragments = ip_fragments()
    capture = pcap_bytes([first_fragment, udp_packet(SYN, "10.0.0.1", "10.0.0.2"), *later_fragments])
    result = run("read", "--count", 1, "--fields", "frame", "-", stdin=capture)
    assert (result.stdout, result.stderr) == ("2\n", "")


# --- --since and --until ---


@pytest.mark.parametrize("form", ["epoch seconds", "date", "offset"])
def test_since_and_until_are_inclusive(all_messages, short_capture, form):
    def time_of(message):
        return {
            "epoch seconds": message["time"],
            "date": datetime.fromtimestamp(float(message["time"]), UTC).isoformat(),
            "offset": f"+{message['time'] - all_messages[0]['time']}",
        }[form]

    expected = all_messages[30:60]
    assert read_json("--since", time_of(expected[0]), "--until", time_of(expected[-1]), short_capture) == expected


def test_offset_counts_from_the_first_message_even_if_another_filter_drops_it(all_messages, short_capture):
    acks = [message for message in all_messages if message["type"] == "Ack"]
    offset = acks[10]["time"] - all_messages[0]["time"]
    assert read_json("--type", "Ack", "--since", f"+{offset}", short_capture) == acks[10:]


# --- --from, --to, --port and --cluster ---


@pytest.mark.parametrize("node_1", ["node-1", "127.0.0.2", "127.0.0.2:7280", "127.0.0.2:*", "*-1"])
def test_from_and_to_accept_node_id_address_or_pattern(all_messages, short_capture, node_1):
    sent = [message for message in all_messages if message["source"] == "127.0.0.2:7280"]
    assert read_json("--from", node_1, short_capture) == sent != []

    received = [message for message in all_messages if message["destination"] == "127.0.0.2:7280"]
    # The first message to a node may come before any digest has revealed its node ID.
    assert read_json("--to", node_1, short_capture) in (received, received[1:])


def test_from_matches_a_bracketed_ipv6_address_literally():
    capture = PCAPS / "v0-ipv6.pcap"
    sources = Counter(read_lines("--fields", "source", capture))
    source = "[::1]:7281"
    assert read_lines("--fields", "source", "--from", source, capture) == [source] * sources[source]
    assert 0 < sources[source] < sources.total()


def test_port_without_traffic_suggests_leaving_it_out(short_capture):
    result = run("read", "--port", 9, short_capture)
    assert (result.returncode, result.stdout) == (0, "")
    assert "no traffic to or from port 9 among 90 UDP datagrams: leave out --port" in result.stderr


def test_cluster_filter_keeps_every_message_type_of_its_cluster(all_messages, short_capture):
    assert read_json("--cluster", "prod", short_capture) == all_messages != []


def test_cluster_filter_assigns_every_message_to_exactly_one_cluster():
    capture = PCAPS / "v0-bad-cluster.pcap"
    messages = read_json(capture)
    first_id, second_id = {message["cluster_id"] for message in messages if message["type"] == "Syn"}
    first, second = read_json("--cluster", first_id, capture), read_json("--cluster", second_id, capture)
    assert sorted(first + second, key=lambda message: message["frame"]) == messages
    assert min(len(first), len(second)) > 0


# --- --type, --node, --key and --status ---


@pytest.mark.parametrize("values", [["Ack", "Syn"], ["ack,SYN"], ["ack, syn,"], ["Ack,Ack,syn"]], ids=repr)
def test_type_filter_ignores_case_and_accepts_lists(all_messages, short_capture, values):
    options = [f"--type={value}" for value in values]
    expected = [message for message in all_messages if message["type"] in ("Ack", "Syn")]
    assert read_json(*options, short_capture) == expected != []


def test_node_filter_keeps_messages_whose_digest_or_delta_mentions_the_node(all_messages, short_capture):
    def node_ids(message):
        return {item["node_id"] for item in message.get("digest", []) + message.get("delta", [])}

    expected = [message for message in all_messages if "node-2" in node_ids(message)]
    assert 0 < len(expected) < len(all_messages)
    assert read_json("--node", "node-2", short_capture) == expected


def test_key_filter_keeps_messages_with_a_matching_key(all_messages, short_capture):
    def has_matching_key(message):
        return any(operation.get("key", "").startswith("key-") for operation in message.get("delta", []))

    expected = [message for message in all_messages if has_matching_key(message)]
    assert 0 < len(expected) < len(all_messages)
    assert read_json("--key", "key-*", short_capture) == expected


def test_key_filter_prints_matching_operations_below_the_message(short_capture):
    _message, operation = read_lines("--key", "key-1", "--node", "node-0", "--count", 1, short_capture)
    assert (
        operation == '        node-0  key-1 = "shard{"a":1}hééqueue="  version 2  Set  generation 2023-11-14 22:13:20Z'
    )


def test_key_and_node_must_match_the_same_delta_section():
    capture = UNUSUAL_CAPTURES / "key-of-another-node.pcap"  # Its Ack has sections for a and b. Only b has the key y.
    for node_filter in ([], ["--node", "b"]):
        message, operation = read_lines("--key", "y", *node_filter, capture)
        assert " 10.0.0.2:7280  Ack " in message
        assert operation.split()[:-2] == ["b", "y", "=", '"2"', "version", "2", "Set"]
    assert read_lines("--key", "y", "--node", "a", capture) == []


@pytest.mark.parametrize(
    ("node", "status", "expected"),
    [("a", "Set", ["Ack"]), ("a", "Delete", []), ("b", "Set", []), ("b", "Delete", ["Ack"])],
)
def test_key_node_and_status_must_match_the_same_operation(tmp_path, node, status, expected):
    a_sets_k = [NodeOp(node_id="a"), KeyValueOp(key="k", status="Set")]
    b_deletes_k = [NodeOp(node_id="b"), KeyValueOp(key="k", status="Delete")]
    capture = write_datagrams(tmp_path / "ack.pcap", [bytes(Chitchat() / ChitchatAck(delta=a_sets_k + b_deletes_k))])
    assert read_lines("--fields", "type", "--key", "k", "--node", node, "--status", status, capture) == expected
    assert read_lines("--fields", "type", "--key", "k", "--node", node, capture) == ["Ack"]


WITH_DELETIONS = PCAPS / "v0-gc-resets.pcap.gz"


@pytest.fixture(scope="module")
def deletions():
    """The frame number, key and version of each deletion in WITH_DELETIONS."""
    rows = [
        (message["frame"], operation["key"], operation["version"])
        for message in read_json(WITH_DELETIONS)
        for operation in message.get("delta", [])
        if operation.get("status") == "Delete"
    ]
    assert rows != []
    return rows


def test_status_filter_ignores_case(deletions):
    frames = [message["frame"] for message in read_json("--status", "delete", WITH_DELETIONS)]
    assert frames == sorted({frame for frame, _key, _version in deletions})


def test_rows_with_a_status_filter_prints_only_the_matching_operations(deletions):
    lines = read_lines("--rows", "--fields", "frame,delta.key,delta.version", "--status", "Delete", WITH_DELETIONS)
    assert lines == [f"{frame}\t{key}\t{version}" for frame, key, version in deletions]


def test_rows_with_a_node_filter_prints_only_the_matching_digest_entries(all_messages, short_capture):
    entry_counts = Counter(entry["node_id"] for message in all_messages for entry in message.get("digest", []))
    lines = read_lines("--rows", "--fields", "digest.node_id", "--node", "node-1", short_capture)
    assert Counter(lines) == {"node-1": entry_counts["node-1"]}


# --- the hint ---


@pytest.mark.parametrize(
    ("options", "hint"),
    [
        ("--node x", "--node x: the node ids seen are node-0, node-1, node-2"),
        ("--type badcluster", "--type BadCluster: the types seen are Ack, Syn, SynAck"),
        ("--cluster x", "--cluster x: the cluster_ids seen are prod"),
        ("--findings", "--findings: no findings were seen"),
        ("--node x --key k", "--node x --key k: the node ids seen are node-0, node-1, node-2; no keys of x were seen"),
        ("--status DeleteAfterTtl --type Syn", "--type Syn --status DeleteAfterTtl: the types seen are Ack"),
        ("--from 1.2.3.4", "--from 1.2.3.4: the senders seen are 127.0.0.1:"),
        ("--from nobody", "--from nobody: the senders seen are node-0, node-1, node-2"),
        ("--to 1.2.3.4", "--to 1.2.3.4: the receivers seen are 127.0.0.1:"),
        ("--to nobody", "--to nobody: the receivers seen are node-0, node-1, node-2"),
        ("--since 2100-01-01Z", "--since 2100-01-01Z: the times seen are 2026-"),
        ("--until 0 --node *", "--until 0 --node *: the times seen are 2026-"),
    ],
)
def test_filter_without_matches_lists_the_values_seen(short_capture, options, hint):
    result = run("read", *options.split(), short_capture)
    assert (result.returncode, result.stdout) == (0, "")
    assert result.stderr.startswith(f"scapy-chitchat: 0 of 90 messages match {hint}")
    assert result.stderr.count("\n") == 1


def test_hint_lists_only_the_keys_of_the_chosen_node(tmp_path):
    delta = [NodeOp(node_id="a"), KeyValueOp(key="color"), NodeOp(node_id="b"), KeyValueOp(key="shape")]
    capture = write_messages(tmp_path, [bytes(Chitchat() / ChitchatAck(delta=delta))])
    result = run("read", "--node", "a", "--key", "size", capture)
    assert result.stderr.endswith("seen are color\n")


@pytest.mark.parametrize(("option", "noun"), [("--from", "senders"), ("--to", "receivers")])
def test_hint_advises_an_address_if_no_node_can_be_named(tmp_path, option, noun):
    result = run("read", option, "alice", write_messages(tmp_path, [EMPTY_ACK]))
    assert f"none of the {noun} could be named, so filter by address" in result.stderr


def test_filter_with_matches_prints_no_hint(short_capture):
    result = run("read", "--node", "*", short_capture)
    assert (result.returncode, result.stderr) == (0, "")
    assert result.stdout != ""


def test_no_match_hint_lists_8_shortened_and_escaped_names(tmp_path):
    digest = [NodeDigest(node_id=f"n{number}\x1b" + "x" * 100) for number in range(9)]
    syns = [Chitchat() / ChitchatSyn(digest=digest[:8]), Chitchat() / ChitchatSyn(digest=digest)]
    hint = run("read", "--node", "x", write_datagrams(tmp_path / "syns.pcap", map(bytes, syns))).stderr

    names = [rf"n{number}\x1b{'x' * 57}…" for number in range(8)]  # 60 characters each, before escaping
    assert hint.endswith(f" are {', '.join(names)} …\n")


@pytest.mark.parametrize("words", ["port 7390", "port 7390 --jobs 2", "--to 10.0.0.2:7390"])
def test_no_match_hint_counts_the_datagrams_that_could_not_be_decoded(tmp_path, words):
    plain = write_datagrams(tmp_path / "plain.pcap", [SYN])
    sealed = write_datagrams(tmp_path / "sealed.pcap", [b"encrypted"] * 23, port=7390)
    hint = run("read", "-r", plain, "-r", sealed, *words.split()).stderr
    assert "23 other UDP datagrams didn't look like chitchat" in hint
    assert "--port" in hint
