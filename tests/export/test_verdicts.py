# SPDX-License-Identifier: GPL-2.0-or-later
"""The tables say of every message what a real node said of it."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from scapy_chitchat import DecodeError, decode
from scapy_chitchat.capture import CapturedMessage, Datagram
from scapy_chitchat.export.exporting import export
from tests.support.exports import read_table


def test_error_column_is_set_exactly_when_a_real_node_drops_the_message(
    verdicts: list[dict[str, Any]], tmp_path: Path
) -> None:
    messages = (
        CapturedMessage(Datagram(1, 0, 0, "10.0.0.1", 7280, "10.0.0.2", 7280, bytes.fromhex(row["hex"]), cut=False))
        for row in verdicts
    )
    export(messages, str(tmp_path), ["messages"])
    errors = {row["message"]: row.get("error") for row in read_table(tmp_path, "messages")}
    assert len(errors) == len(verdicts)
    for number, row in enumerate(verdicts, 1):
        assert errors[number] == _code(bytes.fromhex(row["hex"])), row["hex"]
        assert (errors[number] is None) == (row["0.13"] is not None), row["hex"]


def _code(data: bytes) -> str | None:
    try:
        decode(data)
    except DecodeError as error:
        return error.code
    return None
