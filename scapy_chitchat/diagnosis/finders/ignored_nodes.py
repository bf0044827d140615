# SPDX-License-Identifier: GPL-2.0-or-later
"""Report nodes that keep sending while their peers ignore them (see cluster/inference/ignored_nodes.py)."""

from collections.abc import Iterator
from functools import partial

from scapy_chitchat.cluster.results.member_history import IgnoredNode
from scapy_chitchat.diagnosis.commands import for_nodes
from scapy_chitchat.diagnosis.episode import Episode, Words
from scapy_chitchat.diagnosis.facts import ClusterFacts
from scapy_chitchat.diagnosis.problem import duration
from scapy_chitchat.util.text import short

_ADVICE = "Give it a higher generation ID every time it starts, such as the current time."
_ADVICE_WHILE_IGNORED = "Restart it with a higher generation ID, and use a new one for every start."


def ignored_nodes(facts: ClusterFacts) -> Iterator[Episode]:
    """Yield an episode for each node that its peers consider dead although it is sending."""
    reach = facts.reach
    for node in reach.past.ignored:
        was_ignored_at_once = node.run.since - reach.began < reach.silence
        yield Episode(
            # To its peers it is as good as dead, so it has to raise the same alerts as a node that we can't hear.
            kind="unreachable",
            severity="problem",
            nodes=[node.node_id],
            since=node.run.since,
            last_evidence=node.run.last,
            from_start=was_ignored_at_once and not node.has_restarted,
            is_ignored=True,
            words=partial(_describe, node),
        )


def _describe(node: IgnoredNode, episode: Episode) -> Words:
    name, run = short(node.node_id), node.run
    is_over = episode.until is not None
    length = duration((episode.until or run.last) - episode.since)
    if not node.has_restarted or episode.ending == "unknown":
        length = f"at least {length}"

    if is_over:
        text = f"{name} kept sending, but its peers ignored it for {length}."
    else:
        text = f"{name} keeps sending, but its peers have ignored it for {length}."
    if not run.stale_heartbeat:
        evidence = "it is missing from the digests in the answers to its Syns"
    else:
        evidence = f"its heartbeat is {run.first_heartbeat:,}, but the answer to its Syn has {run.stale_heartbeat:,}"
        if not is_over:
            text += f" Its heartbeat is {run.heartbeat:,}, and they consider it dead until it passes "
            text += f"{run.stale_heartbeat:,}."

    advice = _ADVICE if is_over else _ADVICE_WHILE_IGNORED
    # This shows the node's own heartbeat next to the one that its peers have for it.
    command = for_nodes("read --rows --fields time,source,digest.node_id,digest.heartbeat", episode.nodes)
    return Words(text, [f"frame {run.first_frame}: {evidence}"], command, advice)
