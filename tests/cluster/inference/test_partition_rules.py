# SPDX-License-Identifier: GPL-2.0-or-later
"""Pins the rules in cluster/inference/partitions.py for sequels and their events, and for nodes that are new.

Times are in seconds, and it is now 100. test_partitions.py checks the events on real captures.
"""

import msgspec
import pytest

from scapy_chitchat.cluster.inference.split import Announcement
from scapy_chitchat.util.units import MILLISECOND, SECOND
from tests.support.described_cluster import NOW, DescribedCluster, Run, exited

A_B_C_RECONNECTED = {"a": Run("b c", "d"), "b": Run("a c", "d"), "c": Run("a b", "d")}


def updated(runs, sides="", lost=(), **fields):
    """Return a cluster after one update. If there are ``sides``, a split between them has been going on since 20 s."""
    cluster = DescribedCluster(runs, lost)
    if sides:
        cluster.splits._ongoing.append(cluster.split(sides, **fields))
    cluster.splits.update(NOW * SECOND)
    return cluster


def partly_cured(third_side, **fields):
    """Return a cluster in which c has reconnected to a and b at 97 s, but d hasn't."""
    cluster = DescribedCluster(A_B_C_RECONNECTED | {"d": third_side})
    cluster.splits._ongoing.append(cluster.split("a b | c | d", **fields))
    cluster.answer("a", "c", at=97)
    cluster.splits.update(NOW * SECOND)
    return cluster


def events_of(cluster):
    """Return each event as in "a b | c from 20 to 100"."""
    texts = []
    for event in cluster.events:
        since = "the start" if event.from_start else event.since // SECOND
        until = "" if event.until is msgspec.UNSET else f" to {event.until // SECOND}"
        texts.append(f"{' | '.join(map(' '.join, event.sides))} from {since}{until}")
    return texts


@pytest.mark.parametrize(
    ("third_side", "expected"),
    [
        pytest.param(Run("", "a b c", last_rise=98), ["a b c | d from 20"], id="it has run since the cure"),
        pytest.param(Run("", "a b c", last_rise=97), [], id="it may have paused or exited"),
        pytest.param(exited(60), ["a b | c | d from 20 to 97"], id="it has exited"),
    ],
)
def test_partial_cure_only_announces_a_side_that_is_still_running(third_side, expected):
    cluster = partly_cured(third_side)
    cluster.splits.update((NOW + 1) * SECOND)  # which mustn't repeat the event
    assert events_of(cluster) == expected


@pytest.mark.parametrize(("is_back", "expected"), [(True, "a b c | d from 20"), (False, "a b | c | d from 20 to 97")])
def test_side_that_is_silent_at_a_partial_cure_is_reported_once_it_resumes_or_is_gone(is_back, expected):
    cluster = partly_cured(Run("", "a b c", last_rise=97))
    if is_back:
        cluster.live[cluster.number("d")].last_rise = NOW * SECOND
    else:
        del cluster.live[cluster.number("d")]
    cluster.splits.update((NOW + 1) * SECOND)
    assert events_of(cluster) == [expected]


@pytest.mark.parametrize(
    ("resumed", "expected"),
    [
        pytest.param(Run("", "a b c", awake_since=87), ["a b c | d from 60"], id="it is still cut off"),
        pytest.param(Run("", "a b c", awake_since=89), [], id="it hasn't had time to catch up"),
        pytest.param(Run("", since=87), ["a b c | d from 60"], id="it has restarted, and can't find anyone"),
    ],
)
def test_side_that_resumes_after_the_end_event_only_gets_another_event_if_it_stays_cut_off(resumed, expected):
    cluster = updated(A_B_C_RECONNECTED | {"d": resumed}, "a b c | d", since=60, has_end_event=True)
    cluster.splits.update((NOW + 1) * SECOND)  # which mustn't repeat the event
    assert events_of(cluster) == expected


def test_side_that_reconnects_after_the_end_event_does_not_get_a_second_one():
    runs = {node: Run("a b c d") for node in "abcd"}
    cluster = updated(runs, "a b c | d", since=60, has_end_event=True)
    assert cluster.splits._ended[0].has_healed
    assert events_of(cluster) == []


def test_partial_cure_with_an_exited_side_counts_as_the_end_event_of_its_sequel():
    (sequel,) = partly_cured(exited(60)).splits._ongoing
    assert (sequel.has_end_event, sequel.start_in_events.since) == (True, 97 * SECOND)


@pytest.mark.parametrize(("reported", "offset"), [(11, MILLISECOND), (12, 0)])
def test_new_partition_does_not_share_its_start_with_an_ongoing_one(reported, offset):
    runs = {"a": Run("b"), "b": Run("a"), "c": Run("a b", since=11), "d": Run("", "a")}
    cluster = updated(runs, "a b c | d", since=60, announced=Announcement(reported * SECOND, from_start=False))
    assert [event.since for event in cluster.events] == [11 * SECOND + offset]


