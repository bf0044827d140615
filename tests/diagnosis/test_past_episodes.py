# SPDX-License-Identifier: GPL-2.0-or-later
"""What was wrong stays in the result, and an all-clear says what it proves and what it leaves open.

The captures are of real nodes. Those named quickwit-* are of Quickwit itself.
"""

from __future__ import annotations

import json
import pickle
import shlex
from collections import Counter
from dataclasses import replace

import pytest

from scapy_chitchat import Cluster, encode, read_messages
from scapy_chitchat.capture import CaptureFile
from scapy_chitchat.capture.files.rotated import within
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.diagnosis import Diagnosis
from scapy_chitchat.diagnosis.caveats import unknown_readiness
from scapy_chitchat.net.packets import Endpoints
from scapy_chitchat.records.classes import Syn
from tests.support import PCAPS
from tests.support.captures import DIAGNOSIS_CAPTURES
from tests.support.commands import run
from tests.support.diagnosing import METASTORE, GossipingCluster, diagnose_capture
from tests.support.scripted_messages import A, B, C

EPISODES = DIAGNOSIS_CAPTURES / "episodes"

OVER = {
    "quickwit-metastore-away": ("restarted", "quickwit-metastore-0", 29, 154, "Meanwhile, 3 nodes became NOT_READY"),
    "hung-until-liveness-kill-node": ("restarted", "quickwit-indexer-1", 36, 77, "after 41.1 s of silence"),
    "own-vm-unplugged-node": ("unreachable", "qw-search-a", 35, 85, "qw-search-a did not hear"),
    "switch-reboot-node": ("unreachable", "qw-search-a", 35, 75, "qw-search-a did not hear"),
    "switch-reboot": ("split", "qw-meta", 35, 75, "and then healed"),
    "postgres-failover-node": ("not-ready", "quickwit-searcher-0", 35, 104, "for about 60 s to 61 s"),
    "readiness-flaps": ("not-ready", "quickwit-searcher-1", 35, 105, "This happened 4 times"),
    "duplicate-ip": ("bad-address", "quickwit-searcher-2", 41, 85, "both advertised"),
    "shard-list-too-large": ("stuck", "quickwit-indexer-0", 35, 88, "This lasted about 54 s"),
    "policy-late-for-new-pod": ("alone", "quickwit-searcher-2", 35, 85, "was alone"),
}
"""The only warning of each capture: its kind, one of its nodes, its start and end in seconds, and some words."""


@pytest.mark.parametrize("name", OVER)
def test_outage_that_is_over_is_one_warning_with_its_start_and_end(name):
    kind, node, since, until, words = OVER[name]
    first, problems = diagnose_capture(EPISODES / f"{name}.pcap.xz")
    (problem,) = [each for each in problems if each.severity != "note"]
    assert (problem.severity, problem.kind, node in problem.nodes) == ("warning", kind, True)
    assert ((problem.since - first) / SECOND, (problem.until - first) / SECOND) == pytest.approx((since, until), abs=3)
    assert words in problem.text


def test_dead_node_dropped_from_the_digests_is_reported_unless_with_dropped_is_off():
    cluster = Cluster()
    diagnosis = Diagnosis(cluster)
    for event in cluster.events(read_messages(EPISODES / "quickwit-crash-in-a-long-capture.pcap.xz")):
        diagnosis.see(event)
    (problem,) = diagnosis.problems()
    assert (problem.severity, problem.kind, problem.nodes, problem.until) == (
        "problem",
        "dead",
        ["quickwit-searcher-1"],
        None,
    )
    assert diagnosis.problems(with_dropped=False) == []


def test_normal_rolling_restart_is_a_note_that_gives_the_downtime():
    _, (problem,) = diagnose_capture(EPISODES / "quickwit-calm-rolling-restart.pcap.xz")
    assert (problem.severity, "to 16.8 s of silence." in problem.text) == ("note", True)


ALL = sorted(path for folder in (DIAGNOSIS_CAPTURES, PCAPS) for path in folder.rglob("*.pcap*"))


@pytest.mark.long
@pytest.mark.parametrize("path", ALL, ids=lambda path: path.name)
def test_polling_keeps_30_second_warnings_and_does_not_change_the_result(path):
    cluster, named = Cluster(), Counter()
    diagnosis = Diagnosis(cluster)

    def messages():
        due = 0
        for message in read_messages(path):
            if message.nanoseconds >= due:
                due = message.nanoseconds + 5 * SECOND
                found = diagnosis.problems()
                named.update({(each.kind, node) for each in found if each.severity != "note" for node in each.nodes})
            yield message

    for event in cluster.events(messages()):
        diagnosis.see(event)
    at_the_end = {node for each in diagnosis.problems() if each.severity != "note" for node in each.nodes}
    assert {node for (_, node), times in named.items() if times >= 6} <= at_the_end
    assert diagnosis.problems() == diagnose_capture(path)[1]


