# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that packets pickled by 1.8.1 still work. pickled_packets.py shows how each of them was made."""

import json
import pickle

import pytest
from scapy.layers.inet import IP, UDP
from scapy.layers.l2 import Ether

from scapy_chitchat import decode
from tests.released.pickled_packets import UNBUILDABLE, describe, outcome_of
from tests.support.released import RELEASED_FOLDER

FOLDER = RELEASED_FOLDER / "pickles"

EXPECTED = {row["name"]: row for row in map(json.loads, (FOLDER / "expected.jsonl").read_text("utf-8").splitlines())}
"""What 1.8.1 got when it unpickled each sample, and when it edited the result."""

GAP_ADDED = {
    "partial-first-fragment-frame": ([], "Malformed block-short"),
    "partial-first-fragment": ([], "Malformed block-short"),
    "partial-between-items-frame": (["NodeOp n", "KeyValueOp a 1"], "Malformed block-short"),
    "partial-between-items": (["NodeOp n", "KeyValueOp a 1"], "Malformed block-short"),
    "partial-no-items": ([], "Malformed block-short"),
    "partial-v1-digest": ([], "Malformed block-short"),
    "partial-edited": (["NodeOp n", "KeyValueOp a 1"], None),
    "partial-replaced": (["NodeOp n", "KeyValueOp a 1"], None),
    "invalid-bad-block-type": (["NodeOp n", "KeyValueOp a 1", "KeyValueOp b 2"], "Malformed bad-block-type"),
}
"""The samples with an incomplete list that looked complete in 1.8.1, and that ends in a gap once it is loaded.

Each has the items before the gap, and the label of the gap in the built message, or None if it can't be built.
"""

LENGTHS_UNSET = "edited-resized-frame"
"""The sample whose lengths and checksums were stale in 1.8.1."""

FUZZED = ["fuzzed-items", "fuzzed-lists"]


def unpickle(name, folder=FOLDER):
    data = (folder / f"{name}.pickle").read_bytes()
    return pickle.loads(data)


def pickle_again(name):
    return pickle.loads(pickle.dumps(unpickle(name)))


def unpickle_and_copy(name):
    return unpickle(name).copy()


LOADERS = [unpickle, pickle_again, unpickle_and_copy]


def test_every_sample_is_tested():
    assert {path.stem for path in FOLDER.glob("*.pickle")} == {*EXPECTED, *FUZZED}


def remove_added_gap(description):
    """Remove the gap from the end of the delta, or of a Syn's digest, in the result of ``describe``."""
    body = next(layer for layer in description["fields"] if "delta" in layer or "digest" in layer)
    (gap,) = body.get("delta", body.get("digest")).pop()
    assert (gap["layer"], gap["load"]) in [("NotDissected", ""), ("Malformed", "")]


def fields_in(values):
    """Yield the layer and the name of each field in the result of ``values_of``."""
    if isinstance(values, dict):
        yield from ((values["layer"], name) for name in values)
        values = list(values.values())
    if isinstance(values, list):
        for value in values:
            yield from fields_in(value)


RELEASED_FIELDS = {field for row in EXPECTED.values() for field in fields_in(row["packet"]["fields"])}


def without_new_fields(values):
    """Remove the fields that a later protocol version has added from the result of ``values_of``."""
    if isinstance(values, list):
        return [without_new_fields(value) for value in values]
    if not isinstance(values, dict):
        return values
    names = [name for name in values if name == "layer" or (values["layer"], name) in RELEASED_FIELDS]
    return {name: without_new_fields(values[name]) for name in names}


def expected_edits(name):
    """Return what each edit sent in 1.8.1. If the list has gained a gap, removing that is what drops the rest."""
    edits = EXPECTED[name]["edits"]
    if name not in GAP_ADDED:
        return edits
    items, gap = GAP_ADDED[name]
    unchanged = ", ".join([*items, gap]) if gap else UNBUILDABLE
    return edits | {
        "pop": ", ".join(items),
        "clear": "",
        "assign a copy": unchanged,
        "del the blocks": unchanged,
        "drop the last block": UNBUILDABLE,
        "rename the first node": UNBUILDABLE if items else unchanged,  # a gap has no name to change
    }


@pytest.mark.parametrize("name", [name for name in EXPECTED if name != LENGTHS_UNSET])
def test_packet_has_the_same_bytes_values_and_findings(name):
    for load in LOADERS:
        description = describe(load(name))
        if name in GAP_ADDED:
            remove_added_gap(description)
        expected = EXPECTED[name]["packet"]
        assert description | {"fields": without_new_fields(description["fields"])} == expected, load.__name__


@pytest.mark.parametrize("load", LOADERS)
def test_frame_with_stale_lengths_has_the_same_message_and_is_valid(load):
    stale = Ether(bytes.fromhex(EXPECTED[LENGTHS_UNSET]["packet"]["bytes"]))
    del stale[IP].len, stale[IP].chksum, stale[UDP].len, stale[UDP].chksum
    message = bytes(stale[UDP].payload)  # the stale lengths turn the end of the message into padding
    stale[UDP].remove_payload()

    frame = load(LENGTHS_UNSET)
    assert bytes(frame) == bytes(stale / message)
    assert frame.wirelen is None


@pytest.mark.parametrize("name", [name for name, row in EXPECTED.items() if any(row["edits"].values())])
def test_edits_send_the_same_items_or_are_rejected(name):
    edits = expected_edits(name)
    for load in LOADERS:
        assert {edit: outcome_of(edit, load(name)) for edit in edits} == edits, load.__name__


@pytest.mark.parametrize("load", LOADERS)
@pytest.mark.parametrize("name", FUZZED)
def test_fuzzed_packet_is_still_random(name, load):
    packet = load(name)
    assert len({bytes(packet) for _ in range(10)}) > 1


def test_item_can_be_put_in_another_message():
    message = unpickle("crafted-set-versions")
    item = unpickle("dissected-item")
    message.delta[1:] = [item]
    _, op = decode(bytes(message)).delta
    assert (op.key, op.value, op.version) == (item.key, item.value, item.version)


def test_fuzzed_item_keeps_the_values_that_were_set():
    packet = unpickle("fuzzed-items")
    assert {next(iter(packet)).delta[1].key for _ in range(10)} == {"a"}


@pytest.mark.parametrize("version", ["1.8.1", "2.0.0"])
def test_packet_with_none_in_its_numbers_keeps_its_bytes(version):
    packet, sent = pickle.loads((RELEASED_FOLDER / "pickles-with-none" / f"{version}.pickle").read_bytes())
    assert bytes(packet) == bytes(pickle.loads(pickle.dumps(packet))) == sent
