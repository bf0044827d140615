# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the table of keys that ``probe`` prints. Probing itself is tested in tests/node."""

import re

import pytest

from scapy_chitchat.cli.commands.probe import MAX_CHARACTERS, _key_row, _print_omitted
from scapy_chitchat.node.members import KeyValue
from scapy_chitchat.node.probing.answers import ToldMember

LONGEST_VALUE = "v" * MAX_CHARACTERS


def value_cell(value, *, cut):
    _node_id, _key, cell, *_ = _key_row(ToldMember("a", "127.0.0.1:7280"), KeyValue("k", value), cut=cut)
    return cell


def test_key_row_keeps_a_value_of_the_maximum_length():
    assert value_cell(LONGEST_VALUE, cut=True) == LONGEST_VALUE


def test_key_row_truncates_a_longer_value_and_gives_its_length():
    assert value_cell(LONGEST_VALUE + "x", cut=True) == f"{LONGEST_VALUE}… ({MAX_CHARACTERS + 1:,} characters)"


def test_key_row_without_cut_keeps_a_long_value():
    assert value_cell(LONGEST_VALUE + "x", cut=False) == LONGEST_VALUE + "x"


@pytest.mark.parametrize(("count", "printed_numbers"), [(0, []), (1, ["1"]), (1200, ["1,200"])])
def test_print_omitted_prints_a_line_with_the_count_unless_it_is_0(count, printed_numbers):
    lines = []
    _print_omitted(lines.append, count, "key")
    assert [re.search(r"\d[\d,]*", line)[0] for line in lines] == printed_numbers
