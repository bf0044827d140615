# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests every output on a capture of four real nodes whose cluster is renamed from logs-old to logs-new."""

import pytest

from scapy_chitchat import analyze_captures, read_messages
from scapy_chitchat.capture import Counters
from scapy_chitchat.metrics.families import families
from scapy_chitchat.metrics.tally import Tally
from tests.support.captures import DIAGNOSIS_CAPTURES
from tests.support.commands import json_output_of, output_of, run
from tests.support.diagnosing import diagnose_text
from tests.support.watching import last_watch_snapshot

CAPTURE = DIAGNOSIS_CAPTURES / "renamed-cluster.pcap.xz"
either_id = pytest.mark.parametrize("cluster_id", ["logs-old", "logs-new"])


def test_diagnose_gives_the_all_clear_and_mentions_the_other_id():
    code, text = diagnose_text("--cluster-id", "logs-new", CAPTURE)
    assert code == 0
    assert "all 4 current members" in text
    assert "Cluster logs-old also answers to the ID logs-new" in text
    assert "% of the messages" not in text


@either_id
def test_either_id_selects_the_cluster(cluster_id):
    analysis = analyze_captures(CAPTURE, cluster_id=cluster_id)
    assert [(state.cluster_id, state.messages) for state in analysis.states] == [("logs-old", 3418)]
    assert analysis.all_clear
    assert len(json_output_of("timeline", "--json", "--kind", "restarted", "--cluster-id", cluster_id, CAPTURE)) == 4
    assert len(json_output_of("follow", "--json", "--cluster-id", cluster_id, "role", CAPTURE)) == 8


def test_timeline_does_not_put_the_cluster_id_on_every_line_after_the_rename():
    assert "logs-old" not in output_of("timeline", CAPTURE)


def test_timeline_counts_the_events_that_only_the_other_id_selects():
    given, other = "logs-new", "logs-old"
    whole = run("timeline", "--json", CAPTURE)
    part = run("timeline", "--json", "--cluster-id", given, CAPTURE)
    both = run("timeline", "--json", "--cluster-id", given, "--cluster-id", other, CAPTURE)

    missing = whole.stdout.count("\n") - part.stdout.count("\n")
    assert f"to see {missing:,} earlier event" in part.stderr
    assert part.stderr.endswith(f"add --cluster-id {other}\n")
    assert (both.stdout, both.stderr) == (whole.stdout, "")


def test_export_names_the_id_that_the_events_are_under(tmp_path):
    pytest.importorskip("pyarrow")
    output = output_of("export", "--jsonl", "--tables", "events", "-o", tmp_path / "tables", CAPTURE)
    assert "look for the events of logs-new under logs-old too" in output


def test_report_has_both_ids_in_its_heading_and_no_empty_evidence():
    page = output_of("report", "--cluster-id", "logs-new", CAPTURE, "-o", "-")
    assert "Cluster logs-old (also logs-new): 4 members</h2>" in page
    assert "<ul><li>frame 619: node-2 sends Syns with one ID, and accepts the other</li></ul>" in page


def test_report_has_one_healthy_cluster():
    page = output_of("report", "--cluster-id", "logs-new", "-o", "-", CAPTURE)
    assert "No problem found" in page
    assert "also answers to the ID logs-new" in page
    assert f"{sum(message.wire_length for message in read_messages(CAPTURE)):,} bytes" in page


def test_timeline_with_both_ids_has_every_event():
    both = ("--cluster-id", "logs-old", "--cluster-id", "logs-new")
    assert json_output_of("timeline", "--json", *both, CAPTURE) == json_output_of("timeline", "--json", CAPTURE)


def test_until_can_end_between_the_first_syn_with_the_new_id_and_its_answer():
    assert run("diagnose", "--until", "+8.0115", CAPTURE).returncode == 0


def test_watch_has_one_cluster():
    assert [state.cluster_id for state in last_watch_snapshot(CAPTURE).states] == ["logs-old"]


def test_gauges_keep_their_label():
    tally = Tally()
    for message in read_messages(CAPTURE):
        tally.take(message)
    gauges = [family for family in families(tally, Counters(), 0, tally.last) if family.type == "gauge"]
    assert {sample.labels.get("cluster") for gauge in gauges for sample in gauge.samples} == {None, "logs-old"}
