"""Feeds handwritten messages to the cluster engine, as if they had been captured.

The engine draws conclusions from heartbeats, so they have to add up. A node starts at 1, and adds one for each gossip
round and for each message that it reads. All the Syns in a round have the same heartbeat.
"""

from array import array
from collections.abc import Sequence
from dataclasses import KW_ONLY, dataclass, field
from typing import Any, NamedTuple

from scapy_chitchat.capture import CapturedMessage, Datagram
from scapy_chitchat.cluster import Cluster, Event, ReplicaState, Settings
from scapy_chitchat.cluster.traffic import digests
from scapy_chitchat.cluster.traffic.decoding import ReadSection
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
from scapy_chitchat.records.identity import ChitchatId

START = 1_800_000_000_000_000_000
"""When scripted traffic begins, in nanoseconds since 1970."""
MS = 1_000_000


@dataclass(frozen=True)
class ScriptedNode:
    """One generation of a node. By default, node 1 is called n1, and advertises its real address, 127.0.0.1:7280."""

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
"""A key, its value, its version and its status. Use ``kv`` to build one."""


class Entry(NamedTuple):
    """What a digest says about one node. Always use keywords: ``Entry(heartbeat=8, max_version=1)``."""

    heartbeat: int
    last_gc_version: int = 0
    max_version: int = 0


Digest = dict[ScriptedNode, Entry]


class HeldValue(NamedTuple):
    """The value that a replica has for a key, and whether the engine is certain of it."""

    value: str
    version: int
    certain: bool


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
    """A ``Cluster``, and the events that it has reported. Messages arrive a millisecond apart, unless you call
    ``wait``."""

    settings: Settings | None = None
    now: int = START
    frame: int = 0
    events: list[Event] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.cluster = Cluster(self.settings)

    def wait(self, milliseconds: int) -> None:
        """Advance the clock."""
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
        """Feed a Syn. ``source`` and ``destination`` override the addresses of the two nodes."""
        syn = Syn(cluster_id=cluster_id, digest=digest_records(digest))
        self.feed(syn, source or sender.address, destination or to.address)

    def syn_ack(
        self, sender: ScriptedNode, to: ScriptedNode, digest: Digest, *sections: Section, source: str = ""
    ) -> None:
        """Feed a SynAck."""
        self.feed(
            SynAck(digest=digest_records(digest), delta=delta_records(sections)), source or sender.address, to.address
        )

    def ack(self, sender: ScriptedNode, to: ScriptedNode, *sections: Section) -> None:
        """Feed an Ack."""
        self.feed(Ack(delta=delta_records(sections)), sender.address, to.address)

    def bad_cluster(self, sender: ScriptedNode, to: ScriptedNode) -> None:
        """Feed a BadCluster."""
        self.feed(BadCluster(), sender.address, to.address)

    def feed(self, record: Message, source: str, destination: str) -> None:
        """Feed any message, between any two addresses."""
        self.feed_captured(self.next_message(record, source, destination))

    def feed_captured(self, message: CapturedMessage) -> None:
        """Feed a message that already has its time and addresses."""
        self.events += self.cluster.feed(message)

    def next_message(self, record: Message, source: str, destination: str) -> CapturedMessage:
        """Advance the clock by a millisecond, and return a message that was captured at that time."""
        self.now += MS
        self.frame += 1
        ip, _, port = source.rpartition(":")
        to_ip, _, to_port = destination.rpartition(":")
        datagram = Datagram(self.frame, self.now, 9, ip, int(port), to_ip, int(to_port), encode(record), False)
        return CapturedMessage(datagram)

    def event_kinds(self) -> list[str]:
        """Return the kinds of all events so far, in order."""
        return [event.event for event in self.events]

    def events_of(self, kind: str) -> list[Event]:
        """Return the events of one kind."""
        return [event for event in self.events if event.event == kind]

    def replica(self, observer: ScriptedNode, subject: ScriptedNode) -> ReplicaState:
        """Return what an observer currently knows about a subject."""
        (result,) = (
            replica
            for state in self.cluster.at()
            for view in state.observers
            if (view.node_id, view.generation_id) == (observer.node_id, observer.generation)
            for replica in view.replicas
            if (replica.node_id, replica.generation_id) == (subject.node_id, subject.generation)
        )
        return result

    def keys(self, observer: ScriptedNode, subject: ScriptedNode) -> dict[str, HeldValue]:
        """Return the subject's keys, as the observer currently has them."""
        key_values = self.replica(observer, subject).key_values
        return {key: HeldValue(held.value, held.version, held.certain) for key, held in key_values.items()}


def digest_records(digest: Digest) -> tuple[NodeDigest, ...]:
    """Convert a digest to the records that the codec takes."""
    return tuple(NodeDigest(*node.identity(), *numbers) for node, numbers in digest.items())


def delta_records(sections: Sequence[Section]) -> tuple[DeltaItem, ...]:
    """Convert sections to the operations of a delta."""
    ops: list[DeltaItem] = []
    for section in sections:
        ops.append(NodeOp(*section.node.identity(), section.last_gc_version, section.from_version))
        ops += [KeyValueOp(*key_value) for key_value in section.key_values]
        if section.set_max_version is not None:
            ops.append(SetMaxVersionOp(section.set_max_version))
    return tuple(ops)


def kv(key: str, *, version: int, value: str = "v", status: str = "Set") -> KeyValue:
    """Return a key-value for a section."""
    return key, value, version, status


def read_section(
    key_values: Sequence[KeyValue] = (), *, from_version: int = 0, last_gc_version: int = 0, max_version: int = 0
) -> ReadSection:
    """Return a decoded section about A. It ends at its last key-value, unless you pass ``max_version``."""
    ops = [KeyValueOp(*key_value) for key_value in key_values]
    end = max_version or (ops[-1].version if ops else 0)
    return ReadSection(ChitchatId(*A.identity()), last_gc_version, from_version, ops, end)


def digest_columns(entries: dict[int, Entry]) -> digests.Digest:
    """Return a decoded digest. Inside the engine, generations are identified by small integers."""
    places = {generation: place for place, generation in enumerate(entries)}
    columns = [array("Q", column) for column in zip(*entries.values(), strict=True)]
    return digests.Digest(places, *columns)


def engine_after_handshake(settings: Settings | None = None) -> ScriptedEngine:
    """Return an engine that has seen the first handshake between two new nodes.

    A has the key "k" at version 1, and has sent it to B in the Ack. B has no keys. Once they have read these messages,
    A's next Syn has heartbeat 4, and B's has heartbeat 5.
    """
    engine = ScriptedEngine(settings)
    engine.syn(A, B, {A: Entry(heartbeat=2, max_version=1)})
    engine.syn_ack(B, A, {A: Entry(heartbeat=2), B: Entry(heartbeat=3)})
    engine.ack(A, B, Section(A, [kv("k", version=1)]))
    return engine


def delivered_message(time: int, kind: str = "Ack", **fields: Any) -> Delivered:
    """Return a message of 10 kB from A to B, as it waits in B's inbox."""
    return Delivered(time, time, kind, "127.0.0.1:7280", "127.0.0.2:7280", None, 10_000, arrives=time, **fields)
