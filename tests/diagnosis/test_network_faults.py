# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs ``diagnose`` on real clusters with network faults or wrong settings, and on healthy ones during rollouts.

Each node ran on its own host, and most captures only have the traffic of one of them.
"""

import json

import pytest

from tests.support.captures import DIAGNOSIS_CAPTURES
from tests.support.commands import run
from tests.support.diagnosing import diagnose_capture

FOLDER = DIAGNOSIS_CAPTURES / "faults"

# For each capture: the severity and kind of each expected entry, and a phrase from its text.
HEALTHY = {
    "after-a-rollout": {},
    "probed": {},
    "decommissioned": {"note removed": "indexer-2 left after an announced shutdown"},
    "rollout-of-a-deployment": {"note removed": "3 searcher nodes left and 3 joined, with at least 3 in service"},
}
FAULTY = {
    # a node that the others don't hear, or that doesn't hear them
    "gone-before-the-capture": {"warning unreachable": "searcher-1 (10.77.0.15:7280) has been gone for at least"},
    "three-end-one-starts": {"warning unreachable": "w7ndk (10.77.0.14:7280) and searcher-5d8f9c7b6-x2mfp"},
    "rounds-of-five-seconds": {"warning paused": "indexer-0 stalled for 74.7 s"},
    "alone": {"warning alone": "searcher-9 is alone: [fd00:77::99]:7280 never answers"},
    "seed-leads-back": {"warning alone": "searcher-1 only talks to itself"},
    "two-clusters-of-one-name": {"warning apart": "although they all have cluster_id prod"},
    "other-cluster-id": {"warning other-cluster": "searcher-1 changed cluster_id from prod to prod-eu"},
    "same-generation": {"problem unreachable": "The generation_id of searcher-1 stayed the same"},
    # messages between live nodes that are lost or late
    "cut-off-from-two": {"warning lossy": "Messages from 2 nodes (indexer-2 and searcher-0) to indexer-1"},
    "firewall-admits-one": {"warning lossy": "100% of the requests from 4 nodes (indexer-0, "},
    "loss-between-sites": {"warning lossy": "% of the requests from metastore-0 to 3 nodes"},
    "large-answers-lost": {"warning lossy": "to searcher-1 are being lost (heartbeats arrive, but keys do not)"},
    "large-messages-of-one-lost": {"warning lossy": "Large messages from indexer-2 to control-plane-0"},
    "stands-still-again": {"warning slow": "searcher-1 or its network is intermittently slow: 2"},
    "one-way-and-a-death": {
        "problem unreachable": "janitor-0 (10.77.0.11:7280) has been gone for 55.8 s",
        "warning lossy": "Messages from indexer-2 to searcher-1 are being lost",
    },
}


def check_diagnosis(name, expected_entries, *, exit_code):
    result = run("diagnose", "--json", FOLDER / f"{name}.pcap.xz")
    problems = [json.loads(line) for line in result.stdout.splitlines()]
    labels = [f"{problem['severity']} {problem['kind']}" for problem in problems]
    assert sorted(labels) == sorted(expected_entries), result.stdout
    for label, problem in zip(labels, problems, strict=True):
        assert expected_entries[label] in problem["text"]
    assert result.returncode == exit_code


@pytest.mark.parametrize("name", HEALTHY)
def test_routine_changes_get_at_most_a_note_and_exit_0(name):
    check_diagnosis(name, HEALTHY[name], exit_code=0)
    if not HEALTHY[name]:  # then the JSON is empty, which doesn't show that the capture was read
        assert "No problem found" in run("diagnose", FOLDER / f"{name}.pcap.xz").stdout


@pytest.mark.parametrize("name", FAULTY)
def test_each_fault_gets_exactly_one_entry_and_exits_3(name):
    check_diagnosis(name, FAULTY[name], exit_code=3)


def test_every_capture_in_the_faults_folder_has_an_expected_result():
    assert {path.name.removesuffix(".pcap.xz") for path in FOLDER.iterdir()} == HEALTHY.keys() | FAULTY.keys()


def test_fault_older_than_the_capture_is_shown_as_since_before_the_capture():
    assert "(since before the capture)" in run("diagnose", FOLDER / "gone-before-the-capture.pcap.xz").stdout


def warnings_in(name):
    _, problems = diagnose_capture(DIAGNOSIS_CAPTURES / name)
    return [problem for problem in problems if problem.severity != "note"]


@pytest.mark.parametrize(
    ("name", "node", "phrase"),
    [
        pytest.param("throttled-in-bursts", "quickwit-searcher-1", "intermittently slow: 2", id="CPU throttling"),
        pytest.param(
            "receive-buffer-full", "ip-10-0-3-17", "to ip-10-0-3-17 arrive but are not read", id="full buffer"
        ),
        pytest.param(
            "fragments-dropped-at-receiver",
            "searcher-1",
            "to searcher-1 are being lost (heartbeats arrive",
            id="dropped fragments",
        ),
    ],
)
def test_fault_on_one_host_is_blamed_on_that_node_alone(name, node, phrase):
    (problem,) = warnings_in(f"{name}.pcap.xz")
    assert problem.nodes == [node]
    assert phrase in problem.text


def test_answers_truncated_by_the_snap_length_are_not_reported_as_lost():
    assert warnings_in("snap-length-1400.pcapng.xz") == []
