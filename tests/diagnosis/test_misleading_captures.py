# SPDX-License-Identifier: GPL-2.0-or-later
"""Recordings of real nodes that invite a guess or a wrong count. Those named qw-* are of Quickwit itself."""

from __future__ import annotations

import pytest

from tests.support.captures import DIAGNOSIS_CAPTURES
from tests.support.commands import run

SAID = {
    "clusters-merge": (3, "Separate clusters merged"),
    "one-way-partition-shrinks": (3, "berlin-3 and berlin-4) to 3 nodes"),
    "own-slow-uplink": (3, "Answers to or from quickwit-indexer-0 take a median of"),
    "qw-crash-loops-excuse-each-other": (3, "quickwit-searcher-0 and quickwit-searcher-1 restarted 6 times each"),
    "qw-healed-mtu-turns-its-direction": (3, "100% of the requests from quickwit-searcher-1"),
    "qw-link-blips": (3, "cskll went unanswered in bursts of 39 to 44. This happened 6 times"),
    "qw-nat-copies-counted-as-losses": (0, "4 members were seen"),
    "seven-tasks-counted-as-one": (3, "and 2 more were gossiping but were NOT_READY for about 27 s to 28 s"),
    "tunnel-fails-both-ways": (3, "and then healed: messages between 2 nodes"),
}


@pytest.mark.parametrize("name", SAID)
def test_fault_is_reported_with_the_right_nodes_counts_and_direction(name):
    code, words = SAID[name]
    done = run("diagnose", DIAGNOSIS_CAPTURES / "observations" / f"{name}.pcap.xz")
    assert done.returncode == code
    assert words in " ".join(done.stdout.split())
