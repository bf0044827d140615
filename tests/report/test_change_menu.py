# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that the report's Change menu tells the same story as ``follow``."""

import re

import pytest

from scapy_chitchat.cli.commands.report import MAX_FOLLOWED
from tests.support import PCAPS
from tests.support.captures import STORY_PCAP
from tests.support.commands import run
from tests.support.diagnosing import copy_period, json_lines
from tests.support.member_views import cached_report, chart_data, report_about

SAMPLES = sorted(PCAPS.glob("*.pcap*"))


def node_id(label):
    """Remove the generation that the report adds to the name of a node that has restarted."""
    return label.partition(" (")[0]


def changes_in_follow(capture):
    """Return the owner, version, delays and skipping nodes of each change that ``follow`` prints."""
    changes = []
    for step in json_lines(run("follow", "*", "--json", "--last", "100000", capture).stdout):
        delays = [(rung["node_id"], rung["seconds"]) for rung in step["observers"] if rung["time"]]
        skipped = [rung["node_id"] for rung in step["observers"] if "skipped" in rung]
        changes.append((step["node_id"], step["version"], delays, skipped))
    return changes


def changes_in_menu(page):
    """Return the same as ``changes_in_follow`` for each entry in the menu, after checking its title."""
    changes = []
    for charts in chart_data(page):
        names = charts["names"]
        for ladder in charts["spread"]["ladders"]:
            title, bars = ladder["title"], ladder["there"] + ladder["late"]
            if bars:
                last, seconds = bars[-1]
                assert f", {seconds:.2f} s to reach {names[last]}" in title
            assert (f"skipped by {len(ladder['skipped'])} node" in title) == bool(ladder["skipped"])
            owner, version = re.match(r"(.*?): .*, version (\d+)", title).groups()
            delays = [(node_id(names[node]), pytest.approx(seconds, abs=1e-6)) for node, seconds in bars]
            skipped = [node_id(names[node]) for node in ladder["skipped"]]
            changes.append((node_id(owner), int(version), delays, skipped))
    return changes


def disagreements(page, capture):
    followed, menu = changes_in_follow(capture), changes_in_menu(page)
    assert menu or not any(delays for _, _, delays, _ in followed)
    return [change for change in menu if change not in followed]


@pytest.mark.long
@pytest.mark.parametrize("capture", SAMPLES, ids=lambda path: path.name)
def test_each_change_has_the_delays_last_node_and_skips_of_follow(capture):
    assert disagreements(cached_report(capture), capture) == []


@pytest.mark.long
@pytest.mark.parametrize(
    "capture", [STORY_PCAP, PCAPS / "quickwit-rolling-restart.pcap.gz"], ids=lambda path: path.name
)
def test_excerpt_agrees_with_follow_on_a_capture_that_ends_there(capture, tmp_path):
    page = report_about(capture, "--since", "+5", "--until", "+35")
    assert changes_in_menu(page)
    assert disagreements(page, copy_period(capture, tmp_path / "start.pcap", "--until", "+35")) == []


def test_menu_has_the_slowest_and_the_skipped_changes():
    followed = [change for change in changes_in_follow(STORY_PCAP) if change[2]]
    slowest = sorted(followed, key=lambda change: change[2][-1][1])[-10:]
    skipped = [change for change in followed if change[3]]
    menu = changes_in_menu(cached_report(STORY_PCAP))
    assert skipped
    assert [change for change in slowest + skipped if change not in menu] == []


def test_page_says_how_many_versions_the_menu_ranks():
    assert f"only ranks the last {MAX_FOLLOWED} versions" in cached_report(STORY_PCAP)
