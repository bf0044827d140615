# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that no edit is ever lost, by making random sequences of edits to the items and blocks of a message.

Each edit adds a unique marker string. After every step, building the message must either raise UnbuildableError or
give bytes that contain all the markers.
"""

import random
import re
from contextlib import suppress

import pytest
import zstandard
from scapy.packet import fuzz

from scapy_chitchat import Block, Chitchat, ChitchatSynAck, KeyValueOp, NodeDigest, UnbuildableError
from tests.support.packets import built_syn_ack, dissected_syn_ack
from tests.wire.samples import draw, end_block, unpickled

STARTING_POINTS = {
    "handmade": built_syn_ack,
    "empty": lambda version: Chitchat(version=version) / ChitchatSynAck(),
    "dissected": dissected_syn_ack,
    "truncated": lambda version: Chitchat(bytes(built_syn_ack(version))[:30]),
    "fuzzed": lambda version: Chitchat(version=version) / fuzz(ChitchatSynAck()),
    "fuzzed with items": lambda version: Chitchat(version=version) / fuzz(built_syn_ack(version).payload.copy()),
    "draw of a fuzzed message": lambda version: draw(Chitchat(version=version) / fuzz(ChitchatSynAck())),
}
SEEDS, STEPS = 24, 5
ZSTD_MAGIC = b"\x28\xb5\x2f\xfd"


def with_decompressed_frames(data):
    """Return ``data`` followed by the content of each zstd frame in it. This works even for an invalid message."""
    parts = [data]
    for match in re.finditer(re.escape(ZSTD_MAGIC), data):
        with suppress(zstandard.ZstdError):
            parts.append(zstandard.ZstdDecompressor().decompressobj().decompress(data[match.start() :]))
    return b"".join(parts)


class RandomEditor:
    """Edits a message at random, and keeps track of the markers that have to be sent."""

    def __init__(self, message, seed):
        self.message = message
        self.rng = random.Random(seed)
        self.markers = {"digest": [], "delta": []}
        self.saved_lists = {}
        self.history = []

    def step(self):
        if self.rng.random() < 1 / 6:
            self.do_something_harmless()
            return
        edit = self.rng.choice([self.add_item, self.change_item, self.add_block, self.change_block, self.set_blocks])
        name, marker = self.rng.choice(["digest", "delta"]), f"<marker {len(self.history)}>"
        self.history.append(f"{edit.__name__} in {name}")
        # An edit that raises isn't lost. That happens for an outdated list, and one that is empty, None or random.
        with suppress(UnbuildableError, AttributeError, TypeError, IndexError):
            edit(name, marker)
            self.markers[name].append(marker)

    def missing_markers(self, sent):
        searchable = with_decompressed_frames(sent)
        return [marker for markers in self.markers.values() for marker in markers if marker.encode() not in searchable]

    def get_list(self, name):
        """Return a list field. Half the time, reuse an earlier result, like a user who has kept it in a variable."""
        if name not in self.saved_lists or self.rng.random() < 0.5:
            self.saved_lists[name] = getattr(self.message, name)
        return self.saved_lists[name]

    def add_item(self, name, marker):
        self.get_list(name).append(NodeDigest(node_id=marker) if name == "digest" else KeyValueOp(key=marker))

    def change_item(self, name, marker):
        item = self.get_list(name)[self.rng.choice([0, 1, -1])]
        field = "node_id" if "node_id" in item.fieldtype else "value"
        setattr(item, field, f"{getattr(item, field)}{marker}")

    def add_block(self, name, marker):
        self.get_list(f"{name}_blocks").insert(0, Block(data=marker.encode()))

    def change_block(self, name, marker):
        block = self.rng.choice(self.get_list(f"{name}_blocks"))
        block.data = (block.data or b"") + marker.encode()

    def set_blocks(self, name, marker):
        setattr(self.message, f"{name}_blocks", [Block(data=marker.encode()), end_block()])
        self.saved_lists.pop(f"{name}_blocks", None)
        self.markers[name].clear()  # the new blocks replace the earlier edits on purpose

    def do_something_harmless(self):
        action = self.rng.choice(["copy", "pickle", "show", "search", "build"])
        self.history.append(action)
        with suppress(UnbuildableError):
            if action in ("copy", "pickle"):
                self.message = self.message.copy() if action == "copy" else unpickled(self.message)
                self.saved_lists.clear()  # they belong to the old message
            elif action == "show":
                self.message.show(dump=True)
            elif action == "search":
                self.message.haslayer(Block)
            else:
                bytes(self.message)


@pytest.mark.parametrize("make_message", STARTING_POINTS.values(), ids=STARTING_POINTS)
def test_every_random_edit_is_sent_or_raises(make_message):
    builds_with_edits = 0
    for seed in range(SEEDS):
        random.seed(seed)  # for fuzz()
        editor = RandomEditor(make_message(version=seed % 2), seed)
        for _ in range(STEPS):
            editor.step()
            try:
                sent = bytes(editor.message)
            except UnbuildableError:
                continue
            assert editor.missing_markers(sent) == [], (seed, editor.history)
            builds_with_edits += any(editor.markers.values())
    assert builds_with_edits > SEEDS / 2, "a packet that always raises would pass too"
