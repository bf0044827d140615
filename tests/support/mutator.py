# SPDX-License-Identifier: GPL-2.0-or-later
"""Makes hostile messages from real ones, by a seed."""

from __future__ import annotations

import random
import struct
from collections.abc import Callable, Iterator
from typing import Any

import zstandard
from scapy.packet import Packet

from scapy_chitchat import (
    Block,
    Chitchat,
    ChitchatAck,
    ChitchatBadCluster,
    ChitchatSyn,
    ChitchatSynAck,
    KeyValueOp,
    NodeDigest,
    NodeOp,
    SetMaxVersionOp,
    UnbuildableError,
    read_messages,
)
from scapy_chitchat.wire.conditions import inner
from scapy_chitchat.wire.lists import BlocksField, items_bytes
from scapy_chitchat.wire.protocol import ProtocolVersion
from tests.support import PCAPS

NUMBERS = (0, 1, 2, 127, 128, 255, 256, 2**16 - 1, 2**32 - 1, 2**32, 2**53, 2**63 - 1, 2**63, 2**64 - 1)
LENGTHS = (0, 1, 2, 3, 127, 255, 256, 16383, 16384, 16385, 32767, 32768, 65534, 65535)
TEXTS = ("", "a", "é", "日本", "\0", "\x7f", "k" * 300, "\U0010ffff", "node-0", "x" * 20000)
ADDRESSES = ("0.0.0.0", "255.255.255.255", "224.0.0.1", "::", "::1", "ff02::1", "::ffff:1.2.3.4", "::1.2.3.4")


def corpus() -> list[bytes]:
    """Small messages of every kind, hand-made and captured."""
    entries = [NodeDigest(node_id=f"n{i}", ip=ip, heartbeat=i) for i, ip in enumerate(ADDRESSES[:5])]
    delta = [
        NodeOp(node_id="n1", ip="::1", last_gc_version=2),
        KeyValueOp(key="k", value="v", version=3),
        KeyValueOp(key="kk", value="", version=5, status="Delete"),
        NodeOp(node_id="n2", from_version_excluded=9),
        SetMaxVersionOp(max_version=12),
    ]
    made = [
        bytes(Chitchat(version=version) / body)
        for version in ProtocolVersion
        for body in (
            ChitchatSyn(cluster_id="prod", digest=entries),
            ChitchatSynAck(digest=entries[:2], delta=delta),
            ChitchatAck(delta=delta),
            ChitchatBadCluster(),
        )
    ]
    for path in sorted(PCAPS.glob("*.pcap*")):
        small = [each.data for each in read_messages(path) if len(each.data) < 2000]
        made += random.Random(0).sample(small, 40)
    return made