def test_partition_ends_without_a_sequel_if_all_sides_reconnect():
    cluster = updated({"a": Run("b c"), "b": Run("a c"), "c": Run("a b")}, "a | b | c")
    assert events_of(cluster) == ["a | b | c from 20 to 100"]
    (split,) = cluster.splits.since(0)
    assert (split.has_healed, split.sequel) == (True, None)


@pytest.mark.parametrize(("c_hears", "expected"), [("a b", ["a b d | c from 20 to 100"]), ("", [])])
def test_successor_that_joins_is_a_partial_cure_and_not_the_start_of_a_partition(c_hears, expected):
    runs = {"a": Run("b c d2"), "b": Run("a"), "c": Run(c_hears), "d": exited(90), "d2": Run("a", since=95)}
    cluster = updated(runs, "a b | c | d")
    assert events_of(cluster) == expected
    assert cluster.splits._ended[0].has_healed


def test_sequel_of_a_partition_from_before_the_capture_says_so_too():
    cluster = partly_cured(Run("", "a b c"), from_start=True)
    assert events_of(cluster) == ["a b c | d from the start"]


@pytest.mark.parametrize(("third_side", "since"), [(Run("", "a b c"), 20), (exited(60), 110)])
def test_later_sequels_keep_the_original_start_unless_an_event_has_ended_it(third_side, since):
    cluster = partly_cured(third_side)
    (sequel,) = cluster.splits._ongoing
    later = cluster.successors.sequel(sequel, sequel.groups, since=110 * SECOND)
    assert (later.start_in_events.since, later.origin) == (since * SECOND, 20 * SECOND)


def test_successor_with_a_long_downtime_is_announced_with_the_original_start():
    runs = {"a": Run("b"), "b": Run("a"), "c": exited(30), "c2": Run(since=70)}
    assert events_of(updated(runs, "a b | c", lost=[("c2", "a", 80)] * 3)) == ["a b | c from 20"]


@pytest.mark.parametrize(
    ("third_side", "expected"),
    [
        pytest.param(Run("", "a b c"), [None, 97], id="it is still cut off"),
        pytest.param(exited(95), [97], id="it has been down since before the cure"),
    ],
)
def test_sequel_is_only_shown_if_its_other_side_has_been_running(third_side, expected):
    cluster = partly_cured(third_side)
    splits = list(cluster.splits.since(0))
    assert [split.until and split.until // SECOND for split in splits] == expected
    assert (splits[-1].sequel is not None) == (len(splits) == 2)


@pytest.mark.parametrize(
    ("runs", "until"),
    [
        pytest.param({"c": exited(90)}, None, id="silent for ten rounds"),
        pytest.param({"c": exited(89)}, 89 * SECOND, id="silent for longer"),
        pytest.param({"c": exited(89), "c2": Run(since=95)}, None, id="its successor may yet join"),
    ],
)
def test_partition_is_shown_as_over_once_only_one_side_is_left(runs, until):
    (split,) = updated({"a": Run("b"), "b": Run("a"), **runs}, "a b | c").splits.since(0)
    assert split.until == until


def test_node_that_is_too_new_for_the_snapshots_does_not_connect_the_sides_of_a_one_way_partition():
    """The deaf node's last digest is from before it could have heard of d."""
    runs = {"a": Run("c d"), "c": Run("", "a", last_digest=95), "d": Run("a c", since=80)}
    assert events_of(updated(runs, "a | c", lost_from=0)) == []


@pytest.mark.parametrize(
    ("hears", "started", "expected"),
    [
        pytest.param("a b", 11, ["a b | c from 11"], id="it started during the capture"),
        pytest.param("a b", 10, ["a b | c from the start"], id="it may be older"),
        pytest.param("d", 11, [], id="it doesn't hear them either"),
    ],
)
def test_node_that_the_others_have_never_heard_is_only_cut_off_if_it_hears_them(hears, started, expected):
    runs = {"a": Run("b"), "b": Run("a"), "c": Run(hears, since=started), "d": exited(5)}
    assert events_of(updated(runs)) == expected


def test_node_that_is_too_new_for_the_snapshot_does_not_turn_strangers_into_a_partition():
    runs = {"a": Run("b", since=80), "b": Run("a"), "c": Run("d", last_digest=95), "d": Run("c")}
    assert events_of(updated(runs)) == []


def test_node_whose_digests_are_not_captured_is_not_assumed_to_hear_the_others():
    runs = {"a": Run("b"), "b": Run("a"), "c": Run(last_digest=None), "d": Run("c")}
    assert events_of(updated(runs)) == []
