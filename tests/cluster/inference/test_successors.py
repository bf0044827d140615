# SPDX-License-Identifier: GPL-2.0-or-later
"""Pins the rules in cluster/inference/successors.py, with a row on each side of every threshold and exception.

Unless a row says otherwise, c was cut off from a and b at 20 s and exited at 60 s. Its successor c2 started at 70 s,
and it is now 100 s.
"""

import pytest

from scapy_chitchat.util.units import SECOND
from tests.support.described_cluster import NOW, DescribedCluster, Run, exited, nanoseconds

USUAL = {"a": Run("b"), "b": Run("a"), "c": exited(60), "c2": Run(since=70)}
THREE_LOST = [("c2", "a", 80), ("a", "c2", 81), ("c2", "b", 82)]


def table(rows):
    return pytest.mark.parametrize("row", rows.values(), ids=rows)


def pod(suffix, deployment="api"):
    return f"{deployment}-7c9d5b6f4-{suffix * 5}"


def sides_after(runs, sides="a b | c", **fields):
    cluster = DescribedCluster(USUAL | runs)
    return cluster.text(cluster.successors.live_sides(cluster.split(sides, **fields)))


# --- rules 1 and 2: who is on which side ---

OLD_POD, NEW_POD = exited(60, name=pod("b")), Run(since=70, name=pod("c"))


@table(
    {
        "same name": ({}, "a b | c2"),
        "another name": ({"c2": Run(since=70, name="d")}, ""),
        "same Deployment": ({"c": OLD_POD, "c2": NEW_POD}, "a b | c2"),
        "another Deployment": ({"c": OLD_POD, "c2": Run(since=70, name=pod("c", "web"))}, ""),
        "started just after the split began": ({"c2": Run(since=21)}, "a b | c2"),
        "started as it began": ({"c2": Run(since=20)}, ""),
        "the side still has a live member": ({"c": Run()}, "a b | c"),
        "one new pod per old one": ({"c": OLD_POD, "c2": NEW_POD, "c3": Run(since=80, name=pod("d"))}, "a b | c2"),
        "a live pod isn't replaced": ({"a": Run(name=pod("d")), "c2": NEW_POD}, ""),
        "the pod that stopped last is replaced": (
            {"b": exited(30, name=pod("d")), "c": OLD_POD, "c2": NEW_POD},
            "a | c2",
        ),
        "even if it was on the other side": ({"b": exited(69, name=pod("d")), "c": OLD_POD, "c2": NEW_POD}, ""),
        "a restart on a side that has other members": ({"b": exited(60), "b2": Run(since=70)}, "a | c2"),
        "they hear each other": ({"a": Run("b c2"), "c2": Run("b", since=70)}, ""),
        "only the successor hears": ({"c2": Run("a b", since=70)}, "a b | c2"),
        "only the others hear": ({"a": Run("b c2")}, "a b | c2"),
        "the heartbeats are old": ({"a": Run("b", "c2"), "c2": Run("b", since=70)}, "a b | c2"),
        "it is too new to have old heartbeats": ({"a": Run("b", "c2"), "c2": Run("b", since=95)}, ""),
        "it is that new, but isn't listed": ({"c2": Run("b", since=95)}, "a b | c2"),
    }
)
def test_successor_is_on_its_predecessors_side_until_it_joins_another(row):
    runs, expected = row
    assert sides_after(runs) == expected


def test_strangers_have_no_successors():
    assert sides_after({}, are_strangers=True) == ""


def test_successor_of_the_smaller_side_is_the_one_that_joins_if_both_sides_restart():
    runs = {"a": exited(60), "b": exited(60), "a2": Run("c2", since=70), "c2": Run("a2", since=70), "d": Run()}
    assert sides_after(runs, "a b | c | d") == "c2 a2 |  | d"


@pytest.mark.parametrize(("origin", "expected"), [(20, "a b | c2"), (0, "")])
def test_sequel_has_the_successors_that_started_since_the_original_split(origin, expected):
    assert sides_after({}, since=75, origin=origin * SECOND) == expected