class Mutator:
    """Makes one hostile message after another; the same seed makes the same ones."""

    def __init__(self, seed: int) -> None:
        self.choice = random.Random(seed)
        self.corpus = corpus()
        self.strategies: list[Callable[[bytes], bytes]] = [
            self.some_bytes,
            self.a_length,
            self.cut_or_grow,
            self.a_field,
            self.the_items,
            self.the_stream,
            self.the_blocks,
            self.the_frames,
        ]

    def __iter__(self) -> Iterator[tuple[str, bytes]]:
        while True:
            strategy = self.choice.choice(self.strategies)
            data = strategy(self.choice.choice(self.corpus))
            if self.choice.random() < 0.2:
                data = self.choice.choice(self.strategies[:3])(data)
            yield strategy.__name__, data

    def some_bytes(self, data: bytes) -> bytes:
        """A few bytes changed."""
        out = bytearray(data)
        for _ in range(self.choice.randrange(1, 4)):
            place = self.choice.randrange(len(out)) if out else 0
            out[place : place + 1] = bytes([self.choice.choice((0, 1, 2, 3, 4, 6, 255, self.choice.randrange(256)))])
        return bytes(out)

    def a_length(self, data: bytes) -> bytes:
        """Two neighbours overwritten, as if they were a length or a count."""
        place = self.choice.randrange(max(1, len(data) - 1))
        return data[:place] + struct.pack("<H", self.choice.choice(LENGTHS)) + data[place + 2 :]

    def cut_or_grow(self, data: bytes) -> bytes:
        """Cut short, or with more behind."""
        if self.choice.random() < 0.7:
            return data[: self.choice.randrange(len(data) + 1)]
        return data + self.choice.randbytes(self.choice.randrange(1, 30))

    def a_field(self, data: bytes) -> bytes:
        """One value of the message changed, and all built again."""
        pkt = Chitchat(data)
        layers = [pkt, pkt.payload]
        for name in ("digest", "delta", "digest_blocks", "delta_blocks"):
            layers += getattr(pkt.payload, name, None) or []
        layer = self.choice.choice(layers)
        if not layer.fields_desc:
            return data
        name = self.choice.choice(layer.fields_desc).name
        layer.setfieldval(name, self._value(layer.getfieldval(name)))
        return self._built(pkt, data)

    def _value(self, now: Any) -> Any:
        if isinstance(now, bool | int):
            return self.choice.choice((*NUMBERS, now + 1, max(now - 1, 0)))
        if isinstance(now, str) and now.replace(".", "").replace(":", "").isalnum() and ("." in now or ":" in now):
            return self.choice.choice(ADDRESSES)
        if isinstance(now, str):
            return self.choice.choice((*TEXTS, "\udcff", now + now))
        if isinstance(now, bytes):
            return self.choice.choice((b"", now * 2, now[:-1], self.choice.randbytes(20)))
        return now

    def _built(self, pkt: Packet, otherwise: bytes) -> bytes:
        try:
            return bytes(pkt)
        except UnbuildableError:
            return otherwise

    def the_items(self, data: bytes) -> bytes:
        """Items doubled, dropped, exchanged."""
        pkt = Chitchat(data)
        lists = [items for name in ("digest", "delta") if (items := getattr(pkt.payload, name, None))]
        if not lists:
            return data
        items = self.choice.choice(lists)
        one, other = self.choice.randrange(len(items)), self.choice.randrange(len(items))
        change = self.choice.randrange(3)
        if change == 0:
            items.insert(other, items[one])
        elif change == 1:
            del items[one]
        else:
            items[one], items[other] = items[other], items[one]
        return self._built(pkt, data)

    def _blocks_field(self, pkt: Packet) -> tuple[BlocksField, bytes] | None:
        """A field of blocks of this message, and the stream that it holds."""
        fields = [inner(field) for field in pkt.payload.fields_desc]
        names = [f for f in fields if isinstance(f, BlocksField) and pkt.payload.getfieldval(f.name)]
        if not names:
            return None
        field = self.choice.choice(names)
        return field, items_bytes(getattr(pkt.payload, field.holds))

    def the_stream(self, data: bytes) -> bytes:
        """Bytes of a decompressed stream changed, and packed again as a node would."""
        pkt = Chitchat(data)
        found = self._blocks_field(pkt)
        if found is None:
            return data
        field, stream = found
        changed = self.choice.choice((self.some_bytes, self.a_length, self.cut_or_grow))(stream or b"\0")
        pkt.payload.setfieldval(field.name, field.make(changed))
        return bytes(pkt)

    def the_blocks(self, data: bytes) -> bytes:
        """The same stream, cut otherwise and packed at random; sometimes a block that is wrong."""
        pkt = Chitchat(data)
        found = self._blocks_field(pkt)
        if found is None:
            return data
        field, stream = found
        blocks = []
        while stream:
            size = self.choice.choice((1, 2, 7, 40, 300, 20000))
            piece, stream = stream[:size], stream[size:]
            packed = self.choice.random() < 0.5
            blocks.append(Block(type=1, data=zstandard.compress(piece)) if packed else Block(type=2, data=piece))
        if self.choice.random() < 0.3:
            kind, junk = self.choice.choice((0, 1, 2, 3, 255)), self.choice.randbytes(5)
            wrong = Block(type=kind, data=junk) if kind else Block(type=0)
            blocks.insert(self.choice.randrange(len(blocks) + 1), wrong)
        pkt.payload.setfieldval(field.name, [*blocks, Block(type=0)] if self.choice.random() < 0.95 else blocks)
        return self._built(pkt, data)

    def the_frames(self, data: bytes) -> bytes:
        """The same stream, in zstd frames as no node writes them; sometimes a bomb."""
        pkt = Chitchat(data)
        found = self._blocks_field(pkt)
        if found is None:
            return data
        field, stream = found
        kind = self.choice.randrange(8)
        compress = zstandard.ZstdCompressor(
            level=self.choice.choice((-5, 1, 3, 19)),
            write_checksum=kind == 0,
            write_content_size=kind != 1,
        ).compress
        half = len(stream) // 2
        frames = compress(stream)
        if kind == 2:
            frames = compress(stream[:half]) + compress(stream[half:])
        elif kind == 3:
            skippable = b"\x50\x2a\x4d\x18" + struct.pack("<I", 4) + b"skip"
            frames = skippable + frames + skippable
        elif kind == 4:
            frames = self.some_bytes(frames)
        elif kind == 5:
            frames = frames[: self.choice.randrange(len(frames) + 1)]
        elif kind == 6:
            frames = b"\x28\xb5\x2f\xfd\x00" + self.choice.randbytes(1) + b"\x01\x00\x00" + frames
        blocks = [Block(type=1, data=frames)]
        if kind == 7:
            unit = self.choice.choice((b"\0" * 9, bytes(SetMaxVersionOp(max_version=7)), bytes(KeyValueOp(version=7))))
            bomb = Block(type=1, data=compress(unit * (65535 // len(unit))))
            blocks += [bomb] * self.choice.choice((1, 3, 20, *([60000 // len(bomb)] * (self.choice.random() < 0.02))))
        pkt.payload.setfieldval(field.name, [*blocks, Block(type=0)])
        return self._built(pkt, data)
