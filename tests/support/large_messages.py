# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes captures with large messages, in all the shapes that might make a reader do quadratic work."""

from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from msgspec import structs
from scapy.layers.inet import IP, UDP
from scapy.packet import Raw
from scapy.utils import wrpcap

from scapy_chitchat.records.classes import Ack, DeltaItem, KeyValueOp, NodeDigest, NodeOp, SetMaxVersionOp, Syn, SynAck
from scapy_chitchat.records.codec import encode, item_bytes
from scapy_chitchat.records.places import with_blocks
from scapy_chitchat.wire.encoding.stream import block_bytes, stream_bytes
from scapy_chitchat.wire.protocol import BlockType

A, B = "127.0.0.1", "127.0.0.2"
PORT = 7280


class Shape(NamedTuple):
    """The contents of a SynAck, apart from the digest entries of its sender and its receiver."""

    digest: Sequence[NodeDigest] = ()
    delta: Sequence[DeltaItem] = ()
    pack: Callable[[bytes], bytes] = stream_bytes
    """Turns the bytes of the delta into blocks."""


def _identity(name: str, host: str, generation: int = 1) -> dict[str, Any]:
    return {"node_id": name, "generation_id": generation, "gossip_advertise_addr": f"{host}:{PORT}"}


def _member(name: int, host: int, generation: int = 1) -> dict[str, Any]:
    return _identity(f"m{name:05}", f"127.1.{host >> 8}.{host & 255}", generation)


def _entry(identity: dict[str, Any], max_version: int = 0) -> NodeDigest:
    return NodeDigest(**identity, heartbeat=5, last_gc_version=0, max_version=max_version)


def _key(key: str, version: int, status: str = "Set") -> KeyValueOp:
    return KeyValueOp(key=key, value=str(version % 7), version=version, status=status)


def _digest(members: Iterable[dict[str, Any]]) -> Shape:
    return Shape([_entry(member) for member in members])


def _section(changes: Iterable[DeltaItem], after: int = 0) -> Shape:
    return Shape(delta=[NodeOp(**_identity("b", B), last_gc_version=0, from_version_excluded=after), *changes])


def _sections(members: Sequence[dict[str, Any]], change: DeltaItem, last_gc_version: int = 0) -> Shape:
    nodes = [NodeOp(**member, last_gc_version=last_gc_version, from_version_excluded=0) for member in members]
    return Shape([_entry(member, max_version=9) for member in members], [op for node in nodes for op in (node, change)])


def _tiny_blocks(stream: bytes) -> bytes:
    blocks = (block_bytes(BlockType.Uncompressed, stream[start : start + 8]) for start in range(0, len(stream), 8))
    return b"".join(blocks) + block_bytes(BlockType.NoMoreBlocks)


SHAPES: dict[str, Callable[[range], Shape]] = {
    "keys": lambda numbers: _section(_key(f"k{n}", n) for n in numbers),
    "non-ascii-keys": lambda numbers: _section(_key(f"é{n}", n) for n in numbers),
    "one-key": lambda numbers: _section(_key("k", n) for n in numbers),
    "deleted-after-a-gap": lambda numbers: _section((_key(f"k{n}", 2 * n + 7, "Delete") for n in numbers), after=5),
    "keys-with-gaps": lambda numbers: _section(_key(f"k{n}", 2 * n) for n in numbers),
    "expiring-keys": lambda numbers: _section(_key(f"k{n}", n, "DeleteAfterTtl") for n in numbers),
    "lowered-max-versions": lambda numbers: _section(SetMaxVersionOp(max_version=n) for n in reversed(numbers)),
    "members": lambda numbers: _digest(_member(n, n) for n in numbers),
    "unsorted-members": lambda numbers: _digest(_member(n, n) for n in reversed(numbers)),
    "duplicate-members": lambda numbers: _digest(_member(1, 1) for _ in numbers),
    "generations": lambda numbers: _digest(_member(1, 1, n) for n in numbers),
    "falling-generations": lambda numbers: _digest(_member(1, 1, n) for n in reversed(numbers)),
    "moving-generations": lambda numbers: _digest(_member(1, n, n) for n in numbers),
    "generations-of-the-sender": lambda numbers: _digest(_identity("b", B, n + 1) for n in numbers),
    "one-address": lambda numbers: _digest(_member(n, 1) for n in numbers),
    "one-name": lambda numbers: _digest(_member(1, n) for n in numbers),
    "names-in-pairs": lambda numbers: _digest(_member(n // 2, n) for n in numbers),
    "odd-addresses": lambda numbers: _digest(_identity(f"m{n:05}", "0.0.0.0") for n in numbers),
    "resets": lambda numbers: _sections([_member(n, n) for n in numbers], _key("k", 9), last_gc_version=3),
    "sections-of-generations": lambda numbers: _sections([_member(1, 1, n) for n in numbers], _key("k", 9, "Delete")),
    "sections-alone": lambda numbers: SHAPES["resets"](numbers)._replace(digest=()),
    "blocks": lambda numbers: _section(SetMaxVersionOp(max_version=n) for n in numbers)._replace(pack=_tiny_blocks),
    "last-version-falls": lambda numbers: _section(_key(f"é{n}", n) for n in (*numbers, 1)),
    "last-byte-missing": lambda numbers: SHAPES["keys"](numbers)._replace(
        pack=lambda stream: stream_bytes(stream[:-1])
    ),
}
"""Each function returns a shape with one item or section per number in its argument."""


def write_exchanges(path: Path, name: str, size: int, seconds: int = 2, present: range = range(2)) -> Path:
    """Write a capture with one handshake per second between the nodes a and b.

    During the seconds in ``present``, the SynAck of b has the shape ``name`` with ``size`` items. Node a repeats that
    digest in its Syn, but never catches up with the versions of b.
    """
    shape = SHAPES[name](range(1, size + 1))
    delta = shape.pack(b"".join(item_bytes(op, 1) for op in shape.delta))
    entries = [_entry(_identity("a", A)), _entry(_identity("b", B), max_version=10**6), *shape.digest]
    packets = []
    for second in range(seconds):
        current_entries, blocks = (entries, delta) if second in present else (entries[:2], stream_bytes(b""))
        a, b, *others = (structs.replace(entry, heartbeat=5 + 2 * second) for entry in current_entries)
        known = (a, structs.replace(b, max_version=10**5), *others) if second else (a,)
        exchange = [
            (A, B, encode(Syn(version=1, cluster_id="demo", digest=known))),
            (B, A, with_blocks(SynAck(version=1, digest=(a, b, *others), delta=()), "delta", blocks)),
            (A, B, encode(Ack(version=1, delta=()))),
        ]
        for step, (source, destination, data) in enumerate(exchange):
            packets.append(IP(src=source, dst=destination) / UDP(sport=PORT, dport=PORT) / Raw(data))
            packets[-1].time = 1_800_000_000 + second + step / 1000
    wrpcap(str(path), packets)
    return path
