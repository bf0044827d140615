# SPDX-License-Identifier: GPL-2.0-or-later
"""The names, kinds, labels and meanings of all metrics, as Prometheus gets them."""

from __future__ import annotations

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
    Metric("chitchat_messages_total", "counter", ("type",), "Messages by type; unreadable: those that a node refuses."),
    Metric("chitchat_bytes_total", "counter", ("type",), "Bytes of these messages, without IP and UDP headers."),
    Metric("chitchat_refused_total", "counter", ("code",), "Messages that a node refuses, by the code of the finding."),
    Metric("chitchat_lost_total", "counter", ("reason",), "Frames and datagrams that could not be read."),
    Metric(
        "chitchat_passed_over_total", "counter", ("reason",), "Datagrams without a message, and copies of messages."
    ),
    Metric("chitchat_unanswered_total", "counter", ("cluster", "type"), "Messages without an answer in time."),
    Metric("chitchat_not_read_total", "counter", _CLUSTER, "Messages that the receiver did not read."),
    Metric(
        "chitchat_not_captured_total", "counter", _CLUSTER, "Messages that a node read, but this exporter did not see."
    ),
    Metric(
        "chitchat_resets_total",
        "counter",
        _CLUSTER,
        "Copies of a node's state that another node discarded and started again.",
    ),
    Metric("chitchat_restarts_total", "counter", _CLUSTER, "Restarts of nodes."),
    Metric("chitchat_deaths_total", "counter", _CLUSTER, "How often a node started to consider another one dead."),
    Metric("chitchat_troubles_total", "counter", ("cluster", "event"), "Other events that point to a problem."),
    Metric(
        "chitchat_propagation_seconds",
        "histogram",
        _CLUSTER,
        "Time until a change has reached all live nodes.",
    ),
    # calculated when Prometheus asks
    Metric(
        "chitchat_problems",
        "gauge",
        ("cluster", "kind", "severity"),
        "Current problems, as scapy-chitchat diagnose finds them; 0 if there is none of this kind.",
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
        "Share of the messages to these nodes that this exporter sees; below 1, some are missing.",
    ),
    Metric(
        "chitchat_members",
        "gauge",
        ("cluster", "state"),
        "Members, by their heartbeats and the verdicts of other nodes.",
    ),
    Metric("chitchat_observers", "gauge", _CLUSTER, "Members that send messages past this exporter."),
    Metric("chitchat_digest_bytes", "gauge", _CLUSTER, "Size of the largest current Syn, which contains a digest."),
    Metric("chitchat_digest_limit_bytes", "gauge", (), "The largest possible message."),
    Metric("chitchat_versions_behind", "gauge", _CLUSTER, "Versions that nodes lack of other nodes, summed up."),
    Metric("chitchat_versions_behind_max", "gauge", _CLUSTER, "The most versions that one node lacks of another one."),
    Metric("chitchat_phi_max", "gauge", _CLUSTER, "The highest phi that a node has for a member that can be alive."),
    Metric("chitchat_gossip_interval_seconds", "gauge", _CLUSTER, "Time between gossip rounds, as measured."),
    Metric(
        "chitchat_predicted_ratio",
        "gauge",
        _CLUSTER,
        "Share of digest entries that were predicted correctly; below 0.99, other metrics are less certain.",
    ),
    Metric("chitchat_clusters", "gauge", (), "Clusters that were seen."),
    Metric("chitchat_last_message_timestamp_seconds", "gauge", (), "Time of the last message."),
    Metric(
        "chitchat_begun_anew_total",
        "counter",
        (),
        "How often the memory limit was reached and all state was discarded.",
    ),
    Metric("chitchat_exporter_info", "gauge", ("version",), "Always 1; the label is the version of scapy-chitchat."),
    # added by --per-node
    Metric(
        "chitchat_node_problems",
        "gauge",
        ("cluster", "node_id", "kind"),
        "Current problems of the node; absent if it has none.",
    ),
    Metric(
        "chitchat_node_observers",
        "gauge",
        ("cluster", "node_id", "verdict"),
        "How many other nodes consider it alive, or dead.",
    ),
    Metric(
        "chitchat_node_versions_behind",
        "gauge",
        ("cluster", "node_id"),
        "The most versions of this node that another node lacks.",
    ),
    Metric("chitchat_node_phi", "gauge", ("cluster", "node_id"), "The highest phi that another node has for it."),
    Metric("chitchat_nodes_left_out", "gauge", (), "Members without metrics of their own, because there are too many."),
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
