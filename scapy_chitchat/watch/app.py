# SPDX-License-Identifier: GPL-2.0-or-later
"""The application: it shows the latest snapshot of the engine on the top screen, and handles keys."""

from __future__ import annotations

import asyncio
import time
from pathlib import Path
from typing import cast

from rich.text import Text
from textual import work
from textual.app import App
from textual.binding import Binding

from scapy_chitchat.analysis.formatting.times import SECOND, Clock, Zone
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.cluster import ClusterState
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.util.text import counted, one_line, printable, without_middle
from scapy_chitchat.watch.rows import EventRows
from scapy_chitchat.watch.screens import Help, OneNode, Overview, PeerScreen, Problems, TableScreen
from scapy_chitchat.watch.snapshot import Snapshot
from scapy_chitchat.watch.watcher import Watcher

EVERY = 0.25
"""The seconds between two requests for a snapshot."""
SNAPSHOT_DELAY = 0.05
"""The seconds after a request in which the snapshot is usually ready."""
PAUSE_FACTOR = 3
"""After drawing, pause for this many times as long as the drawing took, to leave CPU time for the engine."""
LONGEST_PAUSE = 0.4
"""The longest such pause in seconds, so that events appear promptly even on a large screen or a busy machine."""


class WatchApp(App[None]):
    """The terminal application of ``scapy-chitchat watch``."""

    ENABLE_COMMAND_PALETTE = False
    CSS = """
    #title { background: $primary; color: $text; height: 1; text-style: bold; text-wrap: nowrap; }
    #problems { height: auto; padding: 0; }
    #status { background: $surface; height: 1; text-wrap: nowrap; }
    RowView { height: 1fr; scrollbar-size: 0 1; }
    #members, #keys { height: auto; max-height: 50%; }
    #line { height: 3; }
    .hidden { display: none; }
    #help { padding: 1 1; }
    """
    BINDINGS = [
        Binding("q", "leave(True)", "back"),
        Binding("escape", "leave(False)", "back", priority=True),
        Binding("question_mark", "help", "help"),
        Binding("space", "pause", "pause"),
        Binding("c", "cluster", "next cluster"),
        Binding("p", "problems", "problems"),
        Binding("l", "peers", "messages"),
        Binding("e", "end", "to the end"),
    ]

    def __init__(self, watcher: Watcher, zone: Zone, source: str, *, live: bool) -> None:
        """Prepare the view. ``source`` names the files or the interface. A ``live`` view cannot go back in time.

        ``zone``: "start" shows times as seconds from the first message, "utc" and "local" as dates.
        """
        super().__init__()
        self.watcher = watcher
        self.zone = zone
        self.source = source
        self.live = live
        self.event_rows = EventRows()
        self.snapshot = Snapshot()
        self.cluster_id: str | None = None
        self.paused = False
        self.message = ""
        """The response to the last key press, shown in the status line."""
        self._next_drawing = 0.0

    def on_mount(self) -> None:
        """Start the engine, the first screen and the timer for snapshots."""
        self.watcher.start()
        self.push_screen(Overview())
        self.set_interval(EVERY, self._request_snapshot)

    def interrupt(self) -> None:
        """End the application from a signal handler. Raises KeyboardInterrupt if it is not running."""
        try:
            loop = asyncio.get_running_loop()
        except RuntimeError:
            raise KeyboardInterrupt from None
        loop.call_soon_threadsafe(self.exit)

    def on_unmount(self) -> None:
        """Stop the engine."""
        self.watcher.stop()

    def _request_snapshot(self) -> None:
        """Ask for a snapshot and show it when it is ready, unless a live view is paused."""
        if (self.paused and self.live) or time.monotonic() < self._next_drawing:
            return
        self.watcher.ask(with_steps=isinstance(self.screen, OneNode))
        self.set_timer(SNAPSHOT_DELAY, self._show_latest)

    def _show_latest(self) -> None:
        """Show the latest snapshot, unless it is on the screen already."""
        if (self.paused and self.live) or self.watcher.latest is self.snapshot:
            return
        self.snapshot = self.watcher.latest
        started = time.thread_time()
        self.show()
        self.call_after_refresh(self._pause_drawing, started)

    def _pause_drawing(self, started: float) -> None:
        """Delay the next redraw, so that the engine gets most of the CPU time.

        ``started``: when the last drawing started, by ``time.thread_time()``.
        """
        pause = PAUSE_FACTOR * (time.thread_time() - started)
        self._next_drawing = time.monotonic() + min(pause, LONGEST_PAUSE)

    def show(self) -> None:
        """Draw the top screen again, with the current snapshot."""
        if self.is_running and isinstance(self.screen, TableScreen) and self.screen.is_mounted:
            self.screen.refresh_rows()

    @property
    def clock(self) -> Clock:
        """Return a Clock, which turns times of the capture into text."""
        return Clock(self.zone, self.snapshot.first)

    @property
    def state(self) -> ClusterState | None:
        """Return the state of the cluster on the screen; None if no cluster is known yet."""
        states = self.snapshot.states
        chosen = next((state for state in states if state.cluster_id == self.cluster_id), None)
        if chosen is None and states:
            chosen = max(states, key=lambda state: state.messages)
            self.cluster_id = chosen.cluster_id
        return chosen

    def status(self) -> Text:
        """Return the status line: source, time, answer to the last key, errors, state of the playback, lost traffic."""
        snapshot = self.snapshot
        parts = [
            without_middle(printable(self.source), 30),
            self.clock.text(snapshot.now) if snapshot.first else "waiting for messages",
            self.message,
            printable(snapshot.failure),
            self._playback(),
            f"the kernel dropped {counted(snapshot.dropped, 'frame')}" if snapshot.dropped else "",
            *snapshot.losses,
            "? for help",
        ]
        style = "bold yellow" if snapshot.dropped or snapshot.losses or snapshot.failure else ""
        return Text(" | ".join(filter(None, parts)), style, no_wrap=True)

    def _playback(self) -> str:
        if self.snapshot.seeking:
            return "seeking"
        if self.snapshot.ended:
            return "end of the capture"
        if self.paused:
            return "paused: space to resume"
        return "live" if self.live else f"{self.watcher.speed:g}x"

    def say(self, message: str) -> None:
        """Show a message in the status line. An empty string clears the last message."""
        self.message = message
        self.show()

    # --- keys ---

    def action_leave(self, quits: bool) -> None:
        """Close the input line if it is open, or else the screen.

        The first screen cannot be closed: there, end the application if ``quits`` is True, or else remove the filter.
        """
        screen = self.screen
        if isinstance(screen, TableScreen) and screen.question:
            screen.close_line()
        elif len(self.screen_stack) > 2:  # the bottom two are Textual's default screen and the overview
            self.pop_screen()
        elif quits:
            self.exit()
        elif isinstance(screen, TableScreen) and screen.active.filter:
            screen.filter_rows("")

    def action_help(self) -> None:
        """Show the help page."""
        if not isinstance(self.screen, Help):
            self.push_screen(Help())

    def action_pause(self) -> None:
        """Pause the view, or continue if it is paused."""
        self.paused = not self.paused
        if not self.live:
            self.watcher.play(not self.paused)
        self.say("")

    def action_cluster(self) -> None:
        """Show the next cluster of the capture."""
        clusters = [state.cluster_id for state in self.snapshot.states]
        if len(clusters) < 2 or not isinstance(self.screen, Overview):
            self.say("this is the only cluster" if clusters else "no cluster yet")
            return
        self.cluster_id = clusters[(clusters.index(self.cluster_id) + 1) % len(clusters)]
        self.say("")

    def action_problems(self) -> None:
        """Show all problems, including past ones."""
        if not isinstance(self.screen, Problems):
            self.push_screen(Problems())

    def action_peers(self) -> None:
        """Show which nodes exchange messages with the node on the screen, or with the member under the cursor."""
        if isinstance(self.screen, OneNode):
            self.push_screen(PeerScreen(self.screen.generation))
        elif isinstance(self.screen, Overview) and (current := self.screen.tables["members"].current):
            self.push_screen(PeerScreen(cast(ChitchatId, current.key)))

    def action_skip(self, seconds: int) -> None:
        """Go forward in the capture by a number of seconds, or back if the number is negative."""
        self._seek(self.snapshot.now + seconds * SECOND)

    def action_end(self) -> None:
        """Go to the end of the files."""
        self._seek(2**63)

    def _seek(self, nanoseconds: int) -> None:
        if self.live:
            self.say("live traffic cannot be rewound: save it with w, and watch the file")
        else:
            is_refused = nanoseconds < self.snapshot.now and not self.watcher.can_rewind
            self.watcher.seek(nanoseconds)
            self.say("a pipe cannot be rewound: save it with w, and watch the file" if is_refused else "")

    def go_to(self, text: str) -> None:
        """Go to a time of the capture: ``text`` has the seconds from the first message."""
        try:
            self._seek(self.snapshot.first + int(float(text) * SECOND))
        except (ValueError, OverflowError):
            self.say(f"not a number of seconds: {printable(text)}")

    @work(thread=True)
    def save(self, path: str) -> None:
        """Write the latest frames to a file, unless it exists."""
        try:
            if Path(path).exists():
                raise FileExistsError(0, "the file already exists: choose another name")
            with CaptureWriter(path) as writer:
                for frame in self.watcher.frames():
                    writer.frame(frame)
                message = f"{counted(writer.packets, 'frame')} written to {one_line(path)}"
        except OSError as error:
            message = f"{one_line(path)}: {error.strerror}"
        self.call_from_thread(self.say, message)
