# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs the cases that a test passes to ``assert_survives``. How a case is run depends on what it is:

    Case                                   How it is run
    a saved finding                        replayed on fresh nodes, as by ``fuzz reproduce``
    the test's own, with live members      replayed in the same way, starting with the running node
    the test's own, with pauses            sent by the campaign, and again at the end with longer pauses
    the test's own, reusing a version      sent by the campaign, and again at the end to a fresh node
    anything else                          sent by the campaign

A replay with live members doesn't check the node's state, so if there are oracles, the campaign sends that case too.
A case that contains other machines' addresses normally mustn't be sent. The campaign only counts it as kept back.

The campaign records a failure as a finding, which ``assert_survives`` reports afterwards. A replay raises
AssertionError straight away. Either way, the test is left with a running node.
"""

from collections.abc import Iterable, Iterator
from contextlib import closing, suppress
from copy import copy
from operator import methodcaller

from scapy_chitchat.fuzz.failures.failure import Failure
from scapy_chitchat.fuzz.failures.titles import title_of
from scapy_chitchat.fuzz.findings.finding import (
    CampaignFinding,
    about_failing_alone,
    fails_alone,
    store_reproduced,
    withdraw_blame,
)
from scapy_chitchat.fuzz.findings.idle_control import FailsAloneError
from scapy_chitchat.fuzz.findings.known import accepts_failure, subject_of
from scapy_chitchat.fuzz.findings.trial import FIRM_TRIES, require_reproduced
from scapy_chitchat.fuzz.log import last_lines
from scapy_chitchat.fuzz.oracles.delayed_failures import with_longer_pauses
from scapy_chitchat.fuzz.process import TargetDownError
from scapy_chitchat.fuzz.strategies.pause import count_messages, pause_seconds
from scapy_chitchat.fuzz.strategies.registry import Case, CaseMessages
from scapy_chitchat.fuzz.strategies.variation import as_new_generations
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.fuzz.workflows.campaign import Campaign
from scapy_chitchat.fuzz.workflows.reproduction import target_for, try_again
from scapy_chitchat.testing.given_cases import GIVEN, as_finding, given_case, simulated_members
from scapy_chitchat.testing.reused_versions import VersionHistory
from scapy_chitchat.util.text import printable

# When the node fails a test, pytest should show the user's test and the node's panic rather than this module's source.
__tracebackhide__ = methodcaller("errisinstance", (AssertionError, TargetDownError))


class GivenRun:
    """Runs a test's cases against the campaign's target, and counts them in the campaign's progress."""

    def __init__(self, campaign: Campaign, versions: VersionHistory | None) -> None:
        """``versions``: what the test's earlier cases have sent, or None if no case may get a fresh node."""
        self._campaign = campaign
        self._versions = versions
        self._target = campaign.target

    def run(self, cases: Iterable[CampaignFinding | Case]) -> None:
        """Run the cases in order, until one fails. Raises AssertionError if a replay fails."""
        self._target.begin_oracles()
        self._campaign.run_cases(self._replay_or_yield(cases))

    def _replay_or_yield(self, cases: Iterable[CampaignFinding | Case]) -> Iterator[Case]:
        """Replay the cases that need it, and yield the others for the campaign to send.

        This is a generator so that both kinds run in the test's order, and so that the campaign can stop at a failure.
        """
        to_repeat_slowly = []
        to_repeat_alone = []
        for case in cases:
            if isinstance(case, CampaignFinding):
                self._replay_finding(case)
                continue
            if _needs_slow_repeat(case) and not self._needs_member_replay(case):
                to_repeat_slowly.append(case.messages)
            if for_fresh_node := self._note_versions(case):
                to_repeat_alone.append(for_fresh_node)
            yield from self._replay_members_or_yield(case)
        for messages in to_repeat_slowly:
            yield self._slow_version(messages)
        for number, messages in enumerate(to_repeat_alone):
            # Only the shared node gets time for its timers, or a long list of values would take many minutes.
            if not self._campaign.replace_node(is_patient=number == 0):
                return
            yield from self._replay_members_or_yield(given_case(messages))

    def _replay_members_or_yield(self, case: Case) -> Iterator[Case]:
        if not self._needs_member_replay(case):
            yield case
            return
        finding = as_finding(case.messages, self._target)
        if self._target.oracles:
            yield case
        self._replay_members(finding)

    def _note_versions(self, case: Case) -> CaseMessages | None:
        """Return what to send to a fresh node if the shared one will ignore a part of this case, and otherwise None."""
        if self._versions is None or case.strategy != GIVEN or not self._target.may_send(case.messages):
            return None
        return self._versions.add(case.messages)

    def _needs_member_replay(self, case: Case) -> bool:
        """Return True for a test's own case with live members, unless it may not be sent."""
        if case.strategy != GIVEN or not simulated_members(case.messages):
            return False
        return self._target.may_send(case.messages)

    def _slow_version(self, messages: CaseMessages) -> Case:
        """Return a case with pauses that are long enough for any timer, and with members that are new to the node."""
        target = self._target
        known_members = target.prober.ask_all().generations
        renewed = as_new_generations(messages, known_members, target.prober.context.receiver)
        return given_case(with_longer_pauses(renewed))

    # --- replays ---

    def _replay_members(self, finding: CampaignFinding) -> None:
        """Replay a test's own case with live members, which ``as_finding`` has wrapped in a finding."""
        target = self._target
        try:
            failure = next(try_again(target, finding, tries=1, is_started=True))
        except FailsAloneError as error:
            finding, failure = _without_blame(finding, error)
        has_healthy_node = not failure and bool(target.launcher.process)
        # The oracles compare a node with its initial state, which they don't record for a node that the replay starts.
        needs_baseline = bool(target.oracles)
        if not has_healthy_node or needs_baseline:
            target.start()
        self._assert_passed(finding, failure)

    def _replay_finding(self, finding: CampaignFinding) -> None:
        """Replay a saved finding. The test's node is stopped in the meantime, because the replay uses its address."""
        if finding.check and not self._target.launcher.check:
            raise ValueError(f"the finding needs check= or --chitchat-check; its check was: {printable(finding.check)}")
        self._target.end()
        try:
            with closing(self._replay_target(finding)) as replay_target:
                failure = _first_failure(replay_target, finding)
        except FailsAloneError as error:
            finding, failure = _without_blame(finding, error)
        except TargetDownError:  # not a ``finally``, which would also start a node after Ctrl-C
            self._target.start()
            raise
        self._target.start()
        self._assert_passed(finding, failure)

    def _replay_target(self, finding: CampaignFinding) -> Target:
        """Return a new Target that runs the test's command, with the oracles and neighbours that a finding needs."""
        launcher, prober = self._target.launcher, self._target.prober
        cluster_id = prober.context.cluster_id if prober.knows_cluster else None
        target = target_for(
            finding, launcher.address, launcher.command, cluster_id, prober.patience, allow_remote=False
        )
        target.launcher.start_timeout = launcher.start_timeout
        target.launcher.check = launcher.check
        return target

    def _assert_passed(self, finding: CampaignFinding, failure: Failure | None) -> None:
        """Count a replay, and raise AssertionError if it ended in a failure that the test doesn't list as known."""
        campaign = self._campaign
        campaign.progress.cases += 1
        campaign.progress.messages += count_messages(finding.messages)
        if not failure:
            return
        subject = subject_of(finding) if finding.is_like(failure.group) else ""
        if not accepts_failure(campaign.plan.known, failure, subject):
            raise AssertionError(_describe_replay(finding, failure))


