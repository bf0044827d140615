# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for escaping, shortening and matching text, and for parsing durations."""

import json
import sys

import msgspec
import pytest

from scapy_chitchat.util.text import (
    as_patterns,
    counted,
    either,
    harmless_json,
    matches,
    natural_order,
    one_line,
    parse_duration,
    printable,
    short_names,
    without_middle,
)

# --- escaping ---


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        pytest.param("héé 日本", "héé 日本", id="printable text"),
        pytest.param("\x1b[31m", r"\x1b[31m", id="colour code"),
        pytest.param("a\nb", r"a\nb", id="newline"),
        pytest.param("\u202e", r"\u202e", id="right-to-left override"),
        pytest.param("\udcff", r"\udcff", id="lone surrogate"),
        pytest.param(r"a\n", r"a\\n", id="backslash"),
    ],
)
def test_printable_escapes_unprintable_characters_and_backslashes(text, expected):
    assert printable(text) == expected


def test_one_line_does_not_escape_already_escaped_text_again():
    assert one_line(printable("\x1b") + "\n") == r"\x1b\n"


@pytest.mark.parametrize(
    "invisible", ["\u200b", "\ufeff", "\U000e0041", "\u2060", "\xad", "\x7f", "\x85", "\u202e"], ids=ascii
)
def test_harmless_json_escapes_invisible_characters(invisible):
    text = f"é{invisible}😀"
    escaped = harmless_json(msgspec.json.encode(text)).decode()
    assert escaped.isprintable(), ascii(escaped)
    assert "é" in escaped
    assert json.loads(escaped) == text


@pytest.mark.parametrize("offset", range(3))
def test_harmless_json_keeps_long_japanese_text_whole(offset):
    encoded = msgspec.json.encode("x" * offset + "日" * 30_000)
    assert harmless_json(encoded) == encoded


def test_harmless_json_escapes_delete_in_otherwise_plain_ascii():
    assert harmless_json(b'"a\x7f"') == rb'"a\u007f"'


@pytest.mark.long
def test_harmless_json_escapes_the_same_characters_as_printable():
    below_surrogates, above_surrogates = range(0x20, 0xD800), range(0xE000, sys.maxunicode + 1)
    all_characters = "".join(map(chr, [*below_surrogates, *above_surrogates]))
    escaped = harmless_json(msgspec.json.encode(all_characters)).decode()
    assert json.loads(escaped) == all_characters
    assert set(escaped) == set(printable(all_characters))


# --- wording ---


def test_counted_uses_the_singular_only_for_1():
    assert [counted(number, "key") for number in (0, 1, 2)] == ["0 keys", "1 key", "2 keys"]


def test_counted_accepts_an_irregular_plural():
    assert counted(2, "entry", "entries") == "2 entries"


def test_counted_separates_thousands():
    assert counted(1201, "key") == "1,201 keys"


def test_either_joins_quoted_values_with_or():
    assert either(["a", "b"]) == "'a' or 'b'"


# --- durations ---


@pytest.mark.parametrize(
    ("text", "seconds"), [("2.5", 2.5), ("1e2", 100), ("500ms", 0.5), ("40s", 40), ("10m", 600), ("1.5h", 5400)]
)
def test_parse_duration_converts_units_to_seconds(text, seconds):
    assert parse_duration(text) == seconds


@pytest.mark.parametrize("text", ["", "s", "ms", "1d", "1m30s", "ten"])
def test_parse_duration_rejects_invalid_strings(text):
    with pytest.raises(ValueError, match="is not a duration"):
        parse_duration(text)


# --- shortening ---


def test_without_middle_shortens_only_text_that_is_too_long():
    assert without_middle("abcdefghi", max_length=9) == "abcdefghi"
    assert without_middle("abcdefghij", max_length=9) == "ab…efghij"


@pytest.mark.parametrize(
    ("template", "max_length"),
    [
        pytest.param("quickwit-indexer-{}.quickwit-headless.default", 14, id="number before the domain"),
        pytest.param("quickwit-indexer-{}.quickwit-headless.default (earlier)", 24, id="mark after the domain"),
        pytest.param("quickwit-production-indexer-7d9f8b6c5-{}", 14, id="no domain"),
        pytest.param("node-of-a-long-name.{}", 16, id="number in the domain"),
    ],
)
def test_short_names_keeps_long_names_distinct(template, max_length):
    names = [template.format(number) for number in range(20)]
    shortened = short_names([*names, "node-1"], max_length)
    assert len(set(shortened.values())) == 21
    assert max(map(len, shortened.values())) <= max_length
    assert shortened["node-1"] == "node-1"


def test_short_names_drops_the_domain_and_then_the_shared_first_word():
    names = ["quickwit-indexer-0.quickwit-headless.default", "quickwit-searcher-12.quickwit-headless.default"]
    assert list(short_names(names, max_length=30).values()) == ["quickwit-indexer-0…", "quickwit-searcher-12…"]
    assert list(short_names(names, max_length=14).values()) == ["indexer-0…", "searcher-12…"]


# --- patterns ---


def test_matches_supports_star_and_question_mark():
    assert matches("node-*", "node-12")
    assert matches("node-?", "node-1")
    assert not matches("node-?", "node-12")


def test_matches_treats_brackets_literally():
    assert matches("[::1]:72?0", "[::1]:7280")
    assert not matches("node[1]", "node1")


def test_matches_needs_only_one_of_several_patterns():
    assert matches(["a", "b"], "b")
    assert not matches(["a", "b"], "c")


def test_no_pattern_matches_none():
    assert not matches("*", None)


@pytest.mark.parametrize(("patterns", "expected"), [("", []), ("a*", ["a*"]), (["a", "b"], ["a", "b"])], ids=repr)
def test_as_patterns_turns_a_string_into_a_sequence(patterns, expected):
    assert list(as_patterns(patterns)) == expected


def test_sort_key_stays_small_for_a_name_with_many_numbers():
    stem = "ab300" * 13_000
    assert len(natural_order(stem)) < 200
    assert natural_order(stem + "a") < natural_order(stem + "b")
