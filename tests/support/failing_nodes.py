# SPDX-License-Identifier: GPL-2.0-or-later
"""Model nodes that fail for reasons of their own or at an awkward moment, and a judge of the fuzzer's verdicts on them.

    python -m tests.support.failing_nodes FIRST_SEED LAST_SEED

Each seed gives a ``Scenario``. The judge takes it through ``fuzz run``, ``fuzz reproduce``, ``fuzz minimize`` and
``assert_survives`` on the virtual clock of model_applications.py, and counts three kinds of mistake:

    lost failure     a node crashed or hung for good, but the verdict was a pass
    innocent case    a case was called reproduced, or given a cause, for a failure that the node has by itself
    false failure    no node ever failed, but the verdict was a failure
"""

import io
import math
import random
import sys
from collections import Counter
from contextlib import ExitStack, closing, redirect_stderr, redirect_stdout, suppress
from copy import copy
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest import mock

from scapy_chitchat import SynRecord, encode
from scapy_chitchat.cli.commands.fuzz import reproduce
from scapy_chitchat.fuzz import Campaign, Pause, Plan, TargetDownError, read_finding
from scapy_chitchat.fuzz.failures.catalogue import CHECK_FAILS, RESTARTED, SILENCE
from scapy_chitchat.fuzz.failures.failure import Failure
from scapy_chitchat.fuzz.findings.finding import finding_folders, write_finding
from scapy_chitchat.fuzz.log import find_panic
from scapy_chitchat.fuzz.search import key_search
from scapy_chitchat.fuzz.strategies.registry import STRATEGIES, Strategy
from scapy_chitchat.fuzz.workflows.minimization import Minimization
from scapy_chitchat.testing import given_run
from scapy_chitchat.testing.node import NodeUnderTest
from scapy_chitchat.testing.reused_versions import VersionHistory
from tests.support.fuzzing import sample_finding
from tests.support.model_applications import KEYS, NODE, Application, Bug, ModelTarget, Node, virtual_time

HARMLESS = encode(SynRecord(cluster_id="c"))
FATAL = encode(SynRecord(cluster_id="fatal"))
"""The message that triggers a scenario's ``late_bug``."""

LOG = "no collector is configured"
OWN_FAILURES = {
    "exit": Failure("ended with exit code 3", stderr=LOG, kind="exit"),
    "panic": Failure("panicked: no collector", "src/telemetry.rs:9", stderr=LOG, kind="panic"),
    "pause": SILENCE,
    "check": CHECK_FAILS,
    "restart": RESTARTED,
}
LATE_PANIC = Failure("panicked: late", "src/late.rs:1", kind="panic")
LOOKALIKES = (
    'INFO health ok panics=0 location="src/health.rs:88"',
    'INFO installed the panic hook location="src/main.rs:12"',
)
OUTAGE_SECONDS = 7
"""How long a pause or a failing check lasts. That is just over the fuzzer's patience, so it is easy to miss."""


@dataclass(frozen=True)
class Scenario:
    """What a node does, and how it is fuzzed. All times are in seconds."""

    application: Application = Application((), KEYS)  # noqa: RUF009  (it is frozen)
    own: str = ""
    """What the node does on a timer: one of OWN_FAILURES, "lookalike" for a harmless log line, or nothing."""
    own_after: float = 1.0
    jitter: float = 0.0
    """The fraction by which that timer varies from one start to the next."""
    late_bug: float | None = None
    """How long after receiving FATAL the node panics, if it does."""
    check_seconds: float = 0.0
    """How long the health check takes. With 0, there is none unless a bug needs it."""
    case_pause: float = 0.0
    """How long the harmless cases pause between their two messages."""
    fatal_case: int = 0
    """The number of the only case that has FATAL."""
    strategies: tuple[str, ...] = ("model",)
    seconds: float | None = 20
    cases: int | None = None
    needs_peers: bool = False
    """True if the node's timer only runs while it has no live members, like a watchdog against isolation."""

    @classmethod
    def of(cls, seed):
        rng = random.Random(f"failing {seed}")
        own = rng.choice([*OWN_FAILURES, "lookalike", "", "", ""])
        has_bug = not own or (own != "lookalike" and rng.random() < 0.3)
        has_late_bug = has_bug and rng.random() < 0.6
        symptom = "panic" if own == "pause" else rng.choice(["panic", "hang"])
        bugs = (Bug(rng.choice(["key", "death with a key"]), symptom),) if has_bug and not has_late_bug else ()
        check_seconds = rng.choice([0, 3, 3] if has_late_bug else [0, 0, 0.1, 3])
        is_timed = rng.random() < 0.7
        return cls(
            Application(bugs, KEYS, delay=rng.choice([0, 2, 8]), start=rng.choice([0.05, 0.05, 2])),
            own,
            own_after=round(math.exp(rng.uniform(math.log(0.2), math.log(25))), 2),
            jitter=rng.choice([0, 0.1, 0.25]),
            late_bug=round(rng.uniform(0, 3), 2) if has_late_bug else None,
            check_seconds=0.1 if own == "check" else check_seconds,
            case_pause=rng.choice([0, 0.3, 2.5]),
            fatal_case=rng.randrange(6),
            strategies=rng.choice([("keys",), ("keys", "model")])
            if bugs
            else rng.choice([("model",), ("keys", "model")]),
            seconds=round(rng.uniform(2, 40), 1) if is_timed else None,
            cases=None if is_timed else rng.randrange(2, 14),
            needs_peers=own in ("exit", "panic") and rng.random() < 0.4,
        )

    @property
    def harmless_case(self):
        return (HARMLESS, Pause(round(1000 * self.case_pause)), HARMLESS) if self.case_pause else (HARMLESS,)

    def case(self, _draw, number):
        return (HARMLESS, FATAL) if number == self.fatal_case else self.harmless_case

    def is_own(self, finding):
        return self.own in OWN_FAILURES and finding.group == OWN_FAILURES[self.own].group


