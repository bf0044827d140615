# SPDX-License-Identifier: GPL-2.0-or-later
"""Messages chosen by time, place and what they say: shown as rows, and written as they were captured."""

from __future__ import annotations

import csv
import io
import json
from datetime import datetime, timezone
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest
from scapy.layers.inet import IP, UDP, fragment
from scapy.layers.l2 import Ether
from scapy.layers.vxlan import VXLAN
from scapy.packet import Packet, Raw

from scapy_chitchat import Chitchat, ChitchatAck, KeyValueOp, NodeOp
from scapy_chitchat.capture import CaptureFile, Counters, DatagramReader, Frame
from scapy_chitchat.cli.declarations import Option, options_of
from scapy_chitchat.cli.options.shared import FILTERS, ReadOptions
from scapy_chitchat.util.text import matches
from tests.support import PCAPS
from tests.support.capture_files import ETHERNET, pcap_bytes, pcap_header, pcap_record
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import run
from tests.support.encapsulations import ethernet, inner_ipv4
from tests.support.packets import SYN

IPV6 = PCAPS / "v0-ipv6.pcap"
RESETS = PCAPS / "v0-gc-resets.pcap.gz"


def lines_of(*arguments: object) -> list[str]:
    done = run("read", *arguments)
    assert done.returncode == 0, done.stderr
    return done.stdout.splitlines()


def messages(*arguments: object) -> list[dict[str, Any]]:
    return [json.loads(line, parse_float=Decimal) for line in lines_of("--json", *arguments)]


EXCLUDING = {
    "--since": "+1h",
    "--until": "0",
    "--from": "x",
    "--to": "x",
    "--cluster": "x",
    "--node": "x",
    "--key": "x",
    "--type": "BadCluster",
    "--status": "DeleteAfterTtl",
    "--findings": "",
    "--port": "1",
}
"""For each filter of ``read``, a value that the first message of THREE does not pass. A new filter needs one."""


@pytest.mark.parametrize(
    "option",
    [
        each.declared.names[-1]
        for each in options_of(ReadOptions)
        if isinstance(each.declared, Option) and (each.declared.panel or each.panel) == FILTERS
    ],
)
def test_every_filter_can_exclude_a_message_and_is_named_in_the_hint(option: str, tmp_path: Path) -> None:
    run("read", "-c", 1, "-w", tmp_path / "one.pcapng", THREE_NODES_PCAP)
    given = f"{option} {EXCLUDING[option]}".strip()
    done = run("read", *given.split(), tmp_path / "one.pcapng")
    assert (done.returncode, done.stdout) == (0, "")
    assert ("port 1" if option == "--port" else f"0 of 1 message matches {given}: ") in done.stderr


# --- when ---


def test_since_and_until_are_inclusive() -> None:
    every = messages(THREE_NODES_PCAP)
    since, until = every[100]["time"], every[200]["time"]
    expected = [message for message in every if since <= message["time"] <= until]
    assert 100 < len(expected) < len(every)
    first = every[0]["time"]
    dates = [datetime.fromtimestamp(float(seconds), timezone.utc).isoformat() for seconds in (since, until)]
    for named in ([since, until], dates, [f"+{since - first}", f"+{until - first}"]):
        assert messages("--since", named[0], "--until", named[1], THREE_NODES_PCAP) == expected
    # what counts is the first message of all, not the first that passes
    assert messages(
        "--type", "Ack", "--since", f"+{since - first}", "--until", f"+{until - first}", THREE_NODES_PCAP
    ) == [message for message in expected if message["type"] == "Ack"]


def test_invalid_since_exits_2() -> None:
    done = run("read", "--since", "yesterday", THREE_NODES_PCAP)
    assert (done.returncode, done.stdout, done.stderr.count("\n")) == (2, "", 1)
    assert "'yesterday' is not a valid time: use 2026" in done.stderr


# --- between whom ---


@pytest.mark.parametrize("who", ["node-1", "127.0.0.2", "127.0.0.2:7280", "127.0.0.2:*", "*-1"])
def test_from_and_to_accept_node_id_address_or_pattern(who: str) -> None:
    every = messages(THREE_NODES_PCAP)
    assert messages("--from", who, THREE_NODES_PCAP) == [
        message for message in every if message["source"] == "127.0.0.2:7280"
    ]
    # a receiver's node_id is not known before some digest has told it
    kept = messages("--to", who, THREE_NODES_PCAP)
    expected = [message for message in every if message["destination"] == "127.0.0.2:7280"]
    assert kept == expected[len(expected) - len(kept) :]
    assert len(expected) - len(kept) <= 1


