# SPDX-License-Identifier: GPL-2.0-or-later
"""Feeds messages to a ``Tally``, and checks the metrics that Prometheus would then scrape."""

import operator
import re
from collections import Counter

import pytest
from prometheus_client.parser import text_string_to_metric_families

from scapy_chitchat import read_messages
from scapy_chitchat.capture import CapturedMessage, Counters
from scapy_chitchat.cluster import Cluster, NodeFigures
from scapy_chitchat.metrics.definitions import TABLE, TROUBLES
from scapy_chitchat.metrics.families import families, state_of, written
from scapy_chitchat.metrics.tally import MAX_CLUSTER_LABELS, OTHER, Tally, label
from tests.metrics.scripted_tally import ScriptedTally
from tests.support import PCAPS
from tests.support.alerts import scrape_capture
from tests.support.captures import DIAGNOSIS_CAPTURES, STORY_PCAP, THREE_NODES_PCAP
from tests.support.scripted_messages import A, B, C, Entry, ScriptedNode

SECOND = 10**9


class Scrape:
    """The metrics of a tally, written in Prometheus's text format and parsed again."""

    def __init__(self, tally, counters=None, *, dropped=0, now=None, per_node=True):
        _content_type, body = written(
            families(tally, counters or Counters(), dropped, now or tally.last, per_node=per_node)
        )
        self.text = body.decode()
        self.samples = [sample for family in text_string_to_metric_families(self.text) for sample in family.samples]

    def value(self, metric, **labels):
        (value,) = (sample.value for sample in self.samples if (sample.name, sample.labels) == (metric, labels))
        return value

    def values_by(self, metric, *label_names):
        """Return all values of a metric, keyed by the value of one label or by a tuple of several."""
        key_of = operator.itemgetter(*label_names)
        return {key_of(sample.labels): sample.value for sample in self.samples if sample.name == metric}

    def label_values(self, label_name):
        return {sample.labels[label_name] for sample in self.samples if label_name in sample.labels}


def tally_of(messages):
    tally = Tally()
    for message in messages:
        tally.take(message)
    return tally


@pytest.fixture(scope="module")
def story_messages():
    """The messages of the clusters "prod" and "staging". pcaps/README.md lists what goes wrong in them."""
    return list(read_messages(STORY_PCAP))


@pytest.fixture(scope="module")
def story_tally(story_messages):
    return tally_of(story_messages)


@pytest.fixture(scope="module")
def story_scrape(story_tally):
    return Scrape(story_tally)


@pytest.fixture(scope="module")
def story_events(story_messages):
    cluster = Cluster()
    return [event for message in story_messages for event in cluster.feed(message)]


# --- the format ---


def assert_matches_definitions(scrape):
    assert set(re.findall(r"(?m)^# TYPE (\S+)", scrape.text)) == set(TABLE)
    for sample in scrape.samples:
        metric = re.sub(r"(?<=propagation_seconds)_(bucket|count|sum)$", "", sample.name)
        assert sample.labels.keys() - {"le"} == set(TABLE[metric].labels), sample
    series = Counter((sample.name, *sorted(sample.labels.items())) for sample in scrape.samples)
    assert [name for name, count in series.items() if count > 1] == []


def test_samples_have_their_declared_labels_and_are_unique(story_scrape):
    assert_matches_definitions(story_scrape)


@pytest.mark.long
@pytest.mark.parametrize(
    "name",
    ["quickwit-rolling-restart.pcap.gz", "v0-ipv6.pcap", "v0-v1-mixed-fragmented.pcap.gz", "v1-emptied-nodes.pcap.gz"],
)
def test_samples_stay_unique_despite_restarts_and_shared_addresses(name):
    assert_matches_definitions(Scrape(tally_of(read_messages(PCAPS / name))))


def test_no_node_is_named_unless_per_node_is_set(story_tally):
    text = Scrape(story_tally, per_node=False).text
    assert "node_id" not in text
    assert "indexer" not in text


@pytest.mark.parametrize("version", ["1.0.0", "2.0.0", " 2.0.0", '"2.0.0"'])
def test_openmetrics_1_is_used_if_the_client_accepts_any_version_of_it(version):
    accept_header = f"application/openmetrics-text; version={version}, text/plain; q=0.1"
    content_type, body = written(families(Tally(), Counters(), dropped=0, now=1), accept_header)
    assert content_type.startswith("application/openmetrics-text; version=1.0.0")
    assert body.endswith(b"# EOF\n")


# --- traffic ---


