# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes metrics.md from the exporter's table of metrics."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from scapy_chitchat.diagnosis.problem import KINDS
from scapy_chitchat.metrics.definitions import BUCKETS, TABLE, TROUBLES, Metric
from scapy_chitchat.wire.protocol import MessageType
from tools.reference.markdown import check_keys, code, paragraph, table

LABELS = {
    "cluster": "The cluster_id.",
    "node_id": "The name of the node.",
    "type": f"The type of the message: {code(*(each.name for each in MessageType))}, or `unreadable`.",
    "code": "The code of a [decoder finding](findings.md) with the severity `error`.",
    "reason": "Why something was lost or skipped; see the next table.",
    "event": f"The [kind of event](json.md#kinds-of-events): {code(*TROUBLES)}.",
    "kind": f"The kind of problem, as `diagnose` names it: {code(*KINDS)}.",
    "severity": "`problem` or `warning`. Notes and problems that are over are not counted.",
    "state": """`unknown` if no peer's opinion of the member is known. `dead` if the member's heartbeat has stopped, and
        at least half of the peers with a known opinion consider the member dead. Otherwise `alive`.""",
    "verdict": "`alive` or `dead`.",
    "version": "The version of scapy-chitchat.",
}
"""The values of each label."""

REASONS = {
    "chitchat_lost_total": {
        "kernel": "Packets came faster than the exporter could read them.",
        "fragments": "IP fragments of the datagram were missing.",
        "cut": "The packet was captured only in part.",
        "short": "The headers of the frame are cut off or damaged.",
        "link": "The link type of the frame is not supported.",
        "tunnel": "The tunnel cannot be decapsulated.",
        "too-deep": "Too many tunnels are nested.",
        "oversized": "The message would take more work after decompression than the budget of its sender allows.",
    },
    "chitchat_passed_over_total": {
        "no-message": "The datagram is other traffic on the same port.",
        "doubled": "The message is a duplicate of an earlier captured message.",
    },
}
"""The values of the label ``reason`` of each metric that has it."""


def page() -> Iterator[str]:
    check_keys("metrics.py, LABELS", LABELS, (label for metric in TABLE.values() for label in metric.labels))
    check_keys("metrics.py, REASONS", REASONS, (name for name, metric in TABLE.items() if "reason" in metric.labels))
    per_node = [each for each in TABLE.values() if "node_id" in each.labels or each.name == "chitchat_nodes_left_out"]
    yield "# Metrics"
    yield paragraph(
        """`scapy-chitchat sniff --metrics` serves these metrics for Prometheus. A metric whose value is unknown is
        absent, not 0."""
    )
    yield _table(each for each in TABLE.values() if each not in per_node)
    yield paragraph(
        f"""A member is a node that other nodes name in their digests. An observer is a member that sent a message
        within the last five gossip rounds or the last ten seconds. The buckets of the histogram end at
        {", ".join(f"{bound:g}" for bound in BUCKETS)} seconds."""
    )
    yield "## With --per-node"
    yield _table(per_node)
    yield "## Labels"
    yield "The value of a label has at most 64 characters. Control characters are escaped, as in `\\x1b`."
    yield table(("label", "values"), ((code(name), text) for name, text in LABELS.items()))
    rows = ((code(name), code(reason), text) for name, own in REASONS.items() for reason, text in own.items())
    yield table(("metric", "reason", "meaning"), rows)


def _table(metrics: Iterable[Metric]) -> str:
    rows = ((code(each.name), each.kind, code(*each.labels), each.meaning) for each in metrics)
    return table(("metric", "type", "labels", "meaning"), rows)
