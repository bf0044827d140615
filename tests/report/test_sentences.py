# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that the report's sentences agree with its figures, and that its commands work."""

import html
import json
import re
import shutil
from pathlib import Path

import pytest

from tests.support import PCAPS
from tests.support.captures import STORY_PCAP, THREE_NODES_PCAP
from tests.support.commands import output_of

pytest.importorskip("plotly")

HEALTHY = PCAPS / "quickwit-healthy.pcap.gz"


def report(*words):
    """Return a page's text, and the changes of its first cluster."""
    page = output_of("report", "-o", "-", *words)
    figures = json.loads(re.search(r'<script type="application/json"[^>]*>(.*?)</script>', page, re.DOTALL)[1])
    text = html.unescape(re.sub(r"<(script|style).*?</\1>", "", page, flags=re.DOTALL))
    return text, figures["spread"]["ladders"]


def test_traffic_section_of_an_excerpt_counts_the_excerpts_messages():
    text, _ = report("--since", "+10", HEALTHY)
    assert re.search(r"([\d,]+) messages over", text)[1] == re.search(r"([\d,]+) messages \([\d,]+ bytes", text)[1]


@pytest.mark.parametrize(
    ("capture", "is_normal"),
    [(HEALTHY, True), (Path(__file__).with_name("captures") / "three-way-partition.pcap.xz", False)],
)
def test_unconfirmed_change_is_only_called_normal_outside_a_partition(capture, is_normal):
    _, changes = report(capture)
    assert {"is normal" in " ".join(change["notes"]) for change in changes if change["lacking"]} == {is_normal}


def test_pattern_is_shown_as_a_pattern(tmp_path):
    for folder in ("node-a", "node-b"):
        (tmp_path / folder).mkdir()
        shutil.copy(THREE_NODES_PCAP, tmp_path / folder / "gossip.pcap")
    text, _ = report(tmp_path / "*/gossip.pcap")
    assert "report on */gossip.pcap" in text
    assert "nearest common folder" in text


def test_follow_keeps_the_cluster_filter_and_the_slowest_time_says_whom_it_leaves_out():
    text, _ = report("--cluster-id", "prod", STORY_PCAP)
    assert "follow '*' --cluster-id prod " in text
    assert re.search(r"The slowest took [^<]*considered dead", text)


@pytest.mark.parametrize("options", [[], ["--until", "+7"]])
def test_all_clear_counts_the_same_members_as_the_heading(options):
    text, _ = report(*options, PCAPS / "quickwit-rolling-restart.pcap.gz")
    assert "logs-quickwit: 7 members" in text
    assert re.search(r"7 current members \([^)]*1 shutting down", text)
