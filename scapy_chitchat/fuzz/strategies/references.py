# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds the places in real keys and values that refer to a member, so that a fake member can put another one there.

We don't know a fake member's name or address until its test begins, so a deviation holds a *placeholder* instead, which
search/members.py fills in. For a node called node-0:

    leader=node-1                 leader=<name>
    lease/node-1=30               lease/<name>=30
    url=http://127.0.0.1:8080     url=http://<host>:8080
    upstream=127.0.0.1:7281       upstream=<host>:7281 and upstream=<gossip address>

The rows of LIFE_KINDS with ``refers_to`` say whom the placeholder stands for.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import islice
from typing import NamedTuple

from scapy_chitchat.fuzz.strategies.deviations import LIKELIEST, LIKELY, MAX_DESCRIBED_KEY, Deviation, key_pattern
from scapy_chitchat.fuzz.strategies.differences import quoted
from scapy_chitchat.fuzz.strategies.life_kinds import LIFE_KINDS, Referent
from scapy_chitchat.fuzz.strategies.registry import CaseMessages
from scapy_chitchat.fuzz.strategies.variation import with_texts
from scapy_chitchat.net.hosts import to_loopback
from scapy_chitchat.records.identity import ChitchatId

MAX_PLACES = 16
"""The most places that we test. Each one adds up to nine members, and those have to fit in the node's digest."""

MAX_PLACES_PER_KEY = 3
"""The most names, and the most addresses, that we test in one value. Otherwise, a long list would use up MAX_PLACES."""

MIN_DISTINCTIVE_LENGTH = 4
"""A shorter string could turn up inside another one by coincidence, so we don't assume that it means the node."""

# The placeholders are private-use characters, which no pattern for words, IDs or hosts matches.
_NAME, _HOST, _GOSSIP_ADDRESS = "\ue000", "\ue001", "\ue002"

_LOOPBACK_ADDRESS = re.compile(r"(?<![\w.])(?P<host>127(?:\.\d+){3}|localhost|\[::1\])(?P<port>:\d+)?(?![\w.])")
"""RealKeys has already moved all other hosts to loopback."""

_ROLE_KEY = re.compile(r"(?i)(leader|owner|primary|parent|peer|successor|upstream|coordinator|[_-]of)s?$")
"""A key whose value is probably a member's name, even if it is empty or doesn't look like the node's name."""


class _Place(NamedTuple):
    deviation: Deviation
    """The key with a placeholder in its value or its name."""
    covered: tuple[Referent, ...]
    """The referents that other members already try in this place."""


def reference_deviations(node: ChitchatId, keys: Mapping[str, str]) -> list[Deviation]:
    """Return a deviation for each place in the real ``keys`` that refers to a member, and each kind of referent."""
    first_with_pattern: dict[str, str] = {}
    for key in keys:
        first_with_pattern.setdefault(key_pattern(key), key)
    places: list[_Place] = []
    for key in first_with_pattern.values():
        places += _names(node, key, keys[key])
        places += _addresses(node, key, keys[key])
    places.sort(key=lambda place: place.deviation.rank)

    deviations = []
    for place in places[:MAX_PLACES]:
        for life, kind in LIFE_KINDS.items():
            if (
                kind.refers_to
                and kind.refers_to not in place.covered
                and _is_safe(place.deviation, kind.refers_to, node)
            ):
                deviations.append(place.deviation._replace(life=life))
    return deviations


def referring_to(member: ChitchatId, deviation: Deviation) -> Deviation:
    """Return a deviation with the name or address of ``member`` instead of its placeholder."""
    address = member.gossip_advertise_addr
    texts = str.maketrans({_NAME: member.node_id, _HOST: _host_of(member), _GOSSIP_ADDRESS: address})
    return deviation._replace(name=deviation.name.translate(texts), value=(deviation.value or "").translate(texts))


def with_node_renamed(
    messages: CaseMessages, descriptions: Iterable[str], old: ChitchatId, new: ChitchatId
) -> CaseMessages:
    """Update the keys that refer to the node, according to the ``descriptions`` of a case's members, for a new node.

    Other keys stay as they are, because they may contain the node's name by coincidence, as in ``role=worker``.
    """
    about_node = [text for text in descriptions if LIFE_KINDS["refers-to-node"].reference in text]
    if not about_node:
        return messages
    rename = node_renamer(old, new)

    def update(key: str, value: str) -> tuple[str, str]:
        is_reference = any(quoted(key, MAX_DESCRIBED_KEY) in text for text in about_node)
        return to_loopback(rename(key), rename(value)) if is_reference else (key, value)

    return with_texts(messages, update)


