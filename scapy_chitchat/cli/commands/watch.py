# SPDX-License-Identifier: GPL-2.0-or-later
"""``scapy-chitchat watch``: show a cluster in the terminal, live or from captures."""

import os
import signal
import sys
import threading
from collections import deque
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import ClassVar

from scapy_chitchat.capture import notes
from scapy_chitchat.cli.common import BAD_INPUT, CommandFailed, WrongUsage, complain, require_extra
from scapy_chitchat.cli.declarations import Command
from scapy_chitchat.cli.options.clusters import DetectorOptions, Times
from scapy_chitchat.cli.options.live import LiveOptions
from scapy_chitchat.cli.options.preloading import NEEDED_BY_WATCH
from scapy_chitchat.cli.options.probe import ProbeOptions
from scapy_chitchat.cli.options.shared import FileOptions, Files, Speed
from scapy_chitchat.cli.reading.captures import Sources
from scapy_chitchat.cli.reading.live_input import closing_lines
from scapy_chitchat.cluster import Settings
from scapy_chitchat.util.signals import STOP, on_ctrl_c
from scapy_chitchat.watch.backend.sources import WatchedFiles, WatchedInterfaces
from scapy_chitchat.watch.backend.watcher import FOLLOWED_VERSIONS, Watcher
lazy from scapy_chitchat.watch.app import WatchApp

_MAX_NOTICES = 10
_TERMINAL_CHECK_SECONDS = 0.5


@dataclass(frozen=True)
class WatchOptions(FileOptions, Times, DetectorOptions):
    """The options of the command ``watch``."""

    PANEL: ClassVar[str] = "Playback"
    speed: Speed = 1.0


def watch(
    live: LiveOptions,
    options: WatchOptions,
    files: Files = [],  # noqa: B006
    probing: ProbeOptions = ProbeOptions(),
) -> int:
    """Show the cluster until the user quits. Return the exit code."""
    if live.list_interfaces:
        live.print_interfaces()
        return 0
    live, files = live.with_files_or_filter(files)
    require_extra("watch", "watch", "textual")
    app_class = WatchApp  # this imports Textual, which has to happen before a live capture drops root
    sources = Sources([_moved_input() if file == "-" else file for file in files], as_given=options.as_given)
    if not _has_terminal():
        raise CommandFailed("watch needs a terminal; to write to a file or a pipe, use state or timeline")
    # Textual owns the screen while it runs, so collect the lines for standard error and print them afterwards.
    notices: deque[str] = deque(maxlen=_MAX_NOTICES)

    def add_notice(line: str) -> None:
        if not line.startswith("so far"):  # the screen already shows the losses so far
            notices.append(line)

    def latest_notice() -> str:
        return notices[-1] if len(notices) > 1 else ""  # the first line only says that the capture has begun

    probe = probing.start(add_notice, is_possible=not files, needs="-i")
    with ExitStack() as opened:
        source = None if files else opened.enter_context(live.open(options, add_notice, modules=NEEDED_BY_WATCH))
        if source:
            notices.appendleft(source.listening())
            interfaces = WatchedInterfaces(source, options.reading_settings, latest_notice)
            watcher = Watcher(interfaces, settings_of(options), poll=probe.poll if probe else None)
        else:
            captures = WatchedFiles(sources, options.reading_settings)
            watcher = Watcher(captures, settings_of(options), speed=options.speed)
        title = source.title if source else ", ".join(map(_short_name, files))
        app = app_class(watcher, options.zone, title, live=not files)
        STOP.has_deadline = True  # so that a signal still ends us if Textual waits for a writer thread that has died
        with on_ctrl_c(app.interrupt), _ending_with_terminal():
            app.run()
        watcher.stop()
        watcher.join()
        if source:
            source.stop()
    capture_notes = closing_lines(source) if source else []
    complain(*notices, *capture_notes, *watcher.failures, *notes(watcher.counters))
    sources.finish()
    capture_failed = source is not None and source.failure
    if watcher.failures or sources.failed or capture_failed:
        return BAD_INPUT
    return app.return_code or 0


def _has_terminal() -> bool:
    return sys.stdin.isatty() and sys.stdout.isatty()


@contextmanager
def _ending_with_terminal() -> Iterator[None]:
    """Simulate Ctrl-C if the terminal closes during the ``with`` block. We can't rely on getting a SIGHUP."""
    ended = threading.Event()

    def check() -> None:
        while not ended.wait(_TERMINAL_CHECK_SECONDS):
            if not _has_terminal():
                signal.raise_signal(signal.SIGINT)
                return

    threading.Thread(target=check, daemon=True).start()
    try:
        yield
    finally:
        ended.set()


def _moved_input() -> str:
    """Move the piped capture off standard input, which Textual needs for the keyboard, and return its new path."""
    if sys.stdin.isatty():
        raise WrongUsage("standard input is a terminal: specify a file, or pipe a capture into watch")
    if sys.platform == "win32":
        raise WrongUsage("on Windows, watch cannot read standard input: specify a file, or an interface with -i")
    moved = os.dup(0)
    with suppress(OSError), open("/dev/tty") as keyboard:
        os.dup2(keyboard.fileno(), 0)
    return f"/dev/fd/{moved}"


def _short_name(file: str) -> str:
    """Leave out the folder of an ordinary file. For anything else, such as /dev/fd/63, the name alone says little."""
    path = Path(file)
    return path.name if path.is_file() else file


def settings_of(options: DetectorOptions) -> Settings:
    """Return settings with which the cluster engine also remembers how the versions of all keys spread."""
    return options.settings(follow=("*", "*"), follow_limit=FOLLOWED_VERSIONS)


COMMAND = Command(
    watch,
    more="""
The verdict and any ongoing problems appear at the top of the screen, followed by the nodes and the events. Select a
node to see its keys, how they spread, and the messages it exchanged with each peer. Press ? for a list of keyboard
shortcuts, and q or Ctrl-C to quit. This command needs the 'watch' extra.

Capture files are played back in real time unless you set --speed, and you can rewind them.

With -i, watch captures live traffic in the same way as sniff.
""",
    bare=True,
    examples=(
        "sudo scapy-chitchat watch -i eth0 --probe 127.0.0.1:7280",
        "scapy-chitchat watch --speed 10 capture.pcap",
    ),
    everyday=("-i", "-w", "--port", "--speed", "--probe", "--allow-remote"),
)