class FailingTarget(ModelTarget):
    """A model target that follows a scenario, and keeps the truth about what happened to its nodes."""

    def __init__(self, scenario, clock, seed):
        super().__init__(scenario.application, clock, seed)
        self.scenario = scenario
        if scenario.check_seconds:
            self.launcher.check = sys.executable
        self.launcher.has_panicked = self._has_panicked
        self.launcher.end = self._end
        self.node = None
        self.has_died = False
        """Whether any node has crashed or hung for good."""
        self.has_had_own_failure = False

    def _launch(self, seed):
        super()._launch(seed)
        self._set_timers()
        self._has_restarted = False

    def _set_timers(self):
        scenario = self.scenario
        self._own_at = self.clock.now + scenario.own_after * (1 + scenario.jitter * self.rng.uniform(-1, 1))
        self._late_at = math.inf

    def _end(self):
        if self.node is not None:
            self.has_died |= self._crash() is not None or self._shows("hang")
            self.has_had_own_failure |= self.scenario.own in OWN_FAILURES and self.clock.now >= self._own_at
        self.node = None

    def _own(self, kind, lasting=math.inf):
        if self.scenario.needs_peers and self.clock.now < self._own_at:
            self.node.run_until(self.clock.now)
            if self.node.live:
                self._own_at = self.clock.now + self.scenario.own_after
        return self.scenario.own == kind and self._own_at <= self.clock.now < self._own_at + lasting

    def _crash(self):
        """Return the panic or exit that came first, if there has been one."""
        if self._own("restart"):
            self.node = Node(self.application, self.clock.now, self.rng, self.has_bug)
            self._has_restarted = self.has_had_own_failure = True
            self._set_timers()
        crashes = [(self._late_at, LATE_PANIC)]
        if self._own("exit") or self._own("panic"):
            crashes.append((self._own_at, OWN_FAILURES[self.scenario.own]))
        if self._shows("panic"):
            crashes.append((min(self.node.fails_at.values()), super()._classify(answered=False)))
        time, failure = min(crashes, key=lambda crash: crash[0])
        return failure if time <= self.clock.now else None

    def _has_panicked(self):
        if self._own("lookalike"):
            return any(map(find_panic, LOOKALIKES))
        return (crash := self._crash()) is not None and crash.kind == "panic"

    def _has_crashed(self):
        return self._crash() is not None or self._has_panicked()

    def _classify(self, *, answered):
        if self._own("lookalike"):
            return Failure("panicked: ", "src/health.rs:88", kind="panic")
        return self._crash() or SILENCE

    def _ask(self, patience):
        crash = self._crash()
        if crash is not None and crash is not OWN_FAILURES["panic"]:  # that one is in a background thread
            return None
        if self._own("pause", OUTAGE_SECONDS):
            self.clock.sleep(min(patience, self._own_at + OUTAGE_SECONDS - self.clock.now))
            if self._own("pause", OUTAGE_SECONDS):
                return None
        return super()._ask(patience)

    def tell(self, data):
        if data == FATAL and self.scenario.late_bug is not None:
            self._late_at = min(self._late_at, self.clock.now + self.scenario.late_bug)
        super().tell(data)

    def _run_check(self, seconds):
        """The check looks at the application first, so it doesn't notice a crash in the rest of its time."""
        error = "it is busy" if self._own("check", OUTAGE_SECONDS) else super()._run_check(seconds)
        self.clock.sleep(self.scenario.check_seconds)
        return error

    def begin_oracles(self):
        self._has_restarted = False

    def verdicts(self, wanted=lambda group: True):
        self._crash()
        has_restarted, self._has_restarted = self._has_restarted, False
        if has_restarted:
            self.lived = self.scenario.own_after
        return [RESTARTED] if has_restarted and wanted(RESTARTED.group) else []


