# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds out whether a node was restarted during a replay, by comparing its first SynAck with its last."""

from __future__ import annotations

from scapy_chitchat.net.udp import Address
from scapy_chitchat.node.cluster_guard import answer_to
from scapy_chitchat.node.requests import risen
from scapy_chitchat.records.classes import NodeDigest, Syn
from scapy_chitchat.records.codec import DecodeError, decode
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.records.sections import digest_of


def digest_in(data: bytes | None) -> dict[ChitchatId, NodeDigest]:
    """Return the digest entries of a node's answer, by member. Empty if the answer is missing or invalid."""
    try:
        return {id_of(entry): entry for entry in digest_of(decode(data or b""))}
    except DecodeError:
        return {}


def cluster_id_in(data: bytes) -> str | None:
    """Return the cluster ID of a Syn, or None if ``data`` is anything else."""
    try:
        message = decode(data)
    except DecodeError:
        return None
    return message.cluster_id if isinstance(message, Syn) else None


def has_restarted(address: Address, cluster_id: str, first_answer: bytes, answers: int) -> bool:
    """Ask a node twice, and return True if its answers prove a restart since ``first_answer``.

    A node always lists itself, and increments its heartbeat for each Syn. So it has restarted if it is missing from the
    first answer, or if its heartbeat has increased by less than ``answers``, the number of Syns it has answered since.
    """
    first = digest_in(first_answer)
    before = digest_in(answer_to(address, cluster_id))
    now = digest_in(answer_to(address, cluster_id))

    def is_new(member: ChitchatId) -> bool:
        if member not in first:
            return True
        was_reset = now[member].last_gc_version > first[member].last_gc_version  # by a message about the node itself
        return now[member].heartbeat < first[member].heartbeat + answers and not was_reset

    # The node is among the members whose heartbeat just increased. We can't tell which, so all of them have to be new.
    candidates = risen(before.values(), now.values())
    return bool(first and candidates) and all(map(is_new, candidates))
