# SPDX-License-Identifier: GPL-2.0-or-later
"""Hex and base64 values get valid values of other lengths."""

import base64
import json
import re

import pytest

from scapy_chitchat.fuzz.strategies.encodings import with_other_lengths
from scapy_chitchat.fuzz.strategies.keys import RealKeys
from scapy_chitchat.records.classes import KeyValueOp

KEY = bytes(range(224, 256))


def decode_unpadded(text):
    assert re.fullmatch(r"[\w-]+", text)
    return base64.urlsafe_b64decode(text + "==")


@pytest.mark.parametrize(
    ("value", "decode"),
    [
        (KEY.hex(), bytes.fromhex),
        (KEY.hex().upper(), bytes.fromhex),
        (f"0x{KEY.hex()}", lambda text: bytes.fromhex(text[2:])),
        (base64.b64encode(KEY).decode(), lambda text: base64.b64decode(text, validate=True)),
        (base64.urlsafe_b64encode(KEY).decode().rstrip("="), decode_unpadded),
    ],
)
def test_with_other_lengths_keeps_the_encoding_valid(value, decode):
    assert {len(decode(text)) for text in with_other_lengths(value)} == {1, 29, 31, 33, 35, 64}


@pytest.mark.parametrize("value", ["", "ready", "searcher-pool-a", "abcdef1", "a=", "Ready", "===="])
def test_with_other_lengths_ignores_ordinary_words(value):
    assert not list(with_other_lengths(value))


@pytest.mark.parametrize("wrap", [str, "ed25519:{}".format, lambda text: json.dumps({"key": text}).replace(" ", "")])
def test_shorter_and_longer_values_are_among_the_likeliest_deviations(wrap):
    deviations = RealKeys().learn([KeyValueOp("public_key", wrap(KEY.hex()), 1, "Set")])
    likely = {deviation.value for deviation in deviations if deviation.rank < 2}
    assert {wrap(KEY[:-3].hex()), wrap((KEY + bytes(3)).hex())} <= likely


def test_fixed_real_keys_do_not_get_other_lengths():
    deviations = RealKeys(is_fixed=True).learn([KeyValueOp("public_key", KEY.hex(), 1, "Set")])
    assert {deviation.value for deviation in deviations}.isdisjoint(with_other_lengths(KEY.hex()))
