# SPDX-License-Identifier: GPL-2.0-or-later
"""Each alert fires for its own fault, and stays silent for a healthy cluster, also where one host's traffic is seen."""

import math
import re
from pathlib import Path

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.capture import CapturedMessage, Counters
from scapy_chitchat.diagnosis import KINDS
from scapy_chitchat.metrics.families import families
from scapy_chitchat.metrics.tally import Tally
from tests.support import PCAPS
from tests.support.alerts import (
    SCRAPE_INTERVAL,
    alert_rules,
    firing_alerts,
    needs_promtool,
    scrape_capture,
    to_time_series,
)
from tests.support.captures import DIAGNOSIS_CAPTURES, FIVE_NODES_PCAP, STORY_PCAP
from tests.support.scripted_messages import A, B, Entry, ScriptedEngine, ScriptedNode, Section
from tests.support.trust.capture_methods import CAPTURE_METHODS, with_random_loss
from tests.support.trust.recorded import load_recording, write_frames

HERE = Path(__file__).parent
DEAD = {"ChitchatMemberDead", "ChitchatMemberStaysDead"}
"""The warning and the page about a node that no scale-down removes."""

FAULTS = {
    DIAGNOSIS_CAPTURES / "one-name-two-living.pcap.gz": {"ChitchatSameName"},
    DIAGNOSIS_CAPTURES / "far-node.pcapng.gz": {"ChitchatSlow"},
    HERE / "losing.pcap.xz": {"ChitchatNotRead"},
    DIAGNOSIS_CAPTURES / "old-node-asked-in-v1.pcap.gz": {"ChitchatIgnored"},
    DIAGNOSIS_CAPTURES / "faults" / "alone.pcap.xz": {"ChitchatAlone"},
    DIAGNOSIS_CAPTURES / "faults" / "seed-leads-back.pcap.xz": {"ChitchatAlone"},
    DIAGNOSIS_CAPTURES / "faults" / "two-clusters-of-one-name.pcap.xz": {"ChitchatApart"},
    DIAGNOSIS_CAPTURES / "faults" / "cut-off-from-two.pcap.xz": {"ChitchatNotRead"},
    DIAGNOSIS_CAPTURES / "faults" / "large-answers-lost.pcap.xz": {"ChitchatNotRead"},
    DIAGNOSIS_CAPTURES / "faults" / "one-way-and-a-death.pcap.xz": {"ChitchatNotRead", *DEAD},
    DIAGNOSIS_CAPTURES / "faults" / "gone-before-the-capture.pcap.xz": {"ChitchatMemberDead"},
    DIAGNOSIS_CAPTURES / "faults" / "same-generation.pcap.xz": DEAD,
    DIAGNOSIS_CAPTURES / "faults" / "stands-still-again.pcap.xz": {"ChitchatSlow"},
    HERE / "two-of-four-killed.pcap.xz": {"ChitchatMembersLost", *DEAD},
}
"""Captures of real nodes with faults that last, and the alerts that these deserve."""

needs_time = pytest.mark.long


@pytest.fixture
def fired(tmp_path):
    """Return which alerts fire for a capture: a path, frames or messages."""

    def alerts(captured, **options):
        if not isinstance(captured, Path) and not isinstance(captured[0], CapturedMessage):
            captured = write_frames(captured, tmp_path / "captured.pcapng")
        messages = read_messages(captured) if isinstance(captured, Path) else captured
        return set(firing_alerts(tmp_path, to_time_series(scrape_capture(messages, **options), minutes=25)))

    return alerts


def seen(name, way):
    """Return the frames of a recording as somebody captured it."""
    return CAPTURE_METHODS[way](load_recording(name)).files[0]


@needs_promtool
@pytest.mark.parametrize(
    "way",
    [
        "whole",
        "another host",
        pytest.param("every second host", marks=needs_time),
        pytest.param("each frame three times", marks=needs_time),
    ],
)
def test_no_alert_fires_for_a_healthy_cluster(fired, way):
    assert fired(seen("healthy", way)) == set()


@needs_promtool
@pytest.mark.parametrize("name", ["rollout-of-a-deployment", "after-a-rollout", "decommissioned"])
def test_no_alert_fires_during_or_after_a_rollout(fired, name):
    assert fired(DIAGNOSIS_CAPTURES / "faults" / f"{name}.pcap.xz") == set()


@needs_promtool
@pytest.mark.parametrize(
    ("name", "way", "alerts"),
    [
        pytest.param("split", "whole", {"ChitchatSplit"}, marks=needs_time),
        ("split", "another host", {"ChitchatSplit"}),
        pytest.param("split", "the faulty host", {"ChitchatSplit"}, marks=needs_time),
        pytest.param("killed", "whole", DEAD, marks=needs_time),
        ("killed", "another host", DEAD),
        # this host has no other node, so no message passes
        pytest.param("killed", "the faulty host", {*DEAD, "ChitchatSilent"}, marks=needs_time),
    ],
)
def test_fault_fires_its_alert_wherever_it_is_captured(fired, name, way, alerts):
    assert fired(seen(name, way)) == alerts


