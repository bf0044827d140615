# SPDX-License-Identifier: GPL-2.0-or-later
"""The input and the result of the *live test*, which follows a replay in which each case had a fresh node.

Most applications only look at live members, and no single message can make a member live. So we remember what each
case has left on its node, and fuzz/search/live_test_runner.py later lets those members become live and go silent.
"""

from dataclasses import dataclass, field
from enum import Enum, auto
from typing import NamedTuple

from scapy_chitchat.capture import CapturedMessage
from scapy_chitchat.capture.generated_cases import IPV6_ADDRESS
from scapy_chitchat.node.probing.view import NodeView
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.replay.results.changes import Changes
from scapy_chitchat.replay.results.outcomes import Cause
from scapy_chitchat.replay.spawned.stops import Stop, Stops
from scapy_chitchat.wire.protocol import MAX_U64

_MAX_HEARTBEAT = MAX_U64 - 10**6
"""A member only becomes live if its heartbeat can still increase."""


class StoredKey(NamedTuple):
    """A key, as far as an application can see it."""

    key: str
    value: str
    status: str


class StoredMember(NamedTuple):
    """A member that a node has stored."""

    id: ChitchatId
    keys: tuple[StoredKey, ...]

    @property
    def state(self) -> object:
        """A value that is equal for members that only differ in an address that the live test replaces."""
        keeps_address = self.id.gossip_advertise_addr == IPV6_ADDRESS
        return self.id.node_id, self.id.generation_id, keeps_address, frozenset(self.keys)


@dataclass(eq=False)
class StoredCase:
    """The messages that one fresh node has survived, and the members that it took from them."""

    frame: int = 0
    """The frame of the last message that has changed the node."""
    comment: str = ""
    messages: list[bytes] = field(default_factory=list)
    added: list[ChitchatId] = field(default_factory=list)
    members: list[StoredMember] = field(default_factory=list)
    """Those of the ``added`` members that are to become live."""
    heartbeat: int = 0
    """Their highest heartbeat."""
    key_count: int = 0
    copies: int = 0
    """How many cases have left their nodes in this state."""

    def add(self, sent: CapturedMessage, comment: str, changes: Changes) -> None:
        """Record one more message of the case."""
        self.messages.append(sent.data)
        self.added += changes.members
        if changes:
            self.frame, self.comment = sent.frame, comment


class Progress(Enum):
    """How far the live test has come."""

    UNFINISHED = auto()
    NO_ROUND = auto()
    """It ended early, because the node had no gossip round, and so couldn't notice a live member."""
    FINISHED = auto()


class LiveTest:
    """The cases to test, and the result so far. The runner fills that in as it goes, so that it survives Ctrl-C."""

    def __init__(self, stops: Stops) -> None:
        self._stops = stops
        self._cases: dict[object, StoredCase] = {}
        self._added: set[ChitchatId] = set()
        self.has_leftovers = False
        """True once a fresh node has received an earlier case's member from somewhere else."""
        self.progress = Progress.UNFINISHED
        self.survived = 0
        """How many members were seen to be live on a node that still worked after they had gone silent."""
        self.has_shared_nodes = False
        """True if the members of several cases have been tested on one node."""
        self.never_live = 0
        """How many members weren't seen to be live, although the node had its rounds."""
        self.cause: Cause | None = None
        """The cause whose case we look for, or have found. It's only a known one if there is no other."""
        self.traced_bugs: set[str] = set()
        """The bugs that we have tried to trace to a case. A known bug may stop many nodes, but we trace it once."""
        self.culprit: StoredCase | None = None
        """The case that has stopped a fresh node on its own, although a node without it has kept running."""

    @property
    def cases(self) -> list[StoredCase]:
        """One case for each state that a node was left in, starting with those that have the most keys.

        The first is the closest to a sweep's unchanged message, since most mutations don't affect what a node stores.
        """
        cases = list(self._cases.values())
        closest = max(cases, key=lambda case: (case.key_count, case.copies), default=None)
        return sorted(cases, key=lambda case: (case is not closest, -case.key_count))

    def add(self, case: StoredCase, view: NodeView) -> None:
        """Keep a case that has ended, with its members as they are in its node's ``view``."""
        others = view.members.keys() - case.added
        has_peer = len(others - self._added) > 1  # the node lists itself too
        self.has_leftovers |= has_peer and not others.isdisjoint(self._added)
        self._added.update(case.added)
        members = []
        for member in case.added:
            entry = view.members.get(member)
            if entry and entry.heartbeat <= _MAX_HEARTBEAT:
                keys = (StoredKey(op.key, op.value, op.status) for op in view.keys_of(member).values())
                members.append(StoredMember(member, tuple(keys)))
                case.heartbeat = max(case.heartbeat, entry.heartbeat)
        # A real digest also lists members whose keys aren't in the delta. If the application can't cope with those,
        # they would hide what the case is about.
        has_keys = any(map(view.keys_of, case.added))
        case.members = [member for member in members if member.keys or not has_keys]
        case.key_count = sum(len(member.keys) for member in case.members)
        if case.members:
            state = frozenset(member.state for member in case.members)
            self._cases.setdefault(state, case).copies += 1

    def record(self, stop: Stop) -> bool:
        """Record a stop. Return False if its cause is known, and we have already traced it or found an unknown one."""
        if stop.cause.is_known and stop.cause.bug in self.traced_bugs:
            return False
        self._stops.add(stop, "live test")  # the search repeats a stop many times, and the last one says the most
        if stop.cause.is_known and self.cause and not self.cause.is_known:
            return False
        self.cause = stop.cause
        return True
