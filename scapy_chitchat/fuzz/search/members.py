# SPDX-License-Identifier: GPL-2.0-or-later
"""Makes members that an application believes, and the messages of their lives.

They have the keys of the real node. Where these repeat the node's name, address or id, each member has its own.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from enum import IntEnum
from itertools import count

from scapy_chitchat.fuzz.strategies.heartbeats import heartbeat_message
from scapy_chitchat.fuzz.strategies.keys import Deviation, MadeUpMember, changes_of, joining_of, member_ids
from scapy_chitchat.fuzz.strategies.registry import CaseMessages
from scapy_chitchat.net.addresses import split_address
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.wire.protocol import MAX_U64

_ID_FIELD = re.compile(r'("(?:node|member|peer|instance|server|broker|raft)?_?id"\s*:\s*"?)([\w.-]+)', re.IGNORECASE)
"""A field of JSON that identifies a node: the text before the id, and the id."""

_PHI, _INITIAL_INTERVALS, _INITIAL_INTERVAL = 8, 5, 5
"""The defaults of chitchat's failure detector, which ``dying_heartbeats`` explains."""
_DEATH_MARGIN = 0.2
"""Seconds for the node to read the last heartbeats."""


class LifeStep(IntEnum):
    """The steps in the life of a member, in their order."""

    JOIN = 0
    """It is named with its keys. A listener sees them at once."""
    LIVE = 1
    """It has its second and third heartbeat, and is live from the node's next round on."""
    CHANGE = 2
    """It changes a key, or a second generation joins."""
    DEATH = 3
    RETURN = 4
    """It comes back, or a new generation does."""
    LAST_DEATH = 5
    CHECK = 6
    """The user's command says whether the application still works when all members are dead."""

    @property
    def previous(self) -> LifeStep | None:
        """The step before this one, if there is any."""
        return None if self is LifeStep.JOIN else LifeStep(self - 1)


def life_deviations(node: ChitchatId, keys: Mapping[str, str]) -> list[Deviation]:
    """Return the deviations of members that have the real ``keys`` of the ``node``, and an unusual life or identity."""
    host, _ = split_address(node.gossip_advertise_addr)
    addresses = [Deviation(key, value, life="node-address") for key, value in keys.items() if _word(host).search(value)]
    return [
        Deviation(life="node-name"),
        *addresses,
        Deviation(life="twin"),
        Deviation(life="restarts"),
        Deviation(life="returns"),
        Deviation(life="gossip-address"),
    ]


def first_step(deviation: Deviation) -> LifeStep:
    """Return the step in which a live member begins to differ from a plain one."""
    if deviation.life in ("returns", "restarts"):
        return LifeStep.RETURN
    return LifeStep.CHANGE if deviation.is_later or deviation.life in ("twin", "late") else LifeStep.LIVE


def _word(text: str) -> re.Pattern[str]:
    """Return a pattern for a text that is no part of a longer word or number."""
    return re.compile(rf"(?<![^\W_]){re.escape(text)}(?![^\W_])")


def _ids_in_json(keys: Mapping[str, str]) -> list[str]:
    return [field[2] for value in keys.values() if (field := _ID_FIELD.search(value)) and re.search(r"\d", field[2])]


def _numbered(real_id: str, number: int) -> str:
    """Return an id that looks like a real one, and ends with a number."""
    return f"{real_id[:-5]}{number:05}" if len(real_id) >= 8 else f"{real_id.rstrip('0123456789')}{number}"


def _own_part(node_id: str, keys: Mapping[str, str]) -> str:
    """Return the value that is a part of the node_id and identifies the node, as ``2f9c`` in ``host-2f9c``, or ""."""
    parts = [
        value
        for key, value in (*keys.items(), *(("id", each) for each in _ids_in_json(keys)))
        if value != node_id and re.search(r"\d", value) and (len(value) >= 4 or "id" in key.lower())
        if _word(value).search(node_id)
    ]
    return max(parts, key=node_id.rfind, default="")


class MemberFactory:
    """Makes the members for one start of a node. ``taken``: the generations that the node knows already."""

    def __init__(self, node: ChitchatId, taken: Collection[ChitchatId]) -> None:
        self._node = node
        self._ids = member_ids([node, *taken])
        self._numbers = count(len(taken) + 2)
        self._next_generation = max(each.generation_id for each in (node, *taken) if each.node_id == node.node_id) + 1

    def members(self, keys: Mapping[str, str], deviations: Sequence[Deviation]) -> list[MadeUpMember]:
        """Return a new member for each deviation from the real ``keys``."""
        part, ids = _own_part(self._node.node_id, keys), _ids_in_json(keys)
        return [self._member(keys, deviation, part, ids) for deviation in deviations]

    def _member(self, keys: Mapping[str, str], deviation: Deviation, part: str, ids: list[str]) -> MadeUpMember:
        node, identity, own_part = self._node, next(self._ids), part
        number = next(each for each in self._numbers if all(_numbered(real, each) != real for real in (part, *ids)))
        own_ids = {real: _numbered(real, number) for real in ids}
        if deviation.life == "node-name":
            identity = identity._replace(node_id=node.node_id, generation_id=min(self._next_generation, MAX_U64))
            self._next_generation += 1
            own_ids = {}
        elif part:
            own_part = _numbered(part, number)
            identity = identity._replace(node_id=_word(part).sub(lambda _: own_part, node.node_id))
        follow = _follower(node, identity, part, own_part, own_ids)
        own_keys = {follow(key): follow(value) for key, value in keys.items()}
        value = deviation.value
        if value is not None and deviation.life != "node-address":
            value = follow(value)
        deviation = deviation._replace(key=follow(deviation.key), name=follow(deviation.name), value=value)
        if deviation.life == "gossip-address":
            identity = identity._replace(gossip_advertise_addr=node.gossip_advertise_addr)
        return MadeUpMember(identity, {} if deviation.life == "only-key" else own_keys, deviation)


