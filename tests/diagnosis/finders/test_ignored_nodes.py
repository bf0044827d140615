# SPDX-License-Identifier: GPL-2.0-or-later
"""A node that restarts with the same generation_id is ignored by its peers, and the diagnosis should say so.

Its heartbeat starts again from 1, so it looks out of date until it has passed its old value. These tests run real
nodes in simulated time, and use the nodes' own lists of live peers to confirm what happened. Times are in seconds.
"""

import re
from functools import cache
from types import SimpleNamespace

import pytest

from scapy_chitchat import analyze_captures
from scapy_chitchat.util.units import SECOND
from tests.support.trust.simulation import Simulation, write_simulated_capture
from tests.support.trust.stories import EPOCH

pytestmark = pytest.mark.usefixtures("peer")

WHOLE_NETWORK, PEER, VICTIM = None, 1, 3
"""Where to capture. The numbers also identify the nodes n1 and n3."""
DAY = 86_400
"""The default grace period, after which nodes forget a dead peer."""

each_capture_point = pytest.mark.parametrize(
    "host", [WHOLE_NETWORK, PEER, VICTIM], ids=["whole network", "a peer's host", "its own host"]
)


def address(number):
    return f"10.0.{number}.1"


def start(number, *, at, generation=0):
    seeds = [address(seed) for seed in (1, 2) if seed != number]
    node = {"name": f"n{number}", "generation": generation, "seeds": seeds, "keys": []}
    return {"at": at, "host": address(number), "op": "start", **node}


def kill(number, *, at):
    return {"at": at, "host": address(number), "op": "kill"}


def restart(number, *, at, generation=0):
    return [kill(number, at=at), start(number, at=at + 2, generation=generation)]


def bad_link(sources, destinations, *, since, until, loss=0, delay=0):
    ends = {"sources": list(map(address, sources)), "destinations": list(map(address, destinations))}
    return {**ends, "since": since, "until": until, "loss": loss, "delay": delay, "mtu": 0}


def simulate(steps, *, end=200, nodes=4, grace=DAY, links=()):
    starts = [start(number, at=number / 20) for number in range(1, nodes + 1)]
    script = {"seconds": end, "grace": grace, "steps": [*starts, *steps], "links": links}
    return Simulation(SimpleNamespace(script=lambda: script, end=end))


@cache
def simulate_restart(*, at, nodes=4, grace=DAY):
    return simulate(restart(VICTIM, at=at), nodes=nodes, grace=grace)


def diagnose(simulation, tmp_path, host, *, capture_from=0):
    """Capture a simulation on a host, and return the problems and warnings."""
    captured = simulation.captured(None if host is WHOLE_NETWORK else SimpleNamespace(number=host))
    packets = [(time, datagram) for time, datagram in captured if time >= capture_from]
    path = write_simulated_capture(tmp_path / "a.pcap", packets)
    return [problem for problem in analyze_captures(path).problems if problem.severity != "note"]


def mentioning(phrase, problems):
    return [problem for problem in problems if phrase in problem.text]


def accepted_again_at(simulation, *, after):
    """Return when PEER next considered VICTIM live, or None if it never did."""
    views = [view for view in simulation.views[address(PEER)] if view["at"] > after]
    return next((view["at"] for view in views if f"n{VICTIM}" in view["live"]), None)


@pytest.mark.parametrize(
    ("host", "capture_from", "cluster"),
    [
        pytest.param(WHOLE_NETWORK, 0, {}, id="whole network"),
        pytest.param(PEER, 0, {}, id="a peer's host"),
        pytest.param(VICTIM, 0, {}, id="its own host"),
        pytest.param(PEER, 140, {}, id="a peer's host, late"),
        pytest.param(WHOLE_NETWORK, 140, {"grace": 40}, id="short grace period, whole network, late"),
        pytest.param(PEER, 0, {"grace": 40}, id="short grace period, a peer's host"),
        pytest.param(VICTIM, 140, {"grace": 40}, id="short grace period, its own host, late"),
        pytest.param(WHOLE_NETWORK, 140, {"nodes": 25}, id="25 nodes, whole network, late", marks=pytest.mark.long),
        pytest.param(PEER, 0, {"nodes": 25}, id="25 nodes, a peer's host", marks=pytest.mark.long),
        pytest.param(PEER, 140, {"nodes": 25}, id="25 nodes, a peer's host, late", marks=pytest.mark.long),
        pytest.param(VICTIM, 0, {"nodes": 25}, id="25 nodes, its own host", marks=pytest.mark.long),
    ],
)
def test_node_that_its_peers_ignore_is_an_ongoing_problem(tmp_path, host, capture_from, cluster):
    # After running for 110 s, the node doesn't have time to catch up with its old heartbeat.
    simulation = simulate_restart(at=110, **cluster)
    assert accepted_again_at(simulation, after=130) is None

    (problem,) = diagnose(simulation, tmp_path, host, capture_from=capture_from)
    assert (problem.severity, problem.nodes, problem.until) == ("problem", ["n3"], None)
    assert problem.text.startswith("n3 keeps sending, but its peers have ignored it")
    assert "generation ID" in problem.check
    if capture_from:  # the capture has missed the restart
        assert "at least" in problem.text
    else:
        assert "at least" not in problem.text


