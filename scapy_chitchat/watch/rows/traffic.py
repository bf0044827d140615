# SPDX-License-Identifier: GPL-2.0-or-later
"""The tables of a node's recent messages: the totals for each peer, and the messages exchanged with one of them."""

from collections import Counter
from collections.abc import Iterable

from scapy_chitchat.capture import CapturedMessage
from scapy_chitchat.cluster.base.grouping import grouped
from scapy_chitchat.records.classes import Ack, Syn, SynAck
from scapy_chitchat.util.text import counted, natural_order, printable
from scapy_chitchat.util.times import Clock
from scapy_chitchat.watch.rows.base import Cell, Table, TableColumn, TableRow, frame_cell, number_cell, row, time_cell
from scapy_chitchat.watch.style import colors
from scapy_chitchat.watch.style.names import NodeNames
from scapy_chitchat.wire.protocol import MessageType

_COUNTS = ("messages", *MessageType.__members__, "bytes")
_NO_MESSAGES = "There are no recent messages."

PEERS = Table(
    "peers",
    (TableColumn("node"), *(TableColumn(heading, is_number=True) for heading in (*_COUNTS, "last"))),
    when_empty=_NO_MESSAGES,
)
"""A node's recent messages, counted by peer."""
MESSAGES = Table(
    "messages",
    (
        TableColumn("time", is_number=True),
        TableColumn("message"),
        TableColumn("content"),
        TableColumn("frame", is_number=True),
    ),
    when_empty=_NO_MESSAGES,
    grows_downwards=True,
)
"""The recent messages between two nodes."""

_ARROW_LENGTH = 18
_MESSAGE_STYLES = {"Syn": "bold", "BadCluster": colors.RED, "refused": colors.RED}  # a Syn starts a handshake


def peers(recent: Iterable[CapturedMessage], address: str, clock: Clock, names: NodeNames) -> list[TableRow]:
    """Return a row for each peer that recently exchanged messages with the node at ``address``."""
    own = (message for message in recent if address in (message.source, message.destination))
    by_peer = grouped(own, lambda message: message.destination if message.source == address else message.source)
    rows = []
    for peer in sorted(by_peer, key=lambda peer: natural_order(names.at(peer))):
        exchanged = by_peer[peer]
        counts = Counter(message.counted_type for message in exchanged)
        counts.update(messages=len(exchanged), bytes=sum(message.wire_length for message in exchanged))
        numbers = (number_cell(counts[heading]) for heading in _COUNTS)
        last = time_cell(exchanged[-1].datagram.nanoseconds, clock)
        full_name = printable(f"{names.by_address.get(peer, '')} {peer}")
        rows.append(row((peer,), names.at(peer), *numbers, last, unshortened=full_name))
    return rows


def messages(recent: Iterable[CapturedMessage], left: str, right: str, clock: Clock) -> list[TableRow]:
    """Return a row with an arrow for each recent message between the addresses ``left`` and ``right``."""
    rows = []
    for message in recent:
        if {message.source, message.destination} != {left, right}:
            continue
        kind = message.counted_type
        line = f" {kind} ".center(_ARROW_LENGTH - 2, "─")
        arrow = f"{line}─▶" if message.source == left else f"◀─{line}"
        time = time_cell(message.datagram.nanoseconds, clock)
        cells = time, arrow, Cell(_contents(message), message.wire_length), frame_cell(message.frame)
        rows.append(row((message.frame, message.datagram.time, kind), *cells, style=_MESSAGE_STYLES.get(kind, "")))
    return rows


def _contents(message: CapturedMessage) -> str:
    """Return a summary of a message, such as ``900 B, digest of 3 nodes, empty delta`` or ``12 B, bad-tag``."""
    parts = [f"{message.wire_length:,} B"]
    record = message.message
    if isinstance(record, Syn | SynAck):
        parts.append(f"digest of {counted(len(record.digest), 'node')}")
    if isinstance(record, SynAck | Ack):
        parts.append(f"delta of {counted(len(record.delta), 'operation')}" if record.delta else "empty delta")
    if message.error:
        parts.append(message.error.code)
    elif record is None:
        parts.append(message.findings[0].code)
    return ", ".join(parts)
