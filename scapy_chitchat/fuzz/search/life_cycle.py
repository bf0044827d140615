# SPDX-License-Identifier: GPL-2.0-or-later
"""Builds the messages that take members through each step of their life cycle.

Joining and changing keys is easy, but chitchat has no message for dying. A node's failure detector considers a member
dead once it has been quiet for eight times the mean interval between its heartbeats. That mean starts out as if there
had been five intervals of 5 s, so a young member that simply went quiet would stay live for up to half a minute.

To avoid that wait, a member sends a burst of heartbeats just before it goes quiet. After 200 of them, the mean for a
member that lived for 1 s is (5 * 5 s + 1 s) / (5 + 200) = 0.13 s, so it is dead about a second later.
"""

from collections.abc import Sequence

from scapy_chitchat.fuzz.strategies.heartbeats import heartbeat_message
from scapy_chitchat.fuzz.strategies.keys import MadeUpMember, changes_of, joining_of
from scapy_chitchat.fuzz.strategies.life_kinds import LifeStep
from scapy_chitchat.fuzz.strategies.registry import CaseMessages
from scapy_chitchat.records.identity import ChitchatId

# The defaults of chitchat's failure detector.
_PHI_THRESHOLD = 8
_INITIAL_INTERVAL_COUNT = 5
_INITIAL_INTERVAL_SECONDS = 5

_DEATH_MARGIN = 0.2
"""Seconds for the node to work through the burst. If this is too short, a test moves on while members are live."""


def dying_heartbeats(member_count: int) -> int:
    """Return the length of the burst. A longer one speeds up the death, but each message has to list every member."""
    return 200 if member_count <= 50 else 100


def seconds_until_dead(member_count: int, lived: float) -> float:
    """Return how long after the burst a node considers members dead, if they ``lived`` for that many seconds."""
    total_seconds = _INITIAL_INTERVAL_COUNT * _INITIAL_INTERVAL_SECONDS + lived
    mean_interval = total_seconds / (_INITIAL_INTERVAL_COUNT + dying_heartbeats(member_count))
    return _PHI_THRESHOLD * mean_interval + _DEATH_MARGIN


def step_messages(step: LifeStep, members: Sequence[MadeUpMember]) -> CaseMessages:
    """Return the messages for one step. There are none if no member does anything at that step."""
    dying_count = dying_heartbeats(len(members))
    members = _with_companions(members)
    early = _joining_at(LifeStep.JOIN, members)
    if step is LifeStep.JOIN:
        return joining_of(early)  # this includes heartbeat 1
    if step is LifeStep.LIVE:
        return _heartbeats(early, 2, 3)

    twins = _successors(members, joining_at=LifeStep.CHANGE)
    late = _joining_at(LifeStep.CHANGE, members)
    if step is LifeStep.CHANGE:
        newcomers = [*twins, *late]
        return (*changes_of(members), *joining_of(newcomers), *_heartbeats(newcomers, 2, 3))

    # A member with two bursts instead of one is dead in about half the time.
    dying_first = [member for member in members if member.deviation.life_kind.dies_first]
    before_burst = 3 + dying_count if dying_first else 3
    last_heartbeat = before_burst + dying_count
    if step is LifeStep.DEATH:
        extra_burst = _heartbeats(dying_first, 4, before_burst)
        return (*extra_burst, *_heartbeats([*early, *late, *twins], before_burst + 1, last_heartbeat))

    returning = [member for member in members if member.deviation.life_kind.comes_back]
    newcomers = [*_successors(members, joining_at=LifeStep.RETURN), *_joining_at(LifeStep.RETURN, members)]
    revived = [*returning, *newcomers]
    if step is LifeStep.RETURN:
        return (*joining_of(newcomers), *_heartbeats(revived, last_heartbeat + 1, last_heartbeat + 3))
    if step is LifeStep.LAST_DEATH:
        return _heartbeats(revived, last_heartbeat + 4, 2 * last_heartbeat)
    return ()


def generations_of(members: Sequence[MadeUpMember]) -> list[ChitchatId]:
    """Return the IDs of the members, of their companions, and of the generations that will succeed them."""
    twins = _successors(members, joining_at=LifeStep.CHANGE)
    restarted = _successors(members, joining_at=LifeStep.RETURN)
    return [member.id for member in (*_with_companions(members), *twins, *restarted)]


def _with_companions(members: Sequence[MadeUpMember]) -> list[MadeUpMember]:
    return [*members, *(member.companion for member in members if member.companion)]


def _joining_at(step: LifeStep, members: Sequence[MadeUpMember]) -> list[MadeUpMember]:
    return [member for member in members if member.deviation.life_kind.joins_at is step]


def _successors(members: Sequence[MadeUpMember], joining_at: LifeStep) -> list[MadeUpMember]:
    """Return the next generations that join at the given step."""
    successors = []
    for member in members:
        if member.deviation.life_kind.successor_joins_at is joining_at:
            next_id = member.id._replace(generation_id=member.id.generation_id + 1)
            successors.append(member._replace(id=next_id))
    return successors


def _heartbeats(members: Sequence[MadeUpMember], first: int, last: int) -> CaseMessages:
    """Return one SynAck for each heartbeat from ``first`` to ``last``, inclusive."""
    if not members:
        return ()
    ids = [member.id for member in members]
    return tuple(heartbeat_message(ids, heartbeat) for heartbeat in range(first, last + 1))
