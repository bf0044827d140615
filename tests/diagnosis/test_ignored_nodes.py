# SPDX-License-Identifier: GPL-2.0-or-later
"""A node that restarts with the same generation_id is ignored by its peers, and that is reported while it lasts.

Real nodes play each story in simulated time, and their own lists of live peers are the truth.
"""

import re
from types import SimpleNamespace

import pytest

from scapy_chitchat import analyze_captures
from tests.support.trust.simulation import Simulation, write_simulated_capture
from tests.support.trust.stories import EPOCH

pytestmark = pytest.mark.usefixtures("peer")

PEER, VICTIM = 1, 3
VIEWS = pytest.mark.parametrize("host", [None, PEER, VICTIM], ids=["whole network", "a peer's host", "its own host"])


def address(number):
    return f"10.0.{number}.1"


def start(number, at):
    seeds = [address(seed) for seed in (1, 2) if seed != number]
    node = {"name": f"n{number}", "generation": 0, "seeds": seeds, "keys": []}
    return {"at": at, "host": address(number), "op": "start", **node}


def kill(at):
    return {"at": at, "host": address(VICTIM), "op": "kill"}


def restart(at):
    return [kill(at), start(VICTIM, at + 2)]


def simulate(steps, end, nodes=4, grace=86400, links=()):
    starts = [start(number, number / 20) for number in range(1, nodes + 1)]
    script = {"seconds": end, "grace": grace, "steps": [*starts, *steps], "links": links}
    return Simulation(SimpleNamespace(script=lambda: script, end=end))


def problems(simulation, folder, host, begin=0):
    captured = simulation.captured(host and SimpleNamespace(number=host))
    path = write_simulated_capture(folder / "a.pcap", [packet for packet in captured if packet[0] >= begin])
    return [problem for problem in analyze_captures(path).problems if problem.severity != "note"]


def taken_back_at(simulation, after):
    """Return when the peer counted the victim as live again, or None."""
    views = (view for view in simulation.views[address(PEER)] if view["at"] > after)
    return next((view["at"] for view in views if f"n{VICTIM}" in view["live"]), None)


@VIEWS
@pytest.mark.parametrize("begin", [0, 140], ids=["with the restart", "after it"])
@pytest.mark.parametrize(
    ("nodes", "grace"), [(4, 86400), (4, 40), pytest.param(25, 86400, marks=pytest.mark.long)], ids=str
)
def test_node_that_its_peers_ignore_is_an_ongoing_problem(tmp_path, host, begin, nodes, grace):
    simulation = simulate(restart(110), 200, nodes, grace)
    assert taken_back_at(simulation, 130) is None
    (problem,) = problems(simulation, tmp_path, host, begin)
    assert (problem.severity, problem.nodes, problem.until) == ("problem", ["n3"], None)
    assert problem.text.startswith("n3 keeps sending, but its peers have ignored it")
    assert ("at least" in problem.text) == bool(begin)
    assert "generation ID" in problem.check


@VIEWS
@pytest.mark.parametrize("begin", [0, 70], ids=["with the restart", "after it"])
def test_problem_ends_when_the_peers_accept_the_node_again(tmp_path, host, begin):
    simulation = simulate(restart(50), 200)
    (problem,) = problems(simulation, tmp_path, host, begin)
    assert (problem.severity, problem.nodes) == ("warning", ["n3"])
    assert problem.text.startswith("n3 kept sending, but its peers ignored it")
    assert problem.until / 1e9 - EPOCH == pytest.approx(taken_back_at(simulation, 70), abs=10)  # they need a few rounds


@VIEWS
def test_ignored_node_that_then_stops_is_no_longer_said_to_keep_sending(tmp_path, host):
    found = problems(simulate([*restart(110), kill(160)], 200), tmp_path, host, 130)
    assert found
    assert not any("keeps sending" in problem.text for problem in found)
    if host != VICTIM:  # its own capture ends with it
        assert any("gone" in problem.text and problem.until is None for problem in found)


@VIEWS
@pytest.mark.parametrize("grace", [40, 100])
def test_node_that_returns_from_a_long_partition_is_not_called_ignored(tmp_path, host, grace):
    victim, others = [address(VICTIM)], [address(number) for number in (1, 2, 4)]
    cut = {"since": 60, "until": 130, "loss": 1.0, "delay": 0, "mtu": 0}
    links = [{**cut, "sources": victim, "destinations": others}, {**cut, "sources": others, "destinations": victim}]
    simulation = simulate([], 200, grace=grace, links=links)
    assert taken_back_at(simulation, 130) < 140
    assert not any("ignored" in problem.text for problem in problems(simulation, tmp_path, host))


def test_downtime_before_the_node_was_ignored_is_part_of_the_same_problem(tmp_path):
    (problem,) = problems(simulate([kill(100), start(VICTIM, 160)], 200), tmp_path, None)
    assert re.search(r"^n3 keeps sending.* Before that, n3 restarted after 6\d\.\d s of silence", problem.text)


def test_restart_of_a_peer_does_not_end_or_repeat_the_problem(tmp_path):
    steps = [*restart(110), {**kill(150), "host": address(PEER)}, {**start(PEER, 152), "generation": 1}]
    (problem,) = [problem for problem in problems(simulate(steps, 200), tmp_path, PEER, 130) if problem.nodes == ["n3"]]
    assert problem.until is None
    assert not re.search("times|twice", problem.text)


def test_delayed_messages_from_a_dead_node_do_not_make_it_look_ignored(tmp_path):
    slow = {"since": 60, "until": 200, "loss": 0, "delay": 15, "mtu": 0}
    links = [{**slow, "sources": [address(VICTIM)], "destinations": [address(PEER)]}]
    found = problems(simulate([kill(100)], 114, links=links), tmp_path, PEER, 90)
    assert any("gone" in problem.text for problem in found)
    assert not any("ignored" in problem.text for problem in found)
