# SPDX-License-Identifier: GPL-2.0-or-later
"""Diagnose real clusters with network faults, and healthy ones during rollouts; most were captured on one host.

The captures are parts of recordings of real nodes, each on a host of its own.
"""

from __future__ import annotations

import json

import pytest

from tests.support.captures import DIAGNOSIS_CAPTURES
from tests.support.commands import run

FAULTS = DIAGNOSIS_CAPTURES / "faults"

SAID = {
    # healthy
    "after-a-rollout": {},
    "probed": {},
    "decommissioned": {"note removed": "indexer-2 left after an announced shutdown"},
    "rollout-of-a-deployment": {"note removed": "3 searcher nodes left and 3 joined, with at least 3 in service"},
    # a node that others do not hear, or that hears none
    "gone-before-the-capture": {"warning unreachable": "searcher-1 (10.77.0.15:7280) has been gone for at least"},
    "three-end-one-starts": {"warning unreachable": "w7ndk (10.77.0.14:7280) and searcher-5d8f9c7b6-x2mfp"},
    "rounds-of-five-seconds": {"warning paused": "indexer-0 stalled for 74.7 s"},
    "alone": {"warning alone": "searcher-9 is alone: [fd00:77::99]:7280 never answers"},
    "seed-leads-back": {"warning alone": "searcher-1 only talks to itself"},
    "two-clusters-of-one-name": {
        "warning apart": "do not know about each other, although they all have cluster_id prod"
    },
    "other-cluster-id": {
        "warning other-cluster": "searcher-1 changed cluster_id from prod to prod-eu",
    },
    "same-generation": {"problem unreachable": "The generation_id of searcher-1 stayed the same"},
    # messages between living nodes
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
"""Of each capture the problems, by severity and kind, and what the sentence has."""


@pytest.mark.parametrize("name", SAID)
def test_each_fault_gets_exactly_one_entry_and_exits_3(name: str) -> None:
    done = run("diagnose", "--json", FAULTS / f"{name}.pcap.xz")
    problems = {
        f"{each['severity']} {each['kind']}": each["text"] for each in map(json.loads, done.stdout.splitlines())
    }
    assert problems.keys() == SAID[name].keys(), problems
    assert len(problems) == len(done.stdout.splitlines())
    for kind, words in SAID[name].items():
        assert words in problems[kind]
    assert done.returncode == (0 if all(kind.startswith("note") for kind in problems) else 3)


def test_every_capture_in_the_faults_folder_has_an_expected_result() -> None:
    assert {path.name.removesuffix(".pcap.xz") for path in FAULTS.iterdir()} == SAID.keys()


def test_fault_older_than_the_capture_is_shown_as_since_before_the_capture() -> None:
    assert "(since before the capture)" in run("diagnose", FAULTS / "gone-before-the-capture.pcap.xz").stdout