@pytest.mark.parametrize(
    ("host", "capture_from"),
    [
        pytest.param(WHOLE_NETWORK, 70, id="whole network, late"),
        pytest.param(PEER, 0, id="a peer's host"),
        pytest.param(VICTIM, 70, id="its own host, late"),
    ],
)
def test_problem_ends_when_the_peers_accept_the_node_again(tmp_path, host, capture_from):
    simulation = simulate_restart(at=50)
    (problem,) = diagnose(simulation, tmp_path, host, capture_from=capture_from)
    assert (problem.severity, problem.nodes) == ("warning", ["n3"])
    assert problem.text.startswith("n3 kept sending, but its peers ignored it")
    # The peers need a few rounds to notice the higher heartbeat.
    assert problem.until / SECOND - EPOCH == pytest.approx(accepted_again_at(simulation, after=70), abs=10)


@each_capture_point
def test_ignored_node_that_then_stops_is_no_longer_said_to_keep_sending(tmp_path, host):
    simulation = simulate([*restart(VICTIM, at=110), kill(VICTIM, at=160)])
    problems = diagnose(simulation, tmp_path, host, capture_from=130)
    assert problems
    assert mentioning("keeps sending", problems) == []
    if host != VICTIM:  # a capture on its own host just ends
        assert None in [problem.until for problem in mentioning("gone", problems)], problems


@pytest.mark.parametrize(
    ("host", "grace"),
    [
        pytest.param(WHOLE_NETWORK, 40, id="forgotten, whole network"),
        pytest.param(PEER, 100, id="only dropped from digests, a peer's host"),
        pytest.param(VICTIM, 100, id="only dropped from digests, its own host"),
    ],
)
def test_node_that_returns_from_a_long_partition_is_not_called_ignored(tmp_path, host, grace):
    others, outage = [1, 2, 4], {"since": 60, "until": 130, "loss": 1.0}
    links = [bad_link([VICTIM], others, **outage), bad_link(others, [VICTIM], **outage)]
    simulation = simulate([], grace=grace, links=links)
    assert accepted_again_at(simulation, after=130) < 140
    assert mentioning("ignored", diagnose(simulation, tmp_path, host)) == []


def test_downtime_before_the_node_was_ignored_is_part_of_the_same_problem(tmp_path):
    simulation = simulate([kill(VICTIM, at=100), start(VICTIM, at=160)])
    (problem,) = diagnose(simulation, tmp_path, WHOLE_NETWORK)
    assert re.search(r"^n3 keeps sending.* Before that, n3 restarted after 6\d\.\d s of silence", problem.text)


def test_restart_of_a_peer_does_not_end_or_repeat_the_problem(tmp_path):
    simulation = simulate([*restart(VICTIM, at=110), *restart(PEER, at=150, generation=1)])
    problems = diagnose(simulation, tmp_path, PEER, capture_from=130)
    (problem,) = [problem for problem in problems if problem.nodes == ["n3"]]
    assert problem.until is None
    assert not re.search("times|twice", problem.text)


def test_delayed_messages_from_a_dead_node_do_not_make_it_look_ignored(tmp_path):
    # The victim's last messages are still arriving when the capture ends, 14 s after its death.
    slow_link = bad_link([VICTIM], [PEER], since=60, until=200, delay=15)
    simulation = simulate([kill(VICTIM, at=100)], end=114, links=[slow_link])
    problems = diagnose(simulation, tmp_path, PEER, capture_from=90)
    assert mentioning("gone", problems), problems
    assert mentioning("ignored", problems) == []
