# SPDX-License-Identifier: GPL-2.0-or-later
"""How ``state``, ``timeline`` and ``follow`` look: on terminals, with what is not known, with hostile strings."""

from __future__ import annotations

import contextlib
import io
import re
import struct
import tempfile
from collections.abc import Iterator
from pathlib import Path

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from scapy_chitchat import Cluster, read_messages
from scapy_chitchat.analysis.formatting.nodes import gaps, lacks
from scapy_chitchat.cli.application import run as run_here
from scapy_chitchat.cluster import Coverage
from scapy_chitchat.records.classes import Ack, KeyValueOp, Message, NodeDigest, NodeOp, Syn, SynAck
from scapy_chitchat.records.codec import encode
from scapy_chitchat.util.text import printable, short_names
from tests.support.capture_files import write_payloads
from tests.support.captures import STORY_PCAP, THREE_NODES_PCAP
from tests.support.commands import json_output_of, run
from tests.support.processes import run_on_terminal

# --- on a terminal ---


@pytest.mark.parametrize("command", [["state"], ["state", "--observer", "indexer-1"]])
def test_state_prints_one_line_per_node_on_an_80_column_terminal(command: list[str]) -> None:
    shown = run_on_terminal(80, *command, "--cluster", "prod", STORY_PCAP, NO_COLOR="1")
    table = [line for line in re.split("─ *\r\n", shown)[1].split("accuracy:")[0].splitlines() if line.strip()]
    assert max(map(len, table)) <= 80
    assert [line.split()[0] for line in table][:3] == ["control-plane-0", "indexer-0", "indexer-1"]
    assert len(table) == 12  # eleven nodes, one of them restarted


@pytest.mark.parametrize(
    ("name", "most"),
    [
        ("quickwit-indexer-{}.quickwit-headless.default", 14),
        ("quickwit-indexer-{}.quickwit-headless.default (earlier)", 24),
        ("quickwit-production-indexer-7d9f8b6c5-{}", 14),
        ("node-of-a-long-name.{}", 16),
    ],
)
def test_short_names_keeps_long_names_distinct(name: str, most: int) -> None:
    names = [name.format(number) for number in range(20)]
    short = short_names([*names, "node-1"], most)
    assert len(set(short.values())) == 21
    assert max(map(len, short.values())) <= most
    assert short["node-1"] == "node-1"


def test_short_names_drops_the_domain_and_then_the_shared_first_word() -> None:
    names = [f"quickwit-{role}.quickwit-headless.default" for role in ("indexer-0", "searcher-12")]
    assert list(short_names(names, 30).values()) == ["quickwit-indexer-0…", "quickwit-searcher-12…"]
    assert list(short_names(names, 14).values()) == ["indexer-0…", "searcher-12…"]


@pytest.mark.long
def test_timeline_is_coloured_only_on_a_terminal_without_no_color() -> None:
    assert "\x1b[" in run_on_terminal(100, "timeline", "--kind", "joined", THREE_NODES_PCAP)
    assert "\x1b[3" not in run_on_terminal(100, "timeline", "--kind", "joined", THREE_NODES_PCAP, NO_COLOR="1")
    assert "\x1b" not in run("timeline", "--kind", "joined", THREE_NODES_PCAP).stdout


def test_state_does_not_wrap_rows_in_a_pipe() -> None:
    rows = [line for line in run("state", "--keys", THREE_NODES_PCAP).stdout.splitlines() if "127.0.0." in line]
    assert len(rows) == 3
    assert all(row.split()[0].startswith("node-") for row in rows)


# --- what is not known ---


def test_gaps_explains_why_keys_are_unknown() -> None:
    cluster = Cluster()
    for message in read_messages(THREE_NODES_PCAP):
        cluster.feed(message)
    node = cluster.at()[0].nodes[0]
    assert node.complete
    assert list(gaps([node])) == []
    (unsent,) = gaps([msgspec.structs.replace(node, complete=False)])
    assert "because nodes only send changes" in unsent
    assert "probe" in unsent
    (stuck,) = gaps([msgspec.structs.replace(node, complete=False, stuck=True)])
    assert "too large to fit in a datagram" in stuck
    assert "capture" not in stuck
    assert list(gaps([msgspec.structs.replace(node, complete=False, run="earlier")])) == []


