# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that copies and draws of items are the same with and without the shortcuts."""

import random

import pytest
from scapy.packet import fuzz
from scapy.volatile import RandNum

from scapy_chitchat import Chitchat, ChitchatSyn, KeyValueOp, NodeDigest, NodeOp, UnbuildableError
from scapy_chitchat.wire.conditions import versioned_fields
from scapy_chitchat.wire.items import shortcuts
from tests.support.packets import SYN
from tests.wire.samples import ACK

SLOTS = (
    "explicit", "as_read", "guards", "trouble", "time", "comments", "direction", "sniffed_on", "wirelen",
    "post_transforms", "overloaded_fields",
)  # fmt: skip
SOURCES = (
    lambda: Chitchat(SYN).digest[0],
    lambda: Chitchat(ACK).delta[0],
    lambda: Chitchat(ACK).delta[1],
    lambda: NodeOp(node_id="n", port=RandNum(1, 9)),
    lambda: KeyValueOp(key="k"),
)
EDITS = (
    lambda item: setattr(item, "time", 5),
    lambda item: setattr(item, "comments", [b"mine"]),
    lambda item: setattr(item, "wirelen", 9),
    lambda item: setattr(item, item.fields_desc[-1].name, 1),
    lambda item: setattr(item, item.fields_desc[-1].name, [1, 2]),
    lambda item: item.delfieldval(item.fields_desc[-1].name),
    lambda item: item.default_fields.get("port"),
    lambda item: item.overloaded_fields.update(port=RandNum(3, 3)) if "port" in item.fieldtype else None,
    lambda item: setattr(item, "post_transforms", [bytes.upper]),
    lambda item: item.add_payload(b"more"),
    lambda item: item.add_underlayer(NodeOp(from_version_excluded=7)),
)
DUPLICATES = (lambda item: item.copy(), lambda item: next(iter(item)), fuzz)


def history(seed):
    """Edit and duplicate an item at random, and return what a user can see after each step."""
    rng = random.Random(seed)
    random.seed(seed)
    item = rng.choice(SOURCES)()
    if item.as_read is None:
        item.time = 1
    steps = []
    for _ in range(5):
        if rng.random() < 0.4:
            rng.choice(EDITS)(item)
        original, item = item, rng.choice(DUPLICATES)(item)
        steps.append((original, item))
    # Looking at an item takes away its shortcuts, so that has to wait until the end.
    return [(visible(item), item.parent is original.parent) for original, item in steps]


def visible(item):
    slots = [repr(getattr(item, slot)) for slot in SLOTS]
    try:
        built = bytes(item)
    except UnbuildableError as error:
        built = str(error)
    return repr(item.fields), repr(item.default_fields), type(item.underlayer), slots, built


def test_shortcuts_make_no_difference(monkeypatch):
    with_shortcuts = [history(seed) for seed in range(400)]
    monkeypatch.setattr(shortcuts, "_is_plain_layer", lambda _layer: False)
    for seed, expected in enumerate(with_shortcuts):
        assert history(seed) == expected, seed


@pytest.mark.skipif(bool(versioned_fields(NodeDigest)), reason="items with conditional fields have no shortcuts")
def test_copying_a_dissected_message_does_not_construct_its_items(monkeypatch):
    message = Chitchat(SYN)
    message.copy()  # the first copy may create the prototype
    monkeypatch.setattr(NodeDigest, "__init__", lambda *_, **__: pytest.fail("an item was constructed"))
    assert bytes(message.copy()) == SYN


def test_fuzzing_a_copy_leaves_the_defaults_of_other_items_alone():
    before = bytes(NodeDigest())
    fuzz(Chitchat(SYN).digest[0])
    assert bytes(NodeDigest()) == before


def test_editing_a_draw_leaves_its_fuzzed_template_alone():
    template = Chitchat() / fuzz(ChitchatSyn(digest=Chitchat(SYN).digest))
    next(iter(template)).digest[0].node_id = "edited"
    assert next(iter(template)).digest[0].node_id == Chitchat(SYN).digest[0].node_id


def test_fuzzing_a_dissected_operation_leaves_its_tag_alone():
    item = Chitchat(ACK).delta[1]
    assert bytes(fuzz(item)) == bytes(item)


def test_fuzzed_copy_of_a_draw_is_refused_rather_than_changing_with_each_build():
    with pytest.raises(UnbuildableError):
        bytes(next(iter(fuzz(next(iter(Chitchat() / ChitchatSyn()))))))
