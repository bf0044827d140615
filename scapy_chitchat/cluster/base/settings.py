# SPDX-License-Identifier: GPL-2.0-or-later
"""The settings of an engine: those of the nodes that no message shows, and which versions to follow."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Literal

import msgspec

RulesName = Literal["0.9", "0.10.0", "0.10.1", "0.11.2"]
"""The versions of the crate from which on nodes treat sections differently. ``0.10.1`` means 0.10.1 to 0.11.1, and
``0.11.2`` means 0.11.2 to 0.13."""


class Settings(msgspec.Struct, frozen=True, kw_only=True):
    """Settings of the nodes that no message shows, and the versions to follow. The defaults are those of the crate."""

    interval: float | None = None
    """The seconds between the gossip rounds of a node; None: the median of the rounds in the capture."""
    initial_interval: float | None = None
    """The failure detector's ``initial_interval`` in seconds; None: 5, or what a cluster of up to four nodes shows."""
    threshold: float = 8.0
    """The failure detector's ``phi_threshold``."""
    window: int = 1000
    """The failure detector's ``sampling_window_size``."""
    max_interval: float = 10.0
    """The failure detector's ``max_interval`` in seconds. Longer intervals are not recorded."""
    dead_grace: float | None = None
    """The ``dead_node_grace_period`` in seconds; None: estimated when a dead node leaves the digests."""
    rules: RulesName | None = None
    """How nodes treat a section; None: like 0.11.2 to 0.13, until a node shows that it has other rules."""
    follow: tuple[str, str | Sequence[str]] | None = None
    """The versions to follow: a pattern for their key, and one or several for their node_id, as in ``fnmatch``."""
    follow_limit: int = 1000
    """The number of followed versions that are remembered. If there are more, the oldest are dropped."""
