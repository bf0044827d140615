# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks the members' conditions in ``report``, ``state`` and ``watch`` against ``diagnose``, and against each other.

This runs over the recorded captures. The report is also checked on simulated *stories* (see tests/support/trust), where
we know what really happened. tests/trust/test_events.py does that for ``state`` and ``watch``.
"""

import sys

import pytest

from tests.support import PCAPS, ROOT
from tests.support.captures import DIAGNOSIS_CAPTURES, capture_id
from tests.support.diagnosing import diagnose_json
from tests.support.member_views import (
    METASTORE_KILLED_PCAP,
    THREE_WAY_PARTITION_PCAP,
    conditions_in_report,
    conditions_in_state,
    conditions_in_watch,
    contradictions,
    disagreements,
    report_about,
    timeline_rows,
    trouble_in,
)
from tests.support.trust.conditions import ChartJudge
from tests.support.trust.simulation import Simulation, write_simulated_capture
from tests.support.trust.stories import FAULTS, WARM_UP, ShortFaultsStory, Story

QUICK_CAPTURES = [METASTORE_KILLED_PCAP, THREE_WAY_PARTITION_PCAP]
FOLDERS = [PCAPS, DIAGNOSIS_CAPTURES, *(ROOT / "tests" / name for name in ("cluster", "metrics", "report"))]
REPEATS = {
    *("v0-three-nodes", "v0-large-fragmented", "v1-five-nodes"),  # like quickwit-healthy
    *("v1-emptied-nodes", "quickwit-calm-rolling-restart"),  # like v1-restart
    *("quickwit-crash-in-a-long-capture", "guide"),  # like two-of-four-killed
    *("large-messages-of-one-lost", "fragments-dropped-at-receiver"),  # like large-answers-lost
    *("blocked-link", "firewall-admits-one", "receive-buffer-full"),  # like cut-off-from-two
    "hung-until-liveness-kill-node",  # like quickwit-metastore-away
    "switch-reboot-node",  # like own-vm-unplugged-node
    "throttled-in-bursts",  # like stands-still-again
    "quickwit-cluster-id-unset",  # like v0-bad-cluster
    "split-in-two",  # like three-way-partition
    "one-hosts-view",  # like quickwit-metastore-killed
}
"""These captures are left out, because another one has problems of the same kinds and severities."""
CAPTURES = [
    *sorted(path for folder in FOLDERS for path in folder.rglob("*.pcap*") if path.name.split(".")[0] not in REPEATS),
    ROOT / "tests" / "capture" / "faults" / "key-of-another-node.pcap",
    ROOT / "tests" / "capture" / "faults" / "port-filtered-first-fragments.pcap",
    ROOT / "tests" / "capture" / "faults" / "ng-badif.pcapng",
]

# These seeds give short stories with few nodes, which keeps the test cheap.
HEALTHY_SEEDS = (224, 259)
FAULTY_SEEDS = (31, 46, 74, 91, 104, 126, 165, 240, 296, 404, 557)
SHORT_FAULTS_SEEDS = (10, 19, 28)

needs_simulator = [
    pytest.mark.long,
    pytest.mark.skipif(sys.platform != "linux", reason="elsewhere, a seed does not fix the nodes' choice of peers"),
]


def check_views(capture):
    """Check that the views agree with the diagnosis and with each other, and return the report."""
    page = report_about(capture)
    assert list(contradictions(page, diagnose_json(capture))) == []
    in_report = conditions_in_report(page)
    assert disagreements(report=in_report, state=conditions_in_state(capture), watch=conditions_in_watch(capture)) == {}
    return page


def check_story(story, folder):
    """Simulate a story, check the report against it and against the diagnosis, and return the chart's rows.

    A story with an odd seed is captured on one host, and the others on the whole network.
    """
    simulation = Simulation(story)
    hosts = [machine for machine in story.machines if machine.pods[0].since < WARM_UP]
    host = hosts[story.seed % len(hosts)] if story.seed % 2 else None
    captured = simulation.captured(host)
    capture = write_simulated_capture(folder / "story.pcap", captured)
    page = report_about(capture)
    assert list(contradictions(page, diagnose_json(capture))) == []

    (rows,) = timeline_rows(page).values()
    start, _ = captured[0]
    truth = [str(incident) for incident in (*story.faults, *story.routine)]
    assert list(ChartJudge(simulation, start, host).mistakes(rows)) == [], truth
    return rows


def members_in_trouble(rows):
    return {name: trouble_in(row) for name, row in rows.items() if trouble_in(row)}


@pytest.mark.parametrize("capture", QUICK_CAPTURES, ids=capture_id)
def test_views_of_an_outage_agree_with_diagnose_and_show_trouble(capture):
    (rows,) = timeline_rows(check_views(capture)).values()
    assert members_in_trouble(rows).keys() == rows.keys() != set()


@pytest.mark.long
@pytest.mark.parametrize("capture", [path for path in CAPTURES if path not in QUICK_CAPTURES], ids=capture_id)
def test_views_of_a_recorded_capture_agree_with_diagnose(capture):
    check_views(capture)


def test_seeds_cover_every_kind_of_fault_and_routine_change():
    stories = [Story(seed) for seed in (*HEALTHY_SEEDS, *FAULTY_SEEDS)]
    kinds = {incident.kind for story in stories for incident in (*story.faults, *story.routine)}
    assert kinds >= {*FAULTS, "rollout", "scale-down", "scale-up"}


@pytest.mark.usefixtures("peer")
class TestSimulatedStories:
    pytestmark = needs_simulator

    @pytest.mark.parametrize("seed", HEALTHY_SEEDS)
    def test_no_member_of_a_healthy_story_is_in_trouble(self, seed, tmp_path):
        story = Story(seed)
        assert story.faults == []
        assert members_in_trouble(check_story(story, tmp_path)) == {}

    @pytest.mark.parametrize("seed", FAULTY_SEEDS)
    def test_conditions_match_what_really_happened(self, seed, tmp_path):
        check_story(Story(seed), tmp_path)

    @pytest.mark.parametrize("seed", SHORT_FAULTS_SEEDS)
    def test_short_recurring_faults_are_shown_as_trouble(self, seed, tmp_path):
        story = ShortFaultsStory(seed)
        in_trouble = {story.machine_of(name) for name in members_in_trouble(check_story(story, tmp_path))}
        assert in_trouble >= {machine for fault in story.faults for machine in fault.machines}
