# SPDX-License-Identifier: GPL-2.0-or-later
"""Generates hostile messages by damaging real ones at random."""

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
from scapy_chitchat.wire.layers import DELTA, MESSAGES
from scapy_chitchat.wire.lists.blocks_field import BlocksField
from scapy_chitchat.wire.lists.elements import items_bytes
from scapy_chitchat.wire.protocol import ProtocolVersion
from tests.support import PCAPS
from tests.support.layer_versions import filled, item_layers_in_version

NUMBERS = (0, 1, 2, 127, 128, 255, 256, 2**16 - 1, 2**32 - 1, 2**32, 2**53, 2**63 - 1, 2**63, 2**64 - 1)
LENGTHS = (0, 1, 2, 3, 127, 255, 256, 16383, 16384, 16385, 32767, 32768, 65534, 65535)
STRINGS = ("", "a", "é", "日本", "\0", "\x7f", "k" * 300, "\U0010ffff", "node-0", "x" * 20000)
ADDRESSES = ("0.0.0.0", "255.255.255.255", "224.0.0.1", "::", "::1", "ff02::1", "::ffff:1.2.3.4", "::1.2.3.4")
FRAME_ODDITIES = (
    "checksum",
    "no content size",
    "two frames",
    "skippable frames",
    "damaged",
    "truncated",
    "random window",
    "bomb",
)


def corpus() -> list[bytes]:
    """Return the messages to damage: a handwritten one of each type and version, and small ones from each capture."""
    entries = [NodeDigest(node_id=f"n{i}", ip=ip, heartbeat=i) for i, ip in enumerate(ADDRESSES[:5])]
    delta = [
        NodeOp(node_id="n1", ip="::1", last_gc_version=2),
        KeyValueOp(key="k", value="v", version=3),
        KeyValueOp(key="kk", value="", version=5, status="Delete"),
        NodeOp(node_id="n2", from_version_excluded=9),
        SetMaxVersionOp(max_version=12),
    ]
    messages = [
        _in_version(body, version)
        for version in ProtocolVersion
        for body in (
            ChitchatSyn(cluster_id="prod", digest=entries),
            ChitchatSynAck(digest=entries[:2], delta=delta),
            ChitchatAck(delta=delta),
            ChitchatBadCluster(),
        )
    ]
    for version in ProtocolVersion:
        if version > ProtocolVersion.V1:  # the messages above have none of its operations, and defaults in its fields
            messages += (bytes(Chitchat(version=version) / body) for body in _filled_bodies(version))
    for path in sorted(PCAPS.glob("*.pcap*")):
        small = [captured.data for captured in read_messages(path) if len(captured.data) < 2000]
        messages += random.Random(0).sample(small, 40)
    return messages


def _filled_bodies(version: int) -> Iterator[Packet]:
    """Yield each type of body, with one change at a time. A node can't encode a section that has every kind again."""
    node_layer, *change_layers = item_layers_in_version(inner(DELTA[-1]), version)
    for layer in MESSAGES.values():
        if "delta" not in layer().fieldtype:
            yield filled(layer, version)
            continue
        for change_layer in change_layers:
            body = filled(layer, version)
            body.delta = [filled(node_layer, version), filled(change_layer, version)]
            yield body


def _in_version(body: Packet, version: int) -> bytes:
    """Build a message by converting it from V0, which leaves out any number that the version has removed."""
    message = Chitchat(bytes(Chitchat() / body))
    message.version = version
    return bytes(message)


def _looks_like_address(text: str) -> bool:
    without_separators = text.replace(".", "").replace(":", "")
    return without_separators != text and without_separators.isalnum()


