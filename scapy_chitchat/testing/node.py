# SPDX-License-Identifier: GPL-2.0-or-later
"""A node that a test starts, and the hostile messages that it has to survive."""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path

from scapy_chitchat.capture import read_messages
from scapy_chitchat.fuzz import Case, CaseMessages, Context
from scapy_chitchat.fuzz.findings.finding import CampaignFinding
from scapy_chitchat.fuzz.findings.known import Known
from scapy_chitchat.fuzz.oracles import all_oracles
from scapy_chitchat.fuzz.oracles.delayed_failures import with_longer_pauses
from scapy_chitchat.fuzz.strategies.pause import pause_seconds
from scapy_chitchat.fuzz.strategies.variation import as_new_generations, with_loopback_values
from scapy_chitchat.fuzz.targets.launcher import START_SECONDS
from scapy_chitchat.fuzz.targets.port import free_address
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.fuzz.workflows.campaign import Campaign, CampaignProgress, Plan
from scapy_chitchat.replay.messages import Messages
from scapy_chitchat.replay.pace import Pace
from scapy_chitchat.replay.rewrite import LoopbackAddresses, Rewriting
from scapy_chitchat.util.text import printable


class NodeUnderTest:
    """A node that is started by a command, in which ``{listen}`` stands for its address. Use this as a context manager.

    If the node fails, the smallest case is written to a folder below ``findings``, and the node is started again. No
    message is sent that contains addresses beyond this machine's loopback.
    """

    def __init__(
        self,
        command: str,
        *,
        cluster_id: str | None = None,
        findings: Path = Path("findings"),
        patience: float = 5.0,
        start_timeout: float = START_SECONDS,
        check: str = "",
    ) -> None:
        """``cluster_id``: None to learn it from the node. ``patience``: seconds without an answer that are a failure.

        ``findings``: the folder for the cases that make the node fail. It is created when it is needed.
        ``start_timeout``: how many seconds the node may take to start and answer. ``check``: a command that exits
        with 0 if the application at ``{listen}`` is ready and works.

        Raises ValueError for a command without ``{listen}``, and TargetDownError if the node does not start or answer.
        """
        if "{listen}" not in command:
            raise ValueError(f"{command!r} has no {{listen}}: put it where the command has the node's address")
        self._target = Target(free_address(("127.0.0.1", 0)), command, cluster_id, patience)
        self._target.start_timeout, self._target.check = start_timeout, check
        self._findings = findings
        try:
            self._target.start()
        except BaseException:
            self._target.close()
            raise

    @property
    def address(self) -> str:
        """The node's address, as HOST:PORT."""
        return self._target.address_text

    @property
    def context(self) -> Context:
        """The node's identity and cluster_id, for the function ``cases``."""
        return self._target.context

    def __enter__(self) -> NodeUnderTest:
        return self

    def __exit__(self, *exc: object) -> None:
        self._target.close()

    def assert_survives(
        self,
        cases: int | Iterable[Case | CaseMessages | bytes],
        *,
        seed: int = 1,
        strategies: Sequence[str] = (),
        known: Iterable[str] = (),
        state: bool = False,
        capture: str | Path | None = None,
    ) -> CampaignProgress:
        """Send cases. If the node fails, raise an AssertionError that names the finding and the folder of its case.

        The call waits for timers of the application, which takes 10 s for given cases and about a minute for a count.

        ``cases``: the cases, or how many to generate with ``seed`` and ``strategies``. ``known``: findings that are no
        failure, by place or symptom, with wildcards; ``"crate"`` stands for those of the published crate. ``state``:
        True to check the node's state and costs, too. ``capture``: a file whose keys and messages generated cases use.
        Raises ValueError if there is no case, if all contain addresses of other machines, or if
        the state cannot be checked.
        """
        if state and not self._target.knows_cluster:
            raise ValueError("the node's state cannot be checked, because its cluster_id is unknown")
        self._target.oracles = all_oracles() if state else ()
        count = cases if isinstance(cases, int) else None
        plan = Plan(seed, tuple(strategies), count, stop_on_first=True, known=Known(known))
        captured = [message.data for message in read_messages(capture)] if capture else []
        if capture and not captured:
            raise ValueError(f"{capture} has no chitchat message")
        campaign = Campaign(self._target, plan, self._findings / f"{time.time_ns()}", captured=captured)
        campaign.is_patient = True
        if count is not None and count > 0:
            campaign.run()
        elif not isinstance(cases, int):
            self._target.begin_oracles()
            campaign.run_cases(self._with_slow_repeats(cases))
        if not campaign.progress.cases:
            why = "all cases name addresses beyond this machine's loopback"
            raise ValueError(f"nothing was sent: {why if campaign.progress.kept_back else 'there is no case'}")
        findings = [finding for finding in campaign.progress.findings if finding.fails]
        assert not findings, "\n".join(map(_describe, findings))
        return campaign.progress

    def _with_slow_repeats(self, cases: Iterable[Case | CaseMessages | bytes]) -> Iterator[Case]:
        """Yield the cases. Those that a test has given with pauses follow once more, slowly enough for any timer."""
        paused = []
        for case in cases:
            if not isinstance(case, Case):
                case = _as_case(case)
                paused += [case.messages] if pause_seconds(case.messages) else []
            yield case
        for messages in paused:
            known = self._target.ask_all().generations
            yield _as_case(with_longer_pauses(as_new_generations(messages, known, self.context.receiver)))

    def replay_capture(self, *captures: str | Path, rewriting: Rewriting | None = None) -> CampaignProgress:
        """Send the messages of captures as fast as the node reads them. Raises AssertionError if the node fails.

        ``captures``: paths of files. ``rewriting``: a ``scapy_chitchat.replay.Rewriting`` with the changes to make. By
        default, the messages get the node's cluster_id and loopback addresses. Those in values are always moved.
        """
        if rewriting is None:
            taken_addresses = {str(self._target.address[0])}
            rewriting = Rewriting(self.context.cluster_id, loopback=LoopbackAddresses(taken_addresses))
        messages = Messages(captures, rewriting=rewriting, pace=Pace(asap=True))
        return self.assert_survives(with_loopback_values([message.data]) for message in messages)


def _describe(finding: CampaignFinding) -> str:
    size = f"{finding.repetitions}; {finding.extent}; in {finding.folder}"
    lines = [printable(finding.title), *finding.details, printable(size)]
    if finding.of_crate:
        lines.append('this is a known failure of the chitchat crate; known="crate" accepts those')
    return "\n  ".join(lines)


def _as_case(messages: CaseMessages | bytes) -> Case:
    """Return a case that consists of one or several messages from a test."""
    return Case("given", 0, 0, (messages,) if isinstance(messages, bytes) else tuple(messages))
