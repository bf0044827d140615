# SPDX-License-Identifier: GPL-2.0-or-later
"""How soon what happens in a real cluster is on the screen of ``watch``: 16 real nodes, the story, a terminal of tmux.

    sudo python -m benchmarks.watch_live [--seconds 55] [--keep FOLDER]

The nodes are those of ``tools.record large-story``, in a namespace of their own, with their truth; ``watch`` looks on
inside of the namespace, and its screen is read several times a second. Two things are held against the screen, from the
moment when it shows members: what the nodes say that happened, and each event that the engine finds in the capture that
tcpdump made meanwhile. Exit code 1: something that a message shows was not to be seen within 2 s.

What no message shows is counted by its reason. Whether a message tells a version, the crate's own decoder says. A
verdict is no message, and all are to be seen; nodes are asked for theirs four times a second, and each is taken to be
as old as it can be.
"""

from __future__ import annotations

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections import Counter, defaultdict
from collections.abc import Iterator
from datetime import datetime
from pathlib import Path
from typing import Any, NamedTuple

import msgspec

from scapy_chitchat import read_messages
from scapy_chitchat.cluster import Cluster, Event
from scapy_chitchat.watch.log import REPEATING
from tests.support import ROOT
from tests.support.peers import Oracle, eventually
from tools.recording.scenarios import SCENARIOS, UNSENDABLE

WIDTH, HEIGHT = 600, 150
"""Of the terminal: a row names all nodes that it is about, and what happens in 2 s has room."""
SESSION = f"chitchat-watch-{os.getpid()}"
LOOKS = 0.25
"""Seconds between two looks at the verdicts of all nodes."""
LIMIT = 2.0
"""Seconds within which all is to be on the screen."""
EARLIER = dict.fromkeys(("dead", "alive", "silent", "propagated"), 0.25)
"""Seconds by which the time in a row may be less than that of the event: ``watch`` judges up to a round earlier, and a
version is everywhere when the one that lacks it is judged dead."""
ROUNDED = 0.002
"""The same of all others: the row has milliseconds, and tcpdump has a clock of its own."""
BEFORE = 2.0
"""Seconds after ``watch`` came up until nothing is told any more of messages that were sent before."""

ROW = re.compile(r"(\d{4}-\S+ [\d:.]+)Z +(?:#\d+)? +(.*?) {2,}([a-z-]+) *$")
"""Time, words and kind of an event."""
ONE_RUN = re.compile(r"(\S+) is considered (?:dead|alive) by (?:\d+ nodes: )?(.*)$")
ONE_OBSERVER = re.compile(r"(\S+) considers (?:\d+ nodes (?:dead|alive): (.*)|(\S+) (?:dead|alive)\b.*)$")


def tmux(*words: str) -> str:
    """What a command of tmux says."""
    return subprocess.run(["tmux", "-L", SESSION, *words], capture_output=True, text=True, check=True).stdout


def namespace_of(recorder: subprocess.Popen[bytes]) -> str:
    """The namespace of the nodes, once it is there."""
    name = f"chitchat-{recorder.pid}-recorded"
    if not eventually(lambda: name in subprocess.run(["ip", "netns"], capture_output=True, text=True).stdout):
        sys.exit("the nodes do not come up")
    return name


class Shown(NamedTuple):
    """A row of an event, as it once was on the screen."""

    at: float
    """The time that stands in it."""
    text: str
    seen: float
    """When it was first there."""

    def verdicts(self) -> Iterator[tuple[str, ...]]:
        """Whom it calls dead or alive, and for whom."""
        if found := ONE_RUN.match(self.text):
            yield from ((found[1], observer) for observer in found[2].split(", "))
        elif found := ONE_OBSERVER.match(self.text):
            yield from ((subject, found[1]) for subject in (found[2] or found[3]).split(", "))


class Screen:
    """All rows of events that were on the screen."""

    def __init__(self) -> None:
        self.rows: dict[str, list[Shown]] = defaultdict(list)
        """By kind, in the order in which they were seen."""
        self.up = 0.0
        """When there were members."""
        self.last = ""
        self._known: set[str] = set()

    def read(self) -> None:
        """Look."""
        self.last = tmux("capture-pane", "-p")
        now = time.time()
        if not self.up and " members, " in self.last:
            self.up = now
        for line in self.last.splitlines():
            if line not in self._known and (found := ROW.match(line)):
                at = datetime.fromisoformat(f"{found[1]}+00:00").timestamp()
                self.rows[found[3]].append(Shown(at, found[2], now))
            self._known.add(line)


