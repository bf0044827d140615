# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that the cluster tools claim nothing that a truncated capture can't show."""

import random

import pytest
from msgspec.structs import replace

from scapy_chitchat import analyze_captures, read_messages
from scapy_chitchat.capture import CaptureFile, Counters
from scapy_chitchat.capture.counters import count_fragment, filtered_messages
from scapy_chitchat.cluster import Cluster
from scapy_chitchat.cluster.results.member_history import Past
from scapy_chitchat.cluster.results.reachability import Reach
from scapy_chitchat.cluster.traffic.peers import Peer
from scapy_chitchat.cluster.traffic.unread import UnreadPeriods
from scapy_chitchat.diagnosis import Diagnosis
from scapy_chitchat.diagnosis.doubts.unread import is_unread, without_unproven
from scapy_chitchat.metrics.families import families
from scapy_chitchat.metrics.tally import Tally
from scapy_chitchat.util.units import SECOND
from scapy_chitchat.watch.backend.verdict import Level
from tests.support import PCAPS, ROOT
from tests.support.capture_files import pcap_header, pcap_record_at
from tests.support.commands import run
from tests.support.packets import EMPTY_ACK
from tests.support.watching import watch_snapshot_at

HEALTHY = PCAPS / "quickwit-healthy.pcap.gz"
KILLED = PCAPS / "quickwit-metastore-killed.pcap.gz"
ROLLOUT = PCAPS / "quickwit-rolling-restart.pcap.gz"
MESSAGE = bytes(8) + EMPTY_ACK
REMEDY = "capture whole messages, with -s 0"


