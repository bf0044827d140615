# SPDX-License-Identifier: GPL-2.0-or-later
"""Keeps simulated members alive while the fuzzer waits, by sending their heartbeats until their case lets them die."""

import time
from collections.abc import Callable, Iterator, Mapping, Sequence

from scapy_chitchat.fuzz.strategies.heartbeats import PULSE, Heartbeats, heartbeat_message, with_grouped_heartbeats
from scapy_chitchat.records.classes import NodeDigest
from scapy_chitchat.records.identity import ChitchatId


class Pulse:
    """Tracks which simulated members are live. ``tell``: sends the node a datagram. ``known``: returns its digest."""

    def __init__(self, tell: Callable[[bytes], None], known: Callable[[], Mapping[ChitchatId, NodeDigest]]) -> None:
        self.live: tuple[ChitchatId, ...] = ()
        self.heartbeat = 1
        """The latest heartbeat. All members share this counter, which increases by one per heartbeat message."""
        self._tell = tell
        self._known = known
        self._due = 0.0

    def follow(self, messages: Sequence[bytes]) -> Iterator[bytes]:
        """Yield a case's messages with up-to-date heartbeats, and keep track of which members they leave live."""
        for item in with_grouped_heartbeats(messages):
            if isinstance(item, Heartbeats):
                self.live = item.live_after(self.live)
                yield from (self._next_message(item.members) for _ in range(item.times))
            else:
                yield item

    def beat(self) -> None:
        """Send a heartbeat for the live members if one is due. Call this frequently during every wait."""
        if self.live and time.monotonic() >= self._due:
            self._due = time.monotonic() + PULSE
            self._tell(self._next_message(self.live))

    def stop(self) -> None:
        """Forget all members, because the node has been stopped."""
        self.live = ()

    def _next_message(self, members: Sequence[ChitchatId]) -> bytes:
        self.heartbeat += 1
        return heartbeat_message(members, self.heartbeat, self._known())
