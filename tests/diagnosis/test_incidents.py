# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests how an incident that consists of several episodes is described, and when it counts as over."""

from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from scapy_chitchat.cluster.inference.split import Split
from scapy_chitchat.diagnosis.episode import Episode, Suggestion, Words
from scapy_chitchat.diagnosis.finders.catalog import splits
from scapy_chitchat.diagnosis.incident_wording import describe
from scapy_chitchat.diagnosis.incidents import incidents_of
from scapy_chitchat.util.units import SECOND
from tests.support.diagnosing import cluster_facts


def outage(kind, since, until):
    times = {"since": since * SECOND, "until": until * SECOND}
    return Episode(kind=kind, severity="warning", nodes=["a"], words=None, **times)


def test_node_that_keeps_stalling_is_still_in_trouble_if_its_worst_outage_was_a_restart():
    stalls = [outage("paused", since, since + 25) for since in (200, 290, 380)]
    (incident,) = incidents_of([outage("restarted", 10, 110), *stalls], 430 * SECOND, (0, 430 * SECOND))
    assert (incident.main.kind, incident.until) == ("restarted", None)


# --- partitions ---


def split(sides, since, until, **fields):
    """Return the episode of a partition between the ``sides``, which are written as in "bc|a"."""
    sides = [list(side) for side in sides.split("|")]
    found = Split([], sides, since * SECOND, 1, False, False, None, until and until * SECOND, **fields)
    (episode,) = splits(cluster_facts(splits=[found]))
    return episode


def incident_of(*episodes):
    (incident,) = incidents_of(episodes, 100 * SECOND, (0, 100 * SECOND))
    return incident


def described(episode, text):
    return replace(episode, words=lambda _: Words(text, [], Suggestion("state")))


RESTART = described(outage("restarted", 10, 90), "a restarted.")


@pytest.mark.parametrize(("sides", "main"), [("bcd|a", "restarted"), ("bcd|a|e", "split")])
def test_longer_restart_is_only_the_main_episode_of_a_partition_with_two_sides(sides, main):
    assert incident_of(RESTART, split(sides, 20, 60), split("bcde|a", 60, 70)).main.kind == main


@pytest.mark.parametrize(
    ("episodes", "words"),
    [
        ([RESTART, split("bcd|a", 5, 20)], "a restarted. Before that, the cluster was partitioned for 15.0 s"),
        (
            [RESTART, split("bcd|a", 5, 20), split("bcd|a", 50, 60)],
            "After that, the cluster was partitioned for 10.0 s",
        ),
        ([RESTART, split("bcd|a", 5, None)], "are being lost. After that, a restarted."),
    ],
)
def test_restart_and_partition_are_both_described_without_involving_the_majority(episodes, words):
    text = describe(incident_of(*episodes)).text
    assert words in text
    assert "also involved" not in text


def test_nodes_that_lost_contact_with_others_are_not_also_described_as_a_partition():
    unreachable = replace(described(outage("unreachable", 10, 90), "a lost contact."), others=["b"])
    assert "partitioned" not in describe(incident_of(unreachable, split("bcd|a", 5, 20))).text


@pytest.mark.parametrize(
    ("has_healed", "sequel", "words"),
    [
        (True, None, "10.0 s and then healed"),
        (False, None, "10.0 s until one side went silent"),
        (True, (50, True), "30.0 s and then healed"),
        (True, (50, False), "30.0 s until one side went silent"),
        (True, (None, False), "10.0 s until only some of the sides reconnected"),
        (False, (50, True), "10.0 s until one side went silent"),
    ],
)
def test_partition_that_partly_healed_is_described_with_the_ending_of_its_sequel(has_healed, sequel, words):
    if sequel:
        until, sequel_has_healed = sequel
        sequel = SimpleNamespace(until=until and until * SECOND, has_healed=sequel_has_healed)
    assert words in describe(incident_of(split("bcd|a", 20, 30, has_healed=has_healed, sequel=sequel))).text
