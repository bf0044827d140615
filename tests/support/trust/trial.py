# SPDX-License-Identifier: GPL-2.0-or-later
"""Capture a simulated story in several ways, run the commands as a user does, and let the judge decide."""

from __future__ import annotations

import html
import json
import random
import shlex
import shutil
import time
import traceback
from collections import Counter
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from scapy_chitchat import read_messages, sent_messages
from scapy_chitchat.capture import Counters
from scapy_chitchat.metrics.families import families
from scapy_chitchat.metrics.tally import Tally
from tests.support.commands import run
from tests.support.trust.judge import Judge, View, disagreements
from tests.support.trust.simulation import Simulation, write_rotated, write_simulated_capture
from tests.support.trust.stories import EPOCH, WARM_UP, Story
from tests.support.watching import watcher_of


class Result(NamedTuple):
    """One diagnosis, and what is wrong with it."""

    seed: int
    view: str
    mistakes: list[tuple[str, str]]
    """The name of each failed check, and what it is about."""
    arguments: list[str]
    truth: list[str]

    def __str__(self):
        lines = [f"{name}: {subject}" for name, subject in self.mistakes] + [f"truth: {each}" for each in self.truth]
        return "\n    ".join(
            [f"seed {self.seed}, {self.view}: scapy-chitchat diagnose {shlex.join(self.arguments)}", *lines]
        )


def try_seed(seed, keep: Path, kind=Story) -> list[Result]:
    """Judge four diagnoses of a story. If one is wrong, the captures stay in a folder below ``keep``."""
    with TemporaryDirectory() as temporary:
        results = []
        try:
            results += _Trial(kind(seed), Path(temporary)).results()
        except Exception:
            results.append(Result(seed, "the next view", [("exception", traceback.format_exc(-3))], [], []))
        if any(result.mistakes for result in results):
            shutil.copytree(temporary, keep / str(seed), dirs_exist_ok=True)
    kept = str(keep / str(seed))
    return [each._replace(arguments=[word.replace(temporary, kept) for word in each.arguments]) for each in results]


class _Trial:
    def __init__(self, story, folder):
        self.story, self.folder, self.pick = story, folder, random.Random(-story.seed)
        self.simulation = Simulation(self.story)

    def results(self):
        story, pick, captured = self.story, self.pick, self.simulation.captured
        faulty = [machine for fault in story.faults for machine in fault.machines]
        lasting = [each for each in story.machines if each.pods[0].since < WARM_UP]
        host = pick.choice(faulty if faulty and pick.random() < 0.3 else lasting)
        hosts = [host, *pick.sample([each for each in lasting if each is not host], 2)]

        yield self._judged(
            "network", View(story.machines), [write_simulated_capture(self.folder / "network.pcap", captured())]
        )[0]

        one = write_simulated_capture(self.folder / "host.pcap", captured(host))
        result, whole = self._judged("one host", View([host]), [one])
        said = [entry.printed for entry in whole.entries]
        result.mistakes.extend(("command prints nothing", each) for each in _silent_commands(said))
        if story.seed % 4 == 0:
            result.mistakes.extend(("views disagree", each) for each in _other_views(one, said))
        yield result

        (self.folder / "hosts").mkdir()
        clocks = pick.sample([0, 0.003, pick.choice([-1, 1]) * pick.choice([0.02, 2, 6, 20])], 3)
        for number, (machine, clock) in enumerate(zip(hosts, clocks, strict=True), 1):
            path = self.folder / "hosts" / f"host{number}.pcap"
            write_rotated(path, captured(machine), pick.choice([60, 150, 1000]), clock)
        view = View(hosts, clock=max(map(abs, clocks)))
        result, several = self._judged("three hosts", view, [self.folder / "hosts"])
        yield result

        if pick.random() < 0.5:
            yield self._part(whole, one)
        else:
            yield self._part(several, self.folder / "hosts")

    def _part(self, whole, capture):
        """Judge a part of a capture whose whole was judged before."""
        since = self.pick.randint(WARM_UP + 10, self.story.end - 70)
        until = since + self.pick.choice([20, 60])
        view = View(whole.view.machines, since, until, whole.view.clock, is_rotated=capture.is_dir())
        times = [time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(EPOCH + each)) for each in (since, until)]
        result, part = self._judged("part", view, ["--since", times[0], "--until", times[1], capture])
        result.mistakes.extend(("part disagrees", str(fault)) for fault in disagreements(whole, part))
        return result

    def _judged(self, name, view, arguments):
        done = run("diagnose", "--json", *arguments)
        judge = Judge(self.simulation, view, list(map(json.loads, done.stdout.splitlines())))
        wrongs = judge.mistakes()
        has_gap = done.returncode == 1 and not judge.verdicts and len(view.machines) == 1 and self.story.faults
        if done.returncode != (3 if judge.verdicts else 0) and not has_gap:
            wrongs.append(("exit code", f"{done.returncode}: {done.stderr}"))
        truth = [
            f"{self.story.platform}, {self.story.end - WARM_UP} s, grace period {self.story.grace} s",
            *map(str, judge.incidents),
        ]
        if len(view.machines) < len(self.story.machines):
            truth.append(f"captured on {', '.join(machine.pods[0].name for machine in view.machines)}")
        return Result(self.story.seed, name, wrongs, list(map(str, arguments)), truth), judge


def _silent_commands(said):
    commands = {entry["next"] for entry in said}
    return [command for command in sorted(commands) if not run(*shlex.split(command)[1:]).stdout.strip()]


def _other_views(capture, said):
    """Yield the name of each view that does not show the entries of ``diagnose``."""
    page = html.unescape(run("report", capture, "-o", "-").stdout)
    if any(entry["text"] not in page for entry in said) or ("No problem found" in page) != all(
        each["severity"] == "note" for each in said
    ):
        yield "report"

    watcher = watcher_of(capture, speed=1e9)
    watcher.start()
    while not (watcher.at_end and watcher.ask().ended):
        time.sleep(0.01)
    watcher.stop()
    watcher.join()
    if [(each.severity, each.text) for each in watcher.latest.problems] != [
        (each["severity"], each["text"]) for each in said
    ]:
        yield "watch"

    tally = Tally()
    for message in sent_messages(read_messages(capture)):
        tally.take(message)
    (gauge,) = (each for each in families(tally, Counters(), 0, tally.last) if each.name == "chitchat_problems")
    measured = Counter({(each.labels["kind"], each.labels["severity"]): each.value for each in gauge.samples})
    # for the metrics, a node that has left the digests is no member
    members = {node.node_id for figures in tally.cluster.figures(tally.last) for node in figures.nodes}
    lasting = [each for each in said if each["until"] is None and each["severity"] != "note"]
    expected = Counter((each["kind"], each["severity"]) for each in lasting)
    optional = Counter(
        (each["kind"], each["severity"])
        for each in lasting
        if "no longer listed in the digests" in each["text"] or not members >= {*each["nodes"]}
    )
    if not expected - optional <= +measured <= expected:
        yield "metrics"
