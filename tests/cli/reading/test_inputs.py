# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that every command which reads captures accepts every form of input, and gets the same messages from it.

The commands are discovered automatically. A new one is run as ``COMMAND FILE``, so if it needs other arguments, add
them to EXTRA_ARGUMENTS. The commands print very different things, so we check the datagrams that they read instead.
"""

import gzip
import os
import threading
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from itertools import islice
from unittest.mock import patch

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.capture import DatagramReader
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.net.packets import Endpoints, ip_packets
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import run
from tests.support.options import ALL_OPTIONS
from tests.support.replaying import mock_node
from tests.support.systems import needs_unix
from tests.support.waiting import wait_until

CAPTURE_OPTIONS = {
    option.command: option.option
    for option in ALL_OPTIONS
    if option.role == "captures" and option.parameter.declared.metavar == "FILE"  # This leaves out --corpus FOLDER.
}
"""The commands that read captures, each with the option that goes before a file name, if any."""

EXTRA_ARGUMENTS = {
    "follow": "*",
    "anonymize": "-o {output}",
    "report": "-o {output}",
    "export": "-o {output} --jsonl --jobs 1",
    "replay": "-w {output}",
    "watch": "--speed 1000000",
    "fuzz generate": "-c 1 -w {output}",
    "fuzz run": "--to {node} --cluster-id prod -c 1 --strategy truncation -o {output}",
}

# --- running a command ---


class HeadlessWatchApp:
    """Replaces the user interface of ``watch``, and quits at the end of the captures."""

    return_code = 0

    def __init__(self, watcher, *_, **__):
        self.watcher = watcher

    def interrupt(self):
        raise KeyboardInterrupt

    def run(self):
        self.watcher.start()
        wait_until(lambda: self.watcher.at_end, evidence=lambda: self.watcher.failures)


def run_on(command, files, output, *, flags=(), stdin=b""):
    """Run a command on some files. Return its result and the payloads of the datagrams that it read."""
    payloads = []
    read_frame = DatagramReader.read

    def read_and_record(reader, frame):
        datagram = read_frame(reader, frame)
        if datagram is not None:
            payloads.append(datagram.data)
        return datagram

    with ExitStack() as stack:
        stack.enter_context(patch.object(DatagramReader, "read", read_and_record))
        node = None
        if command == "fuzz run":
            node, _ = stack.enter_context(mock_node("prod"))
        if command == "watch":
            stack.enter_context(patch("scapy_chitchat.cli.commands.watch.WatchApp", HeadlessWatchApp))
            stack.enter_context(patch("scapy_chitchat.cli.commands.watch._has_terminal", return_value=True))
            stack.enter_context(patch("scapy_chitchat.cli.commands.watch._moved_input", return_value="-"))
        arguments = [word.format(output=output, node=node) for word in EXTRA_ARGUMENTS.get(command, "").split()]
        for file in files:
            arguments += [*CAPTURE_OPTIONS[command], file]
        return run(*command.split(), *flags, *arguments, stdin=stdin), payloads


# --- the forms of input ---


@dataclass
class Input:
    """What to pass to a command, and what should come of it."""

    files: list
    expected_payloads: list[bytes]
    expected_note: str = ""
    """Part of the one note that the command should print about this input."""
    flags: Sequence[str] = ()
    stdin: bytes = b""


class Inputs:
    """Provides the same twelve messages in different forms. Each public method creates one form."""

    def __init__(self, folder, stack):
        self._folder, self._stack = folder, stack
        self._payloads = [message.data for message in islice(read_messages(THREE_NODES_PCAP), 12)]
        self._all = self._fragments(range(12))
        self._even, self._odd = self._fragments(range(0, 12, 2)), self._fragments(range(1, 12, 2))
        inside_second_message = len(self._fragments([0])) + 1
        self._head, self._tail = self._all[:inside_second_message], self._all[inside_second_message:]

    def _fragments(self, message_numbers):
        """Return the tiny IP fragments of some messages, with their times. The messages are 0.1 seconds apart."""
        request, reply = (
            Endpoints("127.0.0.1", 7280, "127.0.0.2", 7280),
            Endpoints("127.0.0.2", 7280, "127.0.0.1", 7280),
        )
        fragments = []
        for number in message_numbers:
            is_syn_ack = number % 3 == 1
            packets = ip_packets(reply if is_syn_ack else request, self._payloads[number], number + 1, mtu=68)
            fragments += [(packet, 1_800_000_000 * 10**9 + number * 10**8) for packet in packets]
        return fragments

    def _write(self, name, fragments):
        path = self._folder / name
        path.parent.mkdir(exist_ok=True)
        with CaptureWriter(path) as writer:
            for packet, nanoseconds in fragments:
                writer.write(packet, nanoseconds)
        return path

    def _rotated_files(self):
        """Return a folder in which b.pcap comes before a.pcap in time, and a third file isn't a capture."""
        self._write("ring/b.pcap", self._head)
        self._write("ring/a.pcap", self._tail)
        (self._folder / "ring" / "notes.txt").write_text("not a capture")
        return self._folder / "ring"

    def _process_substitution(self, path):
        """Do what a shell does for ``<(cat path)``."""
        read_end, write_end = os.pipe()
        self._stack.callback(os.close, read_end)
        with open(write_end, "wb") as pipe:
            pipe.write(path.read_bytes())
        return f"/dev/fd/{read_end}"

    def folder(self):
        return Input([self._rotated_files()], self._payloads, expected_note="notes.txt")

    def pattern(self):
        return Input([self._rotated_files() / "*.pcap"], self._payloads)

    def pattern_of_folders(self):
        return Input([self._rotated_files().with_name("r*")], self._payloads, expected_note="notes.txt")

    def compressed_file(self):
        path = self._write("a", self._all)
        path.write_bytes(gzip.compress(path.read_bytes()))
        return Input([path], self._payloads)

    def stdin(self):
        return Input(["-"], self._payloads, stdin=self._write("a", self._all).read_bytes())

    def named_pipe(self):
        fifo = self._folder / "fifo"
        os.mkfifo(fifo)
        threading.Thread(target=fifo.write_bytes, args=[self._write("a", self._all).read_bytes()], daemon=True).start()
        return Input([fifo], self._payloads)

    def two_overlapping_files(self):
        return Input([self._write("a", self._odd), self._write("b", self._even)], self._payloads)

    def two_overlapping_pipes(self):
        return Input([self._process_substitution(path) for path in self.two_overlapping_files().files], self._payloads)

    def two_files_as_given(self):
        odd_then_even = self._payloads[1::2] + self._payloads[::2]
        return Input(self.two_overlapping_files().files, odd_then_even, flags=["--as-given"])

    def cut_off_file(self):
        path = self._write("a", self._all)
        path.write_bytes(path.read_bytes()[:-9])
        return Input([path], self._payloads[:-1], expected_note="is cut off after frame")

    def cut_off_file_and_its_successor(self):
        first = self._write("a", self._head)
        first.write_bytes(first.read_bytes() + b"\6\0")  # the start of another packet block
        return Input([first, self._write("b", self._tail)], self._payloads, expected_note="is cut off after frame")

    def missing_file_and_a_good_one(self):
        files = [self._folder / "typo", self._write("a", self._all)]
        return Input(files, self._payloads, expected_note="typo: No such file")

    def missing_fragments(self):
        path = self._write("a", self._head + self._fragments(range(2, 12)))
        all_but_the_second = [self._payloads[0], *self._payloads[2:]]
        return Input([path], all_but_the_second, expected_note="later fragments are not in the capture")


