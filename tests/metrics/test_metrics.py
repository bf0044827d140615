# SPDX-License-Identifier: GPL-2.0-or-later
"""The metrics out of messages: that they are valid, true, harmless and bounded."""

from __future__ import annotations

import pickle
import re
from collections import Counter
from collections.abc import Iterator

import pytest
from prometheus_client.parser import text_string_to_metric_families
from prometheus_client.samples import Sample

from scapy_chitchat import read_messages
from scapy_chitchat.capture import CapturedMessage, Counters, Datagram
from scapy_chitchat.cluster import Cluster, ClusterState, Event, NodeFigures
from scapy_chitchat.metrics import families as made
from scapy_chitchat.metrics import tally as tallied
from scapy_chitchat.metrics.definitions import TABLE, TROUBLES
from scapy_chitchat.metrics.families import families, state_of, written
from scapy_chitchat.metrics.tally import MOST_CLUSTERS, OTHER, ClusterLabels, Tally, label
from tests.support import PCAPS
from tests.support.alerts import scrape_capture
from tests.support.captures import DIAGNOSIS_CAPTURES, STORY_PCAP
from tests.support.scripted_messages import A, B, C, Digest, Entry, ScriptedEngine, ScriptedNode

CAPTURES = sorted(PCAPS.glob("*.pcap*"))


class Counting(ScriptedEngine):
    """What is told goes to a tally."""

    def __post_init__(self) -> None:
        self.tally = Tally()

    def feed_captured(self, message: CapturedMessage) -> None:
        self.tally.take(message)


def text_of(tally: Tally, counters: Counters | None = None, *, now: int = 0, per_node: bool = True) -> str:
    return written(families(tally, counters or Counters(), 7, now or tally.last, per_node=per_node))[1].decode()


def samples(text: str) -> Iterator[Sample]:
    for family in text_string_to_metric_families(text):
        yield from family.samples


def value(text: str, name: str, **labels: str) -> float:
    """The value of the one sample of this name and these labels."""
    (found,) = (each.value for each in samples(text) if each.name == name and each.labels == labels)
    return found


def counted(capture: object) -> tuple[Tally, Counters, list[CapturedMessage]]:
    tally, counters = Tally(), Counters()
    messages = list(read_messages(str(capture), counters=counters))
    for message in messages:
        tally.take(message)
    return tally, counters, messages


# --- valid ---


@pytest.mark.long
@pytest.mark.parametrize("capture", CAPTURES, ids=lambda path: path.name)
def test_samples_have_their_declared_labels_and_are_unique(capture: object) -> None:
    tally, counters, _ = counted(capture)
    text = text_of(tally, counters)
    seen: Counter[tuple[str, str]] = Counter()
    for each in samples(text):
        base = re.sub(r"_(bucket|count|sum)$", "", each.name) if "propagation" in each.name else each.name
        assert set(each.labels) - {"le"} == set(TABLE[base].labels)
        seen[each.name, str(sorted(each.labels.items()))] += 1
    assert set(seen.values()) == {1}
    assert {line.split()[2] for line in text.splitlines() if line.startswith("# TYPE")} == set(TABLE)


def test_no_node_is_named_unless_per_node_is_set() -> None:
    text = text_of(counted(STORY_PCAP)[0], per_node=False)
    assert "node_id" not in text
    assert "indexer" not in text


@pytest.mark.parametrize("version", ["1.0.0", "2.0.0", " 2.0.0", '"2.0.0"'])
def test_openmetrics_format_is_used_if_the_client_accepts_it(version: str) -> None:
    accepted = f"application/openmetrics-text; version={version}, text/plain; q=0.1"
    content, text = written(families(Tally(), Counters(), 0, 1), accepted)
    assert content.startswith("application/openmetrics-text; version=1.0.0")
    assert text.endswith(b"# EOF\n")


# --- true ---


def test_traffic_is_counted_by_type() -> None:
    tally, counters, messages = counted(STORY_PCAP)
    text = text_of(tally, counters)
    for kind in ("Syn", "SynAck", "Ack", "BadCluster"):
        of_kind = [each for each in messages if each.message and each.message.type == kind]
        assert of_kind
        assert value(text, "chitchat_messages_total", type=kind) == len(of_kind)
        assert value(text, "chitchat_bytes_total", type=kind) == sum(len(each.data) for each in of_kind)
    assert value(text, "chitchat_last_message_timestamp_seconds") == pytest.approx(float(messages[-1].time))


