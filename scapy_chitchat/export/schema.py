# SPDX-License-Identifier: GPL-2.0-or-later
"""The names of the tables, their columns, and what the columns mean.

The names match ``read --json`` and ``timeline --json``. As long as VERSION stays the same, columns may be added, but
never change their name, type or meaning. If you add a column, calculate its values in partition.py.
"""

from typing import Literal, NamedTuple

from scapy_chitchat.wire.protocol import DeletionStatus, DeltaOpTag, MessageType, one_of

VERSION = 1
"""The version of the layout, which is stored in each file's metadata."""

Kind = Literal["u64", "f64", "time", "flag", "text", "texts", "lists"]
"""A column's type: an unsigned 64-bit integer, a float, nanoseconds since 1970 in UTC, true or null, a string
(dictionary-encoded), a list of strings, or a list of lists of strings."""


class Column(NamedTuple):
    """A table column: its name, its type, and what its values mean, including null."""

    name: str
    kind: Kind
    meaning: str


_MESSAGE = (
    Column("message", "u64", "The message's number in this export, starting at 1. Use it to join the tables."),
    Column(
        "frame", "u64", "The frame number, as in Wireshark. A fragmented message has the number of its last fragment."
    ),
    Column("time", "time", "When the message was captured. Null if that was after the year 2262."),
    Column("cluster_id", "text", "The cluster named in the Syn that started the handshake. Null if unknown."),
    Column("source", "text", "The sender's address and port."),
    Column("destination", "text", "The receiver's address and port."),
)
"""The columns that describe a row's message. Every table except events has them."""

_NODE = (
    Column("node_id", "text", "The node that the row is about."),
    Column("generation_id", "u64", "The node's generation."),
    Column("gossip_advertise_addr", "text", "The address that the node advertises."),
)

_STREAM_MEANING = "The decompressed digest or delta that the offset refers to. Null if it refers to the message itself."

_MESSAGES = (
    *_MESSAGE,
    Column("length", "u64", "How many bytes of the datagram were captured."),
    Column("tunnel", "texts", "The tunnels that carried the message, outermost first. Null if there were none."),
    Column("version", "u64", "The protocol version. Null if the header is damaged."),
    Column("type", "text", f"{one_of(*MessageType.__members__)}. Null if the header is damaged."),
    Column("error", "text", "The code of the error that makes a node drop the message. Null if none was found."),
    Column("error_offset", "u64", "The byte offset of the error."),
    Column("error_stream", "text", _STREAM_MEANING),
    Column("error_text", "text", "What this means for a node. A given code always has the same text."),
    Column("error_detail", "text", "The specific values and names involved."),
)

_POSITION = Column("position", "u64", "The item's position in its list, starting at 0.")

_DIGEST_ENTRIES = (
    *_MESSAGE,
    _POSITION,
    *_NODE,
    Column("heartbeat", "u64", "The node's latest heartbeat, as far as the sender knows."),
    Column("last_gc_version", "u64", "The node's deleted keys have been garbage-collected up to this version."),
    Column("max_version", "u64", "The highest version of the node's keys that the sender has."),
)

_OPERATIONS = (
    *_MESSAGE,
    _POSITION,
    Column("op", "text", f"{one_of(*DeltaOpTag.__members__)}."),
    *_NODE,
    Column("last_gc_version", "u64", "Node: deleted keys have been garbage-collected up to this version."),
    Column("from_version_excluded", "u64", "Node: the section contains the changes made after this version."),
    Column("key", "text", "KeyValue: the key."),
    Column("value", "text", "KeyValue: the value."),
    Column("version", "u64", "KeyValue: the version of the change."),
    Column("status", "text", f"KeyValue: {one_of(*DeletionStatus.__members__)}."),
    Column("max_version", "u64", "SetMaxVersion: the new highest version."),
)

_FINDINGS = (
    *_MESSAGE,
    _POSITION,
    Column("code", "text", "The finding's code."),
    Column("severity", "text", "`error` if a node would drop the message, otherwise `warning` or `note`."),
    Column("offset", "u64", "The byte offset of the finding."),
    Column("stream", "text", _STREAM_MEANING),
    Column("text", "text", "What this means for a node. A given code always has the same text."),
    Column("detail", "text", "The specific values and names involved."),
)

_EVENTS = (
    Column("time", "time", "When the event happened."),
    Column(
        "frame", "u64", "The frame that revealed the event. Null if it only became clear at the end of the capture."
    ),
    Column("cluster_id", "text", "The cluster's name."),
    Column("event", "text", "The kind of event."),
    Column("observer", "text", "The node from whose point of view the event happened. Null if there isn't one."),
    Column("observer_generation_id", "u64", "The observer's generation."),
    Column("node_id", "text", "The node that the event is about."),
    Column("generation_id", "u64", "The node's generation."),
    Column("earlier_generation_id", "u64", "restarted, same-name: the previous generation."),
    Column(
        "phi", "f64", "alive, dead: the failure detector's phi. The higher it is, the more likely the node is dead."
    ),
    Column("key", "text", "The key, if the event is about one."),
    Column("value", "text", "The key's value."),
    Column("earlier", "text", "The key's previous value. Null if it is unknown or there wasn't one."),
    Column("version", "u64", "The version, if the event is about one."),
    Column("status", "text", f"The key's status: {one_of(*DeletionStatus.__members__)}."),
    Column("seconds", "f64", "propagated, restarted, silent: the duration in seconds."),
    Column("first", "text", "propagated: the first observer to receive the version."),
    Column("last", "text", "propagated: the last observer to receive the version."),
    Column(
        "from_version_excluded",
        "u64",
        "reset, gap, inapplicable, stuck: the section contains the changes made after this version.",
    ),
    Column("max_version", "u64", "reset, gap, inapplicable: the highest version in the delta section."),
    Column("last_gc_version", "u64", "reset, gap, inapplicable: the last_gc_version in the delta section."),
    Column("behind", "u64", "stuck: how many versions the other nodes are missing."),
    Column("to", "text", "The message's receiver. TO is a keyword in SQL, so quote the name there."),
    Column("source", "text", "not-read: the message's sender."),
    Column("type", "text", "The message type."),
    Column("count", "u64", "not-captured: the number of messages."),
    Column("other_cluster", "text", "bad-cluster: the responding node's cluster. Null if unknown."),
    Column("bytes", "u64", "digest-near-limit: the digest's size in bytes."),
    Column("entries", "u64", "digest-near-limit: the number of entries in the digest."),
    Column("why", "text", "odd-address, bad-cluster: the reason. not-read: set if protocol V1 may be the reason."),
    Column("what", "text", "contradiction: what the messages disagree about."),
    Column("silent", "text", "silent: which node stopped sending, `subject` or `observer`."),
    Column("earlier_node_id", "text", "address-taken: the node that previously had the address."),
    Column("addresses", "texts", "same-name, address-taken: the nodes' addresses."),
    Column("sides", "lists", "split: the nodes on each side, largest side first."),
    Column("since", "time", "split: the sides' last contact. changed, deleted: a time by which an old value was set."),
    Column("until", "time", "split: when they heard from each other again. Null in the event that marks the start."),
    Column("from_start", "flag", "split: true if it began before the capture did."),
    Column("own_cluster", "text", "bad-cluster: the ID in the rejected Syn, if a rename puts the event under another."),
)

TABLES: dict[str, tuple[Column, ...]] = {
    "messages": _MESSAGES,
    "digest_entries": _DIGEST_ENTRIES,
    "operations": _OPERATIONS,
    "findings": _FINDINGS,
    "events": _EVENTS,
}
"""The columns of each table."""
