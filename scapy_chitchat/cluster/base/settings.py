# SPDX-License-Identifier: GPL-2.0-or-later
"""The engine's settings: node configuration that can't be seen in the messages, and which keys to follow."""

from collections.abc import Sequence
from typing import Literal

import msgspec

RulesName = Literal["0.9", "0.10.0", "0.10.1", "0.11.2"]
"""The chitchat versions that changed how a node applies a section. ``0.10.1`` covers 0.10.1 to 0.11.1, and ``0.11.2``
covers all later releases."""


class Settings(msgspec.Struct, frozen=True, kw_only=True):
    """Node settings that can't be seen in the messages, and which keys to follow. The defaults match the crate's."""

    interval: float | None = None
    """The gossip interval in seconds. By default, the median interval in the capture is used."""
    initial_interval: float | None = None
    """The failure detector's ``initial_interval`` in seconds. By default it is 5, unless it can be measured, which is
    only possible in a cluster of up to four nodes."""
    threshold: float = 8.0
    """The failure detector's ``phi_threshold``."""
    window: int = 1000
    """The failure detector's ``sampling_window_size``."""
    max_interval: float = 10.0
    """The failure detector's ``max_interval`` in seconds. Longer intervals are not recorded."""
    dead_grace: float | None = None
    """The ``dead_node_grace_period`` in seconds. By default, it is estimated when a dead node leaves the digests."""
    rules: RulesName | None = None
    """Which chitchat version's rules to assume for applying deltas: "0.9", "0.10.0", "0.10.1" or "0.11.2". By default,
    nodes are assumed to behave like 0.11.2 and later until one of them is seen to behave differently."""
    follow: tuple[str, str | Sequence[str]] | None = None
    """The keys to follow, as a pair: a key pattern, and one or more node ID patterns. Both use ``fnmatch`` syntax."""
    follow_limit: int = 1000
    """The maximum number of followed versions to remember. The oldest are dropped first."""
