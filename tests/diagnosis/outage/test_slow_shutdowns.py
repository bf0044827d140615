# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the note about a node that is still running well after it announced its shutdown."""

import pytest

from scapy_chitchat.diagnosis import Diagnosis
from scapy_chitchat.util.units import SECOND
from tests.support.histories import END, StubEngine, lifetime


def incidents_of(*lifetimes):
    (cluster,) = Diagnosis(StubEngine([lifetime("indexer-0"), *lifetimes])).assess(END * SECOND).clusters
    return sorted((incident.main.kind, incident.severity) for incident in cluster.incidents)


@pytest.mark.parametrize(
    ("seconds", "expected"), [(29, []), (30, [("removed", "note")]), (301, [("removed", "warning")])]
)
def test_unfinished_shutdown_is_a_note_after_30_seconds(seconds, expected):
    assert incidents_of(lifetime("indexer-1", announced=END - seconds)) == expected


def test_unfinished_shutdown_does_not_hide_an_earlier_warning_about_the_node():
    earlier, current = lifetime("indexer-1", until=100), lifetime("indexer-1", since=200, announced=END - 60)
    assert incidents_of(earlier, current) == [("removed", "note"), ("restarted", "warning")]
