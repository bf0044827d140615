# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds the culprit in a stored case, for ``fuzz minimize``: with the bisection and the two proofs of culprits.py.

A campaign can play any members with any waits, but a stored case can only lose members. The search first gives them to
one node in turn. If that proves nothing, it looks for one or two culprits on fresh nodes, at last with long waits.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from msgspec import structs

from scapy_chitchat.fuzz.failures.failure import Failure
from scapy_chitchat.fuzz.findings.finding import CampaignFinding
from scapy_chitchat.fuzz.findings.trial import Trial, failing_form, patient_trials, with_members
from scapy_chitchat.fuzz.oracles.delayed_failures import await_failure
from scapy_chitchat.fuzz.search.bisection import QUICK_START, first_culprit, joint_culprits
from scapy_chitchat.fuzz.search.member_player import LAG_MARGIN, TIMER_WAIT
from scapy_chitchat.fuzz.strategies.deviations import describes_plain_member, key_pattern
from scapy_chitchat.fuzz.strategies.keys import keys_in
from scapy_chitchat.fuzz.strategies.pause import pause_seconds
from scapy_chitchat.fuzz.targets.readiness import LONGEST_START, Startup
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.net.hosts import to_loopback
from scapy_chitchat.util.text import counted

NO_SINGLE_CULPRIT = "no single member has caused this failure on its own"
"""What ``minimize`` reports once it has ruled out each member on its own."""


def plain_members(finding: CampaignFinding) -> list[str]:
    """Return the node_ids of the members of a case that have just the real keys."""
    return [name for name, text in finding.deviations.items() if describes_plain_member(text)]


class StoredCaseSearch:
    """Looks for the cause of a finding whose case has just made the target fail. ``tell``: gets what is being done."""

    def __init__(self, finding: CampaignFinding, target: Target, tell: Callable[[str], None]) -> None:
        finding.unfinished = True
        self.best = finding
        """The finding with its cause, or else with as few members as have failed so far."""
        self.needs_several = False
        """True once the members have failed together, and each has passed without some of the others."""
        self.missing_keys: list[str] = []
        """Keys that the node sets late. The case's plain members fail, but they were simulated without these keys."""
        self._other_failures: list[Failure] = []
        self._finding = finding
        self._target = target
        self._tell = tell
        self._plain = plain_members(finding)
        starter = target.starter
        lag = starter.age - starter.ready_age - pause_seconds(finding.messages)
        self._wait = min(finding.waits, max(LAG_MARGIN * lag, TIMER_WAIT))
        self._held: list[str] = []
        """The members that the running node has passed, the latest first."""

    def run(self) -> None:
        """Improve ``best``. Without plain members, there is no control, and so no search. Raises TimeUpError."""
        for culprits in self._guesses() if self._plain else ():
            if not culprits:
                continue
            proven = failing_form(self._target, self._part(culprits), self._other_failures)
            if len(culprits) == 1:
                # a member hasn't passed if another failure ended its try
                self.needs_several = not (proven or self._other_failures)
            if proven and self._controls_pass(proven):
                self._accept(proven)
                return

    def _accept(self, proven: CampaignFinding) -> None:
        """Name the members of ``proven`` as the cause, unless that would call members plain that aren't."""
        if set(proven.deviations) <= set(self._plain):
            self.missing_keys = self._late_keys_missing_from(proven)
        if not self.missing_keys:
            proven.unfinished = False
            self.best = proven

    def _late_keys_missing_from(self, finding: CampaignFinding) -> list[str]:
        """Return the keys that an undisturbed node sets late, and that no member of the case has."""
        self._tell("waiting for keys that the node sets late")
        target = self._target
        Trial(target, structs.replace(finding, startup=Startup())).start()
        expected = {key_pattern(key) for key in target.prober.own_keys()}
        expected.update(key_pattern(op.key) for op in keys_in(finding.messages))
        await_failure(target, LONGEST_START - target.starter.age)
        keys = (to_loopback(key, "")[0] for key in target.prober.own_keys())
        return [key for key in keys if key_pattern(key) not in expected]

    def _guesses(self) -> Iterator[list[str]]:
        members = list(self._finding.deviations)
        seconds = pause_seconds(self._finding.messages) + self._wait
        yield [first_culprit(members, self._fails_in_turn, seconds, self._target.starter.start_seconds)]
        members = [name for name in members if name in self.best.deviations]
        yield joint_culprits(members, lambda names: self._fails(Trial(self._target, self._part(names)), names))
        yield joint_culprits(members, lambda names: failing_form(self._target, self._part(names)) is not None)

    def _part(self, names: list[str]) -> CampaignFinding:
        members = counted(len(self._finding.deviations), "member")
        chosen = f"{len(names):,} of {members}" if names else "the case without any members"
        doing = f"trying {chosen}: {self._finding.title}"
        self._tell(f"{NO_SINGLE_CULPRIT}; {doing}" if self.needs_several else doing)
        return with_members(self._finding, names)

    def _fails(self, trial: Trial, held: list[str]) -> bool:
        """Return True if a trial fails like the finding. ``held``: all members that its node has then."""
        has_failed = trial.fails(trial.finding.messages, self._target.prober.patience)
        self._other_failures += trial.other_failures
        if has_failed:
            self.best = with_members(self._finding, list(dict.fromkeys([*self._plain, *held])))
        return has_failed

    def _fails_in_turn(self, names: list[str]) -> bool:
        trial = Trial(self._target, self._part(names))
        trial.waits -= self._finding.waits - self._wait
        trial.is_started = bool(self._held)
        held = [*names, *self._held]
        has_failed = self._fails(trial, held)
        needs_start = has_failed or trial.other_failures or self._target.starter.start_seconds < QUICK_START
        self._held = [] if needs_start else held
        return has_failed

    def _controls_pass(self, proven: CampaignFinding) -> bool:
        """Return True if the case passes without each culprit. Plain members take the place of one that is not."""
        for culprit in proven.deviations:
            others = [each for each in proven.deviations if each != culprit]
            control = self._part(others if culprit in self._plain else list(dict.fromkeys([*self._plain, *others])))
            trials = list(patient_trials(self._target, control))
            if control.startup == proven.startup and not pause_seconds(self._finding.messages):
                del trials[1:]  # they differ only in the node's age and the pauses
            if any(trial.fails(trial.finding.messages, self._target.prober.patience) for trial in trials):
                return False
        return True
