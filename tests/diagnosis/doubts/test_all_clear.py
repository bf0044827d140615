# SPDX-License-Identifier: GPL-2.0-or-later
"""When ``diagnose`` finds no problem, its all-clear says what the capture proves, and what it leaves open."""

from unittest.mock import Mock

import pytest

from scapy_chitchat import Cluster, read_messages
from scapy_chitchat.analysis.verdict import Part
from scapy_chitchat.capture.settings import ReadingSettings
from scapy_chitchat.capture.time_range import TimeRange
from scapy_chitchat.cli.reading.live_input import LiveInput
from scapy_chitchat.diagnosis.doubts.caveats import doubts, proof, unknown_readiness
from scapy_chitchat.util.units import SECOND
from tests.support import PCAPS
from tests.support.captures import DIAGNOSIS_CAPTURES, FIVE_NODES_PCAP, THREE_NODES_PCAP
from tests.support.diagnosing import GossipingCluster, copy_period, diagnose_text
from tests.support.histories import StubEngine, lifetime
from tests.support.scripted_messages import A, B


def facts_with(node):
    """Return the facts about a cluster that has this node and three healthy ones."""
    return StubEngine([node]).reach(with_past=True)["c"]


@pytest.mark.parametrize(
    ("life", "expected"),
    [
        pytest.param({}, "all 4 members were live throughout", id="no change"),
        pytest.param({"announced": 45, "until": 50}, "all 3 current members were live at the end", id="one left"),
        pytest.param({"since": 50}, "all 4 current members were live at the end", id="one joined"),
        pytest.param({"since": 3}, "all 4 current members were live at the end", id="one joined early on"),
    ],
)
def test_proof_only_says_throughout_if_nobody_joined_or_left(life, expected):
    assert proof([facts_with(lifetime("a", **life))], int(expected.split()[1])) == expected


def test_proof_only_claims_readiness_for_the_end():
    quickwit = facts_with(lifetime("a"))._replace(is_quickwit=True)
    assert proof([quickwit], 4) == "all 4 members were live throughout, and ready at the end"


def test_doubts_mentions_a_silence_that_is_too_short_for_a_warning():
    node = lifetime("a", silences=[(100 * SECOND, 107 * SECOND)])
    assert list(doubts(facts_with(node), 1)) == ["There was no sign of a for 7.0 s."]


def test_all_clear_mentions_a_node_that_has_just_gone_silent(tmp_path):
    # carol stops after 10 s, so she isn't gone yet at 16 s.
    exit_code, output = diagnose_text(copy_period(PCAPS / "guide.pcapng.gz", tmp_path / "a.pcapng", "--until", "+16"))
    assert exit_code == 0
    assert "carol had been silent for" in output
    assert "throughout" not in output


def test_all_clear_for_quickwit_suggests_probe_if_readiness_is_unknown():
    """Keys are only sent when they change, so a capture of a steady cluster doesn't have them."""
    _, output = diagnose_text(PCAPS / "quickwit-healthy.pcap.gz")
    assert "No problem found" in output
    assert "readiness is unknown" in output
    assert "--probe" in output


def test_all_clear_for_other_applications_does_not_suggest_probe():
    _, output = diagnose_text(FIVE_NODES_PCAP)
    assert "No problem found" in output
    assert "--probe" not in output


def test_unknown_readiness_is_empty_if_the_cluster_is_not_quickwit():
    gossip = GossipingCluster(A, B)
    gossip.versions[A] = 9  # A has keys that the capture doesn't show
    gossip.run(seconds=15)
    reach = gossip.cluster.reach()["c"]
    assert reach.is_quickwit is False
    assert unknown_readiness([reach]) == ""


def test_coverage_note_counts_a_node_with_ipv4_and_ipv6_addresses_once():
    _, output = diagnose_text(DIAGNOSIS_CAPTURES / "episodes" / "dual-stack-half-moved-node.pcap.xz")
    assert output.startswith("This capture shows the traffic of 1 of 6 nodes.")


@pytest.mark.parametrize(
    ("failure", "has_answer", "reason"),
    [
        ("", True, ""),
        ("eth0: the interface was removed", True, "the capture failed"),
        ("", False, "the probe got no answer"),
    ],
    ids=["no failure", "capture", "probe"],
)
def test_live_capture_only_gets_an_all_clear_if_no_input_has_failed(failure, has_answer, reason):
    live = Mock(failure=failure, messages=lambda *_: read_messages(THREE_NODES_PCAP))
    part = Part(LiveInput(live, ReadingSettings(), lambda: not has_answer), Cluster(), TimeRange(), "")
    part.read()
    verdict = part.verdict(part.problems(), [], "start")
    assert verdict.why_not_judged.partition(",")[0] == reason
    assert bool(verdict.all_clear) == (not reason)
