# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads the messages of captures, corrects them, and passes those up to a time to the cluster engine."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from typing import TypeVar

from scapy_chitchat.capture import CapturedMessage, CaptureSet, Counters, notes, rotated
from scapy_chitchat.capture.settings import ReadingSettings
from scapy_chitchat.cluster import Cluster, ClusterState, Event, Settings
from scapy_chitchat.formatting.moments import SECOND, Clock, TimeRange, Zone, date_text
from scapy_chitchat.net.text import counted
from scapy_chitchat.sightings import Sightings

_Result = TypeVar("_Result")


class EngineReader:
    """Reads the messages of captures and passes them to the cluster engine."""

    def __init__(self, sources: CaptureSet, reading: ReadingSettings, settings: Settings) -> None:
        self.cluster = Cluster(settings)
        self.sources = sources
        self.reading = reading
        self.counters = sources.counters
        self.sightings = Sightings(self.sources.files)
        self.first_time = self.last_time = 0
        """When the first and the last of the counted ``messages`` were sent, in nanoseconds since the epoch."""
        self.origin = 0
        """When the first message of the captures was sent. Times such as +12.5 count from it."""
        self.began = 0
        """When the first message that the engine got was sent. It is later than ``origin`` if files were skipped."""
        self.counts_earlier = True
        """False if the messages before the period of ``events`` only go to the engine: they yield no events."""
        self.messages = 0
        self.fed = 0
        """The number of messages that the engine got, also those outside the period."""
        self.stopped_early = False
        """True if there are messages after the time at which ``events`` was to stop."""
        self.corrections: list[str] = []
        """What was wrong in the captures and was corrected, one line each."""
        self.on_message: Callable[[CapturedMessage], None] | None = None
        """Gets each message before the engine does."""
        self.on_event: Callable[[Event], None] | None = None
        """Gets each event before the engine gets the next message, also outside the period."""
        self.reads_on: Callable[[int], bool] | None = None
        """Gets the time of each message after the period. The engine gets these messages while it returns True."""
        self.poll: Callable[[Cluster], list[Event]] | None = None
        """Gets the engine after each message, to tell it what a probe has learned."""
        self._period = TimeRange()

    def skip_far_files(self, period: TimeRange, margin: int) -> None:
        """Leave out the rotated files that have no message in ``period``, or within ``margin`` nanoseconds of it."""
        files = self.sources.files
        if not period or len(files) < 2 or self.sources.as_given or not all(map(os.path.isfile, files)):
            return
        frames = CaptureSet(files, report=lambda _: None).frames()
        if first := next(self.reading.messages(frames, Counters()), None):
            self.origin = first.datagram.nanoseconds
            period.begin(self.origin)
            self.sources.files = rotated.within(files, (period.start - margin) / SECOND, (period.end + margin) / SECOND)
            self.sightings = Sightings(self.sources.files)

    def events(self, period: TimeRange | None = None) -> Iterator[Event]:
        """Read the messages up to the end of ``period``, or all of them, and yield the events that the engine finds."""
        self._period = period or TimeRange()
        interrupt = None
        try:
            # the stage for sightings finds copies itself, and needs all of them to know how many there are
            reading = replace(self.reading, drop_duplicates=False)
            for events in self._process(lambda sighting: self._feed(self.sightings.take(sighting)), reading):
                yield from events
                if self.stopped_early and not self.reads_on:
                    break
        except KeyboardInterrupt as error:
            interrupt = error
        yield from self._feed(self.sightings.finish())
        self.corrections = self.sightings.corrections()
        if interrupt:
            raise interrupt
        events = self._passed_on(self.cluster.finish())
        if self.counts_earlier or not self.stopped_early:
            yield from events

    def _passed_on(self, events: list[Event]) -> list[Event]:
        if self.on_event:
            for event in events:
                self.on_event(event)
        return events

    def _process(self, take: Callable[[CapturedMessage], _Result], reading: ReadingSettings) -> Iterator[_Result]:
        """Read the captures, and yield what ``take`` returns for each message."""
        return map(take, reading.messages(self.sources.frames(), self.counters))

    def _count(self, message: CapturedMessage) -> None:
        time = message.datagram.nanoseconds
        self.origin, self.first_time = self.origin or time, self.first_time or time
        self.last_time = max(self.last_time, time)
        self.messages += 1

    def _feed(self, messages: Iterable[CapturedMessage]) -> list[Event]:
        """Pass ``messages`` to the engine, up to the end of the period. Return the new events."""
        events: list[Event] = []
        for message in messages:
            time = message.datagram.nanoseconds
            self.origin = self.origin or time
            is_outside = bool(self._period) and not self._period.holds(time)
            if self.stopped_early or (is_outside and time > self._period.end):
                self.stopped_early = True
                if self.reads_on and self.reads_on(time):
                    self._pass_to_engine(message)
                else:
                    self.reads_on = None
            elif is_outside and not self.counts_earlier:
                self._pass_to_engine(message)
            else:
                self._count(message)
                if self.on_message is not None:
                    self.on_message(message)  # first: the engine removes the outline
                events += self._pass_to_engine(message)
        return events

    def _pass_to_engine(self, message: CapturedMessage) -> list[Event]:
        self.began = self.began or message.datagram.nanoseconds
        self.fed += 1
        events = self.cluster.feed(message)
        if self.poll:
            events += self.poll(self.cluster)
        return self._passed_on(events) if events else events

    def states(self, cluster_ids: Sequence[str], at_end_of: TimeRange | None = None) -> list[ClusterState]:
        """Return the state of each cluster, or only of ``cluster_ids``, at the last message or at a period's end."""
        time = max(int(at_end_of.end), self.last_time) if at_end_of and at_end_of.inside else None
        return [state for state in self.cluster.states(time) if not cluster_ids or state.cluster_id in cluster_ids]

    def warnings(self) -> list[str]:
        """Return a line for each thing that could not be read, was corrected, or may have been misunderstood."""
        return list(filter(None, (self._period.note(), *notes(self.counters), *self.corrections)))

    def why_no_messages(self) -> str:
        """Return why the period has no message."""
        if not self.origin:
            return self.sources.nothing_found(self.reading.ports)
        if self._period.end < self.origin:
            return f"no message by then: the first one came at {date_text(self.origin)}"
        if self.stopped_early:
            return "no message between --since and --until: choose a longer time"
        return f"no message after --since: the last one came at {date_text(self._period.latest)}"

    def undecoded(self) -> str:
        """Return a line about the messages that could not be decoded; empty if there are none."""
        refused, advice = self.cluster.refused, "nodes of chitchat 0.13 would drop them; read --findings says why"
        return f"{refused:,} of {counted(self.fed, 'message')} could not be decoded: {advice}" if refused else ""

    def why_no_digests(self) -> str:
        """Return the reason why the captures have no digests, so that no node is known; empty if they have some."""
        if self.cluster.has_digests:
            return ""
        if self.counters.cut:
            return "all digests in this capture are cut off, so no cluster state"
        return "no digests in this capture, so no cluster state: capture Syn and SynAck messages, too"

    def clock(self, zone: Zone) -> Clock:
        """Return the clock that converts times in these captures to text. ``zone``: "utc", "local" or "start"."""
        return Clock(zone, self.origin, self.began)
