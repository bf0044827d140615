# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks what a type checker can infer about records. mypy checks this file, and it is never run.

Each ``type: ignore`` marks a line that must be an error. If it isn't one, mypy reports the comment as unused.
"""

from typing_extensions import assert_type

from scapy_chitchat import decode
from scapy_chitchat.records.classes import Ack, BadCluster, KeyValueOp, NodeDigest, NodeOp, SetMaxVersionOp, Syn, SynAck
from scapy_chitchat.records.sections import sections

message = decode(b"")
assert_type(message, Syn | SynAck | Ack | BadCluster)
print(message.digest)  # type: ignore[union-attr]
if isinstance(message, Syn):
    print(message.digest[0].heart_beat)  # type: ignore[attr-defined]
if isinstance(message, SynAck):
    assert_type(message.digest[0], NodeDigest)
    assert_type(message.digest[0].heartbeat, int)
    assert_type(message.delta[0], NodeOp | KeyValueOp | SetMaxVersionOp)
    for section in sections(message.delta):
        assert_type(section.node.from_version_excluded, int)
        for change in section.changes:
            if isinstance(change, KeyValueOp):
                assert_type(change.status, str)
KeyValueOp("k", "v", "1", "Set")  # type: ignore[arg-type]
