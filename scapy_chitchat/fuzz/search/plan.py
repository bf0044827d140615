# SPDX-License-Identifier: GPL-2.0-or-later
"""The plan of a campaign, and its progress."""

import time
from collections import Counter
from collections.abc import Collection
from dataclasses import dataclass, field
from math import inf

from scapy_chitchat.fuzz.findings.finding import CampaignFinding
from scapy_chitchat.fuzz.findings.known import Known
from scapy_chitchat.fuzz.strategies.registry import STRATEGIES
from scapy_chitchat.util.arguments import check_number, check_type


@dataclass(frozen=True)
class Plan:
    """The options of a campaign: which cases it sends, how many, how fast and for how long."""

    seed: int = 1
    """The random seed. Change it to get different cases."""
    strategies: tuple[str, ...] = ()
    """Strategy names, as printed by ``fuzz list``. If empty, all strategies are used."""
    cases: int | None = None
    """Stop after this many cases."""
    seconds: float | None = None
    """Stop after this many seconds."""
    rate: float = 20_000.0
    """The maximum number of messages per second."""
    stop_on_first: bool = False
    """Whether to stop at the first finding."""
    narrow_seconds: float = 60.0
    """The maximum time to spend minimizing one case."""
    known: Known = field(default_factory=Known)
    """Known findings, such as ``Known("crate")``. They are counted, but aren't minimized and don't stop the
    campaign."""

    def __post_init__(self) -> None:
        """Raise TypeError or ValueError for an invalid argument."""
        check_number("seed", self.seed, -inf, whole=True)
        names: object = self.strategies or ()
        if isinstance(names, str) or not isinstance(names, Collection):
            raise TypeError(f"strategies must be a list of names, not {names!r}")
        for name in names:
            if name not in list(STRATEGIES):
                raise ValueError(f"strategies: {name!r} is not one of {', '.join(STRATEGIES)}")
        if self.cases is not None:
            check_number("cases", self.cases, 0, whole=True)
        if self.seconds is not None:
            check_number("seconds", self.seconds, 0)
        check_number("rate", self.rate, 0.001)
        check_type("stop_on_first", self.stop_on_first, int, "True or False")
        check_number("narrow_seconds", self.narrow_seconds, 0)
        check_type("known", self.known, Known, 'a Known, such as Known("crate")')


@dataclass
class CampaignProgress:
    """What a fuzzing run has sent and found so far."""

    cases: int = 0
    """The number of cases that were sent."""
    messages: int = 0
    """The number of messages in those cases."""
    kept_back: int = 0
    """The number of cases that weren't sent because they have addresses that are remote or can't be checked."""
    by_strategy: Counter[str] = field(default_factory=Counter)
    findings: list[CampaignFinding] = field(default_factory=list)
    """The distinct failures, including known ones."""
    suspicions: Counter[str] = field(default_factory=Counter)
    """State check failures that couldn't be reproduced on a fresh node, as a count per group."""
    doing: str = ""
    started: float = field(default_factory=time.monotonic)
    narrowing: float = 0.0
    """Seconds in which no cases ran, because we were reducing a case or starting a node."""
    reducing: float = 0.0
    """The part of ``narrowing`` spent reducing and confirming cases, including the restarts that this needs."""
    preparing: float = 0.0
    """Seconds that the node took to start for the first time. They aren't included in ``seconds``."""

    @property
    def starting(self) -> float:
        """Seconds spent restarting the node between cases."""
        return max(self.narrowing - self.reducing, 0.0)

    @property
    def sending(self) -> float:
        """Seconds in which cases ran."""
        return self.seconds - self.narrowing

    @property
    def seconds(self) -> float:
        """Seconds since the target was first ready for cases."""
        return time.monotonic() - self.started

    @property
    def rate(self) -> float:
        """Cases per second, not counting the time spent reducing cases and starting nodes."""
        return self.cases / max(self.sending, 0.001)
