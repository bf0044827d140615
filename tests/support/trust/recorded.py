# SPDX-License-Identifier: GPL-2.0-or-later
"""Gives a capture to the commands, as a user does, and compares what they say with the truth of the recording."""

from __future__ import annotations

import io
import json
import socket
from collections import Counter
from contextlib import redirect_stderr, redirect_stdout
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from scapy_chitchat.capture import CaptureFile
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.cli.application import run
from tests.support import ROOT
from tests.support.captures import FIVE_NODES_PCAP
from tests.support.trust.capture_methods import Recording
from tests.support.trust.claims import (
    ROUNDS,
    absences,
    claims_of_events,
    claims_of_problems,
    explains,
    faults_of,
    names_fault,
    wrongly_dead,
)
from tests.support.trust.frames import epoch_seconds
from tests.support.truth import read_truth, truth_file_of

WRONG_USAGE = 2
CAPTURES = ROOT / "tests" / "trust" / "captures"
DEAD_IN_STATE = "dead in state"
"""What false claims of ``state`` are counted as."""


class Verdict(NamedTuple):
    """What is right and wrong in what the commands say of a capture."""

    false: Counter
    """How many claims of each kind are false."""
    named: dict
    """The kinds of the faults that are named, each with how many seconds after its beginning an event names it; None if
    only a problem does."""
    missed: list
    repeated: list
    """The kinds of the faults that more than one problem names."""
    examples: dict
    """The false claims of each kind, as they were printed."""


def load(path, neighbour=()):
    """A recording. ``neighbour``: the frames of another cluster with the same addresses."""
    truth = read_truth(truth_file_of(path))
    hosts = {run.node_id: host(run.gossip_advertise_addr) for run in truth.runs}
    faulty = [hosts[name] for fault in faults_of(truth) for name in sorted(fault.nodes)]
    listed = sorted(set(hosts.values()))
    return Recording(truth, frames_of(path), listed, (faulty or listed)[-1], neighbour)


@cache
def load_recording(name):
    """A recording of those beside this file."""
    return load(CAPTURES / f"{name}.pcap.gz", frames_of(FIVE_NODES_PCAP))


def host(address):
    """The IP address of an endpoint, as in a packet."""
    return socket.inet_aton(address.rpartition(":")[0])


def frames_of(path):
    """The frames of a recording."""
    with CaptureFile(path) as frames:
        return list(frames)


def judge_recording(way, recording):
    """Run the commands on a cluster captured in this way, and compare what they say with the truth."""
    capture, truth = way(recording), recording.truth
    with TemporaryDirectory() as folder:
        paths = [
            write_frames(frames, Path(folder) / f"host-{place}.pcapng") for place, frames in enumerate(capture.files)
        ]
        claims = list(claims_of_events(answer("timeline", capture.options, paths), truth))
        dead = list(wrongly_dead(answer("state", capture.options, paths), truth))
        problems = list(claims_of_problems(answer("diagnose", capture.options, paths)))
    times = [epoch_seconds(frame) for frames in capture.files for frame in frames]
    margin = ROUNDS * truth.settings["interval"]
    first, last = min(times) + margin, max(times) - margin
    has_times = any(times)
    judged = [each for each in claims + problems if not has_times or (each.until > first and each.since < last)]
    verdict = compare_claims(judged, problems, truth, capture.real_times, margin)
    if dead:
        verdict.false[DEAD_IN_STATE] = len(dead)
        verdict.examples[DEAD_IN_STATE] = dead
    return verdict


def compare_claims(claims, naming, truth, real_times, margin):
    """Find the false ones among the claims, and the faults that those of ``naming`` name."""
    false, examples, faults = Counter(), {}, faults_of(truth)
    causes = [*faults, *absences(truth)]
    for claim in claims:
        if claim.is_accusation and not any(explains(cause, claim, real_times, margin) for cause in causes):
            false[claim.kind] += 1
            examples.setdefault(claim.kind, []).append(claim.printed)
    named, missed, repeated = {}, [], []
    for fault in faults:
        found = [claim for claim in naming if names_fault(claim, fault) and explains(fault, claim, real_times, margin)]
        if not found:
            missed.append(fault.kind)
            continue
        events = [each for each in claims if "event" in each.printed and names_fault(each, fault)]
        reported = [real_times(each.since) for each in events if explains(fault, each, real_times, margin)]
        named[fault.kind] = round(min(map(min, reported)) - fault.since, 1) if reported and all(reported) else None
        if len(found) > 1:
            repeated.append(fault.kind)
    return Verdict(false, named, missed, repeated, examples)


def write_frames(frames, path):
    """Write frames as a capture."""
    with CaptureWriter(path) as file:
        for frame in frames:
            file.frame(frame)
    return path


def answer(command, options, paths):
    """What a command prints: one object for each line. Raises ValueError if it does not know its options."""
    printed, complaints = io.TextIOWrapper(io.BytesIO()), io.StringIO()
    with redirect_stdout(printed), redirect_stderr(complaints):
        code = run([command, "--json", *options, *map(str, paths)])
    printed.flush()
    if code == WRONG_USAGE:
        raise ValueError(complaints.getvalue())
    return list(map(json.loads, printed.buffer.getvalue().splitlines()))
