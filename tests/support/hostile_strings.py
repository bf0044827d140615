# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes a capture whose strings attack whatever displays them, with HTML, terminal escapes and bidi marks."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from scapy_chitchat.records.classes import DeltaItem, KeyValueOp, NodeOp
from tests.support.synthetic_cluster import Node, SyntheticCluster, write_synthetic_capture

HOSTILE_NAMES = (
    "<script>alert(1)</script>",
    "]]></script><!--<svg onload=alert(2)>",
    "\x1b[31mred\x1b[0m\u202egnirts",
    '"><img src=x onerror=alert(3)>',
    "<b>bold</b>",
    "<a href='javascript:alert(4)'>$\\alpha$ <b>bold</b></a>{{ 7*7 }}%{x}\u2028\u2066",
)
"""The node IDs. The keys and values are made from them too."""

SILENT_FROM = 12
"""The first round in which the last node doesn't send anything."""


class HostileCluster(SyntheticCluster):
    """A cluster with a hostile cluster ID, node IDs, keys and values."""

    def __init__(self) -> None:
        super().__init__(len(HOSTILE_NAMES))
        self._cluster_id = "</title><script>alert(5)</script>\x1b]0;t\x07\u202e"
        for node, name in zip(self.nodes, HOSTILE_NAMES, strict=True):
            node.identity = node.identity._replace(node_id=name)

    def _sections(self, node: Node, known: list[int]) -> Iterator[DeltaItem]:
        for operation in super()._sections(node, known):
            if isinstance(operation, NodeOp):
                yield operation
            elif isinstance(operation, KeyValueOp):
                name = HOSTILE_NAMES[operation.version % len(HOSTILE_NAMES)]
                yield KeyValueOp(
                    f"{name}{operation.version % 3}", f"{name}{operation.version}", operation.version, operation.status
                )


def write_hostile_capture(path: Path) -> None:
    """Write a capture in which the cluster is healthy at first, and then its last node falls silent."""
    cluster = HostileCluster()
    silent_address = cluster.nodes[-1].identity.gossip_advertise_addr
    packets = list(cluster.rounds(SILENT_FROM))
    for time, source, destination, message in cluster.rounds(15, first=SILENT_FROM):
        if source != silent_address:
            packets.append((time, source, destination, message))
    write_synthetic_capture(path, packets)
