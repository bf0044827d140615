# SPDX-License-Identifier: GPL-2.0-or-later
"""Counts messages by type, invalid messages, and the engine's events.

The tally also has to bound its memory, because it may run for days, and anybody can flood it with made-up names. So it
forgets generations that are no longer mentioned, and starts again with an empty engine if that holds more than a real
cluster could need. It also limits the length and the number of labels.
"""

import gc
from bisect import bisect_left
from collections import Counter
from dataclasses import dataclass

from scapy_chitchat.analysis.feed import EngineFeed, Poll
from scapy_chitchat.capture import CapturedMessage
from scapy_chitchat.cluster import Cluster, Event
from scapy_chitchat.diagnosis import Diagnosis
from scapy_chitchat.metrics.definitions import BUCKETS, TROUBLES
from scapy_chitchat.util.text import printable
from scapy_chitchat.wire.encoding.headers import type_of
from scapy_chitchat.wire.protocol import MessageType

UNREADABLE = "unreadable"
"""The type under which we count every message that the engine can't decode."""

EVENT_METRICS = {
    "reset": "chitchat_resets_total",
    "restarted": "chitchat_restarts_total",
    "dead": "chitchat_deaths_total",
    "not-read": "chitchat_not_read_total",
    "not-captured": "chitchat_not_captured_total",
}
"""The events that have a metric of their own."""

HOUR = 3600 * 10**9
"""A generation is forgotten when no message has mentioned it for this many nanoseconds."""

_FORGET_EVERY = HOUR // 60
"""How often to look for such generations."""

_MESSAGES_BETWEEN_CHECKS = 1000
"""Check the engine's size once per this many messages."""

MAX_HELD = 500_000
"""The limit on replicas, versions and waiting messages in the engine. It is enough for 700 nodes that all observe each
other. A replica takes 5 kB once its window of heartbeats is full."""

MAX_KNOWN = 50_000
"""The limit on generations, addresses and clusters in the engine."""

_MAX_CLUSTERS = 2000
"""The limit on clusters in the engine. A scrape has to diagnose each of them before it times out."""

_MAX_BYTES = 384 << 20
"""The limit on the size of the names, keys, values and messages in the engine."""

_BYTES_BETWEEN_CHECKS = 16 << 20
"""Measuring that size is slow, so we only do it when the engine has read this many more bytes."""

MAX_CLUSTER_LABELS = 16
"""The maximum number of clusters that get their own label."""

OTHER = "other"
"""The label that all remaining clusters share."""

_LONGEST_LABEL = 64


def label(text: str) -> str:
    """Turn ``text``, such as a node_id, into a label value: printable, and truncated if it is long."""
    shown = printable(text[: _LONGEST_LABEL + 1])
    return shown if len(shown) <= _LONGEST_LABEL else f"{shown[: _LONGEST_LABEL - 1]}…"


class ClusterLabels:
    """Assigns label values to clusters. The first MAX_CLUSTER_LABELS get their own, and the rest share OTHER."""

    def __init__(self) -> None:
        self.known: dict[str, str] = {}
        self.overflowed = False
        """True once a cluster has the shared label."""

    def of(self, cluster_id: str) -> str:
        """Return the label of a cluster. If there are too many clusters, a new one gets the shared label."""
        known = self.known.get(cluster_id)
        if known is not None:
            return known
        new = label(cluster_id)
        is_taken = new == OTHER or new in self.known.values()  # two long cluster_ids can truncate to the same label
        if is_taken or len(self.known) >= MAX_CLUSTER_LABELS:
            self.overflowed = True
            return OTHER
        self.known[cluster_id] = new
        return new

    def all(self) -> list[str]:
        """Return all cluster labels in use, the shared one included."""
        labels = list(self.known.values())
        if self.overflowed:
            labels.append(OTHER)
        return labels


@dataclass(slots=True)
class TypeTraffic:
    """The number and the bytes of messages of one type."""

    messages: int = 0
    bytes: int = 0


class DurationHistogram:
    """Counts key changes by how long they took to reach all nodes: one count per bound in BUCKETS, and one for more."""

    def __init__(self) -> None:
        self.counts = [0] * (len(BUCKETS) + 1)
        self.sum = 0.0


