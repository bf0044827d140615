# SPDX-License-Identifier: GPL-2.0-or-later
"""Simulates a story, captures it in several ways, runs the commands on each capture, and has the result judged.

stories.py invents a cluster and its faults, simulation.py runs it on real nodes, and judge.py checks the diagnosis. The
other modules in this folder do a similar job for recordings of real processes, starting from recorded.py.
"""

import html
import json
import random
import shlex
import shutil
import time
import traceback
from collections import Counter
from math import inf
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from scapy_chitchat import read_messages, sent_messages
from scapy_chitchat.capture import Counters
from scapy_chitchat.metrics.families import families
from scapy_chitchat.metrics.tally import Tally
from tests.support.commands import run
from tests.support.diagnosing import diagnose_json, json_lines
from tests.support.trust.during_page import DuringPageStory, page_mistakes
from tests.support.trust.frames import SYN
from tests.support.trust.judge import Judge, View, disagreements
from tests.support.trust.outputs import mistakes_in
from tests.support.trust.partitions import PartitionStory, partition_mistakes
from tests.support.trust.reactions import ReactionStory, reaction_mistakes
from tests.support.trust.simulation import Simulation, write_rotated, write_simulated_capture
from tests.support.trust.stories import EPOCH, WARM_UP, Story
from tests.support.trust.truncation import truncation_mistakes
from tests.support.watching import last_watch_snapshot, problems_in


class Result(NamedTuple):
    """One diagnosis, and any mistakes in it."""

    seed: int
    view: str
    mistakes: list[tuple[str, str]]
    """The name of each check that failed, and what it failed on."""
    arguments: list[str]
    truth: list[str]

    def __str__(self):
        lines = [f"{name}: {subject}" for name, subject in self.mistakes] + [f"truth: {fact}" for fact in self.truth]
        return "\n    ".join(
            [f"seed {self.seed}, {self.view}: scapy-chitchat diagnose {shlex.join(self.arguments)}", *lines]
        )


def try_seed(
    seed, keep: Path, kind=Story, *, stop_at=None, outputs=(), places=("network", "host"), truncated=False
) -> list[Result]:
    """Judge four diagnoses of a story. If any is wrong, copy the captures to a folder under ``keep``.

    If ``stop_at`` is the name of a check, the remaining diagnoses are skipped once that check has failed. If you
    name some ``outputs``, those are judged instead, on captures from these ``places``: the whole network and one host.
    With ``truncated``, both captures are cut short in three ways, and their diagnoses are compared with the whole ones.
    """
    with TemporaryDirectory() as temporary:
        results = []
        try:
            trial = _Trial(kind(seed), Path(temporary))
            special = {
                ReactionStory: trial.reaction_results,
                PartitionStory: trial.partition_results,
                DuringPageStory: trial.page_results,
            }
            views = trial.truncated_results() if truncated else special.get(type(trial.story), trial.results)()
            for result in trial.output_results(outputs, places) if outputs else views:
                results.append(result)
                if any(check == stop_at for check, _ in result.mistakes):
                    break
        except Exception:
            results.append(Result(seed, "the next view", [("exception", traceback.format_exc(-3))], [], []))
        if any(result.mistakes for result in results):
            shutil.copytree(temporary, keep / str(seed), dirs_exist_ok=True)
    kept = str(keep / str(seed))
    return [
        result._replace(arguments=[word.replace(temporary, kept) for word in result.arguments]) for result in results
    ]


