# SPDX-License-Identifier: GPL-2.0-or-later
"""Exact figures of a report, of parts of it on their own."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any, cast

import pytest

from scapy_chitchat.analysis.formatting.times import Clock
from scapy_chitchat.capture import CapturedMessage, Datagram
from scapy_chitchat.cluster import Cluster, Event
from scapy_chitchat.cluster.results.summaries import Glance
from scapy_chitchat.records.classes import Ack
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.records.sections import delta_of, digest_of
from scapy_chitchat.report import charts, propagation
from scapy_chitchat.report import collector as collect
from scapy_chitchat.report import liveness as report_liveness
from scapy_chitchat.report.bins import FIRST_WIDTH, MAX_BINS
from scapy_chitchat.report.charts import _largest
from scapy_chitchat.report.collector import Collector
from scapy_chitchat.report.liveness import Liveness
from scapy_chitchat.report.texts import count_rows, finding_rows
from scapy_chitchat.report.traffic import Traffic, figures_of
from tests.support.scripted_gossip import A, B, ScriptedGossip
from tests.support.scripted_messages import ScriptedEngine, Section, delta_records, kv

SECOND = 10**9
CLOCK = Clock("start", 0)


def test_traffic_is_counted_by_type_and_time() -> None:
    gossip = ScriptedGossip()
    gossip.round(A, B)
    gossip.bad_cluster(B, A)
    traffic = Traffic(gossip.now)
    for later in (0, 0, 3):
        for message in gossip.sent:
            traffic.add(message, gossip.now + later * SECOND, figures_of(message))
    assert traffic.types.all() == [[2, 2, 2, 2, 0, 0], None, None, [1, 1, 1, 1, 0, 0]]
    chart = charts._traffic(cast(Any, SimpleNamespace(traffic=traffic, unanswered={})), cast(Any, None), CLOCK)
    assert chart.types == {key: [2, 0, 0, 1] for key in ("Syn", "SynAck", "Ack", "BadCluster")}
    assert traffic.bytes == 3 * sum(len(message.data) for message in gossip.sent)
    largest = traffic.largest_digest()
    assert (largest.size, largest.entries) == (len(gossip.sent[0].data), 3)
    assert charts._digest(traffic.digests, CLOCK).entries == [3, None, None, 3]


def test_figures_of_agrees_with_the_decoded_message(verdicts: list[dict[str, Any]]) -> None:
    found = 0
    for each in verdicts[::5]:
        data = bytes.fromhex(each["hex"])
        message = CapturedMessage(Datagram(1, 1, 9, "1.2.3.4", 1, "1.2.3.5", 1, data, False))
        said, record = figures_of(message), message.message
        assert list(said.findings) == list(message.findings)
        if record is not None:
            found += bool(message.findings)
            keys = sum(type(item).__name__ == "KeyValueOp" for item in delta_of(record))
            assert (said.type, said.digest_entries, len(said.key_sizes)) == (record.type, len(digest_of(record)), keys)
    assert found > 10


def test_finding_rows_lists_an_undecodable_message_without_a_cluster() -> None:
    traffic, data = Traffic(0), bytes(20)
    message = CapturedMessage(Datagram(7, 1, 9, "1.2.3.4", 1, "1.2.3.5", 1, data, False))
    for _ in range(2):
        traffic.add(message, 1, figures_of(message))
    (row,) = finding_rows(traffic.findings, None)
    assert (row[0], row[3:]) == ("error", ["2", "1.2.3.5:1", "7"])
    assert [each.receivers for each in traffic.findings.values()] == [{"1.2.3.5:1": 2}]


def test_largest_keeps_the_most_frequent_names_in_alphabetical_order() -> None:
    assert _largest("abc", {"b": 6, "a": 2, "c": 1}, 2) == ["a", "b"]


def test_record_death_keeps_a_phi_that_the_samples_missed() -> None:
    observer, subject = (("a", 1, "1.2.3.4:1"), ("b", 1, "1.2.3.5:1"))
    liveness = Liveness(0, 8.0)
    liveness.add_sample(1, [Glance(observer, [(subject, True, 0.5)])])
    liveness.record_death(observer, subject[:2], 9.0, 2)
    (sample,) = liveness.samples.all()
    assert sample is not None
    assert (sample.subjects[subject].phi, sample.phi_of) == (9.0, {(observer, subject): 9.0})


def test_collector_limits_the_number_of_clusters_and_keys(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(collect, "_MAX_LEFT_OUT", 5)
    collector = Collector(Cluster())
    for number in range(collect.MAX_CLUSTERS + 9):
        assert (collector._collected(f"c{number}") is not None) == (number < collect.MAX_CLUSTERS)
    assert len(collector.left_out) == 5
    times = propagation.ChangeTimes()
    for version in range(2002):
        about: dict[str, Any] = {"cluster_id": "c", "node_id": "a", "generation_id": 1, "version": version}
        times.changed(Event(time=0, decimals=9, frame=1, event="changed", key=f"k{version}", **about))
        times.propagated(Event(time=0, decimals=9, frame=1, event="propagated", seconds=0.1, last="b", **about))
    assert (len(times.keys), times.everywhere, times.last) == (2000, 2002, {"b": 2002})


@pytest.mark.parametrize(("key", "codes"), [("k", []), ("é", ["non-ascii-key"])])
def test_figures_of_reports_key_sizes_and_findings_in_a_delta(key: str, codes: list[str]) -> None:
    engine = ScriptedEngine()
    ack = Ack(delta=delta_records([Section(A, [kv(key, version=1)])]))
    said = figures_of(engine.next_message(ack, A.address, B.address))
    assert [each.code for each in said.findings] == codes
    assert said.key_sizes == [(key, len(key.encode()) + 1)]


def test_members_chart_starts_a_new_segment_when_the_verdict_changes() -> None:
    observers, subject = [ChitchatId(name, 1, "") for name in "ac"], ChitchatId("b", 1, "")
    liveness = Liveness(0, 8.0)
    for second, verdicts in enumerate([(True, True), (False, False), (True, False), (None, None)]):
        judged = zip(observers, verdicts, strict=True)
        liveness.add_sample(second * SECOND, [Glance(each, [(subject, alive, None)]) for each, alive in judged])
    names: Any = SimpleNamespace(number=lambda run: run.node_id)
    state: Any = SimpleNamespace(nodes=[SimpleNamespace(**subject._asdict(), first_seen=0)], time=9)
    shown = charts._members(state, liveness.samples, [], names, CLOCK)
    assert [segment[4:] for segment in shown.segments] == [
        (charts.ALIVE_FOR_ALL, 2, 2),
        (charts.ALIVE_FOR_NONE, 0, 2),
        (charts.ALIVE_FOR_SOME, 1, 2),
        (charts.NOT_JUDGED, 0, 0),
    ]


def test_traffic_merges_bins_when_a_capture_outlasts_max_bins() -> None:
    gossip = ScriptedGossip()
    gossip.syn(A, B)
    traffic = Traffic(0)
    for place in (0, 1, MAX_BINS):
        traffic.add(gossip.sent[0], place * FIRST_WIDTH, figures_of(gossip.sent[0]))
    assert traffic.types.width == 2 * FIRST_WIDTH
    assert traffic.types.all() == [[2, 0, 0, 0, 0, 0], *[None] * (MAX_BINS // 2 - 1), [1, 0, 0, 0, 0, 0]]


def test_collector_ignores_resets_of_new_nodes_once_its_counter_is_full(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(collect, "_MAX_COUNTED", 2)
    collector = Collector(Cluster())
    for name in ("a", "b", "b", "c", "b"):
        collector.event(Event(time=0, decimals=9, frame=1, event="reset", cluster_id="x", node_id=name))
    assert count_rows(collector.clusters["x"].resets) == [["b", "3"], ["a", "1"]]


def test_members_chart_is_limited_to_80_rows() -> None:
    names: Any = SimpleNamespace(number=lambda run: run.generation_id)
    nodes = [SimpleNamespace(**ChitchatId("n", number, "")._asdict(), first_seen=0) for number in range(82)]
    state: Any = SimpleNamespace(nodes=nodes, time=9)
    shown = charts._members(state, Liveness(0, 8.0).samples, [], names, CLOCK)
    assert (shown.rows, shown.left_out) == (list(range(80)), 2)


def test_phi_chart_uses_tenths_and_leaves_gaps_for_missing_samples() -> None:
    observers, subject = [ChitchatId(name, 1, "") for name in "ac"], ChitchatId("b", 1, "")
    liveness = Liveness(0, 8.0)
    for second, phis in ((0, (0.31, 1.26)), (2, (0.5, None))):
        judged = zip(observers, phis, strict=True)
        liveness.add_sample(second * SECOND, [Glance(each, [(subject, True, phi)]) for each, phi in judged])
    names: Any = SimpleNamespace(number=lambda run: run.node_id)
    shown = charts._phi(liveness, names, CLOCK)
    assert shown.worst == {"b": [13, None, 5]}
    assert shown.pairs == [("a", "b", [3, None, 5]), ("c", "b", [13, None, None])]
    assert shown.threshold == 8.0


def test_liveness_keeps_no_more_than_max_pairs(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(report_liveness, "MAX_PAIRS", 3)
    observers, subject = [ChitchatId(name, 1, "") for name in "acde"], ChitchatId("b", 1, "")
    liveness = Liveness(0, 8.0)
    liveness.add_sample(0, [Glance(each, [(subject, True, 9.0)]) for each in observers[:3]])
    assert (liveness.pair_count, liveness.all_kept) == (3, True)
    liveness.record_death(observers[3], subject[:2], 9.0, 1)
    assert (liveness.pair_count, liveness.all_kept) == (3, True)
    liveness.add_sample(2, [Glance(each, [(subject, True, 0.1)]) for each in observers])
    assert not liveness.all_kept
