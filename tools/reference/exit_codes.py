# SPDX-License-Identifier: GPL-2.0-or-later
"""Generates docs/reference/exit-codes.md. When you add a command, list it in OWN, even if it has no special codes."""

from collections.abc import Iterator

from tools.reference.markdown import check_keys, code, paragraph, table
from tools.reference.options import commands

COMMON = {
    0: "The command succeeded.",
    1: "The input couldn't be read, or the command couldn't finish its work.",
    2: """An option or argument is invalid, or the command [refused to replace a file](files.md#protecting-your-files)
        and didn't start.""",
    130: "The command was stopped by Ctrl-C, SIGTERM or SIGHUP, or its output was closed while it read endless input.",
}
"""The exit codes that all commands share."""

OWN: dict[tuple[str, ...], dict[int, str]] = {
    ("read", "state", "timeline", "follow", "export"): {
        0: "The captures were read to the end, even if nothing in them matched the filters.",
        1: "A capture is missing, corrupt or truncated, or the output couldn't be written.",
    },
    ("sniff",): {
        0: "The capture reached a limit such as `--seconds`, or was stopped by Ctrl-C, SIGTERM or SIGHUP.",
        1: "The interface couldn't be read, the `-w` file couldn't be written, or text was discarded without `-w`.",
    },
    ("anonymize",): {
        1: """A capture couldn't be read to the end, no message could be rebuilt, the aliases made a valid message too
            large, or the copy couldn't be saved.""",
    },
    ("probe",): {
        0: "The node sent all the members and keys that it knows about.",
        1: """The node did not answer, belongs to another cluster, or did not send everything. For example, a value may
            be too large for a datagram.""",
    },
    ("replay",): {
        1: """A capture couldn't be read to the end or only has a part of the gossip, messages from another
            cluster were skipped, the [safety checks](replay.md#what-gets-sent) refused the node or held back a
            part of a capture, the node crashed, hung or restarted, the kernel dropped datagrams, `--verify`
            found that the node is missing data, or a [sweep](replay.md#what-fails-a-sweep) didn't test its keys.""",
    },
    ("fuzz run", "fuzz reproduce", "fuzz minimize", "fuzz corpus", "fuzz generate"): {
        2: "An option or argument is invalid, or refers to a file that can't be read, written or replaced.",
        3: """The node wasn't tested, because it didn't start, didn't answer, may have peers on other machines, or its
            port was already in use. This doesn't apply to `fuzz generate`.""",
        4: "scapy-chitchat itself failed, for example because the disk is full. This says nothing about the node.",
    },
    ("fuzz run",): {
        0: "The node didn't fail, or failed only in ways that `--known` lists or that the protocol allows.",
        1: "The node failed, so there are findings.",
        3: "As above, or no cases were sent.",
    },
    ("fuzz reproduce", "fuzz minimize"): {
        0: "The case no longer makes the node fail.",
        1: "The case still makes the node fail, or the node also fails without it.",
        3: "As above, or the failure can't be detected, such as a panic without `--spawn`.",
    },
    ("diagnose",): {
        0: "No problems or warnings were found. There may still be notes.",
        1: """No problems were found, but the capture is too short, too truncated or damaged, or doesn't contain the
            cluster given with `--cluster`.""",
        3: "The cluster has problems or warnings.",
        130: "Ctrl-C, SIGTERM or SIGHUP interrupted the reading of a file. The output covers what was read so far.",
    },
    ("report",): {
        1: "A capture couldn't be read to the end, there was no cluster to describe, or the page couldn't be saved."
    },
    ("watch",): {0: "You quit the program.", 1: "A capture or the interface couldn't be read."},
    (
        "fuzz list",
        *("wireshark install", "wireshark uninstall", "wireshark where", "wireshark generate", "wireshark build"),
    ): {},
}
"""For each group of commands, the exit codes that it adds or gives a more specific meaning."""


def page() -> Iterator[str]:
    runnable = (name for name, command in commands() if not hasattr(command, "commands"))
    check_keys("exit_codes.py, OWN", (name for names in OWN for name in names), runnable)
    yield "# Exit codes"
    yield paragraph(
        """Use this page when you run scapy-chitchat from a script or in CI. All commands share four exit codes, and
        some add their own. Take care with exit code 3: from `diagnose` it means that the cluster has problems, but from
        a `fuzz` command it means that the node couldn't be tested."""
    )
    yield "## All commands"
    yield _table(COMMON)
    without_own_codes = [name for names, meanings in OWN.items() if not meanings for name in names]
    yield paragraph(
        f"""These commands have no other codes: {code(*without_own_codes)}.
        The tables below show only the codes that a command adds, or gives a more specific meaning."""
    )
    yield paragraph(
        """The exit code doesn't change if standard error can't be written, for example because the disk is full. You
        only lose the messages."""
    )
    yield paragraph(
        """A script's background jobs are started with SIGINT ignored. If such a job reads captures, as `read` and
        `replay` do, it keeps ignoring that signal, so stop it with SIGTERM instead."""
    )
    yield paragraph(
        """If a command has endless input and you pipe its output to a program such as `head`, it stops when that
        program exits. A command that only prints exits quietly with 0, unless a capture couldn't be read. One that
        sends messages, gives a verdict or writes files stops as if you had pressed Ctrl-C, unless you set a limit such
        as `--seconds`. A long pipe can be mistaken for endless input, so to be sure that a large capture is read to
        the end, pass its file name instead."""
    )
    for names, meanings in OWN.items():
        if meanings:
            yield f"## {', '.join(names)}"
            yield _table(meanings)


def _table(meanings: dict[int, str]) -> str:
    return table(("code", "meaning"), ((str(number), text) for number, text in sorted(meanings.items())))
