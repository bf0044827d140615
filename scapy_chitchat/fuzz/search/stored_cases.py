# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds the culprit in a stored case, for ``fuzz minimize``. It needs the same two proofs as culprits.py.

A campaign can simulate any members with any waits. Here we only have the recorded messages, so all we can do is leave
members out, and identify them by node_id. We make up to three guesses, each slower than the one before, and stop as
soon as one is proven:

1. Bisect for a single culprit, with a shortened final wait. If the node is slow to start, reuse it until it fails.
2. Look for one or two culprits, with a fresh node for every try.
3. Do the same with the longest waits.
"""

from collections.abc import Callable, Iterator

from msgspec import structs

from scapy_chitchat.fuzz.failures.failure import Failure
from scapy_chitchat.fuzz.findings.finding import CampaignFinding
from scapy_chitchat.fuzz.findings.timing import find_failing_timing, patient_trials, with_members
from scapy_chitchat.fuzz.findings.trial import Trial
from scapy_chitchat.fuzz.oracles.delayed_failures import await_failure
from scapy_chitchat.fuzz.search.bisection import QUICK_START, first_culprit, joint_culprits
from scapy_chitchat.fuzz.search.member_tests import LAG_MARGIN, TIMER_WAIT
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
    """Return the node_ids of the members in a case that have just the real keys."""
    return [name for name, description in finding.deviations.items() if describes_plain_member(description)]


class StoredCaseSearch:
    """Looks for the cause of a finding whose case has just made the target fail.

    ``show_status`` is called with a description of each try.
    """

    def __init__(self, finding: CampaignFinding, target: Target, show_status: Callable[[str], None]) -> None:
        finding.unfinished = True
        self.best = finding
        """The finding with its cause, or else with the fewest members that have failed so far."""
        self.needs_several = False
        """True once the members have failed together, but the best single suspect has passed on its own."""
        self.missing_keys: list[str] = []
        """Keys that the node sets late. The case's plain members fail, but they were simulated without these keys."""

        self._finding = finding
        self._target = target
        self._show_status = show_status
        self._plain = plain_members(finding)
        self._other_failures: list[Failure] = []
        """Failures that ended a try, but aren't the one that we are looking for."""
        self._members_in_node: list[str] = []
        """The members that the running node has survived, the latest first."""

        # The node has only just failed, so its age tells us how long that took after the last message.
        lag = target.age - target.starter.ready_age - pause_seconds(finding.messages)
        self._short_wait = min(finding.waits, max(LAG_MARGIN * lag, TIMER_WAIT))

    def run(self) -> None:
        """Search for the cause, updating ``best`` along the way. Raises TimeUpError."""
        if not self._plain:
            return  # without plain members there is no control, so nothing could be proven
        for culprits in self._guesses():
            if not culprits:
                continue
            reproduced = find_failing_timing(self._target, self._prepare_try(culprits), self._other_failures)
            if len(culprits) == 1:
                # A member hasn't really passed if a different failure ended its try.
                self.needs_several = not reproduced and not self._other_failures
            if reproduced and self._run_controls(reproduced):
                self._accept(reproduced)
                return

    # --- guessing ---

    def _guesses(self) -> Iterator[list[str]]:
        """Yield the three guesses. The tries for each one only run when it is asked for."""
        members = list(self._finding.deviations)
        try_seconds = pause_seconds(self._finding.messages) + self._short_wait
        yield [first_culprit(members, self._try_quickly, try_seconds, self._target.starter.start_seconds)]

        members = [name for name in members if name in self.best.deviations]
        yield joint_culprits(members, self._try_on_fresh_node)
        yield joint_culprits(members, self._try_patiently)

    def _try_quickly(self, names: list[str]) -> bool:
        """Try some members with the short wait, on the running node if possible. Return True if it fails."""
        trial = Trial(self._target, self._prepare_try(names))
        trial.final_wait -= self._finding.waits - self._short_wait
        members_in_node = [*names, *self._members_in_node]
        has_failed = self._run_trial(trial, members_in_node, use_running_node=bool(self._members_in_node))

        is_node_healthy = not has_failed and not trial.results.other_failures
        is_start_slow = self._target.starter.start_seconds >= QUICK_START
        self._members_in_node = members_in_node if is_node_healthy and is_start_slow else []
        return has_failed

    def _try_on_fresh_node(self, names: list[str]) -> bool:
        return self._run_trial(Trial(self._target, self._prepare_try(names)), names)

    def _try_patiently(self, names: list[str]) -> bool:
        return find_failing_timing(self._target, self._prepare_try(names)) is not None

    def _run_trial(self, trial: Trial, members_in_node: list[str], *, use_running_node: bool = False) -> bool:
        """Return True if a trial fails like the finding. In that case, narrow ``best`` down to ``members_in_node``."""
        has_failed = trial.stored_case_fails(use_running_node=use_running_node)
        self._other_failures += trial.results.other_failures
        if has_failed:
            self.best = with_members(self._finding, self._with_plain(members_in_node))
        return has_failed

    def _prepare_try(self, names: list[str]) -> CampaignFinding:
        """Show what we are about to try, and return the finding with only these members."""
        if names:
            all_members = counted(len(self._finding.deviations), "member")
            chosen = f"{len(names):,} of {all_members}"
        else:
            chosen = "the case without any members"
        status = f"trying {chosen}: {self._finding.title}"
        if self.needs_several:
            status = f"{NO_SINGLE_CULPRIT}; {status}"
        self._show_status(status)
        return with_members(self._finding, names)

    def _with_plain(self, names: list[str]) -> list[str]:
        return list(dict.fromkeys([*self._plain, *names]))

    # --- proving a guess ---

    def _run_controls(self, reproduced: CampaignFinding) -> bool:
        """Leave out each culprit in turn. Return True if the case passes every time, so that all of them are needed."""
        for culprit in reproduced.deviations:
            members = [name for name in reproduced.deviations if name != culprit]
            if culprit not in self._plain:
                members = self._with_plain(members)  # show that it takes this member, and not just any member
            control = self._prepare_try(members)

            trials = list(patient_trials(self._target, control))
            if control.startup == reproduced.startup and not pause_seconds(self._finding.messages):
                del trials[1:]  # they only add an older node and longer pauses, and the failure needed neither
            if any(trial.stored_case_fails() for trial in trials):
                return False
        return True

    def _accept(self, proven: CampaignFinding) -> None:
        """Report the members of ``proven`` as the cause, unless that would call members plain that aren't."""
        are_all_plain = set(proven.deviations) <= set(self._plain)
        if are_all_plain:
            self.missing_keys = self._await_missing_keys(proven)
        if not self.missing_keys:
            proven.unfinished = False
            self.best = proven

    def _await_missing_keys(self, finding: CampaignFinding) -> list[str]:
        """Watch an undisturbed node, and return the keys that it sets late and that no member of the case has."""
        self._show_status("waiting for keys that the node sets late")
        target = self._target
        Trial(target, structs.replace(finding, startup=Startup())).start()
        expected = {key_pattern(key) for key in target.prober.own_keys()}
        expected.update(key_pattern(op.key) for op in keys_in(finding.messages))

        await_failure(target, LONGEST_START - target.age)
        missing = []
        for real_key in target.prober.own_keys():
            key, _ = to_loopback(real_key, "")  # as it would appear in the case
            if key_pattern(key) not in expected:
                missing.append(key)
        return missing