def node_renamer(old: ChitchatId, new: ChitchatId) -> Callable[[str], str]:
    """Return a function that updates a key or value for a node whose name or address has changed since ``old``."""
    replacements = {old.gossip_advertise_addr: new.gossip_advertise_addr}
    if len(old.node_id) >= MIN_DISTINCTIVE_LENGTH:
        replacements[old.node_id] = new.node_id
    # The members of a node called "alpha" are called "alpha-2" and so on, and keep their names.
    pattern = re.compile(rf"(?<![^\W_])(?:{'|'.join(map(re.escape, replacements))})(?![^\W_]|-\d)")
    return lambda text: pattern.sub(lambda match: replacements[match[0]], text)


def names_in(text: str, node: ChitchatId) -> set[str]:
    """Return the parts of ``text`` that look like the name of one of the node's peers."""
    return set(_name_pattern(node.node_id).findall(text))


def _names(node: ChitchatId, key: str, value: str) -> Iterator[_Place]:
    """Yield the places in a key and its value that look like the name of a member."""

    def covered(name: str) -> tuple[Referent, ...]:
        return ("itself",) if name == node.node_id else ()  # plain members replace the node's name with their own

    pattern = _name_pattern(node.node_id)
    matches = list(islice(pattern.finditer(value), MAX_PLACES_PER_KEY))
    for number, match in enumerate(matches):
        yield _Place(_in_value(key, _replaced(match, _NAME), f"/member{number}", LIKELIEST), covered(match[0]))
    if not matches and _ROLE_KEY.search(key) and re.fullmatch(r"[\w-]*", value) and value != "localhost":
        yield _Place(_in_value(key, _NAME, "/member0", LIKELIEST), ())
    if in_key := pattern.search(key, pos=1):
        yield _Place(Deviation(key, value, _replaced(in_key, _NAME), part="name/member"), covered(in_key[0]))


def _name_pattern(node_id: str) -> re.Pattern[str]:
    """Return a pattern for the node's name, and for names that only differ from it in the last number or word."""
    if not node_id:
        return re.compile("(?!)")  # matches nothing
    alternatives = [rf"{re.escape(node_id)}(?:-\d+)?"]
    if stem := re.fullmatch(r"(.*[^\W\d_])\d+", node_id):
        alternatives.append(rf"{re.escape(stem[1])}\d+")
    if stem := re.fullmatch(r"(.+[\W_])[^\W_]+", node_id):
        alternatives.append(rf"{re.escape(stem[1])}[^\W_]+")
    # If the node is just called "1", the parts of an IP address or a version aren't its name.
    return re.compile(rf"(?<![^\W_])(?<!\d\.)(?:{'|'.join(alternatives)})(?![^\W_]|\.\d)")


def _addresses(node: ChitchatId, key: str, value: str) -> Iterator[_Place]:
    """Yield the places in a value that look like the address of a member."""
    for number, match in enumerate(islice(_LOOPBACK_ADDRESS.finditer(value), MAX_PLACES_PER_KEY)):
        # Plain members replace the node's host with their own, and the "node-address" member keeps it.
        covered: tuple[Referent, ...] = ("itself", "node") if match["host"] == _host_of(node) else ()
        is_node_address = match[0] == node.gossip_advertise_addr
        if not is_node_address:
            same_port = _replaced(match, _HOST + (match["port"] or ""))
            yield _Place(_in_value(key, same_port, f"/host{number}", LIKELY), covered)

        # A peer on the same host has its own gossip port, so we can't tell its address from that of another service.
        is_url = value.endswith("://", 0, match.start())
        if is_node_address or (match["port"] and not is_url):
            deviation = _in_value(key, _replaced(match, _GOSSIP_ADDRESS), f"/address{number}", LIKELY)
            yield _Place(deviation, covered if is_node_address else ())


def _in_value(key: str, value: str, part: str, rank: int) -> Deviation:
    return Deviation(key, value, fault="other", part=part, rank=rank)


def _replaced(match: re.Match[str], text: str) -> str:
    return match.string[: match.start()] + text + match.string[match.end() :]


def _host_of(member: ChitchatId) -> str:
    """Return the host of a member's gossip address, in brackets if it is an IPv6 address."""
    return member.gossip_advertise_addr.rpartition(":")[0]


def _is_safe(deviation: Deviation, referent: Referent, node: ChitchatId) -> bool:
    """Return False if the reference could make the application connect to another machine."""
    like_a_member = ChitchatId(f"{node.node_id}-2", 1, "127.67.0.3:9")
    filled = referring_to(node if referent == "node" else like_a_member, deviation)
    key_value = (filled.name or filled.key, filled.value or "")
    return to_loopback(*key_value) == key_value
