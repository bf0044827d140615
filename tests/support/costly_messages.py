# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes captures in which several of the sizes that a sender controls are large, and lists the ways to read them."""

from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from scapy_chitchat.cli.options.shared import OUTPUT
from scapy_chitchat.records.classes import (
    Ack,
    BadCluster,
    DeltaItem,
    KeyValueOp,
    NodeDigest,
    NodeOp,
    SetMaxVersionOp,
    Syn,
    SynAck,
)
from scapy_chitchat.records.codec import encode
from tests.support.capture_files import write_payloads
from tests.support.options import ALL_OPTIONS

A, B = "127.0.0.1", "127.0.0.2"


class Sizes(NamedTuple):
    """What node b sends to node a. Each length applies to a single string, so the messages grow with the sum."""

    sender_name: int = 1
    member_name: int = 1
    cluster_id: int = 1
    key: int = 1
    value: int = 1

    members: int = 0
    """Each has a digest entry and a section."""
    keys: int = 0
    findings: int = 0
    """Operations that lower the max version."""
    observers: int = 0
    """Other senders, which claim to have all of b's keys."""
    clusters: int = 0
    """Other cluster IDs, which node a rejects."""
    seconds: int = 0
    """How long a and b keep gossiping afterward."""


LENGTHS = Sizes._fields[:5]
COUNTS = Sizes._fields[5:]


def _host(network: int, number: int) -> str:
    return f"127.{network}.{number >> 8}.{number & 255}"


def _datagrams(sizes: Sizes, letter: str) -> Iterator[tuple[int, bytes, str, str]]:
    """Yield the time in milliseconds, the payload, the source and the destination of each datagram."""
    cluster_id = "c".ljust(sizes.cluster_id, letter)
    a, b = ("a", 1, f"{A}:7280"), ("b".ljust(sizes.sender_name, letter), 1, f"{B}:7280")
    members = [("m".ljust(sizes.member_name, letter), 1, "127.0.0.3:7280")]
    members += [(f"n{number:05}", 1, f"{_host(1, number)}:7280") for number in range(sizes.members)]
    newest = sizes.keys + 1

    delta: list[DeltaItem] = [NodeOp(*b, 0, 0)]
    delta.append(KeyValueOp("k".ljust(sizes.key, letter), "v".ljust(sizes.value, letter), 1, "Set"))
    delta += [KeyValueOp(f"k{version}", "v", version, "Set") for version in range(2, newest + 1)]
    for member in members:
        delta += [NodeOp(*member, 0, 0), KeyValueOp("k", "v", 1, "Set")]
    lowered = [NodeOp(*members[0], 0, 1), *[SetMaxVersionOp(3), SetMaxVersionOp(2)] * sizes.findings]

    for second in range(2 + sizes.seconds):
        now, heartbeat = 1000 * second, 5 + 3 * second
        digest = (NodeDigest(*a, heartbeat, 0, 0), NodeDigest(*b, heartbeat, 0, newest))
        if second < 2:
            digest += tuple(NodeDigest(*member, heartbeat, 0, 1) for member in members)
        yield now, encode(Syn(1, cluster_id=cluster_id, digest=digest)), B, A
        yield now + 1, encode(SynAck(1, digest=digest if second else digest[:1])), A, B
        yield now + 2, encode(Ack(1, delta=() if second else tuple(delta))), B, A
        if second != 1:
            continue
        yield now + 3, encode(Ack(1, delta=tuple(lowered))), B, A
        for number in range(sizes.observers):
            own = NodeDigest(f"o{number}", 1, f"{_host(2, number)}:7280", 5, 0, 0)
            yield now + 4, encode(Syn(1, cluster_id=cluster_id, digest=(digest[1], own))), _host(2, number), A
        for number in range(sizes.clusters):
            own = NodeDigest("stranger", 1, "127.0.0.9:7280", 5 + number, 0, 0)
            yield now + 5, encode(Syn(1, cluster_id=f"other-{number}", digest=(own,))), "127.0.0.9", A
            yield now + 5, encode(BadCluster(1)), A, "127.0.0.9"


def write_capture(path: Path, sizes: Sizes, letter: str = "x") -> Path:
    """Write a capture with these sizes. The long strings are filled with ``letter``."""
    datagrams = list(_datagrams(sizes, letter))
    return write_payloads(path, [datagram[1:] for datagram in datagrams], [datagram[0] for datagram in datagrams])


_REQUIRED_ARGUMENTS = {
    "replay": "-w out",
    "fuzz generate": "-c 20",
    "follow": "*",
    "anonymize": "-o out",
    "report": "-o out",
    "export": "--jobs 1 -o out",
}
_NOT_RUN = {"fuzz run": "reads captures as fuzz generate does", "watch": "needs a terminal"}
_NOT_FORMATS = {"--utc", "--local", "--stats", "--force", "--rows", "--exact"}
"""Flags that hardly change the output, or that only work with another option."""
_MORE_FORMATS = {
    "read": [
        "--key *",
        "--fields delta,digest.node_id,findings",
        "--rows --fields cluster_id,digest.node_id",
        "--rows --fields delta.node_id,delta.key",
    ],
    "replay": ["--fill-gaps --new-generation --to-loopback"],
    "state": ["--observer *"],
    "export": ["--csv --exact"],
}


def command_lines() -> Iterator[str]:
    """Yield each command that reads captures, in each format. Append a capture to run it. It may write to "out"."""
    for reader in ALL_OPTIONS:
        command = reader.command
        if reader.role != "captures" or command in _NOT_RUN or "-r" in reader.option:  # the same as read FILE
            continue
        flags = [option for option in ALL_OPTIONS if option.command == command and option.parameter.kind is bool]
        formats = {
            flag.option[0] for flag in flags if (flag.parameter.declared.panel or flag.parameter.panel) == OUTPUT
        } - _NOT_FORMATS
        default = "-w out" if command == "fuzz generate" else ""
        for options in [default, *sorted(formats), *_MORE_FORMATS.get(command, ())]:
            yield " ".join(filter(None, [command, _REQUIRED_ARGUMENTS.get(command), options, *reader.option]))
