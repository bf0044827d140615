# SPDX-License-Identifier: GPL-2.0-or-later
"""No edit is lost: after any sequence of edits, each one is in the bytes, or something has raised."""

from __future__ import annotations

import pickle
import random
import re
from collections import Counter
from contextlib import suppress

import pytest
import zstandard
from scapy.packet import Packet, fuzz

from scapy_chitchat import (
    Block,
    Chitchat,
    ChitchatAck,
    ChitchatSynAck,
    KeyValueOp,
    NodeDigest,
    UnbuildableError,
    decode,
    findings,
)
from scapy_chitchat.records import classes
from tests.support.packets import built_syn_ack, dissected_syn_ack

STARTS = {
    "new": built_syn_ack,
    "empty": lambda version: Chitchat(version=version) / ChitchatSynAck(),
    "dissected": dissected_syn_ack,
    "cut": lambda version: Chitchat(bytes(built_syn_ack(version))[:30]),
    "fuzzed": lambda version: Chitchat(version=version) / fuzz(ChitchatSynAck()),
    "fuzzed with items": lambda version: Chitchat(version=version) / fuzz(built_syn_ack(version).payload.copy()),
    "one fuzzed": lambda version: next(iter(Chitchat(version=version) / fuzz(ChitchatSynAck()))),
}
REFUSALS = (UnbuildableError, AttributeError, TypeError, IndexError)


def plain(data: bytes) -> bytes:
    """The bytes of a message, and behind them what its zstd frames hold."""
    parts = [data]
    for frame in re.finditer(re.escape(b"\x28\xb5\x2f\xfd"), data):
        with suppress(zstandard.ZstdError):
            parts.append(zstandard.ZstdDecompressor().decompressobj().decompress(data[frame.start() :]))
    return b"".join(parts)


class Editor:
    """Edits a message at random. Each edit adds a mark, which must be sent from then on."""

    def __init__(self, message: Packet, seed: int) -> None:
        self.message, self.random = message, random.Random(seed)
        self.marks: dict[str, str] = {}
        self.held: dict[str, object] = {}
        self.steps: list[str] = []

    def get(self, name: str):
        """A list of the message: asked for now, or as a user kept it in a variable."""
        if name not in self.held or self.random.random() < 0.5:
            self.held[name] = getattr(self.message, name)
        return self.held[name]

    def step(self) -> None:
        part, mark = self.random.choice(["digest", "delta"]), f"<mark {len(self.steps)}>"
        action = self.random.choice([self.append, self.item, self.block, self.insert, self.assign, self.other] * 2)
        self.steps.append(f"{action.__name__} {part}")
        with suppress(*REFUSALS):
            if action(part, mark) is not False:
                self.marks[mark] = part

    def append(self, part: str, mark: str) -> None:
        self.get(part).append(NodeDigest(node_id=mark) if part == "digest" else KeyValueOp(key=mark))

    def item(self, part: str, mark: str) -> None:
        item = self.get(part)[self.random.choice([0, 1, -1])]
        name = next((name for name in ("node_id", "value") if name in item.fieldtype), "no such field")
        setattr(item, name, f"{getattr(item, name)}{mark}")

    def block(self, part: str, mark: str) -> None:
        block = self.random.choice(self.get(f"{part}_blocks"))
        block.data = (block.data or b"") + mark.encode()

    def insert(self, part: str, mark: str) -> None:
        self.get(f"{part}_blocks").insert(0, Block(data=mark.encode()))

    def assign(self, part: str, mark: str) -> None:
        setattr(self.message, f"{part}_blocks", [Block(data=mark.encode()), Block(type=0)])
        self.held.pop(f"{part}_blocks", None)
        self.marks = {other: its for other, its in self.marks.items() if its != part}  # replaced on purpose

    def other(self, part: str, mark: str) -> bool:
        """Do something that must change no edit."""
        message = self.message
        how = self.random.randrange(5)
        self.steps[-1] += f" {how}"
        if how < 2:
            self.message, self.held = [message.copy, lambda: pickle.loads(pickle.dumps(message))][how](), {}
        else:
            [lambda: message.show(dump=True), lambda: Block in message, lambda: bytes(message)][how - 2]()
        return False


@pytest.mark.parametrize("start", STARTS)
def test_every_random_edit_is_sent_or_raises(start: str) -> None:
    outcomes: Counter[str] = Counter()
    for seed in range(100):
        random.seed(seed)
        editor = Editor(STARTS[start](seed % 2), seed)
        for _ in range(5):
            editor.step()
            try:
                sent = plain(bytes(editor.message))
            except UnbuildableError:
                outcomes["raised"] += 1
                continue
            assert [mark for mark in editor.marks if mark.encode() not in sent] == [], (seed, editor.steps)
            outcomes["sent"] += bool(editor.marks)
    assert outcomes["sent"] > 50, outcomes  # to raise always would pass, too


def test_editing_an_item_and_then_a_block_sends_both_edits() -> None:
    message = dissected_syn_ack(0)
    message[KeyValueOp].value = "new"
    message[Block].data += b"end"
    assert b"new" in plain(bytes(message))
    assert bytes(message).endswith(b"end\0")


def test_editing_a_block_and_then_an_item_raises_until_the_blocks_are_deleted() -> None:
    message = dissected_syn_ack(0)
    message[Block].type = 7
    message[KeyValueOp].value = "new"
    with pytest.raises(UnbuildableError, match="del delta_blocks"):
        bytes(message)
    del message.delta_blocks
    assert decode(bytes(message)).delta[1].value == "new"


def test_blocks_win_over_items_that_are_passed_with_them() -> None:
    assert bytes(ChitchatAck(delta_blocks=[Block(type=0)], delta=[KeyValueOp()])) == b"\0"


def test_digest_blocks_can_be_set_before_changing_the_version_to_1() -> None:
    message = built_syn_ack(0)
    message.digest_blocks = [Block(type=0)]
    with pytest.raises(UnbuildableError, match="change the version"):
        bytes(message)
    message.version = 1
    assert decode(bytes(message)).digest == ()


def test_a_deleted_list_is_not_shared_with_other_packets() -> None:
    message = ChitchatAck(delta=[KeyValueOp()])
    del message.delta
    message.delta.append(KeyValueOp())
    assert (len(message.delta), ChitchatAck().delta) == (1, [])


def test_editing_outdated_blocks_raises() -> None:
    message = dissected_syn_ack(0)
    blocks = message.delta_blocks
    kind = type(blocks)
    message[KeyValueOp].value = "new"
    assert message.delta_blocks is not blocks
    with pytest.raises(UnbuildableError, match="out of date because the items were edited"):
        blocks.append(Block())
    assert type(blocks) is kind


def test_findings_accepts_records() -> None:
    assert findings(decode(bytes(built_syn_ack(1)))) == findings(built_syn_ack(1))
    orphan = classes.Ack(delta=(classes.KeyValueOp("k", "v", 1, "Set"),))
    assert [each.code for each in findings(orphan)] == ["no-node"]
