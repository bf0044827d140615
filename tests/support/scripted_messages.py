"""Messages made by hand, as if they had been captured: what the tests of the engine feed it."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import KW_ONLY, dataclass, field
from typing import Any, NamedTuple

from scapy_chitchat.capture import CapturedMessage, Datagram
from scapy_chitchat.cluster import Cluster, Event, ReplicaState, Settings
from scapy_chitchat.cluster.traffic.inbox import Delivered
from scapy_chitchat.records.classes import (
    Ack,
    BadCluster,
    DeltaItem,
    KeyValueOp,
    Message,
    NodeDigest,
    NodeOp,
    SetMaxVersionOp,
    Syn,
    SynAck,
)
from scapy_chitchat.records.codec import encode

START = 1_800_000_000_000_000_000
MS = 1_000_000


@dataclass(frozen=True)
class ScriptedNode:
    """A generation. Its number determines its address."""

    number: int
    generation: int = 1
    name: str = ""
    advertised: str = ""

    @property
    def node_id(self) -> str:
        return self.name or f"n{self.number}"

    @property
    def address(self) -> str:
        return f"127.0.{self.number >> 8}.{self.number & 255}:7280"

    def identity(self) -> tuple[str, int, str]:
        return self.node_id, self.generation, self.advertised or self.address


A, B, C = ScriptedNode(1), ScriptedNode(2), ScriptedNode(3)
KeyValue = tuple[str, str, int, str]
"""Key, value, version, status."""


class Entry(NamedTuple):
    """What a digest says about one node. Always use keywords: ``Entry(heartbeat=8, max_version=1)``."""

    heartbeat: int
    last_gc_version: int = 0
    max_version: int = 0


Digest = dict[ScriptedNode, Entry]


@dataclass
class Section:
    """The part of a delta that is about one node."""

    node: ScriptedNode
    key_values: Sequence[KeyValue] = ()
    _: KW_ONLY
    from_version: int = 0
    """The section has the changes after this version. On the wire, it's called from_version_excluded."""
    last_gc_version: int = 0
    set_max_version: int | None = None
    """If this is given, the section ends with a SetMaxVersion operation."""


@dataclass
class ScriptedEngine:
    """An engine that is told messages, a millisecond apart unless said otherwise."""

    settings: Settings | None = None
    now: int = START
    frame: int = 0
    events: list[Event] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.cluster = Cluster(self.settings)

    def wait(self, milliseconds: int) -> None:
        """Let time go by."""
        self.now += milliseconds * MS

    def syn(
        self,
        sender: ScriptedNode,
        to: ScriptedNode,
        digest: Digest,
        cluster_id: str = "c",
        source: str = "",
        destination: str = "",
    ) -> None:
        """Feed a Syn, between other addresses than those of the nodes if any are given."""
        syn = Syn(cluster_id=cluster_id, digest=digest_records(digest))
        self.feed(syn, source or sender.address, destination or to.address)

    def syn_ack(
        self, sender: ScriptedNode, to: ScriptedNode, digest: Digest, *sections: Section, source: str = ""
    ) -> None:
        """A SynAck."""
        self.feed(
            SynAck(digest=digest_records(digest), delta=delta_records(sections)), source or sender.address, to.address
        )

    def ack(self, sender: ScriptedNode, to: ScriptedNode, *sections: Section) -> None:
        """An Ack."""
        self.feed(Ack(delta=delta_records(sections)), sender.address, to.address)

    def bad_cluster(self, sender: ScriptedNode, to: ScriptedNode) -> None:
        """A BadCluster."""
        self.feed(BadCluster(), sender.address, to.address)

    def feed(self, record: Message, source: str, destination: str) -> None:
        """A message as it would be captured."""
        self.feed_captured(self.next_message(record, source, destination))

    def feed_captured(self, message: CapturedMessage) -> None:
        """Feed it to the engine."""
        self.events += self.cluster.feed(message)

    def next_message(self, record: Message, source: str, destination: str) -> CapturedMessage:
        """The message that comes next."""
        self.now += MS
        self.frame += 1
        ip, _, port = source.rpartition(":")
        to_ip, _, to_port = destination.rpartition(":")
        datagram = Datagram(self.frame, self.now, 9, ip, int(port), to_ip, int(to_port), encode(record), False)
        return CapturedMessage(datagram)

    def event_kinds(self) -> list[str]:
        """The kinds of all events, in order."""
        return [event.event for event in self.events]

    def events_of(self, kind: str) -> list[Event]:
        """The events of a kind."""
        return [event for event in self.events if event.event == kind]

    def replica(self, observer: ScriptedNode, subject: ScriptedNode) -> ReplicaState:
        """What an observer holds of a subject now."""
        (found,) = (
            replica
            for state in self.cluster.at()
            for each in state.observers
            if (each.node_id, each.generation_id) == (observer.node_id, observer.generation)
            for replica in each.replicas
            if (replica.node_id, replica.generation_id) == (subject.node_id, subject.generation)
        )
        return found

    def keys(self, observer: ScriptedNode, subject: ScriptedNode) -> dict[str, tuple[str, int, bool]]:
        """Value, version and whether it is certain, by key."""
        held = self.replica(observer, subject).key_values
        return {key: (each.value, each.version, each.certain) for key, each in held.items()}


def digest_records(digest: Digest) -> tuple[NodeDigest, ...]:
    """The entries of a digest."""
    return tuple(NodeDigest(*who.identity(), *numbers) for who, numbers in digest.items())


def delta_records(sections: Sequence[Section]) -> tuple[DeltaItem, ...]:
    """The operations of a delta."""
    ops: list[DeltaItem] = []
    for section in sections:
        ops.append(NodeOp(*section.node.identity(), section.last_gc_version, section.from_version))
        ops += [KeyValueOp(*key_value) for key_value in section.key_values]
        if section.set_max_version is not None:
            ops.append(SetMaxVersionOp(section.set_max_version))
    return tuple(ops)


def kv(key: str, *, version: int, value: str = "v", status: str = "Set") -> KeyValue:
    """A key-value."""
    return key, value, version, status


def engine_after_handshake(settings: Settings | None = None) -> ScriptedEngine:
    """Two nodes just started that know each other: A at heartbeat 4, with key k at version 1; B at 3 and empty."""
    engine = ScriptedEngine(settings)
    engine.syn(A, B, {A: Entry(heartbeat=2, max_version=1)})
    engine.syn_ack(B, A, {A: Entry(heartbeat=2), B: Entry(heartbeat=3)})
    engine.ack(A, B, Section(A, [kv("k", version=1)]))
    return engine


def delivered_message(time: int, kind: str = "Ack", **more: Any) -> Delivered:
    """A message as it waits at its receiver."""
    return Delivered(time, time, kind, "127.0.0.1:7280", "127.0.0.2:7280", None, 10_000, arrives=time, **more)
