# SPDX-License-Identifier: GPL-2.0-or-later
"""Every command that reads captures takes every form of input, with the same result and the same notes.

The commands come from the program's own list. A new one is run as ``COMMAND FILE``; if it needs more, it fails here
until it has a line in ``MORE``.
"""

from __future__ import annotations

import gzip
import os
import shutil
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from importlib import import_module
from pathlib import Path
from typing import NamedTuple
from unittest.mock import patch

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.capture import messages as capture_messages
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.cli import COMMANDS, COMMANDS_PACKAGE
from scapy_chitchat.cli.declarations import Option, parameters_of
from scapy_chitchat.net.packets import Endpoints, ip_packets
from tests.support import commands
from tests.support.captures import THREE_NODES_PCAP
from tests.support.replaying import mock_node
from tests.support.waiting import wait_until


def reading_commands(package=COMMANDS_PACKAGE, names=COMMANDS, before=()) -> Iterator[tuple[str, str]]:
    """Each command that reads captures, with the option that names one; empty for a positional argument."""
    for name in names:
        module = import_module(f"{package}.{name}")
        if group := getattr(module, "GROUP", None):
            yield from reading_commands(module.__name__, group.commands, (*before, name))
            continue
        for parameter in parameters_of(module.COMMAND.run)[1]:
            declared = parameter.declared
            if declared.role == "captures" and declared.metavar == "FILE":  # not the folder of a corpus
                yield " ".join((*before, name)), declared.names[-1] if isinstance(declared, Option) else ""


READERS = dict(reading_commands())
MORE = {
    "follow": "*",
    "report": "-o OUT",
    "export": "-o OUT --jsonl --jobs 1",
    "replay": "-w OUT",
    "watch": "--speed 1000000",
    "fuzz generate": "-n 1 -w OUT",
    "fuzz run": "--to NODE --cluster-id prod -n 1 --strategy truncation -o OUT",
}
"""What commands need besides captures."""

MESSAGES = [captured.data for captured in read_messages(THREE_NODES_PCAP)][:12]
START = 1_800_000_000 * 10**9


def packets(number: int) -> list[tuple[bytes, int]]:
    """The fragments of a message, with their time."""
    ends = Endpoints(*(("127.0.0.1", 7280, "127.0.0.2", 7280), ("127.0.0.2", 7280, "127.0.0.1", 7280))[number % 3 == 1])
    return [(packet, START + number * 10**8) for packet in ip_packets(ends, MESSAGES[number], number + 1, mtu=68)]


WHOLE = [packet for number in range(len(MESSAGES)) for packet in packets(number)]
EVEN, ODD = ([packet for number in range(first, len(MESSAGES), 2) for packet in packets(number)] for first in (0, 1))
WITHIN = len(packets(0)) + 1
"""An index of WHOLE between two fragments of the second message."""


class Given(NamedTuple):
    """A form of input, and what every command must make of it."""

    words: list[object]
    messages: list[bytes] = MESSAGES
    note: str = ""
    stdin: bytes = b""
    flags: tuple[str, ...] = ()


def written(path: Path, frames: list[tuple[bytes, int]]) -> Path:
    path.parent.mkdir(exist_ok=True)
    with CaptureWriter(path) as writer:
        for packet, time in frames:
            writer.write(packet, time)
    return path


def changed(path: Path, change: Callable[[bytes], bytes]) -> Path:
    path.write_bytes(change(path.read_bytes()))
    return path


def piped(path: Path, stack: ExitStack) -> str:
    """What a shell makes of ``<(cat path)``."""
    reading, writing = os.pipe()
    stack.callback(os.close, reading)
    with open(writing, "wb") as pipe:
        pipe.write(path.read_bytes())
    return f"/dev/fd/{reading}"


def named_pipe(path: Path) -> Path:
    os.mkfifo(fifo := path.with_suffix(".fifo"))
    threading.Thread(target=fifo.write_bytes, args=[path.read_bytes()], daemon=True).start()
    return fifo


def ring(folder: Path) -> Path:
    """Rotated files whose names are not in the order of their times, among other files."""
    written(folder / "ring" / "b.pcap", WHOLE[:WITHIN])
    written(folder / "ring" / "a.pcap", WHOLE[WITHIN:])
    (folder / "ring" / "notes.txt").write_text("no capture")
    return folder / "ring"