class Mutator:
    """Yields an endless series of (strategy name, message) pairs, which only depends on the seed."""

    def __init__(self, seed: int) -> None:
        self.rng = random.Random(seed)
        self.corpus = corpus()
        self.byte_strategies = [self.change_bytes, self.overwrite_length, self.truncate_or_extend]
        self.strategies: list[Callable[[bytes], bytes]] = [
            *self.byte_strategies,
            self.change_field,
            self.rearrange_items,
            self.damage_stream,
            self.resplit_blocks,
            self.recompress_frames,
        ]

    def __iter__(self) -> Iterator[tuple[str, bytes]]:
        while True:
            strategy = self.rng.choice(self.strategies)
            data = strategy(self.rng.choice(self.corpus))
            if self.rng.random() < 0.2:
                data = self.rng.choice(self.byte_strategies)(data)
            yield strategy.__name__, data

    def change_bytes(self, data: bytes) -> bytes:
        """Change up to three bytes."""
        damaged = bytearray(data)
        for _ in range(self.rng.randrange(1, 4)):
            offset = self.rng.randrange(len(damaged)) if damaged else 0
            damaged[offset : offset + 1] = bytes([self.rng.choice((0, 1, 2, 3, 4, 6, 255, self.rng.randrange(256)))])
        return bytes(damaged)

    def overwrite_length(self, data: bytes) -> bytes:
        """Overwrite two adjacent bytes, as if they were a length or a count."""
        offset = self.rng.randrange(max(1, len(data) - 1))
        return data[:offset] + struct.pack("<H", self.rng.choice(LENGTHS)) + data[offset + 2 :]

    def truncate_or_extend(self, data: bytes) -> bytes:
        """Truncate the message, or append random bytes."""
        if self.rng.random() < 0.7:
            return data[: self.rng.randrange(len(data) + 1)]
        return data + self.rng.randbytes(self.rng.randrange(1, 30))

    def change_field(self, data: bytes) -> bytes:
        """Change one field of any layer or item, and rebuild the message."""
        pkt = Chitchat(data)
        layers = [pkt, pkt.payload]
        for name in ("digest", "delta", "digest_blocks", "delta_blocks"):
            layers += getattr(pkt.payload, name, None) or []
        layer = self.rng.choice(layers)
        if not layer.fields_desc:
            return data
        name = self.rng.choice(layer.fields_desc).name
        layer.setfieldval(name, self._replacement_for(layer.getfieldval(name)))
        return self._build(pkt, data)

    def _replacement_for(self, current: Any) -> Any:
        if isinstance(current, bool | int):
            return self.rng.choice((*NUMBERS, current + 1, max(current - 1, 0)))
        if isinstance(current, str) and _looks_like_address(current):
            return self.rng.choice(ADDRESSES)
        if isinstance(current, str):
            return self.rng.choice((*STRINGS, "\udcff", current + current))
        if isinstance(current, bytes):
            return self.rng.choice((b"", current * 2, current[:-1], self.rng.randbytes(20)))
        return current

    def _build(self, pkt: Packet, fallback: bytes) -> bytes:
        try:
            return bytes(pkt)
        except UnbuildableError:
            return fallback

    def rearrange_items(self, data: bytes) -> bytes:
        """Duplicate, delete or swap items of the digest or the delta."""
        pkt = Chitchat(data)
        lists = [items for name in ("digest", "delta") if (items := getattr(pkt.payload, name, None))]
        if not lists:
            return data
        items = self.rng.choice(lists)
        one, other = self.rng.randrange(len(items)), self.rng.randrange(len(items))
        change = self.rng.choice(("duplicate", "delete", "swap"))
        if change == "duplicate":
            items.insert(other, items[one])
        elif change == "delete":
            del items[one]
        else:
            items[one], items[other] = items[other], items[one]
        return self._build(pkt, data)

    def _pick_stream(self, pkt: Packet) -> tuple[BlocksField, bytes] | None:
        """Return one of the message's blocks fields and its decompressed bytes, or None if it has no blocks."""
        fields = [inner(field) for field in pkt.payload.fields_desc]
        in_use = [field for field in fields if isinstance(field, BlocksField) and pkt.payload.getfieldval(field.name)]
        if not in_use:
            return None
        field = self.rng.choice(in_use)
        return field, items_bytes(getattr(pkt.payload, field.holds))

    def damage_stream(self, data: bytes) -> bytes:
        """Damage the decompressed bytes of a stream, and compress them again as a node would."""
        pkt = Chitchat(data)
        picked = self._pick_stream(pkt)
        if picked is None:
            return data
        field, stream = picked
        changed = self.rng.choice(self.byte_strategies)(stream or b"\0")
        pkt.payload.setfieldval(field.name, field.make(changed))
        return bytes(pkt)

    def resplit_blocks(self, data: bytes) -> bytes:
        """Split a stream into random blocks, only some of them compressed. Sometimes add an invalid block."""
        pkt = Chitchat(data)
        picked = self._pick_stream(pkt)
        if picked is None:
            return data
        field, stream = picked
        blocks = []
        while stream:
            size = self.rng.choice((1, 2, 7, 40, 300, 20000))
            piece, stream = stream[:size], stream[size:]
            is_compressed = self.rng.random() < 0.5
            blocks.append(Block(type=1, data=zstandard.compress(piece)) if is_compressed else Block(type=2, data=piece))
        if self.rng.random() < 0.3:
            kind, junk = self.rng.choice((0, 1, 2, 3, 255)), self.rng.randbytes(5)
            wrong = Block(type=kind, data=junk) if kind else Block(type=0)
            blocks.insert(self.rng.randrange(len(blocks) + 1), wrong)
        pkt.payload.setfieldval(field.name, [*blocks, Block(type=0)] if self.rng.random() < 0.95 else blocks)
        return self._build(pkt, data)

    def recompress_frames(self, data: bytes) -> bytes:
        """Compress a stream into zstd frames that no node would write. Sometimes add a decompression bomb."""
        pkt = Chitchat(data)
        picked = self._pick_stream(pkt)
        if picked is None:
            return data
        field, stream = picked
        kind = self.rng.choice(FRAME_ODDITIES)
        compress = zstandard.ZstdCompressor(
            level=self.rng.choice((-5, 1, 3, 19)),
            write_checksum=kind == "checksum",
            write_content_size=kind != "no content size",
        ).compress
        half = len(stream) // 2
        frames = compress(stream)
        if kind == "two frames":
            frames = compress(stream[:half]) + compress(stream[half:])
        elif kind == "skippable frames":
            skippable = b"\x50\x2a\x4d\x18" + struct.pack("<I", 4) + b"skip"
            frames = skippable + frames + skippable
        elif kind == "damaged":
            frames = self.change_bytes(frames)
        elif kind == "truncated":
            frames = frames[: self.rng.randrange(len(frames) + 1)]
        elif kind == "random window":
            empty_frame = b"\x28\xb5\x2f\xfd\x00" + self.rng.randbytes(1) + b"\x01\x00\x00"
            frames = empty_frame + frames
        blocks = [Block(type=1, data=frames)]
        if kind == "bomb":
            unit = self.rng.choice((b"\0" * 9, bytes(SetMaxVersionOp(max_version=7)), bytes(KeyValueOp(version=7))))
            bomb = Block(type=1, data=compress(unit * (65535 // len(unit))))
            counts = [1, 3, 20]
            if self.rng.random() < 0.02:  # a datagram full of them is slow to decode
                counts.append(60000 // len(bomb))
            blocks += [bomb] * self.rng.choice(counts)
        pkt.payload.setfieldval(field.name, [*blocks, Block(type=0)])
        return self._build(pkt, data)