def ever_and_at_the_end(folder, capture, minutes=25):
    """Return which alerts fire for a capture at any time, and which at its end."""
    stored = to_time_series(scrape_capture(read_messages(capture)), minutes=minutes)
    last = f"{max(map(len, stored.values())) * SCRAPE_INTERVAL // 60 - 1}m"
    found = firing_alerts(folder, stored)
    return set(found), {name for name, minutes in found.items() if last in minutes}


@needs_promtool
@needs_time
@pytest.mark.parametrize("capture", FAULTS, ids=lambda path: path.name)
def test_lasting_fault_keeps_firing_exactly_its_own_alerts(tmp_path, capture):
    assert ever_and_at_the_end(tmp_path, capture) == (FAULTS[capture], FAULTS[capture])


@needs_promtool
@needs_time
def test_alerts_resolve_once_their_fault_is_over(tmp_path):
    """A node stands still for 16 s, which are eight minutes for Prometheus."""
    lasting = {"ChitchatStuck", "ChitchatBadCluster", "ChitchatResets"}
    ever = lasting | {"ChitchatSplit", "ChitchatMemberDead"}
    assert ever_and_at_the_end(tmp_path, STORY_PCAP, minutes=40) == (ever, lasting)


@needs_promtool
@needs_time
def test_flapping_alert_resolves_when_the_stalls_stop(tmp_path):
    """One node stalls three times in the first half of the capture, and another keeps restarting in the second."""
    ever, at_the_end = ever_and_at_the_end(tmp_path, DIAGNOSIS_CAPTURES / "unsteady.pcap.xz")
    assert (ever, at_the_end) == ({"ChitchatFlapping", "ChitchatRestarting"}, {"ChitchatRestarting"})


@needs_promtool
@needs_time
def test_exporter_that_misses_messages_fires_an_exporter_alert(fired):
    assert fired(with_random_loss(0.15)(load_recording("healthy")).files[0]) == {"ChitchatExporterBlind"}
    assert fired(seen("healthy", "whole"), dropped=3) == {"ChitchatExporterLoses"}


@needs_promtool
def test_silent_alert_only_fires_if_no_exporter_sees_messages(tmp_path):
    """It has never seen a message. That one host of several has no node is no fault."""
    nothing = [families(Tally(), Counters(), 0, 0)] * 4
    assert set(firing_alerts(tmp_path, to_time_series(nothing, minutes=10))) == {"ChitchatSilent"}
    others = to_time_series(scrape_capture(read_messages(FIVE_NODES_PCAP)), "host-2", minutes=10)
    assert set(firing_alerts(tmp_path, to_time_series(nothing, minutes=10) | others)) == set()


@needs_promtool
def test_exporter_gone_alert_only_fires_if_all_exporters_are_gone(tmp_path):
    one, other = (f'chitchat_exporter_info{{job="chitchat",instance="{name}"}}' for name in "ab")
    gone = [1] * 4 + [math.nan] * 36
    assert set(firing_alerts(tmp_path, {one: gone, other: gone})) == {"ChitchatExporterGone"}
    assert set(firing_alerts(tmp_path, {one: gone, other: [1] * 40})) == set()


class Sent(ScriptedEngine):
    """Messages made by hand."""

    def __post_init__(self):
        self.messages = []

    def feed_captured(self, message):
        self.messages.append(message)


def quickwit(ends, not_ready=()):
    """Return 75 s of a Quickwit cluster with five searchers. ``ends``: the second at which a node falls silent."""
    names = ["indexer-0", "metastore-5d8f7c9b6-x2k4p", *(f"searcher-{number}" for number in range(5))]
    first, *others = nodes = [ScriptedNode(number, name=name) for number, name in enumerate(names, 1)]
    engine = Sent()
    for second in range(75):
        said = {
            node: Entry(heartbeat=20 * min(second, ends.get(node.name, second)) + 20, max_version=1) for node in nodes
        }
        for other in others:
            if second == 0:
                readiness = "NOT_READY" if other.name in not_ready else "READY"
                engine.syn(first, other, {**said, other: Entry(heartbeat=20)})
                engine.syn_ack(other, first, said, Section(other, [("readiness", readiness, 1, "Set")]))
                engine.ack(first, other)
                continue
            engine.syn(first, other, said)
            if second <= ends.get(other.name, second):
                engine.syn_ack(other, first, said)
                engine.ack(first, other)
        engine.wait(1000)
    return engine.messages


def pages(alerts):
    """Return those of the alerts that wake somebody up."""
    return alerts & {rule["alert"] for rule in alert_rules() if rule["labels"]["severity"] == "critical"}


