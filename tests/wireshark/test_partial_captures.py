# SPDX-License-Identifier: GPL-2.0-or-later
"""However a cluster is captured, each name is true or absent, and each warning is true. A dead node gets a warning.

``python -m tests.wireshark.test_partial_captures FIRST LAST`` judges any other simulated stories.
"""

from __future__ import annotations

import gzip
import random
import sys
from collections import Counter
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

import pytest
from scapy.utils import RawPcapReader, RawPcapWriter

from scapy_chitchat.wireshark.filters import FILTERS
from tests.support import PCAPS
from tests.support.dissecting import field_values, info_column
from tests.support.trust.simulation import Simulation, write_simulated_capture
from tests.support.trust.stories import EPOCH, WARM_UP, AddressTakeoverStory, Story
from tests.support.tsharks import Tshark, both_dissectors, every_c_dissector

SECONDS = 50
"""How much of a story is captured."""
DEAD_FOR = 30
"""The seconds after which a dead node must have a warning."""
RESPONSE_WARNINGS = {"no-response", "late-response", "destination-silent"}
BUTTONS = [each.condition for each in FILTERS if not each.like_selected and each.label != "Gossip"]
MISLEADING_FILTERS = [each.condition for each in FILTERS if each.label in ("Findings", "Unanswered", "Restarts")]
"""Their exports may have no answer without its request, just like a capture of a node that gets no answers."""
FIELDS = ("frame.time_epoch", "ip.src", "ip.dst", "udp.checksum", "udp.length", "chitchat.type")


class Frame(NamedTuple):
    """What the dissector says of a frame."""

    number: int
    identity: tuple[str, ...]
    """The values of FIELDS."""
    names: tuple[str, str]
    warnings: frozenset[str]
    copy_of: str

    @property
    def time(self):
        return float(self.identity[0]) - EPOCH

    @property
    def hosts(self):
        return self.identity[1:3]


