# SPDX-License-Identifier: GPL-2.0-or-later
"""The names, kinds, labels and meanings of all metrics, as Prometheus gets them."""

from typing import Literal, NamedTuple


class Metric(NamedTuple):
    """The definition of a metric for Prometheus, without values. ``labels`` has the names of its labels."""

    name: str
    kind: Literal["counter", "gauge", "histogram"]
    labels: tuple[str, ...]
    meaning: str


_CLUSTER = ("cluster",)

_METRICS = (
    # counted message by message
    Metric(
        "chitchat_messages_total",
        "counter",
        ("type",),
        "Messages seen, by type. Invalid messages have the type unreadable.",
    ),
    Metric("chitchat_bytes_total", "counter", ("type",), "Total size of the messages, excluding IP and UDP headers."),
    Metric("chitchat_refused_total", "counter", ("code",), "Invalid messages that a node would drop, by finding code."),
    Metric("chitchat_lost_total", "counter", ("reason",), "Frames and datagrams that could not be read."),
    Metric(
        "chitchat_passed_over_total",
        "counter",
        ("reason",),
        "Datagrams skipped as non-chitchat traffic or as duplicates.",
    ),
    Metric("chitchat_unanswered_total", "counter", ("cluster", "type"), "Messages that were not answered in time."),
    Metric("chitchat_not_read_total", "counter", _CLUSTER, "Messages that the receiver did not read."),
    Metric(
        "chitchat_not_captured_total", "counter", _CLUSTER, "Messages that a node read, but this exporter did not see."
    ),
    Metric(
        "chitchat_resets_total",
        "counter",
        _CLUSTER,
        "Number of times that a node discarded its copy of another node's state and fetched it again.",
    ),
    Metric("chitchat_restarts_total", "counter", _CLUSTER, "Node restarts."),
    Metric("chitchat_deaths_total", "counter", _CLUSTER, "Number of times that a node marked another node as dead."),
    Metric("chitchat_troubles_total", "counter", ("cluster", "event"), "Other events that point to a problem."),
    Metric(
        "chitchat_propagation_seconds",
        "histogram",
        _CLUSTER,
        "Time until this exporter saw that a change had reached all live observers.",
    ),
    # calculated when Prometheus asks
    Metric(
        "chitchat_problems",
        "gauge",
        ("cluster", "kind", "severity"),
        "Number of current problems of each kind, as reported by scapy-chitchat diagnose. An outage that leaves nodes "
        "NOT_READY, or Quickwit without a metastore, also counts as not-ready.",
    ),
    Metric(
        "chitchat_longest_outage_seconds",
        "gauge",
        _CLUSTER,
        "How long this exporter has seen the longest current outage: one node that is down, or a role whose nodes are "
        "all down or crash-looping. An outage that later looks like a scale-down counts for one more hour. Other "
        "possible scale-downs aren't counted.",
    ),
    Metric(
        "chitchat_nodes_captured",
        "gauge",
        _CLUSTER,
        "Nodes whose traffic this exporter sees in both directions.",
    ),
    Metric(
        "chitchat_captured_ratio",
        "gauge",
        _CLUSTER,
        "Fraction of the messages to the captured nodes that this exporter sees. Below 1, some are missing.",
    ),
    Metric(
        "chitchat_members",
        "gauge",
        ("cluster", "state"),
        "Members by state, judged from their heartbeats and from what other nodes think of them.",
    ),
    Metric("chitchat_observers", "gauge", _CLUSTER, "Members that this exporter sees sending messages."),
    Metric("chitchat_digest_bytes", "gauge", _CLUSTER, "Size of the largest current Syn, which contains a digest."),
    Metric("chitchat_digest_limit_bytes", "gauge", (), "Size of the largest possible message."),
    Metric(
        "chitchat_versions_behind",
        "gauge",
        _CLUSTER,
        "Total number of versions that nodes are missing from each other.",
    ),
    Metric(
        "chitchat_versions_behind_max", "gauge", _CLUSTER, "The most versions that any node is missing from any other."
    ),
    Metric("chitchat_phi_max", "gauge", _CLUSTER, "The highest phi that any node has for a member that may be alive."),
    Metric("chitchat_gossip_interval_seconds", "gauge", _CLUSTER, "Measured time between gossip rounds."),
    Metric(
        "chitchat_predicted_ratio",
        "gauge",
        _CLUSTER,
        "Fraction of digest entries that were predicted correctly. A low value is normal on a single host.",
    ),
    Metric("chitchat_clusters", "gauge", (), "Number of clusters seen."),
    Metric("chitchat_last_message_timestamp_seconds", "gauge", (), "Time of the last message."),
    Metric(
        "chitchat_begun_anew_total",
        "counter",
        (),
        "Number of times that the exporter reached its memory limit and discarded all its state.",
    ),
    Metric("chitchat_exporter_info", "gauge", ("version",), "Always 1; the label is the version of scapy-chitchat."),
    # added by --per-node
    Metric(
        "chitchat_node_problems",
        "gauge",
        ("cluster", "node_id", "kind"),
        "The node's current problems. Absent if it has none.",
    ),
    Metric(
        "chitchat_node_observers",
        "gauge",
        ("cluster", "node_id", "verdict"),
        "Number of other nodes that consider this node alive or dead.",
    ),
    Metric(
        "chitchat_node_versions_behind",
        "gauge",
        ("cluster", "node_id"),
        "The most versions that any other node is missing from this node.",
    ),
    Metric("chitchat_node_phi", "gauge", ("cluster", "node_id"), "The highest phi that any peer has for this node."),
    Metric("chitchat_nodes_left_out", "gauge", (), "Members that have no per-node metrics because there are too many."),
)

TABLE = {metric.name: metric for metric in _METRICS}
"""All metrics by name."""

BUCKETS = (0.1, 0.25, 0.5, 1.0, 2.0, 3.0, 5.0, 10.0, 20.0, 30.0, 60.0, 120.0, 300.0)
"""The upper bounds of the histogram in seconds. By default nodes gossip every second; a change needs a few rounds."""

TROUBLES = (
    "gap",
    "inapplicable",
    "stuck",
    "oversized-answer",
    "silent",
    "bad-cluster",
    "digest-near-limit",
    "odd-address",
    "contested",
    "contradiction",
)
"""The kinds of events that ``chitchat_troubles_total`` counts."""
