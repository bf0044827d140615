# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs the cluster engine over captured messages, once per capture if several tests need the result."""

from collections.abc import Iterable
from functools import cache
from pathlib import Path
from typing import NamedTuple

from scapy_chitchat import Cluster, read_messages
from scapy_chitchat.capture import CapturedMessage
from scapy_chitchat.cluster import Event
from scapy_chitchat.util.units import SECOND


class EngineRun(NamedTuple):
    """An engine that has been fed a whole capture, and the events that it reported."""

    cluster: Cluster
    events: list[Event]
    start: int
    """The time of the first message, in nanoseconds since 1970."""

    def events_of(self, *kinds: str) -> list[Event]:
        """Return the events that have any of these kinds."""
        return [event for event in self.events if event.event in kinds]

    def seconds_at(self, time: int) -> float:
        """Convert a time to seconds since the first message."""
        return (time - self.start) / SECOND


def run_engine(messages: Iterable[CapturedMessage]) -> EngineRun:
    """Feed the messages to a new engine with the default settings."""
    messages = list(messages)
    cluster = Cluster()
    return EngineRun(cluster, list(cluster.events(messages)), messages[0].nanoseconds)


@cache
def cached_messages(capture: Path) -> tuple[CapturedMessage, ...]:
    """Return the messages in a capture. Other tests get the same objects, so don't modify them."""
    return tuple(read_messages(capture))


@cache
def cached_engine_run(capture: Path) -> EngineRun:
    """Run the engine over a capture. Other tests get the same engine, so don't feed it or make it forget."""
    return run_engine(cached_messages(capture))
