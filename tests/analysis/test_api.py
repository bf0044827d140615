# SPDX-License-Identifier: GPL-2.0-or-later
"""``analyze_captures`` says what the commands ``diagnose`` and ``state`` say."""

from datetime import datetime, timezone

import pytest

from scapy_chitchat import CaptureError, Cluster, analyze_captures, read_messages
from tests.support import PCAPS, ROOT
from tests.support.commands import run

GUIDE, HEALTHY = PCAPS / "guide.pcapng.gz", PCAPS / "quickwit-healthy.pcap.gz"


def as_lines(results):
    return [each.as_json().decode() for each in results]


@pytest.mark.parametrize("until", [None, "+2", "+20"])
def test_analyze_captures_matches_diagnose_and_state_json(capture, until):
    analysis = analyze_captures(capture, until=until)
    diagnosed = run("diagnose", "--json", *["--until", until] * bool(until), capture)
    assert as_lines(analysis.problems) == diagnosed.stdout.splitlines()
    assert (analysis.ok, bool(analysis.why_not_judged)) == (diagnosed.returncode == 0, diagnosed.returncode == 1)
    assert (
        as_lines(analysis.states) == run("state", "--json", *["--at", until] * bool(until), capture).stdout.splitlines()
    )


def test_capture_that_cannot_be_judged_is_not_ok_and_says_why(tmp_path):
    (tmp_path / "cut.pcap.gz").write_bytes(HEALTHY.read_bytes()[:-500])
    (tmp_path / "empty.pcap").touch()
    assert analyze_captures(HEALTHY).ok
    for reason, analysis in {
        "no timestamps": analyze_captures(ROOT / "tests/diagnosis/captures/without-times.pcap.gz"),
        "no match for cluster": analyze_captures(HEALTHY, cluster_id="other"),
        "no messages by that time": analyze_captures(HEALTHY, until="2001-01-01T00:00:00Z"),
        "port 9": analyze_captures(HEALTHY, ports=[9]),
        "read completely": analyze_captures(tmp_path / "cut.pcap.gz"),
        "no chitchat messages": analyze_captures(tmp_path / "empty.pcap"),
    }.items():
        assert reason in analysis.why_not_judged
        assert not analysis.ok


def test_until_accepts_a_string_nanoseconds_or_a_datetime():
    seconds = int(next(read_messages(GUIDE)).time) + 5
    for until in (str(seconds), seconds * 10**9, datetime.fromtimestamp(seconds, timezone.utc)):
        assert [state.time for state in analyze_captures(GUIDE, until=until).states] == [seconds * 10**9]
    cluster = Cluster()
    list(cluster.events(read_messages(GUIDE)))
    with pytest.warns(UserWarning, match="cannot go back"):
        assert cluster.at(seconds * 10**9) == cluster.at()


@pytest.mark.parametrize(
    ("name", "value"), [("until", 30), ("until", 1.5), ("until", "soon"), ("settings", {}), ("cluster_id", ["a"])]
)
def test_invalid_argument_raises_an_error_that_names_it(name, value):
    with pytest.raises((TypeError, ValueError), match=name):
        analyze_captures(GUIDE, **{name: value})


def test_missing_file_raises_capture_error():
    with pytest.raises(CaptureError, match="missing"):
        analyze_captures([GUIDE, "missing.pcap"])
