# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for working out from a node's keys when its application has finished starting.

A *late key* is one that only appears, or only gets its final shape, some time after the node's first answer.
"""

import pytest

from scapy_chitchat.fuzz.targets.readiness import Startup, StartupWatch, translator


@pytest.fixture
def ready_after_4_seconds():
    startup = Startup()
    watch = StartupWatch(startup, {"state": "starting"})
    watch.see({"state": "ready"}, age=4.0)
    return startup


def test_startup_watch_records_a_new_word_as_a_late_key_but_not_a_new_number():
    startup = Startup()
    watch = StartupWatch(startup, {"state": "starting", "uptime": "0"})
    assert not watch.see({"state": "starting", "uptime": "1"}, age=1.0)
    assert watch.see({"state": "ready", "uptime": "4"}, age=4.0)
    assert startup.late_keys == {"state=ready": 4.0}


def test_random_id_without_digits_is_not_taken_for_a_late_key():
    startup = Startup()
    watch = StartupWatch(startup, {"owner": "node-Ef3bQx7p", "state": "starting"})
    watch.restart({"owner": "node-KdTwbqZr", "state": "starting"})
    assert not watch.see({"owner": "node-KdTwbqZr", "state": "starting"}, age=0.5)
    assert watch.see({"owner": "node-KdTwbqZr", "state": "ready"}, age=1.0)
    assert list(startup.late_keys) == ["state=ready"]


def test_startup_is_over_once_the_late_keys_have_appeared(ready_after_4_seconds):
    assert not ready_after_4_seconds.is_over({"state": "starting"}, age=3.0)
    assert ready_after_4_seconds.is_over({"state": "ready"}, age=3.0)


def test_startup_stops_waiting_for_a_late_key_that_is_long_overdue(ready_after_4_seconds):
    assert ready_after_4_seconds.is_over({"state": "starting"}, age=60.0)


def test_translator_replaces_the_ids_of_one_start_with_those_of_the_next():
    translate = translator(old={"shard:01JAAAAAAAAA": "5"}, new={"shard:01JBBBBBBBBB": "6"})
    assert translate("shard:01JAAAAAAAAA:5") == "shard:01JBBBBBBBBB:5"


@pytest.mark.parametrize(
    ("before", "after"),
    [("0:7,1:9,2:4,3:8", "0:9,3:12"), ('["node-1", "node-2"]', '["node-1", "node-2", "node-3"]'), ("1 2 3", "1")],
)
def test_list_that_changes_its_length_is_not_a_late_key(before, after):
    assert not StartupWatch(Startup(), {"owns": before}).see({"owns": after}, age=9.0)


def test_stored_late_key_with_a_whole_list_is_recognized():
    assert Startup({"owns=0,0,0,0": 9.0}).is_over({"owns": "1,2,3,4"}, age=1.0)