@pytest.mark.parametrize(("since", "expected"), [(20, "a b c2 | "), (75, "a b c2 | c3")])
def test_new_pod_on_a_side_uses_up_its_predecessor_unless_it_is_older_than_the_split(since, expected):
    cluster = DescribedCluster(USUAL | {"c": OLD_POD, "c2": NEW_POD, "c3": Run(since=80, name=pod("d")), "d": Run()})
    sides = cluster.successors.live_sides(cluster.split("a b c2 | c | d", since, origin=10 * SECOND))
    assert cluster.text(sides[:2]) == expected


# --- rule 3: waiting for a successor ---


@table(
    {
        "14 rounds": (86, 0, True),
        "15 rounds": (85, 0, False),
        "it has kept restarting for 45 s": (95, 55, True),
        "it has done so for longer": (95, 54, False),
    }
)
def test_successor_gets_up_to_15_rounds_to_join(row):
    started, first_restart, expected = row
    cluster = DescribedCluster(USUAL | {"c2": Run(since=started)})
    split = cluster.split("a b | c", restarted_at=first_restart * SECOND)
    assert cluster.successors.may_still_join(split) == expected


@pytest.mark.parametrize(("runs", "noted", "expected"), [({}, 0, NOW), ({}, 75, 75), ({"c": Run()}, 0, 0)])
def test_only_the_first_restart_starts_the_clock_for_a_crash_loop(runs, noted, expected):
    cluster = DescribedCluster(USUAL | runs)
    split = cluster.split("a b | c", restarted_at=noted * SECOND)
    cluster.successors.follow(split, 60 * SECOND)
    assert split.restarted_at == expected * SECOND


# --- rules 4 and 6: taking over ---


def followed(runs, lost=THREE_LOST, sides="a b | c", exit_time=60, **fields):
    """Return what becomes of a split: "waits", "continues", or the sides, start and direction of its sequel."""
    cluster = DescribedCluster(USUAL | runs, lost)
    split = cluster.split(sides, **fields)
    cluster.successors.note_deaf(cluster.live)
    sequel = cluster.successors.follow(split, nanoseconds(exit_time))
    if sequel is None:
        assert split.until is None
        has_taken_over = cluster.text(split.groups) != sides
        assert not (has_taken_over and split.restarted_at)
        return "continues" if has_taken_over else "waits"
    assert (split.until, split.has_healed, sequel.origin) == (nanoseconds(exit_time), False, split.since)
    direction = "" if sequel.lost_from is None else f", lost from {cluster.text([sequel.groups[sequel.lost_from]])}"
    return f"{cluster.text(sequel.groups)} since {sequel.since // SECOND}{direction}"


DEAF_AND_HEARD = {"a": Run("b c2"), "c2": Run(since=70, gain=10)}


@table(
    {
        "three lost requests": ({}, THREE_LOST, "continues"),
        "two": ({}, THREE_LOST[:2], "waits"),
        "the third is from before the restart": ({}, [*THREE_LOST[:2], ("a", "c2", 70)], "waits"),
        "the third is within the other side": ({}, [*THREE_LOST[:2], ("a", "b", 82)], "waits"),
        "the third is to a node on no side": ({"d": Run()}, [*THREE_LOST[:2], ("c2", "d", 82)], "waits"),
        "a digest after ten rounds": ({"c2": Run(since=70, last_digest=80)}, THREE_LOST, "continues"),
        "the last one is earlier": ({"c2": Run(since=70, last_digest=79)}, THREE_LOST, "waits"),
        "no digest": ({"c2": Run(since=70, last_digest=None)}, THREE_LOST, "waits"),
        "deaf, and heard": (DEAF_AND_HEARD, [], "a b | c2 since 70, lost from a b"),
        "deaf, but not heard": (DEAF_AND_HEARD | {"a": Run("b")}, [], "waits"),
        "heard, but not deaf": (DEAF_AND_HEARD | {"c2": Run(since=70)}, [], "waits"),
        "nobody has restarted": ({"c": Run()}, THREE_LOST, "waits"),
    }
)
def test_successor_only_takes_over_if_the_network_keeps_it_out(row):
    runs, lost, expected = row
    assert followed(runs, lost) == expected