def test_event_counters_match_the_engines_events() -> None:
    tally, counters, messages = counted(STORY_PCAP)
    text = text_of(tally, counters)
    cluster = Cluster()
    events = [event for message in messages for event in cluster.feed(message)]
    told = Counter((event.event, event.cluster_id) for event in events)
    for kind, name in (("reset", "resets"), ("restarted", "restarts"), ("dead", "deaths"), ("not-read", "not_read")):
        assert told[kind, "prod"]  # type: ignore[index]
        assert value(text, f"chitchat_{name}_total", cluster="prod") == told[kind, "prod"]  # type: ignore[index]
    for kind in TROUBLES:
        assert value(text, "chitchat_troubles_total", cluster="staging", event=kind) == told[kind, "staging"]  # type: ignore[index]
    waited = Counter(event.type for event in events if event.event == "unanswered")
    assert value(text, "chitchat_unanswered_total", cluster="prod", type="SynAck") == waited["SynAck"]
    took = [event.seconds for event in events if event.event == "propagated"]
    name = "chitchat_propagation_seconds"
    assert value(text, f"{name}_count", cluster="prod") == len(took)
    for bound in (0.1, 1.0, 5.0):
        within = sum(isinstance(each, float) and each <= bound for each in took)
        assert value(text, f"{name}_bucket", cluster="prod", le=str(bound)) == within


@pytest.mark.long
@pytest.mark.parametrize("until", [500, 2500, 5000, 10**9])
def test_cluster_figures_agree_with_the_engines_full_state(until: int) -> None:
    """Held against the engine's own state, which is worked out in another way."""
    tally, messages = Tally(), list(read_messages(str(STORY_PCAP)))[:until]
    for message in messages:
        tally.take(message)
    states = tally.cluster.at()  # which judges the last round, too
    figures = {each.cluster_id: each for each in tally.cluster.figures()}
    (state,) = (each for each in states if each.cluster_id == "prod")
    ours = figures["prod"]
    spoke = {(n.node_id, n.generation_id): n.last_spoke or 0 for n in state.nodes if n.run == "current"}
    observers = [
        each for each in state.observers if tally.last - spoke.get((each.node_id, each.generation_id), 0) <= 10 * 10**9
    ]
    assert ours.observers == len(observers) > 0
    for node in ours.nodes:
        verdicts = [
            replica.alive
            for each in observers
            for replica in each.replicas
            if replica.node_id == node.node_id != each.node_id
            and (node.node_id, replica.generation_id) in spoke
            and replica.in_digest
        ]
        assert (node.alive, node.dead) == (verdicts.count(True), verdicts.count(False)), node.node_id
    assert {node.node_id for node in ours.nodes} <= {node_id for node_id, _ in spoke}
    assert ours.digest_bytes in {len(each.data) for each in messages if each.message and each.message.type == "Syn"}
    assert _plausible(state, ours.nodes)


def _plausible(state: ClusterState, nodes: list[NodeFigures]) -> bool:
    """Whether no observer lacks more of a member than is said."""
    owned = {node.node_id: node.max_version for node in state.nodes if node.run == "current"}
    return all(0 <= node.behind <= owned[node.node_id] and node.behind <= node.behind_in_all for node in nodes)


def test_versions_behind_counts_the_versions_that_observers_are_missing() -> None:
    engine = Counting()
    for beat in range(2, 6):
        engine.syn(
            A,
            B,
            {
                A: Entry(heartbeat=beat, max_version=9),
                B: Entry(heartbeat=1, max_version=4),
                C: Entry(heartbeat=1, max_version=1),
            },
        )
        engine.syn(
            B,
            A,
            {
                A: Entry(heartbeat=beat, max_version=2),
                B: Entry(heartbeat=beat, max_version=4),
                C: Entry(heartbeat=1, max_version=3),
            },
        )
        engine.wait(1000)
    text = text_of(engine.tally)
    behind = {
        name: value(text, "chitchat_node_versions_behind", cluster="c", node_id=name) for name in ("n1", "n2", "n3")
    }
    assert behind == {"n1": 7, "n2": 0, "n3": 2}
    assert value(text, "chitchat_versions_behind", cluster="c") == 9
    assert value(text, "chitchat_versions_behind_max", cluster="c") == 7


