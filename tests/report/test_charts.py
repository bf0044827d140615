# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the functions that turn a cluster's statistics into chart data, with small handwritten inputs."""

from types import SimpleNamespace

from scapy_chitchat.analysis.formatting.times import SECOND, Clock
from scapy_chitchat.cluster import Glance, Judged
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.report import charts
from scapy_chitchat.report.collector import Collected
from scapy_chitchat.report.liveness import Liveness
from scapy_chitchat.report.traffic import figures_of
from tests.support.scripted_gossip import A, B, ScriptedGossip

ALICE, BOB, CAROL = (ChitchatId(name, 1, "") for name in ("alice", "bob", "carol"))
PHI_THRESHOLD = 8.0
CLOCK = Clock("start", 0)

NAMES = SimpleNamespace(number=lambda generation: generation.node_id)
"""Stands in for ``Names``, so that charts refer to a node by its name instead of a number."""


def state_with(generations):
    """Return a stand-in for a ``ClusterState``, with only the attributes that the members chart reads."""
    nodes = [SimpleNamespace(**generation._asdict(), first_seen=0) for generation in generations]
    return SimpleNamespace(nodes=nodes, time=0)


def view_of_bob(observer, alive=True, phi=None):
    return Glance(observer, [Judged(BOB, alive, phi)])


def test_members_chart_starts_a_new_segment_when_the_verdict_changes():
    liveness = Liveness(0, PHI_THRESHOLD)
    liveness.add_sample(0 * SECOND, [view_of_bob(ALICE, alive=True), view_of_bob(CAROL, alive=True)])
    liveness.add_sample(1 * SECOND, [view_of_bob(ALICE, alive=False), view_of_bob(CAROL, alive=False)])
    liveness.add_sample(2 * SECOND, [view_of_bob(ALICE, alive=True), view_of_bob(CAROL, alive=False)])
    liveness.add_sample(3 * SECOND, [view_of_bob(ALICE, alive=None), view_of_bob(CAROL, alive=None)])

    chart = charts._members(state_with([BOB]), liveness.samples, [], NAMES, CLOCK)
    assert [(verdict, f"{alive} of {judged}") for *_, verdict, alive, judged in chart.segments] == [
        (charts.ALIVE_FOR_ALL, "2 of 2"),
        (charts.ALIVE_FOR_NONE, "0 of 2"),
        (charts.ALIVE_FOR_SOME, "1 of 2"),
        (charts.NOT_JUDGED, "0 of 0"),
    ]


def test_members_chart_is_limited_to_80_rows():
    node_ids = [f"node-{number:02}" for number in range(82)]
    state = state_with(ChitchatId(node_id, 1, "") for node_id in node_ids)
    chart = charts._members(state, Liveness(0, PHI_THRESHOLD).samples, [], NAMES, CLOCK)
    assert chart.rows == node_ids[:80]
    assert chart.left_out == 2


def test_phi_chart_uses_tenths_and_leaves_gaps_for_missing_samples():
    liveness = Liveness(0, PHI_THRESHOLD)
    liveness.add_sample(0 * SECOND, [view_of_bob(ALICE, phi=0.31), view_of_bob(CAROL, phi=1.26)])
    liveness.add_sample(2 * SECOND, [view_of_bob(ALICE, phi=0.5), view_of_bob(CAROL, phi=None)])

    chart = charts._phi(liveness, NAMES, CLOCK)
    assert chart.pairs == [("alice", "bob", [3, None, 5]), ("carol", "bob", [13, None, None])]
    assert chart.worst == {"bob": [13, None, 5]}
    assert chart.threshold == PHI_THRESHOLD


def statistics_with_traffic_at(seconds):
    """Return the statistics of a three-node cluster that sends one message of each type at each of these times."""
    gossip = ScriptedGossip()
    gossip.round(A, B)
    gossip.bad_cluster(B, A)
    collected = Collected(0, PHI_THRESHOLD)
    for second in seconds:
        for message in gossip.sent:
            collected.traffic.add(message, second * SECOND, figures_of(message))
    return collected


def test_traffic_chart_counts_messages_by_type_and_second():
    chart = charts._traffic(statistics_with_traffic_at(seconds=[0, 0, 3]), NAMES, CLOCK)
    assert chart.types == {name: [2, 0, 0, 1] for name in ("Syn", "SynAck", "Ack", "BadCluster")}


def test_digest_chart_leaves_gaps_for_seconds_without_a_syn():
    chart = charts._digest(statistics_with_traffic_at(seconds=[0, 0, 3]).traffic.digests, CLOCK)
    assert chart.entries == [3, None, None, 3]


def test_largest_keeps_the_most_frequent_names_in_alphabetical_order():
    assert charts._largest(["a", "b", "c"], totals={"b": 6, "a": 2, "c": 1}, limit=2) == ["a", "b"]
