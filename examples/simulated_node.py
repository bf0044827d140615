# SPDX-License-Identifier: GPL-2.0-or-later
"""Simulate a node, so that you can try the tools without installing Rust.

    python examples/simulated_node.py [SECONDS]

The node is called alice, belongs to the "demo" cluster and listens on 127.0.0.1:7282. It answers Syns, but unlike a
real node, it never starts a handshake or stores what it receives. It runs for SECONDS, or until you press Ctrl-C.
"""

import sys
from contextlib import suppress

from scapy_chitchat import ChitchatNode_am, GossipSocket, Member, Membership

ADDRESS = "127.0.0.1:7282"

if __name__ == "__main__":
    seconds = float(sys.argv[1]) if sys.argv[1:] else None
    cluster = Membership("demo", [Member("alice", ADDRESS, key_values={"role": "leader"})])
    try:
        listening = GossipSocket(ADDRESS)
    except OSError as error:
        sys.exit(f"Cannot listen at {ADDRESS}: {error.strerror}. End the program that uses this port.")
    node = ChitchatNode_am(cluster=cluster, opened_socket=listening, verbose=False).bg()
    with suppress(KeyboardInterrupt):
        print(f"a simulated alice listens on {ADDRESS}", flush=True)
        node.join(seconds)
