# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the functions that turn a cluster's statistics into chart data, with small handwritten inputs."""

from types import SimpleNamespace

from msgspec.structs import replace

from scapy_chitchat import analyze_captures
from scapy_chitchat.cluster import Glance, Judged, Rung, Step
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.report import charts
from scapy_chitchat.report.collector import Collected
from scapy_chitchat.report.phi import PhiSamples
from scapy_chitchat.util.times import Clock
from scapy_chitchat.util.units import SECOND
from tests.support.captures import THREE_NODES_PCAP
from tests.support.scripted_gossip import A, B, ScriptedGossip

ALICE, BOB, CAROL = (ChitchatId(name, 1, "") for name in ("alice", "bob", "carol"))
PHI_THRESHOLD = 8.0
CLOCK = Clock("start", 0)

NAMES = SimpleNamespace(number=lambda generation: generation.node_id, label=lambda generation: generation.node_id)
"""Stands in for ``Names``, so that charts refer to a node by its name instead of a number."""


def view_of_bob(observer, phi):
    return Glance(observer, [Judged(BOB, True, phi)])


def test_phi_chart_uses_tenths_and_leaves_gaps_for_missing_samples():
    phis = PhiSamples(0, PHI_THRESHOLD)
    phis.add_sample(0 * SECOND, [view_of_bob(ALICE, phi=0.31), view_of_bob(CAROL, phi=1.26)])
    phis.add_sample(2 * SECOND, [view_of_bob(ALICE, phi=0.5), view_of_bob(CAROL, phi=None)])

    chart = charts._phi(phis, (), NAMES, CLOCK)
    assert chart.pairs == [("alice", "bob", [3, None, 5]), ("carol", "bob", [13, None, None])]
    assert chart.worst == {"bob": [13, None, 5]}
    assert chart.threshold == PHI_THRESHOLD


def test_highest_phi_has_a_gap_while_an_observer_has_given_up_on_the_subject():
    dead, dropped, alive = [Judged(BOB, False, None)], [], [Judged(BOB, True, 1.0)]
    phis = PhiSamples(0, PHI_THRESHOLD)
    for second, verdicts in enumerate([alive, dead, dropped, alive]):
        phis.add_sample(second * SECOND, [view_of_bob(ALICE, phi=0.5), Glance(CAROL, verdicts)])
    assert charts._phi(phis, (), NAMES, CLOCK).worst == {"bob": [10, None, None, 10]}


def test_phi_chart_lists_the_subjects_that_have_exited():
    phis = PhiSamples(0, PHI_THRESHOLD)
    phis.add_sample(0, [Glance(ALICE, [Judged(BOB, False, 9.0), Judged(CAROL, True, 1.0)])])
    assert charts._phi(phis, {BOB}, NAMES, CLOCK).former == ["bob"]


def test_matrix_leaves_out_an_observer_that_has_not_been_heard_from_lately():
    (state,) = analyze_captures(THREE_NODES_PCAP).states
    stale, *others = state.nodes
    state = replace(state, nodes=[replace(stale, last_spoke=state.time - 20 * SECOND), *others])
    assert charts._matrix(state, NAMES).observers == sorted(node.node_id for node in others)


def change(*rungs, version=1, value_sent_at=0):
    """Return a change that its owner announced at time 0."""
    return Step(
        cluster_id="c",
        subject=ChitchatId("owner", 1, ""),
        key="k",
        value="v",
        version=version,
        status="Set",
        owner_time=0,
        first_time=value_sent_at,
        rungs=list(rungs),
    )


def test_only_observers_after_the_last_one_that_the_histogram_counted_are_late():
    step = change(Rung(ALICE, 1 * SECOND), Rung(BOB, 3 * SECOND), Rung(CAROL, 5 * SECOND, skipped=True))
    ladder = charts._ladder(step, "bob", set(), NAMES, now=9 * SECOND)
    assert (ladder.there, ladder.late) == ([("alice", 1), ("bob", 3)], [("carol", 5)])
    assert ladder.title == "owner: k, version 1, 5.00 s to reach carol, skipped by 1 node"


def test_observer_is_not_late_just_because_the_value_was_captured_late():
    step = change(Rung(ALICE, 2 * SECOND), Rung(BOB, 2 * SECOND), value_sent_at=4 * SECOND)
    ladder = charts._ladder(step, "alice", set(), NAMES, now=9 * SECOND)
    assert (ladder.there, ladder.late) == ([("alice", 2), ("bob", 2)], [])


def test_unconfirmed_slow_and_skipped_changes_take_turns_in_the_menu():
    unconfirmed = [change(Rung(ALICE, None, "no-round"), version=version) for version in (1, 2, 3)]
    slow = [change(Rung(ALICE, version * SECOND), version=version) for version in (11, 12, 13)]
    skipped = [change(Rung(ALICE, version, skipped=True), version=version) for version in (21, 22)]
    ordered = charts._menu_order([*unconfirmed, *slow, *skipped], current={ALICE})
    assert [step.version for step in ordered] == [1, 13, 22, 2, 12, 21, 3, 11]


def statistics_with_traffic_at(seconds):
    """Return the statistics of a three-node cluster that sends one message of each type at each of these times."""
    gossip = ScriptedGossip()
    gossip.round(A, B)
    gossip.bad_cluster(B, A)
    collected = Collected(0, PHI_THRESHOLD)
    for second in seconds:
        for message in gossip.sent:
            collected.traffic.add(message, second * SECOND)
    return collected


def test_traffic_chart_counts_messages_by_type_and_second():
    chart = charts._traffic(statistics_with_traffic_at(seconds=[0, 0, 3]), NAMES, CLOCK)
    assert chart.types == {name: [2, 0, 0, 1] for name in ("Syn", "SynAck", "Ack", "BadCluster")}


def test_digest_chart_leaves_gaps_for_seconds_without_a_syn():
    chart = charts._digest(statistics_with_traffic_at(seconds=[0, 0, 3]).traffic.digests, CLOCK)
    assert chart.entries == [3, None, None, 3]


def test_largest_keeps_the_most_frequent_names_in_natural_order():
    totals = {"node-10": 6, "node-2": 2, "node-1": 1}
    assert charts._largest(totals, totals, limit=2) == ["node-2", "node-10"]
