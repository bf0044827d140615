# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the rows, columns and footnotes that ``state`` prints, using small scripted clusters.

The scripted nodes A, B and C have the node IDs n1, n2 and n3.
"""

import pytest
from msgspec.structs import replace

from scapy_chitchat.analysis.formatting.nodes import ViewsInWords
from scapy_chitchat.cli.commands.state import StateOptions, StateTables, narrowed
from scapy_chitchat.util.times import Clock
from scapy_chitchat.util.units import SECOND
from tests.support.captures import CRASH_AND_SPLIT_PCAP
from tests.support.commands import run
from tests.support.fake_terminal import printed_by_command
from tests.support.member_views import METASTORE_KILLED_PCAP, ROLLOUT_PCAP
from tests.support.scripted_messages import A, B, C, Entry, ScriptedNode, Section, engine_after_handshake, kv


@pytest.fixture
def two_nodes():
    """n1 and n2 after a single handshake. n1 has the key "k", and n2 has no keys."""
    (state,) = engine_after_handshake().cluster.at()
    return state


@pytest.fixture
def n2_is_behind():
    """Three nodes. n1 has deleted the key "l" at version 2. n3 has received that change, but n2 hasn't."""
    engine = engine_after_handshake()
    a_at_version_1, a_at_version_2 = Entry(heartbeat=6, max_version=1), Entry(heartbeat=6, max_version=2)
    changes = Section(A, [kv("k", version=1), kv("l", version=2, value="", status="Delete")])
    engine.syn(C, A, {C: Entry(heartbeat=2)})
    engine.syn_ack(A, C, {A: a_at_version_2, B: Entry(heartbeat=3), C: Entry(heartbeat=2)}, changes)
    engine.syn(C, B, {A: a_at_version_2, B: Entry(heartbeat=3), C: Entry(heartbeat=4)})
    engine.syn(B, A, {A: a_at_version_1, B: Entry(heartbeat=7), C: Entry(heartbeat=4)})
    (state,) = engine.cluster.at()
    return state


@pytest.fixture
def render(capsys):
    """A function that returns what ``state`` prints for a cluster state and some options."""

    def render(state, **options):
        options = StateOptions(**options)
        StateTables(narrowed(state, options), state, None, options, Clock("start", 0)).print_cluster()
        return capsys.readouterr().out

    return render


def node_rows(output):
    """Return the words of each table row that starts with a node ID."""
    lines = [line.split() for line in output.splitlines() if line.strip()]
    return [words for words in lines if words[0] in ("n1", "n2", "n3")]


# --- filters ---


@pytest.mark.parametrize(
    ("options", "nodes", "observers"),
    [
        pytest.param({}, ["n1", "n2"], ["n1", "n2"], id="no filter"),
        pytest.param({"node": "n1"}, ["n1"], ["n1", "n2"], id="node"),
        pytest.param({"observer": "n2"}, ["n1", "n2"], ["n2"], id="observer"),
        pytest.param({"key": "k"}, ["n1"], ["n1", "n2"], id="key"),
    ],
)
def test_narrowed_keeps_only_matching_nodes_and_observers(two_nodes, options, nodes, observers):
    state = narrowed(two_nodes, StateOptions(**options))
    assert [node.node_id for node in state.nodes] == nodes
    assert [observer.node_id for observer in state.observers] == observers


def test_narrowed_returns_none_if_no_node_matches(two_nodes):
    assert narrowed(two_nodes, StateOptions(node="nobody")) is None


# --- the table of nodes ---


def test_state_wide_marks_earlier_generations(render):
    engine = engine_after_handshake()
    restarted_a = ScriptedNode(1, generation=2)
    engine.syn(restarted_a, B, {restarted_a: Entry(heartbeat=2)})
    (state,) = engine.cluster.at()

    rows = node_rows(render(state, wide=True))
    assert [row[:2] for row in rows] == [["n1", "1"], ["n1", "2"], ["n2", "1"]]  # node and generation
    assert [row[:2] for row in rows if "(earlier)" in row] == [["n1", "1"]]


def test_liveness_is_unknown_until_a_peer_has_judged_the_node(two_nodes):
    considered_alive_by, _ = ViewsInWords(two_nodes).alive(two_nodes.nodes[0])
    assert considered_alive_by == "unknown"


def test_lag_names_the_observer_that_is_missing_versions(n2_is_behind):
    views = ViewsInWords(n2_is_behind)
    lags = {node.node_id: views.lag(node) for node in n2_is_behind.nodes}
    assert lags == {"n1": ("1", "n2"), "n2": ("0", ""), "n3": ("0", "")}


