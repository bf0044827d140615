# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that a new field isn't left out of the exported tables by accident. This doesn't need pyarrow."""

from typing import get_args

from scapy_chitchat.cluster import Event
from scapy_chitchat.export.schema import TABLES
from scapy_chitchat.records.classes import DeltaItem, Message, NodeDigest

NOT_EXPORTED: set[str] = set()
"""The fields that we have decided to leave out, such as "NodeDigest.zone"."""

RECORDS = {
    "messages": get_args(Message),
    "digest_entries": (NodeDigest,),
    "operations": get_args(DeltaItem),
}
LISTS_WITH_TABLES = {"digest", "delta"}


def test_every_field_has_a_column_or_is_left_out_on_purpose():
    missing = set()
    for table, records in RECORDS.items():
        exported = {column.name for column in TABLES[table]} | LISTS_WITH_TABLES
        for record in records:
            missing |= {f"{record.__name__}.{name}" for name in record.__struct_fields__ if name not in exported}
    missing -= NOT_EXPORTED
    assert not missing, (
        f"export leaves out {', '.join(sorted(missing))}. Add one column per field in scapy_chitchat/export/schema.py "
        "and compute its values in partition.py, or add the field to NOT_EXPORTED in this file."
    )


def test_every_field_of_an_event_has_a_column():
    assert set(Event.__struct_fields__) - {column.name for column in TABLES["events"]} == {"decimals"}
