# SPDX-License-Identifier: GPL-2.0-or-later
"""Helpers that tests, tools and benchmarks share. README.md is the index."""

from pathlib import Path

ROOT = Path(__file__).parents[2]
"""The top of the repository."""
PCAPS = ROOT / "pcaps"
"""The folder of sample captures, which were all recorded from real nodes."""
