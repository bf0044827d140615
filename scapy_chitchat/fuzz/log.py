# SPDX-License-Identifier: GPL-2.0-or-later
"""Searches a node's log for panics, and for the reason why it crashed or didn't start."""

import os
import re
import tempfile
import time
from typing import IO, NamedTuple

from scapy_chitchat.fuzz.log_pipe import LogPipe
from scapy_chitchat.fuzz.panic_mentions import mask_harmless_mentions

MAX_LOG = 64 * 1024
"""How many bytes of the log a finding keeps. We assume that a panic and its message fit into this."""

CHUNK = 1024 * 1024
"""How many bytes of the log are searched at a time."""

MAX_LINE = 400
"""How many characters of a log line are displayed."""

LINES_BEFORE_PANIC = 3
"""How many lines are displayed before a panic, to show what the node was doing."""

QUIET_SECONDS = 0.15
"""A log that hasn't grown for this long counts as complete. With less, we might cut off a backtrace."""

_COLOUR = re.compile(r"(?:\x1b|\\{1,2}x1b|\\u001b)\[[0-9;]*m")
"""An ANSI colour code, either raw or escaped by tracing-subscriber or JSON."""

_PATH_LENGTH = "{1,1024}"
"""Without a limit, a line with thousands of places where a path could start would take quadratic time to search."""

_PLACE = rf"(?P<file>[^\s:\"']+|/[^\n:\"']{_PATH_LENGTH}?\.rs):(?P<line>\d+)"
"""A file and a line. Only absolute paths may contain spaces, as Cargo's folders outside the project sometimes do."""

_BREAK = r"(?:\n|\\n)"
"""A line break, either real or escaped inside JSON."""

_QUOTED = r"(?P<quoted>(?:\\.|[^\"\\])*)"
_PAYLOAD = r"payload\"?[=:] ?\""


class _Format(NamedTuple):
    """A format in which panics are logged."""

    start: re.Pattern[str]
    """How the panic begins. Only the first match on a line is tried, which keeps the search linear."""
    whole: re.Pattern[str]
    """The whole panic, with the groups ``file`` and ``line``, and the message as plain ``text`` or ``quoted``."""


def _format(start: str, rest: str) -> _Format:
    return _Format(re.compile(start), re.compile(start + rest))


_PANICS = (
    # Rust before 1.73, and the crate log-panics
    _format("panicked at '", rf"(?P<text>(?s:.*?))'[,:] {_PLACE}"),
    # Rust's own hook, also when another hook puts its text into a line of JSON
    _format(f"panicked at {_PLACE}", rf"(?::\d+)?:?(?:\n(?P<text>.*)|\\n{_QUOTED})?"),
    # color-eyre, which can be told to leave out the location
    _format(
        r"panicked \(crashed\)\.",
        rf"{_BREAK}Message: +(?P<text>(?:(?!\\n).)*)(?:{_BREAK}(?s:.*?)Location: {_PLACE})?",
    ),
    # tracing-panic, and other hooks that log a field named location
    _format(
        "(?i:panic)",
        rf"(?:(?:(?!{_PAYLOAD}).)*{_PAYLOAD}{_QUOTED}\")?.*?location\"?[=:] ?(?:Some\(|Location \{{ file: |\"){{0,4}}"
        rf"(?P<file>[^\s:\"]{_PATH_LENGTH}\.rs|/[^\n:\"]{_PATH_LENGTH}?\.rs)(?::|\", line: )(?P<line>\d+)",
    ),
    _format("panicked at ", "(?P<text>.*)"),
)
"""The formats in which panics are logged. If several match on the same line, the first one wins."""


class Panic(NamedTuple):
    """A panic of a Rust program: its place in the source code, and its text."""

    path: str
    """The source file as it appears in the log, or empty if there is none."""
    line: int
    text: str

    @property
    def place(self) -> str:
        """The location as ``chitchat-0.13.0/src/delta.rs:398``, without the machine-specific folders above it."""
        if not self.path:
            return ""
        package_path, source_folder, file = self.path.rpartition("/src/")
        package = package_path.rpartition("/")[2]
        return f"{package}{source_folder}{file}:{self.line}"


