# SPDX-License-Identifier: GPL-2.0-or-later
"""Applies a ``Rewriting`` to messages.

A message is decoded, changed as a record, and encoded the way a node would do it, so that its blocks, lengths and
counts are right. A message that needs no changes keeps its original bytes.
"""

import time
from collections import Counter, defaultdict
from functools import lru_cache

from msgspec import structs

from scapy_chitchat.capture import Datagram
from scapy_chitchat.net.addresses import join_address, split_address
from scapy_chitchat.net.hosts import HostMover
from scapy_chitchat.records.addresses import sort_key
from scapy_chitchat.records.classes import DeltaItem, KeyValueOp, Message, NodeDigest
from scapy_chitchat.records.codec import DecodeError, decode, encode
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.records.sections import body_id_of, delta_of, identified, joined, sections
from scapy_chitchat.replay.rewrite import LoopbackAddresses, Rewriting
from scapy_chitchat.replay.rewrite.generations import NewGenerations
from scapy_chitchat.replay.selection import Selected
from scapy_chitchat.wire.protocol import FIRST_VERSIONS, MAX_DATAGRAM, MAX_U64


class RewriteError(ValueError):
    """The rewritten message cannot be sent, or no node would accept it. The error's text is one line."""


class TooLargeError(RewriteError):
    """The rewritten message is too large to fit in a datagram."""


_SECONDS_TO_1973 = 10**8


def new_generation_id(old: int) -> int:
    """Return the current time as a generation_id. Its unit, from seconds to nanoseconds, is guessed from ``old``."""
    now = time.time_ns()
    for per_second in (10**9, 10**6, 10**3):
        if old >= _SECONDS_TO_1973 * per_second:  # in the next larger unit, it would be after the year 5000
            return now * per_second // 10**9
    return now // 10**9


def _check_nothing_is_too_new(data: bytes, version: int) -> None:
    """Raise RewriteError if an encoded message has an operation or a status that its protocol version doesn't have."""
    if version >= max(FIRST_VERSIONS.values(), default=0):
        return
    try:
        decode(data)
    except DecodeError as error:
        if error.code in ("bad-tag", "bad-status"):
            raise RewriteError(f"not valid in V{version}: {error.reason}") from None


_MAX_CHANGED_KEYS = 5