def test_silent_member_is_dead_and_silent_observers_stop_counting() -> None:
    engine = Counting()
    for beat in range(2, 40):
        said: Digest = {A: Entry(heartbeat=beat), B: Entry(heartbeat=beat)} | (
            {C: Entry(heartbeat=beat)} if beat < 10 else {C: Entry(heartbeat=9)}
        )
        engine.syn(A, B, said)
        engine.syn(B, A, said)
        engine.wait(1000)
    text = text_of(engine.tally)
    states = {name: value(text, "chitchat_members", cluster="c", state=name) for name in ("alive", "dead", "unknown")}
    assert states == {"alive": 2, "dead": 1, "unknown": 0}
    assert value(text, "chitchat_node_observers", cluster="c", node_id="n3", verdict="dead") == 2
    later = text_of(engine.tally, now=engine.now + 60 * 10**9)
    assert value(later, "chitchat_observers", cluster="c") == 0
    assert value(later, "chitchat_members", cluster="c", state="alive") == 0


@pytest.mark.parametrize(
    ("alive", "dead", "state"), [(0, 0, "unknown"), (3, 1, "alive"), (2, 2, "dead"), (0, 1, "dead"), (1, 0, "alive")]
)
def test_member_is_alive_only_if_a_majority_of_observers_say_so(alive: int, dead: int, state: str) -> None:
    assert state_of(NodeFigures("n", alive, dead, 0, 0, None)) == state


def test_problems_gauge_only_counts_ongoing_problems() -> None:
    tally, counters, _ = counted(STORY_PCAP)
    text = text_of(tally, counters)
    over = {each.kind for each in tally.diagnosis.problems() if each.until is not None}
    assert {"split", "paused"} <= over
    problems = {
        (each.labels["cluster"], each.labels["kind"], each.labels["severity"]): each.value
        for each in samples(text)
        if each.name == "chitchat_problems"
    }
    lasting = {("prod", "stuck", "problem"): 1, ("staging", "other-cluster", "problem"): 1}
    assert {key: number for key, number in problems.items() if number} == lasting
    assert problems["prod", "split", "problem"] == 0
    assert value(text, "chitchat_node_problems", cluster="prod", node_id="janitor-0", kind="stuck") == 1
    assert {each.labels["node_id"] for each in samples(text) if each.name == "chitchat_node_problems"} == {
        "janitor-0",
        "staging-searcher-0",
    }


def test_lost_and_skipped_frames_are_counted_by_reason() -> None:
    counters = Counters(incomplete=2, cut=3, short=4, unreadable=5, too_deep=6, other=8, duplicates=9)
    counters.unknown_inside = {"a": 1, "b": 1}
    counters.oversized = 10
    text = text_of(Tally(), counters)
    lost = {each.labels["reason"]: each.value for each in samples(text) if each.name == "chitchat_lost_total"}
    read_in_part = {"kernel": 7, "fragments": 2, "cut": 3, "short": 4, "link": 5, "tunnel": 2, "too-deep": 6}
    assert lost == {**read_in_part, "oversized": 10}
    assert value(text, "chitchat_passed_over_total", reason="no-message") == 8
    assert value(text, "chitchat_passed_over_total", reason="doubled") == 9


def test_invalid_messages_are_counted_by_error_code() -> None:
    tally = Tally()
    for data in (b"not gossip", b"S\xb0\x00\x09", b"S\xb0\x00\x09"):
        tally.take(CapturedMessage(Datagram(1, 10**18, 9, "10.0.0.1", 1, "10.0.0.2", 7280, data, False)))
    text = text_of(tally)
    assert value(text, "chitchat_refused_total", code="bad-magic") == 1
    assert value(text, "chitchat_refused_total", code="bad-type") == 2
    assert value(text, "chitchat_refused_total", code="bad-utf8") == 0
    assert value(text, "chitchat_messages_total", type="unreadable") == 3


# --- harmless ---

HOSTILE = '<script>alert(1)</script>]]>\x1b[31m\u202e\u2066"\\\n{a="b"}\x00\x7f\x85'


def test_hostile_strings_are_escaped_in_labels() -> None:
    engine = Counting()
    for beat in range(2, 8):
        said = {ScriptedNode(n, name=f"{n}{HOSTILE}"): Entry(heartbeat=beat, max_version=beat) for n in (1, 2)}
        one, two = said
        engine.syn(one, two, said, cluster_id=HOSTILE)
        engine.syn(two, one, said, cluster_id=HOSTILE)
        engine.wait(1000)
    text = text_of(engine.tally)
    assert text.replace("\n", "").isprintable()
    nodes = {each.labels["node_id"] for each in samples(text) if "node_id" in each.labels}
    assert nodes == {label(f"{n}{HOSTILE}") for n in (1, 2)}
    assert {each.labels["cluster"] for each in samples(text) if "cluster" in each.labels} == {label(HOSTILE)}
    assert r"\x1b[31m\u202e" in label(HOSTILE)


def test_label_is_truncated_to_64_characters() -> None:
    assert len(label("x" * 60_000)) == len(label("\x00" * 60_000)) == 64


