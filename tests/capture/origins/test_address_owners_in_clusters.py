# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that ``--from`` and ``--to`` follow a node by name when addresses pass from pod to pod.

The traffic comes from real nodes on a simulated network. test_address_owners.py has the individual rules.
"""

import os
import random
from types import SimpleNamespace
from typing import NamedTuple

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.cli.printing import parallel
from scapy_chitchat.replay import Choice, Messages
from tests.support import ROOT
from tests.support.commands import run
from tests.support.programs import needs_peer
from tests.support.trust.simulation import Simulation, address_of, write_rotated, write_simulated_capture
from tests.support.trust.stories import EPOCH, WARM_UP

pytestmark = needs_peer

END_TIME = 80
ONE_ROUND = 6
"""How many messages may be missed. It can take a round of gossip to find out who has an address."""


class Pod(NamedTuple):
    """One run of a node. Times are in seconds, and the capture begins at WARM_UP."""

    name: str
    host: str
    start: float
    end: float = END_TIME


SEEDS = [Pod("seed-1", "10.0.1.1", start=0.1), Pod("seed-2", "10.0.2.1", start=0.35)]
X, Y = "10.0.3.1", "10.0.4.1"
STORIES = {
    "swap": [
        Pod("a", X, start=0.5, end=55),
        Pod("b", Y, start=0.7, end=55),
        Pod("a", Y, start=57.5),
        Pod("b", X, start=57.7),
    ],
    "reused at once": [Pod("a", X, start=0.5, end=55), Pod("b", X, start=55.05)],
    "reused before the capture": [Pod("b", X, start=0.5, end=15), Pod("a", X, start=20.5)],
    "dead before the capture": [Pod("a", X, start=0.5, end=15), Pod("b", X, start=60.5)],
    "moved": [Pod("a", X, start=0.5, end=55), Pod("a", Y, start=57.5), Pod("b", X, start=65.5)],
    "namesakes": [Pod("a", X, start=0.5), Pod("a", Y, start=57.5)],
}
GENERATION_IDS = {
    "timestamps": lambda start: int((EPOCH + start) * 1e9),
    "counters": int,
    "random": lambda start: random.Random(start).getrandbits(64),
    "backwards": lambda start: int((EPOCH - start) * 1e9),
}
"""The ways in which an application might derive a node's generation_id from its start time."""


def simulate(pods, generation_ids="timestamps"):
    """Return a capture of these pods, as a list of (time, datagram) pairs."""
    steps = []
    for pod in pods:
        seeds = [seed.host for seed in SEEDS if seed.host != pod.host]
        node = {"name": pod.name, "generation": GENERATION_IDS[generation_ids](pod.start), "seeds": seeds, "keys": []}
        steps.append({"at": pod.start, "host": pod.host, "op": "start", **node})
        steps.append({"at": pod.end, "host": pod.host, "op": "kill"})
    script = {"seconds": END_TIME, "grace": 3600, "steps": sorted(steps, key=lambda step: step["at"]), "links": []}
    return Simulation(SimpleNamespace(script=lambda: script, end=END_TIME)).captured()


def expected_frames(name, side, pods, capture):
    """Return the frames whose ``side`` (source or destination) is an address that this node was the last to have."""
    frames = set()
    for frame, (time, datagram) in enumerate(capture, start=1):
        host = address_of(getattr(datagram, side))
        started = [pod for pod in pods if pod.host == host and pod.start <= time + 0.001]
        if max(started, key=lambda pod: pod.start).name == name:
            frames.add(frame)
    return frames


def frames_read_with(*arguments):
    return {int(frame) for frame in run("read", "--fields", "frame", *arguments).stdout.split()}


@pytest.mark.parametrize(
    ("story", "generation_ids"),
    [
        ("swap", "timestamps"),
        ("swap", "random"),
        ("reused at once", "counters"),
        ("reused at once", "backwards"),
        ("reused before the capture", "backwards"),
        ("dead before the capture", "random"),
        ("moved", "counters"),
        ("namesakes", "timestamps"),
    ],
)
def test_from_and_to_follow_the_owner_of_an_address(tmp_path, story, generation_ids):
    pods = SEEDS + STORIES[story]
    capture = simulate(pods, generation_ids)
    path = write_simulated_capture(tmp_path / "story.pcap", capture)
    for name in ("a", "b"):
        sent = expected_frames(name, "source", pods, capture)
        selected = frames_read_with("--from", name, path)
        assert selected - sent == set()
        assert len(sent - selected) <= ONE_ROUND

        received = expected_frames(name, "destination", pods, capture)
        assert len(frames_read_with("--to", name, path) ^ received) <= ONE_ROUND


