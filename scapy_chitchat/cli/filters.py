# SPDX-License-Identifier: GPL-2.0-or-later
"""The filters of ``read`` and ``sniff``: which messages pass, and which of their key-values and other entries."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field

from scapy_chitchat.capture import CapturedMessage
from scapy_chitchat.capture.ends import End
from scapy_chitchat.cli.options import MessageOptions, MessageSubjects, Period
from scapy_chitchat.formatting.moments import TimeRange
from scapy_chitchat.net.text import matches
from scapy_chitchat.records.base import JsonObject
from scapy_chitchat.records.sections import digest_of


@dataclass
class Learned:
    """The addresses of the nodes that ``--from`` and ``--to`` name, as learned from earlier messages."""

    senders: set[str] = field(default_factory=set)
    """The addresses of the nodes of ``--from``, according to digests."""
    receivers: set[str] = field(default_factory=set)
    """The addresses of the nodes of ``--to``, according to digests."""

    def with_more(self, later: Learned) -> Learned:
        """Return a copy that also has the addresses in ``later``, which were learned from later messages."""
        return Learned(self.senders | later.senders, self.receivers | later.receivers)


class Selection:
    """Decides which messages pass the filters that the options ask for."""

    def __init__(
        self,
        options: MessageOptions,
        learned: Learned | None = None,
        cluster_of: Callable[[CapturedMessage], str | None] | None = None,
        period: TimeRange | None = None,
    ) -> None:
        """Prepare the filters. ``learned``: facts from earlier messages, if there were any.

        ``cluster_of``: returns the cluster_id of a message; by default, the function from ``cluster_finder``.
        ``period``: the times that pass; by default, those of the options, as for a pipe.
        """
        self.options = options
        times = options if isinstance(options, Period) else Period()
        self.period = period or TimeRange(times.since, times.until)
        self.learned = learned = learned or Learned()
        self._sender, self._receiver = End(options.sender, learned.senders), End(options.receiver, learned.receivers)
        self.learns = bool(options.sender or options.receiver)
        """True if the digest of a message can decide whether later messages pass."""
        self._cluster_of = cluster_of or (cluster_finder() if options.cluster else None)
        self._reads = bool(options.types or options.node or options.selects_key_values)
        self.has_filters = bool(self.period or options.cluster or self.learns or self._reads or options.findings)

    def keeps(self, captured: CapturedMessage) -> bool:
        """Return True if a message passes. Call this for every message in order: filters learn addresses from them."""
        options = self.options
        cluster = self._cluster_of(captured) if self._cluster_of else None
        if self.learns:
            self.learn(captured)
        return (
            self.period.holds(captured.datagram.nanoseconds)
            and (not options.cluster or cluster == options.cluster)
            and (not options.sender or self._sender.is_at(captured.datagram.source, captured.source))
            and (not options.receiver or self._receiver.is_at(captured.datagram.destination, captured.destination))
            and (not self._reads or self._has_contents(captured.values()))
            and (not options.findings or bool(captured.findings))
        )

    def _has_contents(self, values: JsonObject) -> bool:
        """Return True if a message has the type, node and key-values asked for. ``values``: the message as JSON."""
        options = self.options
        if options.types and values.get("type") not in options.types:
            return False
        if options.selects_key_values:
            return any(True for _ in selected_key_values(options, values))
        if not options.node or matches(options.node, values.get("node_id")):  # a type of message may be about one node
            return True
        return any(True for name in ("digest", "delta") for _ in selected_entries(options, name, values))

    def learn(self, captured: CapturedMessage) -> None:
        """Read the digest of a message to learn the addresses of the nodes that ``--from`` and ``--to`` name."""
        message = captured.message
        for end in (self._sender, self._receiver):
            if not end.pattern:
                continue
            if message is None:  # a message that nodes refuse may have been read in part
                entries = captured.values().get("digest", ())
                end.learn(entry.get("gossip_advertise_addr") for entry in entries if end.means(entry.get("node_id")))
            else:
                end.learn(entry.gossip_advertise_addr for entry in digest_of(message) if end.means(entry.node_id))


def cluster_finder() -> Callable[[CapturedMessage], str | None]:
    """Return a function that returns the cluster_id of a message, or None if it is not known.

    Call that function with all messages in order: answers have the cluster_id of the Syn before them.
    """
    from scapy_chitchat.cluster import Exchanges  # only --cluster needs the engine's package

    return Exchanges().cluster_of


def selected_entries(options: MessageSubjects, name: str, values: JsonObject) -> Iterator[JsonObject]:
    """Yield the entries of one list of a message, but only those that match the options.

    ``name``: the list, such as "digest" or "delta". ``values``: the message as JSON.
    """
    if name == "delta" and options.selects_key_values:
        return selected_key_values(options, values)
    entries: Iterator[JsonObject] = iter(values.get(name, ()))
    if name not in ("digest", "delta") or not options.node:
        return entries
    return (entry for entry in entries if matches(options.node, entry.get("node_id")))


def selected_key_values(options: MessageSubjects, values: JsonObject) -> Iterator[JsonObject]:
    """Yield the key-values that the options select. ``values`` is a message as JSON."""
    return (
        entry
        for entry in values.get("delta", ())
        if "key" in entry
        and (not options.key or matches(options.key, entry["key"]))
        and (not options.statuses or entry.get("status") in options.statuses)
        and (not options.node or matches(options.node, entry.get("node_id")))
    )