@needs_promtool
@pytest.mark.parametrize(
    ("capture", "alerts"),
    [
        pytest.param(PCAPS / "quickwit-healthy.pcap.gz", set(), marks=needs_time),
        # several pods are replaced at once, and these seconds are minutes for Prometheus
        pytest.param(PCAPS / "quickwit-rolling-restart.pcap.gz", {"ChitchatMembersLost"}, marks=needs_time),
        (HERE / "quickwit-scaled-down.pcap.xz", {"ChitchatMemberDead"}),
        (PCAPS / "quickwit-metastore-killed.pcap.gz", DEAD),
    ],
    ids=["healthy", "rolling restart", "scale-down", "metastore killed"],
)
def test_real_quickwit_cluster_only_pages_for_a_dead_metastore(fired, capture, alerts):
    assert fired(capture) == alerts
    assert bool(pages(alerts)) == ("metastore" in capture.name)


@needs_promtool
@needs_time
@pytest.mark.parametrize("apart", [0, 10])
def test_large_scale_down_warns_but_does_not_page(fired, apart):
    alerts = fired(quickwit({f"searcher-{4 - place}": 15 + apart * place for place in range(3)}))
    assert {"ChitchatMemberDead", "ChitchatMembersLost"} <= alerts
    assert not pages(alerts)


@needs_promtool
@needs_time
def test_dead_pod_in_the_middle_of_a_stateful_set_pages(fired):
    assert pages(fired(quickwit({"searcher-1": 15}))) == {"ChitchatMemberStaysDead"}


@needs_promtool
@needs_time
def test_node_that_stays_not_ready_pages(fired):
    assert pages(fired(quickwit({}, not_ready={"searcher-1"}))) == {"ChitchatNotReady"}


@needs_promtool
@needs_time
def test_scripted_faults_fire_their_alerts(fired, tmp_path):
    away, engine = ScriptedNode(3, advertised="0.0.0.0:7280"), Sent()
    for beat in range(2, 12):
        for one, other in ((A, B), (B, A), (away, A)):
            engine.syn(one, other, dict.fromkeys((A, B, away), Entry(heartbeat=beat, max_version=1)))
            engine.syn_ack(other, one, dict.fromkeys((A, B, away), Entry(heartbeat=beat, max_version=1)))
        engine.wait(1000)
    assert "ChitchatBadAddress" in fired(engine.messages)
    fast = Sent()
    for beat in range(10, 50):
        said = {A: Entry(heartbeat=beat, max_version=10 * beat), B: Entry(heartbeat=beat, max_version=1)}
        fast.syn(A, B, said)
        fast.syn_ack(B, A, {**said, A: Entry(heartbeat=beat, max_version=10 * beat - 80)})
        fast.ack(A, B)
        fast.wait(1000)
    assert fired(fast.messages) == {"ChitchatBehind"}
    garbage = [CapturedMessage(each.datagram._replace(data=b"S\xb0\x00\x09")) for each in engine.messages[:9]]
    assert "ChitchatRefused" in fired(garbage + engine.messages[9:])
    many = Sent()
    for number in range(100):
        many.syn(A, B, {A: Entry(heartbeat=number + 2, max_version=1)}, cluster_id=f"c{number % 20}")
        many.wait(100)
    assert "ChitchatExporterFlooded" in fired(many.messages)
    healthy = to_time_series(scrape_capture(read_messages(FIVE_NODES_PCAP)), minutes=25)
    quick = re.compile(r"le='(0|1|2|3|5|10|20|30)\.")
    late = {name: [0.0] * len(each) if quick.search(name) else each for name, each in healthy.items()}
    assert set(firing_alerts(tmp_path, late)) == {"ChitchatPropagationSlow"}
    unread = {
        name: [60.0 * scrape for scrape in range(len(each))] if "not_read" in name else each
        for name, each in healthy.items()
    }
    assert set(firing_alerts(tmp_path, unread)) == {"ChitchatNotRead"}


@pytest.mark.parametrize(("way", "nodes"), [("whole", 4), ("another host", 1)])
def test_nodes_captured_counts_the_nodes_whose_traffic_is_visible(tmp_path, way, nodes):
    stored = to_time_series(
        scrape_capture(read_messages(write_frames(seen("healthy", way), tmp_path / "captured.pcapng")))
    )
    last = {name.partition("{")[0]: samples[-1] for name, samples in stored.items()}
    assert last["chitchat_nodes_captured"] == nodes
    assert last["chitchat_captured_ratio"] == 1


def test_every_kind_of_problem_that_needs_an_operator_has_an_alert():
    asked = " ".join(rule["expr"].partition("unless")[0] for rule in alert_rules())
    silent = {kind for kind in KINDS if not re.search(rf'kind=~?"([^"]*\|)?{kind}["|]', asked)}
    assert silent == {"address-taken", "digest-limit"}, "notes, and what ChitchatDigestNearLimit measures"


def test_every_alert_has_a_test():
    tests = Path(__file__).read_text("utf-8") + (HERE / "test_dashboards.py").read_text("utf-8")
    assert not {rule["alert"] for rule in alert_rules()} - set(re.findall(r'"(Chitchat\w+)"', tests))
