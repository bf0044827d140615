# SPDX-License-Identifier: GPL-2.0-or-later
"""Generates docs/reference/metrics.md. The metrics are described in metrics/definitions.py, and their labels here."""

from collections.abc import Iterable, Iterator

from scapy_chitchat.metrics.definitions import BUCKETS, TABLE, TROUBLES, Metric
from scapy_chitchat.wire.protocol import MessageType
from tools.reference.markdown import check_keys, code, paragraph, table

LABELS = {
    "cluster": "The cluster ID.",
    "node_id": "The name of the node.",
    "type": f"The message type: {code(*(kind.name for kind in MessageType))}, or `unreadable`.",
    "code": "The code of a [decoder finding](findings.md) with the severity `error`.",
    "reason": "Why something was lost or skipped. The next table lists the reasons.",
    "event": f"The [kind of event](json.md#kinds-of-events): {code(*TROUBLES)}.",
    "kind": "The [kind of problem](diagnosis.md#kinds-of-problems), as reported by `diagnose`.",
    "severity": "`problem` or `warning`. Notes aren't counted, and neither are problems that have ended.",
    "state": """`unknown` if no peer's opinion of the member is known. `dead` if the member's heartbeat has stopped, and
        at least half of the peers with a known opinion consider the member dead. Otherwise `alive`.""",
    "verdict": "`alive` or `dead`.",
    "version": "The version of scapy-chitchat.",
}
"""The description of each label."""

REASONS = {
    "chitchat_lost_total": {
        "kernel": "Packets arrived faster than the exporter could read them.",
        "fragments": "Some of the datagram's IP fragments were missing.",
        "cut": "Only part of the packet was captured.",
        "short": "The frame's headers are truncated or damaged.",
        "link": "The frame's link type is not supported.",
        "tunnel": "The tunnel cannot be decapsulated.",
        "too-deep": "Too many tunnels or headers are nested.",
        "oversized": "Once decompressed, the message would exceed its sender's processing budget.",
    },
    "chitchat_passed_over_total": {
        "no-message": "The datagram uses the same port, but isn't a chitchat message.",
        "doubled": "The message is a duplicate of an earlier captured message.",
    },
}
"""The meaning of each value of the ``reason`` label, by metric."""


def page() -> Iterator[str]:
    check_keys("metrics.py, LABELS", LABELS, (label for metric in TABLE.values() for label in metric.labels))
    check_keys("metrics.py, REASONS", REASONS, (name for name, metric in TABLE.items() if "reason" in metric.labels))

    # chitchat_nodes_left_out has no node_id label, but it is only exported along with the metrics that do.
    per_node = [
        metric for name, metric in TABLE.items() if "node_id" in metric.labels or name == "chitchat_nodes_left_out"
    ]
    yield "# Metrics"
    yield paragraph(
        """`scapy-chitchat sniff --metrics` serves these metrics for Prometheus. If a value is unknown, the metric
        is left out rather than reported as 0."""
    )
    yield _table(metric for metric in TABLE.values() if metric not in per_node)
    yield paragraph(
        f"""A member is a node that other nodes list in their digests. An observer is a member that has sent a
        message within the last five gossip rounds or the last ten seconds. The histogram's buckets end at
        {", ".join(f"{bound:g}" for bound in BUCKETS)} seconds."""
    )
    yield "## With --per-node"
    yield _table(per_node)
    yield "## Labels"
    yield "Label values are limited to 64 characters. Control characters are escaped, as in `\\x1b`."
    yield table(("label", "values"), ((code(name), text) for name, text in LABELS.items()))
    rows = ((code(name), code(reason), text) for name, reasons in REASONS.items() for reason, text in reasons.items())
    yield table(("metric", "reason", "meaning"), rows)


def _table(metrics: Iterable[Metric]) -> str:
    rows = ((code(metric.name), metric.kind, code(*metric.labels), metric.meaning) for metric in metrics)
    return table(("metric", "type", "labels", "meaning"), rows)