class Watched(GossipingCluster):
    """Nodes whose diagnosis looks on while they gossip."""

    def __init__(self, *nodes):
        super().__init__(*nodes)
        self.diagnosis, self.told = Diagnosis(self.cluster), 0

    def run(self, seconds):
        super().run(seconds, self.tell)

    def tell(self):
        for event in self.events[self.told :]:
            self.diagnosis.see(event)
        self.told = len(self.events)

    def problems(self):
        return self.diagnosis.problems()

    def unready(self, who, seconds):
        self.set(who, "readiness", "NOT_READY")
        self.run(seconds)
        self.set(who, "readiness", "READY")

    def restart(self, who, downtime):
        self.live.remove(who)
        self.run(downtime)
        again = replace(who, generation=who.generation + 1)
        self.live.append(again)
        self.heartbeats[again], self.versions[again] = 1, 0
        self.run(20)
        return again


@pytest.mark.parametrize(
    ("times", "severity"), [((10,), "note"), ((10, 10), "note"), ((12, 12, 12), "warning"), ((35,), "warning")]
)
def test_not_ready_spells_become_a_warning_once_they_add_up_to_30_seconds(times, severity):
    gossip = Watched(A, B, C)
    gossip.run(3)
    gossip.set(C, "readiness", "READY")
    for seconds in times:
        gossip.run(20)
        gossip.unready(C, seconds)
    gossip.run(60)
    (problem,) = gossip.problems()
    assert (problem.severity, problem.nodes, problem.until is not None) == (severity, ["n3"], True)


@pytest.mark.parametrize(
    ("downtimes", "severity"), [((25,), "note"), ((35,), "warning"), ((11, 11), "note"), ((16, 16), "warning")]
)
def test_restarts_become_a_warning_once_the_downtime_adds_up_to_30_seconds(downtimes, severity):
    gossip, who = Watched(A, B, C), C
    gossip.run(20)
    for downtime in downtimes:
        who = gossip.restart(who, downtime)
    assert {(each.severity, each.kind) for each in gossip.problems()} == {(severity, "restarted")}


def test_node_that_stays_not_ready_after_the_metastore_returns_gets_its_own_entry():
    gossip = Watched(A, B, METASTORE)
    gossip.run(20)
    gossip.live.remove(METASTORE)
    gossip.run(30)
    gossip.set(A, "readiness", "NOT_READY")
    gossip.live.append(METASTORE)
    gossip.run(90)
    assert gossip.problem_summaries() == [("problem", "not-ready", ["n1"]), ("warning", "paused", ["metastore-0"])]


def test_node_that_becomes_ready_is_reported_as_not_ready_until_then():
    gossip = Watched(A, B, C)
    gossip.versions[C] = 6
    gossip.run(40)
    gossip.set(C, "readiness", "READY")
    gossip.run(20)
    assert gossip.problem_summaries() == [("warning", "not-ready", ["n3"])]


def test_gap_in_the_capture_is_not_reported_as_an_outage():
    gossip = Watched(A, B, C)
    gossip.run(20)
    gossip.wait(100_000)
    for who in gossip.live:
        gossip.heartbeats[who] += 400
    gossip.run(20)
    assert gossip.problem_summaries() == []
    assert len(gossip.cluster.reach()["c"].gaps) == 1


def test_forget_keeps_the_log_of_past_episodes_from_growing():
    gossip, sizes = Watched(A, B, C), []
    for _ in range(12):
        gossip.run(5)
        gossip.unready(C, 5)
        gossip.diagnosis.forget(gossip.events[-1].time - 30 * SECOND)
        sizes.append(len(pickle.dumps(gossip.diagnosis._logs)))
    assert max(sizes[6:]) <= max(sizes[:6]) > sizes[0]


def said(*arguments):
    done = run("diagnose", *arguments)
    return done.returncode, " ".join((done.stdout + done.stderr).split())


def cut(capture, tmp_path, *times, name="cut.pcapng"):
    run("read", "--stats", *times, "-w", tmp_path / name, capture)
    return tmp_path / name


def test_all_clear_mentions_a_node_that_has_just_gone_silent(tmp_path):
    code, text = said(cut(PCAPS / "guide.pcapng.gz", tmp_path, "--until", "+16"))
    assert (code, "carol had been silent for" in text, "throughout" in text) == (0, True, False)


def test_node_that_all_peers_consider_dead_is_gone_before_ten_slow_rounds_pass(tmp_path):
    code, text = said(cut(EPISODES / "dead-for-all-peers-at-slow-rounds.pcap.xz", tmp_path, "--until", "+105"))
    assert (code, "n4 (127.0.0.1:7284) has been gone" in text) == (3, True)


