# SPDX-License-Identifier: GPL-2.0-or-later
"""Something to talk to without Rust: the answering machine plays alice, of the cluster "demo", at 127.0.0.1:7282.

    python examples/simulated_node.py [SECONDS]

This is a simulation. It answers Syns, but it starts no exchange, and stores nothing that it is sent.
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
