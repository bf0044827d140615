# SPDX-License-Identifier: GPL-2.0-or-later
"""A mock node that lists a peer on another machine. It only ever sends to whoever has sent it something.

    python node_with_peers.py IP:PORT BEHAVIOR LOG

It appends each datagram that it receives to LOG, in hex. The behaviors are in tests/test_remote_peers.py.
"""

import socket
import sys
from itertools import count

from scapy_chitchat.node.requests import try_decode
from scapy_chitchat.records.classes import Ack, BadCluster, KeyValueOp, NodeDigest, NodeOp, Syn, SynAck
from scapy_chitchat.records.codec import encode

PEER = "198.51.100.77:7280"
IGNORED_AT_FIRST = 7
"""That's more datagrams than a replay sends before it takes a node for silent."""


def main(address, behavior, log_path):
    cluster_id = "c" if behavior in ("answers", "silent at first") else "secret"
    with_keys = [address] if behavior in ("peers without keys", "crashes") else [address, PEER]
    delta = tuple(
        op for member in with_keys for op in (NodeOp(member, 1, member, 0, 0), KeyValueOp("k", "v", 1, "Set"))
    )

    host, _, port = address.rpartition(":")
    with socket.socket(type=socket.SOCK_DGRAM) as node, open(log_path, "a", buffering=1, encoding="ascii") as log:
        node.bind((host, int(port)))
        for heartbeat in count(1):
            data, sender = node.recvfrom(65535)
            print(data.hex(), file=log)
            message = try_decode(data)
            digest = NodeDigest(address, 1, address, heartbeat, 0, 1), NodeDigest(PEER, 1, PEER, 1, 0, 1)
            if behavior == "silent at first" and heartbeat <= IGNORED_AT_FIRST:
                continue
            if isinstance(message, Syn):
                is_accepted = message.cluster_id == cluster_id
                node.sendto(encode(SynAck(digest=digest, delta=delta) if is_accepted else BadCluster()), sender)
            elif isinstance(message, SynAck) and message.digest and behavior == "crashes":
                node.sendto(encode(Syn(cluster_id=cluster_id, digest=digest)), sender)
                return
            elif isinstance(message, SynAck):
                node.sendto(encode(Ack(delta=delta)), sender)


if __name__ == "__main__":
    main(*sys.argv[1:])
