# SPDX-License-Identifier: GPL-2.0-or-later
"""What our engine shows of captures of real nodes, judged by what the nodes said of themselves."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from scapy_chitchat import read_messages
from tests.support.captures import STORY_PCAP
from tests.support.judging.engine_adapter import EngineAdapter, captures_with_truth
from tests.support.judging.score import Judge, Score
from tests.support.judging.traffic import CAPTURE_VARIANTS, Messages
from tests.support.truth import NodeRun, Truth, read_truth, truth_file_of
from tools.cluster_mutations import runs

pytestmark = pytest.mark.long  # the engine before the judge, on whole captures

CAPTURES = [capture for capture, _ in captures_with_truth(())]


@cache
def material(capture: Path) -> tuple[Messages, Truth]:
    beside = truth_file_of(capture)
    assert beside
    return list(read_messages(capture)), read_truth(beside)


def judged(capture: Path, variant: str) -> Score:
    messages, truth = material(capture)
    return Judge(EngineAdapter(truth), truth, CAPTURE_VARIANTS[variant](messages), messages).run()


@pytest.mark.parametrize("capture", CAPTURES, ids=lambda path: path.name.partition(".")[0])
def test_engine_matches_the_real_nodes_on_a_complete_capture(capture: Path) -> None:
    score = judged(capture, "whole")
    assert not score.false, score.examples
    assert not score.contradictions, score.examples
    assert not score.unexplained, score.examples
    assert score.predicted is None or score.predicted > 0.999


@pytest.mark.parametrize("variant", [name for name in CAPTURE_VARIANTS if name != "whole"])
def test_values_marked_certain_are_correct_even_if_messages_are_missing(variant: str) -> None:
    score = judged(STORY_PCAP, variant)
    assert not score.false, score.examples
    assert score.certain > 0


class Careless(EngineAdapter):
    """Our engine, whose reservations are left out."""

    def states(self, time: float, observer: NodeRun) -> Iterator[Mapping[str, Any]]:
        for state in super().states(time, observer):
            for seen in state["observers"]:
                for replica in seen["replicas"]:
                    replica.pop("presumed", None)
                    for value in replica["key_values"].values():
                        value["certain"] = True
            yield state


def test_ignoring_the_uncertainty_marks_gives_wrong_values_on_a_lossy_capture() -> None:
    messages, truth = material(STORY_PCAP)
    some = CAPTURE_VARIANTS["30 % missing"](messages)
    assert Judge(Careless(truth), truth, some, messages).run().false > 0


def test_engine_survives_randomly_mutated_messages_without_false_values() -> None:
    outcome = runs([material(STORY_PCAP)], 1, range(1, 60))
    assert not outcome.wrong
    assert outcome.losses > 1
    assert outcome.certain > 100
