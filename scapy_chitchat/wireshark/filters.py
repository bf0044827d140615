# SPDX-License-Identifier: GPL-2.0-or-later
"""Useful display filters and colours: for the documentation, Wireshark's menu, and the profile."""

from __future__ import annotations

from typing import NamedTuple

from scapy_chitchat.wire.protocol import MessageType


class DisplayFilter(NamedTuple):
    """A useful display filter of Wireshark."""

    label: str
    """The text of its button. In ``More//Deleted keys``, More is the menu."""
    condition: str
    """The filter, with example names."""
    shows: str
    like_selected: str = ""
    """The filter with references to fields of the selected message in place of the example names."""

    @property
    def button(self) -> str:
        """Return the filter for a button or a menu, where example names would match nothing."""
        return self.like_selected or self.condition


_REFUSED = 'chitchat.finding.severity == "Error"'

FILTERS = (
    DisplayFilter("Gossip", "chitchat", "all chitchat messages"),
    DisplayFilter(
        "Selected//Its cluster",
        'chitchat.cluster_id == "prod"',
        "Syn messages of one cluster",
        "chitchat.cluster_id == ${chitchat.cluster_id}",
    ),
    DisplayFilter(
        "BadCluster",
        'chitchat.type == "BadCluster"',
        "answers from a node of another cluster: two clusters share addresses",
    ),
    DisplayFilter(
        "Refused",
        _REFUSED,
        "messages that a node refuses; `chitchat.bad_utf8`, `chitchat.version_order` and so on select one reason",
    ),
    DisplayFilter("Findings", "chitchat.finding", "messages with findings"),
    DisplayFilter("Resets", "chitchat.reset", "the receiver drops its copy of a node and starts again"),
    DisplayFilter(
        "More//Nodes may panic",
        "chitchat.non_ascii_key || chitchat.lowered_max_version",
        "messages that make nodes up to 0.13 panic",
    ),
    DisplayFilter(
        "More//Digests near the limit", "chitchat.digest_near_limit", "digests that are nearly too large for a datagram"
    ),
    DisplayFilter(
        "Selected//About its sender",
        'chitchat.node_id == "indexer-0"',
        "messages that name this node in any position",
        "chitchat.node_id == ${chitchat.src_node}",
    ),
    DisplayFilter(
        "Selected//Its keys",
        'chitchat.key_value_op.key == "leader"',
        "every change of this key, also in compressed deltas",
        "chitchat.key_value_op.key == ${chitchat.key_value_op.key}",
    ),
    DisplayFilter(
        "Selected//Its keys of the same nodes",
        'chitchat.key_value_op.node_id == "indexer-0" && chitchat.key_value_op.key == "leader"',
        "changes of this node's key",
        "chitchat.key_value_op.node_id == ${chitchat.key_value_op.node_id}"
        " && chitchat.key_value_op.key == ${chitchat.key_value_op.key}",
    ),
    DisplayFilter("More//Deleted keys", 'chitchat.key_value_op.status == "Delete"', "deleted keys"),
    DisplayFilter("More//Emptied nodes", "chitchat.set_max_version_op", "nodes without any keys left"),
    DisplayFilter(
        "Selected//Findings on its sender",
        'chitchat.finding.detail contains "indexer-0"',
        "findings that name this node",
        "chitchat.finding.detail contains ${chitchat.src_node}",
    ),
    DisplayFilter(
        "Selected//Its sender and receiver",
        'chitchat.src_node == "indexer-0" && chitchat.dst_node == "searcher-1"',
        "messages from one node to another",
        "chitchat.src == ${chitchat.src} && chitchat.dst == ${chitchat.dst}",
    ),
    DisplayFilter("Slow answers", "chitchat.response_time > 0.1", "slow answers"),
    DisplayFilter("Unanswered", "chitchat.no_response", "unanswered Syns and SynAcks (tshark: with `-2`)"),
    DisplayFilter("More//Compressed blocks", "chitchat.block.type == 1", "messages with compressed blocks"),
)
"""The table in docs/wireshark.md."""


def filter_lines() -> list[str]:
    """Return one line for each of the useful display filters, with its explanation."""
    wide = max(len(each.condition) for each in FILTERS)
    return [f"{each.condition:{wide}}  {each.shows}" for each in FILTERS]


COLOURS = (
    ("refused by a node", _REFUSED, (65535, 40000, 40000)),
    ("nodes may panic", "chitchat.non_ascii_key || chitchat.lowered_max_version", (65535, 50000, 30000)),
    ("reset", "chitchat.reset", (65535, 60000, 36000)),
    ("BadCluster", f"chitchat.type == {MessageType.BadCluster:d}", (60000, 50000, 65535)),
    ("SynAck", f"chitchat.type == {MessageType.SynAck:d}", (52000, 62000, 65535)),
    ("chitchat", "chitchat", (60000, 65000, 60000)),
)
"""Rules from the most to the least special: the first that fits gives a packet its colour."""
