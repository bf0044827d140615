# SPDX-License-Identifier: GPL-2.0-or-later
"""Every finding shows in ``read``, ``export``, ``report``, a display filter and the packet list.

A fast path skips the checks of a message that resembles an earlier one. So each example follows a clean message of the
same members, and is then repeated. The recipe for a finding in docs/extending.md names the fast paths.
"""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Iterable
from pathlib import Path

import pytest

from scapy_chitchat import DecodeError, decode, encode, findings
from scapy_chitchat.records.addresses import sort_key
from scapy_chitchat.records.checks import CODES, ONLY_CRAFTED
from scapy_chitchat.records.classes import NodeDigest, NodeOp, SynAck
from scapy_chitchat.records.identity import id_of
from scapy_chitchat.records.sections import delta_of, digest_of
from scapy_chitchat.wireshark.experts import EXPERTS, UNSEEN
from tests.support.capture_files import write_datagrams
from tests.support.commands import output_of, run
from tests.support.finding_examples import FINDING_EXAMPLES
from tests.support.tsharks import DISSECT_ALL_DATAGRAMS, Tshark, every_dissector

FRAMES = {code: (3 * place + 2, 3 * place + 3) for place, code in enumerate([*FINDING_EXAMPLES, "cut"])}
"""The numbers of the two frames that have each example."""
IN_WIRESHARK = [code for code in FRAMES if code not in UNSEEN]
EMPTY = encode(SynAck())
PCAP_HEADER_SIZE = 24

WIRESHARK_HINT = "did you run tools.regenerate? Does wireshark/lua/shortcut.lua skip the check?"


def clean_before(example: bytes) -> bytes:
    """A message without findings about the example's members; about none if they are unreadable or are the finding."""
    try:
        message = decode(example)
    except DecodeError:
        return EMPTY
    members = dict.fromkeys(map(id_of, sorted(digest_of(message), key=sort_key)))
    delta = tuple(NodeOp(*id_of(op), 0, 0) for op in delta_of(message) if isinstance(op, NodeOp))
    for numbers in ((1, 0, 0), (30, 10, 20)):  # a finding may be about one of them
        digest = tuple(NodeDigest(*member, *numbers) for member in members)
        for sections in (delta, ()):
            clean = encode(SynAck(message.version, digest=digest, delta=sections))
            if not findings(clean):
                return clean
    return EMPTY


@pytest.fixture(scope="module")
def capture(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Each example twice after its clean message. The last example is a clean message that lacks a byte."""
    path = tmp_path_factory.mktemp("findings") / "examples.pcap"
    messages = [data for example, _ in FINDING_EXAMPLES.values() for data in (clean_before(example), example, example)]
    whole = write_datagrams(path, [*messages, EMPTY]).read_bytes()
    cut = write_datagrams(path, [EMPTY, EMPTY], truncate_by=1).read_bytes()
    path.write_bytes(whole + cut[PCAP_HEADER_SIZE:])
    return path


def check(shown: Iterable[tuple[str, int]], codes: Collection[str], hint: str) -> None:
    """Check that each of the codes is shown with the frames of its example, and with no other."""
    expected = {(code, frame) for code in codes for frame in FRAMES[code]}
    assert {(code, frame) for code, frame in shown if code in codes} == expected, hint


def test_every_finding_has_an_example() -> None:
    assert set(FRAMES) == set(CODES) - ONLY_CRAFTED, "add it to tests/support/finding_examples.py"


def test_read_shows_every_finding(capture: Path) -> None:
    messages = map(json.loads, run("read", "--json", "--findings", "--port", 7280, capture).stdout.splitlines())
    shown = [(each["code"], message["frame"]) for message in messages for each in message["findings"]]
    check(shown, FRAMES, "each example must have its own finding and no other, which would turn the fast paths off")


def test_export_lists_every_finding(capture: Path, tmp_path: Path) -> None:
    pytest.importorskip("pyarrow")
    output_of("export", "--jsonl", "--port", 7280, capture, "-o", tmp_path)
    files = (tmp_path / "findings").rglob("*.jsonl")
    rows = [json.loads(line) for file in files for line in file.read_bytes().splitlines()]
    check([(row["code"], row["frame"]) for row in rows], FRAMES, "does is_plain in records/checks.py skip the check?")


def test_report_counts_every_finding(capture: Path, tmp_path: Path) -> None:
    pytest.importorskip("plotly")
    output_of("report", "--port", 7280, capture, "-o", tmp_path / "report.html")
    lines = (tmp_path / "report.html").read_text("utf-8").splitlines()
    rows = [
        re.findall("<bdi>(.*?)</bdi>", line) for line in lines if re.match("<tr><td><bdi>(error|warning|note)<", line)
    ]
    shown = [(code, int(first) + later) for _, code, _, count, _, first in rows for later in range(int(count))]
    check(shown, FRAMES, "the report must count what read shows")


@every_dissector
def test_display_filter_matches_every_finding(tshark: Tshark, capture: Path) -> None:
    wanted = " || ".join(f"chitchat.{code.replace('-', '_')}" for code in IN_WIRESHARK)
    check(flags_in(tshark.run(capture, *DISSECT_ALL_DATAGRAMS, "-Y", wanted)), IN_WIRESHARK, WIRESHARK_HINT)


@every_dissector
def test_packet_list_flags_every_finding(tshark: Tshark, capture: Path) -> None:
    check(flags_in(tshark.run(capture, *DISSECT_ALL_DATAGRAMS)), IN_WIRESHARK, WIRESHARK_HINT)


def flags_in(packet_list: str) -> list[tuple[str, int]]:
    """The code and the frame of each flag. Asking tshark for fields instead could turn the fast paths off."""
    return [
        (code, int(line.split()[0]))
        for line in packet_list.splitlines()
        for code in IN_WIRESHARK
        if re.search(re.escape(EXPERTS[code].flag.removesuffix("] ")) + "[]:]", line)
    ]
