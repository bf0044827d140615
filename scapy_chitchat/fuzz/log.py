# SPDX-License-Identifier: GPL-2.0-or-later
"""Searches a node's log for panics, and for the reason why it crashed or didn't start."""

from __future__ import annotations

import os
import re
import tempfile
import time
from typing import IO, NamedTuple

MAX_LOG = 64 * 1024
"""How many bytes of the log a finding keeps. We assume that a panic and its message fit into this."""

CHUNK = 1024 * 1024
"""How many bytes of the log are searched at a time."""

_COLOUR = re.compile(r"(?:\x1b|\\{1,2}x1b|\\u001b)\[[0-9;]*m")
"""An ANSI colour code, either raw or escaped by tracing-subscriber or JSON."""

_PLACE = r"(?P<file>[^\s:\"']+|/[^\n:\"']+?\.rs):(?P<line>\d+)"
"""A file and a line. Only absolute paths may contain spaces, as Cargo's folders outside the project sometimes do."""
_BREAK = r"(?:\n|\\n)"
_PANICS = (
    # Rust before 1.73, and the crate log-panics
    re.compile(rf"panicked at '(?P<text>(?s:.*?))'[,:] {_PLACE}"),
    # Rust's own hook, also when another hook puts its text into a line of JSON
    re.compile(rf"panicked at {_PLACE}(?::\d+)?:?(?:\n(?P<text>.*)|\\n(?P<quoted>(?:\\.|[^\"\\])*))?"),
    # color-eyre
    re.compile(rf"panicked \(crashed\)\.{_BREAK}Message: +(?P<text>.*?){_BREAK}(?s:.*?)Location: {_PLACE}"),
    # tracing-panic, and other hooks that log a field named location
    re.compile(
        r"(?i:panic)(?:.*?payload\"?[=:] ?\"(?P<quoted>(?:\\.|[^\"\\])*))?.*?location\"?[=:] ?"
        r"(?:Some\(|Location \{ file: |\")*(?P<file>[^\s:\"]+\.rs|/[^\n:\"]+?\.rs)(?::|\", line: )(?P<line>\d+)"
    ),
    re.compile(r"panicked at (?P<text>.*)"),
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
        """File and line, as ``chitchat-0.13.0/src/delta.rs:398``. The folders above a package differ by machine."""
        package, source, file = self.path.rpartition("/src/")
        return f"{package.rpartition('/')[2]}{source}{file}:{self.line}" if self.path else ""


def _first_panic(log: str) -> re.Match[str] | None:
    matches = filter(None, (form.search(log) for form in _PANICS))
    return min(matches, key=lambda match: log.count("\n", 0, match.start()), default=None)


def find_panic(log: str) -> Panic | None:
    """Return the first panic in the log of a Rust program, or None if there is none."""
    if not (match := _first_panic(log)):
        return None
    found = match.groupdict()
    text = found.get("text") or (found.get("quoted") or "").partition("\\n")[0].replace('\\"', '"')
    return Panic(found.get("file", ""), int(found.get("line", 0)), text.strip().partition("\n")[0])


_FRAME = re.compile(r"^\s+at (?P<file>.+?\.rs):(?P<line>\d+)", re.MULTILINE)


def is_in_rusts_library(path: str) -> bool:
    """Return True if a source file belongs to Rust's standard library, where many different bugs panic at one line."""
    return re.search(r"(^|/)library/(std|core|alloc)/src/", path) is not None


def caller_in(log: str) -> Panic | None:
    """Return the first panic with the place from which Rust's library was called, if a backtrace shows it, or None."""
    if not ((match := _first_panic(log)) and is_in_rusts_library(match.groupdict().get("file") or "")):
        return None
    frames = (frame for frame in _FRAME.finditer(log, match.end()) if not is_in_rusts_library(frame["file"]))
    frame = next((each for each in frames if "/rustc/" not in each["file"]), None)
    return Panic(frame["file"].removeprefix("./"), int(frame["line"]), "") if frame else None


def excerpt(log: str, size: int) -> str:
    """Return ``size`` characters of a log: those around its first panic, or else the last."""
    match = _first_panic(log)
    start = min(match.start() - size // 8 if match else len(log), len(log) - size)
    return log[max(start, 0) :][:size]


def last_lines(log: str, most: int = 30) -> list[str]:
    """Return some lines of a log for a terminal: from just before its first panic on, or else its end."""
    lines, match = log.strip("\n").splitlines(), _first_panic(log.strip("\n"))
    first = max(0, match.string.count("\n", 0, match.start()) - 3) if match else -most
    return [line[:400] for line in lines[first:][:most]]


_CRASHES = {
    "has overflowed its stack": "stack overflow",
    "memory allocation of": "memory allocation failed",
}
_LAST_WORDS = re.compile(r"^(?:Error|fatal runtime error): ([^:\"'`({,\n]+)", re.MULTILINE)


def crash_reason(log: str) -> str:
    """Return why a Rust program has ended without a panic, in words that are the same each time; empty if unknown."""
    for words, reason in _CRASHES.items():
        if words in log:
            return reason
    errors = _LAST_WORDS.findall(log)  # what follows a colon or a quote may be from a case
    return re.sub(r"\d+", "N", errors[-1]).strip()[:60] if errors else ""


def last_words(log: str) -> str:
    """Return what the log says about a failed start, in one line: a panic, the last error, or the last line."""
    if panic := find_panic(log):
        return f"it panicked at {panic.place}: {panic.text}"
    lines = [line.strip() for line in log.splitlines() if line.strip()]
    errors = [index for index, line in enumerate(lines) if re.search(r"\b(Error:|ERROR\b)|^(error|fatal)\b", line)]
    first = errors[-1] if errors else -1
    return " ".join(lines[first:][:4])[:500] or "no output"


class NodeLog:
    """A temporary file for a process's stdout and stderr. It is searched incrementally, so its size doesn't matter."""

    def __init__(self) -> None:
        self.file: IO[bytes] = tempfile.TemporaryFile()  # noqa: SIM115
        self._test_start: int | None = None
        self._searched = 0
        self._panic_chunk: int | None = None
        """The offset of the chunk with the first panic of the test."""

    def _size(self) -> int:
        return os.fstat(self.file.fileno()).st_size

    def _read(self, start: int, size: int) -> str:
        text = os.pread(self.file.fileno(), size, start).decode(errors="replace")
        return _COLOUR.sub("", text)

    def await_quiet(self, seconds: float) -> None:
        """Wait until the log has stopped growing, but for no more than ``seconds``: a backtrace comes slowly."""
        until, size = time.monotonic() + seconds, -1
        while size != (size := self._size()) and time.monotonic() < until:
            time.sleep(0.15)

    def begin_test(self) -> None:
        """Count panics and crashes from now on, and ignore what the process wrote before."""
        self._test_start = self._searched = self._size()

    def has_panic(self) -> bool:
        """Return True if the process has logged a panic since ``begin_test``."""
        size = self._size()
        while self._test_start is not None and self._panic_chunk is None and self._searched < size:
            start = max(self._searched - MAX_LOG, self._test_start)  # a panic may be logged in several writes
            self._searched = min(self._searched + CHUNK, size)
            has_word = b"panic" in os.pread(self.file.fileno(), self._searched - start, start).lower()
            if has_word and _first_panic(self._read(start, self._searched - start)):
                self._panic_chunk = start
        return self._panic_chunk is not None

    def text(self) -> str:
        """Return the part of the log that a finding keeps: the part around the test's first panic, or else the end."""
        if self.has_panic():
            return excerpt(self._read(self._panic_chunk or 0, CHUNK + 2 * MAX_LOG), MAX_LOG)
        return self._read(max(self._size() - MAX_LOG, self._test_start or 0), MAX_LOG)