def test_successor_that_is_no_longer_deaf_does_not_take_over():
    cluster = DescribedCluster(USUAL | {"a": Run("b c2")})
    cluster.successors.deaf_at[cluster.number("c2")] = (NOW - 1) * SECOND
    assert cluster.successors.follow(cluster.split("a b | c"), 60 * SECOND) is None


@pytest.mark.parametrize(("deaf", "expected"), [(10, "c2 d2 | a since 70, lost from a"), (40, "waits")])
def test_all_successors_of_a_side_have_to_be_deaf(deaf, expected):
    runs = DEAF_AND_HEARD | {"d": exited(60), "d2": Run(since=65, gain=deaf)}
    assert followed(runs, [], "a | c d") == expected


THIRD_SIDE = {"sides": "a b | c | d"}


@table(
    {
        "down for 29 s": ({}, {"exit_time": 41}, "continues"),
        "down for 30 s": ({}, {"exit_time": 40}, "a b | c2 since 70"),
        "gone since the split began": ({}, {"exit_time": 60, "since": 60}, "a b | c2 since 70"),
        "a new name": ({"c": OLD_POD, "c2": NEW_POD}, {}, "a b | c2 since 70"),
        "started before the old pod exited": ({"c": OLD_POD, "c2": NEW_POD}, {"exit_time": 75}, "a b | c2 since 75"),
        "it has become mute": ({"c2": Run("a", since=70)}, {}, "a b | c2 since 70, lost from c2"),
        "it is still mute": ({"c2": Run("a", since=70)}, {"lost_from": 1}, "continues"),
        "a mute node at a new address hears nobody": ({}, {"lost_from": 1}, "continues"),
        "even with a new name": ({"c": OLD_POD, "c2": NEW_POD}, {"lost_from": 1}, "a b | c2 since 70, lost from c2"),
        "a deaf node is no longer heard": ({}, {"lost_from": 0}, "a b | c2 since 70"),
        "a third side is still cut off": ({"d": Run("a")}, THIRD_SIDE, "continues"),
        "it is down": ({"d": exited(50)}, THIRD_SIDE, "continues"),
        "it was cured": (
            {"a": Run("b d2"), "d": exited(50), "d2": Run("a", since=55)},
            THIRD_SIDE,
            "a b d2 | c2 since 70",
        ),
        "its successor may yet join": ({"d": exited(50), "d2": Run(since=95)}, THIRD_SIDE, "waits"),
    }
)
def test_split_gets_a_sequel_if_its_description_no_longer_fits(row):
    runs, fields, expected = row
    assert followed(runs, **fields) == expected


# --- rule 5: deaf nodes ---


@table(
    {
        "less than two per round": (Run(gain=19), 100, True),
        "two per round": (Run(gain=20), 100, False),
        "less than half of the fastest": (Run(gain=14), 30, True),
        "half of the fastest": (Run(gain=15), 30, False),
        "awake for ten rounds": (Run(gain=10, awake_since=90), 100, True),
        "stalled since then": (Run(gain=10, awake_since=91), 100, False),
        "last seen two rounds ago": (Run(gain=10, last_rise=98), 100, True),
        "silent for longer": (Run(gain=10, last_rise=97), 100, False),
        "started within ten rounds": (Run(gain=10, since=95), 100, False),
    }
)
def test_node_is_deaf_if_its_heartbeat_is_slow_although_it_keeps_running(row):
    run, fastest, expected = row
    cluster = DescribedCluster({"a": Run(gain=fastest), "b": run})
    cluster.successors.note_deaf(cluster.live)
    assert cluster.successors.deaf_at == ({cluster.number("b"): NOW * SECOND} if expected else {})


def test_time_at_which_a_node_was_deaf_is_kept_until_it_exits():
    cluster = DescribedCluster({"a": Run(), "b": exited(60)})
    cluster.successors.deaf_at = dict.fromkeys(cluster.group("a b"), 50 * SECOND)
    cluster.successors.note_deaf(cluster.live)
    assert cluster.successors.deaf_at == {cluster.number("a"): 50 * SECOND}