class Judge:
    """Runs the four workflows on one scenario. Use it as a context manager, and then read ``mistakes``."""

    def __init__(self, scenario, seed=1):
        self.scenario = scenario
        self.seed = seed
        self.mistakes = Counter()
        self.output = io.StringIO()
        self._targets = []

    def __enter__(self):
        self._stack = stack = ExitStack()
        self.clock = stack.enter_context(virtual_time())
        self.folder = Path(stack.enter_context(TemporaryDirectory()))
        strategy = Strategy("model", "", share=1, structured=True, make=self.scenario.case)
        stack.enter_context(mock.patch.dict(STRATEGIES, model=strategy))
        stack.enter_context(mock.patch.object(key_search, "RANDOM_DEVIATIONS", 0))
        stack.enter_context(mock.patch.object(given_run, "target_for", self._new_target))
        stack.enter_context(redirect_stdout(self.output))
        stack.enter_context(redirect_stderr(self.output))
        return self

    def __exit__(self, *error):
        self._stack.close()

    def _new_target(self, *_arguments, **_options):
        self._targets.append(FailingTarget(self.scenario, self.clock, f"{self.seed} {self.clock.now}"))
        return self._targets[-1]

    def _judge(self, workflow, *, has_passed, has_failed, folders):
        """A verdict can be neither a pass nor a failure, if the fuzzer says that it can't tell."""
        targets, self._targets = self._targets, []
        has_died = any(target.has_died for target in targets)
        was_healthy = not has_died and not any(target.has_had_own_failure for target in targets)
        blamed = [finding for finding in map(read_finding, folders) if finding.reproduced or finding.cause]
        self.mistakes += {
            f"{workflow}: lost failure": has_passed and has_died,
            f"{workflow}: false failure": has_failed and was_healthy,
            f"{workflow}: innocent case": any(map(self.scenario.is_own, blamed)),
        }

    def run(self):
        """Do what ``fuzz run`` does, and return its findings."""
        scenario = self.scenario
        plan = Plan(self.seed, scenario.strategies, scenario.cases, scenario.seconds, rate=20)
        is_complete = False
        with closing(self._new_target()) as target, suppress(TargetDownError):
            campaign = Campaign(target, plan, self.folder / "run")
            campaign.run()
            is_complete = True
        findings = campaign.progress.findings
        has_failed = any(finding.fails for finding in findings)
        folders = [finding.folder for finding in findings]
        self._judge("run", has_passed=is_complete and not has_failed, has_failed=has_failed, folders=folders)
        return findings

    def stored(self, finding=None):
        """Save a finding that has never reproduced, and read it back. By default, it is one for the own failure."""
        if finding is None:
            own = OWN_FAILURES[self.scenario.own]
            finding = sample_finding(self.scenario.harmless_case, group=own.group, kind=own.kind, receiver=NODE)
        folder = self.folder / f"stored-{len(list(self.folder.iterdir()))}"
        unproven = copy(finding)
        unproven.reproduced, unproven.tries = 0, 5
        write_finding(unproven, folder)
        return read_finding(folder)

    def reproduce(self, finding):
        has_failed = None
        with closing(self._new_target()) as target, suppress(TargetDownError):
            has_failed = reproduce._replay_and_report(target, finding, 2)
        self._judge("reproduce", has_passed=has_failed is False, has_failed=bool(has_failed), folders=[finding.folder])
        return has_failed

    def minimize(self, finding, seconds=120):
        with closing(self._new_target()) as target, suppress(TargetDownError):
            minimization = Minimization(finding, target)
            try:
                minimization.run(seconds, lambda activity: None)
            finally:
                minimization.save()
        self._judge("minimize", has_passed=False, has_failed=False, folders=[finding.folder])
        return minimization

    def assert_survives(self, cases, folders=(), **options):
        """Return the text of the AssertionError, "" for a pass, or None if the fuzzer can't tell."""
        node = NodeUnderTest.__new__(NodeUnderTest)
        node._target = self._new_target()
        node._versions = VersionHistory()
        node._findings = self.folder / f"test-{len(list(self.folder.iterdir()))}"
        message = None
        with node, suppress(TargetDownError):
            node._target.start()
            try:
                node.assert_survives(cases, **options)
                message = ""
            except AssertionError as error:
                message = str(error)
        folders = [*folders, *finding_folders(node._findings)]
        self._judge("assert_survives", has_passed=message == "", has_failed=bool(message), folders=folders)
        return message


def mistakes_of(seed):
    """Take the scenario of a seed through all four workflows, and return the mistakes."""
    scenario = Scenario.of(seed)
    with Judge(scenario, seed) as judge:
        findings = judge.run()[:2]
        if scenario.own in OWN_FAILURES:
            findings.append(None)
        for finding in findings:
            judge.reproduce(judge.stored(finding))
            judge.minimize(judge.stored(finding), seconds=random.Random(seed).choice([5, 120]))
            stored = judge.stored(finding)
            judge.assert_survives(stored, [stored.folder])
        judge.assert_survives([scenario.case(None, number) for number in range(scenario.fatal_case + 1)])
        judge.assert_survives(4, strategies=scenario.strategies)
    return judge.mistakes


def main(first, last):
    total = Counter()
    for seed in range(first, last + 1):
        if mistakes := mistakes_of(seed):
            print(seed, ", ".join(mistakes), flush=True)
            total.update(mistakes.keys())
    print(f"{last - first + 1} seeds; seeds with each mistake: {dict(sorted(total.items()))}")


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
