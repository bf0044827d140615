# SPDX-License-Identifier: GPL-2.0-or-later
"""Useful display filters and colours: for the documentation and the profile."""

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
    tooltip: str = ""
    """What the button shows, if it has ``like_selected``."""

    @property
    def button(self) -> str:
        """Return the filter for a button. It keeps the selected message, also if that lacks a field."""
        return f"({self.like_selected}) || frame.number == ${{frame.number}}" if self.like_selected else self.condition


_UNANSWERED = "chitchat.no_response || chitchat.late_response || chitchat.destination_silent"
_FINDINGS = 'chitchat.finding.severity !== "Note"'
_CHANGES = "chitchat.key_value_op"
_PANIC = "chitchat.non_ascii_key || chitchat.lowered_max_version"

FILTERS = (
    DisplayFilter("Gossip", "chitchat", "all chitchat messages"),
    DisplayFilter("Findings", _FINDINGS, "messages with a warning or an error in Expert Information"),
    DisplayFilter("Unanswered", _UNANSWERED, "Syns and SynAcks that got no response in time, and late responses"),
    DisplayFilter("Changes", _CHANGES, "messages that set or delete keys"),
    DisplayFilter("Restarts", "chitchat.restart", "the first message that mentions a new generation of a known node"),
    DisplayFilter("Resets", "chitchat.reset", "messages that make the receiver discard its copy of one node's keys"),
    DisplayFilter(
        "Malformed",
        "chitchat.malformed",
        "messages that a node would drop; to pick out one cause, use a filter such as `chitchat.bad_utf8`",
    ),
    DisplayFilter(
        "Refused",
        'chitchat.type == "BadCluster"',
        "responses that reject a Syn from another cluster",
    ),
    DisplayFilter("Slow answers", "chitchat.response_time > 0.1", "responses that took more than 0.1 s"),
    DisplayFilter("More//Deleted keys", "chitchat.deletion", "messages that delete a key"),
    DisplayFilter("More//Nodes may panic", _PANIC, "messages that can make the receiving node panic"),
    DisplayFilter(
        "More//Digests near the limit", "chitchat.digest_near_limit", "digests that are nearly too large for a datagram"
    ),
    DisplayFilter("More//Emptied nodes", "chitchat.set_max_version_op", "deltas that send a version instead of keys"),
    DisplayFilter("More//Compressed blocks", "chitchat.block.type == 1", "messages with compressed data"),
    DisplayFilter(
        "Selected//Its exchange",
        "chitchat.exchange_id == 417",
        "the Syn in frame 417, its SynAck and its Ack",
        "chitchat.exchange_id == ${chitchat.exchange_id}",
        "the Syn, SynAck and Ack in the same exchange as the selected message",
    ),
    DisplayFilter(
        "Selected//Its cluster",
        'chitchat.cluster == "prod"',
        "messages in the `prod` cluster",
        "chitchat.cluster == ${chitchat.cluster}",
        "messages in the same cluster as the selected message",
    ),
    DisplayFilter(
        "Selected//Its sender and receiver",
        'chitchat.src_node == "indexer-0" && chitchat.dst_node == "searcher-1"',
        "messages from `indexer-0` to `searcher-1`",
        "chitchat.src == ${chitchat.src} && chitchat.dst == ${chitchat.dst}",
        "messages with the same sender and receiver as the selected message",
    ),
    DisplayFilter(
        "Selected//About its sender",
        'chitchat.node_id == "indexer-0"',
        "messages to or from `indexer-0`, or that mention it in their digest or delta",
        "chitchat.node_id == ${chitchat.src} || chitchat.src == ${chitchat.src} || chitchat.dst == ${chitchat.src}",
        "messages to or from the selected message's sender, or that mention it in their digest or delta",
    ),
    DisplayFilter(
        "Selected//Findings on its sender",
        'chitchat.finding.node == "indexer-0"',
        "messages with a finding about `indexer-0`",
        "chitchat.finding.node == ${chitchat.src} || (chitchat.finding && !chitchat.finding.node"
        " && (chitchat.src == ${chitchat.src} || chitchat.dst == ${chitchat.src}))",
        "findings about the selected message's sender, or about messages to or from it",
    ),
    DisplayFilter(
        "Selected//Its keys, if it has any",
        'chitchat.key_value_op.key == "leader"',
        "messages that update the `leader` key, even if their delta is compressed",
        "chitchat.key_value_op.key == ${chitchat.key_value_op.key}",
        "messages that update any of the keys in the selected message",
    ),
    DisplayFilter(
        "Selected//Its keys of the same nodes",
        'chitchat.key_value_op.full_key == "indexer-0/leader"',
        "messages that update the `leader` key of `indexer-0`",
        "chitchat.key_value_op.full_key == ${chitchat.key_value_op.full_key}",
        "messages that update the same key of the same node as the selected message",
    ),
)
"""The table in docs/reference/wireshark-fields.md."""


def filter_lines() -> list[str]:
    """Return one line for each of the useful display filters, with its explanation."""
    width = max(len(example.condition) for example in FILTERS)
    return [f"{example.condition:{width}}  {example.shows}" for example in FILTERS]


COLOURS = (
    ("malformed", "chitchat.malformed", (65535, 40000, 40000)),
    ("nodes may panic", _PANIC, (65535, 45000, 22000)),
    ("restart", "chitchat.restart", (65535, 44000, 60000)),
    ("no response", _UNANSWERED, (65535, 54000, 44000)),
    ("reset", "chitchat.reset", (65535, 60000, 30000)),
    ("refused", f"chitchat.type == {MessageType.BadCluster:d}", (56000, 48000, 65535)),
    ("deletion", "chitchat.deletion", (53000, 53000, 53000)),
    ("other findings", _FINDINGS, (65535, 65535, 45000)),
    ("changes", _CHANGES, (40000, 60000, 40000)),
    ("SynAck", f"chitchat.type == {MessageType.SynAck:d}", (52000, 62000, 65535)),
    ("chitchat", "chitchat", (60000, 65000, 60000)),
)
"""Rules from the most to the least special: the first that fits gives a packet its colour."""