class Rewriter:
    """Applies a ``Rewriting`` to a sequence of messages."""

    def __init__(self, rewriting: Rewriting) -> None:
        self.rewriting = rewriting
        self._heartbeat_offset = rewriting.heartbeat_offset
        self._shift: int | None = None
        """What this pass adds to every generation_id. It is chosen when the first one is seen."""
        self._previous_shift = 0
        """The previous pass's shift. Each pass must exceed it, even if the clock hasn't moved on."""
        self._generations: defaultdict[str, NewGenerations] = defaultdict(NewGenerations)
        """The generation_ids that each new node_id has been given."""
        self.changes_anything = bool(rewriting)
        self._endpoint = lru_cache(maxsize=4096)(rewriting.endpoint)
        # A caller's own class may only move addresses. Names then stay, and the gate holds their messages back.
        new_name = rewriting.loopback._instead_of_name if isinstance(rewriting.loopback, LoopbackAddresses) else None
        self._hosts = HostMover(self._endpoint_in_text, new_name)
        self.changed_keys = frozenset[str]()
        """The first few keys in which a host was replaced."""
        self._new_ids: dict[ChitchatId, ChitchatId] = {}
        """Caches ``new_id`` for one pass."""
        self.unused = {*rewriting.nodes, *rewriting.addresses}
        """The names and addresses to replace that have not occurred yet."""
        self._node_ids: set[str] = set()
        """The captured node_ids that have occurred, if anything is renamed."""
        self._renames = bool(rewriting.nodes or rewriting.addresses or rewriting.loopback or rewriting.new_generation)

    def node_ids_instead(self) -> set[str]:
        """Return the node IDs that we have seen, as suggestions, if one that the user wants to rename is missing."""
        return set() if self.unused.isdisjoint(self.rewriting.nodes) else self._node_ids

    def saw_packet(self, datagram: Datagram) -> None:
        """Note that the addresses of a packet have occurred."""
        for ip, port in ((datagram.source, datagram.source_port), (datagram.destination, datagram.destination_port)):
            self.unused -= {ip, join_address(ip, port)}

    def with_new_hosts(self, selected: Selected) -> Selected:
        """Replace the hosts in a message's keys and values.

        This is separate from ``rewrite`` because it has to come first. The gate, the gap filler and ``--verify`` must
        all see the keys and values that the node will get.
        """
        if selected.message is None or not (self.rewriting.loopback or self.rewriting.addresses):
            return selected
        message, changed_values = self.move_hosts(selected.message)
        return selected._replace(message=message, changed_values=changed_values) if changed_values else selected

    def move_hosts(self, message: Message) -> tuple[Message, int]:
        """Return a message with the new hosts in its keys and values, and the number of key-values that changed."""
        delta = list(delta_of(message))
        changed_values = 0
        for place, op in enumerate(delta):
            if type(op) is KeyValueOp:
                key, value = self._hosts.move(op.key, op.value)
                if value != op.value or key != op.key:
                    delta[place] = structs.replace(op, key=key, value=value)
                    changed_values += 1
                    if len(self.changed_keys) < _MAX_CHANGED_KEYS and op.key not in self.changed_keys:
                        self.changed_keys |= {op.key}
        return structs.replace(message, delta=tuple(delta)) if changed_values else message, changed_values

    def _endpoint_in_text(self, ip: str, port: int) -> tuple[str, int]:
        """Return the replacement for an address in a key or value. Only a mapping from IP:PORT changes its port."""
        address = join_address(ip, port)
        self.unused -= {ip, address}
        new_ip, new_port = self._endpoint(ip, port)
        if address in self.rewriting.addresses:
            return new_ip, new_port
        return new_ip, port  # a host's other services must not all end up on its new gossip port

    def next_pass(self) -> None:
        """Prepare to rewrite the same messages again, with higher heartbeats and newer generation_ids."""
        self._heartbeat_offset += self.rewriting.heartbeat_offset
        for generations in self._generations.values():
            generations.next_pass()
        self._new_ids.clear()
        if self._shift is not None:
            self._previous_shift = self._shift
            self._shift = None

    def bytes_of(self, message: Message, data: bytes | None) -> bytes:
        """Return the rewritten bytes of ``message``. ``data``: its bytes, if it was captured. Raises RewriteError."""
        rewritten = self.rewrite(message) if self.changes_anything else message
        if rewritten is message and data is not None:
            return data
        try:
            encoded = encode(rewritten)
        except ValueError as error:
            raise RewriteError(str(error)) from None
        if len(encoded) > MAX_DATAGRAM:
            raise TooLargeError("too large for a datagram once rewritten")
        _check_nothing_is_too_new(encoded, rewritten.version)
        return encoded

    def rewrite(self, message: Message) -> Message:
        """Return the rewritten message, or the same object if nothing changes."""
        rewriting = self.rewriting
        changes: dict[str, object] = {}
        if rewriting.version is not None:
            changes["version"] = rewriting.version
        if rewriting.cluster_id is not None and hasattr(message, "cluster_id"):
            changes["cluster_id"] = rewriting.cluster_id
        if node := body_id_of(message):
            changes.update(self.new_id(node)._asdict())
        if hasattr(message, "digest"):
            changes["digest"] = self._digest(message.digest)
        if hasattr(message, "delta"):
            changes["delta"] = self._delta(message.delta)
        changed = {name: value for name, value in changes.items() if value != getattr(message, name)}
        return structs.replace(message, **changed) if changed else message

    def _digest(self, digest: tuple[NodeDigest, ...]) -> tuple[NodeDigest, ...]:
        if self._renames:
            renamed = (identified(entry, self.new_id(id_of(entry))) for entry in digest)
            digest = tuple(sorted(renamed, key=sort_key))
        if offset := self._heartbeat_offset:
            digest = tuple(
                structs.replace(entry, heartbeat=min(max(entry.heartbeat + offset, 0), MAX_U64)) for entry in digest
            )
        return digest

    def _delta(self, delta: tuple[DeltaItem, ...]) -> tuple[DeltaItem, ...]:
        if not self._renames:
            return delta
        renamed = [section.about(self.new_id(id_of(section.node))) for section in sections(delta)]
        for node, times in Counter(id_of(section.node) for section in renamed).items():
            if times > 1:
                raise RewriteError(f"two nodes of one delta became node {node.node_id!r}: map them to different ones")
        return joined(renamed)

    def new_id(self, old: ChitchatId) -> ChitchatId:
        """Return the ChitchatId that replaces ``old``, or ``old`` if it stays."""
        if not self._renames:
            return old
        new = self._new_ids.get(old)
        if new is None:
            self._node_ids.add(old.node_id)
            self.unused -= {old.node_id, old.gossip_advertise_addr, split_address(old.gossip_advertise_addr)[0]}
            node_id = self.rewriting.nodes.get(old.node_id, old.node_id)
            new = self._new_ids[old] = ChitchatId(
                node_id,
                self._generation(node_id, old.generation_id),
                self.rewriting.address(old.gossip_advertise_addr),
            )
        return new

    def _generation(self, node_id: str, generation_id: int) -> int:
        """Return the new generation_id for an old one.

        All are shifted by the same amount, to preserve their order. A node that restarts in the capture may need more
        than that on later passes, or it would go back to an older generation.
        """
        if not self.rewriting.new_generation:
            return generation_id
        if self._shift is None:
            self._shift = max(new_generation_id(generation_id) - generation_id, self._previous_shift + 1)
        return self._generations[node_id].assign(generation_id, self._shift)
