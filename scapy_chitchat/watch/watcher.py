# SPDX-License-Identifier: GPL-2.0-or-later
"""A thread that runs the cluster engine for the live view, and never waits for the view.

The view asks for a snapshot. The thread makes one between two messages, and publishes it as an object that never
changes. Snapshots take a tenth of the thread's time: the larger the cluster, the fewer there are, but at least one per
second.

To go back in time, the thread reads the files again from the start, so the view shows what was known at that time. Only
the time of a verdict can differ, by less than a gossip round, because a snapshot makes the engine judge earlier.
"""

from __future__ import annotations

import sys
import threading
import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from types import MappingProxyType
from typing import NamedTuple

from scapy_chitchat.capture import CapturedMessage, CaptureError, CaptureSet, Counters, Frame, notes
from scapy_chitchat.cluster import Cluster, ClusterState, Event, Settings, Step
from scapy_chitchat.diagnosis import Diagnosis, Problem
from scapy_chitchat.diagnosis.caveats import unknown_readiness
from scapy_chitchat.sightings import Sightings
from scapy_chitchat.watch.log import Entry, Log

RECENT_MESSAGES = 5000
"""The number of the latest messages that a snapshot has."""
RECENT_BYTES = 8 << 20
"""The most bytes of these messages."""
FOLLOWED_VERSIONS = 2000
"""The number of the latest versions of keys whose propagation is known."""
KEPT_BYTES = 64 << 20
"""The memory for the latest frames, which the user can save."""
FRAME_BYTES = 400
"""The memory that a frame takes besides its data."""
PAUSE_FACTOR = 9
"""The time from one snapshot to the next, as a multiple of the time that the first one took."""
LONGEST_PAUSE = 1.0
"""The longest time from one snapshot to the next, in seconds."""
FORGOTTEN_AFTER = 3600 * 10**9
"""The nanoseconds after which a live view forgets ended generations and problems, so that its memory does not grow."""
SWITCH_INTERVAL = 0.0002
"""The seconds after which the thread that draws lets the engine continue. Python's default is 0.005."""
WAIT = 0.05
"""The seconds for which the thread sleeps before it looks for new requests."""

Open = Callable[[], Iterable["Frame | None"]]
"""A function that yields the frames from the start, and None while an interface has no traffic."""
Read = Callable[[Iterable[Frame], Counters], Iterator[CapturedMessage]]
"""A function that yields the messages in frames, with their frames."""


class Snapshot(NamedTuple):
    """The state of all clusters at one moment. Times are nanoseconds since 1970."""

    states: tuple[ClusterState, ...] = ()
    problems: tuple[Problem, ...] = ()
    """Also past ones, the worst first."""
    lacking: Mapping[str | None, str] = MappingProxyType({})
    """The parts of the traffic that the capture lacks, by cluster_id."""
    caveats: Mapping[str | None, str] = MappingProxyType({})
    """What an all-clear leaves open, by cluster_id."""
    events: tuple[Entry, ...] = ()
    """The latest ones, the oldest first."""
    recent: tuple[CapturedMessage, ...] = ()
    """The latest messages, the oldest first."""
    steps: tuple[Step, ...] = ()
    """The latest versions of keys, each with the times at which observers received it, if the view asked for that."""
    messages: int = 0
    first: int = 0
    """The time of the first message."""
    now: int = 0
    """The time that the snapshot shows."""
    losses: tuple[str, ...] = ()
    """Losses and corrections before the engine got the messages, a line each."""
    dropped: int = 0
    """The number of frames that the kernel dropped."""
    playing: bool = True
    seeking: bool = False
    """True while the engine reads on to the time that the user chose."""
    ended: bool = False
    """True at the end of the files."""
    failure: str = ""
    """The errors of captures that could not be read to their end, if any."""


