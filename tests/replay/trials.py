# SPDX-License-Identifier: GPL-2.0-or-later
"""Replays random captures into real nodes, and checks the keys that the nodes end up with.

    python -m tests.replay.trials 1 200

Each seed picks a capture (one of ours or a simulated one), a part of it, a rewriting, and a chitchat release. Two fresh
nodes get that replay, one with ``fill_gaps`` and one without. The nodes only answer, and never start gossiping.
"""

import os
import random
import sys
import threading
import warnings
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple
from unittest.mock import patch

from scapy_chitchat import read_messages, replay_captures
from scapy_chitchat.records.classes import KeyValueOp
from scapy_chitchat.records.sections import delta_of, digest_of, sections
from scapy_chitchat.replay import Rewriting
from tests.support import PCAPS
from tests.support.peers import NO_GOSSIP, running_nodes
from tests.support.releases import NEWEST, RELEASES, RELEASES_WITH_V1
from tests.support.replaying import write_captured
from tests.support.trust.simulation import Simulation, write_simulated_capture
from tests.support.trust.stories import Story

MAX_MESSAGES = 2500
GENERATION_SHIFT = 1000
"""In a trial, ``new_generation`` adds this instead of using the time, so that we can tell which member is which."""


class Stored(NamedTuple):
    """What a node has stored for a key."""

    version: int
    value: str | None


MISSING = Stored(version=0, value=None)


class Trial(NamedTuple):
    description: str
    expected_keys: int
    problems: list[str]


def random_messages(rng, folder):
    """Return a description, and a random part of a random capture, which may have lost some of its messages."""
    if rng.random() < 0.3:
        story = rng.randrange(10**6)
        capture = write_simulated_capture(folder / f"story-{story}.pcap", Simulation(Story(story)).captured())
    else:
        capture = rng.choice(sorted(PCAPS.glob("*.pcap*")))
    messages = list(read_messages(capture))
    host = "all"
    if rng.random() < 0.5:
        host = rng.choice(messages).source
        messages = [captured for captured in messages if host in (captured.source, captured.destination)]
    if len(messages) > MAX_MESSAGES:  # most of a long capture only has heartbeats
        messages = [captured for captured in messages if delta_of(captured.message) or rng.random() < 0.02]
    start = rng.choice((0, rng.randrange(len(messages) // 10 + 1), rng.randrange(len(messages))))
    end = start + rng.choice((MAX_MESSAGES, rng.randint(20, 500)))
    loss = rng.choice((0, 0, 0.1, 0.6))
    kept = [messages[start], *(captured for captured in messages[start + 1 : end] if rng.random() >= loss)]
    return f"{capture.name}, view of {host}, [{start}:{end}], loss {loss}", kept


def random_rewriting(rng, messages, release):
    entries = [entry for captured in messages for entry in digest_of(captured.message)]
    renamed = rng.sample(entries, min(len(entries), rng.randrange(3)))
    return Rewriting(
        nodes={entry.node_id: f"renamed {entry.node_id}" for entry in renamed},
        addresses={entry.ip: "127.9.9.9" for entry in renamed[:1]},
        new_generation=rng.random() < 0.4,
        heartbeat_offset=rng.choice((0, 1000)),
        version=rng.choice((None, 0, 1)) if release in RELEASES_WITH_V1 else 0,
    )


def newest_keys(messages):
    """Return the newest version of each key that is set, unless a later reset of its member left it out."""
    members = {}
    for captured in messages:
        for section in sections(delta_of(captured.message)):
            node = section.node
            ops = members.setdefault((node.node_id, node.generation_id), {})
            if node.from_version_excluded == 0 and node.last_gc_version:
                replaced_up_to = max(node.last_gc_version, section.reached)
                for key in [key for key, op in ops.items() if op.version <= replaced_up_to]:
                    del ops[key]
            for op in section.changes:
                if isinstance(op, KeyValueOp) and op.version >= ops.get(op.key, op).version:
                    ops[op.key] = op
    return {
        (*member, op.key): Stored(op.version, op.value)
        for member, ops in members.items()
        for op in ops.values()
        if op.status == "Set"
    }


def piped(capture):
    """Return a named pipe from which the capture can be read once."""
    pipe = capture.with_suffix(".pipe")
    os.mkfifo(pipe)
    threading.Thread(target=pipe.write_bytes, args=[capture.read_bytes()], daemon=True).start()
    return pipe


def replay_to_fresh_node(capture, release, rewriting, **options):
    """Return the replay's result, and the node's keys as ``{(node_id, generation_id, key): Stored}``.

    The IDs are those in the capture. To rename a member, use its old name with the prefix "renamed ".
    """
    settings = {"version": release, "node_id": "receiver", "interval": NO_GOSSIP}
    with running_nodes(settings) as nodes, warnings.catch_warnings():
        warnings.simplefilter("ignore")  # some values have remote addresses, which these nodes don't use
        nodes.wait_for_first_round("receiver")
        address = nodes.address["receiver"]
        result = replay_captures(
            capture, address, cluster_id="test", to_loopback=True, asap=True, rewriting=rewriting, **options
        )
        members = nodes.ask("receiver", "state")["nodes"]
    shift = GENERATION_SHIFT if rewriting.new_generation else 0
    keys = {}
    for member in members:
        captured_id = member["node_id"].removeprefix("renamed "), member["generation_id"] - shift
        for key_value in member["key_values"]:
            keys[(*captured_id, key_value["key"])] = Stored(key_value["version"], key_value["value"])
    return result, keys


def find_problems(expected, *, plain, filled, is_piped):
    """Yield a line for each key that is wrong after a replay with ``fill_gaps``, or older than after one without."""
    for key, stored in plain.items():
        if filled.get(key, MISSING).version < stored.version:
            yield f"older than without fill_gaps: {key}"
    for key, wanted in expected.items():
        stored = filled.get(key, MISSING)
        has_right_version = stored.version == wanted.version or is_piped  # late keys from a pipe are renumbered
        if stored.value != wanted.value or not has_right_version:
            yield f"lost: {key} has version {stored.version}, not {wanted.version}"


def run_trial(seed):
    rng = random.Random(seed)
    with (
        TemporaryDirectory() as folder,
        patch("scapy_chitchat.replay.rewrite.rewriter.new_generation_id", lambda old: old + GENERATION_SHIFT),
    ):
        description, messages = random_messages(rng, Path(folder))
        release = rng.choice((*RELEASES, NEWEST))
        rewriting = random_rewriting(rng, messages, release)
        is_piped = rewriting.new_generation and rng.random() < 0.5  # a pipe loses late keys unless all IDs change
        capture = write_captured(Path(folder, "part.pcapng"), messages)
        _, plain = replay_to_fresh_node(capture, release, rewriting, verify=False)
        source = piped(capture) if is_piped else capture
        result, filled = replay_to_fresh_node(source, release, rewriting, fill_gaps=True)
    expected = newest_keys(messages)
    return Trial(
        description=f"{description}, into {release}{', piped' if is_piped else ''}",
        expected_keys=len(expected),
        problems=[*find_problems(expected, plain=plain, filled=filled, is_piped=is_piped), *result.failures],
    )


def main(first_seed, last_seed):
    seeds = range(first_seed, last_seed + 1)
    keys = failed = 0
    for seed in seeds:
        description, expected_keys, problems = run_trial(seed)
        keys += expected_keys
        if problems:
            failed += 1
            print(f"seed {seed}: {description}: {len(problems)} wrong", *problems[:3], sep="\n    ", flush=True)
    print(f"{failed} of {len(seeds)} replays are wrong; they had {keys:,} keys")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
