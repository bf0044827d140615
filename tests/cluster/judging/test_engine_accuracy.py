# SPDX-License-Identifier: GPL-2.0-or-later
"""Compares the engine's results with what real nodes reported about their own state while they were being captured.

Each capture comes with a *truth* file, whose format is described in tools/recording/recorder.py. The comparison is done
by the ``Judge`` in tests/support/judging.
"""

from functools import cache
from pathlib import Path

import pytest

from tests.support import PCAPS
from tests.support.captures import STORY_PCAP
from tests.support.engine_runs import cached_messages
from tests.support.judging.engine_adapter import EngineAdapter
from tests.support.judging.score import Judge
from tests.support.judging.traffic import CAPTURE_VARIANTS
from tests.support.truth import read_truth, truth_file_of
from tools import cluster_mutations

FOLDER = Path(__file__).parent / "recordings"
RECORDINGS = {
    # chitchat 0.10.1: keys are deleted, expire and are garbage-collected
    "gc-resets": (PCAPS / "v0-gc-resets.pcap.gz", FOLDER / "v0-gc-resets.jsonl.gz"),
    # chitchat 0.13: a node restarts after all keys have been collected, which causes resets and SetMaxVersion
    "emptied-nodes": (PCAPS / "v1-emptied-nodes.pcap.gz", FOLDER / "v1-emptied-nodes.jsonl.gz"),
    # chitchat 0.13: a node is killed, and comes back as a new generation
    "restart": (FOLDER / "v1-restart.pcap.gz", FOLDER / "v1-restart.jsonl.gz"),
    # chitchat 0.13: eleven nodes with the faults that pcaps/README.md lists
    "story": (STORY_PCAP, truth_file_of(STORY_PCAP)),
}


@cache
def load(recording):
    capture, truth_file = RECORDINGS[recording]
    return cached_messages(capture), read_truth(truth_file)


def score_of(recording, variant, engine_class=EngineAdapter):
    all_messages, truth = load(recording)
    messages = CAPTURE_VARIANTS[variant](all_messages)
    return Judge(engine_class(truth), truth, messages, all_messages).run()


def long(*values):
    return pytest.param(*values, marks=pytest.mark.long)


@pytest.mark.parametrize("recording", ["emptied-nodes", long("gc-resets"), long("restart"), long("story")])
def test_engine_matches_the_real_nodes_on_a_complete_capture(recording):
    """The two may differ for a reason that no capture can avoid, such as a key written after the last message."""
    score = score_of(recording, "whole")
    assert score.false == 0, score.examples
    assert score.contradictions == 0, score.examples
    assert score.unexplained == 0, score.examples
    assert score.pairs_equal > 0
    assert score.predicted > 0.999


@pytest.mark.parametrize(
    ("recording", "variant"),
    [
        ("gc-resets", "30 % missing"),
        long("gc-resets", "from the middle"),
        long("restart", "5 % missing"),
        long("story", "30 % missing"),
        long("story", "from 90 %"),
        long("story", "one node's"),
    ],
)
def test_values_marked_certain_are_correct_even_if_messages_are_missing(recording, variant):
    score = score_of(recording, variant)
    assert score.false == 0, score.examples
    assert score.certain > 0


class OverconfidentEngine(EngineAdapter):
    """The real engine, but with all of its values marked as certain."""

    def states(self, time, observer):
        for state in super().states(time, observer):
            for observer_state in state["observers"]:
                for replica in observer_state["replicas"]:
                    replica.pop("presumed", None)
                    for value in replica["key_values"].values():
                        value["certain"] = True
            yield state


@pytest.mark.long
def test_ignoring_the_uncertainty_marks_gives_wrong_values_on_a_lossy_capture():
    """This shows that the previous test is able to fail."""
    assert score_of("story", "30 % missing", OverconfidentEngine).false > 0


@pytest.mark.long
def test_engine_survives_randomly_mutated_messages_without_false_values():
    # Runs 20 and 40 only drop messages, and are checked against the truth. The others just mustn't raise or hang.
    outcome = cluster_mutations.runs([load("story")], seed=1, numbers=range(1, 41))
    assert outcome.wrong == []
    assert outcome.losses == 2
    assert outcome.certain > 100
