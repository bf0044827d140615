# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs the commands on a recording as a user would, and compares their output with what really happened."""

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
"""The kind under which false claims from ``state`` are counted."""


class Verdict(NamedTuple):
    """What the commands got right and wrong about a capture."""

    false: Counter
    """The number of false claims of each kind."""
    named: dict
    """For each kind of fault that was identified, how many seconds the first event took. None if only a problem
    identified it."""
    missed: list
    repeated: list
    """The kinds of faults that were reported by more than one problem."""
    examples: dict
    """The false claims of each kind, as they were printed."""


def load(path, neighbour=()):
    """Read a capture and its truth file. ``neighbour`` has the frames of another cluster with the same addresses."""
    truth = read_truth(truth_file_of(path))
    hosts = {run.node_id: host(run.gossip_advertise_addr) for run in truth.runs}
    faulty = [hosts[name] for fault in faults_of(truth) for name in sorted(fault.nodes)]
    listed = sorted(set(hosts.values()))
    return Recording(truth, frames_of(path), listed, (faulty or listed)[-1], neighbour)


@cache
def load_recording(name):
    """Return one of the recordings in tests/trust/captures."""
    return load(CAPTURES / f"{name}.pcap.gz", frames_of(FIVE_NODES_PCAP))


def host(address):
    """Return the IP address in "IP:port" as bytes."""
    return socket.inet_aton(address.rpartition(":")[0])


def frames_of(path):
    """Return all the frames in a capture."""
    with CaptureFile(path) as frames:
        return list(frames)


def judge_recording(method, recording):
    """Capture a recording with one of the CAPTURE_METHODS, run the commands on it, and return the ``Verdict``."""
    capture, truth = method(recording), recording.truth
    with TemporaryDirectory() as folder:
        paths = [
            write_frames(frames, Path(folder) / f"host-{index}.pcapng") for index, frames in enumerate(capture.files)
        ]
        claims = list(claims_of_events(answer("timeline", capture.options, paths), truth))
        dead = list(wrongly_dead(answer("state", capture.options, paths), truth))
        problems = list(claims_of_problems(answer("diagnose", capture.options, paths)))
    times = [epoch_seconds(frame) for frames in capture.files for frame in frames]
    margin = ROUNDS * truth.settings["interval"]
    first, last = min(times) + margin, max(times) - margin
    has_times = any(times)
    judged = [claim for claim in claims + problems if not has_times or (claim.until > first and claim.since < last)]
    verdict = compare_claims(judged, problems, truth, capture.real_times, margin)
    if dead:
        verdict.false[DEAD_IN_STATE] = len(dead)
        verdict.examples[DEAD_IN_STATE] = dead
    return verdict


def compare_claims(claims, naming, truth, real_times, margin):
    """Find the false ``claims``, and the faults that the claims in ``naming`` identify."""
    false, examples, faults = Counter(), {}, faults_of(truth)
    causes = [*faults, *absences(truth)]
    for claim in claims:
        if claim.is_accusation and not any(explains(cause, claim, real_times, margin) for cause in causes):
            false[claim.kind] += 1
            examples.setdefault(claim.kind, []).append(claim.printed)
    named, missed, repeated = {}, [], []
    for fault in faults:
        identifying = [
            claim for claim in naming if names_fault(claim, fault) and explains(fault, claim, real_times, margin)
        ]
        if not identifying:
            missed.append(fault.kind)
            continue
        events = [event for event in claims if "event" in event.printed and names_fault(event, fault)]
        reported = [real_times(event.since) for event in events if explains(fault, event, real_times, margin)]
        named[fault.kind] = round(min(map(min, reported)) - fault.since, 1) if reported and all(reported) else None
        if len(identifying) > 1:
            repeated.append(fault.kind)
    return Verdict(false, named, missed, repeated, examples)


def write_frames(frames, path):
    """Write the frames to a file, and return its path."""
    with CaptureWriter(path) as file:
        for frame in frames:
            file.frame(frame)
    return path


def answer(command, options, paths):
    """Run a command with ``--json``, and return the objects that it prints. Raises ValueError if it rejects the
    options."""
    stdout, stderr = io.TextIOWrapper(io.BytesIO()), io.StringIO()
    with redirect_stdout(stdout), redirect_stderr(stderr):
        exit_code = run([command, "--json", *options, *map(str, paths)])
    stdout.flush()
    if exit_code == WRONG_USAGE:
        raise ValueError(stderr.getvalue())
    return list(map(json.loads, stdout.buffer.getvalue().splitlines()))
