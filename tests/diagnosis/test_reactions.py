# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that a restart, an exit or a retransmission doesn't hide a fault. The captures are from real nodes."""

import re
from pathlib import Path

import pytest

from scapy_chitchat import read_messages, sent_messages
from scapy_chitchat.metrics.tally import Tally
from tests.support.commands import json_output_of, output_of
from tests.support.diagnosing import diagnose_json, diagnose_text
from tests.support.trust.reactions import ongoing


def recording(name):
    return Path(__file__).with_name("captures") / "reactions" / f"{name}.pcap.gz"


@pytest.mark.parametrize(
    ("name", "words"),
    [
        ("restart-ends-partition", "messages between indexer-1 and"),
        ("mute-restart-never-heals", "messages from qw-indexer-3 to"),
        ("direction-changes", "messages from qw-indexer-3 to"),
        ("long-restart-in-partition", "restarted after 70"),
        ("one-of-two-moved", "messages between n6 and"),
        ("down-during-partial-cure", "messages between n6 and"),
    ],
)
def test_partition_continues_if_the_restarted_node_is_still_cut_off(name, words):
    (problem,) = ongoing(diagnose_json(recording(name)))
    assert (problem["kind"], problem["severity"]) == ("split", "problem")
    assert words in problem["text"]


@pytest.mark.parametrize(
    "name",
    [
        "cured-but-one-link",
        "slow-join-after-cure",
        "wrong-seed-after-cure",
        "scale-up-after-cure",
        "crash-loop-after-cure",
    ],
)
def test_partition_is_over_if_the_network_no_longer_keeps_the_restarted_node_out(name):
    (split,) = (entry for entry in diagnose_json(recording(name)) if entry["kind"] == "split")
    assert split["until"] is not None


def test_exit_during_a_partition_mentions_both_without_blaming_the_majority():
    _, text = diagnose_text(recording("exit-hides-partition"))
    assert "has been gone" in text
    assert "Before that, the cluster was partitioned" in text
    assert "also involved" not in text


def test_state_shows_a_change_that_is_resent_but_never_arrives():
    table = output_of("state", "--differences", recording("lost-change-agrees"))
    assert re.search(r"(?m)^ *indexer-0 .* indexer-1 +alive +\d+ +1 ", table)


SURVIVORS = ("indexer-2", "metastore-0", "searcher-0", "searcher-1")


def test_crashed_observers_do_not_raise_the_phi_of_healthy_nodes_in_the_metrics_or_at_a_glance():
    tally = Tally()
    for message in sent_messages(read_messages(recording("dead-observer-phi"))):
        tally.take(message)
    (figures,) = tally.cluster.figures(tally.last)
    assert {node.node_id for node in figures.nodes if node.phi < 3} == set(SURVIVORS)
    (glances,) = tally.cluster.glance().values()
    verdicts = [verdict for glance in glances for verdict in glance.judged if verdict.subject.node_id in SURVIVORS]
    assert max(verdict.phi or 0 for verdict in verdicts) < 3


def test_crashed_observers_do_not_raise_the_phi_of_healthy_nodes_in_the_state():
    (state,) = json_output_of("state", "--json", "--at", "+24", recording("dead-observer-phi"))
    replicas = [replica for observer in state["observers"] for replica in observer["replicas"]]
    assert max(replica["phi"] or 0 for replica in replicas if replica["node_id"] in SURVIVORS) < 3
