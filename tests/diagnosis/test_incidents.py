# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests when an incident that consists of several episodes counts as over."""

from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.diagnosis.episode import Episode
from scapy_chitchat.diagnosis.incidents import incidents_of


def outage(kind, since, until):
    times = {"since": since * SECOND, "until": until * SECOND}
    return Episode(kind=kind, severity="warning", nodes=["a"], words=None, **times)


def test_node_that_keeps_stalling_is_still_in_trouble_if_its_worst_outage_was_a_restart():
    stalls = [outage("paused", since, since + 25) for since in (200, 290, 380)]
    (incident,) = incidents_of([outage("restarted", 10, 110), *stalls], 430 * SECOND, (0, 430 * SECOND))
    assert (incident.main.kind, incident.until) == ("restarted", None)
