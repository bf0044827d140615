# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the simple rules in diagnosis/finders/catalog.py on handwritten facts."""

import pytest

from scapy_chitchat.cluster.inference.partitions import Split
from scapy_chitchat.cluster.results.member_history import Past
from scapy_chitchat.diagnosis import Diagnosis
from scapy_chitchat.diagnosis.finders.catalog import behind, splits
from scapy_chitchat.util.units import SECOND
from tests.support.diagnosing import cluster_facts
from tests.support.histories import StubEngine, lifetime, restarted_lifetimes


@pytest.mark.parametrize(("changes_per_second", "blamed"), [(99, []), (100, [["busy"]])])
def test_behind_finder_blames_a_node_once_it_changes_100_keys_per_second(changes_per_second, blamed):
    facts = cluster_facts(changes={"busy": changes_per_second, "quiet": 1})
    assert [episode.nodes for episode in behind(facts)] == blamed


@pytest.mark.parametrize(
    ("b_starts_at", "from_start"),
    [pytest.param(0, True, id="before the capture"), pytest.param(40, False, id="during the capture")],
)
def test_groups_that_never_met_count_as_apart_only_once_both_have_started(b_starts_at, from_start):
    strangers = Split(
        [{0}, {1}], [["a"], ["b"]], since=0, frame=None, from_start=True, are_strangers=True, lost_from=None
    )
    past = Past([lifetime("a"), lifetime("b", since=b_starts_at)])
    (episode,) = splits(cluster_facts(splits=[strangers], past=past))
    assert episode.since == b_starts_at * SECOND
    assert episode.from_start == from_start


@pytest.mark.parametrize(
    ("noticed_at", "since"),
    [pytest.param(57, 42, id="apart after the restart"), pytest.param(15, 0, id="already apart before it")],
)
def test_separation_dates_from_a_restart_unless_it_was_noticed_earlier(noticed_at, since):
    strangers = Split([{0}, {1}], [["a"], ["b"]], since=0, frame=7, from_start=True, are_strangers=True, lost_from=None)
    engine = StubEngine([lifetime("a"), *restarted_lifetimes("b", (40, 42))])
    final = engine.reach(with_past=True)["c"]._replace(splits=[strangers])
    engine.reach = lambda with_past: {"c": final}
    engine.each_second = lambda poll: poll(noticed_at * SECOND)
    assert [problem.since for problem in Diagnosis(engine).problems() if problem.kind == "apart"] == [since * SECOND]
