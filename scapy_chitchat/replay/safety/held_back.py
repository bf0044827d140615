# SPDX-License-Identifier: GPL-2.0-or-later
"""Holds back the messages of a replay that the gate rejects, or that would give a node another cluster's keys."""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from itertools import repeat

from scapy_chitchat.capture import Datagram
from scapy_chitchat.capture.generated_cases import is_generated_case
from scapy_chitchat.capture.origins.cluster_ids import with_clusters
from scapy_chitchat.records.classes import Message
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.records.sections import named_nodes
from scapy_chitchat.replay.rewrite.rewriter import Rewriter
from scapy_chitchat.replay.safety.gate import (
    NAMES_ELSEWHERE,
    REMOTE_VALUES,
    UNREAD_BLOCK,
    UNREADABLE,
    Gate,
    is_from_network,
)
from scapy_chitchat.replay.selection import Selected, SkipError

NOT_ITS_CLUSTER = "not known to belong to the node's cluster"
"""Skip reason: the SynAck or Ack could give a node the members and keys of another cluster."""

GUARD_REASONS = NAMES_ELSEWHERE, UNREAD_BLOCK, UNREADABLE, REMOTE_VALUES, NOT_ITS_CLUSTER
"""All the reasons why a guard may skip a message."""


class ReplayGuards:
    """Checks selected messages as they will look after rewriting. See ``Messages`` and ``ReplayPlan``."""

    def __init__(
        self,
        rewriter: Rewriter,
        gate: Gate | None,
        allows: Callable[[Datagram, str | None], bool] | None,
    ) -> None:
        self._rewriter = rewriter
        self._gate = gate
        self._allows = allows
        self.passed: set[ChitchatId] = set()
        """The members, as rewritten, in the messages that have passed a guard."""
        self._stopped: set[ChitchatId] = set()

    @property
    def held_back(self) -> set[ChitchatId]:
        """The members that only appeared in messages that a guard skipped."""
        return self._stopped - self.passed

    def with_clusters(self, datagrams: Iterator[Datagram]) -> Iterable[tuple[Datagram, str | None]]:
        """Yield each datagram with the cluster_id that ``check`` needs for it."""
        stated = self._rewriter.rewriting.cluster_id
        if self._allows and stated is None:
            return with_clusters(datagrams)
        return zip(datagrams, repeat(stated))

    def check(self, selected: Selected, cluster_id: str | None, verdicts: Counter[str]) -> None:
        """Raise SkipError if a message must not be sent.

        ``verdicts`` counts what the gate says about real traffic from the network. Handmade and generated cases are
        expected to be held back at times, so they don't count.
        """
        if self._gate or self._allows:
            nodes = list(map(self._rewriter.new_id, named_nodes(selected.message)))
            if reason := self._why_held_back(selected, nodes, cluster_id, verdicts):
                self._stopped.update(nodes)
                raise SkipError(reason)
            self.passed.update(nodes)

    def why_filled_held_back(self, datagram: Datagram, message: Message) -> str:
        """Return why a message that the gap filler has made must not go out, or an empty string if it is safe."""
        return self._gate.why_filled_held_back(datagram, message) if self._gate else ""

    def _why_held_back(
        self, selected: Selected, nodes: list[ChitchatId], cluster_id: str | None, verdicts: Counter[str]
    ) -> str:
        """Return why a message about these ``nodes`` must not be sent, or an empty string if it is safe."""
        if self._gate:
            reason = self._gate.why_held_back(selected.datagram, selected.message, nodes)
            if is_from_network(selected.datagram) and not is_generated_case(selected.datagram):
                verdicts[reason] += 1
            if reason:
                return reason
        if self._allows and selected.may_have_keys and not self._allows(selected.datagram, cluster_id):
            return NOT_ITS_CLUSTER
        return ""