_LINE_WITH_PANIC = re.compile(r"^.*panic.*", re.IGNORECASE | re.MULTILINE)


def _first_panic(log: str) -> re.Match[str] | None:
    for line in _LINE_WITH_PANIC.finditer(log):
        masked_line = mask_harmless_mentions(line[0])
        for form in _PANICS:
            start = form.start.search(masked_line)
            if start and (match := form.whole.match(log, line.start() + start.start())):
                return match
    return None


def find_panic(log: str) -> Panic | None:
    """Return the first panic in the log of a Rust program, or None if there is none."""
    match = _first_panic(log)
    if not match:
        return None
    fields = match.groupdict()
    text = fields.get("text")
    if not text:  # the message may be inside a quoted string instead, with its newlines and quotes escaped
        quoted = fields.get("quoted") or ""
        text = quoted.partition("\\n")[0].replace('\\"', '"')
    first_line = text.strip().partition("\n")[0]
    return Panic(fields.get("file") or "", int(fields.get("line") or 0), first_line)


def panics_by_place(log: str) -> dict[str, Panic]:
    """Return the last panic that a log has for each place."""
    lines = log.splitlines(keepends=True)
    excerpts = ("".join(lines[index : index + 40]) for index, line in enumerate(lines) if "panic" in line.lower())
    return {panic.place: panic for panic in map(find_panic, excerpts) if panic}


_FRAME = re.compile(r"^\s+at (?P<file>.+?\.rs):(?P<line>\d+)", re.MULTILINE)


def is_in_rusts_library(path: str) -> bool:
    """Return True if a source file belongs to Rust's standard library, where many different bugs panic at one line."""
    return re.search(r"(^|/)library/(std|core|alloc)/src/", path) is not None


def caller_in(log: str) -> Panic | None:
    """If the first panic is inside Rust's standard library, return the caller's location from the backtrace."""
    match = _first_panic(log)
    if not match:
        return None
    panic_file = match.groupdict().get("file") or ""
    if not is_in_rusts_library(panic_file):
        return None
    for frame in _FRAME.finditer(log, match.end()):
        file = frame["file"]
        if not is_in_rusts_library(file) and "/rustc/" not in file:
            return Panic(file.removeprefix("./"), int(frame["line"]), "")
    return None


def excerpt(log: str, size: int) -> str:
    """Return ``size`` characters of a log, from shortly before its first panic, or else from its end."""
    start = len(log) - size
    if match := _first_panic(log):
        context_before = size // 8
        start = min(start, match.start() - context_before)
        if start > 0:  # skip a partial line, because the end of a harmless one can look like a panic
            start = max(start, log.find("\n", start - 1, match.start()) + 1)
    start = max(start, 0)
    return log[start : start + size]


def last_lines(log: str, max_lines: int = 30) -> list[str]:
    """Return a few lines of a log for display, from just before its first panic, or else from its end."""
    log = log.strip("\n")
    first = -max_lines
    if match := _first_panic(log):
        panic_line = log.count("\n", 0, match.start())
        first = max(0, panic_line - LINES_BEFORE_PANIC)
    return [line[:MAX_LINE] for line in log.splitlines()[first:][:max_lines]]


_CRASHES = {
    "has overflowed its stack": "stack overflow",
    "memory allocation of": "memory allocation failed",
}
_LAST_WORDS = re.compile(r"^(?:Error|fatal runtime error): ([^:\"'`({,\n]+)", re.MULTILINE)


def crash_reason(log: str) -> str:
    """Return why a Rust program exited without a panic, or an empty string if the log doesn't say.

    The reason becomes part of the failure's group, so it has to be the same every time. That is why numbers are masked,
    and why it stops at the first colon or quote: what follows may be data from a case.
    """
    for words, reason in _CRASHES.items():
        if words in log:
            return reason
    errors = _LAST_WORDS.findall(log)
    if not errors:
        return ""
    return re.sub(r"\d+", "N", errors[-1]).strip()[:60]


