# SPDX-License-Identifier: GPL-2.0-or-later
"""The order of JSON fields doesn't make a value look new."""

import pytest

from scapy_chitchat.fuzz.strategies.field_order import with_sorted_fields
from scapy_chitchat.fuzz.strategies.keys import RealKeys
from scapy_chitchat.fuzz.strategies.wrong_values import wrong_values
from scapy_chitchat.fuzz.targets.readiness import Startup, StartupWatch, translator
from scapy_chitchat.records.classes import KeyValueOp

REORDERED = [
    ('{"a":1,"b":"x"}', '{"b":"x","a":1}'),
    ('{"a": 1, "b": "}, {"}', '{"b": "}, {", "a": 1}'),
    ('[{"m":{"a":1,"b":[true,{"c":2,"d":null}]}}]', '[{"m":{"b":[true,{"d":null,"c":2}],"a":1}}]'),
    (r'{"inner":"{\"a\":1,\"b\":true}"}', r'{"inner":"{\"b\":true,\"a\":1}"}'),
    ('v1:{"a":1,"b":"x"}', 'v1:{"b":"x","a":1}'),
]


@pytest.mark.parametrize(("first", "second"), REORDERED)
def test_reordered_json_value_gets_no_new_deviations(first, second):
    real = RealKeys()
    assert real.learn([KeyValueOp("meta", first, 1, "Set")])
    assert real.learn([KeyValueOp("meta", second, 1, "Set")]) == []
    assert real.values == {"meta": first}
    assert real.learn([KeyValueOp("meta", second.replace("1", "7"), 1, "Set")]) == []


@pytest.mark.parametrize(("first", "second"), REORDERED)
def test_late_key_is_recognized_with_its_fields_in_another_order(first, second):
    startup = Startup()
    watch = StartupWatch(startup, {})
    assert watch.see({"meta": first}, 2.0)
    watch.restart({})
    assert not watch.see({"meta": second}, 2.0)
    assert startup.is_over({"meta": second}, 1.0)


@pytest.mark.parametrize(
    ("first", "second"),
    [
        ('{"state":"on"}', '{"state":"no"}'),
        ('{"a":"x","b":"y"}', '{"a":"y","b":"x"}'),
        ('{"a":["x","y"]}', '{"a":["y","x"]}'),
        ('{"a":{"b":1},"c":1}', '{"a":{"b":1,"c":1}}'),
    ],
)
def test_with_sorted_fields_keeps_different_values_different(first, second):
    assert with_sorted_fields(first) != with_sorted_fields(second)


@pytest.mark.parametrize("text", ["{", "}{", '{"a', '{"{\\', "{" * 10_000])
def test_with_sorted_fields_leaves_invalid_json_unchanged(text):
    assert with_sorted_fields(text) == text


def test_translator_matches_ids_by_field_name():
    old, new = '{"run":"01JAAAAAAA","disk":"01JBBBBBBB"}', '{"disk":"01JDDDDDDD","run":"01JCCCCCCC"}'
    assert translator({"meta": old}, {"meta": new})(old) == '{"run":"01JCCCCCCC","disk":"01JDDDDDDD"}'


def test_stored_late_key_with_unsorted_fields_still_matches():
    assert Startup({'meta={"b":0,"a":0}': 5.0}).is_over({"meta": '{"b":1,"a":2}'}, 1.0)


def test_array_items_that_differ_only_in_field_order_are_mutated_once():
    parts = {wrong.part for wrong in wrong_values('[{"a":1,"b":true},{"b":true,"a":2}]')}
    assert ("/0/a" in parts, "/1/a" in parts) == (True, False)