class Happened(NamedTuple):
    """Something that is to be seen."""

    kind: str
    at: float
    """Not before then."""
    what: tuple[str, ...]
    """Of a verdict subject and observer; else words that stand in the row."""
    since: float | None = None
    """Where it may have been earlier all the same: not before then."""

    def seen(self, screen: Screen) -> float | None:
        """When it was first on the screen; None: never."""
        since = (self.at if self.since is None else self.since) - EARLIER.get(self.kind, ROUNDED)
        for row in screen.rows[self.kind]:
            if self.kind not in REPEATING and row.at < since:
                continue  # what goes on is counted where it stands
            there = self.what in set(row.verdicts()) if self.kind in ("dead", "alive") else _has(row.text, self.what)
            if there:
                return max(row.seen, self.at)
        return None


def _has(text: str, words: tuple[str, ...]) -> bool:
    return all(re.search(rf"(?<![\w-]){re.escape(word)}(?![\w-])", text) for word in words)


def told_in(capture: Path) -> set[tuple[str, str, str, int]]:
    """Each version that a message tells, by the crate's own decoder: node_id, generation_id, key, version."""
    section = re.compile(
        r"chitchat_id: ([^ :]+):(\d+):[^ ]+, from_version|"
        r'Mutation { key: "((?:[^"\\]|\\.)*)", value: "(?:[^"\\]|\\.)*", version: (\d+)'
    )
    told = set()
    messages = {each.data for each in read_messages(capture)}
    with Oracle("0.13") as oracle:
        for answer in oracle.ask(list(messages)):
            node, generation = "", ""
            for found in section.finditer(answer.get("debug", "")):
                if found[1]:
                    node, generation = found[1], found[2]
                else:
                    told.add((node, generation, found[3], int(found[4])))
    return told


def changes(truth: list[dict[str, Any]], told: set[tuple[str, str, str, int]]) -> Iterator[Happened | str]:
    """What nodes changed of their keys; of what no message shows, why."""
    runs: dict[int, dict[str, Any]] = {}
    versions: dict[int, int] = {}
    blocked: dict[int, str] = {}
    later = {(row["node"], row["key"]): row["version"] for row in truth if row["ev"] == "op"}
    for row in truth:
        node = row["node"]
        if row["ev"] in ("start", "restart"):
            runs[node], versions[node] = row, len(row.get("keys", ()))
        elif row["ev"] == "op" and runs[node]["cluster_id"] == runs[0]["cluster_id"]:
            name, key, version = runs[node]["node_id"], row["key"], row["version"]
            kind = "deleted" if row["op"] == 1 else "changed"
            if len(str(row.get("value"))) >= UNSENDABLE:
                blocked[node] = key
                yield Happened("stuck", row["t"], (name,))
            if version is None:
                yield "deleted, and it had no such key"
                continue
            if version <= versions[node]:
                yield "set to the value that it had: no new version"
            elif (name, str(runs[node]["gen"]), key, version) in told:
                yield Happened(kind, row["t"], (name, key, f"at version {version}"))
            elif node in blocked:
                yield f"{name} has a key-value that fits no datagram: nothing from there on is sent"
            elif (later[node, key] or 0) > version:
                yield "replaced before a message could tell it"
            else:
                yield Happened(f"{kind}, but in no message", row["t"], (name, key, str(version)))
            versions[node] = max(version, versions[node])


def verdicts(truth: list[dict[str, Any]]) -> Iterator[Happened]:
    """Whom nodes began to take for dead, or for alive again. Who never lived is in their list of the dead, too."""
    before: dict[int, tuple[float, set[str], set[str]]] = {}
    woke: dict[int, float] = {}
    for row in truth:
        if row["ev"] == "restart":
            del before[row["node"]]
        elif row["ev"] == "wake":
            woke[row["node"]] = row["t"]
        elif row["ev"] == "liveness":
            node, live, dead = row["node"], set(row["view"]["live"]), set(row["view"]["dead"])
            since, lived, died = before.get(node, (row["t"], live, dead))
            at = max(since, woke.get(node, since))  # when it slept it judged nobody; just before that it may have
            for kind, runs in (("dead", dead & lived), ("alive", live & died)):
                yield from (Happened(kind, at, (run.split(":")[0], row["view"]["observer"]), since) for run in runs)
            before[node] = row["asked"], live, dead


def events_in(capture: Path) -> Iterator[Event]:
    """What the engine finds in a capture when it is asked meanwhile, as ``watch`` does: then observers judge."""
    cluster, asked = Cluster(), 0
    for message in read_messages(capture):
        yield from cluster.feed(message)
        if message.datagram.nanoseconds > asked + LOOKS * 1e9:
            asked = message.datagram.nanoseconds
            cluster.at()


