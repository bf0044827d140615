# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that every finding appears in ``read``, ``export``, ``report``, a display filter and the packet list.

Several of these have a fast path, which skips the checks if a message resembles an earlier one. To catch a finding that
gets skipped that way, each example comes after a clean message about the same members, and is then repeated. The recipe
for adding a finding in docs/extending.md lists the fast paths.
"""

import json
import re

import pytest

from scapy_chitchat import DecodeError, decode, encode, findings
from scapy_chitchat.records.addresses import sort_key
from scapy_chitchat.records.checks import CODES, ONLY_CRAFTED
from scapy_chitchat.records.classes import NodeDigest, NodeOp, SynAck
from scapy_chitchat.records.identity import id_of
from scapy_chitchat.records.sections import delta_of, digest_of
from scapy_chitchat.wireshark.experts import EXPERTS, UNSEEN
from tests.support.capture_files import pcap_header, write_datagrams
from tests.support.commands import output_of, run
from tests.support.finding_examples import FINDING_EXAMPLES
from tests.support.tsharks import DISSECT_ALL_DATAGRAMS, every_dissector

ALL_CODES = [*FINDING_EXAMPLES, "cut"]
WIRESHARK_CODES = [code for code in ALL_CODES if code not in UNSEEN]
FRAMES_BY_CODE = {code: (3 * index + 2, 3 * index + 3) for index, code in enumerate(ALL_CODES)}
"""Each code has three frames in the capture: the clean message, and then the example twice."""

WIRESHARK_HINT = "does wireshark/lua/shortcut.lua skip the check?"


def clean_message_like(example):
    """Return a message without findings that resembles the example as closely as possible.

    It is empty if the example can't be decoded, or if the finding is about the members' names themselves.
    """
    try:
        message = decode(example)
    except DecodeError:
        return encode(SynAck())
    members = dict.fromkeys(map(id_of, sorted(digest_of(message), key=sort_key)))
    sections = tuple(
        NodeOp(*id_of(op), last_gc_version=0, from_version_excluded=0) for op in delta_of(message) if type(op) is NodeOp
    )
    # A finding could be about particular numbers, or about the sections, so there are several candidates.
    for heartbeat, last_gc_version, max_version in ((1, 0, 0), (30, 10, 20)):
        digest = tuple(NodeDigest(*member, heartbeat, last_gc_version, max_version) for member in members)
        for delta in (sections, ()):
            candidate = encode(SynAck(message.version, digest=digest, delta=delta))
            if not findings(candidate):
                return candidate
    return encode(SynAck())


@pytest.fixture(scope="module")
def examples_pcap(tmp_path_factory):
    path = tmp_path_factory.mktemp("findings") / "examples.pcap"
    messages = []
    for example, _ in FINDING_EXAMPLES.values():
        messages += [clean_message_like(example), example, example]
    empty = encode(SynAck())
    complete_frames = write_datagrams(path, [*messages, empty]).read_bytes()
    truncated_frames = write_datagrams(path, [empty, empty], truncate_by=1).read_bytes()  # the example of "cut"
    path.write_bytes(complete_frames + truncated_frames[len(pcap_header()) :])
    return path


def assert_shown_at_their_frames(shown, codes, hint):
    """Check that each code is shown for both frames of its example and no others. ``shown`` has (code, frame) pairs."""
    expected = {(code, frame) for code in codes for frame in FRAMES_BY_CODE[code]}
    assert {(code, frame) for code, frame in shown if code in codes} == expected, hint


def test_every_finding_has_an_example():
    assert set(ALL_CODES) == set(CODES) - ONLY_CRAFTED, "add it to tests/support/finding_examples.py"


def test_read_shows_every_finding(examples_pcap):
    lines = run("read", "--json", "--findings", "--port", 7280, examples_pcap).stdout.splitlines()
    shown = [
        (finding["code"], message["frame"]) for message in map(json.loads, lines) for finding in message["findings"]
    ]
    hint = "each example must have its own finding and no other, which would turn the fast paths off"
    assert_shown_at_their_frames(shown, ALL_CODES, hint)


def test_export_lists_every_finding(examples_pcap, tmp_path):
    pytest.importorskip("pyarrow")
    output_of("export", "--jsonl", "--port", 7280, examples_pcap, "-o", tmp_path)
    files = (tmp_path / "findings").rglob("*.jsonl")
    rows = [json.loads(line) for file in files for line in file.read_bytes().splitlines()]
    shown = [(row["code"], row["frame"]) for row in rows]
    assert_shown_at_their_frames(shown, ALL_CODES, "does is_plain in records/checks.py skip the check?")


def test_report_counts_every_finding(examples_pcap, tmp_path):
    pytest.importorskip("plotly")
    output_of("report", "--port", 7280, examples_pcap, "-o", tmp_path / "report.html")
    shown = []
    for row in re.findall("<tr><td><bdi>(?:error|warning|note)<.*", (tmp_path / "report.html").read_text("utf-8")):
        _severity, code, _description, count, _receivers, first_frame = re.findall("<bdi>(.*?)</bdi>", row)
        shown += [(code, int(first_frame) + offset) for offset in range(int(count))]
    assert_shown_at_their_frames(shown, ALL_CODES, "the report must count what read shows")


def flags_in(packet_list):
    """Return the code and frame of each flag in the Info column. Asking for fields could turn the fast paths off."""
    patterns = {code: re.escape(EXPERTS[code].flag.removesuffix("] ")) + "[]:]" for code in WIRESHARK_CODES}
    return [
        (code, int(line.split()[0]))
        for line in packet_list.splitlines()
        for code, pattern in patterns.items()
        if re.search(pattern, line)
    ]


@every_dissector
def test_display_filter_matches_every_finding(tshark, examples_pcap):
    any_finding = " || ".join(f"chitchat.{code.replace('-', '_')}" for code in WIRESHARK_CODES)
    packet_list = tshark.run(examples_pcap, *DISSECT_ALL_DATAGRAMS, "-Y", any_finding)
    assert_shown_at_their_frames(flags_in(packet_list), WIRESHARK_CODES, WIRESHARK_HINT)


@every_dissector
def test_packet_list_flags_every_finding(tshark, examples_pcap):
    packet_list = tshark.run(examples_pcap, *DISSECT_ALL_DATAGRAMS)
    assert_shown_at_their_frames(flags_in(packet_list), WIRESHARK_CODES, WIRESHARK_HINT)
