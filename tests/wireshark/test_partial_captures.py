# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the dissector on captures that are filtered, lossy, truncated or merged from several hosts.

However a cluster was captured, the dissector must never show a wrong node name or warn about a healthy node, and it
must still warn about a dead one. Most of the captures come from real nodes in a simulated network, which play out a
random story of faults (tests/support/trust). To try other seeds, run
``python -m tests.wireshark.test_partial_captures FIRST LAST``.
"""

import gzip
import random
import sys
from collections import Counter
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

import pytest
from scapy.utils import RawPcapReader

from scapy_chitchat.wireshark.filters import FILTERS
from tests.support import PCAPS
from tests.support.capture_files import pcap_header, pcap_record
from tests.support.dissecting import field_values, info_column, matching_frames
from tests.support.programs import needs_peer
from tests.support.trust.simulation import Simulation, write_simulated_capture
from tests.support.trust.stories import EPOCH, WARM_UP, AddressTakeoverStory, Story
from tests.support.tsharks import Tshark, all_compiled, all_tsharks, both_dissectors

CAPTURE_SECONDS = 50
DEAD_AFTER_SECONDS = 30
"""A node that has been gone for this long must have been reported."""
NO_SNAP_LENGTH = 65535

RESPONSE_WARNINGS = {"no-response", "late-response", "destination-silent"}

BUTTON_FILTERS = [button.condition for button in FILTERS if not button.like_selected and button.label != "Gossip"]
MISLEADING_FILTERS = [button.condition for button in FILTERS if button.label in ("Findings", "Unanswered", "Restarts")]
"""An export of what these filters match can look exactly like a complete capture of a node that gets no responses."""


class Frame(NamedTuple):
    """A frame, and what the dissector says about it after two passes."""

    number: int
    time: float
    ips: tuple[str, str]
    identity: tuple[str, ...]
    """Enough of the frame's fields to recognise it in another capture."""
    is_syn: bool
    names: tuple[str, str]
    warnings: frozenset[str]
    copy_of: int | None


def dissect(tshark, capture, *options):
    fields = ["frame.number", "frame.time_epoch", "ip.src", "ip.dst", "udp.checksum", "udp.length"]
    fields += [f"chitchat.{name}" for name in ("type", "src_node", "dst_node", "finding", "copy_of")]
    frames = []
    for row in field_values(tshark, capture, *fields, options=("-n", "-2", *options)):
        number, time, source, destination, checksum, length, kind, source_node, destination_node, codes, copy_of = row
        frame = Frame(
            number=int(number),
            time=float(time) - EPOCH,
            ips=(source, destination),
            identity=(time, source, destination, checksum, length, kind),
            is_syn=kind == "0",
            names=(source_node, destination_node),
            warnings=frozenset(codes.split(",")) & RESPONSE_WARNINGS,
            copy_of=int(copy_of) if copy_of else None,
        )
        frames.append(frame)
    return frames


# --- parts of a complete capture ---


