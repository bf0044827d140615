# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the condition column of ``state``, and the layout of its output and that of ``follow``."""

import re
from collections import Counter

import pytest

from scapy_chitchat.cli.application import run
from scapy_chitchat.cli.commands.state import StateOptions, StateTables
from scapy_chitchat.util.times import Clock
from tests.support import commands
from tests.support.captures import THREE_NODES_PCAP
from tests.support.fake_terminal import NO_TERMINAL, printed_by
from tests.support.member_views import (
    METASTORE_KILLED_PCAP,
    ROLLOUT_PCAP,
    conditions_in_state,
)
from tests.support.scripted_messages import Entry, ScriptedEngine, ScriptedNode


@pytest.mark.parametrize(
    ("time", "expected"),
    [
        pytest.param("+3", {"unknown": 7}, id="too early to judge"),
        pytest.param("+30", {"gone": 1, "live": 6}, id="before any readiness is captured"),
        pytest.param("+60", {"gone": 1, "NOT_READY": 6}, id="during the outage"),
    ],
)
def test_state_at_shows_the_conditions_at_that_time(time, expected):
    assert Counter(conditions_in_state("--at", time, METASTORE_KILLED_PCAP).values()) == expected


def test_state_at_a_time_after_the_capture_shows_no_member_as_healthy():
    assert Counter(conditions_in_state(THREE_NODES_PCAP).values()) == {"healthy": 3}
    assert Counter(conditions_in_state("--at", "+600", THREE_NODES_PCAP).values()) == {"unknown": 3}


def test_state_does_not_show_a_new_pod_as_shutting_down_like_its_predecessor():
    lines = commands.output_of("state", "--at", "+23", "--node", "quickwit-indexer-1", ROLLOUT_PCAP).splitlines()
    conditions = [re.split(r" {2,}", line.strip())[1] for line in lines if line.startswith("  quickwit-indexer-1")]
    assert conditions == ["shutting down", "starting"]


def test_state_keys_marks_replaced_pods_as_dead():
    lines = commands.output_of("state", "--keys", ROLLOUT_PCAP).splitlines()
    marked = {line.split()[0] for line in lines if "(dead)" in line}
    replaced = {name for (_, name), condition in conditions_in_state(ROLLOUT_PCAP).items() if condition == "replaced"}
    assert set() != marked <= replaced


def test_state_lists_a_dead_metastore_above_the_nodes_that_it_made_not_ready():
    assert list(conditions_in_state("--at", "+60", METASTORE_KILLED_PCAP).values()) == ["gone", *["NOT_READY"] * 6]


def test_state_sorts_the_numbers_in_names_by_value():
    node_2, node_10 = ScriptedNode(2), ScriptedNode(10)
    engine = ScriptedEngine()
    engine.syn(node_2, node_10, {node_10: Entry(heartbeat=2), node_2: Entry(heartbeat=2)})
    (state,) = engine.cluster.at()
    tables = StateTables(state, state, None, StateOptions(), Clock("start", 0))
    assert re.findall(r"(?m)^ +(n\d+) ", printed_by(tables.print_cluster, NO_TERMINAL)) == ["n2", "n10"]


def test_state_in_a_pipe_has_no_trailing_spaces():
    lines = commands.output_of("state", "--keys", METASTORE_KILLED_PCAP).splitlines()
    assert [line for line in lines if line.endswith(" ")] == []
    assert any("readiness" in line for line in lines)


def test_follow_breaks_its_closing_note_between_words_on_a_terminal():
    arguments = ["follow", "--last", "1", "readiness", str(METASTORE_KILLED_PCAP)]
    with commands.restoring_process_state():
        output = printed_by(lambda: run(arguments), columns=80)
    note_in_a_pipe = commands.run(*arguments).stderr.splitlines()[-1]

    note = output[output.rindex("scapy-chitchat: ") :]
    assert note.split() == note_in_a_pipe.split()
    assert max(map(len, note.splitlines())) <= 80 < len(note_in_a_pipe)
