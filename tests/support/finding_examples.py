# SPDX-License-Identifier: GPL-2.0-or-later
"""An example message for each finding code, except those that need a truncated capture or an oversized message."""

import zstandard

from scapy_chitchat import (
    ABSENT,
    Block,
    Chitchat,
    ChitchatAck,
    ChitchatBadCluster,
    ChitchatSyn,
    KeyValueOp,
    NodeDigest,
    NodeOp,
    SetMaxVersionOp,
)

NODE = NodeOp(node_id="n")


def message_bytes(message: object, version: int = 0) -> bytes:
    return bytes(Chitchat(version=version) / message)


FINDING_EXAMPLES = {
    "too-short": (b"\x53\xb0", 0),
    "bad-magic": (b"\x53\xb1\0\0", 0),
    "bad-version": (b"\x53\xb0\xff\0", 2),
    "bad-type": (b"\x53\xb0\0\xff", 3),
    "string-short": (message_bytes(ChitchatSyn(cluster_id="prod"))[:-1], 8),
    "bad-utf8": (message_bytes(ChitchatSyn(cluster_id=b"pr\xffd")), 10),
    "bad-ip-version": (message_bytes(ChitchatSyn(digest=[NodeDigest(node_id="a", ip_version=5)])), 17),
    "field-short": (
        message_bytes(ChitchatSyn(digest_count=1, digest=[NodeDigest(port=ABSENT, heartbeat=ABSENT)]))[:30],
        23,
    ),
    "bad-block-type": (message_bytes(ChitchatAck(delta_blocks=[Block(type=9)])), 4),
    "block-short": (message_bytes(ChitchatAck(delta_blocks=[Block(type=2, len=9, data=b"xy")])), 7),
    "bad-zstd": (message_bytes(ChitchatAck(delta_blocks=[Block(type=1, data=b"not zstd"), Block(type=0)])), 4),
    "bad-tag": (message_bytes(ChitchatAck(delta=[NODE, NodeOp(tag=255)])), len(bytes(NODE))),
    "bad-status": (message_bytes(ChitchatAck(delta=[NODE, KeyValueOp(key="k", status=255)])), len(bytes(NODE)) + 14),
    "no-node": (message_bytes(ChitchatAck(delta=[SetMaxVersionOp(max_version=1)])), 0),
    "duplicate-node": (message_bytes(ChitchatAck(delta=[NODE, NODE])), len(bytes(NODE))),
    "version-order": (message_bytes(ChitchatAck(delta=[NODE, KeyValueOp(key="k", version=0)])), len(bytes(NODE))),
    "trailing-bytes": (message_bytes(ChitchatBadCluster()) + b"x", 4),
    "duplicate-digest": (
        message_bytes(ChitchatSyn(digest=[NodeDigest(node_id="a")] * 2)),
        6 + len(bytes(NodeDigest(node_id="a"))),
    ),
    "unsorted-digest": (message_bytes(ChitchatSyn(digest=[NodeDigest(node_id="b"), NodeDigest(node_id="a")])), 48),
    "unusual-blocks": (
        message_bytes(ChitchatAck(delta_blocks=[Block(type=1, data=zstandard.compress(bytes(NODE))), Block(type=0)])),
        4,
    ),
    "digest-near-limit": (message_bytes(ChitchatSyn(digest=[NodeDigest(node_id="x" * 60000)])), 4),
    "non-ascii-key": (message_bytes(ChitchatAck(delta=[NODE, KeyValueOp(key="é")])), len(bytes(NODE))),
    "lowered-max-version": (
        message_bytes(ChitchatAck(delta=[NODE, KeyValueOp(key="k", version=5), SetMaxVersionOp(max_version=3)])),
        len(bytes(NODE)) + len(bytes(KeyValueOp(key="k"))),
    ),
    "reset": (message_bytes(ChitchatAck(delta=[NodeOp(node_id="n", last_gc_version=4)])), 0),
    "stream-limit": (
        message_bytes(
            ChitchatAck(delta_blocks=[*[Block(type=1, data=zstandard.compress(b"\0" * 65535))] * 600, Block(type=0)])
        ),
        None,
    ),
}
"""Maps each code to a message that has only this finding, and to the offset of the finding (None: don't check it)."""
