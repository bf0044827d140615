# SPDX-License-Identifier: GPL-2.0-or-later
"""The one source of live frames for all commands: it opens, drops privileges, filters, saves, counts losses and ends.

Frames come from a packet socket (packet_socket.py) or from dumpcap or tcpdump (programs.py). Signal handlers only set
flags, and the loop over the frames does the work, so a signal never interrupts a message or a write.
"""

from __future__ import annotations

import signal
import socket
import subprocess
import time
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from math import inf

from scapy_chitchat.capture import privileges
from scapy_chitchat.capture.counters import Counters, notes
from scapy_chitchat.capture.datagrams import DatagramReader
from scapy_chitchat.capture.foreign import OwnPackets
from scapy_chitchat.capture.frame import Frame
from scapy_chitchat.capture.packet_socket import ANY, PacketSocket
from scapy_chitchat.capture.programs import PROGRAMS, CapturingProgram, commands
from scapy_chitchat.capture.recording import Recording
from scapy_chitchat.capture.sources import CaptureError
from scapy_chitchat.capture.writing import WriteError
from scapy_chitchat.net.interfaces import LinkWatch
from scapy_chitchat.net.interrupts import on_ctrl_c
from scapy_chitchat.net.programs import find_program
from scapy_chitchat.net.text import counted

WAYS = ("auto", "socket", *PROGRAMS)
"""The ways to capture. ``auto`` takes the first of the others that works."""

CHORES_EVERY = 0.2
"""Seconds between two checks of the links, the losses and the clock."""
LOSSES_EVERY = 9.0
"""The fewest seconds between two reports of losses."""
FRAGMENTS_WAIT = 5.0
"""Seconds after which a datagram that lacks fragments counts as lost."""
SHOW_AFTER_END = 1.5
"""Seconds for which frames from before the end are still yielded. The rest of them are only saved."""
_FRAMES_PER_TICK = 64


@dataclass(frozen=True)
class LiveSettings:
    """What to capture, for how long, and where to save it."""

    interfaces: Sequence[str]
    ports: Collection[int] = ()
    """Empty for all UDP ports."""
    tunnels: bool = False
    promiscuous: bool = True
    way: str = "auto"
    user: str = ""
    seconds: float = 0
    path: str = ""
    file_size: int = 0
    """Bytes after which the next file begins; 0 for one file."""
    file_count: int = 0


