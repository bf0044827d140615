# SPDX-License-Identifier: GPL-2.0-or-later
"""Creates fake members that an application will accept as real.

A member starts out with a copy of the node's keys. But keys often repeat the node's name, address or ID, and an
application may check that they match the member that sent them. So each member gets its own version of those:

               node_id       gossip address     key "node_id"   key "grpc"
    the node   host-2f9c     127.0.0.1:7280     2f9c            127.0.0.1:7281
    a member   host-2f9c2    127.67.0.3:9       2f9c2           127.67.0.3:7281

Here ``2f9c`` is the node's *short ID*: a value that also appears inside its node_id.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from itertools import count

from scapy_chitchat.fuzz.strategies.deviations import Deviation
from scapy_chitchat.fuzz.strategies.keys import MadeUpMember, member_ids
from scapy_chitchat.fuzz.strategies.life_kinds import LIFE_KINDS
from scapy_chitchat.net.addresses import split_address
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.wire.protocol import MAX_U64

_ID_FIELD = re.compile(
    r'(?P<prefix>"(?:node|member|peer|instance|server|broker|raft)?_?id"\s*:\s*"?)(?P<id>[\w.-]+)', re.IGNORECASE
)
"""A JSON field that identifies a node, such as ``"broker_id": 17``."""

_MIN_DISTINCTIVE_LENGTH = 4
"""A shorter string could turn up inside another one by coincidence, so we don't assume that it means the node."""


def life_deviations(node: ChitchatId, keys: Mapping[str, str]) -> list[Deviation]:
    """Return a deviation for each kind of life that we test, given the ``node`` and its real ``keys``."""
    host, _ = split_address(node.gossip_advertise_addr)
    keys_with_address = {key: value for key, value in keys.items() if _whole_word(host).search(value)}
    deviations = []
    for name, kind in LIFE_KINDS.items():
        if kind.is_control:
            continue
        if kind.keeps_node_address_in_key:
            deviations += [Deviation(key, value, life=name) for key, value in keys_with_address.items()]
        else:
            deviations.append(Deviation(life=name))
    return deviations


class MemberFactory:
    """Creates the members for one run of a node. ``taken``: the generations that the node already knows."""

    def __init__(self, node: ChitchatId, taken: Collection[ChitchatId]) -> None:
        self._node = node
        self._ids = member_ids([node, *taken])
        self._numbers = count(len(taken) + 2)
        node_generations = [known.generation_id for known in (node, *taken) if known.node_id == node.node_id]
        self._next_node_generation = max(node_generations) + 1

    def members(self, keys: Mapping[str, str], deviations: Sequence[Deviation]) -> list[MadeUpMember]:
        """Return a new member for each deviation from the real ``keys``."""
        short_id = _find_short_id(self._node.node_id, keys)
        json_ids = _ids_in_json(keys)
        return [self._member(keys, deviation, short_id, json_ids) for deviation in deviations]

    def _member(
        self, keys: Mapping[str, str], deviation: Deviation, short_id: str, json_ids: list[str]
    ) -> MadeUpMember:
        node = self._node
        kind = deviation.life_kind
        identity = next(self._ids)
        number = self._unused_number([short_id, *json_ids])

        own_short_id = short_id
        own_json_ids = {real_id: _numbered(real_id, number) for real_id in json_ids}
        if kind.takes_node_id:
            identity = identity._replace(node_id=node.node_id, generation_id=min(self._next_node_generation, MAX_U64))
            self._next_node_generation += 1
            own_json_ids = {}
        elif short_id:
            own_short_id = _numbered(short_id, number)
            # With a function as the replacement, backslashes in the ID have no special meaning.
            identity = identity._replace(node_id=_whole_word(short_id).sub(lambda _: own_short_id, node.node_id))

        personalize = _Personalizer(node, identity, {short_id: own_short_id}, own_json_ids)
        own_keys = {}
        if kind.has_real_keys:
            own_keys = {personalize(key): personalize(value) for key, value in keys.items()}
        deviation = deviation._replace(key=personalize(deviation.key), name=personalize(deviation.name))
        if deviation.value is not None and not kind.keeps_node_address_in_key:
            deviation = deviation._replace(value=personalize(deviation.value))

        # This comes last, so that the member's keys still get an address of their own.
        if kind.takes_gossip_address:
            identity = identity._replace(gossip_advertise_addr=node.gossip_advertise_addr)
        return MadeUpMember(identity, own_keys, deviation)

    def _unused_number(self, real_ids: list[str]) -> int:
        """Return the next member number, skipping any that would give the member one of the node's own IDs."""
        while True:
            number = next(self._numbers)
            if all(_numbered(real_id, number) != real_id for real_id in real_ids):
                return number


