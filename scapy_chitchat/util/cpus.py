# SPDX-License-Identifier: GPL-2.0-or-later
"""Counts the CPUs, without the imports that worker processes need."""

from __future__ import annotations

import os


def cores() -> int:
    """Return the number of processors that this process may use."""
    if hasattr(os, "sched_getaffinity"):
        return len(os.sched_getaffinity(0))
    return os.cpu_count() or 1