def test_from_matches_a_bracketed_ipv6_address_literally() -> None:
    source = messages(IPV6)[0]["source"]
    assert source.startswith("[")
    assert messages("--from", source, IPV6) == [message for message in messages(IPV6) if message["source"] == source]
    assert matches("[::1]:72?0", "[::1]:7280")
    assert not matches("[::1]:7280", ":")
    assert not matches("*", None)


def test_combined_filters_must_all_match() -> None:
    kept = messages("--from", "node-0", "--to", "node-2", "--type", "SynAck", "-c", "7", THREE_NODES_PCAP)
    assert len(kept) == 7
    assert {(message["source"], message["destination"], message["type"]) for message in kept} == {
        ("127.0.0.1:7280", "127.0.0.3:7280", "SynAck")
    }


def test_count_does_not_report_unread_fragments_as_missing() -> None:
    large = PCAPS / "v0-large-fragmented.pcap.gz"
    assert len(lines_of("-c", "1", large)) == 1  # and nothing is said
    counters = Counters()
    with CaptureFile(large) as frames:
        reader = DatagramReader(counters)
        assert any(counters.fragments > counters.reassembled > 0 for frame in frames if reader.read(frame) is None)


# --- what they say ---


def operations(capture: Path, status: str, key: str = "") -> list[tuple[int, dict[str, Any]]]:
    """The key-values of a capture that are of this status, with their frames."""
    return [
        (message["frame"], row)
        for message in messages(capture)
        for row in message.get("delta", ())
        if row.get("status") == status and key in row["key"]
    ]


def test_status_filter_ignores_case() -> None:
    found = operations(RESETS, "Delete")
    assert found
    kept = messages("--status", "delete", RESETS)
    assert [message["frame"] for message in kept] == list(dict.fromkeys(frame for frame, _ in found))
    done = run("read", "--status", "Deleted", RESETS)
    assert "unknown status 'Deleted'; choose from Set, Delete, DeleteAfterTtl" in done.stderr


def test_key_node_and_status_must_match_the_same_operation() -> None:
    ack = [NodeOp(node_id="a"), KeyValueOp(key="k"), NodeOp(node_id="b"), KeyValueOp(key="k", status="Delete")]
    capture = pcap_bytes(
        [bytes(IP(src="10.0.0.1") / UDP(sport=7280, dport=7280) / Raw(bytes(Chitchat() / ChitchatAck(delta=ack))))]
    )
    for node, status, count in (("b", "Delete", 1), ("a", "Set", 1), ("a", "Delete", 0), ("b", "Set", 0)):
        done = run("read", "--key", "k", "--node", node, "--status", status, "-", stdin=capture)
        assert (done.returncode, done.stdout.count("Ack")) == (0, count)


def test_key_filter_prints_matching_operations_below_the_message() -> None:
    lines = lines_of("--key", "key-1", "--node", "node-0", "-c", "1", THREE_NODES_PCAP)
    assert len(lines) == 2
    assert lines[1] == '        node-0  key-1 = "shard{"a":1}hééqueue="  version 2  Set'


def test_rows_prints_one_line_per_matching_list_item() -> None:
    names = "frame,delta.key,delta.version"
    rows = [line.split("\t") for line in lines_of("--rows", "--fields", names, "--status", "Delete", RESETS)]
    assert rows == [[str(frame), row["key"], str(row["version"])] for frame, row in operations(RESETS, "Delete")]
    nodes = lines_of("--rows", "--fields", "digest.node_id", "--node", "node-1", THREE_NODES_PCAP)
    assert set(nodes) == {"node-1"}
    assert len(nodes) == sum(
        entry["node_id"] == "node-1" for one in messages(THREE_NODES_PCAP) for entry in one.get("digest", ())
    )


def test_fields_joins_list_values_as_csv() -> None:
    values = ["plain", "a,b", 'a "quoted" one', '"', "", ","]
    delta = [NodeOp(node_id="n"), *(KeyValueOp(key=f"k{place}", value=value) for place, value in enumerate(values))]
    capture = pcap_bytes(
        [bytes(IP(src="10.0.0.1") / UDP(sport=7280, dport=7280) / Raw(bytes(Chitchat() / ChitchatAck(delta=delta))))]
    )
    line = run("read", "--fields", "delta.value", "-", stdin=capture).stdout.rstrip("\n")
    assert next(csv.reader([line])) == values
    one = run("read", "--rows", "--fields", "type,delta.value", "-", stdin=capture).stdout
    assert one.splitlines() == [f"Ack\t{value}" for value in values]


@pytest.mark.parametrize("fields", [[], ["--fields", "time"], ["--fields", "delta.key,digest.node_id"]])
def test_rows_needs_fields_from_exactly_one_list(fields: list[str]) -> None:
    done = run("read", "--rows", *fields, THREE_NODES_PCAP)
    assert (done.returncode, done.stdout) == (2, "")
    assert "fields from exactly one list" in done.stderr


