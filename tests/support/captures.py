# SPDX-License-Identifier: GPL-2.0-or-later
"""The captures in the repository that several tests use. pcaps/README.md describes those in ``pcaps``."""

from pathlib import Path

import pytest

from tests.support import PCAPS, ROOT

THREE_NODES_PCAP = PCAPS / "v0-three-nodes.pcap"
"""Three healthy nodes that use protocol V0. They listen on port 7280 of 127.0.0.1 to 127.0.0.3."""
FIVE_NODES_PCAP = PCAPS / "v1-five-nodes.pcap"
"""Five healthy nodes that use protocol V1."""
STORY_PCAP = PCAPS / "story.pcap.gz"
"""A large capture in which several things go wrong. The manual uses it in its examples."""

UNUSUAL_CAPTURES = ROOT / "tests" / "capture" / "faults"
"""A folder of files with unusual formats, link types, tunnels and damage."""
DIAGNOSIS_CAPTURES = ROOT / "tests" / "diagnosis" / "captures"
"""A folder of captures of real clusters with known faults."""
CRASH_AND_SPLIT_PCAP = DIAGNOSIS_CAPTURES / "one-dead-and-a-split.pcap.xz"
"""Six Quickwit-like nodes. quickwit-searcher-1 is killed at 10 s, and two others are cut off from 30 s to 60 s."""

QUICK_CAPTURES = {"v0-three-nodes", "v0-bad-cluster", "v0-v1-mixed-fragmented"}
"""These take a second or two to process, and have both versions, all message types and IP fragments."""
REPRESENTATIVE_CAPTURES = {"v0-bad-cluster", "v0-v1-mixed-fragmented", "v1-emptied-nodes"}
"""Together, these have IP fragments and every version, type, operation, status and finding that the others have."""


def capture_paths() -> list[Path]:
    """Return the captures of protocol V0 and V1 that tests go through message by message."""
    return sorted(PCAPS.glob("v*.pcap*"))


def frame_limit(capture: Path) -> int:
    """Return how many frames a slow test should look at. Later frames only add something in representative captures."""
    return 10_000 if capture.name.partition(".")[0] in REPRESENTATIVE_CAPTURES else 500


def is_quick_capture(capture: Path) -> bool:
    """Return whether a test can process the whole capture without being marked ``long``."""
    return capture.name.partition(".")[0] in QUICK_CAPTURES


def capture_id(capture: Path) -> str:
    """Return the id of a test case for this capture."""
    return f"{capture.parent.name}/{capture.name}"


def unusual_capture(name: str) -> Path:
    """Return the path of a file in UNUSUAL_CAPTURES. Skips the test if the file needs lz4, and that is missing."""
    if name.endswith(".lz4"):
        pytest.importorskip("lz4.frame")
    return UNUSUAL_CAPTURES / name
