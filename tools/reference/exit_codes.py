# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes exit-codes.md."""

from __future__ import annotations

from collections.abc import Iterator

from scapy_chitchat.capture.files.pipes import MAX_READ_AHEAD
from scapy_chitchat.util.reader_watch import GRACE_SECONDS
from tools.reference.markdown import check_keys, code, paragraph, table
from tools.reference.options import commands

COMMON = {
    0: "The command did its work.",
    1: "The input cannot be read, or the command could not do all of its work.",
    2: "An option or an argument is wrong.",
    130: "Ctrl-C, SIGTERM or SIGHUP stopped the command, or it had endless input and its output was closed.",
}
"""The codes of all commands, unless OWN gives them another meaning."""

_FUZZ = {
    2: "An option or an argument is wrong, or names a file that cannot be read or written.",
    4: "scapy-chitchat itself failed, for example because the disk is full. This says nothing about the node.",
}
_NOT_STARTED = "The node was not tested: it did not start, it did not answer, or another process uses its port."

OWN: dict[tuple[str, ...], dict[int, str]] = {
    ("read", "state", "timeline", "follow", "export"): {
        0: "The captures were read to their end, even if nothing in them passes the filters.",
        1: "A capture is missing, damaged or cut off, or the output cannot be written.",
    },
    ("sniff",): {
        0: "The capture ended: at a limit such as `--seconds`, or by Ctrl-C, SIGTERM or SIGHUP.",
        1: "The interface cannot be opened or read, or the file of `-w` cannot be written.",
    },
    ("probe",): {
        0: "The node sent all members and keys that it knows.",
        1: """The node did not answer, belongs to another cluster, or did not send everything. For example, a value may
            be too large for a datagram.""",
    },
    ("replay",): {
        1: """A capture was not read to its end, messages of another cluster were skipped, the node stopped answering
            or restarted, the kernel dropped datagrams, or `--verify` found that the node lacks something.""",
    },
    ("fuzz run",): {
        0: "The node did not fail, or only in ways that `--known` lists or that the protocol allows.",
        1: "The node failed: there are findings.",
        3: f"{_NOT_STARTED} The code is also 3 if no case was sent.",
        **_FUZZ,
    },
    ("fuzz reproduce", "fuzz minimize"): {
        0: "The case no longer makes the node fail.",
        1: "The case still makes the node fail.",
        3: f"{_NOT_STARTED} The code is also 3 if the failure could not have been seen, as a panic without `--spawn`.",
        **_FUZZ,
    },
    ("fuzz corpus",): {3: _NOT_STARTED, **_FUZZ},
    ("fuzz generate",): _FUZZ,
    ("diagnose",): {
        0: "The cluster has no problem. Notes do not count.",
        1: "No problem was found, but the capture is too short, cannot be read to its end, or lacks the `--cluster`.",
        3: "The cluster has problems or warnings.",
        130: "Ctrl-C, SIGTERM or SIGHUP came while a file was read. The output describes what was read until then.",
    },
    ("report",): {
        1: "A capture was not read to its end, there is no cluster to describe, or the page cannot be saved."
    },
    ("watch",): {0: "You quit the program.", 1: "A capture or the interface cannot be read."},
    (
        "fuzz list",
        *("wireshark install", "wireshark uninstall", "wireshark where", "wireshark generate", "wireshark build"),
    ): {},
}
"""For each group of commands, the codes that it adds, or that have a more exact meaning there."""


def page() -> Iterator[str]:
    runnable = (name for name, command in commands() if not hasattr(command, "commands"))
    check_keys("exit_codes.py, OWN", (name for names in OWN for name in names), runnable)
    yield "# Exit codes"
    yield paragraph(
        """All commands share four exit codes, and some commands add others. Exit code 3 has two meanings: `diagnose`
        found problems in the cluster, or a `fuzz` command could not test the node."""
    )
    yield "## All commands"
    yield _table(COMMON)
    yield paragraph(
        f"""These commands have no other codes: {code(*(name for names in OWN if not OWN[names] for name in names))}.
        The tables below show only the codes that a command adds, or that have a more exact meaning there."""
    )
    yield paragraph(
        """The exit code doesn't change if standard error can't be written, for example because the disk is full. You
        only lose the messages."""
    )
    yield paragraph(
        f"""A command with endless input stops when the program that reads its output exits, as `head` does. If
        the command only prints, it exits quietly with 0, unless it has already failed. A command that sends, judges or
        writes files stops as if you had pressed Ctrl-C, unless it has a limit such as `--seconds`. It can't tell
        in advance whether an input pipe will end, so it keeps working for {GRACE_SECONDS:g} seconds, and then looks for
        the end in the next {MAX_READ_AHEAD >> 20} MiB. To be sure that a larger capture is read to its end, pass its
        file name instead of piping it in."""
    )
    for names, meanings in OWN.items():
        if meanings:
            yield f"## {', '.join(names)}"
            yield _table(meanings)


def _table(meanings: dict[int, str]) -> str:
    return table(("code", "meaning"), ((str(number), text) for number, text in sorted(meanings.items())))