def cut(source, path, snap_length_of):
    """Copy a capture. ``snap_length_of(seconds, frame)`` says how much of each frame to keep, or None for all."""
    with CaptureFile(source) as capture:
        frames = list(capture)
    records = []
    for frame in frames:
        seconds = (frame.nanoseconds - frames[0].nanoseconds) / 1e9
        data = frame.data[: snap_length_of(seconds, frame)]
        records.append(pcap_record_at(frame.nanoseconds // 1000, data, frame.length))
    path.write_bytes(pcap_header(frames[0].linktype) + b"".join(records))
    return path


@pytest.fixture(scope="module")
def cut_before_the_kill(tmp_path_factory):
    """The digests become unreadable after 12 s, which is four seconds after the metastore was killed."""
    return cut(KILLED, tmp_path_factory.mktemp("cut") / "a.pcap", lambda seconds, _: 200 if seconds > 12 else None)


def test_unreadable_digests_get_no_all_clear(cut_before_the_kill):
    analysis = analyze_captures(cut_before_the_kill)
    assert (analysis.ok, analysis.problems) == (False, [])
    assert REMEDY in analysis.why_not_judged


@pytest.mark.parametrize("command", ["state", "report -o -"])
def test_other_commands_say_why_there_is_no_verdict(cut_before_the_kill, command):
    output = " ".join(run(*command.split(), cut_before_the_kill).stdout.split())
    assert "No verdict: the digests were truncated" in output


def test_watch_gives_no_verdict_while_digests_are_unreadable(cut_before_the_kill):
    (cluster,) = watch_snapshot_at(cut_before_the_kill).clusters
    assert cluster.verdict.level is Level.NO_VERDICT
    assert REMEDY in cluster.verdict.explanation


def test_exporter_does_not_count_zero_problems_while_digests_are_unreadable(cut_before_the_kill):
    tally = Tally()
    for message in read_messages(cut_before_the_kill):
        tally.take(message)
    (problems,) = (
        family for family in families(tally, Counters(), 0, tally.last) if family.name == "chitchat_problems"
    )
    assert problems.samples == []


def test_rollout_is_not_reported_as_a_fault_if_its_digests_outgrow_the_snap_length(tmp_path):
    problems = analyze_captures(cut(ROLLOUT, tmp_path / "a.pcap", lambda *_: 512)).problems
    assert [problem.text for problem in problems if problem.severity != "note"] == []


def test_fault_is_still_reported_if_it_goes_on_long_after_the_unreadable_digests(tmp_path):
    capture = cut(KILLED, tmp_path / "a.pcap", lambda seconds, _: 200 if 5 < seconds < 15 else None)
    assert "problem" in {problem.severity for problem in analyze_captures(capture).problems}


@pytest.mark.parametrize(("source", "exit_code"), [(HEALTHY, 0), (ROLLOUT, 0), (KILLED, 3)])
def test_a_few_truncated_messages_do_not_cost_the_verdict(source, exit_code, tmp_path):
    rng = random.Random(1)
    capture = cut(source, tmp_path / "a.pcap", lambda *_: 70 if rng.random() < 0.02 else None)
    result = run("diagnose", capture)
    assert result.returncode == exit_code
    assert "truncated" in result.stdout + result.stderr


def test_lasting_fault_is_not_withheld_because_of_a_brief_unreadable_period(tmp_path):
    capture = cut(KILLED, tmp_path / "a.pcap", lambda seconds, _: 200 if 50 < seconds < 58 else None)
    assert "problem" in {problem.severity for problem in analyze_captures(capture).problems}


@pytest.mark.parametrize(
    ("fragments", "expected"),
    [([(0, MESSAGE)] * 3, 3), ([(0, b"12345678 DNS")], 0), ([(0, MESSAGE), (1480, b"rest")], 0)],
    ids=["port filter", "another protocol", "later fragments get through"],
)
def test_only_first_fragments_of_messages_are_taken_for_a_port_filter(fragments, expected):
    counters = Counters()
    for offset, data in fragments:
        count_fragment(counters, offset, data)
    assert filtered_messages(counters) == expected


def test_keys_that_never_arrive_are_reported_even_if_only_first_fragments_are_captured():
    cluster = Cluster()
    diagnosis = Diagnosis(cluster)
    for event in cluster.events(read_messages(ROOT / "tests/diagnosis/captures/faults/large-answers-lost.pcap.xz")):
        diagnosis.see(event)
    counters = Counters()
    for _ in range(100):
        count_fragment(counters, 0, MESSAGE)
    assert any("keys do not" in problem.text for problem in diagnosis.assess(counters=counters).problems)


def test_one_stray_fragment_does_not_hide_a_port_filter():
    counters = Counters()
    for offset, data in [(1480, b"rest"), *[(0, MESSAGE)] * 100]:
        count_fragment(counters, offset, data)
    assert filtered_messages(counters) == 100


def test_truncation_after_the_selected_period_does_not_cost_its_all_clear(tmp_path):
    capture = cut(HEALTHY, tmp_path / "a.pcap", lambda seconds, _: 200 if seconds > 32 else None)
    assert analyze_captures(capture, until="+30").ok
    assert not analyze_captures(capture).ok


def test_unread_period_does_not_reach_back_across_a_silence():
    periods, sender, receiver = UnreadPeriods(), Peer("a", ""), Peer("b", "")
    for seconds in [1, *range(70, 90)]:
        periods.syn_implied(sender, receiver, seconds * SECOND)
    assert periods.of([None], min_length=0) == [(70 * SECOND, 89 * SECOND)]


@pytest.fixture(scope="module")
def blocked_link():
    cluster = Cluster()
    diagnosis = Diagnosis(cluster)
    for event in cluster.events(read_messages(ROOT / "tests/diagnosis/captures/blocked-link.pcap.xz")):
        diagnosis.see(event)
    return diagnosis


@pytest.mark.parametrize(
    ("offset", "fragments", "clock_error", "is_reported"),
    [(-30, 500, 0, True), (-10, 500, 0, False), (5, 10, 0, False), (5, 9, 0, True), (-60, 500, 60, False)],
    ids=["long before", "shortly before", "during", "too few", "wrong clock"],
)
def test_loss_is_only_withheld_if_lone_fragments_could_explain_it(
    blocked_link, offset, fragments, clock_error, is_reported
):
    (loss,) = (problem for problem in blocked_link.problems() if problem.kind == "lossy")
    counters = Counters()
    counters.first_fragment_times.slack = clock_error * SECOND
    for _ in range(fragments):
        count_fragment(counters, 0, MESSAGE, loss.since / SECOND + offset)
    assert (loss in blocked_link.assess(counters=counters).problems) == is_reported


def test_loss_is_not_withheld_because_of_lone_fragments_after_it_ended(blocked_link):
    (cluster,) = blocked_link.assess().clusters
    (loss,) = (incident for incident in cluster.incidents if incident.main.kind == "lossy")
    end = loss.main.since + 30 * SECOND
    ended = loss._replace(main=replace(loss.main, until=end), until=end)
    counters = Counters()
    for _ in range(500):
        count_fragment(counters, 0, MESSAGE, end / SECOND + 10)
    whole_capture = (0, cluster.facts.now)
    assert without_unproven(cluster._replace(incidents=[ended]), counters, whole_capture).incidents == [ended]


def test_blocked_link_is_reported_long_after_a_port_filter_cut_some_values():
    problems = analyze_captures(ROOT / "tests/diagnosis/captures/blocked-link.pcap.xz").problems
    assert "lossy" in {problem.kind for problem in problems}


def test_exit_is_not_reported_if_its_announcement_was_cut_long_before():
    analysis = analyze_captures(ROOT / "tests/diagnosis/captures/drain-announcement-cut.pcap.xz")
    assert (analysis.ok, analysis.problems) == (False, [])


def test_occasional_loss_of_a_later_fragment_is_not_taken_for_a_port_filter():
    counters = Counters()
    for offset, data in [(0, MESSAGE)] * 100 + [(1480, b"rest")] * 99:
        count_fragment(counters, offset, data)
    assert filtered_messages(counters) == 0


@pytest.mark.parametrize(("since", "expected"), [(65, True), (81, False)])
def test_brief_fault_is_only_withheld_just_after_unreadable_digests(since, expected):
    reach = Reach(ended=200 * SECOND, silence=10 * SECOND, past=Past(unread=[(30 * SECOND, 60 * SECOND)]))
    assert is_unread(since * SECOND, 85 * SECOND, reach) == expected
