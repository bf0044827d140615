# SPDX-License-Identifier: GPL-2.0-or-later
"""The messages that a command about clusters reads, and the lines and the exit code with which it ends."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import TypeVar

from scapy_chitchat.analysis.reader import EngineReader
from scapy_chitchat.analysis.source import MessageSource
from scapy_chitchat.capture import CapturedMessage
from scapy_chitchat.capture.settings import ReadingSettings
from scapy_chitchat.cli.common import complain, counted, exit_code
from scapy_chitchat.cli.options.shared import FileOptions
from scapy_chitchat.cli.reading.captures import Sources
from scapy_chitchat.cli.reading.endless_input import stopping_live_pipes
from scapy_chitchat.diagnosis.problem import names
from scapy_chitchat.util.signals import DeferredCtrlC
from scapy_chitchat.util.text import either, matches

_Result = TypeVar("_Result")

_MAX_NAMES = 20
"""How many node_ids an error lists."""


class FileInput(MessageSource):
    """The messages in the files that a command line names, with a progress bar.

    Ctrl-C raises KeyboardInterrupt only between two messages, so that the engine can still be used.
    """

    captures: Sources

    def __init__(self, files: Sequence[str], options: FileOptions, *, silent: bool = True) -> None:
        """Find the captures that ``files`` name. ``silent``: show a progress bar, because nothing else is printed."""
        super().__init__(Sources(files, as_given=options.as_given, silent=silent), options.reading_settings())
        self._ctrl_c = DeferredCtrlC()
        self.interrupted = False
        """True if Ctrl-C was pressed in the block of ``until_ctrl_c``."""

    def _map(self, take: Callable[[CapturedMessage], _Result], reading: ReadingSettings) -> Iterator[_Result]:
        with self.captures.progress():
            messages = reading.messages(self.captures.frames(), self.captures.counters)
            yield from self._ctrl_c.map(take, messages)

    def exit_code(self) -> int:
        """Return the exit code for what has been read so far."""
        return exit_code(interrupted=self.interrupted, failed=self.captures.failed)

    @contextmanager
    def until_ctrl_c(self, notice: str = "") -> Iterator[None]:
        """Let Ctrl-C end the ``with`` block instead of the command, and print ``notice`` if it does.

        On a live pipe, losing the reader of standard output has the same effect as Ctrl-C.
        """
        try:
            with stopping_live_pipes(self.captures):
                yield
            self.interrupted = self._ctrl_c.was_pressed  # during the last message that was needed
        except KeyboardInterrupt:
            self.interrupted = True
            if notice:
                complain(notice)


def finish(source: FileInput, reader: EngineReader, message: str = "", node_ids: Sequence[str] = ()) -> int:
    """Print what could not be read or was corrected. Return the exit code.

    ``message``: what to print if the command found nothing to show, such as "no event"; otherwise empty. If there is a
    more general reason, such as captures without messages, that is printed instead.
    ``node_ids``: the nodes that the user asked for, perhaps with wildcards.
    """
    code = source.exit_code()
    if code == 0 and not reader.messages:
        explain_no_messages(reader)
    elif code == 0 and message:
        nothing = f"{message} in {counted(reader.messages, 'message')}{_unknown_nodes(reader, node_ids)}"
        complain(reader.why_no_digests() or nothing)
    for line in (*reader.warnings(), *reader.corrections):
        complain(line)
    return code


def explain_no_messages(reader: EngineReader) -> None:
    """Print why no message was counted, unless the warning about the period will say the same."""
    if not reader.origin or reader.period.end < reader.origin or not reader.period.note():
        complain(reader.why_no_messages())


def _unknown_nodes(reader: EngineReader, asked: Sequence[str]) -> str:
    """Return the end of a line that says which of the ``asked`` nodes do not exist, and which do; or nothing."""
    if not asked:
        return ""
    known = sorted({node.node_id for state in reader.states(()) for node in state.nodes})
    unknown = [name for name in asked if not any(matches(name, node_id) for node_id in known)]
    if not (known and unknown):
        return ""
    return f"; there is no node {either(unknown)}: the nodes seen are {names(known, _MAX_NAMES)}"
