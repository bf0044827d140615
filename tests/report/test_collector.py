"""The figures of a report, from few messages made by hand."""

from __future__ import annotations

from collections import Counter
from typing import Any

import pytest

from scapy_chitchat.cluster import Cluster
from scapy_chitchat.cluster.traffic import cluster_ids
from scapy_chitchat.cluster.traffic import decoding as engine
from scapy_chitchat.report.bins import FIRST_WIDTH, Bins
from scapy_chitchat.report.collector import Collector
from scapy_chitchat.report.liveness import SubjectLiveness
from scapy_chitchat.sightings import heartbeats, sent_messages
from tests.support.scripted_gossip import ScriptedGossip


def test_time_before_the_start_belongs_to_the_first_bin() -> None:
    bins: Bins[list[int]] = Bins(10 * FIRST_WIDTH, lambda: [0], lambda one, other: [one[0] + other[0]])
    for time in (10 * FIRST_WIDTH, 8 * FIRST_WIDTH, 11 * FIRST_WIDTH):
        bins.at(time)[0] += 1
    assert bins.all() == [[2], [1]]


@pytest.mark.parametrize("turned", [False, True])
def test_worse_combines_the_fewest_alive_verdicts_with_the_highest_phi(turned: bool) -> None:
    moments = [SubjectLiveness(alive=3, judged=4, phi=1.0), SubjectLiveness(alive=4, judged=4, phi=6.0)]
    first, second = reversed(moments) if turned else moments
    worse = first.worse(second)
    assert (worse.alive, worse.judged, worse.phi) == (3, 4, 6.0)


def test_collector_and_engine_outline_each_message_only_once(monkeypatch: pytest.MonkeyPatch) -> None:
    decoded: Counter[bytes] = Counter()
    read = engine.outline

    def counted(data: bytes, *more: Any) -> Any:
        decoded[data] += 1
        return read(data, *more)

    for module in (engine, cluster_ids, heartbeats):
        monkeypatch.setattr(module, "outline", counted)
    cluster = Cluster()
    collector = Collector(cluster)
    messages = ScriptedGossip().rounds(3)
    for message in sent_messages(messages):
        collector.message(message)
        cluster.feed(message)
    sent = Counter(message.data for message in messages)
    assert decoded.keys() == sent.keys()
    assert decoded <= sent  # the engine remembers a message that comes again
