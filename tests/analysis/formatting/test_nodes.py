# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the notes about what a capture is missing: ``gaps`` for the keys of nodes, and ``lacks`` for whole clusters."""

import pytest
from msgspec.structs import replace

from scapy_chitchat.analysis.formatting.nodes import gaps, lacks
from scapy_chitchat.cluster import Coverage
from tests.support.scripted_messages import engine_after_handshake

# --- gaps ---


@pytest.fixture
def two_nodes():
    """The state of the nodes n1 and n2 after a single handshake."""
    (state,) = engine_after_handshake().cluster.at()
    return state


def test_gaps_has_no_note_for_complete_nodes_or_earlier_generations(two_nodes):
    node = two_nodes.nodes[0]
    assert list(gaps([replace(node, complete=True), replace(node, complete=False, run="earlier")])) == []


def test_gaps_suggests_probe_for_a_node_whose_keys_were_not_sent(two_nodes):
    (note,) = gaps([replace(two_nodes.nodes[0], complete=False)])
    assert "only send changes" in note
    assert "probe" in note


def test_gaps_does_not_blame_the_capture_for_a_stuck_node(two_nodes):
    (note,) = gaps([replace(two_nodes.nodes[0], complete=False, stuck=True)])
    assert "too large" in note
    assert "capture" not in note


def test_gaps_names_each_node_in_the_note_for_its_own_reason(two_nodes):
    n1, n2 = two_nodes.nodes
    stuck_note, unsent_note = gaps([replace(n1, complete=False), replace(n2, complete=False, stuck=True)])
    assert " from n2 " in stuck_note
    assert " of n1 " in unsent_note


def test_gaps_names_at_most_three_nodes(two_nodes):
    nodes = [replace(two_nodes.nodes[0], node_id=name, complete=False) for name in "abcd"]
    assert " a, b and c " in next(gaps(nodes[:3]))
    assert " a, b, c and 1 more " in next(gaps(nodes))


# --- lacks ---


def coverage_notes(**text_by_cluster):
    return [
        Coverage(cluster_id=cluster_id, nodes=[], captured=[], share=None, pairs=[], text=text)
        for cluster_id, text in text_by_cluster.items()
    ]


def test_lacks_merges_clusters_with_the_same_coverage_note():
    coverages = coverage_notes(a="Half.", b="", c="Half.", d="Nothing.")
    assert list(lacks(coverages)) == ["a and c: Half.", "d: Nothing."]


def test_lacks_leaves_out_the_cluster_id_if_only_one_cluster_is_selected():
    assert list(lacks(coverage_notes(a="Half.", c="Nothing."), "c")) == ["Nothing."]


def test_lacks_has_no_note_for_a_fully_captured_cluster():
    assert list(lacks(coverage_notes(a=""))) == []
