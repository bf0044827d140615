# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the verdict in the title, and the summary of problems below it."""

import msgspec
import pytest

from scapy_chitchat import Cluster, read_messages
from scapy_chitchat.analysis.feed import EngineFeed
from scapy_chitchat.cluster import Settings
from scapy_chitchat.cluster.results.reachability import Reach
from scapy_chitchat.diagnosis import Problem
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.util.units import SECOND
from scapy_chitchat.watch import rows
from scapy_chitchat.watch.backend import model
from scapy_chitchat.watch.backend.verdict import Level, verdict_on
from scapy_chitchat.watch.screens import header, status
from scapy_chitchat.watch.style import colors
from scapy_chitchat.watch.style.names import NodeNames
from tests.support.capture_files import write_payloads
from tests.support.commands import run
from tests.support.diagnosing import copy_period
from tests.support.packets import syn_bytes
from tests.support.watching import (
    watch_snapshot_at,
)
from tests.watch.captures import (
    HEALTHY_PCAP,
    METASTORE_KILLED_PCAP,
    ROLLOUT_PCAP,
)

TWO_LINE_PROBLEM = Problem(
    kind="split",
    severity="problem",
    nodes=["indexer-0"],
    since=0,
    text="The cluster is partitioned, and this description of that is too long to fit on a line of 80 columns.",
    evidence=[],
    next="",
)


def problem_lines(count, max_lines):
    return [line.plain for line in header.problem_lines([TWO_LINE_PROBLEM] * count, NodeNames(), 80, max_lines)]


def test_problem_is_wrapped_to_the_width_of_the_terminal():
    lines = problem_lines(count=1, max_lines=4)
    assert " ".join(lines).split() == ["problem", *TWO_LINE_PROBLEM.text.split()]
    assert max(map(len, lines)) <= 80


def test_every_problem_gets_a_line_before_the_first_gets_a_second():
    lines = problem_lines(count=3, max_lines=4)
    assert [line[:7].strip() for line in lines] == ["problem", "", "problem", "problem"]
    assert lines[-1].endswith("…")


def test_problems_that_do_not_fit_are_counted():
    lines = problem_lines(count=9, max_lines=4)
    assert len(lines) == 4
    assert "6 more" in lines[-1]


def test_summary_counts_past_trouble_next_to_an_ongoing_problem():
    (cluster,) = watch_snapshot_at(METASTORE_KILLED_PCAP).clusters
    healed = msgspec.structs.replace(TWO_LINE_PROBLEM, severity="warning", until=SECOND)
    cluster = cluster._replace(problems=[*cluster.problems, healed, healed])
    lines = header.summary(cluster, NodeNames(), width=80, max_lines=4)
    assert "2 earlier incidents" in " ".join(line.plain for line in lines)


# --- the verdict ---


def level_of(snapshot):
    (cluster,) = snapshot.clusters
    return cluster.verdict.level


@pytest.mark.parametrize(
    ("seconds", "level", "exit_code"),
    [pytest.param(3, Level.NO_VERDICT, 1, id="too short"), pytest.param(20, Level.CLEAR, 0, id="long enough")],
)
def test_watch_only_gives_an_all_clear_if_diagnose_does(tmp_path, seconds, level, exit_code):
    capture = copy_period(HEALTHY_PCAP, tmp_path / "start.pcap", "--until", f"+{seconds}")
    assert run("diagnose", capture).returncode == exit_code
    assert level_of(watch_snapshot_at(capture)) is level


def healthy_model(invalid_messages=()):
    """Return a model that has seen a healthy cluster, and the time of its last message."""
    messages = list(read_messages(HEALTHY_PCAP))
    watch_model = model.WatchModel(Settings(), capture_names=["capture"])
    for message in [*invalid_messages, *messages]:
        watch_model.message_captured(message)
    watch_model.capture_ended()
    return watch_model, messages[-1].nanoseconds


def test_all_clear_is_withdrawn_when_the_messages_stop():
    watch_model, end = healthy_model()
    assert level_of(watch_model.snapshot(now=end)) is Level.CLEAR
    assert level_of(watch_model.snapshot(now=end + 60 * SECOND)) is Level.NO_VERDICT


def test_there_is_no_all_clear_if_many_messages_are_invalid(tmp_path):
    truncated_syns = [(syn_bytes(f"cluster-{number}")[:-1], "10.0.0.1", "10.0.0.2") for number in range(100)]
    watch_model, end = healthy_model(read_messages(write_payloads(tmp_path / "invalid.pcap", truncated_syns)))
    assert level_of(watch_model.snapshot(now=end)) is Level.NO_VERDICT


def test_all_clear_is_withdrawn_once_peers_consider_a_silent_member_dead():
    watch_model = model.WatchModel(Settings(initial_interval=1), capture_names=["capture"])
    messages = list(read_messages(METASTORE_KILLED_PCAP))
    now = messages[0].nanoseconds + 16 * SECOND
    for message in messages:
        if message.nanoseconds < now:
            watch_model.message_captured(message)
    (cluster,) = watch_model.snapshot(now).clusters
    assert cluster.verdict.level is Level.NO_VERDICT
    assert rows.members(cluster, NodeNames())[0].style == colors.AMBER


def test_skipped_duplicates_do_not_take_up_a_line_of_every_screen():
    watch_model = model.WatchModel(Settings(), capture_names=["capture"])
    for message in read_messages(HEALTHY_PCAP):
        watch_model.message_captured(message)
        watch_model.message_captured(message)
    snapshot = watch_model.snapshot(message.nanoseconds)
    assert status.capture_notices(snapshot) == []
    assert "duplicate" in snapshot.corrections[0]


def test_warning_that_is_over_makes_the_verdict_recovered():
    warning = msgspec.structs.replace(TWO_LINE_PROBLEM, severity="warning", until=SECOND)
    reach = Reach(interval=SECOND, began=0, ended=60 * SECOND, silence=10 * SECOND, living=[ChitchatId("a", 1, "")])
    feed = EngineFeed(Cluster())
    feed.messages = 100
    assert verdict_on(reach, [warning], feed, now=reach.ended, missing_traffic="").level is Level.RECOVERED


# --- the title ---


def test_title_does_not_count_replaced_pods_as_members():
    (cluster,) = watch_snapshot_at(ROLLOUT_PCAP).clusters
    assert " 7 members: " in header.title(cluster, others=[], width=80).plain


def test_title_shows_that_another_cluster_has_a_problem():
    (healthy,), (failing,) = watch_snapshot_at(ROLLOUT_PCAP).clusters, watch_snapshot_at(METASTORE_KILLED_PCAP).clusters
    title = header.title(healthy, others=[failing], width=80).plain
    assert title.split()[-1] == "PROBLEM"
    assert len(title) == 80