@pytest.mark.long
def test_state_marks_keys_as_incomplete_if_the_capture_starts_late(tmp_path: Path) -> None:
    data = THREE_NODES_PCAP.read_bytes()
    at = 24
    for _ in range(400):
        at += 16 + struct.unpack_from("<I", data, at + 8)[0]
    late = tmp_path / "late.pcap"
    late.write_bytes(data[:24] + data[at:])
    shown = run("state", late).stdout
    assert "some keys of node-0, node-1 and node-2 are unknown" in shown
    assert re.search(r"\d\+ *$", shown, re.MULTILINE)
    (state,) = json_output_of("state", late)
    assert not any(node["complete"] for node in state["nodes"])
    assert "there may be later versions" in run("follow", "*", late).stderr


# --- strings off the wire ---

EVIL = st.text(
    st.sampled_from("a<script>[/]\\\x1b\x07\n\r\t\x00\x9b\u202e\u2066\u200f\u2028\ud7ff\ufeff日"),
    min_size=1,
    max_size=12,
) | st.sampled_from(["\x1b[31m", "\x1b]0;owned\x07", "[red]x[/red]", "[link=http://x]", "\u202egnp.exe", "<script>"])


def evil_messages(cluster_id: str, name: str, key: str, value: str) -> Iterator[tuple[bytes, str, str]]:
    """Two nodes of a name and a key that do harm, who meet; then the other says nothing."""
    a, b = (name, 1, "10.0.0.1:7280"), (name + "b", 1, "10.0.0.2:7280")
    one, two = "10.0.0.1", "10.0.0.2"

    def said(message: Message, source: str, destination: str) -> tuple[bytes, str, str]:
        return encode(message), source, destination

    op = KeyValueOp(key, value, 1, "Set")
    yield said(Syn(cluster_id=cluster_id, digest=(NodeDigest(*a, 2, 0, 1),)), one, two)
    yield said(SynAck(digest=(NodeDigest(*a, 2, 0, 0), NodeDigest(*b, 3, 0, 0)), delta=()), two, one)
    yield said(Ack(delta=(NodeOp(*a, 0, 0), op)), one, two)
    for beat in range(4, 40, 4):
        digest = (NodeDigest(*a, beat, 0, 1), NodeDigest(*b, 3, 0, 0))
        yield said(Syn(cluster_id=cluster_id, digest=digest), one, two)


def shown_here(arguments: list[str]) -> str:
    """What a command prints, on both streams, run in this process."""
    raw = io.BytesIO()
    with io.TextIOWrapper(raw, "utf-8", write_through=True) as text:
        with contextlib.redirect_stdout(text), contextlib.redirect_stderr(text):
            run_here(arguments)
        return raw.getvalue().decode()


HARMED = (
    "state --keys",
    "state --observer *",
    "state --differences",
    "timeline",
    "timeline --summary",
    "follow *",
)
"""Commands that show such strings."""


@settings(max_examples=30, deadline=None, derandomize=True)
@given(cluster_id=EVIL, name=EVIL, key=EVIL, value=EVIL)
@pytest.mark.long
def test_cluster_commands_escape_control_characters(cluster_id: str, name: str, key: str, value: str) -> None:
    with tempfile.TemporaryDirectory() as folder:
        path = str(write_payloads(Path(folder) / "evil.pcap", list(evil_messages(cluster_id, name, key, value))))
        shown = {command: shown_here([*command.split(), path]) for command in HARMED}
    for command, text in shown.items():
        assert all(char.isprintable() or char == "\n" for char in text), command
    assert f"{printable(key)} = " in shown["timeline"]
    assert f"Cluster {printable(cluster_id)} at" in shown["state --keys"]
    seen_by = f"as seen by {printable(name)} (generation 1)"
    assert "".join(seen_by.split()) in "".join(shown["state --observer *"].split()), "a long title has several lines"
    assert f'{printable(key)} = "{printable(value)}"' in shown["follow *"]


def test_printable_escapes_right_to_left_override() -> None:
    assert not all(char.isprintable() or char == "\n" for char in "\x1b[31m\u202e")
    assert printable("\u202e") == "\\u202e"


def test_lacks_merges_clusters_with_the_same_coverage_note() -> None:
    def coverage(cluster_id: str, text: str) -> Coverage:
        return Coverage(cluster_id=cluster_id, nodes=[], captured=[], share=None, pairs=[], text=text)

    several = [coverage("a", "Half."), coverage("b", ""), coverage("c", "Half."), coverage("d", "Nothing.")]
    assert list(lacks(several)) == ["a and c: Half.", "d: Nothing."]
    assert list(lacks(several, "c")) == ["Half."]
    assert list(lacks(several[1:2])) == []
