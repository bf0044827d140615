# SPDX-License-Identifier: GPL-2.0-or-later
"""The work of ``fuzz minimize``: reduces a stored finding further, or finds its cause."""

from __future__ import annotations

from collections.abc import Callable
from copy import copy
from pathlib import Path

from scapy_chitchat.fuzz.findings.finding import CampaignFinding, write_finding
from scapy_chitchat.fuzz.findings.trial import CONFIRM_SECONDS, Trial, confirm_finding, failing_form, narrow_finding
from scapy_chitchat.fuzz.search.culprits import plain_members, with_cause
from scapy_chitchat.fuzz.targets.target import Target


class Minimization:
    """Makes the case of a finding smaller on fresh targets."""

    def __init__(self, finding: CampaignFinding, target: Target) -> None:
        self.stored = copy(finding)
        """The finding as it was read from its folder."""
        self.finding = finding
        """Its best form so far, also if ``run`` was interrupted."""
        self._target = target

    def run(self, seconds: float, tell: Callable[[str], None]) -> None:
        """Reduce the case for at most ``seconds``. ``tell``: gets what is being done. Raises TargetDownError."""
        target = self._target
        trial = Trial(target, self.finding)
        trial.start()
        trial.require_check()
        tell("waiting for timers of the application")
        failing = failing_form(target, self.finding)
        self.finding = failing or self.finding
        if not self.finding.deviations:
            narrow_finding(self.finding, target, (), seconds, tell)
        elif failing:
            if not failing.cause:
                self.finding = with_cause(failing, target, seconds, tell)
            confirm_finding(self.finding, target, CONFIRM_SECONDS, tell)
        else:
            self.finding.reproduced = 0
            self.finding.tries = 1
        self.finding.spawn = target.command
        self.finding.check = target.check
        self.finding.to = target.address_text

    @property
    def lacks_control(self) -> bool:
        """True if no further run can prove a cause, because the case has members, but no plain one."""
        return bool(self.finding.deviations) and not plain_members(self.finding)

    def save(self) -> None:
        """Replace the stored finding, unless its case is unchanged and has not failed."""
        if self.finding.reproduced or self.finding.messages != self.stored.messages:
            write_finding(self.finding, Path(self.stored.folder))
