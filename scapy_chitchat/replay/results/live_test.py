# SPDX-License-Identifier: GPL-2.0-or-later
"""The input and the result of the *live test*, which follows a replay in which each case had a fresh node.

Most applications only look at live members, and no single message can make a member live. So we remember what each
case has left on its node, and fuzz/search/live_test_runner.py later lets those members become live and leave.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import NamedTuple

from scapy_chitchat.capture import CapturedMessage
from scapy_chitchat.node.probing.view import NodeView
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.replay.results.changes import Changes
from scapy_chitchat.replay.results.stops import Cause
from scapy_chitchat.util.text import counted, one_line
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
        """A value that is equal for members that only differ in their address, which the live test replaces."""
        return self.id.node_id, self.id.generation_id, frozenset(self.keys)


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

    def add(self, sent: CapturedMessage, comment: str, changes: Changes) -> None:
        """Record one more message of the case."""
        self.messages.append(sent.data)
        self.added += changes.members
        if changes:
            self.frame, self.comment = sent.frame, comment


class Step(Enum):
    """How far the members had got when the node failed, in words for one case and for several."""

    STORED = "shortly after it was stored", "shortly after they were stored"
    LIVE = "once its member was live", "once they were live"
    LEFT = "around the time its member left", "around the time they left"


class LateStop(NamedTuple):
    """A failure of the node during the live test."""

    step: Step
    cause: Cause


class Culprit(NamedTuple):
    """A case that has stopped a fresh node on its own."""

    case: StoredCase
    is_renamed: bool
    """True if its member has the node's own name, and only did that under another one."""


class Progress(Enum):
    """How far the live test has come."""

    UNFINISHED = auto()
    NO_ROUND = auto()
    """It was given up, because the node had no gossip round, and so couldn't notice a live member."""
    FINISHED = auto()


class LiveTest:
    """The cases to test, and the result so far. The runner fills that in as it goes, so that it survives Ctrl-C."""

    def __init__(self) -> None:
        self._cases: dict[object, StoredCase] = {}
        self._added: set[ChitchatId] = set()
        self.has_leftovers = False
        """True once a fresh node has got an earlier case's member from somewhere else."""
        self.progress = Progress.UNFINISHED
        self.survived = 0
        """How many members were seen to be live on a node that then survived their departure."""
        self.never_live = 0
        """How many members weren't seen to be live, although the node had its rounds."""
        self.has_survivors = False
        """Whether a node has survived any of the cases."""
        self.stop: LateStop | None = None
        self.culprit: Culprit | None = None

    @property
    def cases(self) -> list[StoredCase]:
        """One case for each state that a node was left in."""
        return list(self._cases.values())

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
        if case.members:
            self._cases.setdefault(frozenset(member.state for member in case.members), case)

    def summary_line(self) -> str:
        """Return the line that says how many members the node has survived, or an empty string if it hasn't."""
        if self.stop or not self.survived:
            return ""
        return f"survived    {counted(self.survived, 'member')} that became live and left"

    def failures(self, *, is_sweep: bool) -> Iterator[str]:
        """Yield the lines that fail the replay."""
        if self.stop and self._is_failure(self.stop, is_sweep=is_sweep):
            yield from self._stop_lines(self.stop, is_sweep=is_sweep)
        if self.never_live:
            members = counted(self.never_live, "member")
            yield f"the node ignored the keys or the heartbeats of {members} in the live test: check its log"

    def gaps(self, *, is_sweep: bool) -> Iterator[str]:
        """Yield the warnings about what the user's own choices have left untested."""
        if self.has_leftovers:
            yield "a peer gave the node members from earlier cases, which can hide a later case: start it without seeds"
        if self.stop:
            if not self._is_failure(self.stop, is_sweep=is_sweep) and self._is_cut_short:
                yield "; ".join(self._stop_lines(self.stop, is_sweep=is_sweep))
        elif self.progress is Progress.NO_ROUND:
            yield "the members never became live, because the node had no gossip round: shorten its interval"
        elif self.progress is Progress.UNFINISHED and self._cases:
            members = "some of the members" if self.survived else "the members"
            yield f"{members} weren't tested while live, because the replay ended early"

    def accepted(self) -> Iterator[str]:
        """Yield the line about a known cause that hasn't kept anything else from being tested."""
        if self.stop and self.stop.cause.is_known and not self._is_cut_short:
            yield self._explain(self.stop)

    @property
    def _is_cut_short(self) -> bool:
        """True if a stop has kept other cases from being tested."""
        return len(self._cases) > 1

    def _is_failure(self, stop: LateStop, *, is_sweep: bool) -> bool:
        return not stop.cause.is_known or (is_sweep and self._is_cut_short)

    def _stop_lines(self, stop: LateStop, *, is_sweep: bool) -> Iterator[str]:
        yield self._explain(stop)
        if self.culprit and is_sweep and not self.has_survivors:
            yield "no case was seen to survive, so your message may stop the node even without that change"
        if not self._is_cut_short:
            return
        if stop.cause.is_known:
            yield "that cause ended the live test early, so it may hide others: leave out the cases that trigger it"
        else:
            yield "other cases may fail too: to list every bug, run 'fuzz run --capture FILE' with your real gossip"

    def _explain(self, stop: LateStop) -> str:
        for_one, for_several = stop.step.value
        if self.culprit:
            case = self.culprit.case
            renamed = ", under a name other than the node's own" if self.culprit.is_renamed else ""
            label = f"  # {one_line(case.comment)}" if case.comment else ""
            return stop.cause.explaining(f"frame {case.frame} stopped the node {for_one}{renamed}") + label
        is_searched = self.progress is Progress.FINISHED
        doubt = "no single case was found to repeat it" if is_searched else "the search for the case didn't finish"
        return stop.cause.explaining(f"the cases' members together stopped the node {for_several}, and {doubt}")
