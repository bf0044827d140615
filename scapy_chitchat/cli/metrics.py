# SPDX-License-Identifier: GPL-2.0-or-later
"""``sniff --metrics``: its options, and the exporter that counts messages and answers Prometheus."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Annotated, ClassVar

from scapy_chitchat.capture import CapturedMessage, Counters
from scapy_chitchat.capture.live import LiveSource
from scapy_chitchat.cli.common import CommandFailed, WrongUsage, complain, want_extra
from scapy_chitchat.cli.declaring import Option
from scapy_chitchat.net.addresses import split_address

if TYPE_CHECKING:
    from prometheus_client.metrics_core import Metric as Family

    from scapy_chitchat.cluster import Cluster, Event

_LOOPBACK = "127.0.0.1"


def _host_and_port(address: str) -> tuple[str, int]:
    """Split the value of ``--metrics``. Raises ValueError if it is neither ``HOST:PORT`` nor a port."""
    host, port = split_address(f"{_LOOPBACK}:{address}" if address.isdecimal() else address)
    if not host or port is None:
        raise ValueError(f"{address!r} is not HOST:PORT; a port alone is on {_LOOPBACK}")
    return host, port


def _check_address(value: str) -> str:
    if value:
        _host_and_port(value)
    return value


@dataclass(frozen=True)
class Metrics:
    """The options for metrics, which Prometheus reads over HTTP."""

    PANEL: ClassVar[str] = "Metrics"
    metrics: Annotated[
        str,
        Option(
            "--metrics HOST:PORT",
            f"Serve metrics for Prometheus at this address; a port alone is on {_LOOPBACK}. Messages are then only "
            "printed with -v, --json or --fields.",
            callback=_check_address,
        ),
    ] = ""
    per_node: Annotated[bool, Option("--per-node", "With --metrics: add metrics for each node, up to 1,000 nodes.")] = (
        False
    )

    def __post_init__(self) -> None:
        if self.per_node and not self.metrics:
            raise WrongUsage("--per-node needs --metrics")


class MetricsExporter:
    """Counts messages, and serves the counts as metrics over HTTP."""

    def __init__(self, options: Metrics, counters: Counters) -> None:
        """Open the server's socket at the address of ``--metrics``. ``counters`` has the frames read and lost."""
        want_extra("--metrics", "metrics", "prometheus_client")
        from scapy_chitchat.metrics.families import families
        from scapy_chitchat.metrics.server import Server
        from scapy_chitchat.metrics.tally import Tally
        from scapy_chitchat.sightings import Sightings

        self._families, self._per_node, self._counters = families, options.per_node, counters
        self._tally = Tally()
        self._sightings = Sightings(live=True)
        self._overflow_said = False
        try:
            self._server = Server(*_host_and_port(options.metrics))
        except (OSError, UnicodeError) as error:
            why = getattr(error, "strerror", None) or "no such name"
            raise CommandFailed(f"--metrics {options.metrics}: {why}; choose another address") from None
        self.url = self._server.url

    def start(self) -> None:
        """Start the server in a thread. Drop privileges before: the thread would keep its capabilities."""
        self._server.start()
        if not self._server.is_loopback:
            complain(f"other machines can read the metrics, too: {self.url}")

    def poll_with(self, poll: Callable[[Cluster], list[Event]]) -> None:
        """Pass the engine to ``poll`` after each message, to tell it what a probe has learned."""
        self._tally.poll = poll

    def take(self, sighting: CapturedMessage) -> None:
        """Take a captured message. Count it a little later, because earlier messages may still arrive after it."""
        for message in self._sightings.take(sighting):
            self._tally.take(message)

    def answer(self, source: LiveSource, now: int) -> None:
        """Answer the HTTP requests that have arrived. ``now``: the time in nanoseconds since the epoch.

        ``source``: where messages are captured. One of the metrics is how many frames the kernel dropped there.
        """
        self._server.questions.answer(lambda: self._current_families(source, now))

    def _current_families(self, source: LiveSource, now: int) -> list[Family]:
        for message in self._sightings.release(now):
            self._tally.take(message)
        self._tally.copies = self._sightings.copies()
        families = self._families(self._tally, self._counters, source.dropped(), now, per_node=self._per_node)
        if self._tally.labels.overflowed and not self._overflow_said:
            self._overflow_said = True
            own = len(self._tally.labels.known)
            complain(f"{own} clusters have metrics of their own; those of all others are summed up")
        return families