def subsets(complete, rng):
    """Return the frames that remain after each of several ways of trimming a capture."""
    host = rng.choice(complete).ips[0]
    start = rng.randrange(len(complete))
    loss = rng.choice([0.02, 0.1, 0.5])
    direction = rng.choice([0, 1])
    return {
        "one direction": [frame for frame in complete if frame.ips[direction] == host],
        "one host": [frame for frame in complete if host in frame.ips],
        "time range": complete[start : start + len(complete) // 3],
        "random loss": [frame for frame in complete if rng.random() > loss],
        "only Syns": [frame for frame in complete if frame.is_syn],
    }


def dissect_export(tshark, capture, frame_numbers):
    """Save some frames of a pcap file to a new one, and dissect that."""
    with RawPcapReader(str(capture)) as reader:
        header, packets = pcap_header(reader.linktype), list(reader)
    selected = (packets[number - 1] for number in frame_numbers)
    export = capture.with_name("export.pcap")
    export.write_bytes(header + b"".join(pcap_record(data, seconds=at.sec, fraction=at.usec) for data, at in selected))
    return dissect(tshark, export)


def dissect_parts(tshark, capture, rng):
    """Yield the name and the frames of each subset, of a read filter, and of an export after pressing a button."""
    complete = dissect(tshark, capture)
    for name, frames in subsets(complete, rng).items():
        yield name, dissect_export(tshark, capture, [frame.number for frame in frames])

    read_filter = f"ip.{rng.choice(['addr', 'src', 'dst'])} == {rng.choice(complete).ips[0]}"
    yield "read filter", dissect(tshark, capture, "-R", read_filter)

    button = rng.choice(BUTTON_FILTERS[:3] * 3 + BUTTON_FILTERS)  # people mostly use the first three
    yield button, dissect_export(tshark, capture, matching_frames(tshark, capture, button, "-2"))


def new_warnings(part, complete):
    """Return the frames that have a warning in the part, but not in the complete capture."""
    warned = {frame.identity for frame in complete if frame.warnings}
    return [frame for frame in part if frame.warnings and frame.identity not in warned]


def changed_names(part, complete):
    """Return the frames that name other nodes in the part than in the complete capture. Losing a name is fine."""
    true_names = {frame.identity: frame.names for frame in complete}
    return [
        frame
        for frame in part
        if any(name not in ("", true) for name, true in zip(frame.names, true_names[frame.identity], strict=True))
    ]


def unpacked(name, folder):
    path = folder / "complete.pcap"
    path.write_bytes(gzip.decompress((PCAPS / f"{name}.pcap.gz").read_bytes()))
    return path


@both_dissectors
def test_random_loss_in_a_healthy_capture_adds_no_warnings_or_wrong_names(tshark, tmp_path):
    capture, rng = unpacked("quickwit-healthy", tmp_path), random.Random(1)
    complete = dissect(tshark, capture, "-c", "300")
    part = dissect_export(tshark, capture, [frame.number for frame in complete if rng.random() > 0.1])
    assert new_warnings(part, complete) == []
    assert changed_names(part, complete) == []


@pytest.mark.long
@both_dissectors
def test_parts_of_a_recorded_capture_have_no_new_warnings_or_wrong_names(tshark, tmp_path):
    capture = unpacked("quickwit-metastore-killed", tmp_path)
    complete = dissect(tshark, capture)
    for part_name, part in dissect_parts(tshark, capture, random.Random(1)):
        assert new_warnings(part, complete) == [], part_name
        assert changed_names(part, complete) == [], part_name


# --- simulated clusters ---


def story_for(seed):
    """In every fourth story, a new node takes over the address of another."""
    return Story(seed) if seed % 4 else AddressTakeoverStory(seed)


def ways_to_capture(simulation, start, rng):
    """Yield the name of each way to capture a simulation, its (time, datagram) pairs, and its snap length."""

    def captured(machine=None, clock_offset=0):
        return [(time + clock_offset, datagram) for time, datagram in simulation.captured(machine) if time >= start]

    def with_drops(sightings):
        return [sighting for sighting in sightings if rng.random() > 0.01]

    snap_length = rng.choice([68, 96, 128, 200, 256, 400])
    first_machine, *other_machines = rng.sample(simulation.story.machines, rng.randint(2, 3))
    merged = captured(first_machine)
    for machine in other_machines:
        merged += captured(machine, clock_offset=rng.choice([10 ** rng.uniform(-3.5, 0), rng.random(), 0.01, 1]))
    merged.sort(key=lambda sighting: sighting[0])

    yield "complete", captured(), NO_SNAP_LENGTH
    yield "drops", with_drops(captured()), NO_SNAP_LENGTH
    yield "one host with drops", with_drops(captured(first_machine)), NO_SNAP_LENGTH
    yield "merge", merged, NO_SNAP_LENGTH
    yield "snap length", captured(), snap_length
    yield "merge with drops and a snap length", with_drops(merged), snap_length


DEATH_REPORTED = "dead node with a warning"
"""The only outcome that isn't a mistake."""
WRONG_NAME = "wrong name"


class Judge:
    """Compares the dissector's claims with a story. Its methods take frames, each with the time it was really sent."""

    def __init__(self, story, capture_start):
        self._story, self._capture_start = story, capture_start
        self._pods = [pod for machine in story.machines for pod in machine.pods]

    def false_claims(self, sent):
        if not all(self._has_true_names(frame, time) for frame, time in sent):
            yield WRONG_NAME
        if any(frame.warnings and self._is_healthy(frame, time) for frame, time in sent):
            yield "warning about a healthy node"

    def death_reports(self, sent):
        for ip, death in self._deaths():
            window = death, death + DEAD_AFTER_SECONDS
            requests = [(frame, time) for frame, time in sent if frame.ips[1] == ip and window[0] < time < window[1]]
            rounds = {int(time) for _, time in requests}
            if len(rounds) >= 3:  # with fewer, the dissector can't tell a dead node from lost packets
                is_reported = any(frame.warnings for frame, _ in requests)
                yield DEATH_REPORTED if is_reported else "dead node without a warning"

    def _pods_running(self, ip, since, until):
        return [pod for pod in self._pods if pod.host == ip and pod.since <= since and until < pod.until]

    def _has_true_names(self, frame, time):
        """While no pod runs at an address, it may be named after any pod that has it at some other time."""
        for ip, name in zip(frame.ips, frame.names, strict=True):
            pods = self._pods_running(ip, time, time) or [pod for pod in self._pods if pod.host == ip]
            if name and name not in {pod.name for pod in pods}:
                return False
        return True

    def _is_healthy(self, frame, time):
        """Return whether the network never fails, and both nodes keep running for long enough to respond."""
        is_disturbed = any(fault.directions or fault.kind == "pause" for fault in self._story.faults)
        return not is_disturbed and all(self._pods_running(ip, time, time + 1) for ip in frame.ips)

    def _deaths(self):
        """Yield each address that has no node for DEAD_AFTER_SECONDS of the capture, and the time when that starts."""
        for pod in self._pods:
            death = max(pod.until, self._capture_start)
            deadline = death + DEAD_AFTER_SECONDS
            is_reused = any(other.host == pod.host and pod.since < other.since < deadline for other in self._pods)
            if deadline <= self._story.end and not is_reused:
                yield pod.host, death


def outcomes_of(tshark, seed, folder):
    """Capture a story in every way, starting just before one of its incidents. Yield (way, outcome) pairs."""
    story, rng = story_for(seed), random.Random(seed)
    start = WARM_UP
    if incidents := [*story.faults, *story.routine]:
        incident_start, _end = rng.choice(rng.choice(incidents).spans)
        start = max(WARM_UP, incident_start - 10)
    story.end = min(story.end, int(start) + CAPTURE_SECONDS)
    judge = Judge(story, start)

    for way, sightings, snap_length in ways_to_capture(Simulation(story), start, rng):
        frames = dissect(tshark, write_simulated_capture(folder / f"{way}.pcap", sightings, snap_length=snap_length))
        datagrams = {frame.number: datagram for frame, (_, datagram) in zip(frames, sightings, strict=True)}
        sent = [(frame, datagrams[frame.number].sent) for frame in frames]
        for outcome in (*judge.false_claims(sent), *judge.death_reports(sent)):
            yield way, outcome
        copies = [frame for frame in frames if frame.copy_of]
        if any(datagrams[frame.number].payload != datagrams[frame.copy_of].payload for frame in copies):
            yield way, "false copy"

    complete = dissect(tshark, folder / "complete.pcap")
    for way, part in dissect_parts(tshark, folder / "complete.pcap", rng):
        for outcome in judge.false_claims([(frame, frame.time) for frame in part]):
            yield way, outcome
        if new_warnings(part, complete):
            yield way, "warning that the complete capture doesn't have"


def with_seed(parameter, seed):
    return pytest.param(*parameter.values, seed, marks=parameter.marks, id=f"{parameter.id}-{seed}")


LUA, C = all_tsharks()[-1], all_compiled()[-1]
STORY_WITH_A_DEATH = 2


@pytest.mark.long
@needs_peer
@pytest.mark.skipif(sys.platform != "linux", reason="a seed only determines the nodes' choice of peers on Linux")
@pytest.mark.parametrize(("tshark", "seed"), [with_seed(LUA, 2), with_seed(LUA, 4), with_seed(C, 2), with_seed(C, 8)])
def test_simulated_captures_have_no_wrong_names_false_warnings_or_missed_deaths(tshark, seed, tmp_path):
    outcomes = list(outcomes_of(tshark, seed, tmp_path))

    mistakes = [(way, outcome) for way, outcome in outcomes if outcome != DEATH_REPORTED]
    assert [(way, outcome) for way, outcome in mistakes if way not in MISLEADING_FILTERS or outcome == WRONG_NAME] == []
    if seed == STORY_WITH_A_DEATH:
        assert ("drops", DEATH_REPORTED) in outcomes


@pytest.mark.long
@needs_peer
@pytest.mark.parametrize(("tshark", "seed"), [with_seed(all_compiled()[0], 7), with_seed(C, 12)])
def test_c_prints_the_same_as_lua(tshark, seed, tmp_path):
    story = story_for(seed)
    story.end = WARM_UP + CAPTURE_SECONDS
    fields = (info_column(tshark), "chitchat.response_in", "chitchat.exchange_id", "chitchat.finding.detail")
    for way, sightings, snap_length in ways_to_capture(Simulation(story), WARM_UP, random.Random(seed)):
        capture = write_simulated_capture(tmp_path / f"{way}.pcap", sightings, snap_length=snap_length)
        for passes in ((), ("-2",)):
            from_c = field_values(tshark, capture, *fields, options=passes)
            from_lua = field_values(replace(tshark, in_c=False), capture, *fields, options=passes)
            assert from_c == from_lua, f"{way}, with options {passes}"


def main(first_seed, last_seed):
    counts = Counter()
    for seed in range(first_seed, last_seed + 1):
        with TemporaryDirectory() as folder:
            outcomes = list(outcomes_of(Tshark(), seed, Path(folder)))
        if mistakes := [(way, outcome) for way, outcome in outcomes if outcome != DEATH_REPORTED]:
            print(seed, mistakes, flush=True)
        counts.update(outcomes)
    print(f"{last_seed - first_seed + 1} stories")
    for (way, outcome), count in sorted(counts.items()):
        print(f"{count:5}  {way}: {outcome}")


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