def test_traffic_is_counted_by_type(story_messages, story_scrape):
    for message_type in ("Syn", "SynAck", "Ack", "BadCluster"):
        sizes = [len(message.data) for message in story_messages if message.message.type == message_type]
        assert story_scrape.value("chitchat_messages_total", type=message_type) == len(sizes) > 0
        assert story_scrape.value("chitchat_bytes_total", type=message_type) == sum(sizes)


def test_last_message_timestamp_is_the_capture_time_of_the_last_message(story_messages, story_scrape):
    timestamp = story_scrape.value("chitchat_last_message_timestamp_seconds")
    assert timestamp == pytest.approx(float(story_messages[-1].time), abs=0.001, rel=0)


def test_lost_and_skipped_frames_are_counted_by_reason():
    counters = Counters(incomplete=2, cut=3, short=4, unreadable=5, too_deep=6, other=8, duplicates=9)
    counters.oversized = 10
    counters.unknown_inside = {"one tunnel": 5, "another tunnel": 6}
    scrape = Scrape(Tally(), counters, dropped=7)
    assert scrape.values_by("chitchat_lost_total", "reason") == {
        "fragments": 2,
        "cut": 3,
        "short": 4,
        "link": 5,
        "too-deep": 6,
        "kernel": 7,
        "oversized": 10,
        "tunnel": 11,
    }
    assert scrape.value("chitchat_passed_over_total", reason="no-message") == 8
    assert scrape.value("chitchat_passed_over_total", reason="doubled") == 9


def test_invalid_messages_are_counted_by_error_code():
    datagram = next(read_messages(THREE_NODES_PCAP)).datagram
    bad_magic, bad_type = b"not gossip", b"S\xb0\x00\x09"
    scrape = Scrape(tally_of(CapturedMessage(datagram._replace(data=data)) for data in (bad_magic, bad_type, bad_type)))
    assert scrape.value("chitchat_refused_total", code="bad-magic") == 1
    assert scrape.value("chitchat_refused_total", code="bad-type") == 2
    assert scrape.value("chitchat_refused_total", code="bad-utf8") == 0
    assert scrape.value("chitchat_messages_total", type="unreadable") == 3


# --- events and problems ---


def events_of(events, kind, cluster_id):
    return [event for event in events if (event.event, event.cluster_id) == (kind, cluster_id)]


@pytest.mark.parametrize(
    ("kind", "metric"),
    [
        ("reset", "chitchat_resets_total"),
        ("restarted", "chitchat_restarts_total"),
        ("dead", "chitchat_deaths_total"),
        ("not-read", "chitchat_not_read_total"),
    ],
)
def test_event_counters_match_the_engines_events(story_scrape, story_events, kind, metric):
    assert story_scrape.value(metric, cluster="prod") == len(events_of(story_events, kind, "prod")) > 0


def test_troubles_counter_matches_the_engines_events(story_scrape, story_events):
    counted = {kind: story_scrape.value("chitchat_troubles_total", cluster="staging", event=kind) for kind in TROUBLES}
    assert counted == {kind: len(events_of(story_events, kind, "staging")) for kind in TROUBLES}


def test_unanswered_counter_matches_the_engines_events(story_scrape, story_events):
    types = [event.type for event in events_of(story_events, "unanswered", "prod")]
    assert story_scrape.value("chitchat_unanswered_total", cluster="prod", type="SynAck") == types.count("SynAck")


def test_propagation_histogram_matches_the_engines_events(story_scrape, story_events):
    durations = [event.seconds for event in events_of(story_events, "propagated", "prod")]
    assert story_scrape.value("chitchat_propagation_seconds_count", cluster="prod") == len(durations)
    for bound in (0.1, 1.0, 5.0):
        in_bucket = story_scrape.value("chitchat_propagation_seconds_bucket", cluster="prod", le=str(bound))
        assert in_bucket == sum(seconds <= bound for seconds in durations)


def test_problems_gauge_only_counts_ongoing_problems(story_tally, story_scrape):
    resolved_kinds = {problem.kind for problem in story_tally.diagnosis.problems() if problem.until is not None}
    assert {"split", "paused"} <= resolved_kinds

    gauges = story_scrape.values_by("chitchat_problems", "cluster", "kind", "severity")
    assert gauges["prod", "split", "problem"] == 0
    assert {labels: count for labels, count in gauges.items() if count} == {
        ("prod", "stuck", "problem"): 1,
        ("staging", "other-cluster", "problem"): 1,
    }


