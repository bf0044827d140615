# SPDX-License-Identifier: GPL-2.0-or-later
"""Captures of real nodes: those of the repository, and those of the folder ``shared`` where that is beside it."""

from __future__ import annotations

from pathlib import Path

from tests.support import PCAPS, ROOT

SHARED = ROOT.parent / "shared"

QUICK = {"v0-three-nodes", "v0-bad-cluster", "v0-v1-mixed-fragmented"}
"""Both versions, all types, fragments, in a second or two; what is looked for in the other captures takes long."""


REPRESENTATIVE_CAPTURES = {"v0-bad-cluster", "v0-v1-mixed-fragmented", "v1-emptied-nodes"}
"""Together they have all versions, types, operations, statuses and findings of the others, and fragments."""


def frame_limit(capture: Path) -> int:
    """How many frames of it are worth a slow look: in those that are not among the few, more of the same follows."""
    return 10_000 if capture.name.partition(".")[0] in REPRESENTATIVE_CAPTURES else 500


def capture_paths() -> list[Path]:
    """All captures of messages with a magic number that there are, each once."""
    own = sorted(PCAPS.glob("v*.pcap*"))
    names = {path.name.partition(".")[0] for path in own}
    return own + [path for path in sorted((SHARED / "captures").glob("v*.pcap")) if path.stem not in names]


def is_quick_capture(capture: Path) -> bool:
    """Whether a test may go through all of it at any time."""
    return capture.name.partition(".")[0] in QUICK


def capture_id(capture: Path) -> str:
    """How tests call it."""
    return f"{capture.parent.name}/{capture.name}"


UNUSUAL_CAPTURES = ROOT / "tests" / "capture" / "faults"
THREE_NODES_PCAP = PCAPS / "v0-three-nodes.pcap"

DIAGNOSIS_CAPTURES = ROOT / "tests" / "diagnosis" / "captures"
"""Captures of real nodes with known faults."""

FIVE_NODES_PCAP = ROOT / "pcaps" / "v1-five-nodes.pcap"

STORY_PCAP = ROOT / "pcaps" / "story.pcap.gz"