class _Trial:
    def __init__(self, story, folder):
        self.story, self.folder, self.rng = story, folder, random.Random(-story.seed)
        self.simulation = Simulation(self.story)

    def results(self):
        story, rng, captured = self.story, self.rng, self.simulation.captured
        faulty = [machine for fault in story.faults for machine in fault.machines]
        present_from_the_start = [candidate for candidate in story.machines if candidate.pods[0].since < WARM_UP]
        host = rng.choice(faulty if faulty and rng.random() < 0.3 else present_from_the_start)
        hosts = [host, *rng.sample([candidate for candidate in present_from_the_start if candidate is not host], 2)]

        yield self._judged(
            "network", View(story.machines), [write_simulated_capture(self.folder / "network.pcap", captured())]
        )[0]

        one_host = write_simulated_capture(self.folder / "host.pcap", captured(host))
        result, whole = self._judged("one host", View([host]), [one_host])
        entries = [entry.printed for entry in whole.entries]
        result.mistakes.extend(("command prints nothing", command) for command in _commands_without_output(entries))
        if story.seed % 4 == 0:
            result.mistakes.extend(("views disagree", output) for output in _disagreeing_outputs(one_host, entries))
        yield result

        (self.folder / "hosts").mkdir()
        clocks = rng.sample([0, 0.003, rng.choice([-1, 1]) * rng.choice([0.02, 2, 6, 20])], 3)
        for number, (machine, clock) in enumerate(zip(hosts, clocks, strict=True), 1):
            path = self.folder / "hosts" / f"host{number}.pcap"
            write_rotated(path, captured(machine), rng.choice([60, 150, 1000]), clock)
        view = View(hosts, clock=max(map(abs, clocks)))
        result, several = self._judged("three hosts", view, [self.folder / "hosts"])
        yield result

        if rng.random() < 0.5:
            yield self._part(whole, one_host)
        else:
            yield self._part(several, self.folder / "hosts")

    def reaction_results(self):
        story = self.story
        for name, machine in (("network", None), ("healthy", story.healthy[-1]), ("faulty", story.faulty[0])):
            captured = self.simulation.captured(machine)
            last_senders = {datagram.machines[0] for at, datagram in captured if at > story.end - 5}
            if machine and machine.number not in last_senders:
                continue  # a capture on a stopped node's host can't show how the story ends
            path = write_simulated_capture(self.folder / f"{name}.pcap", captured)
            early = [(at, datagram) for at, datagram in captured if at < story.reacted_at]
            before = diagnose_json(write_simulated_capture(self.folder / f"{name}-before.pcap", early))
            mistakes = list(reaction_mistakes(self.simulation, before, diagnose_json(path)))
            truth = self._truth(View([machine] if machine else story.machines), [*story.faults, *story.routine])
            yield Result(story.seed, name, mistakes, [str(path)], truth)

    def partition_results(self):
        story = self.story
        captures = {"network": [write_simulated_capture(self.folder / "network.pcap", self.simulation.captured())]}
        captures["one host per side"] = [
            write_simulated_capture(self.folder / f"host{machine.number}.pcap", self.simulation.captured(machine))
            for machine in (story.healthy[-1], *story.faulty)
        ]
        truth = self._truth(View(story.machines), [*story.faults, *story.routine])
        for name, paths in captures.items():
            events = json_lines(run("timeline", "--json", "--kind", "split", *paths).stdout)
            entries = json_lines(run("diagnose", "--json", *paths).stdout)
            mistakes = list(partition_mistakes(self.simulation, events, entries))
            yield Result(story.seed, name, mistakes, list(map(str, paths)), truth)

    def page_results(self):
        story = self.story
        name, machine = self.rng.choice([("network", None), ("host", story.healthy)])
        path = write_simulated_capture(self.folder / f"{name}.pcap", self.simulation.captured(machine))
        truth = self._truth(View([machine] if machine else story.machines), [*story.faults, *story.routine])
        yield Result(story.seed, name, list(page_mistakes(self.simulation, path)), [str(path)], truth)

    def output_results(self, outputs, places):
        story = self.story
        host = self.rng.choice([machine for machine in story.machines if machine.pods[0].since < WARM_UP])
        for name in places:
            machine = {"network": None, "host": host}[name]
            view = View([machine] if machine else story.machines)
            capture = write_simulated_capture(self.folder / f"{name}.pcap", self.simulation.captured(machine))
            truth = self._truth(view, [*story.faults, *story.routine])
            for output in outputs:
                mistakes = mistakes_in(output, self.simulation, view, capture)
                yield Result(story.seed, f"{output} of the {name}", mistakes, [str(capture)], truth)

    def truncated_results(self):
        story, rng = self.story, self.rng
        host = rng.choice([machine for machine in story.machines if machine.pods[0].since < WARM_UP])
        for name, machine in (("network", None), ("host", host)):
            captured = self.simulation.captured(machine)
            whole = run("diagnose", "--json", write_simulated_capture(self.folder / f"{name}.pcap", captured))
            truth = self._truth(View([machine] if machine else story.machines), [*story.faults, *story.routine])
            syn_sizes = [len(datagram.payload) + 28 for _, datagram in captured if datagram.payload[3] == SYN]
            margins = [-8, 0, 8, 30, 100, 300]
            cuts = [(limit, rng.choice(syn_sizes) + rng.choice(margins), inf) for limit in ("snap_length", "mtu")]
            cuts.append(("mtu", min(syn_sizes) - 16, WARM_UP + 3))  # a burst that has nothing to do with later faults
            for number, (limit, size, until) in enumerate(cuts):
                path = self.folder / f"{name}-{number}.pcap"
                write_simulated_capture(path, captured, cut_until=until, **{limit: size})
                times = [EPOCH + at for at, datagram in captured if at <= until and len(datagram.payload) + 28 > size]
                cut = run("diagnose", "--json", path) if times else whole
                mistakes = list(truncation_mistakes(whole, cut, times))
                yield Result(story.seed, f"{name} with {limit} {size} until {until}", mistakes, [str(path)], truth)

    def _part(self, whole, capture):
        """Judge a random period of a capture, and compare that with the judgement of the ``whole`` of it."""
        since = self.rng.randint(WARM_UP + 10, self.story.end - 70)
        until = since + self.rng.choice([20, 60])
        view = View(whole.view.machines, since, until, whole.view.clock, is_rotated=capture.is_dir())
        times = [time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(EPOCH + second)) for second in (since, until)]
        result, part = self._judged("part", view, ["--since", times[0], "--until", times[1], capture])
        result.mistakes.extend(("part disagrees", str(fault)) for fault in disagreements(whole, part))
        return result

    def _judged(self, name, view, arguments):
        result = run("diagnose", "--json", *arguments)
        judge = Judge(self.simulation, view, list(map(json.loads, result.stdout.splitlines())))
        mistakes = judge.mistakes()
        has_gap = result.returncode == 1 and not judge.verdicts and len(view.machines) == 1 and self.story.faults
        if result.returncode != (3 if judge.verdicts else 0) and not has_gap:
            mistakes.append(("exit code", f"{result.returncode}: {result.stderr}"))
        truth = self._truth(view, judge.incidents)
        return Result(self.story.seed, name, mistakes, list(map(str, arguments)), truth), judge

    def _truth(self, view, incidents):
        truth = [
            f"{self.story.platform}, {self.story.end - WARM_UP} s, grace period {self.story.grace} s",
            *map(str, incidents),
        ]
        if len(view.machines) < len(self.story.machines):
            truth.append(f"captured on {', '.join(machine.pods[0].name for machine in view.machines)}")
        return truth