def assert_reads_correctly(command, form, folder):
    with ExitStack() as stack:
        case = form(Inputs(folder, stack))
        result, payloads = run_on(command, case.files, folder / "out", flags=case.flags, stdin=case.stdin)

    assert payloads == case.expected_payloads, result.stderr
    assert result.returncode != 2, result.stderr
    assert "Traceback" not in result.stderr
    if case.expected_note:
        assert result.stderr.count(case.expected_note) == 1, result.stderr
    else:
        assert [word for word in ("pcap", "skipped", "cut off") if word in result.stderr] == [], result.stderr
    if command == "replay":
        assert [message.data for message in read_messages(folder / "out")] == case.expected_payloads


# --- the tests ---


def test_command_discovery_finds_the_known_capture_readers():
    assert {"read", "diagnose", "watch", "replay", "export", "fuzz run", "fuzz generate"} <= CAPTURE_OPTIONS.keys()


@pytest.mark.parametrize(
    "form",
    [
        Inputs.folder,
        Inputs.stdin,
        pytest.param(Inputs.two_overlapping_pipes, marks=needs_unix("/dev/fd")),
        Inputs.two_files_as_given,
        Inputs.cut_off_file_and_its_successor,
        Inputs.missing_fragments,
    ],
)
@pytest.mark.parametrize(
    "command",
    [
        pytest.param(name, marks=pytest.mark.long) if name in ("report", "fuzz run") else name
        for name in CAPTURE_OPTIONS
    ],
)
def test_every_command_merges_its_inputs_and_reports_their_faults_once(command, form, tmp_path):
    assert_reads_correctly(command, form, tmp_path)


@pytest.mark.parametrize("command", CAPTURE_OPTIONS)
def test_only_commands_that_just_print_carry_on_without_a_missing_input(command, tmp_path):
    if command not in ("anonymize", "replay", "report", "export", "fuzz generate", "fuzz run"):
        assert_reads_correctly(command, Inputs.missing_file_and_a_good_one, tmp_path)
        return
    with ExitStack() as stack:
        case = Inputs(tmp_path, stack).missing_file_and_a_good_one()
        result, payloads = run_on(command, case.files, tmp_path / "out")
    assert (result.returncode, payloads) == (2 if command.startswith("fuzz") else 1, [])
    assert result.stderr.count(case.expected_note) == 1


@pytest.mark.parametrize(
    "form",
    [
        Inputs.pattern,
        Inputs.pattern_of_folders,
        Inputs.compressed_file,
        pytest.param(Inputs.named_pipe, marks=needs_unix("FIFOs")),
        Inputs.two_overlapping_files,
        Inputs.cut_off_file,
    ],
)
def test_read_gets_the_messages_from_patterns_fifos_and_compressed_or_cut_off_files(form, tmp_path):
    """All commands share the code that handles these forms, so it's enough to try them with one."""
    assert_reads_correctly("read", form, tmp_path)


@pytest.mark.parametrize(
    ("command", "name"),
    [
        *((command, name) for command in CAPTURE_OPTIONS for name in ("missing.pcap", "not-a-capture.txt")),
        ("read", "empty-folder"),
        ("read", "*.nomatch"),
    ],
)
def test_input_without_a_capture_fails_with_one_line_and_no_output(command, name, tmp_path):
    (tmp_path / "not-a-capture.txt").write_text("just some text")
    (tmp_path / "empty-folder").mkdir()
    result, _ = run_on(command, [tmp_path / name], tmp_path / "out")

    expected_code = 2 if command.startswith("fuzz") else 1  # For fuzz, 1 would mean that the node failed.
    assert (result.returncode, result.stdout) == (expected_code, "")
    assert name in result.stderr
    assert result.stderr.count("\n") == 1
    assert not (tmp_path / "out").exists()