class Watcher:
    """Reads frames in a thread, passes their messages to the engine, and publishes snapshots."""

    def __init__(
        self,
        open_: Open,
        read: Read,
        settings: Settings,
        *,
        speed: float | None = None,
        dropped: Callable[[], int] = lambda: 0,
        captures: Sequence[str] = ("",),
    ) -> None:
        """Prepare the thread. ``speed``: 2 plays files at double speed; None is for live traffic.

        ``open_()`` yields frames, and ``read(frames, counters)`` yields the messages in them. The engine gets
        ``settings``. ``dropped()`` returns how many frames the kernel dropped. ``captures``: the names of the files.
        """
        self._open, self._read, self._settings = open_, read, settings
        self.speed = speed
        self._dropped = dropped
        self._captures = captures
        self.failures: list[str] = []
        """The errors of captures that could not be read to their end."""
        self.delay = 0
        """Nanoseconds that a live frame may take to arrive."""
        self.news: Callable[[], str] = lambda: ""
        """Returns the latest line that the live source has for the user, such as that a link is down."""
        self.poll: Callable[[Cluster], list[Event]] | None = None
        """Gets the engine after each message, to tell it what a probe has learned."""
        self.can_rewind = True
        """False if the frames come from a pipe."""
        self.at_end = False
        """True at the end of the files, until the user goes back in time."""
        self.latest = Snapshot()
        self._is_asked = self._wants_steps = False
        self._next_snapshot = 0.0
        """The earliest time, by the monotonic clock."""
        self._stopped = False
        self._playing = True
        self._goal: int | None = None
        """The time of the capture to go to without pauses."""
        self._rewinds = False
        """True if the files are to be read again from the start."""
        self._wake = threading.Event()
        self._thread = threading.Thread(target=self._run, name="engine", daemon=True)
        self._reset()

    @classmethod
    def of_captures(cls, captures: CaptureSet, read: Read, settings: Settings, speed: float) -> Watcher:
        """Return a watcher that plays captures back. It collects their errors in ``failures``."""

        def frames() -> Iterator[Frame]:
            captures.counters = watcher.counters
            return captures.frames()

        watcher = cls(frames, read, settings, speed=speed, captures=captures.files)
        watcher.can_rewind = not captures.has_pipes
        captures.report = watcher.failures.append
        return watcher

    def _reset(self) -> None:
        """Forget all messages, and begin with an empty engine."""
        self.cluster = Cluster(self._settings)
        self._diagnosis = Diagnosis(self.cluster)
        # a single capture has no differences between clocks, so its first messages need not wait
        self._sightings = Sightings(self._captures, live=len(self._captures) == 1)
        self.counters = Counters()
        self._log = Log()
        self._recent: deque[CapturedMessage] = deque()
        self._recent_bytes = 0
        self._frames: deque[tuple[Frame, ...]] = deque()
        """The latest frames, by message."""
        self._kept_bytes = 0
        self._messages = self._first = self._now = 0
        self._anchor: tuple[float, int] | None = None
        """A time of the monotonic clock, and the time of the capture that was played then."""

    # --- for the view: none of these methods waits, except join ---

    def start(self) -> None:
        """Start the thread that reads frames."""
        # reading a packet releases the interpreter; with Python's default, the view would then keep it for 5 ms
        sys.setswitchinterval(SWITCH_INTERVAL)
        self._thread.start()

    def stop(self) -> None:
        """Tell the thread to end."""
        self._stopped = True
        self._wake.set()

    def join(self) -> None:
        """Wait until the thread has ended, but not for a pipe that delivers nothing."""
        if self._thread.is_alive():
            self._thread.join(None if self.can_rewind else LONGEST_PAUSE)

    def ask(self, *, with_steps: bool = False) -> Snapshot:
        """Return the latest snapshot at once, and ask for a newer one.

        ``with_steps``: the newer one also has the times at which observers received the latest versions of keys.
        """
        self._wants_steps = with_steps
        self._is_asked = True
        return self.latest

    def play(self, playing: bool) -> None:
        """Continue the playback of files, or pause it."""
        self._playing = playing
        self._anchor = None
        self._wake.set()

    def seek(self, time: int) -> None:
        """Go to a time of the files, forward or back, in nanoseconds since 1970.

        Going back reads the files again, so the time of a verdict may then differ by less than a round.
        """
        self._goal = max(time, self._first if self.can_rewind else self._now)
        self._rewinds = self._rewinds or self._goal < self._now
        self._wake.set()

    def frames(self) -> list[Frame]:
        """Return the latest frames, as many as fit into KEPT_BYTES."""
        return [frame for frames in self._frames.copy() for frame in frames]

    # --- the thread ---

    def _run(self) -> None:
        while not self._stopped:
            self._rewinds = False
            try:
                for message in self._read(self._paced_frames(), self.counters):
                    self._take(message)
            except CaptureError as error:
                self.failures[:] = [str(error)]
            if not self._rewinds:
                self._stay_at_end()
            if self._rewinds:
                self._reset()

    def _take(self, message: CapturedMessage) -> None:
        """Pass a captured message to the engine, keep its frames, and publish a snapshot if the view wants one."""
        self._now = max(self._now, message.datagram.nanoseconds)
        self._feed(self._sightings.take(message))
        frames = message.datagram.frames
        self._frames.append(frames)
        self._kept_bytes += _size(frames)
        while self._kept_bytes > KEPT_BYTES:
            self._kept_bytes -= _size(self._frames.popleft())
        if self._is_asked:
            self._publish()

    def _feed(self, messages: Iterable[CapturedMessage]) -> None:
        """Pass messages to the engine, and keep them and their events for the next snapshot."""
        for message in messages:
            self._messages += 1
            self._add_events(self.cluster.feed(message))
            if self.poll:
                self._add_events(self.poll(self.cluster))
            self._recent.append(message)
            self._recent_bytes += len(message.datagram.data)
            while len(self._recent) > RECENT_MESSAGES or self._recent_bytes > RECENT_BYTES:
                self._recent_bytes -= len(self._recent.popleft().datagram.data)

    def _add_events(self, events: list[Event]) -> None:
        for event in events:
            self._log.add(event)
            self._diagnosis.see(event)

    def _paced_frames(self) -> Iterator[Frame]:
        """Yield frames: from files when it is time to play them, from an interface at once."""
        for frame in self._open():
            if frame is None:
                now = time.time_ns() - self.delay
                self._feed(self._sightings.release(now))
                self._publish(now)
            else:
                frame_time = frame.nanoseconds
                self._first = self._first or frame_time
                if self.speed is not None:
                    self._wait_until(frame_time, self.speed)
                yield frame
            if self._stopped or self._rewinds:
                return

    def _wait_until(self, frame_time: int, speed: float) -> None:
        """Wait until the playback reaches ``frame_time``, in nanoseconds since 1970."""
        while not (self._stopped or self._rewinds):
            if self._goal is not None:
                if frame_time <= self._goal:
                    return
                self._now, self._goal, self._anchor = max(self._now, self._goal), None, None
            clock = time.monotonic()
            if not self._playing:
                self._anchor = None
            else:
                anchor_clock, anchor_time = self._anchor = self._anchor or (clock, self._now or frame_time)
                played_until = anchor_time + int((clock - anchor_clock) * speed * 1e9)
                if played_until >= frame_time:
                    return
                self._now = max(self._now, played_until)
            self._feed(self._sightings.release(self._now))
            self._publish(self._now)
            self._sleep()

    def _sleep(self) -> None:
        self._wake.wait(WAIT)
        self._wake.clear()

    def _stay_at_end(self) -> None:
        """Publish snapshots of the end of the files, until the user goes back in time or closes the view."""
        self._feed(self._sightings.finish())
        self._add_events(self.cluster.finish())
        self._goal = None
        self.at_end = True
        while not (self._stopped or self._rewinds):
            self._publish()
            self._sleep()
        self.at_end = False

    def _publish(self, now: int | None = None) -> None:
        """Make a snapshot if the view asked for one. ``now``: the time to show, by default the last message's."""
        if not self._is_asked or time.monotonic() < self._next_snapshot:
            return
        self._is_asked = False
        if self._goal is not None:  # the snapshot of the goal follows when the engine is there
            self.latest = self.latest._replace(seeking=True, messages=self._messages, now=self._now)
            return
        started = time.thread_time()
        if self.speed is None:
            self.cluster.forget(self._now - FORGOTTEN_AFTER)
            self._diagnosis.forget(self._now - FORGOTTEN_AFTER)
        latest_time = max(now or 0, self._now)
        self.latest = Snapshot(
            states=tuple(self.cluster.states(now)),
            problems=tuple(self._diagnosis.problems(latest_time)),
            lacking={coverage.cluster_id: coverage.text for coverage in self.cluster.coverage()},
            caveats={name: unknown_readiness([each]) for name, each in self.cluster.facts().items()},
            events=self._log.entries(),
            recent=tuple(self._recent),
            steps=tuple(self.cluster.followed()) if self._wants_steps else (),
            messages=self._messages,
            first=self._first,
            now=latest_time,
            losses=(*filter(None, [self.news()]), *notes(self.counters), *self._sightings.corrections()),
            dropped=self._dropped(),
            playing=self._playing,
            ended=self.at_end,
            failure="; ".join(self.failures),
        )
        self._next_snapshot = time.monotonic() + min(PAUSE_FACTOR * (time.thread_time() - started), LONGEST_PAUSE)


def _size(frames: tuple[Frame, ...]) -> int:
    return sum(len(frame.data) + FRAME_BYTES for frame in frames)