def _first_failure(target: Target, finding: CampaignFinding) -> Failure | None:
    """Try a finding on fresh nodes until one fails. Raises TargetDownError if they pass, but that proves nothing."""
    for tries, failure in enumerate(try_again(target, finding, FIRM_TRIES), 1):
        if not failure:
            continue
        is_first_reproduction = not finding.reproduced and finding.is_like(failure.group)
        if finding.folder and is_first_reproduction:  # record it, so that a later pass proves the fix
            with suppress(OSError, ValueError):  # a problem with the folder must not hide the failure
                store_reproduced(finding, 1, tries)
        return failure
    require_reproduced(finding)
    return None


def _without_blame(finding: CampaignFinding, error: FailsAloneError) -> tuple[CampaignFinding, Failure]:
    """Return a copy of the test's finding that blames no message, and the failure of the idle node."""
    unblamed = copy(finding)
    withdraw_blame(unblamed, error.failure.stderr)
    return unblamed, error.failure


def _describe_replay(finding: CampaignFinding, failure: Failure) -> str:
    if fails_alone(finding):
        return "\n  ".join(map(printable, [title_of(failure.group), *about_failing_alone(failure.stderr)]))
    lines = [title_of(failure.group)]
    if finding.is_like(failure.group):
        lines = [finding.title, *finding.details]
    if finding.folder:
        lines.append(f"the case is in {finding.folder}")
    if failure.stderr.strip():
        lines += ["the node's log:", *last_lines(failure.stderr)]
    return "\n  ".join(map(printable, lines))


def _needs_slow_repeat(case: Case) -> bool:
    """Return True for a test's own case that has a pause, and isn't just that pause."""
    return case.strategy == GIVEN and len(case.messages) > 1 and pause_seconds(case.messages) > 0