def test_node_problems_gauge_only_names_nodes_with_an_ongoing_problem(story_scrape):
    assert story_scrape.values_by("chitchat_node_problems", "cluster", "node_id", "kind") == {
        ("prod", "janitor-0", "stuck"): 1,
        ("staging", "staging-searcher-0", "other-cluster"): 1,
    }


# --- members ---


@pytest.mark.parametrize(
    ("alive", "dead", "state"), [(0, 0, "unknown"), (1, 0, "alive"), (0, 1, "dead"), (3, 1, "alive"), (2, 2, "dead")]
)
def test_member_is_alive_only_if_a_majority_of_observers_say_so(alive, dead, state):
    node = NodeFigures("node", alive=alive, dead=dead, behind=0, behind_in_all=0, phi=None)
    assert state_of(node, now=node.heard + 60 * 10**9, interval=10**9) == state


def test_versions_behind_counts_the_versions_that_observers_are_missing():
    versions_known_to_a = {A: 9, B: 4, C: 1}
    versions_known_to_b = {A: 2, B: 4, C: 3}

    def digest(versions, heartbeats):
        return {node: Entry(heartbeat=heartbeats.get(node, 1), max_version=versions[node]) for node in versions}

    script = ScriptedTally()
    for heartbeat in range(2, 6):
        script.syn(A, B, digest(versions_known_to_a, heartbeats={A: heartbeat}))
        script.syn(B, A, digest(versions_known_to_b, heartbeats={A: heartbeat, B: heartbeat}))
        script.wait(1000)

    scrape = Scrape(script.tally)
    assert scrape.values_by("chitchat_node_versions_behind", "node_id") == {"n1": 9 - 2, "n2": 0, "n3": 3 - 1}
    assert scrape.value("chitchat_versions_behind", cluster="c") == 7 + 2
    assert scrape.value("chitchat_versions_behind_max", cluster="c") == 7


@pytest.fixture
def tally_after_c_has_died():
    """A and B gossip for 38 seconds. C's heartbeat stops increasing after the first eight."""
    script = ScriptedTally()
    for heartbeat in range(2, 40):
        digest = {A: Entry(heartbeat=heartbeat), B: Entry(heartbeat=heartbeat), C: Entry(heartbeat=min(heartbeat, 9))}
        script.syn(A, B, digest)
        script.syn(B, A, digest)
        script.wait(1000)
    return script.tally


def test_member_whose_heartbeat_has_stopped_is_counted_as_dead(tally_after_c_has_died):
    scrape = Scrape(tally_after_c_has_died)
    assert scrape.values_by("chitchat_members", "state") == {"alive": 2, "dead": 1, "unknown": 0}
    assert scrape.value("chitchat_node_observers", cluster="c", node_id="n3", verdict="dead") == 2


def test_observers_stop_counting_after_a_minute_without_messages(tally_after_c_has_died):
    scrape = Scrape(tally_after_c_has_died, now=tally_after_c_has_died.last + 60 * SECOND)
    assert scrape.value("chitchat_observers", cluster="c") == 0
    assert scrape.value("chitchat_members", cluster="c", state="alive") == 0


def test_problem_survives_a_short_gap_in_the_traffic(tally_after_c_has_died):
    scrape = Scrape(tally_after_c_has_died, now=tally_after_c_has_died.last + 45 * SECOND)
    assert sum(scrape.values_by("chitchat_problems", "kind", "severity").values()) == 1


def test_gauges_of_a_quiet_cluster_are_left_out_until_it_gossips_again():
    script = ScriptedTally()

    def gossip(cluster_id, first, second, heartbeats):
        for heartbeat in heartbeats:
            digest = dict.fromkeys((first, second), Entry(heartbeat=heartbeat))
            script.syn(first, second, digest, cluster_id=cluster_id)
            script.syn(second, first, digest, cluster_id=cluster_id)
            script.wait(1000)

    def gauges_of(cluster_id):
        names = {sample.name for sample in Scrape(script.tally).samples if sample.labels.get("cluster") == cluster_id}
        return {name for name in names & TABLE.keys() if not name.endswith("_total")}

    gossip("quiet", A, B, range(2, 20))
    gossip("busy", C, ScriptedNode(4), range(2, 70))
    assert gauges_of("quiet") == {"chitchat_members", "chitchat_observers"}
    assert "chitchat_problems" in gauges_of("busy")

    gossip("quiet", A, B, range(20, 22))
    assert "chitchat_problems" in gauges_of("quiet")


