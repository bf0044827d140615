# SPDX-License-Identifier: GPL-2.0-or-later
"""The changes that ``mutations`` makes to a message's keys, in order to reach the application that reads them.

Keys with the same pattern, such as ``shard:0`` and ``shard:15``, are presumably read by the same code, so only the
first one is changed. Its wrong values and names are those of the ``keys`` strategy (see real_keys.py).
"""

from collections.abc import Iterator
from contextlib import suppress
from operator import attrgetter
from typing import NamedTuple

from msgspec import structs

from scapy_chitchat.capture.generated_cases import IPV6_ADDRESS
from scapy_chitchat.capture.mutation_labels import Change, assignment
from scapy_chitchat.fuzz.strategies.deviations import NAME_PART, key_pattern
from scapy_chitchat.fuzz.strategies.differences import LONGEST, difference
from scapy_chitchat.fuzz.strategies.draw import EDGE_TEXTS
from scapy_chitchat.fuzz.strategies.messages import entry, syn_ack
from scapy_chitchat.fuzz.strategies.real_keys import RealKeys
from scapy_chitchat.net.hosts import has_other_host
from scapy_chitchat.records.classes import KeyValueOp, Message, NodeDigest, NodeOp, SynAck
from scapy_chitchat.records.codec import encode
from scapy_chitchat.records.identity import id_of
from scapy_chitchat.records.sections import Section, delta_of, digest_of, keys_of, named_nodes, sections
from scapy_chitchat.util.text import one_line
from scapy_chitchat.wire.protocol import BLOCK_SIZE, DeletionStatus

_LONG_TEXTS = tuple("a" * length for length in (256, BLOCK_SIZE + 1, 65535))

TEXTS = (*EDGE_TEXTS, *_LONG_TEXTS)
"""The valid strings that a sweep tries in every field."""

KEY_NAMES = tuple(text for text in TEXTS if text[:1].isascii() or text == "é")
"""The same for a key's name. All names that start with a non-ASCII character hit one panic in chitchat."""

_MAX_DERIVED = 500
"""The most wrong values and names that are derived from one key, the likeliest first."""

_MAX_MEMBER_NAMES = 3
"""How many of the members' names are tried as a key's value."""


class _Edit(NamedTuple):
    """A field of a key, and its new value."""

    field: str
    value: str
    further_key: str = ""
    """If not empty, the key is also renamed to this."""


def first_of_each_pattern(message: Message) -> list[int]:
    """Return the index in the delta of the first key with each pattern, not counting deleted keys."""
    indexes: dict[str, int] = {}
    for index, op in enumerate(delta_of(message)):
        if type(op) is KeyValueOp and op.status != "Delete":
            indexes.setdefault(key_pattern(op.key), index)
    return list(indexes.values())


def key_changes(message: SynAck, indexes: list[int]) -> Iterator[tuple[Change, bytes]]:
    """Yield each change to the keys with these indexes in the delta, or to their members, with the changed message."""
    members = [member.node_id for member in named_nodes(message)]
    real_keys = [op.key for op in keys_of(message.delta)]
    for index in indexes:
        before, (op,), after = message.delta[:index], keys_of([message.delta[index]]), message.delta[index + 1 :]
        yield Change(f"delta[{index}] left out", op.key), encode(structs.replace(message, delta=(*before, *after)))

        edits = [_Edit("value", text) for text in TEXTS]
        edits += [_Edit("status", status.name) for status in DeletionStatus]
        for edit in (*edits, *_derived_edits(op, real_keys), *_member_names(op, members)):
            changed = structs.replace(op, **{"key": edit.further_key or op.key, edit.field: edit.value})
            with suppress(ValueError):  # a string is too long for its length field
                data = encode(structs.replace(message, delta=(*before, changed, *after)))
                yield Change(_described(edit, f"delta[{index}].{edit.field}", op), op.key), data

    digest, delta = (tuple(map(_with_ipv6_address, items)) for items in (message.digest, message.delta))
    yield (
        Change(assignment("every address", IPV6_ADDRESS)),
        encode(structs.replace(message, digest=digest, delta=delta)),
    )


def _with_ipv6_address[Item](item: Item) -> Item:
    return structs.replace(item, gossip_advertise_addr=IPV6_ADDRESS) if isinstance(item, NodeDigest | NodeOp) else item


def _described(edit: _Edit, field: str, op: KeyValueOp) -> str:
    """Return the start of an edit's label. For a long value, it only shows the part that has changed."""
    text = assignment(field, edit.value)
    if edit.field == "value" and len(edit.value) > LONGEST and (change := difference(op.value, edit.value)):
        text = f"{field} = the same, but {one_line(change)}"
    if edit.further_key:
        text += f", and {assignment('key', edit.further_key)}"
    return text


def _derived_edits(op: KeyValueOp, real_keys: list[str]) -> list[_Edit]:
    deviations = sorted(RealKeys(real_keys).learn([op]), key=attrgetter("rank", "turn"))
    edits = []
    for deviation in deviations:
        if deviation.part.startswith(NAME_PART):
            edits.append(_Edit("key", deviation.name))
        elif deviation.value is not None and not deviation.is_later:
            edits.append(_Edit("value", deviation.value, deviation.name))
    return edits[:_MAX_DERIVED]


def _member_names(op: KeyValueOp, members: list[str]) -> list[_Edit]:
    """Return edits that make a key refer to its own member, and to others."""
    names = list(dict.fromkeys([op.node_id or "", *members]))[:_MAX_MEMBER_NAMES]
    # Nodes are often named after their machines, so under a key such as "host", a name would lead to one.
    return [_Edit("value", name) for name in names if not has_other_host(op.key, name, bare_names=True)]


def for_fresh_node(message: Message) -> SynAck:
    """Return the message if a fresh node would store all its keys, or else a SynAck with the same delta that works."""
    listed = set(map(id_of, digest_of(message)))
    with_keys = [section for section in sections(delta_of(message)) if keys_of(section.changes)]
    unlisted = [id_of(section.node) for section in with_keys if id_of(section.node) not in listed]
    if isinstance(message, SynAck) and not unlisted and all(map(_needs_no_history, with_keys)):
        return message
    from_start = {"from_version_excluded": 0, "last_gc_version": 0}
    delta = [structs.replace(op, **from_start) if type(op) is NodeOp else op for op in delta_of(message)]
    return syn_ack([*digest_of(message), *map(entry, unlisted)], delta, message.version)


def _needs_no_history(section: Section) -> bool:
    """Return True if a section starts from version 0, and has no key that a node would skip as already collected."""
    collectable = [op.version for op in keys_of(section.changes) if DeletionStatus[op.status].is_collectable]
    has_garbage = any(version <= section.node.last_gc_version for version in collectable)
    return section.node.from_version_excluded == 0 and not has_garbage
