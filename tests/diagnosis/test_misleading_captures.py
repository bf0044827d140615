# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs ``diagnose`` on recordings in which it would be easy to miscount, or to claim more than the capture shows.

Each capture is named after its pitfall, and each test case checks the part of the output that would be wrong. All were
recorded from real nodes, and those named qw-* from Quickwit itself.
"""

import pytest

from tests.support.captures import DIAGNOSIS_CAPTURES
from tests.support.commands import run

EXPECTED_PHRASES = {
    "clusters-merge": "Separate clusters merged",
    "one-way-partition-shrinks": "berlin-3 and berlin-4) to 3 nodes",
    "own-slow-uplink": "Answers to or from quickwit-indexer-0 take a median of",
    "qw-crash-loops-excuse-each-other": "quickwit-searcher-0 and quickwit-searcher-1 restarted 6 times each",
    "qw-healed-mtu-turns-its-direction": "100% of the requests from quickwit-searcher-1",
    "qw-link-blips": "cskll went unanswered in bursts of 39 to 44. This happened 6 times",
    "seven-tasks-counted-as-one": "and 2 more were gossiping but were NOT_READY for about 27 s to 28 s",
    "tunnel-fails-both-ways": "and then healed: messages between 2 nodes",
}
LONG_CASES = {"qw-crash-loops-excuse-each-other", "qw-link-blips"}
"""These captures take a while, and test_vetoes.py has quick tests for the same rules."""


def diagnose(name):
    """Return the exit code, and the output without its line breaks."""
    result = run("diagnose", DIAGNOSIS_CAPTURES / "observations" / f"{name}.pcap.xz")
    return result.returncode, " ".join(result.stdout.split())


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=pytest.mark.long) if name in LONG_CASES else name for name in EXPECTED_PHRASES]
)
def test_fault_is_reported_with_the_right_nodes_counts_and_direction(name):
    exit_code, output = diagnose(name)
    assert EXPECTED_PHRASES[name] in output
    assert exit_code == 3


def test_copies_of_messages_before_and_after_nat_are_not_counted_as_losses():
    exit_code, output = diagnose("qw-nat-copies-counted-as-losses")
    assert "all 4 current members were live" in output
    assert exit_code == 0
