# SPDX-License-Identifier: GPL-2.0-or-later
"""The options that the commands about clusters share: for times, and for the nodes' settings."""

from dataclasses import dataclass
from typing import Annotated, ClassVar, cast, get_args

from scapy_chitchat.cli.common import WrongUsage
from scapy_chitchat.cli.declarations import Option
from scapy_chitchat.cli.options.shared import OUTPUT
from scapy_chitchat.cluster import Settings
from scapy_chitchat.cluster.base.settings import RulesName
from scapy_chitchat.util.text import Patterns
from scapy_chitchat.util.times import Zone
from scapy_chitchat.wire.protocol import NEWEST_RELEASE


def check_rules(value: str) -> str:
    """Return the value of ``--rules``, a chitchat version, unchanged. Raises ValueError if the version is unknown."""
    known = get_args(RulesName)
    if value and value not in known:
        raise ValueError(
            f"{value!r} is not one of {', '.join(known)}; for a newer version, use the closest earlier one"
        )
    return value


@dataclass(frozen=True)
class Times:
    """The options for printing times as dates. Without them, times are seconds since the first message."""

    PANEL: ClassVar[str] = OUTPUT
    utc: Annotated[bool, Option("--utc", "Print times as dates in UTC.")] = False
    local: Annotated[bool, Option("--local", "Print times as dates in the local time zone.")] = False

    def __post_init__(self) -> None:
        if self.utc and self.local:
            raise WrongUsage("choose one of --utc and --local")

    @property
    def zone(self) -> Zone:
        """Return how times are printed: "utc" or "local" as dates, "start" as seconds since the first message."""
        if self.utc:
            return "utc"
        if self.local:
            return "local"
        return "start"


@dataclass(frozen=True)
class DetectorOptions:
    """The options for node settings that never appear in messages, such as the failure detector's."""

    PANEL: ClassVar[str] = "Node settings"
    interval: Annotated[
        float,
        Option("--interval SECONDS", "The time between gossip rounds. By default, it is measured from the traffic."),
    ] = 0.0
    initial_interval: Annotated[
        float,
        Option(
            "--initial-interval SECONDS",
            "The heartbeat interval that the failure detector assumes at first. The default is 5, unless it can be "
            "measured from the traffic.",
        ),
    ] = 0.0
    phi_threshold: Annotated[
        float, Option("--phi-threshold PHI", "A node is considered dead when its phi exceeds this.", max=None)
    ] = 8.0
    sampling_window: Annotated[
        int, Option("--sampling-window N", "How many heartbeat intervals the failure detector keeps.", min=1, max=None)
    ] = 1000
    dead_grace: Annotated[
        float,
        Option(
            "--dead-grace SECONDS", "How long a dead node is remembered. By default, this is measured from the traffic."
        ),
    ] = 0.0
    rules: Annotated[
        str,
        Option(
            "--rules VERSION",
            "Which chitchat version's rules the nodes follow when they apply deltas: 0.9, 0.10.0, 0.10.1 (up to "
            f"0.11.1) or 0.11.2 (up to {NEWEST_RELEASE}). By default, 0.11.2 is assumed until a node is seen to follow "
            "older rules.",
            callback=check_rules,
        ),
    ] = ""

    def settings(self, follow: tuple[str, Patterns] | None = None, follow_limit: int = 0) -> Settings:
        """Return the cluster engine's settings. Options that weren't given become None, so the engine estimates them.

        To record how key versions spread, pass ``follow``: a pattern for the key, and one for its owner's node ID.
        ``follow_limit`` is how many of the most recent versions to keep.
        """
        return Settings(
            interval=self.interval or None,
            initial_interval=self.initial_interval or None,
            threshold=self.phi_threshold,
            window=self.sampling_window,
            dead_grace=self.dead_grace or None,
            rules=cast("RulesName | None", self.rules or None),
            follow=follow,
            follow_limit=follow_limit,
        )
