# SPDX-License-Identifier: GPL-2.0-or-later
"""Acts on what a node says when a replay asks it about a cluster, or when it first answers. gate.py has the rules."""

from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from functools import partial

from scapy_chitchat.net.addresses import join_address
from scapy_chitchat.net.udp import Address
from scapy_chitchat.node.cluster_guard import ClusterGuard, answer_to
from scapy_chitchat.node.requests import cluster_id_in
from scapy_chitchat.replay.clock import ReplayClock
from scapy_chitchat.replay.errors import ReplayStoppedError
from scapy_chitchat.replay.safety.gate import lists_other_machine, why_node_is_unsafe
from scapy_chitchat.replay.tally import Tally
from scapy_chitchat.wire.encoding.headers import type_of
from scapy_chitchat.wire.protocol import MessageType
lazy from scapy_chitchat.replay.messages import ReplayPlan


class NodeChecks:
    """Refuses nodes with remote peers, and keeps the wait for a node's first answers out of the replay's time."""

    def __init__(self, plan: ReplayPlan, tally: Tally, clock: ReplayClock) -> None:
        self._plan = plan
        self._tally = tally
        self._clock = clock
        self._checked: set[Address] = set()

    @contextmanager
    def asking(self, guard: ClusterGuard) -> Iterator[None]:
        """Let a guard ask its node about a cluster. Raises ReplayStoppedError if the answer shows that it's unsafe."""
        # Later checks count as sending time, or a capture with many clusters could outlast any time limit.
        is_first = guard.address not in self._checked
        self._checked.add(guard.address)
        delays_messages = self._tally.sent and not self._plan.pace.asap
        with self._clock.paused() if is_first and not delays_messages else nullcontext():
            yield
            # Until a node has confirmed a cluster, it either gets nothing that it would accept, or is silent.
            if guard.cluster_id is not None and not self._plan.allow_remote:
                _require_local_peers(guard.address, guard.cluster_id, guard.first_answer)

    def on_first_answer(self, guard: ClusterGuard, answer: bytes) -> None:
        """Handle a node's first answer of each type. Raises ReplayStoppedError if the node is unsafe."""
        if guard.is_silent and not self._plan.allow_remote:
            with self._clock.paused():
                self._check_late_answer(guard, answer)

    def _check_late_answer(self, guard: ClusterGuard, answer: bytes) -> None:
        stated = self._plan.rewriting.cluster_id
        cluster_id = stated or cluster_id_in(self._tally.answered_syn) or ""
        if type_of(answer) is MessageType.BadCluster:
            _require_local_peers(guard.address, cluster_id, answer)
            if stated is not None:  # it would go on accepting SynAcks and Acks, without ever showing all of its peers
                node = join_address(*guard.address[:2])
                raise ReplayStoppedError(
                    f"the node at {node} is in another cluster: pass its cluster ID with --cluster-id"
                )
        elif lists_other_machine(answer):
            # That may be its own address. Replayed heartbeats have increased since, so it takes new answers to tell.
            if new_answer := answer_to(guard.address, cluster_id):
                _require_local_peers(guard.address, cluster_id, new_answer)
            else:
                _require_local_peers(guard.address, None, answer)


def _require_local_peers(node: Address, cluster_id: str | None, answer: bytes) -> None:
    """``cluster_id``: the one to ask with if that is needed, or None if the node ignores our Syns."""
    ask_again = None if cluster_id is None else partial(answer_to, node, cluster_id)
    if refusal := why_node_is_unsafe(node, answer, ask_again):
        raise ReplayStoppedError(refusal)
