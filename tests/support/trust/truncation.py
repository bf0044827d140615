# SPDX-License-Identifier: GPL-2.0-or-later
"""Judges the diagnosis of a truncated capture by that of the whole one.

Truncation may cost a verdict. But it must never give an all-clear for a fault, or a problem that the whole capture
doesn't have. Nor may it cost a fault if nothing was cut during that fault or shortly before it.
"""

import json
from math import inf

from tests.support.trust.judge import MARGIN

SHORTLY = 25
"""How many seconds before a fault a truncated message can still excuse losing it."""


def verdicts_of(result):
    entries = map(json.loads, result.stdout.splitlines())
    return [entry for entry in entries if entry["severity"] != "note"]


def truncation_mistakes(whole, cut, cut_times):
    """Yield the name of each check that fails, and what it failed on, given two results of ``diagnose --json``."""
    real = verdicts_of(whole)
    for verdict in real:
        is_affected = any(verdict["since"] - SHORTLY <= time <= (verdict["until"] or inf) for time in cut_times)
        if not is_affected and not any(_is_same(verdict, other) for other in verdicts_of(cut)):
            yield "fault lost to unrelated truncation", verdict["text"]
    if cut.returncode == 0 and whole.returncode != 0:
        yield "all-clear despite truncation", " | ".join(verdict["text"] for verdict in real)
    for verdict in verdicts_of(cut):
        same_time = [other for other in real if _overlap(verdict, other)]
        if not set(verdict["nodes"]) <= {name for other in same_time for name in _everyone_in(other, verdict)}:
            yield "problem invented by truncation", verdict["text"]
        elif verdict["until"] is None and all(other["until"] for other in same_time):
            yield "problem prolonged by truncation", verdict["text"]


def _is_same(one, other):
    return _overlap(one, other) and all(one[key] == other[key] for key in ("kind", "severity", "nodes"))


def _overlap(one, other):
    return one["since"] <= (other["until"] or inf) + MARGIN and other["since"] <= (one["until"] or inf) + MARGIN


def _everyone_in(real, verdict):
    """An outage only counts the nodes that it has made NOT_READY, so those may be any."""
    if verdict["kind"] == "not-ready" and "NOT_READY" in real["text"]:
        return verdict["nodes"]
    return real["nodes"]