def dissected(tshark, capture, *options):
    fields = ("frame.number", "chitchat.src_node", "chitchat.dst_node", "chitchat.finding", "chitchat.copy_of", *FIELDS)
    lines = tshark.run(capture, "-n", "-2", *options, "-T", "fields", *(f"-e{name}" for name in fields)).splitlines()
    return [
        Frame(
            int(number), tuple(identity), (source, target), frozenset(findings.split(",")) & RESPONSE_WARNINGS, copy_of
        )
        for number, source, target, findings, copy_of, *identity in (line.split("\t") for line in lines)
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
    yield "only Syns", export(frame for frame in whole if frame.identity[-1] == "0")
    button = pick.choice(BUTTONS[:3] * 3 + BUTTONS)
    yield button, export(dissected(tshark, capture, "-Y", button))


def excess(part, whole):
    """Return the frames of a part with a warning that the whole does not have."""
    warned = {frame.identity for frame in whole if frame.warnings}
    return [frame for frame in part if frame.warnings and frame.identity not in warned]


def ways_to_capture(simulation, since, pick):
    """Yield the name of each way to capture a story, its times and datagrams, and its snap length."""

    def captured(machine=None, clock=0):
        return [(time + clock, datagram) for time, datagram in simulation.captured(machine) if time >= since]

    def with_drops(datagrams):
        return [each for each in datagrams if pick.random() > 0.01]

    machines, snap_length = simulation.story.machines, pick.choice([68, 96, 128, 200, 256, 400])
    first, *others = pick.sample(machines, pick.randint(2, 3))
    merged = captured(first)
    for machine in others:
        merged += captured(machine, pick.choice([10 ** pick.uniform(-3.5, 0), pick.random(), 0.01, 1]))
    merged.sort(key=lambda each: each[0])
    yield "whole", captured(), 65535
    yield "drops", with_drops(captured()), 65535
    yield "one host with drops", with_drops(captured(first)), 65535
    yield "merge", merged, 65535
    yield "snap length", captured(), snap_length
    yield "merge with drops and a snap length", with_drops(merged), snap_length


class Truth:
    """What a story says about the frames of its captures, which begin at ``since``."""

    def __init__(self, story, since):
        self._story, self._since = story, since
        self._pods = [pod for machine in story.machines for pod in machine.pods]

    def _running(self, host, since, until):
        return [pod for pod in self._pods if pod.host == host and pod.since <= since and until < pod.until]

    def has_true_names(self, frame, time):
        """A name is that of the pod which runs at the address, or if none does, of any that has had it or will."""
        for host, name in zip(frame.hosts, frame.names, strict=True):
            pods = self._running(host, time, time) or [pod for pod in self._pods if pod.host == host]
            if name and name not in {pod.name for pod in pods}:
                return False
        return True

    def is_healthy(self, frame, time):
        """Whether nothing disturbs the network, and both ends of the frame run until after its answer."""
        is_disturbed = any(fault.directions or fault.kind == "pause" for fault in self._story.faults)
        return not is_disturbed and all(self._running(host, time, time + 1) for host in frame.hosts)

    def deaths(self):
        """Yield each address that has no node for DEAD_FOR seconds of the capture, and when that begins."""
        for pod in self._pods:
            since = max(pod.until, self._since)
            is_reused = any(each.host == pod.host and pod.since < each.since < since + DEAD_FOR for each in self._pods)
            if since + DEAD_FOR <= self._story.end and not is_reused:
                yield pod.host, since

    def false_statements(self, sent):
        """``sent`` has frames with their true times."""
        if not all(self.has_true_names(*each) for each in sent):
            yield "wrong name"
        if any(frame.warnings and self.is_healthy(frame, time) for frame, time in sent):
            yield "warning on a healthy node"

    def omissions(self, sent):
        """Nothing can be said of an address that is asked in fewer than three rounds."""
        for host, since in self.deaths():
            asked = {frame: time for frame, time in sent if frame.hosts[1] == host and since < time < since + DEAD_FOR}
            if len(set(map(int, asked.values()))) >= 3:
                yield DEATH_REPORTED if any(frame.warnings for frame in asked) else "dead node without a warning"


DEATH_REPORTED = "dead node with a warning"
"""The only result that is not wrong."""


def story_of(seed):
    """In every fourth story, an address is reused."""
    return Story(seed) if seed % 4 else AddressTakeoverStory(seed)


def outcomes_of(tshark, seed, folder):
    """Yield the view and the kind of each result for a simulated story."""
    story, pick = story_of(seed), random.Random(seed)
    incidents = [*story.faults, *story.routine]
    since = max(WARM_UP, pick.choice(pick.choice(incidents).spans)[0] - 10) if incidents else WARM_UP
    story.end = min(story.end, int(since) + SECONDS)
    truth = Truth(story, since)
    for view, captured, snap_length in ways_to_capture(Simulation(story), since, pick):
        frames = dissected(tshark, write_simulated_capture(folder / f"{view}.pcap", captured, snap_length=snap_length))
        datagrams = {frame.number: datagram for frame, (_, datagram) in zip(frames, captured, strict=True)}
        sent = [(frame, datagrams[frame.number].sent) for frame in frames]
        yield from ((view, kind) for kind in (*truth.false_statements(sent), *truth.omissions(sent)))
        copies = [(datagrams[frame.number], datagrams[int(frame.copy_of)]) for frame in frames if frame.copy_of]
        if any(copy.payload != original.payload for copy, original in copies):
            yield view, "false copy"
    whole = dissected(tshark, folder / "whole.pcap")
    for view, frames in parts_of(tshark, folder / "whole.pcap", whole, pick, folder):
        yield from ((view, kind) for kind in truth.false_statements([(frame, frame.time) for frame in frames]))
        if excess(frames, whole):
            yield view, "warning that the whole lacks"


@pytest.mark.long
@pytest.mark.usefixtures("peer")
@pytest.mark.skipif(sys.platform != "linux", reason="elsewhere, a seed does not fix the nodes' choice of peers")
@both_dissectors
@pytest.mark.parametrize("seed", [2, 3, 4, 8])
def test_simulated_captures_have_no_wrong_names_false_warnings_or_missed_deaths(tshark, seed, tmp_path):
    results = list(outcomes_of(tshark, seed, tmp_path))
    assert seed != 2 or ("drops", DEATH_REPORTED) in results
    wrongs = [(view, kind) for view, kind in results if kind != DEATH_REPORTED]
    assert [(view, kind) for view, kind in wrongs if view not in MISLEADING_FILTERS or kind == "wrong name"] == []


@pytest.mark.long
@pytest.mark.usefixtures("peer")
@every_c_dissector
@pytest.mark.parametrize("seed", [7, 12])
def test_c_prints_the_same_as_lua(tshark, seed, tmp_path):
    story = story_of(seed)
    story.end = WARM_UP + SECONDS
    fields = (info_column(tshark), "chitchat.response_in", "chitchat.exchange_id", "chitchat.finding.detail")
    for view, captured, snap_length in ways_to_capture(Simulation(story), WARM_UP, random.Random(seed)):
        capture = write_simulated_capture(tmp_path / f"{view}.pcap", captured, snap_length=snap_length)
        for passes in ((), ("-2",)):
            in_lua = field_values(replace(tshark, in_c=False), capture, *fields, options=passes)
            assert field_values(tshark, capture, *fields, options=passes) == in_lua, view


@pytest.mark.long
@both_dissectors
@pytest.mark.parametrize("name", ["quickwit-healthy", "quickwit-metastore-killed"])
def test_parts_of_a_recorded_capture_have_no_new_warnings_or_wrong_names(tshark, name, tmp_path):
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
            results = list(outcomes_of(Tshark(), seed, Path(folder)))
        if wrongs := [(view, kind) for view, kind in results if kind != DEATH_REPORTED]:
            print(seed, wrongs, flush=True)
        counts.update(results)
    print(f"{last - first + 1} stories")
    for (view, kind), count in sorted(counts.items()):
        print(f"{count:5}  {view}: {kind}")
