# SPDX-License-Identifier: GPL-2.0-or-later
"""The work of ``fuzz reproduce``: tries a stored finding again, to see whether its bug is still there."""

import time
from collections.abc import Callable, Iterator
from dataclasses import replace

from scapy_chitchat.fuzz.failures.failure import Failure
from scapy_chitchat.fuzz.findings.finding import CampaignFinding, has_simulated_members
from scapy_chitchat.fuzz.findings.timing import patient_trials
from scapy_chitchat.fuzz.findings.trial import FIRM_TRIES, Trial
from scapy_chitchat.fuzz.oracles import watched_target
from scapy_chitchat.fuzz.targets.prober import PATIENCE
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.net.udp import Address

MINUTE = 60.0
"""To save time, a passing case isn't tried again after this many seconds, unless the user asked for extra tries."""


def target_for(
    finding: CampaignFinding,
    address: Address,
    command: str,
    cluster_id: str | None,
    patience: float,
    *,
    allow_remote: bool,
) -> Target:
    """Return a target like the one on which the finding occurred. See Target for the other arguments.

    The finding's own commands aren't used, because its folder may have come from someone else.
    """
    if patience == PATIENCE:
        patience = finding.timeout or PATIENCE
    nodes = finding.nodes if "{seed}" in command else 1
    target = watched_target(address, command, cluster_id, patience, nodes, allow_remote=allow_remote)
    if cluster_id is None:  # a first guess: if the node refuses it, the right one is learned
        target.prober.context = replace(target.prober.context, cluster_id=finding.cluster_id)
    return target


def seconds_to_pass(target: Target, finding: CampaignFinding) -> float:
    """Return about how long the first try takes if the bug is fixed, without the starts of the node."""
    return sum(trial.seconds for trial in patient_trials(target, finding))


def try_again(
    target: Target,
    finding: CampaignFinding,
    tries: int,
    on_trial: Callable[[], None] = lambda: None,
    *,
    is_started: bool = False,
) -> Iterator[Failure | None]:
    """Yield the outcome of each try: a failure, or None. Raises TargetDownError if the failure can't be detected.

    The first try runs the slow, patient trials. If one of those fails, later tries repeat it. Otherwise they use the
    finding's own timing. Raises FailsAloneError if a try fails like the finding, but so does a node that gets no case.

    ``on_trial``: called before each start of the target, to show progress. ``is_started``: begin with the running node.
    """
    trials = list(patient_trials(target, finding))
    use_running_node = is_started
    failing_trial = None
    is_flaky = 0 < finding.reproduced < finding.tries
    may_stop = has_simulated_members(finding) and tries <= FIRM_TRIES and not is_flaky
    until = time.monotonic() + MINUTE
    for _ in range(tries):
        failure = None
        for trial in trials:
            on_trial()
            failure = trial.try_stored_case(use_running_node=use_running_node)
            use_running_node = False
            if failure:
                failing_trial = trial
                break
            trial.require_detectable()
        yield failure
        trials = [failing_trial or Trial(target, finding)]
        if may_stop and not failing_trial and time.monotonic() + trials[0].seconds > until:
            return
