# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs commands in this process, and collects what a script sees of them: JSON keys and exit codes."""

from __future__ import annotations

import json
import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from tempfile import TemporaryDirectory
from typing import Any

from scapy_chitchat.cli.commands.fuzz.options import TOOL_FAILED
from scapy_chitchat.cli.common import INTERRUPTED, NO_TARGET
from scapy_chitchat.fuzz.reports.report import Report, ReportedFinding
from scapy_chitchat.node.members import Member, Membership
from scapy_chitchat.records.codec import decode, encode
from tests.support import PCAPS
from tests.support.commands import run

STORY = str(PCAPS / "story.pcap.gz")
RESETS = str(PCAPS / "v0-gc-resets.pcap.gz")
EMPTIED = str(PCAPS / "v1-emptied-nodes.pcap.gz")
THREE = str(PCAPS / "v0-three-nodes.pcap")
FAULTS = PCAPS.parent / "tests" / "capture" / "faults"

JSON = (
    ("read", RESETS),
    ("read", EMPTIED),
    ("read", str(FAULTS / "vxlan4789-inner6.pcap")),
    ("read", "HOSTILE"),
    ("state", STORY),
    ("timeline", STORY),
    ("follow", "*", EMPTIED),
    ("fuzz generate", "-c", "200"),
    ("probe", "NODE", "--cluster", "prod", "--watch", "0.01"),
    ("replay", "--to", "NODE", "--type", "Syn", "--asap", "--cluster-id", "prod", THREE),
)
"""Commands with ``--json``, and what they run on. NODE is a node that answers, HOSTILE a capture of bad messages."""

EXIT_CODES = {
    "fine": ("read", THREE),
    "bad input": ("read", "no-such-file.pcap"),
    "wrong usage": ("read", "--no-such-option"),
}
"""Commands that end with an exit code quickly."""


@contextmanager
def answering() -> Iterator[str]:
    """The address of a node of the cluster prod that answers Syns."""
    cluster = Membership("prod", [Member("node-0", "127.0.0.1:7280", key_values={"key": "value"})])
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as node:
        node.bind(("127.0.0.1", 0))

        def serve() -> None:
            while data := node.recvfrom(65535):
                if not data[0]:
                    return
                node.sendto(encode(cluster.answer(decode(data[0]))), data[1])

        thread = threading.Thread(target=serve, daemon=True)
        thread.start()
        yield "{}:{}".format(*node.getsockname())
        node.sendto(b"", node.getsockname())
        thread.join()


def json_keys() -> Iterator[tuple[str, str]]:
    """Each key of the JSON that commands print, with the type of its value."""
    with answering() as node, TemporaryDirectory() as folder:
        hostile = f"{folder}/hostile.pcapng"
        run("fuzz", "generate", "-c", "50", "-w", hostile)
        for command, *arguments in JSON:
            given = [{"NODE": node, "HOSTILE": hostile}.get(each, each) for each in arguments]
            done = run(*command.split(), *given, "--json")
            assert done.stdout, done.stderr
            for line in done.stdout.splitlines():
                yield from ((f"json {command} {key}", kind) for key, kind in _keys(json.loads(line)))
    for prefix, record in (("", Report), ("findings[].", ReportedFinding)):
        yield from ((f"json fuzz run {prefix}{key}", "") for key in record.__struct_encode_fields__)


def _keys(value: Any, path: str = "") -> Iterator[tuple[str, str]]:
    """The path of each value within a value of JSON, with its type."""
    if path:
        yield path, _TYPES[type(value)]
    if isinstance(value, dict):
        by_data = path.endswith("key_values")  # its keys are those of the messages
        for key, each in value.items():
            yield from _keys(each, f"{path}.{'*' if by_data else key}".lstrip("."))
    elif isinstance(value, list):
        for each in value:
            yield from _keys(each, f"{path}[]")


_TYPES = {dict: "object", list: "list", str: "text", int: "number", float: "number", bool: "boolean", type(None): ""}


def exit_codes() -> Iterator[tuple[str, str]]:
    """The exit code for each way in which a command can end."""
    for end, words in EXIT_CODES.items():
        yield f"exit code {end}", str(run(*words).returncode)
    yield "exit code no target to test", str(NO_TARGET)
    yield "exit code error of fuzz itself", str(TOOL_FAILED)
    yield "exit code interrupted", str(INTERRUPTED)
