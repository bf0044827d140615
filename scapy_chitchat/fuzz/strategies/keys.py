# SPDX-License-Identifier: GPL-2.0-or-later
"""A strategy against the application that reads a member's keys, rather than against chitchat.

It plays members that have the keys of a real one, and differ from it in one thing each: a *deviation*.
search/key_search.py decides which of them a campaign sends together.
"""

from __future__ import annotations

import heapq
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import lru_cache, partial
from itertools import chain, count
from operator import itemgetter
from typing import Literal, NamedTuple

from scapy_chitchat.fuzz.strategies.differences import difference, quoted
from scapy_chitchat.fuzz.strategies.draw import Draw
from scapy_chitchat.fuzz.strategies.field_order import with_sorted_fields
from scapy_chitchat.fuzz.strategies.messages import entry, section, syn_ack
from scapy_chitchat.fuzz.strategies.pause import Pause
from scapy_chitchat.fuzz.strategies.registry import CaseMessages, strategy
from scapy_chitchat.fuzz.strategies.wrong_values import GARBAGE, Fault, Wrong, parts, wrong_values
from scapy_chitchat.net.hosts import HOST_KEY, has_host, has_other_host, to_loopback
from scapy_chitchat.records.classes import KeyValueOp
from scapy_chitchat.records.codec import DecodeError, decode, encode
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.records.sections import delta_of
from scapy_chitchat.wire.protocol import MAX_DATAGRAM

MAX_KEYS, MAX_ALIKE, MAX_BYTES = 64, 16, 32 * 1024
"""The most keys of a member, the most whose names differ only in their numbers, and the size of all of them."""

MAX_SHAPES = 4
"""The most shapes of one key's value that get deviations. A growing list has a new shape with each item."""

VARIANT_BYTES = 32 * 2**20
"""The memory for the wrong values of one key."""

ROUND = Pause(1100)
"""The pause of a generated case in which a node with the usual gossip interval finds out who is live."""


Life = Literal[
    "", "returns", "restarts", "twin", "node-name", "node-address", "gossip-address", "only-key", "second", "late"
]
"""What else is unusual about a member."""

_LIVES: dict[Life, str] = {
    "returns": "a member with the real keys dies and comes back",
    "restarts": "a member with the real keys dies, and a new generation of it joins",
    "twin": "two generations of a member with the real keys are live at once",
    "node-name": "a member joins with the real keys, the node's own node_id and a higher generation_id",
    "gossip-address": "a member joins with the real keys and the node's own gossip address",
}

_SUBJECTS: dict[Life, str] = {
    "returns": "a member that comes back",
    "restarts": "a member that restarts",
    "twin": "two live generations",
    "node-name": "a member with the node's name",
    "gossip-address": "a member with the node's address",
}

_REPLACED_HOSTS = "the fuzzer replaced hosts with loopback addresses"
_ALMOST_REAL = f"joins with the real keys, except that {_REPLACED_HOSTS}"


class Deviation(NamedTuple):
    """The one thing in which a member differs from a real one. Without any values, it does not differ."""

    key: str = ""
    """The real key that it is about."""
    value: str | None = None
    """The member's value for the key; None if the key is missing or deleted."""
    name: str = ""
    """If not empty, the member keeps the real key, and has a further one of this name."""
    is_later: bool = False
    """True if the member joins with the real value, and changes it afterwards."""
    fault: Fault = "absent"
    part: str = ""
    rank: int = 0
    """How unlikely it is to meet a bug: 0 or 1 if it is the first with its fault in the whole or in a part, else 2."""
    life: Life = ""
    turn: int = 0
    """How many deviations of the same rank come before it in its part."""

    def __str__(self) -> str:
        """Return what the member does, as a sentence without its full stop."""
        key, value = quoted(self.name or self.key, 120), quoted(self.value or "")
        if self.life in _LIVES:
            return _LIVES[self.life]
        if self.life == "node-address":
            return f"a member joins with the node's own address in the key {key} = {value}"
        if self.life == "only-key":
            return f"a member joins with the same keys as a real one, of which {key} = {value} is enough"
        if not self.key:
            return f"a {'second ' if self.life == 'second' else ''}member joins with the same keys as a real one"
        if self.value is None:
            return f"a member deletes the key {key}" if self.is_later else f"a member joins without the key {key}"
        if self.is_later:
            return f"a member changes the key {key} to {value}"
        return f"a member joins with the {'further ' if self.name else ''}key {key} = {value}"

    def described(self, *, dies: bool, real: str = "", rewritten: Sequence[str] = ()) -> str:
        """Return what the member does. ``dies``: the node failed only after its death. ``real``: its key's value.

        ``rewritten``: the real keys in which the fuzzer has replaced a host.
        """
        text = self._with_rewritten(rewritten) or str(self)
        if self.value and not (self.life or self.name) and (change := difference(real, self.value)):
            key = quoted(self.key, 300)
            does = f"changes the key {key}, so that" if self.is_later else f"joins with the key {key}, in which"
            text = f"a member {does} {change}"
        if not dies or self.life in ("returns", "restarts"):
            return text
        return f"{text}, and both die" if self.life == "twin" else f"{text}, and dies"

    def _with_rewritten(self, rewritten: Sequence[str]) -> str:
        """Return a description for a member that would otherwise wrongly be said to have the keys of a real one."""
        if self.life == "only-key" and key_pattern(self.key) in map(key_pattern, rewritten):
            key_value = f"{quoted(self.key, 120)} = {quoted(self.value or '')}"
            return f"a member joins with the key {key_value}, in which {_REPLACED_HOSTS}"
        if not rewritten or self.key or self.life not in ("", "second", "late"):
            return ""
        names = ", ".join(quoted(key, 120) for key in rewritten)
        return f"a {'second ' if self.life == 'second' else ''}member {_ALMOST_REAL} in {names}"

    @property
    def subject(self) -> str:
        """What the deviation is about, in words that are the same at each start of the node."""
        return f"key {quoted(key_pattern(self.key, '*'), 300)}" if self.key else _SUBJECTS.get(self.life, "")


