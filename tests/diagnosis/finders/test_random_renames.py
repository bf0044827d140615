# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that a rename changes nothing else in the analysis of a random story.

To try more seeds, run ``python -m tests.diagnosis.finders.test_random_renames 1 50``.
"""

import random
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from scapy_chitchat import analyze_captures
from tests.support.programs import needs_peer
from tests.support.trust.frames import SYN
from tests.support.trust.simulation import Simulation, address_of, write_simulated_capture
from tests.support.trust.stories import CUT_FAULTS, WARM_UP, Story

OLD_ID, NEW_ID = b"prod", b"next"
"""They have the same length, so that we can swap them in a Syn without encoding it again."""
ROLLOUT_START = WARM_UP + 20


class RolloutStory(Story):
    """A short story with random faults, in which every machine without a fault gets a new pod."""

    def _build(self):
        self.end = WARM_UP + 150
        self.has_large_keys = False
        super()._build()

    def _spans(self, may_repeat):
        return super()._spans(may_repeat=False)

    def _add_routine(self):
        at = ROLLOUT_START
        for machine in self._free:
            self._terminate(machine, machine.pods[-1], at)
            self._start(machine, at + self._rng.uniform(0.5, 3), in_place=self._rng.random() < 0.3)
            at += self._rng.uniform(5, 10)


def renamed(story, captured):
    """Yield the (time, datagram) pairs, with the new ID in the Syns of all pods that started after the warm-up."""
    new_pods = [pod for machine in story.machines for pod in machine.pods if pod.since > WARM_UP]
    for time, datagram in captured:
        source = address_of(datagram.source)
        is_from_new_pod = any(pod.host == source and pod.since - 0.01 <= datagram.sent for pod in new_pods)
        if is_from_new_pod and datagram.payload[3] == SYN:
            yield time, datagram._replace(payload=datagram.payload.removesuffix(OLD_ID) + NEW_ID)
        else:
            yield time, datagram


def ways_to_capture(simulation, rng):
    everything = simulation.captured()
    start = ROLLOUT_START + rng.uniform(3, 25)
    yield "whole network", everything
    yield "begins in the middle", [(time, datagram) for time, datagram in everything if time > start]
    yield "one node", simulation.captured(rng.choice(simulation.story.machines))
    yield "a fifth missing", [pair for pair in everything if rng.random() > 0.2]


def results_of(path):
    analysis = analyze_captures(path)
    problems = [
        problem for problem in analysis.problems if (problem.kind, problem.severity) != ("other-cluster", "note")
    ]
    return {
        "clusters": {len(analysis.states)},
        "problems": {(problem.severity, problem.kind, *problem.nodes) for problem in problems},
        "keys": {
            (node.node_id, node.generation_id, key, held.value)
            for state in analysis.states
            for node in state.nodes
            for key, held in node.key_values.items()
        },
        "all-clear": {bool(analysis.all_clear)},
    }


def begins_during_a_cut(story, captured):
    start, _ = captured[0]
    cuts = [span for fault in story.faults if fault.kind in CUT_FAULTS for span in fault.spans]
    return any(since < start < until for since, until in cuts)


def differences(seed):
    """Yield a line for each result that the rename changes."""
    story = RolloutStory(seed)
    with TemporaryDirectory() as folder:
        path = Path(folder, "gossip.pcap")
        for way, captured in ways_to_capture(Simulation(story), random.Random(seed)):
            expected = results_of(write_simulated_capture(path, captured))
            actual = results_of(write_simulated_capture(path, renamed(story, captured)))
            if ("warning", "other-cluster") in actual["problems"] and begins_during_a_cut(story, captured):
                # If the cut runs between the two IDs, nothing links them until it heals. The warning says that the
                # problems under one ID are left out, so they can't be the same.
                del expected["problems"]
            for name, values in expected.items():
                if actual[name] != values:
                    yield f"{way}, {name}: lost {values - actual[name]}, gained {actual[name] - values}"


@needs_peer
@pytest.mark.long
@pytest.mark.parametrize("seed", range(1, 5))
def test_rename_changes_neither_problems_nor_keys_nor_the_all_clear(seed):
    assert list(differences(seed)) == []


def main(first_seed, last_seed):
    seeds = range(first_seed, last_seed + 1)
    failed = 0
    for seed in seeds:
        if lines := list(differences(seed)):
            failed += 1
            print(f"seed {seed}:", *lines, sep="\n    ", flush=True)
    print(f"{failed} of {len(seeds)} stories have different results after a rename")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
