# SPDX-License-Identifier: GPL-2.0-or-later
"""A part of a capture never says more than the whole: each name is true or absent, and each warning is true.

``python -m tests.wireshark.test_parts FIRST LAST`` judges any other simulated stories.
"""

from __future__ import annotations

import gzip
import random
import sys
from collections import Counter
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

import pytest
from scapy.utils import RawPcapReader, RawPcapWriter

from scapy_chitchat.wireshark.filters import FILTERS
from tests.support import PCAPS
from tests.support.trust.simulation import Simulation, write
from tests.support.trust.stories import EPOCH, WARM_UP, Story
from tests.support.tsharks import Tshark, both_dissectors

SECONDS = 40
"""How much of a story is captured."""
ABOUT_ANSWERS = {"no-response", "late-response", "destination-silent"}
BUTTONS = [each.condition for each in FILTERS if not each.like_selected and each.label != "Gossip"]
LOOK_COMPLETE = [each.condition for each in FILTERS if each.label in ("Findings", "Unanswered", "Restarts")]
"""Their exports may have no answer without its request, just like a capture of a node that gets no answers."""
FIELDS = ("frame.time_epoch", "ip.src", "ip.dst", "udp.checksum", "udp.length", "chitchat.type")


class Frame(NamedTuple):
    """What the dissector says of a frame."""

    number: int
    identity: tuple[str, ...]
    """The values of FIELDS."""
    names: tuple[str, str]
    warnings: frozenset[str]


def dissected(tshark, capture, *options):
    fields = ("frame.number", "chitchat.src_node", "chitchat.dst_node", "chitchat.finding", *FIELDS)
    lines = tshark.run(capture, "-n", "-2", *options, "-T", "fields", *(f"-e{name}" for name in fields)).splitlines()
    return [
        Frame(int(number), tuple(identity), (source, destination), frozenset(findings.split(",")) & ABOUT_ANSWERS)
        for number, source, destination, findings, *identity in (line.split("\t") for line in lines)
    ]


def parts_of(tshark, capture, whole, pick, folder):
    """Yield the name of each kind of part, and what the dissector says of it."""
    with RawPcapReader(str(capture)) as reader:
        link, packets = reader.linktype, list(reader)

    def export(frames):
        path = folder / f"{pick.random()}.pcap"
        with RawPcapWriter(str(path), linktype=link) as out:
            out.write_header(None)
            for data, meta in (packets[frame.number - 1] for frame in frames):
                out.write_packet(data, sec=meta.sec, usec=meta.usec)
        return dissected(tshark, path)

    host, start, loss = pick.choice(whole).identity[1], pick.randrange(len(whole)), pick.choice([0.02, 0.1, 0.5])
    end = pick.choice([1, 2])
    yield "read filter", dissected(tshark, capture, "-R", f"ip.{pick.choice(['addr', 'src', 'dst'])} == {host}")
    yield "one direction", export(frame for frame in whole if frame.identity[end] == host)
    yield "one host", export(frame for frame in whole if host in frame.identity[1:3])
    yield "time range", export(whole[start : start + len(whole) // 3])
    yield "random loss", export(frame for frame in whole if pick.random() > loss)
    button = pick.choice(BUTTONS[:3] * 3 + BUTTONS)
    yield button, export(dissected(tshark, capture, "-Y", button))


def excess(part, whole):
    """Return the frames of a part with a warning that the whole does not have."""
    warned = {frame.identity for frame in whole if frame.warnings}
    return [frame for frame in part if frame.warnings and frame.identity not in warned]


def wrongs_of(tshark, seed, folder):
    """Yield the view and the kind of each wrong statement about a simulated story."""
    story, pick = Story(seed), random.Random(seed)
    incidents = [*story.faults, *story.routine]
    since = max(WARM_UP, pick.choice(pick.choice(incidents).spans)[0] - 10) if incidents else WARM_UP
    story.end = min(story.end, int(since) + SECONDS)
    captured = [each for each in Simulation(story).captured() if each[0] >= since]
    capture = write(folder / f"{seed}.pcap", captured)
    pods = [pod for machine in story.machines for pod in machine.pods]
    is_healthy = not story.faults and all(datagram.arrived for _, datagram in captured)

    def could_be_answered(frame):
        """Nodes go on sending to a pod that was replaced or scaled down, and a warning about that is true."""
        time = float(frame.identity[0]) - EPOCH
        return any(pod.host == frame.identity[2] and pod.since <= time < pod.until - 1 for pod in pods)

    def is_true(frame, end):
        """A name is that of the pod which runs at the address, or if none does, of any that has had it or will."""
        time, there = float(frame.identity[0]) - EPOCH, [pod for pod in pods if pod.host == frame.identity[1 + end]]
        running = [pod for pod in there if pod.since <= time < pod.until]
        return frame.names[end] in {"", *(pod.name for pod in running or there)}

    whole = dissected(tshark, capture)
    for view, frames in (("whole", whole), *parts_of(tshark, capture, whole, pick, folder)):
        if not all(is_true(frame, end) for frame in frames for end in (0, 1)):
            yield view, "wrong name"
        if is_healthy and any(frame.warnings and could_be_answered(frame) for frame in frames):
            yield view, "warning on a healthy cluster"
        elif excess(frames, whole):
            yield view, "warning that the whole lacks"


@pytest.mark.long
@pytest.mark.usefixtures("peer")
@pytest.mark.skipif(sys.platform != "linux", reason="elsewhere, a seed does not fix the nodes' choice of peers")
@both_dissectors
@pytest.mark.parametrize("seed", [3, 6, 141, 146])
def test_parts_of_a_simulated_story(tshark, seed, tmp_path):
    wrongs = wrongs_of(tshark, seed, tmp_path)
    assert [(view, kind) for view, kind in wrongs if view not in LOOK_COMPLETE or kind == "wrong name"] == []


@pytest.mark.long
@both_dissectors
@pytest.mark.parametrize("name", ["quickwit-healthy", "quickwit-metastore-killed"])
def test_parts_of_a_recorded_capture(tshark, name, tmp_path):
    capture = tmp_path / "whole.pcap"
    capture.write_bytes(gzip.decompress((PCAPS / f"{name}.pcap.gz").read_bytes()))
    whole = dissected(tshark, capture)
    names = {frame.identity: frame.names for frame in whole}
    for view, frames in parts_of(tshark, capture, whole, random.Random(1), tmp_path):
        assert excess(frames, whole) == [], view
        assert all(
            name in ("", true)
            for frame in frames
            for name, true in zip(frame.names, names[frame.identity], strict=True)
        ), view


if __name__ == "__main__":
    first, last = map(int, sys.argv[1:])
    counts = Counter()
    for seed in range(first, last + 1):
        with TemporaryDirectory() as folder:
            if wrongs := list(wrongs_of(Tshark(), seed, Path(folder))):
                print(seed, wrongs, flush=True)
        counts.update(wrongs)
    print(f"{last - first + 1} stories, each whole and in six parts:", dict(counts) or "nothing wrong")
