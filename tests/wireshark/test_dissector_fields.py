# SPDX-License-Identifier: GPL-2.0-or-later
"""What Wireshark tells a person who looks for a field: its label, its meaning, how it is shown, what its values are."""

from __future__ import annotations

from collections import defaultdict
from pathlib import Path

from scapy_chitchat import Chitchat, ChitchatSyn, NodeDigest
from scapy_chitchat.wire.layers import KeyValueOp
from scapy_chitchat.wire.protocol import BlockType, DeletionStatus, DeltaOpTag, MessageType, ProtocolVersion
from scapy_chitchat.wireshark.experts import EXPERTS
from tests.support.capture_files import write_datagrams
from tests.support.tsharks import Tshark, every_dissector

ENUMERATIONS = {
    "version": ProtocolVersion, "type": MessageType, "block.type": BlockType, "key_value_op.status": DeletionStatus,
    "node_op.tag": DeltaOpTag, "key_value_op.tag": DeltaOpTag, "set_max_version_op.tag": DeltaOpTag,
}  # fmt: skip


@every_dissector
def test_field_labels_are_in_title_case(tshark: Tshark) -> None:
    findings = {f"chitchat.{code.replace('-', '_')}" for code in EXPERTS}
    fields = {name: (label, meaning) for _, label, name, _, _, _, _, meaning in tshark.glossary("fields")}
    own = {name: said for name, said in fields.items() if name not in findings}
    assert len(own) > 40
    assert [name for name, (_, meaning) in own.items() if not meaning.endswith(".")] == []
    assert [label for label, _ in own.values() if not label.istitle() and "I" not in label and "GC" not in label] == []
    assert fields["chitchat.node_digest.node_id_len"][0] == "Node ID Length"
    assert fields["chitchat.key_value_op.status"][1] == KeyValueOp.field_docs["status"]


@every_dissector
def test_magic_is_the_only_number_shown_in_hexadecimal(tshark: Tshark) -> None:
    bases = {name: base for _, _, name, form, _, base, *_ in tshark.glossary("fields") if form.startswith("FT_UINT")}
    assert bases.pop("chitchat.magic") == "BASE_HEX"
    assert set(bases.values()) == {"BASE_DEC"}


@every_dissector
def test_generation_time_is_only_shown_for_unix_times_in_seconds_or_nanoseconds(tshark: Tshark, tmp_path: Path) -> None:
    born = [0, 5, 1700000000, 1700000000554549624, 17000000005, 1700000000554, 2**64 - 1]
    entries = [NodeDigest(generation_id=each) for each in born]
    capture = write_datagrams(tmp_path / "born.pcap", [bytes(Chitchat() / ChitchatSyn(digest=entries))])
    said = tshark.run(capture, "-T", "fields", "-E", "aggregator=|", "-e", "chitchat.node_digest.generation_time")
    dates = said.strip().split("|")
    assert len(dates) == 2
    assert "22:13:20.000000000" in dates[0]
    assert "22:13:20.554549624" in dates[1]
    assert tshark.run(capture, "-Y", 'chitchat.node_digest.generation_time >= "2023-11-14 22:13:20.5Z"')


@every_dissector
def test_value_names_match_the_protocol_enums(tshark: Tshark) -> None:
    found: dict[str, dict[int, str]] = defaultdict(dict)
    for _, name, value, called in tshark.glossary("values"):
        if value.isdecimal():  # the others are units
            found[name.removeprefix("chitchat.")][int(value)] = called
    assert found == {name: {int(each): each.name for each in values} for name, values in ENUMERATIONS.items()}
