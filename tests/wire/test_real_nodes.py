# SPDX-License-Identifier: GPL-2.0-or-later
"""Compares the layers with real nodes: with their captured traffic, their recorded verdicts, and a live decoder."""

from itertools import islice

import pytest
from scapy.packet import Padding, Raw

from scapy_chitchat import Chitchat, KeyValueOp, Malformed, NodeDigest, NodeOp, read_messages
from scapy_chitchat.wire.conditions import inner
from scapy_chitchat.wire.lists.items_field import ItemsField
from tests.support.captures import THREE_NODES_PCAP
from tests.support.debug_text import parse, to_debug_form
from tests.support.layer_values import layer_values
from tests.support.packets import EVAL_NAMESPACE
from tests.support.releases import NEWEST
from tests.support.verdicts import comparable
from tests.wire.samples import first_error

# --- captures ---


def rebuilt_from_values(packet):
    """Return a handmade copy of a body or an item, without anything that dissection saved besides its values."""
    values = {}
    for name, value in packet.fields.items():
        is_list = isinstance(inner(packet.get_field(name)), ItemsField)
        values[name] = [rebuilt_from_values(item) for item in value] if is_list else value
    return type(packet)(**values)


def one_message_per_shape(capture):
    """Return the first message of each header and size. Most of the others only differ in their heartbeats."""
    messages = {}
    for captured in read_messages(capture):
        messages.setdefault((captured.data[:4], len(captured.data)), captured)
    return list(messages.values())


def test_captured_messages_can_be_rebuilt_from_their_values_and_command(capture):
    for captured in one_message_per_shape(capture):
        message, where = Chitchat(captured.data), f"frame {captured.frame}"
        assert [layer for layer in (Raw, Padding, Malformed) if layer in message] == [], where
        assert bytes(message) == captured.data, where
        assert bytes(Chitchat(version=message.version) / rebuilt_from_values(message.payload)) == captured.data, where

        command = message.command()
        assert "blocks" not in command, where
        evaluated = eval(command, EVAL_NAMESPACE)
        assert evaluated == message, where
        assert bytes(evaluated) == captured.data, where


def test_real_node_reads_edited_messages_as_the_layers_show_them(ask_oracle):
    messages = [Chitchat(captured.data) for captured in islice(read_messages(THREE_NODES_PCAP), 30)]
    for message in messages:
        if "digest" in message.payload.fieldtype:
            message.digest.append(NodeDigest(node_id="zzz", generation_id=5, ip="::5", heartbeat=9))
            message.digest[0].node_id += "-longer"
        if "delta" in message.payload.fieldtype:
            message.delta += [NodeOp(node_id="new"), KeyValueOp(key="k", value="é" * 9000, version=2**64 - 1)]

    datagrams = [bytes(message) for message in messages]
    for message, data, answer in zip(messages, datagrams, ask_oracle(datagrams), strict=True):
        assert parse(answer["debug"]) == to_debug_form(layer_values(message))
        assert bytes(Chitchat(data)) == data


# --- recorded verdicts ---

SEQUENCE_ERRORS = ("kv version should", "received a key-value", "Condition failed")
"""How a node rejects well-formed operations that are in the wrong order. The layers don't check for that."""


@pytest.fixture(scope="module")
def verdicts_on_datagrams(verdicts):
    """All verdicts except the one on an empty datagram, which Scapy would take as a request for a new packet."""
    return [verdict for verdict in verdicts if verdict["hex"]]


def test_accepted_messages_dissect_to_the_values_that_the_node_read(verdicts_on_datagrams):
    accepted = [verdict for verdict in verdicts_on_datagrams if verdict[NEWEST]]
    assert len(accepted) > 1000
    for verdict in accepted:
        message = Chitchat(bytes.fromhex(verdict["hex"]))
        assert first_error(message) is None, verdict["hex"]
        assert to_debug_form(layer_values(message)) == parse(verdict[NEWEST]), verdict["hex"]


@pytest.fixture(scope="module")
def dropped_messages(verdicts_on_datagrams):
    """The dissected messages that a node dropped because of their format."""
    return [
        Chitchat(bytes.fromhex(verdict["hex"]))
        for verdict in comparable(verdicts_on_datagrams)
        if not verdict[NEWEST] and not verdict[f"{NEWEST}_error"].startswith(SEQUENCE_ERRORS)
    ]


def test_dropped_messages_have_trouble_with_a_code_reason_and_offset(dropped_messages):
    assert len(dropped_messages) > 1000
    for message in dropped_messages:
        error, where = first_error(message), message.original.hex()
        assert error is not None, where
        assert error.code != "", where
        assert error.reason != "", where
        assert error.offset >= 0, where


def test_repr_shows_malformed_for_every_kind_of_error(dropped_messages):
    one_per_kind = {}
    for message in dropped_messages:
        error = first_error(message)
        one_per_kind[type(message.payload), error.code, error.stream, error.reason.split()[0]] = message

    malformed = [message for message in one_per_kind.values() if Malformed in message]
    assert len(malformed) > 30
    assert [message.original.hex() for message in malformed if "<Malformed" not in repr(message)] == []


@pytest.mark.long
def test_recorded_messages_round_trip_even_if_invalid(verdicts_on_datagrams):
    for verdict in verdicts_on_datagrams:
        message = Chitchat(bytes.fromhex(verdict["hex"]))
        for same in (message, message.copy(), eval(message.command(), EVAL_NAMESPACE)):
            assert bytes(same).hex() == verdict["hex"]