def test_running_nodes_in_a_partition_are_not_counted_as_dead():
    *_, last_scrape = scrape_capture(read_messages(DIAGNOSIS_CAPTURES / "split-in-two.pcap.gz"))
    samples = {family.name: family.samples for family in last_scrape}
    problems = {sample.labels["kind"]: sample.value for sample in samples["chitchat_problems"] if sample.value}
    members = {sample.labels["state"]: sample.value for sample in samples["chitchat_members"]}
    assert problems["split"] == 1
    assert members["dead"] == 0
    assert members["alive"] > 3


@pytest.mark.long
@pytest.mark.parametrize("message_count", [500, 2500, 5000, None], ids=["healthy", "pause", "partition", "end"])
def test_cluster_figures_agree_with_the_engines_full_state(story_messages, message_count):
    """The gauges come from ``Cluster.figures()``, which is a cheaper calculation than ``Cluster.at()``."""
    messages = story_messages[:message_count]
    tally = tally_of(messages)
    (state,) = (state for state in tally.cluster.at() if state.cluster_id == "prod")
    (figures,) = (figures for figures in tally.cluster.figures() if figures.cluster_id == "prod")

    members = {node.node_id: node for node in state.nodes if node.run == "current"}

    def is_current(generation):
        return generation.generation_id == members[generation.node_id].generation_id

    def has_spoken_recently(observer):
        return tally.last - (members[observer.node_id].last_spoke or 0) <= 10 * SECOND

    observers = [observer for observer in state.observers if is_current(observer) and has_spoken_recently(observer)]
    assert figures.observers == len(observers) > 0

    votes = Counter(
        (replica.node_id, replica.alive)
        for observer in observers
        for replica in observer.replicas
        if replica.in_digest and is_current(replica) and replica.node_id != observer.node_id
    )
    for node in figures.nodes:
        assert (node.alive, node.dead) == (votes[node.node_id, True], votes[node.node_id, False]), node.node_id
        assert 0 <= node.behind <= members[node.node_id].max_version, node.node_id
        assert node.behind <= node.behind_in_all, node.node_id
    assert figures.digest_bytes in {len(message.data) for message in messages if message.message.type == "Syn"}


# --- hostile input ---


def test_hostile_strings_are_escaped_in_labels():
    hostile = '<script>alert(1)</script>]]>\x1b[31m\u202e\u2066"\\\n{a="b"}\x00\x7f\x85'
    first, second = ScriptedNode(1, name=f"1{hostile}"), ScriptedNode(2, name=f"2{hostile}")
    script = ScriptedTally()
    for heartbeat in range(2, 8):
        digest = dict.fromkeys((first, second), Entry(heartbeat=heartbeat, max_version=heartbeat))
        script.syn(first, second, digest, cluster_id=hostile)
        script.syn(second, first, digest, cluster_id=hostile)
        script.wait(1000)

    scrape = Scrape(script.tally)
    assert {character for character in scrape.text if not character.isprintable()} == {"\n"}
    assert scrape.label_values("node_id") == {label(first.name), label(second.name)}
    assert scrape.label_values("cluster") == {label(hostile)}
    assert r"\x1b[31m\u202e" in label(hostile)


def test_clusters_beyond_the_limit_share_the_other_label():
    cluster_ids = [f"c{number}" for number in range(MAX_CLUSTER_LABELS + 5)]
    script = ScriptedTally()
    for heartbeat, cluster_id in enumerate(cluster_ids, 2):
        script.syn(A, B, {A: Entry(heartbeat=heartbeat, max_version=1)}, cluster_id=cluster_id)
        script.syn_ack(B, A, {B: Entry(heartbeat=heartbeat, max_version=1)})

    scrape = Scrape(script.tally)
    assert scrape.label_values("cluster") == {*cluster_ids[:MAX_CLUSTER_LABELS], OTHER}
    assert scrape.value("chitchat_clusters") == len(cluster_ids)


def test_nodes_beyond_the_limit_are_left_out_but_counted(monkeypatch):
    monkeypatch.setattr("scapy_chitchat.metrics.families.MAX_NODES", 10)
    script = ScriptedTally()
    script.syn(A, B, {ScriptedNode(number): Entry(heartbeat=2, max_version=1) for number in range(1, 15)})

    scrape = Scrape(script.tally)
    assert len(scrape.values_by("chitchat_node_versions_behind", "node_id")) == 10
    assert scrape.value("chitchat_nodes_left_out") == 4
    assert sum(scrape.values_by("chitchat_members", "state").values()) == 14
