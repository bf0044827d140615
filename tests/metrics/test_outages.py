# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests which outages ``chitchat_longest_outage_seconds`` counts. Times are in seconds, and it is now 1000."""

import pytest
from msgspec.structs import replace

from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.diagnosis import Diagnosis
from scapy_chitchat.metrics.outages import longest_outage
from tests.support.histories import END, StubEngine, lifetime, restarted_lifetimes


def outage_seconds(*members, knows_nobody=()):
    engine = StubEngine(members)
    reach = engine.facts(with_past=True)["c"]._replace(knows_nobody=frozenset(knows_nobody))
    engine.facts = lambda with_past: {"c": reach}
    (cluster,) = Diagnosis(engine).assess(END * SECOND).clusters
    return longest_outage(cluster) / SECOND


def searchers(*exits):
    """Return a StatefulSet. Each pod exits at its time, or stays up if that is None."""
    return [lifetime(f"searcher-{number}", until=until) for number, until in enumerate(exits)]


def worker(suffix, **times):
    return lifetime(f"worker-7c9d5b6f4-{suffix * 5}", **times)


ROWS = {
    "a hole": (searchers(None, 100, None), 900),
    "a scale-down": (searchers(None, None, 100), 0),
    "the next pod goes during the page": (searchers(None, 100, 500), 900),
    "it goes just after the alert's wait": (searchers(None, 100, 401), 900),
    "it goes just before that": (searchers(None, 100, 399), 0),
    "a slow scale-down that isn't five minutes old": (searchers(None, 701, 750), 0),
    "the last pod restarts late in a scale-down": (
        [*restarted_lifetimes("searcher-0", (390, 410)), lifetime("searcher-1", until=100)],
        0,
    ),
    "it is only down from 31 s on": (
        [*restarted_lifetimes("searcher-0", (131, 410)), lifetime("searcher-1", until=100)],
        0,
    ),
    "it is down throughout the wait": (
        [*restarted_lifetimes("searcher-0", (129, 410)), lifetime("searcher-1", until=100)],
        900,
    ),
    "two workloads fail at once, and one recovers": (
        [*restarted_lifetimes("indexer-0", (105, 500)), *searchers(None, 100)],
        900,
    ),
    "it recovers just after paging": ([*restarted_lifetimes("indexer-0", (100, 446)), *searchers(None, 100)], 900),
    "the other one announced its shutdown": (
        [lifetime("indexer-0"), lifetime("indexer-1", until=100, announced=97), *searchers(None, 100)],
        0,
    ),
    "they don't fail at once": ([*restarted_lifetimes("indexer-0", (106, 500)), *searchers(None, 100)], 0),
    "a scale-down during a rollout": ([*restarted_lifetimes("indexer-0", (100, 445)), *searchers(None, 100)], 0),
    "a Deployment gets fewer pods than it lost": (
        [worker("b", until=100), worker("c", until=100), worker("d", since=500)],
        0,
    ),
    "it loses another pod before it gets a new one": (
        [
            *restarted_lifetimes("db-0", (100, 600)),
            worker("b", until=100),
            worker("c", until=520),
            worker("d", since=600),
        ],
        0,
    ),
    "it gets no new pod": (
        [*restarted_lifetimes("db-0", (100, 600)), worker("b", until=100), worker("c")],
        900,
    ),
    "the pods went before the exporter started": (
        [lifetime("searcher-0"), lifetime("searcher-1", until=1, lived=False), lifetime("searcher-2", until=500)],
        0,
    ),
}


@pytest.mark.parametrize(("members", "expected"), ROWS.values(), ids=ROWS)
def test_outage_keeps_counting_if_no_scale_down_could_explain_it_while_the_alert_waited(members, expected):
    assert outage_seconds(*members) == expected


@pytest.mark.parametrize(
    ("outages", "knows_nobody", "is_dropped", "expected"),
    [
        pytest.param([(100, 500)], ["a"], False, 900, id="it hasn't joined"),
        pytest.param([(100, 500)], [], False, 0, id="it has joined"),
        pytest.param([(100, 500)], ["a"], True, 0, id="the peers have dropped its old run"),
        pytest.param([(100, 110), (300, 500)], ["a"], False, 700, id="its last outage counts"),
        pytest.param([], ["a"], False, 0, id="it is a new node"),
    ],
)
def test_restart_does_not_end_an_outage_while_the_new_run_knows_no_peer(outages, knows_nobody, is_dropped, expected):
    *old, new = restarted_lifetimes("a", *outages)
    members = [*(replace(member, is_dropped=is_dropped) for member in old), new]
    assert outage_seconds(*members, knows_nobody=knows_nobody) == expected
