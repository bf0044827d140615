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
        "the Syn messages of the cluster `prod`",
        "chitchat.cluster_id == ${chitchat.cluster_id}",
    ),
    DisplayFilter(
        "BadCluster",
        'chitchat.type == "BadCluster"',
        "answers that reject a Syn because it was sent to a node of a different cluster",
    ),
    DisplayFilter(
        "Refused",
        _REFUSED,
        "messages that a node rejects; a filter such as `chitchat.bad_utf8` selects one reason for rejection",
    ),
    DisplayFilter("Findings", "chitchat.finding", "messages with at least one finding"),
    DisplayFilter("Resets", "chitchat.reset", "messages that make the receiver discard its copy of one node's keys"),
    DisplayFilter(
        "More//Nodes may panic",
        "chitchat.non_ascii_key || chitchat.lowered_max_version",
        "messages that can cause a panic in the receiving node",
    ),
    DisplayFilter(
        "More//Digests near the limit", "chitchat.digest_near_limit", "digests that are nearly too large for a datagram"
    ),
    DisplayFilter(
        "Selected//About its sender",
        'chitchat.node_id == "indexer-0"',
        "messages that have the node `indexer-0` as sender or receiver, or in their digest or delta",
        "chitchat.node_id == ${chitchat.src_node}",
    ),
    DisplayFilter(
        "Selected//Its keys",
        'chitchat.key_value_op.key == "leader"',
        "messages that update the key `leader`, even if their delta is compressed",
        "chitchat.key_value_op.key == ${chitchat.key_value_op.key}",
    ),
    DisplayFilter(
        "Selected//Its keys of the same nodes",
        'chitchat.key_value_op.node_id == "indexer-0" && chitchat.key_value_op.key == "leader"',
        "messages that update any key of `indexer-0`, and the key `leader` of any node",
        "chitchat.key_value_op.node_id == ${chitchat.key_value_op.node_id}"
        " && chitchat.key_value_op.key == ${chitchat.key_value_op.key}",
    ),
    DisplayFilter("More//Deleted keys", 'chitchat.key_value_op.status == "Delete"', "messages that delete a key"),
    DisplayFilter("More//Emptied nodes", "chitchat.set_max_version_op", "deltas that send a version instead of keys"),
    DisplayFilter(
        "Selected//Findings on its sender",
        'chitchat.finding.detail contains "indexer-0"',
        "messages with a finding that mentions the node `indexer-0`",
        "chitchat.finding.detail contains ${chitchat.src_node}",
    ),
    DisplayFilter(
        "Selected//Its sender and receiver",
        'chitchat.src_node == "indexer-0" && chitchat.dst_node == "searcher-1"',
        "messages from the node `indexer-0` to the node `searcher-1`",
        "chitchat.src == ${chitchat.src} && chitchat.dst == ${chitchat.dst}",
    ),
    DisplayFilter("Slow answers", "chitchat.response_time > 0.1", "answers that took more than 0.1 s"),
    DisplayFilter("Unanswered", "chitchat.no_response", "Syns and SynAcks that got no answer (tshark needs `-2`)"),
    DisplayFilter("More//Compressed blocks", "chitchat.block.type == 1", "messages with compressed data"),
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