PLAIN = Deviation()
"""No deviation: a member with just the real keys."""
SECOND_PLAIN, LATE, KEYLESS = Deviation(life="second"), Deviation(life="late"), Deviation(life="only-key")
"""Further members for controls: another plain one, one that joins when others change a key, and one without keys."""


def describes_plain_member(text: str) -> bool:
    """Return True if ``text``, from a stored finding, describes a member that doesn't deviate from the real keys."""
    exact = {member.described(dies=dies) for member in (PLAIN, SECOND_PLAIN) for dies in (False, True)}
    return text in exact or text.startswith((f"a member {_ALMOST_REAL}", f"a second member {_ALMOST_REAL}"))


@lru_cache(maxsize=4 * MAX_KEYS)
def key_pattern(key: str, number: str = "0") -> str:
    """Return what a key shares with those that differ only in their numbers and ids."""
    return re.sub(r"[^\W_]*\d[^\W_]*", number, key)


def _shape_of(value: str) -> str:
    """Return what a value looks like, regardless of its numbers, its ids and the order of its JSON fields."""
    return with_sorted_fields(key_pattern(value))


_Ranked = tuple[Wrong, int, int]


class RealKeys:
    """The keys of a real member, and the deviations from them. ``is_fixed``: only those of ``fuzz generate``."""

    def __init__(self, *, is_fixed: bool = False) -> None:
        self.seen_parts: dict[str, None] = {}
        """Each kind of key and each part of its value, such as ``meta/cores``: also those that get no deviation."""
        self._is_fixed = is_fixed
        self._has_other_host = partial(has_other_host, lookalikes=is_fixed)
        self.values: dict[str, str] = {}
        """The latest value of each key, with loopback hosts instead of all others."""
        self.rewritten: set[str] = set()
        """The keys in which a host was replaced, so that they aren't exactly what the real member has."""
        self._alike: dict[str, list[str]] = {}
        self._shapes: dict[str, set[str]] = {}
        """What the values of each key looked like when they got deviations."""
        self._left_out: set[str] = set()

    def leave_out(self, key: str) -> list[str]:
        """Remove a key and those of its kind for good, and return them."""
        self._left_out.add(key_pattern(key))
        removed = self._alike.pop(key_pattern(key), [])
        for each in removed:
            del self.values[each]
        return removed

    def learn(self, ops: Iterable[KeyValueOp]) -> list[Deviation]:
        """Take the keys and values of real members. Return the deviations from new keys and new shapes.

        A value has a new shape if more than its numbers has changed, as from "loading" to "ready".
        Of keys whose names differ only in their numbers, the first stands for all.
        """
        seen: dict[str, dict[str, None]] = {}
        for op in ops:
            key, value = to_loopback(op.key, op.value, lookalikes=self._is_fixed)
            if self._is_fixed and re.search(f"{HOST_KEY}$", key) and re.fullmatch(r"[A-Za-z][\w.-]*", value):
                value = "localhost"  # the cruder rules of fuzz generate don't look at the key
            is_rewritten = (key, value) != (op.key, op.value)
            if key_pattern(key) in self._left_out:
                continue
            alike = self._alike.setdefault(key_pattern(key), [])
            size = sum(map(len, self.values.values())) + len(value) - len(self.values.get(key, ""))
            has_room = key in self.values or (len(self.values) < MAX_KEYS and len(alike) < MAX_ALIKE)
            if op.status == "Delete" or not key:
                continue
            if not alike:
                self.seen_parts[key] = None
            if not has_room or size > MAX_BYTES:
                continue
            if key not in self.values:
                alike.append(key)
            elif self._is_only_reordered(key, value):
                value = self.values[key]  # a control that has passed stays valid only while the values are equal
            self.values[key] = value
            if is_rewritten:
                self.rewritten.add(key)
            else:
                self.rewritten.discard(key)
            seen.setdefault(key, {})[value] = None
        new = [key for key in seen if key == self._alike[key_pattern(key)][0] and self._take_shape(key)]
        deviations = (each for key in new for each in self._deviations(key, list(seen[key])[-4:]))
        return [each for each in deviations if not self._has_other_host(each.name or each.key, each.value or "")]

    def _is_only_reordered(self, key: str, value: str) -> bool:
        if self._is_fixed or value == self.values[key]:
            return False
        return with_sorted_fields(value) == with_sorted_fields(self.values[key])

    def outdated_in(self, earlier: Mapping[str, str]) -> list[Deviation]:
        """Return how a member with the ``earlier`` real keys deviates from one with the latest keys."""
        deviations = []
        for key, shapes in self._shapes.items():
            if key not in self.values:
                continue
            keeps_changing = len(shapes) >= MAX_SHAPES
            if key not in earlier:
                deviations.append(Deviation(key))
            elif not keeps_changing and _shape_of(earlier[key]) != _shape_of(self.values[key]):
                deviations.append(Deviation(key, earlier[key], fault="other", part="/real"))
        return deviations

    def _take_shape(self, key: str) -> bool:
        """Note the shape of a key's present value. Return True if it is new, and should get deviations."""
        shape, known = _shape_of(self.values[key]), self._shapes.setdefault(key, set())
        if shape in known or len(known) >= MAX_SHAPES:
            return False
        known.add(shape)
        return True

    def drawn(self, draw: Draw) -> Deviation:
        """Return a deviation with a random value."""
        if not self.values:
            return Deviation()
        key = draw.pick(list(self.values))
        value = self.values[key]
        tokens = list(re.finditer(r"\w+", value)) if not has_host(value) else []
        if tokens:
            token = draw.pick(tokens)
            text = str(draw.number()) if token[0].isdigit() else GARBAGE + draw.text()
            value = value[: token.start()] + text + value[token.end() :]
        value = GARBAGE if self._has_other_host(key, value) else value
        return Deviation(key, value, is_later=draw.chance(30), fault="other", part="drawn", rank=2)

    def _deviations(self, key: str, real_values: Sequence[str]) -> Iterator[Deviation]:
        """Yield the deviations from one key. ``real_values``: other values that real members have had."""
        value = self.values[key]
        yield Deviation(key)
        yield Deviation(key, is_later=True)
        others = (Wrong(other, "other", "/real") for other in real_values if other != value)
        ranked: Iterable[_Ranked] = self._distinct(value, chain(self._noting(key, wrong_values(value)), others))
        if not self._is_fixed:  # breadth first: each part gets its first values before any gets a further one
            ranked = heapq.nsmallest(VARIANT_BYTES // (len(value) + 1000), ranked, key=itemgetter(1, 2))
        for wrong, rank, turn in ranked:
            deviation = Deviation(key, wrong.text, fault=wrong.fault, part=wrong.part, rank=rank, turn=turn)
            yield deviation
            if rank < 2 or wrong.fault == "other":
                yield deviation._replace(is_later=True, rank=min(rank + 1, 2))
        for wrong, rank, turn in self._distinct(key, _wrong_names(key)):
            yield Deviation(key, value, wrong.text, False, wrong.fault, f"name{wrong.part}", max(rank, 1), turn=turn)

    def _noting(self, key: str, wrong_texts: Iterable[Wrong]) -> Iterator[Wrong]:
        for wrong in wrong_texts:
            self.seen_parts[key + wrong.part] = None
            yield wrong

    def _distinct(self, real: str, wrong_texts: Iterable[Wrong]) -> Iterator[_Ranked]:
        """Yield each text once that differs from the real one, with its rank and its turn."""
        hashes, kinds = {hash(real)}, set()
        turns: Counter[tuple[str, int]] = Counter()
        for wrong in wrong_texts:
            if (
                hash(wrong.text) in hashes
                or len(wrong.text.encode()) > MAX_BYTES
                or (wrong.is_extra and self._is_fixed)
            ):
                continue
            is_first = (wrong.fault, wrong.part) not in kinds
            rank = 2 if not is_first else int(bool(wrong.part) or wrong.fault in ("large", "other"))
            yield wrong, rank, turns[wrong.part, rank]
            hashes.add(hash(wrong.text))
            kinds.add((wrong.fault, wrong.part))
            turns[wrong.part, rank] += 1


def _wrong_names(key: str) -> Iterator[Wrong]:
    """Yield wrong names for a key. They keep its first part, because applications subscribe to a prefix."""
    if separator := next((each for each in ":/=@#." if each in key[1:]), ""):
        yield from parts(key, separator, first=1)
    elif numbered := re.fullmatch(r"(\D+)(\d.*)", key):
        yield from (wrong._replace(text=numbered[1] + wrong.text) for wrong in wrong_values(numbered[2]))
    yield Wrong(key + GARBAGE, "other", "/end")


def keys_in(messages: Iterable[bytes]) -> Iterator[KeyValueOp]:
    """Yield the key-values of all messages that can be decoded."""
    for data in messages:
        with suppress(DecodeError):
            yield from (op for op in delta_of(decode(data)) if type(op) is KeyValueOp)


# --- members ---


def member_ids(real: Sequence[ChitchatId]) -> Iterator[ChitchatId]:
    """Yield ids for new members, named like the first of the ``real`` members: node-2, node-3 and so on for node-1."""
    name, taken = real[0].node_id[:100], {member.node_id for member in real}
    stem = name.rstrip("0123456789") if name[-1:].isdigit() else f"{name}-"
    for number in count(2):
        if f"{stem}{number}" not in taken:
            yield ChitchatId(f"{stem}{number}", 1, f"127.67.{number // 250 % 250}.{number % 250 + 1}:9")


class MadeUpMember(NamedTuple):
    """A member, with its real keys and its one deviation from them."""

    id: ChitchatId
    keys: Mapping[str, str]
    deviation: Deviation

    def described(self, *, dies: bool, rewritten: Sequence[str] = ()) -> str:
        """Return what the member does. The arguments are those of ``Deviation.described``."""
        return self.deviation.described(dies=dies, real=self.keys.get(self.deviation.key, ""), rewritten=rewritten)


def _first_keys(member: MadeUpMember) -> list[KeyValueOp]:
    """Return the key-values with which a member joins."""
    values, deviation = dict(member.keys), member.deviation
    if not deviation.is_later:
        if deviation.value is None:
            values.pop(deviation.key, None)
        else:
            values[deviation.name or deviation.key] = deviation.value
    return [KeyValueOp(key, value, version, "Set") for version, (key, value) in enumerate(values.items(), 1)]


def joining_of(members: Iterable[MadeUpMember]) -> CaseMessages:
    """Return the messages that name members for the first time, with their keys."""
    return _messages([_Update(member.id, _first_keys(member), 0) for member in members])


def changes_of(members: Iterable[MadeUpMember]) -> CaseMessages:
    """Return the messages in which members change a key later, if that is their deviation."""
    updates = []
    for identity, keys, deviation in members:
        if deviation.is_later:
            status = "Delete" if deviation.value is None else "Set"
            change = KeyValueOp(deviation.key, deviation.value or "", len(keys) + 1, status)
            updates.append(_Update(identity, [change], len(keys)))
    return _messages(updates)


class _Update(NamedTuple):
    member: ChitchatId
    ops: list[KeyValueOp]
    since: int


def _messages(updates: Sequence[_Update]) -> CaseMessages:
    """Return as few SynAcks as halving gives, which name the members and have their keys."""
    if not updates:
        return ()
    digest = [entry(member, 1, 0, since + len(ops)) for member, ops, since in updates]
    delta = [op for member, ops, since in updates if ops for op in section(member, ops, 0, since)]
    data, half = encode(syn_ack(digest, delta)), len(updates) // 2
    return (data,) if len(data) <= MAX_DATAGRAM or not half else _messages(updates[:half]) + _messages(updates[half:])


# --- the strategy ---


@lru_cache(maxsize=1)
def _from_capture(captured: tuple[bytes, ...]) -> tuple[RealKeys, list[Deviation]]:
    real = RealKeys(is_fixed=True)
    return real, [Deviation(), *sorted(real.learn(keys_in(captured)), key=lambda each: each.rank)]


@strategy(share=8, structured=True)
def keys(draw: Draw, case_number: int) -> CaseMessages:
    """Simulate a member that has a real member's keys, but with one missing, invalid or changed."""
    real, deviations = _from_capture(draw.context.captured)
    deviation = deviations[case_number] if case_number < len(deviations) else real.drawn(draw)
    like = next(member_ids([draw.context.receiver]))
    member = MadeUpMember(like._replace(generation_id=case_number + 1), real.values, deviation)
    version = len(_first_keys(member))
    heartbeats = (encode(syn_ack([entry(member.id, heartbeat, 0, version)], ())) for heartbeat in (2, 3))
    changes = changes_of([member])
    return (*joining_of([member]), *heartbeats, *((ROUND, *changes) if changes else ()))