def test_two_clusters_with_the_same_addresses_are_told_apart(tmp_path):
    pods = [*SEEDS, Pod("a", X, start=0.5)]
    production = simulate(pods)
    staging = simulate([Pod(f"staging-{pod.name}", pod.host, start=pod.start + 0.1) for pod in pods])
    merged = sorted(production + staging, key=lambda sighting: sighting[0])
    path = write_simulated_capture(tmp_path / "both.pcap", merged)
    for option, side in (("--from", "source"), ("--to", "destination")):
        own = {(time, datagram) for time, datagram in production if address_of(getattr(datagram, side)) == X}
        expected = {frame for frame, sighting in enumerate(merged, start=1) if sighting in own}
        assert len(frames_read_with(option, "a", path) ^ expected) <= ONE_ROUND


@pytest.mark.parametrize("skew", [-30.4, -5.4, 5.4, 30.4, 1000])
def test_new_owner_gets_its_messages_in_captures_from_hosts_with_different_clocks(tmp_path, skew):
    """Both seeds capture their own traffic. With the largest skew, one file follows the other, as with --as-given."""
    pods = [*SEEDS, Pod("a", X, start=0.5, end=55), Pod("b", X, start=57.3)]
    capture = simulate(pods)
    frames_to_b = expected_frames("b", "destination", pods, capture)
    sightings = []
    for seed, clock_offset in zip(SEEDS, (0, skew), strict=True):
        for frame, (time, datagram) in enumerate(capture, start=1):
            if seed.host in (address_of(datagram.source), address_of(datagram.destination)):
                sightings.append((time + clock_offset, datagram, frame in frames_to_b))
    sightings.sort(key=lambda sighting: sighting[0])

    path = write_simulated_capture(tmp_path / "merged.pcap", [(time, datagram) for time, datagram, _ in sightings])
    expected = {frame for frame, (_, _, is_to_b) in enumerate(sightings, start=1) if is_to_b}
    assert len(frames_read_with("--to", "b", path) ^ expected) <= ONE_ROUND


@pytest.fixture(scope="module")
def swap_capture():
    return simulate(SEEDS + STORIES["swap"], "counters")


@pytest.mark.parametrize("option", ["--from", "--to"])
def test_jobs_rotated_files_and_pipes_select_the_same_messages(tmp_path, monkeypatch, swap_capture, option):
    monkeypatch.setattr(parallel, "MAX_BYTES", 3000)  # so that the workers get many small batches
    path = write_simulated_capture(tmp_path / "swap.pcap", swap_capture)
    rotated = write_rotated(tmp_path / "part.pcap", swap_capture, seconds=6)
    command = ("read", option, "a", "--fields", "time,source,destination")
    expected = run(*command, path).stdout
    assert expected
    assert run(*command, "--jobs", 2, path).stdout == expected
    assert run(*command, "--jobs", 2, *rotated).stdout == expected
    assert run(*command, "-", stdin=path.read_bytes()).stdout == expected


def test_replay_selects_the_same_messages_as_read_in_every_pass(tmp_path, swap_capture):
    path = write_simulated_capture(tmp_path / "swap.pcap", swap_capture)
    replayed = [message.datagram.frame for message in Messages([path], choice=Choice(sender="a"), passes=2)]
    assert replayed == 2 * sorted(frames_read_with("--from", "a", path))
    assert set(replayed) <= expected_frames("a", "source", SEEDS + STORIES["swap"], swap_capture)


def test_hints_do_not_suggest_a_node_that_sent_nothing(tmp_path):
    path = write_simulated_capture(tmp_path / "reused.pcap", simulate(SEEDS + STORIES["reused before the capture"]))
    assert next(read_messages(path)).time >= EPOCH + WARM_UP  # by which time b has exited
    assert run("read", "--from", "b", path).stderr.endswith(" a, seed-1, seed-2\n")
    assert run("replay", "-w", os.devnull, "--from", "nobody", path).stderr.endswith(" a, seed-1, seed-2\n")


def test_to_with_both_names_selects_everything_sent_to_a_duplicate_ip():
    capture = ROOT / "tests/diagnosis/captures/episodes/duplicate-ip.pcap.xz"
    by_address = frames_read_with("--since", "+5", "--to", "10.42.3.16:7282", capture)
    by_name = frames_read_with("--to", "quickwit-searcher-1", "--to", "quickwit-searcher-2", capture)
    assert by_address
    assert by_address - by_name == set()