# --- bounded ---


def test_clusters_beyond_the_limit_share_the_other_label() -> None:
    engine = Counting()
    for number in range(MOST_CLUSTERS + 5):
        engine.syn(A, B, {A: Entry(heartbeat=number + 2, max_version=1)}, cluster_id=f"c{number}")
        engine.syn_ack(B, A, {B: Entry(heartbeat=number + 2, max_version=1)})
    text = text_of(engine.tally)
    clusters = {each.labels["cluster"] for each in samples(text) if "cluster" in each.labels}
    assert clusters == {*(f"c{number}" for number in range(MOST_CLUSTERS)), OTHER}
    assert value(text, "chitchat_clusters") == MOST_CLUSTERS + 5


@pytest.mark.parametrize("second", [OTHER, "x" * 64 + "b"])
def test_cluster_whose_label_is_taken_gets_the_other_label(second: str) -> None:
    labels = ClusterLabels()
    assert labels.of("x" * 64 + "a") != labels.of(second) == OTHER
    assert labels.overflowed


def test_nodes_beyond_the_limit_are_left_out_but_counted(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(made, "MOST_NODES", 10)
    engine = Counting()
    engine.syn(
        A,
        B,
        {
            ScriptedNode(1 + n % 200, generation=1, name=f"node-{n}"): Entry(heartbeat=2, max_version=1)
            for n in range(13)
        }
        | {A: Entry(heartbeat=2)},
    )
    text = text_of(engine.tally)
    named = {each.labels["node_id"] for each in samples(text) if each.name == "chitchat_node_versions_behind"}
    assert len(named) == 10
    assert value(text, "chitchat_nodes_left_out") == 4
    assert sum(each.value for each in samples(text) if each.name == "chitchat_members") == 14


@pytest.mark.parametrize("bound", ["MOST_KNOWN", "MOST_HELD"])
def test_flood_of_invented_nodes_restarts_the_engine(monkeypatch: pytest.MonkeyPatch, bound: str) -> None:
    monkeypatch.setattr(tallied, bound, 300)
    monkeypatch.setattr(tallied, "_MESSAGES_BETWEEN_CHECKS", 50)
    engine = Counting()
    engine.tally._until_check = 50
    most = 0
    for number in range(2000):
        invented = ScriptedNode(1 + number % 250, name=f"invented-{number}")
        engine.syn(invented, B, {invented: Entry(heartbeat=2, max_version=1), A: Entry(heartbeat=2)})
        most = max(most, engine.tally.cluster.known(), engine.tally.cluster.held())
    assert most < 700
    text = text_of(engine.tally)
    assert value(text, "chitchat_begun_anew_total") == engine.tally.begun_anew > 3
    assert value(text, "chitchat_messages_total", type="Syn") == 2000


def test_memory_stays_bounded_through_many_restarts(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tallied, "_MESSAGES_BETWEEN_CHECKS", 50)
    engine = Counting()
    engine.tally._until_check = 50
    sizes, problems = [], []
    for generation in range(1, 21):
        runs = [ScriptedNode(number, generation) for number in range(1, 6)]
        for beat in range(2, 62):
            sender, to = runs[beat % 5], runs[(beat + 1) % 5]
            engine.syn(sender, to, dict.fromkeys(runs, Entry(heartbeat=beat, max_version=generation)))
            engine.wait(60_000)
        sizes.append(engine.tally.cluster.held())
        problems.append(len(pickle.dumps(engine.tally.diagnosis._events)))
    assert max(sizes) <= 4 * 25, "four generations of five nodes that know each other; all would be twenty"
    assert max(problems[10:]) < 1.2 * max(problems[5:10])
    assert engine.tally.begun_anew == 0


def test_not_captured_event_adds_its_whole_count() -> None:
    tally = Tally()
    tally._count_event(Event(time=1, decimals=9, frame=1, event="not-captured", cluster_id="c", count=3))
    assert tally.events["chitchat_not_captured_total", tally.labels.of("c")] == 3


def test_running_nodes_in_a_partition_are_not_counted_as_dead() -> None:
    *_, last = scrape_capture(read_messages(DIAGNOSIS_CAPTURES / "split-in-two.pcap.gz"))
    found = {(each.name, *each.labels.values()): each.value for family in last for each in family.samples}
    ((_, cluster),) = (key for key in found if key[0] == "chitchat_observers")
    assert found["chitchat_problems", cluster, "split", "problem"] == 1
    assert (found["chitchat_members", cluster, "dead"], found["chitchat_members", cluster, "alive"] > 3) == (0, True)