class _Personalizer:
    """Rewrites one of the node's keys or values for a member, replacing the node's name, address and IDs."""

    def __init__(
        self, node: ChitchatId, member: ChitchatId, short_ids: Mapping[str, str], json_ids: Mapping[str, str]
    ) -> None:
        """``short_ids`` and ``json_ids`` map the node's IDs to the member's."""
        # What gets replaced if it is the whole string, the value of a JSON ID field, or a word anywhere in the string.
        self._whole_strings = {**short_ids, node.node_id: member.node_id}
        self._id_fields = {**json_ids, **self._whole_strings}
        self._words = {node.gossip_advertise_addr: member.gossip_advertise_addr}

        node_host, _ = split_address(node.gossip_advertise_addr)
        member_host, _ = split_address(member.gossip_advertise_addr)
        if ":" not in node_host:  # members have IPv4 addresses, which can't stand in for an IPv6 host
            self._words[node_host] = member_host
        for old, new in self._whole_strings.items():
            if len(old) >= _MIN_DISTINCTIVE_LENGTH:
                self._words[old] = new

        # Longest first, so that a host with its port wins over the host alone.
        longest_first = sorted(self._words, key=len, reverse=True)
        self._word_pattern = "|".join(_whole_word(word).pattern for word in longest_first)

    def __call__(self, text: str) -> str:
        if text in self._whole_strings:
            return self._whole_strings[text]
        text = _ID_FIELD.sub(self._replace_id_field, text, count=1)
        if not any(word in text for word in self._words):
            return text  # much faster than the regular expression
        return re.sub(self._word_pattern, lambda match: self._words[match[0]], text)

    def _replace_id_field(self, field: re.Match[str]) -> str:
        return field["prefix"] + self._id_fields.get(field["id"], field["id"])


def _find_short_id(node_id: str, keys: Mapping[str, str]) -> str:
    """Return the value that appears inside the node_id and identifies the node, or "" if there is none."""
    named_values = [*keys.items(), *(("id", json_id) for json_id in _ids_in_json(keys))]
    candidates = []
    for key, value in named_values:
        if value == node_id or not _has_digit(value):
            continue
        is_distinctive = len(value) >= _MIN_DISTINCTIVE_LENGTH or "id" in key.lower()
        if is_distinctive and _whole_word(value).search(node_id):
            candidates.append(value)
    return max(candidates, key=node_id.rfind, default="")  # the one closest to the end of the name


def _ids_in_json(keys: Mapping[str, str]) -> list[str]:
    """Return the first JSON ID field of each value, if that ID contains a digit."""
    fields = (_ID_FIELD.search(value) for value in keys.values())
    return [field["id"] for field in fields if field and _has_digit(field["id"])]


def _numbered(real_id: str, number: int) -> str:
    """Return an ID that looks like a real one, but ends with the given number."""
    if len(real_id) >= 8:
        return f"{real_id[:-5]}{number:05}"  # keep the length, in case it has a fixed format like a UUID
    return f"{real_id.rstrip('0123456789')}{number}"


def _has_digit(text: str) -> bool:
    return re.search(r"\d", text) is not None


def _whole_word(text: str) -> re.Pattern[str]:
    """Return a pattern that matches ``text``, unless it is part of a longer word or number."""
    return re.compile(rf"(?<![^\W_]){re.escape(text)}(?![^\W_])")
