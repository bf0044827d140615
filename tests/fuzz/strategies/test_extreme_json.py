# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that the fuzzer can derive wrong values from any JSON that a node publishes."""

import sys
from itertools import islice

import pytest

from scapy_chitchat.fuzz.strategies.differences import difference
from scapy_chitchat.fuzz.strategies.wrong_values import wrong_values


def assert_wrong_values_can_be_sent_and_described(value, count):
    wrongs = list(islice(wrong_values(value), count))
    assert wrongs
    for wrong in wrongs:
        wrong.text.encode()
        difference(value, wrong.text).encode()


@pytest.mark.parametrize(
    "value",
    ["[1e-7]", "[1e300]", "[1e999]", "[NaN]", '{"a":-Infinity}', f"[{'9' * 4300}]", '["\\ud800"]', '{"\\ud800":1}'],
    ids=lambda value: value[:20],
)
def test_json_with_an_unusual_number_or_string_gets_wrong_values(value):
    assert_wrong_values_can_be_sent_and_described(value, 100)


def test_json_nested_around_the_recursion_limit_gets_wrong_values():
    for depth in range(sys.getrecursionlimit() - 150, sys.getrecursionlimit() + 20, 10):
        assert_wrong_values_can_be_sent_and_described("[" * depth + "]" * depth, 30)
