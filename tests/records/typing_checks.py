# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks what a type checker can infer about records. mypy checks this file, and it is never run.

Each ``type: ignore`` marks a line that must be an error. If it isn't one, mypy reports the comment as unused.
"""

from typing import assert_type

from scapy_chitchat import Message, decode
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
from scapy_chitchat.records.sections import sections

message = decode(b"")
assert_type(message, Message)
print(message.digest)  # type: ignore[union-attr]
if isinstance(message, Syn):
    print(message.digest[0].heart_beat)  # type: ignore[attr-defined]
if isinstance(message, SynAck):
    assert_type(message.digest[0], NodeDigest)
    assert_type(message.digest[0].heartbeat, int)
    assert_type(message.delta[0], DeltaItem)
    print(message.delta[0].key)  # type: ignore[union-attr]
    for section in sections(message.delta):
        assert_type(section.node.from_version_excluded, int)
        for change in section.changes:
            if isinstance(change, KeyValueOp):
                assert_type(change.status, str)
KeyValueOp("k", "v", "1", "Set")  # type: ignore[arg-type]

# The unions have these members, and a new message type or operation may add more.
messages: list[type[Message]] = [Syn, SynAck, Ack, BadCluster]
operations: list[type[DeltaItem]] = [NodeOp, KeyValueOp, SetMaxVersionOp]
messages.append(NodeOp)  # type: ignore[arg-type]
operations.append(NodeDigest)  # type: ignore[arg-type]
