# SPDX-License-Identifier: GPL-2.0-or-later
"""The dissector adds only what somebody asks for where nobody sees the tree: that must be what a visible tree has."""

from __future__ import annotations

import itertools
import re
from collections.abc import Sequence
from pathlib import Path

import pytest

from scapy_chitchat import (
    Chitchat,
    ChitchatAck,
    ChitchatBadCluster,
    ChitchatSyn,
    ChitchatSynAck,
    KeyValueOp,
    NodeDigest,
    NodeOp,
    SetMaxVersionOp,
)
from tests.support.capture_files import write_datagrams
from tests.support.mutator import Mutator
from tests.support.tsharks import LUA_DISSECTOR, Tshark, every_tshark, last_tshark

pytestmark = pytest.mark.long

FIELDS = re.findall(r'ProtoField\.\w+\("(chitchat\.[\w.]+)"', LUA_DISSECTOR.read_text(encoding="utf-8"))
DEPEND_ON_LATER_FRAMES = tuple(
    f"chitchat.{name}" for name in ("src", "dst", "node_id", "finding", "exchange_id", "copy_of")
)
"""How the fields begin of which a second look may know more than the first."""
ASKED = [
    "chitchat.malformed.load",
    "chitchat.key_value_op.key",
    "chitchat.node_digest.node_id",
    "chitchat.finding.detail",
]


def messages(mutations: int) -> list[bytes]:
    """Of every type and version: some twice in a row, some refused, some with things to know; then mutated ones."""
    digest = [
        NodeDigest(node_id=name, generation_id=1_800_000_000, ip="10.0.0.1", heartbeat=7) for name in ("a", "b", "ü")
    ]
    delta = [
        NodeOp(node_id="a", generation_id=1_800_000_000, last_gc_version=3),
        KeyValueOp(key="k", value="v", version=4),
        KeyValueOp(key="é", value="\x00", version=5),
        NodeOp(node_id="b", ip="::1", ip_version=6),
        SetMaxVersionOp(max_version=9),
    ]
    found = []
    for version in (0, 1):
        head = Chitchat(version=version)
        syn = bytes(head / ChitchatSyn(cluster_id="prod", digest=digest))
        ack = bytes(head / ChitchatAck(delta=delta))
        found += [syn, syn, bytes(head / ChitchatSyn(cluster_id="prod", digest=digest[::-1])), syn]
        found += [
            bytes(head / ChitchatSynAck(digest=digest, delta=delta[1 - version :])),
            ack,
            ack,
            ack[:-9],
            ack + b"?",
        ]
        found += [bytes(head / ChitchatBadCluster())]
    mutator = iter(Mutator(5))
    return found + [next(mutator)[1][:1400] for _ in range(mutations)]


def values(tshark: Tshark, capture: Path, fields: Sequence[str], *options: str) -> dict[str, list[str]]:
    """All values of some fields in each frame, as columns of the packet list have them."""
    columns = ",".join(f'"{field}","%Cus:{field}:0:R"' for field in fields)
    lines = tshark.run(capture, "-T", "tabs", "-o", f'gui.column.format:"No.","%m",{columns}', "-P", *options).split(
        "\n"
    )
    if "-V" in options:
        lines = [line for line, below in itertools.pairwise(lines) if below.startswith("Frame ")]
    _, *found = zip(*(line.split("\t") for line in lines if line), strict=True)
    return {field: list(column) for field, column in zip(fields, found, strict=True)}


def check(tshark: Tshark, capture: Path, fields: Sequence[str]) -> dict[str, list[str]]:
    """Compare what each field has when it alone is asked for with what all have in a visible tree. Gives the latter."""
    shown = values(tshark, capture, fields, "-V")
    for field in fields:
        assert values(tshark, capture, [field])[field] == shown[field], field
    again = values(tshark, capture, fields, "-2")
    assert again == values(tshark, capture, fields, "-2", "-V"), "second look"
    assert [
        field for field in fields if again[field] != shown[field] and not field.startswith(DEPEND_ON_LATER_FRAMES)
    ] == []
    return shown


@every_tshark
def test_single_column_matches_the_full_tree_on_the_first_pass(tshark: Tshark, tmp_path: Path) -> None:
    shown = check(tshark, write_datagrams(tmp_path / "all.pcap", messages(20)), ASKED)
    assert all(any(column) for column in shown.values())


@last_tshark
def test_each_field_as_the_only_column_matches_the_full_tree(tshark: Tshark, tmp_path: Path) -> None:
    assert len(FIELDS) > 50
    check(tshark, write_datagrams(tmp_path / "all.pcap", messages(300)), FIELDS)