_ERROR_LINE = re.compile(r"\b(Error:|ERROR\b)|^(error|fatal)\b")
_ERROR_LINES = 4
"""How many lines of an error to show, because its cause often follows on the next ones."""
_MAX_SUMMARY = 500


def last_words(log: str) -> str:
    """Return what the log says about a failed start, in one line: a panic, the last error, or the last line."""
    if panic := find_panic(log):
        return f"it panicked at {panic.place}: {panic.text}"
    lines = [line.strip() for line in log.splitlines() if line.strip()]
    errors = [index for index, line in enumerate(lines) if _ERROR_LINE.search(line)]
    if not errors:
        return lines[-1][:_MAX_SUMMARY] if lines else "no output"
    last_error = lines[errors[-1] : errors[-1] + _ERROR_LINES]
    return " ".join(last_error)[:_MAX_SUMMARY]


class NodeLog:
    """A temporary file for a process's stdout and stderr. It is searched incrementally, so its size doesn't matter."""

    def __init__(self) -> None:
        self.file: IO[bytes] = tempfile.TemporaryFile()  # noqa: SIM115
        self._pipe: LogPipe | None = None
        self._test_start: int | None = None
        """The offset at which the test began, or None while the node is still starting."""
        self._searched = 0
        """The offset up to which ``has_panic`` has searched."""
        self._panic_chunk: int | None = None
        """The offset of the chunk with the first panic of the test."""

    def open_pipe(self) -> LogPipe:
        """Return the pipe through which the process writes to this log."""
        self._pipe = LogPipe(self.file)
        return self._pipe

    def _size(self) -> int:
        if self._pipe:
            self._pipe.drain()
        return os.fstat(self.file.fileno()).st_size

    def _read(self, start: int, size: int) -> str:
        text = os.pread(self.file.fileno(), size, start).decode(errors="replace")
        return _COLOUR.sub("", text)

    def _line_start(self, offset: int) -> int:
        """Return where the line at ``offset`` begins, but at most ``MAX_LOG`` bytes back, and not before the test."""
        earliest = max(offset - MAX_LOG, self._test_start or 0)
        before = os.pread(self.file.fileno(), max(offset - earliest, 0), earliest)
        return earliest + before.rfind(b"\n") + 1

    def await_quiet(self, seconds: float) -> None:
        """Wait up to ``seconds`` for the log to stop growing, because backtraces are written slowly."""
        deadline = time.monotonic() + seconds
        previous_size = -1
        while (size := self._size()) != previous_size and time.monotonic() < deadline:
            previous_size = size
            time.sleep(QUIET_SECONDS)

    def begin_test(self) -> None:
        """Count panics and crashes from now on, and ignore what the process wrote before."""
        self._test_start = self._searched = self._size()

    def has_panic(self) -> bool:
        """Return True if the process has logged a panic since ``begin_test``."""
        if self._test_start is None:
            return False
        size = self._size()
        while self._panic_chunk is None and self._searched < size:
            # Search whole lines, because part of a harmless one can look like a panic.
            start = self._line_start(self._searched - MAX_LOG)  # overlap: a panic may span several writes
            end = self._searched + CHUNK
            self._searched = self._line_start(end) if end < size else size
            length = self._searched - start
            may_have_panic = b"panic" in os.pread(self.file.fileno(), length, start).lower()  # faster than the patterns
            if may_have_panic and _first_panic(self._read(start, length)):
                self._panic_chunk = start
        return self._panic_chunk is not None

    def text(self) -> str:
        """Return the part of the log that a finding keeps: the part around the test's first panic, or else the end."""
        if self.has_panic():
            # Read the overlap, the chunk itself, and enough after it for a panic that begins at its very end.
            around_panic = self._read(self._panic_chunk or 0, 2 * MAX_LOG + CHUNK + MAX_LOG)
            return excerpt(around_panic, MAX_LOG)
        start = max(self._size() - MAX_LOG, self._test_start or 0)
        return self._read(start, MAX_LOG)