def test_unknown_readiness_is_empty_if_the_cluster_is_not_quickwit():
    gossip = GossipingCluster(A, B)
    gossip.versions[A] = 9
    gossip.run(15)
    assert gossip.cluster.reach()["c"].is_quickwit is False
    assert unknown_readiness(list(gossip.cluster.reach().values())) == ""
    assert "readiness is unknown" in said(PCAPS / "quickwit-healthy.pcap.gz")[1]


def test_coverage_note_counts_a_node_with_ipv4_and_ipv6_addresses_once():
    _, text = said(EPISODES / "dual-stack-half-moved-node.pcap.xz")
    assert text.startswith("This capture shows the traffic of 1 of 6 nodes.")


def test_follow_command_lists_a_node_that_joined_after_the_owner_died():
    done = run("follow", "--json", "indexer.shard_positions*", EPISODES / "joins-after-the-owner-died.pcap.gz")
    observers = json.loads(done.stdout.splitlines()[-1])["observers"]
    assert [each["node_id"] for each in observers if each["time"] is None] == ["qw-control-plane-0"]


# --- a part of rotated files ---

AWAY = EPISODES / "quickwit-crash-in-a-long-capture.pcap.xz"


@pytest.fixture(scope="module")
def ring(tmp_path_factory):
    """The nine minutes of AWAY, in files of a minute. The last one is cut off."""
    folder, by_minute = tmp_path_factory.mktemp("ring"), {}
    with CaptureFile(AWAY) as capture:
        frames = list(capture)
    for frame in frames:
        by_minute.setdefault((frame.nanoseconds - frames[0].nanoseconds) // (60 * SECOND), []).append(frame)
    for minute, some in by_minute.items():
        with CaptureWriter(folder / f"gossip{minute}.pcapng") as writer:
            for frame in some:
                writer.frame(frame)
    newest = folder / f"gossip{max(by_minute)}.pcapng"
    newest.write_bytes(newest.read_bytes()[:-7])
    return folder


def test_truncated_newest_file_of_a_rotation_is_not_an_error(ring, tmp_path):
    assert run("read", "--stats", ring).returncode == 0
    for path in ring.iterdir():
        (tmp_path / path.name).write_bytes(path.read_bytes()[: -7 if path.name == "gossip3.pcapng" else None])
    assert run("read", "--stats", tmp_path).returncode == 1


def test_diagnose_does_not_read_rotated_files_far_from_the_period(ring, tmp_path):
    for path in ring.iterdir():
        is_far = path.name in ("gossip0.pcapng", "gossip8.pcapng")
        (tmp_path / path.name).write_bytes(path.read_bytes()[:20_000] + b"\xff" * 99 if is_far else path.read_bytes())
    done = run("diagnose", "--json", "--since", "+270", "--until", "+280", tmp_path)
    (problem,) = map(json.loads, done.stdout.splitlines())
    assert (problem["nodes"], done.stderr) == (["quickwit-searcher-1"], "")
    assert "+" not in problem["next"].removesuffix(str(tmp_path))
    assert run(*shlex.split(problem["next"])[1:-1], ring).stdout


def test_within_keeps_a_long_capture_that_overlaps_files_from_other_hosts(tmp_path):
    whole = cut(AWAY, tmp_path, name="host1.pcapng")
    short = [cut(AWAY, tmp_path, "--since", f"+{at}", "--until", "+20", name=f"host{at}.pcapng") for at in (2, 3)]
    start = next(read_messages(AWAY)).nanoseconds / SECOND
    assert str(whole) in within([str(each) for each in (whole, *short)], start + 300, start + 400)


def test_diagnose_says_so_if_the_capture_ends_before_until():
    _, text = said("--since", "+2", "--until", "+80", PCAPS / "quickwit-healthy.pcap.gz")
    assert "only cover part of the requested period: +2.0" in text
    assert "only cover part" not in said("--since", "+2", "--until", "+40", PCAPS / "quickwit-healthy.pcap.gz")[1]


def test_all_clear_for_since_with_a_time_of_day_shows_the_full_date():
    assert "(2026-12-25 19:19:00." in said("--since", "19:19", PCAPS / "quickwit-healthy.pcap.gz")[1]


def test_state_prints_one_line_for_a_cluster_with_only_an_empty_syn(tmp_path):
    with CaptureWriter(tmp_path / "stray.pcapng") as writer:
        writer.datagram(
            Endpoints("127.0.0.9", 9, "127.0.0.1", 7280), encode(Syn(0, cluster_id="other", digest=())), SECOND
        )
    assert (
        run("state", tmp_path / "stray.pcapng").stdout.strip() == "No nodes were found in 1 message from cluster other."
    )


def test_duplicate_node_that_stops_is_a_past_same_name_rather_than_an_outage():
    twin = replace(C, number=4, name=C.node_id, generation=2)
    gossip = Watched(A, B, C, twin)
    gossip.run(40)
    gossip.live.remove(twin)
    gossip.run(40)
    assert gossip.problem_summaries() == [("warning", "same-name", ["n3"])]
