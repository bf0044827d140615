# SPDX-License-Identifier: GPL-2.0-or-later
"""The layers against captures of real nodes, their verdicts, and a node itself."""

from __future__ import annotations

from collections.abc import Callable
from itertools import islice
from pathlib import Path
from typing import Any

import pytest
from scapy.packet import Packet, Padding, Raw

from scapy_chitchat import (
    Chitchat,
    KeyValueOp,
    Malformed,
    NodeDigest,
    NodeOp,
    read_messages,
)
from scapy_chitchat.wire.conditions import inner
from scapy_chitchat.wire.lists import ItemsField
from tests.support.captures import frame_limit
from tests.support.debug_text import parse, to_debug_form
from tests.support.layer_values import layer_values
from tests.support.packets import EVAL_NAMESPACE


def from_values_alone(message: Packet) -> Packet:
    """A new message that has this one's values and nothing computed."""
    return Chitchat(version=message.version) / anew(message.payload)


def anew(packet: Packet) -> Packet:
    values: dict[str, Any] = {}
    for field in packet.fields_desc:
        if field.name in packet.fields:
            value = packet.fields[field.name]
            values[field.name] = [anew(item) for item in value] if isinstance(inner(field), ItemsField) else value
    return type(packet)(**values)


def test_captured_messages_can_be_rebuilt_from_their_values_and_command(capture: Path) -> None:
    for captured in islice(read_messages(capture), frame_limit(capture)):
        message = Chitchat(captured.data)
        strays = [stray for stray in (Raw, Padding, Malformed) if message.haslayer(stray)]
        assert strays == [], captured.frame
        assert bytes(message) == captured.data, captured.frame
        assert bytes(from_values_alone(message)) == captured.data, captured.frame
        command = message.command()
        assert "blocks" not in command, captured.frame
        assert bytes(eval(command, EVAL_NAMESPACE)) == captured.data, captured.frame


def test_accepted_messages_dissect_to_the_values_that_the_node_read(verdicts: list[dict[str, Any]]) -> None:
    taken = [row for row in verdicts if row["0.13"]]
    assert len(taken) > 1000
    for row in taken:
        message = Chitchat(bytes.fromhex(row["hex"]))
        assert to_debug_form(layer_values(message)) == parse(row["0.13"])
        assert message.trouble is None
        assert message.payload.trouble is None


BY_SEQUENCE = ("kv version should", "received a key-value", "Condition failed")
"""What a node says of operations that are well-formed each, but not as a sequence."""


def test_dropped_messages_have_trouble_with_a_code_reason_and_offset(verdicts: list[dict[str, Any]]) -> None:
    for row in verdicts:
        data = bytes.fromhex(row["hex"])
        if row["0.13"] or row["0.13_error"].startswith(BY_SEQUENCE) or not data:
            continue
        message = Chitchat(data)
        trouble = message.trouble or message.payload.trouble
        assert trouble.code, row["hex"]
        assert trouble.reason, row["hex"]
        assert trouble.offset >= 0, row["hex"]


@pytest.mark.long
def test_recorded_messages_round_trip_even_if_invalid(verdicts: list[dict[str, Any]]) -> None:
    for row in verdicts:
        data = bytes.fromhex(row["hex"])
        if not data:
            continue  # Scapy takes no bytes for a new packet
        message = Chitchat(data)
        assert bytes(message) == data
        assert bytes(message.copy()) == data
        assert bytes(eval(message.command(), EVAL_NAMESPACE)) == data


def test_real_node_reads_edited_messages_as_the_layers_show_them(
    ask_oracle: Callable[[list[bytes]], list[dict[str, Any]]], captures: list[Path]
) -> None:
    edited = []
    for captured in list(read_messages(captures[0]))[:200]:
        message = Chitchat(captured.data)
        if "digest" in message.payload.fieldtype:
            message.payload.digest.append(NodeDigest(node_id="zzz", generation_id=5, ip="::5", heartbeat=9))
            message.payload.digest[0].node_id += "-longer"
        if "delta" in message.payload.fieldtype:
            message.payload.delta += [NodeOp(node_id="new"), KeyValueOp(key="k", value="é" * 9000, version=2**64 - 1)]
        edited.append(message)
    for message, answer in zip(edited, ask_oracle(list(map(bytes, edited))), strict=True):
        assert parse(answer["debug"]) == to_debug_form(layer_values(message))
        assert bytes(Chitchat(bytes(message))) == bytes(message)
