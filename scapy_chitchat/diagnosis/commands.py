# SPDX-License-Identifier: GPL-2.0-or-later
"""Build the command that each problem suggests for seeing the details."""

from __future__ import annotations

from collections.abc import Sequence, Set
from datetime import datetime, timezone

from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.diagnosis.episode import Episode, Period
from scapy_chitchat.util import shell


def node_option(nodes: Sequence[str]) -> str:
    """Return the ``--node`` option if there is exactly one node, and otherwise an empty string."""
    return f" --node {shell.quote(nodes[0])}" if len(nodes) == 1 else ""


def timeline(kinds: str, episode: Episode) -> str:
    """Return the command that shows these kinds of events for an episode's nodes."""
    return f"timeline --kind {kinds}{node_option(episode.nodes)}"


def read_from(sender: str) -> str:
    """Return the command that shows the messages from a node."""
    return f"read --from {shell.quote(sender)}"


def read_between(sender: str, receiver: str) -> str:
    """Return the command that shows the messages from one node to another."""
    return f"{read_from(sender)} --to {shell.quote(receiver)}"


def with_source_addresses(command: str, sends_from: Sequence[tuple[str, str]]) -> str:
    """Make a command select nodes behind NAT as well. ``sends_from`` has the node_id and source address of each.

    ``--from`` and ``--to`` look up a node_id in the digests, which only have the advertised address.
    """
    command += " "  # so that the last argument also ends in a space, and node-1 doesn't match node-10
    for node_id, address in sends_from:
        for option in ("--from", "--to"):
            by_name = f" {option} {shell.quote(node_id)} "
            command = command.replace(by_name, f"{by_name}{option} {shell.quote(address)} ")
    return command.removesuffix(" ")


def cluster_option(command: str, episode: Episode, cluster_id: str, shared_names: Set[str]) -> str:
    """Return the option that keeps a command from also selecting namesakes, or an empty string if it needs none.

    ``shared_names`` are the node IDs that occur in more than one cluster.
    """
    if episode.kind == "other-cluster":
        return ""  # The user needs to see both clusters.
    selectors = (f" {option} {shell.quote(name)} " for name in shared_names for option in ("--node", "--from", "--to"))
    if not any(selector in f"{command} " for selector in selectors):
        return ""
    return f" --cluster-id {shell.quote(cluster_id)}"


def time_option(command: str, episode: Episode, origin: int | None, period: Period) -> str:
    """Return the option that points a command at the time of an episode, or an empty string if it needs none.

    The time is given in seconds after ``origin``, or as a date if that is None.
    """
    if not command.startswith("state"):
        return _format_time("--since", episode.since - SECOND, origin)
    _, period_end = period
    if episode.until is None and episode.end <= period_end:
        return ""  # By default, ``state`` shows the end of the capture, where the episode is still going on.
    return _format_time("--at", int(min(episode.end, period_end)), origin)


def _format_time(option: str, time: int, origin: int | None) -> str:
    if origin is None:
        date = datetime.fromtimestamp(time // SECOND, timezone.utc)
        return f" {option} {date:%Y-%m-%dT%H:%M:%SZ}"
    seconds = (time - origin) // SECOND
    return f" {option} +{seconds}" if seconds > 0 else ""
