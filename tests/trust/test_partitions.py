# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks what ``timeline`` and ``diagnose`` say about real partitions. For more, use ``tools.trust --partitions``."""

import sys

import pytest

from tests.support.diagnosing import diagnose_json
from tests.support.trust.partitions import PLOTS, PartitionStory
from tests.support.trust.reactions import ongoing
from tests.support.trust.simulation import Simulation, write_simulated_capture
from tests.support.trust.stories import WARM_UP
from tests.support.trust.trial import try_seed

pytestmark = [
    pytest.mark.long,
    pytest.mark.usefixtures("peer"),
    pytest.mark.skipif(sys.platform != "linux", reason="elsewhere, a seed does not fix the nodes' choice of peers"),
]


@pytest.mark.parametrize(
    "seed", [*range(len(PLOTS)), 15, 38, 42, 63], ids=lambda seed: f"{seed} {PLOTS[seed % len(PLOTS)]}"
)
def test_split_events_pair_up_and_agree_with_the_diagnosis(seed, tmp_path):
    failures = [str(result) for result in try_seed(seed, tmp_path, PartitionStory) if result.mistakes]
    assert not failures, "\n".join(failures)


class ScriptedStory(PartitionStory):
    """Five nodes, to which ``plot`` does something. Its times are seconds of the capture."""

    def __init__(self, plot, length):
        self._plot, self._length = plot, length
        super().__init__(seed=0)

    def _build(self):
        self.platform, self.grace, self.has_large_keys = "plain", 7200, False
        for number in range(5):
            self._start(self._new_machine("searcher", "stateful"), 0.37 * number)
        self.healthy = self.machines

    def _add_fault(self, kind):
        self.end = WARM_UP + self._length
        self._plot(self)

    def restart_node(self, number, down, up, *, in_place=True):
        self._kill(self.machines[number].pods[-1], WARM_UP + down)
        self._start(self.machines[number], WARM_UP + up, in_place=in_place)

    def drop(self, number, since, until=1000, *, incoming=True, outgoing=True):
        near = [self.machines[number]]
        far = [machine for machine in self.machines if machine not in near]
        rule = {"loss": 1, "mtu": 0, "delay": 0, "since": WARM_UP + since, "until": WARM_UP + until}
        self._links += [(rule, far, near)] * incoming + [(rule, near, far)] * outgoing


def diagnosis_of(folder, plot, length, *, on_node=None, since=0):
    story = ScriptedStory(plot, length)
    captured = Simulation(story).captured(None if on_node is None else story.machines[on_node])
    captured = [(time, datagram) for time, datagram in captured if time >= WARM_UP + since]
    return diagnose_json(write_simulated_capture(folder / "gossip.pcap", captured))


def test_long_restart_of_one_side_does_not_hide_the_partition_of_a_third(tmp_path):
    def plot(story):
        story.drop(3, 10, 55)
        story.drop(4, 10, 140)
        story.restart_node(4, 35, 90)

    splits = [entry for entry in diagnosis_of(tmp_path, plot, 180) if entry["kind"] == "split"]
    assert any(["qw-searcher-3"] in entry["sides"] for entry in splits)


def test_new_node_that_nobody_lists_yet_does_not_heal_a_one_way_partition(tmp_path):
    def plot(story):
        story.drop(1, 20, outgoing=False)
        story.restart_node(2, 45, 49, in_place=False)
        story.restart_node(1, 58.5, 62.5, in_place=False)

    entries = diagnosis_of(tmp_path, plot, 125)
    assert [entry["kind"] for entry in ongoing(entries, ["problem"])] == ["split"]
    assert not any("healed" in entry["text"] for entry in entries)


@pytest.mark.parametrize("since", [0, 40])
def test_restarted_node_that_hears_everyone_but_is_never_heard_is_a_one_way_partition(tmp_path, since):
    def plot(story):
        story.restart_node(3, 20, 24)
        story.drop(3, 22, incoming=False)

    (problem,) = ongoing(diagnosis_of(tmp_path, plot, 170, on_node=3, since=since))
    assert (problem["kind"], problem["severity"]) == ("split", "problem")
    assert "messages from qw-searcher-3 to" in problem["text"]