def _follower(
    node: ChitchatId, member: ChitchatId, part: str, own_part: str, ids: Mapping[str, str]
) -> Callable[[str], str]:
    """Return a function that replaces the node's name, address, ``part`` of its name and ``ids`` by a member's."""
    node_host, host = (split_address(each.gossip_advertise_addr)[0] for each in (node, member))
    replacements = {node.gossip_advertise_addr: member.gossip_advertise_addr}
    if ":" not in node_host:
        replacements[node_host] = host
    whole_values = {part: own_part, node.node_id: member.node_id}
    replacements.update((old, new) for old, new in whole_values.items() if len(old) >= 4)
    pattern = "|".join(_word(old).pattern for old in sorted(replacements, key=len, reverse=True))

    def follow(text: str) -> str:
        if text in whole_values:
            return whole_values[text]
        text = _ID_FIELD.sub(lambda field: field[1] + {**ids, **whole_values}.get(field[2], field[2]), text, count=1)
        if not any(old in text for old in replacements):
            return text
        return re.sub(pattern, lambda match: replacements[match[0]], text)

    return follow


# --- the messages of their lives ---


def dying_heartbeats(members: int) -> int:
    """Return how many quick heartbeats so many members send before they fall silent.

    By default, a node considers a member dead after eight times the mean interval of its heartbeats. That mean starts
    from five intervals of 5 s, so without these heartbeats a young member would stay live for up to half a minute.
    """
    return 200 if members <= 50 else 100


def seconds_until_dead(members: int, lived: float) -> float:
    """Return when a node considers members dead that have ``lived`` for so many seconds, after their last heartbeat."""
    mean_interval = (_INITIAL_INTERVALS * _INITIAL_INTERVAL + lived) / (_INITIAL_INTERVALS + dying_heartbeats(members))
    return _PHI * mean_interval + _DEATH_MARGIN


def step_messages(step: LifeStep, members: Sequence[MadeUpMember]) -> CaseMessages:
    """Return the messages of some members in one step of their lives."""
    twins, restarted = _successors(members, "twin"), _successors(members, "restarts")
    returning = [member for member in members if member.deviation.life == "returns"]
    late = [member for member in members if member.deviation.life == "late"]
    early = [member for member in members if member.deviation.life != "late"]
    last_heartbeat = 3 + dying_heartbeats(len(members))
    if step is LifeStep.JOIN:
        return joining_of(early)
    if step is LifeStep.LIVE:
        return _heartbeats(early, 2, 3)
    if step is LifeStep.CHANGE:
        return (*changes_of(members), *joining_of([*twins, *late]), *_heartbeats([*twins, *late], 2, 3))
    if step is LifeStep.DEATH:
        return _heartbeats([*members, *twins], 4, last_heartbeat)
    if step is LifeStep.RETURN:
        return (*joining_of(restarted), *_heartbeats([*returning, *restarted], last_heartbeat + 1, last_heartbeat + 3))
    if step is LifeStep.LAST_DEATH:
        return _heartbeats([*returning, *restarted], last_heartbeat + 4, 2 * last_heartbeat)
    return ()


def generations_of(members: Sequence[MadeUpMember]) -> Iterator[ChitchatId]:
    """Yield the ids that some members have in the course of their lives."""
    return (each.id for each in (*members, *_successors(members, "twin"), *_successors(members, "restarts")))


def _successors(members: Sequence[MadeUpMember], life: str) -> list[MadeUpMember]:
    """Return the next generation of each member with this ``life``."""
    found = (member for member in members if member.deviation.life == life)
    return [member._replace(id=member.id._replace(generation_id=member.id.generation_id + 1)) for member in found]


def _heartbeats(members: Sequence[MadeUpMember], first: int, last: int) -> CaseMessages:
    """Return SynAcks with the members' heartbeats from ``first`` to ``last``."""
    ids = [member.id for member in members]
    return tuple(heartbeat_message(ids, heartbeat) for heartbeat in range(first, last + 1)) if ids else ()
