# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests tools/record.py, which puts real nodes through a scenario and captures their traffic.

Next to the capture, it writes the *truth*: a log of what was done to the nodes, and what they reported.
"""

import time
from collections import Counter

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.capture import Counters
from scapy_chitchat.records.classes import KeyValueOp
from tests.support.judging.traffic import time_of
from tests.support.peers import RunningNodes
from tests.support.programs import needs_peer, needs_programs
from tests.support.releases import NEWEST
from tests.support.truth import read_truth
from tools.record import main, record
from tools.recording.scenario import Scenario, Step
from tools.recording.scenarios import SCENARIOS, cut_off, on_loopback

NODE_0, NODE_1 = "127.0.0.1:7280", "127.0.0.2:7280"


def record_with_truth(scenario, capture, seconds):
    record(scenario, capture, seconds)
    return read_truth(capture.with_suffix(".jsonl"))


@pytest.mark.long
@pytest.mark.usefixtures("namespaces")
@needs_peer
@needs_programs("tcpdump")
class TestWithRealNodes:
    def test_mixed_fragmented_scenario_captures_both_versions_and_fragments(self, tmp_path):
        capture = tmp_path / "mixed.pcap"
        truth = record_with_truth(SCENARIOS["mixed-fragmented"], capture, seconds=4)
        assert {run.node_id for run in truth.runs} == {"node-1", "node-2", "node-3", "node-4"}
        assert truth.states[0].nodes.keys() == truth.runs.keys()

        counters = Counters()
        messages = list(read_messages(capture, counters=counters))
        assert {message.message.version for message in messages if message.message} == {0, 1}
        assert {message.source.rpartition(".")[0] for message in messages} == {"10.77.0"}  # the veth pair's network

        # One delta can carry the keys of both nodes at an end, so only one large datagram each way is certain.
        assert counters.reassembled >= 2
        large_values = {step.value for step in SCENARIOS["mixed-fragmented"].steps}
        operations = [op for message in messages for op in getattr(message.message, "delta", ())]
        assert {op.value for op in operations if isinstance(op, KeyValueOp)} >= large_values

    def test_kill_pause_and_set_steps_happen_and_are_logged(self, tmp_path):
        capture = tmp_path / "steps.pcap"
        steps = [
            Step(at=1, do="set", node="node-0", key="k", value="v"),
            Step(at=1, do="kill", node="node-2"),
            Step(at=1.5, do="start", node="node-2"),
            Step(at=2, do="pause", node="node-1"),
            Step(at=3, do="wake", node="node-1"),
        ]
        nodes = on_loopback(NEWEST, "0.12/1", "0.9", interval=100)
        truth = record_with_truth(Scenario([nodes], steps=steps, changes=0), capture, seconds=4)
        assert [action["ev"] for action in truth.actions] == ["kill", "pause", "wake"]
        assert sorted(run.node_id for run in truth.runs) == ["node-0", "node-1", "node-2", "node-2"]
        (change,) = truth.changes
        assert (change.op, change.key, change.value, change.version) == (0, "k", "v", 1)

        _killed_at, paused_at, woken_at = (action["t"] for action in truth.actions)
        send_times = [time_of(message) for message in read_messages(capture) if message.source == NODE_1]
        assert min(send_times) < paused_at
        assert [sent_at for sent_at in send_times if paused_at + 0.01 < sent_at < woken_at] == []
        assert max(send_times) > woken_at

    def test_slow_start_does_not_shorten_the_scenario(self, tmp_path, monkeypatch):
        def start_slowly(*arguments):
            time.sleep(1)
            return RunningNodes(*arguments)

        monkeypatch.setattr("tools.recording.recorder.RunningNodes", start_slowly)
        scenario = Scenario([on_loopback(NEWEST, NEWEST)], steps=[Step(at=1, do="kill", node="node-1")], changes=0)
        truth = record_with_truth(scenario, tmp_path / "slow.pcap", seconds=1.5)
        (kill,) = truth.actions
        last_start = max(details["started"] for details in truth.runs.values())
        assert kill["t"] - last_start > 0.9

    @needs_programs("nft")
    def test_cut_off_node_still_answers_but_gets_no_answers(self, tmp_path):
        """What node-1 sends is dropped after it has been captured, but it still receives node-0's messages."""
        capture = tmp_path / "cut.pcap"
        nodes = on_loopback(NEWEST, NEWEST, interval=100)
        scenario = Scenario([nodes], steps=cut_off("node-1", since=1, to=3), changes=0)
        cut_at, mended_at = (action["t"] for action in record_with_truth(scenario, capture, seconds=4).actions)

        during_cut = [message for message in read_messages(capture) if cut_at + 0.05 < time_of(message) < mended_at]
        answers_by_sender = Counter(message.source for message in during_cut if message.message.type != "Syn")
        assert answers_by_sender[NODE_1] > 3
        assert answers_by_sender[NODE_0] == 0


@pytest.mark.parametrize("name", SCENARIOS)
def test_seeds_of_a_built_in_scenario_are_its_own_nodes(name):
    """A node tries one random seed per round, so missing seeds can keep it alone for most of a short recording."""
    nodes = [node for end in SCENARIOS[name].ends for node in end]
    addresses = {node.get("advertise", node["listen"]) for node in nodes}
    assert {seed for node in nodes for seed in node["seeds"]} <= addresses


@pytest.mark.parametrize(
    ("steps", "error"),
    [
        pytest.param(
            [Step(1, "start", "node-0"), Step(2, "start", "node-0")], "node-0 to be stopped", id="start twice"
        ),
        pytest.param([Step(1, "wake", "node-0")], "node-0 to be paused", id="wake without pause"),
        pytest.param(
            [Step(1, "kill", "node-0"), Step(2, "set", "node-0")], "node-0 to be running", id="set after kill"
        ),
        pytest.param([Step(1, "kill", "nobody")], "no node of this scenario", id="unknown node"),
    ],
)
def test_impossible_step_is_rejected_when_the_scenario_is_built(steps, error):
    with pytest.raises(ValueError, match=error):
        Scenario([on_loopback(NEWEST)], steps=steps)


def test_scenario_file_with_an_unknown_key_is_reported(tmp_path, monkeypatch):
    path = tmp_path / "scenario.json"
    path.write_text('{"ends": [[]], "misspelled": []}')
    monkeypatch.setattr("sys.argv", ["record", str(path), str(tmp_path / "out.pcap")])
    with pytest.raises(SystemExit, match="misspelled"):
        main()