class LiveSource:
    """A live capture, and a context manager that ends it. Create it in the main thread, which gets the signals.

    ``say``: gets each line for the user. Raises CaptureError or OSError if the capture cannot begin. Later errors end
    the frames, and are in ``failure``.
    """

    def __init__(self, settings: LiveSettings, say: Callable[[str], None]) -> None:
        self.settings, self.say = settings, say
        self.names = [*dict.fromkeys(_interface_name(name, settings.way) for name in settings.interfaces)]
        self.failure = ""
        self.is_interrupted = False
        self.unread = 0
        """Frames from before the end that were saved, but not yielded."""
        self.on_tick: Callable[[int], None] = lambda now: None
        """Called when no frame waits, and every few frames, with the time up to which frames have been yielded."""
        self.reader = DatagramReader()
        """The reader that gets the frames. Its losses are reported."""
        self._end: float = inf
        """The time of the first frame that is too late, in nanoseconds since 1970."""
        self._wants_counts = self._is_over = False
        self._next_chores = self._next_losses = 0.0
        self._told: set[str] = set()
        account = privileges.account_for(settings.user)
        with ExitStack() as opened:
            self._backend = _open(settings, self.names)
            opened.callback(self._backend.close)
            self._recording = None
            if settings.path:
                self._recording = Recording(settings.path, settings.file_size, settings.file_count, account)
                opened.callback(self._recording.close)
            if warning := privileges.drop(account):
                say(warning)
            if self._recording:
                self._recording.begin(self._backend.linktype, self.names)
                if earlier := self._recording.earlier:
                    say(f"{counted(len(earlier), 'file')} of an earlier run will stay until reused: {earlier[0]} …")
            self._handle_signals(opened)
            self._opened = opened.pop_all()
        self.delay = self._backend.delay
        """Nanoseconds that a frame may take to arrive."""
        self._links = LinkWatch([] if ANY in self.names or not hasattr(socket, "AF_PACKET") else self.names)
        self._own = OwnPackets(settings.ports, tunnels=settings.tunnels)
        self._incoming = self._own.of(self._backend) if settings.ports else iter(self._backend)
        self._deadline = time.monotonic() + (settings.seconds or inf)
        self._set_end()

    def _handle_signals(self, undo: ExitStack) -> None:
        def interrupt(*_: object) -> None:
            if self.is_interrupted:  # a second Ctrl-C ends the command at once
                signal.signal(signal.SIGINT, signal.SIG_DFL)
                signal.raise_signal(signal.SIGINT)
            self.is_interrupted = True
            self.stop()

        def count(*_: object) -> None:
            self._wants_counts, self._next_chores = True, 0.0

        def flush(*_: object) -> None:
            self._next_chores = 0.0

        undo.callback(signal.signal, signal.SIGINT, signal.getsignal(signal.SIGINT))
        on_ctrl_c(interrupt)
        for name, handler in (("SIGUSR1", count), ("SIGINFO", count), ("SIGUSR2", flush)):
            if hasattr(signal, name):
                signal.signal(getattr(signal, name), handler)
                undo.callback(signal.signal, getattr(signal, name), signal.SIG_IGN)

    def stop(self) -> None:
        """End the capture now. Frames that have been captured already are still yielded, or at least saved."""
        self._deadline = min(self._deadline, time.monotonic())
        self._set_end()

    def _set_end(self) -> None:
        """Convert the deadline to the clock of the frames, which an administrator or NTP may set."""
        left = self._deadline - time.monotonic()
        self._end = inf if left == inf else time.time_ns() + int(left * 10**9)

    def _is_late(self, now: int) -> bool:
        return now >= self._end and time.monotonic() >= self._deadline

    # --- frames ---

    def frames(self) -> Iterator[Frame | None]:
        """Yield the frames until the end of the capture, and None while none arrives. Each is saved first."""
        until = inf
        for frame in self._saved_frames():
            yield frame
            if self._is_over:
                until = min(until, time.monotonic() + SHOW_AFTER_END)
                if time.monotonic() >= until:
                    return

    def _saved_frames(self) -> Iterator[Frame | None]:
        backend, recording, countdown = self._backend, self._recording, _FRAMES_PER_TICK
        try:
            for frame in self._incoming:
                if frame is None:
                    now = (self._own.skipped_at or time.time_ns()) - backend.delay
                    if self._is_late(now) and (backend.is_drained or self._own.skipped_at):
                        break
                else:
                    now = frame[1] if frame[2] == 9 else frame.nanoseconds
                    if now >= self._end and self._is_late(now):
                        if now >= self._end + backend.delay:
                            break
                        continue  # dumpcap mixes its interfaces in batches
                    if recording:
                        recording.frame(frame)
                    yield frame
                if (frame or self._own.skipped_at) and (countdown := countdown - 1):
                    continue
                countdown = _FRAMES_PER_TICK
                if time.monotonic() >= self._next_chores:
                    yield from self._chores(now)
                self.on_tick(now)
                if frame is None:
                    if recording:
                        recording.flush()
                    yield None
        except (CaptureError, WriteError) as error:
            if not (self.is_interrupted and isinstance(error, CaptureError)):  # systemd signals dumpcap, too
                self.failure = str(error)
        self._incoming = iter(())

    def _chores(self, now: int) -> Iterator[Frame]:
        """Report links and losses, flush the file, and yield fragments that wait no longer."""
        clock = time.monotonic()
        self._next_chores, self._is_over = clock + CHORES_EVERY, clock >= self._deadline
        self._set_end()
        for frame in self._own.overdue(now):
            if self._recording:
                self._recording.frame(frame)
            yield frame
        self.reader.give_up_before(now / 10**9 - FRAGMENTS_WAIT)
        for line in (*self._backend.news(), *self._links.news(went_down=self._backend.went_down)):
            self.say(line)
        self._backend.went_down = False
        if self._links.are_gone and not self.failure:
            self.failure = f"{', '.join(self.names)}: the interface was removed"
            self.stop()
        if self._wants_counts:
            self._wants_counts = False
            self.say(self._counts())
        if clock >= self._next_losses and not self._is_over:
            self._tell_losses(clock)
        if self._recording:
            self._recording.flush()

    # --- losses ---

    @property
    def counters(self) -> Counters:
        """What was read and lost after the frames were yielded."""
        return self.reader.counters

    def dropped(self) -> int:
        """Return how many frames were dropped before they could be read."""
        return self._backend.dropped()

    def losses(self) -> list[str]:
        """Return a line for each kind of frame that was never yielded."""
        lines = []
        if dropped := self.dropped():
            where = f"the kernel or {self._backend.program}'s pipe" if self._backend.program else "the kernel"
            lines.append(f"{where} dropped {counted(dropped, 'frame')}: they came faster than they could be read")
        if self.unread:
            saved = "saved, but " if self._recording else ""
            lines.append(f"{counted(self.unread, 'frame')} {saved}not read: they came faster than they could be shown")
        return lines

    def _tell_losses(self, clock: float) -> None:
        lines = [*self.losses(), *notes(self.counters, duplicates=False)]
        for line in lines:
            if line not in self._told:
                self._next_losses = clock + LOSSES_EVERY
                self.say(f"so far, {line}")
        self._told = set(lines)
        if self._recording:
            self._recording.note_dropped(self.dropped())

    def _counts(self) -> str:
        counters = self.counters
        messages = counted(counters.datagrams - counters.other, "message")
        return f"{counted(counters.frames, 'frame')} captured, {messages}, {counted(self.dropped(), 'frame')} dropped"

    # --- texts ---

    @property
    def place(self) -> str:
        """The interfaces in words, such as "eth0, eth1"."""
        taken = self._backend.taken if isinstance(self._backend, CapturingProgram) else []
        if taken and not {*self.names} <= {*taken, *(each.rpartition(": ")[2] for each in taken)}:
            return ", ".join(taken)  # dumpcap also accepts a number, or the start of a description
        return "all interfaces" if ANY in self.names else ", ".join(self.names)

    @property
    def title(self) -> str:
        """The interfaces and the program that captures, such as "en0 through dumpcap"."""
        return f"{self.place} through {self._backend.program}" if self._backend.program else self.place

    def listening(self) -> str:
        """Return the line that says that the capture has begun: ``listening on eth0, UDP port 7280``."""
        ports = sorted(self.settings.ports)
        noun = "ports" if len(ports) > 1 else "port"
        which = f"UDP {noun} {', '.join(map(str, ports))}" if ports else "all UDP ports"
        return f"listening on {self.title}, {which}"

    # --- the end ---

    def __enter__(self) -> LiveSource:
        return self

    def __exit__(self, *error: object) -> None:
        """Save the frames from before the end that were not yielded, and close everything."""
        with self._opened:
            self.on_tick = lambda now: None
            if time.monotonic() >= self._deadline:
                self.unread = sum(frame is not None for frame in self._saved_frames())
            self._backend.close()
            for line in self._backend.news():
                self.say(line)
            try:
                if self._recording:
                    self._recording.note_dropped(self.dropped())
                    self._recording.close()
            except WriteError as failed:
                self.failure = self.failure or str(failed)


