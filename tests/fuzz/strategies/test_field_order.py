# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that reordering the fields of a JSON value doesn't make it look new to the fuzzer.

A Rust application that serializes a HashMap writes the fields in a different order each time it starts.
"""

import pytest

from scapy_chitchat.fuzz.strategies.normal_form import with_sorted_fields
from scapy_chitchat.fuzz.strategies.real_keys import RealKeys
from scapy_chitchat.fuzz.strategies.wrong_values import wrong_values
from scapy_chitchat.fuzz.targets.readiness import Startup, StartupWatch, translator
from scapy_chitchat.records.classes import KeyValueOp

each_reordering = pytest.mark.parametrize(
    ("original", "reordered"),
    [
        pytest.param('{"a":1,"b":"x"}', '{"b":"x","a":1}', id="flat"),
        pytest.param('{"a": 1, "b": "}, {"}', '{"b": "}, {", "a": 1}', id="braces in a string"),
        pytest.param(
            '[{"m":{"a":1,"b":[true,{"c":2,"d":null}]}}]', '[{"m":{"b":[true,{"d":null,"c":2}],"a":1}}]', id="nested"
        ),
        pytest.param(r'{"inner":"{\"a\":1,\"b\":true}"}', r'{"inner":"{\"b\":true,\"a\":1}"}', id="JSON in a string"),
        pytest.param('v1:{"a":1,"b":"x"}', 'v1:{"b":"x","a":1}', id="after a prefix"),
    ],
)


def meta_key(value):
    return [KeyValueOp("meta", value, 1, "Set")]


@each_reordering
def test_reordered_json_value_gets_no_new_deviations(original, reordered):
    real_keys = RealKeys()
    assert real_keys.learn(meta_key(original)) != []
    assert real_keys.learn(meta_key(reordered)) == []
    assert real_keys.values == {"meta": original}
    assert real_keys.learn(meta_key(reordered.replace("1", "7"))) == []  # nor does a new number


@each_reordering
def test_late_key_is_recognized_with_its_fields_in_another_order(original, reordered):
    startup = Startup()
    watch = StartupWatch(startup, keys={})
    watch.see({"meta": original}, age=2.0)
    assert len(startup.late_keys) == 1

    watch.restart(keys={})
    is_new_late_key = watch.see({"meta": reordered}, age=2.0)
    assert not is_new_late_key
    assert startup.is_over({"meta": reordered}, age=1.0)


def test_stored_late_key_with_unsorted_fields_still_matches():
    from_an_earlier_release = Startup(late_keys={'meta={"b":0,"a":0}': 5.0})
    assert from_an_earlier_release.is_over({"meta": '{"b":1,"a":2}'}, age=1.0)


@pytest.mark.parametrize(
    ("first", "second"),
    [
        pytest.param('{"state":"on"}', '{"state":"no"}', id="letters swapped"),
        pytest.param('{"a":"x","b":"y"}', '{"a":"y","b":"x"}', id="values swapped"),
        pytest.param('{"a":["x","y"]}', '{"a":["y","x"]}', id="array reordered"),
        pytest.param('{"a":{"b":1},"c":1}', '{"a":{"b":1,"c":1}}', id="field moved"),
    ],
)
def test_with_sorted_fields_keeps_different_values_different(first, second):
    assert with_sorted_fields(first) != with_sorted_fields(second)


@pytest.mark.parametrize("text", ["{", "}{", '{"a', '{"{\\', pytest.param("{" * 10_000, id="deeply nested")])
def test_with_sorted_fields_leaves_invalid_json_unchanged(text):
    assert with_sorted_fields(text) == text


def test_translator_matches_ids_by_field_name():
    old = '{"run":"01JAAAAAAA","disk":"01JBBBBBBB"}'
    new = '{"disk":"01JDDDDDDD","run":"01JCCCCCCC"}'
    translate = translator({"meta": old}, {"meta": new})
    assert translate(old) == '{"run":"01JCCCCCCC","disk":"01JDDDDDDD"}'


def test_array_items_that_differ_only_in_field_order_are_mutated_once():
    mutated_parts = {wrong.part for wrong in wrong_values('[{"a":1,"b":true},{"b":true,"a":2}]')}
    assert "/0/a" in mutated_parts
    assert "/1/a" not in mutated_parts
