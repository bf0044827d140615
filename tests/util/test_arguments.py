# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the checks that library functions apply to their arguments."""

from math import nan

import pytest

from scapy_chitchat.util.arguments import check_number, check_type, port_set


def test_check_type_error_names_the_argument_and_its_value():
    check_type("node", "a", str, "a string")
    with pytest.raises(TypeError, match=r"^node must be a string, not b'a'$"):
        check_type("node", b"a", str, "a string")


@pytest.mark.parametrize("value", [1, 2.5, 3])
def test_check_number_accepts_the_whole_range_including_its_bounds(value):
    check_number("speed", value, minimum=1, maximum=3)


@pytest.mark.parametrize("value", [0.9, 3.1, nan])
def test_check_number_rejects_values_outside_the_range(value):
    with pytest.raises(ValueError, match=f"speed must be from 1 to 3, not {value}"):
        check_number("speed", value, minimum=1, maximum=3)


def test_check_number_error_mentions_only_the_minimum_if_there_is_no_maximum():
    with pytest.raises(ValueError, match="at least 1, not 0"):
        check_number("speed", 0, minimum=1)


def test_check_number_rejects_a_string():
    with pytest.raises(TypeError, match="a number, not '2'"):
        check_number("speed", "2", minimum=1)


def test_check_number_with_whole_rejects_a_float():
    check_number("tries", 2, minimum=1, whole=True)
    with pytest.raises(TypeError, match="a whole number"):
        check_number("tries", 2.0, minimum=1, whole=True)


def test_port_set_accepts_any_iterable_or_none():
    assert port_set(iter([7280, 7281, 7280])) == {7280, 7281}
    assert port_set(None) == set()


@pytest.mark.parametrize("ports", [7280, "7280", [7280.0]], ids=repr)
def test_port_set_rejects_anything_but_a_collection_of_integers(ports):
    with pytest.raises(TypeError, match="ports must be"):
        port_set(ports)