def _has_sockets(way: str) -> bool:
    return way in ("auto", "socket") and hasattr(socket, "AF_PACKET")


def _interface_name(word: str, way: str) -> str:
    """Return the name of an interface, which may be given by its number in ``interface_list``."""
    listed = dict(socket.if_nameindex()) if word.isdecimal() and _has_sockets(way) else {}
    return word if word in listed.values() or not listed else listed.get(int(word), word)


def _open(settings: LiveSettings, names: Sequence[str]) -> PacketSocket | CapturingProgram:
    """Begin to capture in the first way that works. Raises CaptureError with the reasons, and with advice."""
    how = {"tunnels": settings.tunnels, "promiscuous": settings.promiscuous}
    reasons = []
    if _has_sockets(settings.way):
        with suppress(PermissionError):
            return PacketSocket(names, settings.ports, **how)
    elif settings.way == "socket":
        raise CaptureError("only Linux has packet sockets: leave out --capture-with")
    for name in (name for name in PROGRAMS if settings.way in ("auto", name)):
        try:
            *others, last = commands(name, names, settings.ports, **how)
            for command in others:
                with suppress(CaptureError):
                    return CapturingProgram(name, command, names[0])
            return CapturingProgram(name, last, names[0])
        except CaptureError as error:
            reasons.append(str(error).rstrip("."))
    if _has_sockets(settings.way):
        special = [reason for reason in reasons if not _is_about_rights(reason)]
        raise CaptureError(
            "; ".join([f"capturing needs root or CAP_NET_RAW: {privileges.how_to_get_the_right()}", *special])
        )
    is_forbidden = all(map(_is_about_rights, reasons)) and (settings.way == "auto" or "installed" not in reasons[0])
    if is_forbidden:
        reasons.append(privileges.how_to_get_the_right(on_any=ANY in names))
    raise CaptureError("; ".join(reasons))


def _is_about_rights(reason: str) -> bool:
    return any(word in reason.lower() for word in ("permission", "permitted", "not installed", "npcap"))


def interface_list(way: str) -> str:
    """Return the interfaces that can be named, one per line and with its number. Raises CaptureError."""
    if _has_sockets(way):
        return "".join(f"{number}. {name}\n" for number, name in socket.if_nameindex()) + f"{ANY} (all of them)"
    for path in filter(None, (find_program(name) for name in PROGRAMS if way in ("auto", name))):
        listed = subprocess.run([path, "-D"], capture_output=True, encoding="utf-8", errors="replace", check=False)
        if listed.returncode:
            raise CaptureError(" ".join(listed.stderr.split()))
        return listed.stdout.rstrip()
    raise CaptureError("neither dumpcap nor tcpdump was found: install Wireshark")