def events_to_see(events: list[Event], truth: list[dict[str, Any]], up: float) -> Iterator[Happened]:
    """The events of the cluster that is shown, from when ``watch`` came up until the nodes are ended.

    What was told before that it cannot know: a key that is collected later has no name then.
    """
    missed = set()
    for event in events:
        at, version = event.time / 1e9, (event.node_id, event.generation_id, event.version)
        if event.cluster_id != truth[0]["cluster_id"] or at > truth[-1]["t"]:
            continue
        if at < up:
            missed.add(version)
        elif at > up + BEFORE and (event.event != "collected" or version not in missed):
            yield event_as_seen(event)


def event_as_seen(event: Event) -> Happened:
    """How an event of the engine is to be seen."""
    observer = event.observer.node_id if event.observer else ""
    if event.event in ("dead", "alive"):
        what: tuple[str, ...] = (str(event.node_id), observer)
    else:
        more = (event.key, event.to, event.source, event.last)
        what = (str(event.node_id), observer, *(each for each in more if isinstance(each, str)))
        if isinstance(event.version, int):
            what += (str(event.version),)
    return Happened(event.event, event.time / 1e9, tuple(filter(None, what)))


def judge(title: str, happened: list[Happened], screen: Screen) -> bool:
    """Print how much of it was seen, and how soon; whether all was in time."""
    delays: dict[str, list[float]] = defaultdict(list)
    late: Counter[str] = Counter()
    for each in happened:
        seen = each.seen(screen)
        delays[each.kind].append(float("inf") if seen is None else seen - each.at)
        if delays[each.kind][-1] > LIMIT:
            late[each.kind] += 1
            if late[each.kind] <= 10:
                print(f"{'never' if seen is None else f'{seen - each.at:.1f} s'}: {each.kind} {' '.join(each.what)}")
    print(f"{title}: {len(happened) - late.total():,} of {len(happened):,} on the screen within {LIMIT:g} s")
    for kind, after in sorted(delays.items()):
        after.sort()
        soon = f"half of them within {after[len(after) // 2]:.2f} s, the last after {after[-1]:.2f} s"
        print(f"  {kind}: {len(after) - late[kind]:,} of {len(after):,}; {soon}")
    return not late


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=55)
    parser.add_argument("--keep", type=Path, help="a folder for the capture, its truth, and the screen every 5 seconds")
    chosen = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        capture = Path(folder) / "story.pcap"
        screen = look_on(capture, chosen.seconds)
        truth = [json.loads(line) for line in capture.with_suffix(".jsonl").read_text().splitlines()]
        told = told_in(capture)
        events = list(events_in(capture))
        if chosen.keep:
            shutil.copytree(folder, chosen.keep, dirs_exist_ok=True)
    found = list(changes(truth, told))
    for why, count in Counter(each for each in found if isinstance(each, str)).items():
        print(f"in no message: {count} changes ({why})")
    real = [each for each in (*found, *verdicts(truth)) if isinstance(each, Happened) and each.at > screen.up]
    shown = list(events_to_see(events, truth, screen.up))
    fine = [judge("of the nodes' own truth", real, screen), judge("of the events in the capture", shown, screen)]
    return 0 if all(fine) else 1


def look_on(capture: Path, seconds: float) -> Screen:
    """Run the nodes, and ``watch`` beside them; screens go beside the capture."""
    screen = Screen()
    scenario = capture.with_suffix(".json")
    scenario.write_bytes(msgspec.json.encode(msgspec.structs.replace(SCENARIOS["large-story"], looks=LOOKS)))
    record = [sys.executable, "-m", "tools.record", str(scenario), str(capture), "--seconds", str(seconds)]
    recorder = subprocess.Popen(record, cwd=ROOT, stdout=subprocess.DEVNULL)
    inside = ["ip", "netns", "exec", namespace_of(recorder)]
    watch = [*inside, sys.executable, "-m", "scapy_chitchat", "watch", "-i", "lo", "--utc"]
    tmux("new-session", "-d", "-x", str(WIDTH), "-y", str(HEIGHT), *watch)
    try:
        kept = ended = time.time()
        while recorder.poll() is None or time.time() < ended + LIMIT:  # the last changes have as much time as others
            ended = time.time() if recorder.poll() is None else ended
            screen.read()
            if time.time() > kept + 5:
                kept = time.time()
                capture.with_name(f"{int(kept)}.txt").write_text(screen.last)
            time.sleep(0.2)
    finally:
        subprocess.run(["tmux", "-L", SESSION, "kill-server"], capture_output=True)
        recorder.wait()
    return screen


if __name__ == "__main__":
    sys.exit(main())
