# SPDX-License-Identifier: GPL-2.0-or-later
"""The names of the tables, their columns, and what the columns mean.

The names are those of ``read --json`` and ``timeline --json``. A column is never renamed, and never changes its type or
meaning, while VERSION stays the same; new ones may come. columns.py calculates the values of a new column.
"""

from __future__ import annotations

from typing import Literal, NamedTuple, TypeAlias

VERSION = 1
"""The version of the layout. It stands in the metadata of each file."""

Kind: TypeAlias = Literal["u64", "f64", "time", "flag", "text", "texts", "lists"]
"""What a column holds: a number from 0 to 2⁶⁴ - 1; a fraction; nanoseconds since the epoch, in UTC; true or null; a
text, of which each stands once in a file (dictionary-encoded); a list of texts; a list of such lists."""


class Column(NamedTuple):
    """A column of a table: its name, the kind of its values, and what they mean, also if a value is null."""

    name: str
    kind: Kind
    meaning: str


_MESSAGE = (
    Column("message", "u64", "the number of the message in this export, from 1; use it to join the tables"),
    Column("frame", "u64", "the number of its (last) frame, as in Wireshark; each capture begins at 1"),
    Column("time", "time", "when the message was captured; null: after the year 2262"),
    Column("cluster_id", "text", "the cluster of the Syn that began the exchange; null: unknown"),
    Column("source", "text", "address and port of the sender"),
    Column("destination", "text", "address and port of the receiver"),
)
"""What every table but the events says of the message that a row is from."""

_NODE = (
    Column("node_id", "text", "the node that the row is about"),
    Column("generation_id", "u64", "the generation of the node"),
    Column("gossip_advertise_addr", "text", "the address of the node"),
)

_MESSAGES = (
    *_MESSAGE,
    Column("length", "u64", "captured bytes of the datagram"),
    Column("tunnel", "texts", "the tunnels around the message, outermost first; null: none"),
    Column("version", "u64", "the protocol version; null: the header is damaged"),
    Column("type", "text", "Syn, SynAck, Ack or BadCluster; null: the header is damaged"),
    Column("error", "text", "the code of the error for which a node refuses the message; null: no error, or unknown"),
    Column("error_offset", "u64", "the byte of the error"),
    Column(
        "error_stream",
        "text",
        "the digest or delta in whose decompressed bytes it is; null: it is in the message itself",
    ),
    Column("error_text", "text", "what it means for a node; the same text for each code"),
    Column("error_detail", "text", "the place, names or values"),
)

_POSITION = Column("position", "u64", "the position in the list, from 0")

_DIGEST_ENTRIES = (
    *_MESSAGE,
    _POSITION,
    *_NODE,
    Column("heartbeat", "u64", "the heartbeat of the node that the sender knows"),
    Column("last_gc_version", "u64", "the deleted keys of the node up to this version were garbage-collected"),
    Column("max_version", "u64", "the highest version of the node that the sender has"),
)

_OPERATIONS = (
    *_MESSAGE,
    _POSITION,
    Column("op", "text", "Node, KeyValue or SetMaxVersion"),
    *_NODE,
    Column("last_gc_version", "u64", "for Node: the deleted keys up to this version were garbage-collected"),
    Column("from_version_excluded", "u64", "for Node: the section has the changes after this version"),
    Column("key", "text", "for KeyValue: the key"),
    Column("value", "text", "for KeyValue: the value"),
    Column("version", "u64", "for KeyValue: the version of the change"),
    Column("status", "text", "for KeyValue: Set, Delete or DeleteAfterTtl"),
    Column("max_version", "u64", "for SetMaxVersion: the new highest version"),
)

_FINDINGS = (
    *_MESSAGE,
    _POSITION,
    Column("code", "text", "the code of the finding"),
    Column("severity", "text", "error: a node refuses the message; warning or note: it accepts the message"),
    Column("offset", "u64", "the byte that the finding is about"),
    Column(
        "stream", "text", "the digest or delta in whose decompressed bytes it is; null: it is in the message itself"
    ),
    Column("text", "text", "what it means for a node; the same text for each code"),
    Column("detail", "text", "the place, names or values"),
)

_EVENTS = (
    Column("time", "time", "when it happened"),
    Column("frame", "u64", "the frame that shows it; null: known only at the end of the capture"),
    Column("cluster_id", "text", "the cluster"),
    Column("event", "text", "the kind of event; json.md describes the kinds"),
    Column("observer", "text", "the node that decided or noticed it; null: an event of the node itself"),
    Column("observer_generation_id", "u64", "the generation of the observer"),
    Column("node_id", "text", "the node that the event is about"),
    Column("generation_id", "u64", "the generation of the node"),
    Column("earlier_generation_id", "u64", "restarted, same-name: the previous generation"),
    Column("phi", "f64", "alive, dead: the phi of the failure detector; higher means more suspicious"),
    Column("key", "text", "the key, in events about a key"),
    Column("value", "text", "the value, in events about a key"),
    Column("earlier", "text", "the value before; null: unknown, or there was none"),
    Column("version", "u64", "the version, in events about a version"),
    Column("status", "text", "Set, Delete or DeleteAfterTtl"),
    Column("seconds", "f64", "propagated, silent: how long it took"),
    Column("first", "text", "propagated: the first observer that had it"),
    Column("last", "text", "propagated: the last observer that had it"),
    Column("from_version_excluded", "u64", "reset, gap, inapplicable, stuck: this field of the delta section"),
    Column("max_version", "u64", "reset, gap, inapplicable: this field of the delta section"),
    Column("last_gc_version", "u64", "reset, gap, inapplicable: this field of the delta section"),
    Column("behind", "u64", "stuck: the number of versions that other nodes lack"),
    Column("to", "text", "the receiver of the message; in SQL, write this name in quotes"),
    Column("source", "text", "not-read: the sender of the message"),
    Column("type", "text", "the type of the message"),
    Column("count", "u64", "not-captured: the number of messages"),
    Column("other_cluster", "text", "bad-cluster: the cluster of the node that answered; null: unknown"),
    Column("bytes", "u64", "digest-near-limit: the size of the digest"),
    Column("entries", "u64", "digest-near-limit: the entries of the digest"),
    Column("why", "text", "odd-address, bad-cluster: the reason"),
    Column("what", "text", "contradiction: what cannot be true"),
    Column("silent", "text", "silent: who was silent, subject or observer"),
    Column("earlier_node_id", "text", "address-taken: the node that had the address before"),
    Column("addresses", "texts", "same-name, address-taken: the addresses of the nodes"),
    Column("sides", "lists", "split: the nodes of each side, the largest side first"),
    Column("since", "time", "split: when the sides last heard each other"),
    Column("until", "time", "split: when they heard each other again; null: the split begins"),
    Column("from_start", "flag", "split: true if it began before the capture"),
)

TABLES: dict[str, tuple[Column, ...]] = {
    "messages": _MESSAGES,
    "digest_entries": _DIGEST_ENTRIES,
    "operations": _OPERATIONS,
    "findings": _FINDINGS,
    "events": _EVENTS,
}
"""The columns of each table."""
