# SPDX-License-Identifier: GPL-2.0-or-later
"""Captures of real nodes: those of the repository, and those of the folder ``shared`` where that is beside it."""

from __future__ import annotations

from pathlib import Path

from tests.support import PCAPS, ROOT

SHARED = ROOT.parent / "shared"

QUICK = {"v0-three-nodes", "v0-bad-cluster", "v0-v1-mixed-fragmented"}
"""Both versions, all types, fragments, in a second or two; what is looked for in the other captures takes long."""


FEW = {"v0-bad-cluster", "v0-v1-mixed-fragmented", "v1-emptied-nodes"}
"""Together they have all versions, types, operations, statuses and findings of the others, and fragments."""


def frames_of(capture: Path) -> int:
    """How many frames of it are worth a slow look: in those that are not among the few, more of the same follows."""
    return 10_000 if capture.name.partition(".")[0] in FEW else 500


def capture_paths() -> list[Path]:
    """All captures of messages with a magic number that there are, each once."""
    own = sorted(PCAPS.glob("v*.pcap*"))
    names = {path.name.partition(".")[0] for path in own}
    return own + [path for path in sorted((SHARED / "captures").glob("v*.pcap")) if path.stem not in names]


def is_quick(capture: Path) -> bool:
    """Whether a test may go through all of it at any time."""
    return capture.name.partition(".")[0] in QUICK


def name_of(capture: Path) -> str:
    """How tests call it."""
    return f"{capture.parent.name}/{capture.name}"


FAULTS = ROOT / "tests" / "capture" / "faults"
THREE = PCAPS / "v0-three-nodes.pcap"

KNOWN_FAULTS = ROOT / "tests" / "diagnosis" / "captures"
"""Captures of real nodes with known faults."""

FIVE = ROOT / "pcaps" / "v1-five-nodes.pcap"

STORY = ROOT / "pcaps" / "story.pcap.gz"