# --- written as they were ---


def tunnelled() -> list[Packet]:
    """A message in fragments, each in a VXLAN packet that is fragmented again, first ones last."""
    inside = IP(src="10.244.1.5", dst="10.244.2.7", id=7) / UDP(sport=7280, dport=7280) / Raw(SYN + bytes(4000))
    made: list[Packet] = []
    for number, part in enumerate(fragment(inside, 1400)):  # type: ignore[no-untyped-call]
        outer = IP(src="192.168.1.10", dst="192.168.1.11", id=number) / UDP(sport=999, dport=4789)
        whole = outer / VXLAN(vni=5, flags=8) / Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02") / part
        made += [ethernet() / part for part in fragment(whole, 800)]  # type: ignore[no-untyped-call]
    return made[::-1]


def test_write_saves_the_original_frames_of_matching_messages(tmp_path: Path) -> None:
    wanted, other = tunnelled(), ethernet() / IP(src="10.0.0.9") / UDP(sport=7280, dport=7280) / Raw(SYN)
    noise = ethernet() / IP(src="10.0.0.8") / UDP(sport=5353, dport=53) / Raw(b"no gossip")
    mixed = [packet for one in wanted for packet in (one, other, noise)]
    timing = {"nanoseconds": True, "seconds": 9, "fraction": 7, "step": 1000}
    (tmp_path / "ethernet.pcap").write_bytes(pcap_bytes(map(bytes, mixed), ETHERNET, **timing))
    (tmp_path / "raw.pcap").write_bytes(pcap_bytes([bytes(inner_ipv4()), bytes(inner_ipv4() / Raw(b"x"))], **timing))
    out = tmp_path / "out.pcapng"
    both = (tmp_path / "ethernet.pcap", tmp_path / "raw.pcap")
    assert len(lines_of("--as-given", "--from", "10.244.*", "-w", out, *both)) == 3
    with CaptureFile(out) as read:
        kept = list(read)
    given = {bytes(frame): place * 3000 + 7 for place, frame in enumerate(wanted)}
    fragments = [frame for frame in kept if frame.linktype == 1]
    assert sorted(frame.data for frame in fragments) == sorted(given)
    assert all((frame.time, frame.decimals) == (9 * 10**9 + given[frame.data], 9) for frame in fragments)
    assert [frame.data for frame in kept if frame.linktype == 101] == [
        bytes(inner_ipv4()),
        bytes(inner_ipv4() / Raw(b"x")),
    ]
    assert [message["tunnel"] for message in messages("--port", "7280", out)[:1]] == [
        ["vxlan 5 192.168.1.10 > 192.168.1.11"]
    ]


def test_write_keeps_the_original_length_of_a_truncated_frame(tmp_path: Path) -> None:
    whole = bytes(inner_ipv4())
    cut = pcap_header(snap_length=50) + pcap_record(whole[:50], seconds=9, fraction=7, original_length=len(whole))
    out = tmp_path / "out.pcapng"
    run("read", "-w", out, "-", stdin=cut)
    with CaptureFile(out) as read:
        assert list(read) == [Frame(1, 9_000_007, 6, 101, whole[:50], len(whole))]


@pytest.mark.long
def test_keep_frames_discards_old_fragments_to_bound_memory() -> None:
    counters = Counters()
    reader = DatagramReader(counters, keep_frames=True)
    padding = bytes(60_000)
    for number in range(1, 3000):
        part = IP(src="10.0.0.1", dst="10.0.0.2", id=number, flags="MF") / UDP() / Raw(bytes(8))
        reader.read(Frame(number, 0, 6, 1, bytes(ethernet() / part) + padding, 0))
    assert counters.fragments == 2999
    assert counters.incomplete > 1000


def test_write_refuses_to_overwrite_a_capture_in_the_input_folder(tmp_path: Path) -> None:
    capture = tmp_path / "capture.pcap"
    capture.write_bytes(THREE_NODES_PCAP.read_bytes())
    done = run("read", "-w", capture, tmp_path)
    assert (done.returncode, done.stdout, done.stderr.count("\n")) == (1, "", 1)
    assert "choose a different output file" in done.stderr
    assert capture.read_bytes() == THREE_NODES_PCAP.read_bytes()


def test_write_without_filters_copies_every_frame(tmp_path: Path) -> None:
    out = tmp_path / "out.pcapng"
    assert "564 messages written" in run("read", "-w", out, THREE_NODES_PCAP).stderr
    with CaptureFile(out) as written, CaptureFile(io.BytesIO(THREE_NODES_PCAP.read_bytes())) as given:
        assert list(written) == list(given)
