# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that strings from the network, and file names, can't control the user's terminal or Rich's formatting."""

import json
import os
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from scapy_chitchat.records.classes import Ack, Syn, SynAck
from scapy_chitchat.records.codec import encode
from scapy_chitchat.util.text import printable
from tests.support.capture_files import write_datagrams, write_payloads
from tests.support.commands import run
from tests.support.scripted_messages import Entry, ScriptedNode, Section, delta_records, digest_records, kv
from tests.support.systems import needs_unix

CONTROL_CHARACTERS = "\x1b[31mred\x07\u202egnp.exe\n\x7f\x85\u2067"
MARKUP = "cpu:100:ok [bold]x[/bold] :fire: [/]"


def write_gossip(path, *, cluster_id, node_id, key, value):
    """Write a handshake in which a node sends one key to a peer, and then more Syns, which the peer never answers."""
    host, peer_host = "10.0.0.1", "10.0.0.2"
    node = ScriptedNode(1, name=node_id, advertised=f"{host}:7280")
    peer = ScriptedNode(2, name=f"{node_id}b", advertised=f"{peer_host}:7280")

    def syn(digest):
        return encode(Syn(cluster_id=cluster_id, digest=digest_records(digest))), host, peer_host

    syn_ack = SynAck(digest=digest_records({node: Entry(heartbeat=2), peer: Entry(heartbeat=3)}))
    ack = Ack(delta=delta_records([Section(node, [kv(key, version=1, value=value)])]))
    datagrams = [
        syn({node: Entry(heartbeat=2, max_version=1)}),
        (encode(syn_ack), peer_host, host),
        (encode(ack), host, peer_host),
    ]
    for heartbeat in range(4, 40, 4):
        datagrams.append(syn({node: Entry(heartbeat=heartbeat, max_version=1), peer: Entry(heartbeat=3)}))
    return write_payloads(path, datagrams)


def unprintable_characters(output):
    return {character for character in output if not character.isprintable()} - {"\n"}


# --- read ---


@pytest.fixture(scope="module")
def hostile_capture(tmp_path_factory):
    """A Syn and an Ack in which every string is CONTROL_CHARACTERS, followed by a truncated copy of the Syn."""
    node = ScriptedNode(1, name=CONTROL_CHARACTERS)
    syn = encode(Syn(cluster_id=CONTROL_CHARACTERS, digest=digest_records({node: Entry(heartbeat=1)})))
    key_value = kv(CONTROL_CHARACTERS, version=1, value=CONTROL_CHARACTERS)
    ack = encode(Ack(delta=delta_records([Section(node, [key_value])])))
    return write_datagrams(tmp_path_factory.mktemp("hostile") / "hostile.pcap", [syn, ack, syn[:-2]])


@pytest.mark.parametrize("options", ["", "-v", "--findings", "--summary", "--json", "--fields cluster_id,delta.key"])
def test_read_escapes_control_characters(hostile_capture, options):
    output = run("read", *options.split(), hostile_capture).stdout
    assert output != ""
    assert unprintable_characters(output) <= {"\t"}  # --fields separates its columns with tabs


def test_read_json_preserves_control_characters_as_escapes(hostile_capture):
    syn = json.loads(run("read", "--json", "--count", 1, hostile_capture).stdout)
    assert syn["cluster_id"] == syn["digest"][0]["node_id"] == CONTROL_CHARACTERS


# --- state, timeline and follow ---


def assert_cluster_commands_escape(cluster_id, node_id, key, value):
    commands = [
        "state --keys",
        "state --observer *",
        "state --differences",
        "timeline",
        "timeline --summary",
        "follow *",
    ]
    with TemporaryDirectory() as folder:
        capture = write_gossip(Path(folder, "a.pcap"), cluster_id=cluster_id, node_id=node_id, key=key, value=value)
        results = {command: run(*command.split(), capture) for command in commands}

    for command, result in results.items():
        assert unprintable_characters(result.stdout + result.stderr) == set(), command
    assert f"Cluster {printable(cluster_id)} at" in results["state --keys"].stdout
    assert f"{printable(key)} = " in results["timeline"].stdout
    assert f'{printable(key)} = "{printable(value)}"' in results["follow *"].stdout
    # A long title is wrapped, so compare it without whitespace.
    title = f"as seen by {printable(node_id)} (generation 1)"
    assert "".join(title.split()) in "".join(results["state --observer *"].stdout.split())


def test_cluster_commands_escape_control_characters():
    assert_cluster_commands_escape(**dict.fromkeys(["cluster_id", "node_id", "key", "value"], CONTROL_CHARACTERS))


HOSTILE_CHARACTERS = st.sampled_from("a<script>[/]\\\x1b\x07\n\r\t\x00\x9b\u202e\u2066\u200f\u2028\ud7ff\ufeff日")
KNOWN_ATTACKS = ["\x1b[31m", "\x1b]0;owned\x07", "[red]x[/red]", "[link=http://x]", "\u202egnp.exe", "<script>"]
HOSTILE_TEXT = st.text(HOSTILE_CHARACTERS, min_size=1, max_size=12) | st.sampled_from(KNOWN_ATTACKS)


@pytest.mark.long
@settings(max_examples=15, deadline=None, derandomize=True)
@given(cluster_id=HOSTILE_TEXT, node_id=HOSTILE_TEXT, key=HOSTILE_TEXT, value=HOSTILE_TEXT)
def test_cluster_commands_escape_random_hostile_strings(cluster_id, node_id, key, value):
    assert_cluster_commands_escape(cluster_id, node_id, key, value)


# --- markup ---


@pytest.mark.parametrize(
    ("command", "fields_shown"),
    [
        ("read -v -c 3", "cluster_id node_id key value"),
        ("read --summary", "cluster_id"),
        ("state", "cluster_id node_id"),
        ("state --keys", "node_id key value"),
        ("timeline", "node_id value"),
        ("follow *", "node_id value"),
    ],
)
def test_rich_markup_in_messages_is_printed_literally(command, fields_shown, tmp_path):
    strings = {field: f"{field} {MARKUP}" for field in ("cluster_id", "node_id", "key", "value")}
    output = run(*command.split(), write_gossip(tmp_path / "markup.pcap", **strings)).stdout
    for field in fields_shown.split():
        assert strings[field] in output


# --- file names ---


@needs_unix("file names with control characters")
@pytest.mark.parametrize(("command", "exists"), [("read", True), ("read", False), (f"replay -w {os.devnull}", True)])
def test_file_names_are_escaped_in_errors(command, exists, tmp_path):
    path = tmp_path / "a\x1b[31m\n\u202e.pcap"
    if exists:
        path.write_bytes(b"not a capture at all")
    result = run(*command.split(), path)
    assert result.returncode == 1
    assert result.stderr.count("\n") == 1
    assert unprintable_characters(result.stderr) == set()
