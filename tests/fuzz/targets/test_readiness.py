# SPDX-License-Identifier: GPL-2.0-or-later
"""What the key learner relies on: noticing late keys, and following IDs across restarts."""

from scapy_chitchat.fuzz.targets.readiness import Startup, StartupWatch, translator


def test_translator_replaces_the_ids_of_one_start_with_those_of_the_next():
    renewed = translator({"shard:01JAAAAAAAAA": "5"}, {"shard:01JBBBBBBBBB": "6"})
    assert renewed("shard:01JAAAAAAAAA:5") == "shard:01JBBBBBBBBB:5"


def test_startup_is_over_once_the_late_keys_have_appeared():
    startup = Startup()
    watch = StartupWatch(startup, {"state": "starting", "uptime": "0"})
    assert not watch.see({"state": "starting", "uptime": "1"}, 1.0)
    assert watch.see({"state": "ready", "uptime": "4"}, 4.0)
    assert not startup.is_over({"state": "starting"}, 3.0)
    assert startup.is_over({"state": "ready"}, 3.0)
    assert startup.is_over({"state": "starting"}, 60.0), "a key that is long overdue is not waited for"


def test_random_id_without_digits_is_not_taken_for_a_late_key():
    startup = Startup()
    watch = StartupWatch(startup, {"owner": "node-Ef3bQx7p", "state": "starting"})
    watch.restart({"owner": "node-KdTwbqZr", "state": "starting"})
    assert not watch.see({"owner": "node-KdTwbqZr", "state": "starting"}, 0.5)
    assert watch.see({"owner": "node-KdTwbqZr", "state": "ready"}, 1.0)
    assert list(startup.late_keys) == ["state=ready"]
