# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``analyze_captures``, which gives Python programs the results of ``diagnose`` and ``state``."""

from datetime import UTC, datetime

import pytest

from scapy_chitchat import CaptureError, analyze_captures, read_messages
from scapy_chitchat.util.units import SECOND
from tests.support import PCAPS
from tests.support.captures import DIAGNOSIS_CAPTURES, THREE_NODES_PCAP
from tests.support.commands import run
from tests.support.engine_runs import run_engine

GUIDE_PCAP = PCAPS / "guide.pcapng.gz"
"""Three nodes, one of which stops after 10 s."""
HEALTHY_PCAP = PCAPS / "quickwit-healthy.pcap.gz"


def as_json_lines(results):
    return [result.as_json().decode() for result in results]


def check_against_commands(capture, until=None):
    analysis = analyze_captures(capture, until=until)

    diagnose = run("diagnose", "--json", *(["--until", until] if until else []), capture)
    assert as_json_lines(analysis.problems) == diagnose.stdout.splitlines()
    assert analysis.ok == (diagnose.returncode == 0), diagnose
    assert bool(analysis.why_not_judged) == (diagnose.returncode == 1), diagnose

    state = run("state", "--json", *(["--at", until] if until else []), capture)
    assert as_json_lines(analysis.states) == state.stdout.splitlines()


def test_analyze_captures_matches_diagnose_and_state_json(capture):
    check_against_commands(capture)


@pytest.mark.parametrize(
    ("path", "until"),
    [
        pytest.param(GUIDE_PCAP, "2001-01-01T00:00:00Z", id="before the capture"),
        pytest.param(GUIDE_PCAP, "+9", id="before the fault"),
        pytest.param(GUIDE_PCAP, "+25", id="after the fault"),
        pytest.param(THREE_NODES_PCAP, "+20", id="after the end of the capture"),
        pytest.param(PCAPS / "v0-bad-cluster.pcap", "+2", id="two clusters"),
    ],
)
def test_until_matches_diagnose_until_and_state_at(path, until):
    check_against_commands(path, until)


def test_healthy_capture_is_ok():
    assert analyze_captures(HEALTHY_PCAP).ok


@pytest.mark.parametrize(
    ("path", "options", "reason"),
    [
        pytest.param(DIAGNOSIS_CAPTURES / "without-times.pcap.gz", {}, "no timestamps", id="no timestamps"),
        pytest.param(HEALTHY_PCAP, {"cluster_id": "other"}, "no match for cluster", id="wrong cluster_id"),
        pytest.param(HEALTHY_PCAP, {"until": "2001-01-01T00:00:00Z"}, "no messages by that time", id="until too early"),
        pytest.param(HEALTHY_PCAP, {"ports": [9]}, "port 9", id="wrong port"),
    ],
)
def test_capture_that_cannot_be_judged_is_not_ok_and_says_why(path, options, reason):
    analysis = analyze_captures(path, **options)
    assert reason in analysis.why_not_judged
    assert not analysis.ok


def test_truncated_capture_of_a_healthy_cluster_is_not_ok(tmp_path):
    truncated = tmp_path / "truncated.pcap.gz"
    truncated.write_bytes(HEALTHY_PCAP.read_bytes()[:-500])
    analysis = analyze_captures(truncated)
    assert "read completely" in analysis.why_not_judged
    assert not analysis.ok


def test_empty_file_is_not_ok(tmp_path):
    (tmp_path / "empty.pcap").touch()
    analysis = analyze_captures(tmp_path / "empty.pcap")
    assert "no chitchat messages" in analysis.why_not_judged
    assert not analysis.ok


@pytest.mark.parametrize(
    "convert",
    [
        pytest.param(str, id="string of seconds"),
        pytest.param(lambda seconds: seconds * SECOND, id="integer of nanoseconds"),
        pytest.param(lambda seconds: datetime.fromtimestamp(seconds, UTC), id="datetime"),
    ],
)
def test_until_accepts_a_string_nanoseconds_or_a_datetime(convert):
    epoch_seconds = int(next(read_messages(GUIDE_PCAP)).time) + 5
    (state,) = analyze_captures(GUIDE_PCAP, until=convert(epoch_seconds)).states
    assert state.time == epoch_seconds * SECOND


def test_cluster_at_an_earlier_time_warns_and_returns_the_latest_state():
    """Unlike ``analyze_captures``, an engine that has already read the whole capture can't go back."""
    engine = run_engine(read_messages(GUIDE_PCAP))
    with pytest.warns(UserWarning, match="cannot go back"):
        assert engine.cluster.at(engine.start + 5 * SECOND) == engine.cluster.at()


@pytest.mark.parametrize(
    ("name", "value"),
    [("until", 30), ("until", 1.5), ("until", "soon"), ("settings", {}), ("cluster_id", ["a"])],
    ids=str,
)
def test_invalid_argument_raises_an_error_that_names_it(name, value):
    with pytest.raises((TypeError, ValueError), match=name):
        analyze_captures(GUIDE_PCAP, **{name: value})


def test_missing_file_raises_capture_error():
    with pytest.raises(CaptureError, match="missing"):
        analyze_captures([GUIDE_PCAP, "missing.pcap"])
