# SPDX-License-Identifier: GPL-2.0-or-later
"""The filters and columns of ``state``."""

from __future__ import annotations

from typing import Any

import pytest

from scapy_chitchat.analysis.formatting.nodes import ViewsInWords
from scapy_chitchat.analysis.formatting.times import Clock
from scapy_chitchat.cli.commands.state import StateOptions, StateTables, narrowed
from tests.support.scripted_messages import Entry, ScriptedNode, engine_after_handshake


def test_state_wide_marks_earlier_generations(capsys: pytest.CaptureFixture[str]) -> None:
    engine = engine_after_handshake()
    again = ScriptedNode(1, generation=0)
    engine.syn(again, ScriptedNode(2), {again: Entry(heartbeat=2)})
    (state,) = engine.cluster.at()
    StateTables(state, state, None, StateOptions(wide=True), Clock("start", engine.now)).print_cluster()
    rows = [line for line in capsys.readouterr().out.splitlines() if line.split()[:1] in (["n1"], ["n2"])]
    assert ["(earlier)" in row for row in rows] == [False, True, False]


@pytest.mark.parametrize(
    ("options", "nodes", "observers"),
    [({}, 2, 2), ({"node": "n1"}, 1, 2), ({"observer": "n2"}, 2, 1), ({"key": "k"}, 1, 2), ({"node": "x"}, 0, 0)],
)
def test_narrowed_keeps_only_matching_nodes_and_observers(options: dict[str, Any], nodes: int, observers: int) -> None:
    (state,) = engine_after_handshake().cluster.at()
    found = narrowed(state, StateOptions(**options))
    assert (len(found.nodes), len(found.observers)) == (nodes, observers) if found else nodes == 0


def test_observer_is_0_heartbeats_behind_itself() -> None:
    (state,) = engine_after_handshake().cluster.at()
    tables = StateTables(state, state, None, StateOptions(observer="n2", wide=True), Clock("start", 0))
    observer = state.observers[1]
    (cells,) = [tables._replica_row(observer, replica) for replica in observer.replicas if replica.node_id == "n2"]
    assert (cells["verdict"], cells["heartbeats behind"]) == ("itself", "0")


def test_observer_table_starts_with_verdict_and_phi(capsys: pytest.CaptureFixture[str]) -> None:
    (state,) = engine_after_handshake().cluster.at()
    StateTables(state, state, None, StateOptions(observer="n2"), Clock("start", 0)).print_cluster()
    (heading, *_) = [line.split() for line in capsys.readouterr().out.splitlines() if line.split()[:1] == ["node"]]
    assert heading[1:3] == ["verdict", "phi"]


def test_liveness_is_unknown_until_a_peer_has_judged_the_node() -> None:
    (state,) = engine_after_handshake().cluster.at()
    assert ViewsInWords(state).alive(state.nodes[0])[0] == "unknown"
