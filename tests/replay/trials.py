# SPDX-License-Identifier: GPL-2.0-or-later
"""Random replays into real nodes, which are judged by the nodes' own state.

    python -m tests.replay.trials 1 200

A seed chooses a shipped or simulated capture, a part or one host's view of it, the rewriting, and the node's release.
Two fresh nodes get it, with and without ``fill_gaps``. They only answer, because their gossip interval is a day.
"""

import os
import random
import sys
import threading
import warnings
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import patch

from scapy_chitchat import (
    KeyValueOpRecord,
    read_messages,
    replay_captures,
)
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.records.sections import delta_of, digest_of, sections
from scapy_chitchat.replay import Rewriting
from scapy_chitchat.replay.channels import endpoints
from tests.support import PCAPS
from tests.support.peers import running_nodes
from tests.support.trust.simulation import Simulation, write_simulated_capture
from tests.support.trust.stories import Story

DAY = 86_400_000
MAX_MESSAGES = 2500
SHIFT = 1000
"""What ``new_generation`` adds here, in place of the time."""
NONE = 0, None


def some_messages(chance, folder):
    """Return a description, and the messages of a random view of a random capture."""
    if chance.random() < 0.3:
        story = chance.randrange(10**6)
        capture = write_simulated_capture(folder / f"story-{story}.pcap", Simulation(Story(story)).captured())
    else:
        capture = chance.choice(sorted(PCAPS.glob("*.pcap*")))
    messages, view = list(read_messages(capture)), "all"
    if chance.random() < 0.5:
        view = chance.choice(messages).source
        messages = [each for each in messages if view in (each.source, each.destination)]
    if len(messages) > MAX_MESSAGES:  # most of a long capture has only heartbeats
        messages = [each for each in messages if delta_of(each.message) or chance.random() < 0.02]
    start = chance.choice((0, chance.randrange(len(messages) // 10 + 1), chance.randrange(len(messages))))
    end = start + chance.choice((MAX_MESSAGES, chance.randint(20, 500)))
    loss = chance.choice((0, 0, 0.1, 0.6))
    kept = [messages[start], *(each for each in messages[start + 1 : end] if chance.random() >= loss)]
    return f"{capture.name}, view of {view}, [{start}:{end}], loss {loss}", kept


def some_rewriting(chance, messages, release):
    entries = [entry for each in messages for entry in digest_of(each.message)]
    renamed = chance.sample(entries, min(len(entries), chance.randrange(3)))
    return Rewriting(
        nodes={entry.node_id: f"renamed {entry.node_id}" for entry in renamed},
        addresses={entry.ip: "127.9.9.9" for entry in renamed[:1]},
        new_generation=chance.random() < 0.4,
        heartbeat_offset=chance.choice((0, 1000)),
        version=chance.choice((None, 0, 1)) if release in ("0.12", "0.13") else 0,
    )


def newest_keys(messages):
    """Return the newest version of each key that is set, unless a captured reset of its member came after it."""
    newest = {}
    for section in (section for each in messages for section in sections(delta_of(each.message))):
        node = section.node
        keys = newest.setdefault((node.node_id, node.generation_id), {})
        if node.from_version_excluded == 0 and node.last_gc_version:
            for key in [key for key, op in keys.items() if op.version <= max(node.last_gc_version, section.reached)]:
                del keys[key]
        for op in section.changes:
            if isinstance(op, KeyValueOpRecord) and op.version >= keys.get(op.key, op).version:
                keys[op.key] = op
    return {
        (*member, op.key): (op.version, op.value)
        for member, keys in newest.items()
        for op in keys.values()
        if op.status == "Set"
    }


def piped(capture):
    pipe = capture.with_suffix(".pipe")
    os.mkfifo(pipe)
    threading.Thread(target=pipe.write_bytes, args=[capture.read_bytes()], daemon=True).start()
    return pipe


def replayed(capture, release, rewriting, **options):
    """Return the result of a replay, and the node's keys by the captured node_id and generation_id."""
    with (
        running_nodes({"version": release, "node_id": "receiver", "interval": DAY}) as nodes,
        warnings.catch_warnings(),
    ):
        warnings.simplefilter("ignore")
        to = nodes.address["receiver"]
        result = replay_captures(
            capture, to, cluster_id="test", to_loopback=True, asap=True, rewriting=rewriting, **options
        )
        members = [each for each in nodes.ask("receiver", "state")["nodes"] if each["node_id"] != "receiver"]
    held = {}
    for member in members:
        name = member["node_id"].removeprefix("renamed ")
        generation = member["generation_id"] - SHIFT * rewriting.new_generation
        held.update(
            {(name, generation, each["key"]): (each["version"], each["value"]) for each in member["key_values"]}
        )
    return result, held


def trial(seed):
    """Return a description of the seed's replay, the number of keys that it had to deliver, and what is wrong."""
    chance = random.Random(seed)
    with (
        TemporaryDirectory() as folder,
        patch("scapy_chitchat.replay.rewrite.new_generation_id", lambda old: old + SHIFT),
    ):
        what, messages = some_messages(chance, Path(folder))
        release = chance.choice(("0.9", "0.10", "0.11", "0.12", "0.13", "0.13"))
        rewriting = some_rewriting(chance, messages, release)
        is_piped = rewriting.new_generation and chance.random() < 0.5
        capture = Path(folder, "part.pcapng")
        with CaptureWriter(capture) as writer:
            for each in messages:
                writer.datagram(endpoints(each.datagram, Rewriting()), each.data, each.nanoseconds)
        _, plain = replayed(capture, release, rewriting, verify=False)
        result, filled = replayed(piped(capture) if is_piped else capture, release, rewriting, fill_gaps=True)
    wanted = newest_keys(messages)
    wrong = [f"less than plain: {key}" for key, (version, _) in plain.items() if filled.get(key, NONE)[0] < version]
    for key, (version, value) in wanted.items():
        held_version, held_value = filled.get(key, NONE)
        if held_value != value or (held_version != version and not is_piped):
            wrong.append(f"lost: {key} has version {held_version}, not {version}")
    return f"{what}, into {release}{', piped' * is_piped}", len(wanted), wrong + result.failures


def main(first, last):
    keys = failed = 0
    for seed in range(first, last + 1):
        what, wanted, wrong = trial(seed)
        keys += wanted
        failed += bool(wrong)
        if wrong:
            print(f"seed {seed}: {what}: {len(wrong)} wrong", *wrong[:3], sep="\n    ", flush=True)
    print(f"{failed} of {last - first + 1} replays are wrong; they had {keys:,} keys")
    return bool(failed)


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