def test_lag_is_unknown_once_the_observers_have_gone_quiet(two_nodes):
    (later,) = engine_after_handshake().cluster.states(two_nodes.time + 60 * SECOND)
    assert ViewsInWords(later).lag(later.nodes[0]) == ("-", "")


def test_node_that_exited_long_ago_has_no_alive_votes_from_uncaptured_peers():
    (row,) = (line for line in run("state", ROLLOUT_PCAP).stdout.splitlines() if "searcher-0 (earlier)" in line)
    assert " 0 of " in row


@pytest.mark.parametrize("columns", [80, 200])
def test_only_the_row_of_the_dead_node_is_red(columns):
    output = printed_by_command("state", METASTORE_KILLED_PCAP, columns=columns, no_color="")
    (red_row,) = (line for line in output.splitlines() if "\x1b[31m" in line)
    assert "metastore" in red_row


def test_node_in_trouble_is_listed_before_the_healthy_ones():
    output = run("state", CRASH_AND_SPLIT_PCAP).stdout
    conditions = [
        " healthy " in line or " live " in line for line in output.splitlines() if line.startswith("  quickwit-")
    ]
    assert set(conditions) == {False, True}
    assert conditions == sorted(conditions)


def test_estimated_settings_are_only_printed_with_wide():
    assert "gossip interval" not in run("state", ROLLOUT_PCAP).stdout
    assert "gossip interval" in run("state", "--wide", ROLLOUT_PCAP).stdout


def test_key_count_leaves_out_deleted_keys(render, n2_is_behind):
    key_counts = {row[0]: row[-1] for row in node_rows(render(n2_is_behind))}
    assert key_counts == {"n1": "1", "n2": "0", "n3": "0"}


# --- the table of keys ---


def test_state_lists_no_keys_by_default(render, n2_is_behind):
    assert "Keys" not in render(n2_is_behind)


@pytest.mark.parametrize(
    ("options", "expected_keys"),
    [
        pytest.param({"keys": True}, ["k", "l"], id="--keys"),
        pytest.param({"key": "l"}, ["l"], id="--key"),
        pytest.param({"observer": "n2", "keys": True}, ["k"], id="--observer --keys"),
    ],
)
def test_key_options_print_a_table_of_the_selected_keys(render, n2_is_behind, options, expected_keys):
    _, _, key_table = render(n2_is_behind, **options).partition("Keys")
    assert [row[1] for row in node_rows(key_table)] == expected_keys


# --- --observer ---


def test_observer_table_starts_with_verdict_and_phi(render, two_nodes):
    lines = [line.split() for line in render(two_nodes, observer="n2").splitlines()]
    assert ["node", "verdict", "phi"] in [words[:3] for words in lines]


def test_observer_is_0_heartbeats_behind_itself(two_nodes):
    tables = StateTables(two_nodes, two_nodes, None, StateOptions(observer="n2", wide=True), Clock("start", 0))
    (observer,) = (observer for observer in two_nodes.observers if observer.node_id == "n2")
    (own_replica,) = (replica for replica in observer.replicas if replica.node_id == "n2")
    cells = tables._replica_row(observer, own_replica)
    assert (cells["verdict"], cells["heartbeats behind"]) == ("itself", "0")


@pytest.mark.parametrize(("in_digest", "reason"), [(True, "sent to the node"), (False, "may have forgotten it")])
def test_presumed_replica_gets_a_footnote_with_the_reason(render, two_nodes, in_digest, reason):
    observer = two_nodes.observers[0]
    own_replica, other_replica = observer.replicas
    presumed_replica = replace(other_replica, presumed=True, in_digest=in_digest)
    state = replace(two_nodes, observers=[replace(observer, replicas=[own_replica, presumed_replica])])

    output = render(state, observer=observer.node_id)
    footnotes = [line for line in output.splitlines() if line.startswith("?")]
    assert len(footnotes) == 1
    assert reason in footnotes[0]


# --- --differences ---


def test_state_differences_lists_only_the_outdated_replica(render, n2_is_behind):
    rows = node_rows(render(n2_is_behind, differences=True))
    assert [(node, observer) for node, _generation, observer, *_ in rows] == [("n1", "n2")]


def test_state_differences_has_no_rows_if_all_observers_agree(render, two_nodes):
    output = render(two_nodes, differences=True)
    assert node_rows(output) == []
    assert "agree" in output