class Tally:
    """Passes messages to the cluster engine, and counts them and the resulting events for the exporter."""

    def __init__(self) -> None:
        self._poll: Poll | None = None
        self._start_engine()
        self.labels = ClusterLabels()
        self.traffic = {kind: TypeTraffic() for kind in (*MessageType.__members__, UNREADABLE)}
        """By type of message."""
        self.refused: Counter[str] = Counter()
        self.events: Counter[tuple[str, str]] = Counter()
        """Events by metric and cluster."""
        self.unanswered: Counter[tuple[str, str]] = Counter()
        """Messages by cluster and type."""
        self.troubles: Counter[tuple[str, str]] = Counter()
        """Events by cluster and kind."""
        self.propagation: dict[str, DurationHistogram] = {}
        """By cluster."""
        self.copies = 0
        """Copies of messages, which are not counted as messages."""
        self.clock_ahead = 0
        """How many nanoseconds the host's clock is ahead of the corrected times of the messages."""
        self.begun_anew = 0
        """The number of times that the engine was replaced by an empty one."""
        self._last: CapturedMessage | None = None
        self._until_check = _MESSAGES_BETWEEN_CHECKS
        self._last_forget_time = 0

    def start_with(self, poll: Poll | None) -> None:
        """Start with a new engine, which ``poll`` gets after each message, to tell it what a probe has learned."""
        self._poll = poll
        self._start_engine()

    def _start_engine(self) -> None:
        self.cluster = Cluster()
        self.diagnosis = Diagnosis(self.cluster)
        self._feed = EngineFeed(self.cluster, self.diagnosis, self._poll)
        self._next_byte_check = _BYTES_BETWEEN_CHECKS

    @property
    def last(self) -> int:
        """Return the time of the last message in nanoseconds since 1970; 0 if there was none."""
        return self._last.datagram.nanoseconds if self._last else 0

    def take(self, message: CapturedMessage) -> None:
        """Pass a message to the engine, and count the message and the events that follow from it."""
        refused_before = self.cluster.refused
        for event in self._feed.take(message):
            self._count_event(event)
        # Let the engine's counter tell us whether the message is valid. Asking message.error would decode all of it.
        is_valid = self.cluster.refused == refused_before
        kind = type_of(message.data) if is_valid else None
        traffic = self.traffic[UNREADABLE if kind is None else kind.name]
        traffic.messages += 1
        traffic.bytes += message.wire_length
        self._last = message
        if kind is None and message.error is not None:
            self.refused[message.error.code] += 1
        self._until_check -= 1
        if not self._until_check or self.cluster.bytes_read() >= self._next_byte_check:
            self._limit_memory()

    def _count_event(self, event: Event) -> None:
        kind = event.event
        cluster = self.labels.of(event.cluster_id or "")
        if kind in EVENT_METRICS:
            count = event.count if isinstance(event.count, int) else 1  # a not-captured event can cover many messages
            self.events[EVENT_METRICS[kind], cluster] += count
        elif kind == "propagated" and isinstance(event.seconds, float):
            histogram = self.propagation.setdefault(cluster, DurationHistogram())
            histogram.counts[bisect_left(BUCKETS, event.seconds)] += 1
            histogram.sum += event.seconds
        elif kind == "unanswered" and isinstance(event.type, str):
            self.unanswered[cluster, event.type] += 1
        elif kind in TROUBLES:
            self.troubles[cluster, kind] += 1

    def _limit_memory(self) -> None:
        """Forget generations that haven't been mentioned for an hour. If too much remains, start a new engine."""
        self._until_check = _MESSAGES_BETWEEN_CHECKS
        last = self.last
        if last - self._last_forget_time > _FORGET_EVERY:
            self._last_forget_time = last
            self._feed.forget(last - HOUR)
        if self._holds_too_many_items() or self._holds_too_many_bytes():
            self._start_engine()
            gc.collect()  # the old engine has reference cycles, and large strings don't trigger a collection
            self.begun_anew += 1

    def _holds_too_many_items(self) -> bool:
        engine = self.cluster
        return engine.known() > MAX_KNOWN or engine.held() > MAX_HELD or engine.cluster_count() > _MAX_CLUSTERS

    def _holds_too_many_bytes(self) -> bool:
        if self.cluster.bytes_read() < self._next_byte_check:
            return False
        self._next_byte_check = self.cluster.bytes_read() + _BYTES_BETWEEN_CHECKS
        return self.cluster.bytes_held() > _MAX_BYTES
