# SPDX-License-Identifier: GPL-2.0-or-later
"""Check that a change reached every node in time, using a capture from your test suite.

    python examples/everybody_has_it.py pcaps/story.pcap.gz indexer-1 7 10

This example checks that every node has version 7 of indexer-1's keys 10 seconds after the first message in the capture.
If any nodes are still behind at that point, the script prints their names and exits with code 1.
"""

import sys
from decimal import Decimal

from scapy_chitchat import Cluster, read_messages
from scapy_chitchat.cluster import ClusterState


def who_lacks(capture: str, node_id: str, version: int, seconds: float) -> list[str]:
    """Return the nodes that don't have ``version`` of ``node_id`` yet, ``seconds`` after the first message.

    Raises ValueError if no message has mentioned ``node_id`` by then.
    """
    cluster, end = Cluster(), Decimal(0)
    for message in read_messages(capture):
        end = end or message.time + Decimal(seconds)
        if message.time > end:
            break
        cluster.feed(message)
    for state in cluster.at():
        if any(node.node_id == node_id for node in state.nodes):
            return lacking(state, node_id, version)
    raise ValueError(f"nobody has named {node_id} in the first {seconds:g} s of {capture}")


def lacking(state: ClusterState, node_id: str, version: int) -> list[str]:
    """Return the running nodes whose copy of ``node_id``'s keys is missing or older than ``version``."""
    at_work = {(node.node_id, node.generation_id) for node in state.nodes if node.run == "current"}
    return [
        observer.node_id
        for observer in state.observers
        if (observer.node_id, observer.generation_id) in at_work
        and not any(each.node_id == node_id and each.max_version >= version for each in observer.replicas)
    ]


def main() -> int:
    """Check the capture, and return the exit code."""
    capture, node_id, version, seconds = sys.argv[1:]
    try:
        late = who_lacks(capture, node_id, int(version), float(seconds))
    except ValueError as error:
        print(error, file=sys.stderr)
        return 1
    print(f"lacking: {', '.join(late)}" if late else f"every observer has version {version} of {node_id}")
    return 1 if late else 0


if __name__ == "__main__":
    sys.exit(main())