def _commands_without_output(entries):
    commands = {entry["next"] for entry in entries}
    return [command for command in sorted(commands) if not run(*shlex.split(command)[1:]).stdout.strip()]


def _disagreeing_outputs(capture, entries):
    """Yield the name of each other output that disagrees with the entries from ``diagnose``."""
    page = html.unescape(run("report", capture, "-o", "-").stdout)
    if any(entry["text"] not in page for entry in entries) or ("No problem found" in page) != all(
        entry["severity"] == "note" for entry in entries
    ):
        yield "report"

    watched = [(problem.severity, problem.text) for problem in problems_in(last_watch_snapshot(capture))]
    if watched != [(entry["severity"], entry["text"]) for entry in entries]:
        yield "watch"

    tally = Tally()
    for message in sent_messages(read_messages(capture)):
        tally.take(message)
    metrics = families(tally, Counters(), 0, tally.last)
    (gauge,) = (family for family in metrics if family.name == "chitchat_problems")
    measured = Counter({(sample.labels["kind"], sample.labels["severity"]): sample.value for sample in gauge.samples})
    # The metrics don't count a node that has been dropped from the digests.
    members = {node.node_id for figures in tally.cluster.figures(tally.last) for node in figures.nodes}
    ongoing = [entry for entry in entries if entry["until"] is None and entry["severity"] != "note"]
    expected = Counter((entry["kind"], entry["severity"]) for entry in ongoing)
    optional = Counter(
        (entry["kind"], entry["severity"])
        for entry in ongoing
        if "no longer listed in the digests" in entry["text"] or not members >= {*entry["nodes"]}
    )
    # For the alerts, the metrics also count the loss of service that an outage causes.
    has_outage = any("NOT_READY" in entry["text"] or "metastore" in str(entry) for entry in ongoing)
    allowed = expected | Counter({("not-ready", "problem"): has_outage})
    if not expected - optional <= +measured <= allowed:
        yield "metrics"
