# SPDX-License-Identifier: GPL-2.0-or-later
"""Counts the messages of a live capture, and answers Prometheus."""

from collections.abc import Callable

from prometheus_client.metrics_core import Metric as Family

from scapy_chitchat.analysis.feed import Poll
from scapy_chitchat.capture import CapturedMessage, Counters
from scapy_chitchat.metrics.families import families
from scapy_chitchat.metrics.server import Server
from scapy_chitchat.metrics.tally import Tally
from scapy_chitchat.sightings import Sightings


class MetricsExporter:
    """Counts messages, and serves the counts as metrics over HTTP."""

    def __init__(
        self,
        server: Server,
        counters: Counters,
        say: Callable[[str], None],
        *,
        per_node: bool = False,
        poll: Poll | None = None,
    ) -> None:
        """``counters``: the frames that were read and lost. ``say``: gets each line for the user."""
        self._server = server
        self._counters = counters
        self._say = say
        self._per_node = per_node
        self._sightings = Sightings(live=True)
        self._tally = Tally()
        self._tally.start_with(poll)
        self._overflow_said = False
        self.url = server.url

    def start(self) -> None:
        """Start the server in a thread. Drop privileges first, or the thread will keep its capabilities."""
        self._server.start()
        if not self._server.is_loopback:
            self._say(f"the metrics are also reachable from other machines: {self.url}")

    def take(self, sighting: CapturedMessage) -> None:
        """Take a captured message. Count it a little later, because earlier messages may still arrive after it."""
        for message in self._sightings.take(sighting):
            self._tally.take(message)

    def answer(self, dropped: Callable[[], int], now: int) -> None:
        """Answer the HTTP requests that have arrived. ``now``: the time in nanoseconds since the epoch.

        ``dropped``: returns how many frames the kernel has dropped. It is only called if there is a request.
        """
        self._server.questions.answer(lambda: self._current_families(dropped(), now))

    def _current_families(self, dropped: int, now: int) -> list[Family]:
        # Sightings removes clock jumps from the times of the messages, so we have to remove them from ours too.
        self._tally.clock_ahead = self._sightings.clock_ahead()
        now -= self._tally.clock_ahead
        for message in self._sightings.release(now):
            self._tally.take(message)
        self._tally.copies = self._sightings.copies()
        self._sightings.allow_for_clocks(self._counters)
        current = families(self._tally, self._counters, dropped, now, per_node=self._per_node)
        if self._tally.labels.overflowed and not self._overflow_said:
            self._overflow_said = True
            own = len(self._tally.labels.known)
            self._say(f"only {own} clusters get their own metrics; the rest are added together")
        return current
