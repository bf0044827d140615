# SPDX-License-Identifier: GPL-2.0-or-later
"""Asks a node how it is doing after a replay, and returns the answer as plain data for summary.py to describe."""

from dataclasses import dataclass
from typing import Literal

from scapy_chitchat.net.addresses import join_address
from scapy_chitchat.net.udp import Address
from scapy_chitchat.node.cluster_guard import ClusterGuard, answer_to
from scapy_chitchat.node.requests import cluster_id_in, risen, try_decode
from scapy_chitchat.records.classes import NodeDigest
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.records.sections import digest_of
from scapy_chitchat.replay.tally import Tally

type Health = Literal["not checked", "never answered", "stopped", "restarted", "running", "crashed"]
"""What happened to the node during a replay. It is "not checked" if nothing was sent, and "crashed" if we own
its process and have already reported why it stopped."""


@dataclass(frozen=True, kw_only=True)
class NodeStatus:
    """What we know about a node at the end of a replay."""

    address: str
    health: Health
    final_digest: tuple[NodeDigest, ...]
    """The digest that the node sent after the replay. Empty if it didn't send one."""
    members: frozenset[ChitchatId]
    """The members in ``final_digest`` or, if that is empty, in the node's first answer to a replayed Syn."""
    rejected_clusters: frozenset[str]
    """The cluster IDs that the node rejected when we checked which cluster it is in."""
    ignored_cluster_check: bool
    """True if the node didn't answer that check at all."""
    log_hint: str = "check its log"
    """If we have started the node, this quotes the end of its log instead."""


def query_node(guard: ClusterGuard, tally: Tally) -> NodeStatus:
    """Return the status of the guard's node after a replay. This sends it a few Syns, and may take several seconds."""
    if not tally.sent:
        health: Health = "not checked"
    elif not tally.answers and guard.cluster_id is None:
        health = "never answered"
    elif guard.has_stopped():
        health = "stopped"
    elif _has_restarted_since_first_answer(guard, tally):
        health = "restarted"
    else:
        health = "running"
    digest = _digest_in(guard.last_answer)  # the answer that has_stopped() got, if any
    return NodeStatus(
        address=join_address(*guard.address[:2]),
        health=health,
        final_digest=tuple(digest.values()),
        members=frozenset(digest or _digest_in(tally.first_syn_ack)),
        rejected_clusters=frozenset(guard.others),
        ignored_cluster_check=guard.is_silent,
    )


def replaced_node(guard: ClusterGuard, *, has_crashed: bool) -> NodeStatus:
    """Return the status of a node that we have restarted on purpose. What it holds says nothing about the replay."""
    return NodeStatus(
        address=join_address(*guard.address[:2]),
        health="crashed" if has_crashed else "running",
        final_digest=(),
        members=frozenset(),
        rejected_clusters=frozenset(guard.others),
        ignored_cluster_check=guard.is_silent,
    )


def _has_restarted_since_first_answer(guard: ClusterGuard, tally: Tally) -> bool:
    """Compare the node with its first answer, which may have been to a Syn from either the replay or the guard."""
    cluster_id = cluster_id_in(tally.answered_syn) if guard.cluster_id is None else guard.cluster_id
    first_answer = tally.first_syn_ack or guard.first_answer
    if cluster_id is None or not first_answer:
        return False
    return has_restarted(guard.address, cluster_id, first_answer, tally.answers["SynAck"])


def has_restarted(address: Address, cluster_id: str, first_answer: bytes, answers: int) -> bool:
    """Send a node two Syns, and return True if its responses prove that it has restarted since ``first_answer``.

    A node always lists itself in its digest, and increments its heartbeat for each Syn. So it has restarted if it now
    has an ID that wasn't in the first answer. It has also restarted if its heartbeat has increased by less than
    ``answers``, the number of Syns that it has answered since, unless a replayed message has reset that heartbeat.
    """
    original = _digest_in(first_answer)
    previous = _digest_in(answer_to(address, cluster_id))
    latest = _digest_in(answer_to(address, cluster_id))

    def has_started_again(member: ChitchatId) -> bool:
        if member not in original:
            return True
        was_reset = latest[member].last_gc_version > original[member].last_gc_version
        return latest[member].heartbeat < original[member].heartbeat + answers and not was_reset

    # The node is among the members whose heartbeat just increased. We can't tell which, so all of them have to qualify.
    candidates = risen(previous.values(), latest.values())
    return bool(original and candidates) and all(map(has_started_again, candidates))


def _digest_in(data: bytes | None) -> dict[ChitchatId, NodeDigest]:
    """Return the digest entries of a node's answer, by member. Empty if the answer is missing or invalid."""
    return {id_of(entry): entry for entry in digest_of(try_decode(data or b""))}
