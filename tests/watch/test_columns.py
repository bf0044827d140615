# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests how a table that is too wide for the terminal is divided into pages."""

import pytest
from rich.cells import cell_len

from scapy_chitchat.watch.rows.base import TableColumn, row
from scapy_chitchat.watch.widgets.columns import pages
from scapy_chitchat.watch.widgets.table_lines import row_line


def lines_on_each_page(*texts, width=80):
    columns = [TableColumn("")] * len(texts)
    all_pages = pages([cell_len(text) for text in texts], width)
    return ["".join(text for text, _ in row_line(row((), *texts), columns, page)).rstrip() for page in all_pages]


def test_number_that_does_not_fit_moves_to_the_next_page_with_the_name():
    assert lines_on_each_page("name", "x" * 68, "1,234,567") == ["name  " + "x" * 68, "name  1,234,567"]


@pytest.mark.parametrize("first_character", ["Ā", "一"], ids=["narrow", "wide"])
@pytest.mark.parametrize("width", [80, 81])
def test_long_value_continues_over_several_pages_without_losing_a_character(first_character, width):
    value = "".join(chr(ord(first_character) + number) for number in range(200))
    lines = lines_on_each_page("key", value, width=width)
    assert max(map(cell_len, lines)) <= width
    assert set(value) - set("".join(lines)) == set()