FORMS: dict[str, Callable[[Path, ExitStack], Given]] = {
    "folder": lambda at, _: Given([ring(at)], note="notes.txt"),
    "pattern": lambda at, _: Given([ring(at) / "*.pcap"]),
    "pattern of folders": lambda at, _: Given([ring(at).parent / "r*"], note="notes.txt"),
    "compressed": lambda at, _: Given([changed(written(at / "a", WHOLE), gzip.compress)]),
    "stdin": lambda at, _: Given(["-"], stdin=written(at / "a", WHOLE).read_bytes()),
    "named pipe": lambda at, _: Given([named_pipe(written(at / "a", WHOLE))]),
    "two pipes": lambda at, stack: Given([piped(written(at / "a", ODD), stack), piped(written(at / "b", EVEN), stack)]),
    "two hosts": lambda at, _: Given([written(at / "a", ODD), written(at / "b", EVEN)]),
    "as given": lambda at, _: Given(
        [written(at / "a", ODD), written(at / "b", EVEN)], MESSAGES[1::2] + MESSAGES[::2], flags=("--as-given",)
    ),
    "cut": lambda at, _: Given(
        [changed(written(at / "a", WHOLE), lambda data: data[:-9])], MESSAGES[:-1], "is cut off after frame"
    ),
    "cut, then whole": lambda at, _: Given(
        [changed(written(at / "a", WHOLE[:WITHIN]), lambda data: data + b"\6\0"), written(at / "b", WHOLE[WITHIN:])],
        note="is cut off after frame",
    ),
    "one is missing": lambda at, _: Given([at / "typo", written(at / "a", WHOLE)], note="typo: No such file"),
    "fragment lost": lambda at, _: Given(
        [written(at / "a", WHOLE[:WITHIN] + WHOLE[len(packets(0) + packets(1)) :])],
        [MESSAGES[0], *MESSAGES[2:]],
        "later fragments are not in the capture",
    ),
}


class Screen:
    """Stands for the terminal application of ``watch``, and quits at the end of the captures."""

    return_code = 0

    def __init__(self, watcher, *_, **__) -> None:
        self.watcher = watcher

    def interrupt(self) -> None:
        raise KeyboardInterrupt

    def run(self) -> None:
        self.watcher.start()
        wait_until(lambda: self.watcher.at_end)


def messages_taken(
    command: str, given: Given, folder: Path, stack: ExitStack
) -> tuple[list[bytes], commands.CommandResult]:
    """Run a command. Return the messages that it took from its captures, and what it printed."""
    taken: list[bytes] = []
    pick = capture_messages.DatagramReader.read

    def spy(reader, frame):
        if (datagram := pick(reader, frame)) is not None:
            taken.append(datagram.data)
        return datagram

    stack.enter_context(patch.object(capture_messages.DatagramReader, "read", spy))
    more = MORE.get(command, "").replace("OUT", str(folder / "out")).split()
    if "NODE" in more:
        more[more.index("NODE")], _ = stack.enter_context(mock_node("prod"))
    if command == "watch":
        stack.enter_context(patch("scapy_chitchat.watch.app.WatchApp", Screen))
        stack.enter_context(patch("scapy_chitchat.cli.commands.watch._has_terminal", lambda: True))
        stack.enter_context(patch("scapy_chitchat.cli.commands.watch._moved_input", lambda: "-"))
    files = [word for file in given.words for word in (READERS[command], file) if word]
    return taken, commands.run(*command.split(), *more, *given.flags, *files, stdin=given.stdin)


def test_command_discovery_finds_the_known_capture_readers() -> None:
    assert {"read", "diagnose", "watch", "replay", "export", "fuzz run", "fuzz generate"} <= set(READERS)


@pytest.mark.skipif(not shutil.which("mkfifo"), reason="needs pipes with paths")
@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize(
    "command", [pytest.param(name, marks=[pytest.mark.long] * (name in ("report", "fuzz run"))) for name in READERS]
)
def test_command_reads_the_expected_messages_from_each_form_of_input(command: str, form: str, tmp_path: Path) -> None:
    with ExitStack() as stack:
        given = FORMS[form](tmp_path, stack)
        taken, done = messages_taken(command, given, tmp_path, stack)
    assert taken == given.messages, done.stderr
    assert done.returncode != 2, done.stderr
    assert "Traceback" not in done.stderr
    if given.note:
        assert done.stderr.count(given.note) == 1, done.stderr
    else:
        assert not any(word in done.stderr for word in ("pcap", "skipped", "cut off")), done.stderr
    if command == "replay":
        assert [captured.data for captured in read_messages(tmp_path / "out")] == given.messages


@pytest.mark.parametrize("name", ["typo.pcap", "notes.txt", "empty", "*.none"])
@pytest.mark.parametrize("command", READERS)
def test_input_without_a_capture_fails_with_one_line_and_no_output(command: str, name: str, tmp_path: Path) -> None:
    (tmp_path / "notes.txt").write_text("no capture")
    (tmp_path / "empty").mkdir()
    with ExitStack() as stack:
        _, done = messages_taken(command, Given([tmp_path / name]), tmp_path, stack)
    assert done.returncode == (2 if command.startswith("fuzz") else 1), "1 would say that a fuzzed node has failed"
    assert done.stdout == ""
    assert done.stderr.count("\n") == 1
    assert name in done.stderr
    assert not (tmp_path / "out").exists()
