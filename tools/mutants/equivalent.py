# SPDX-License-Identifier: GPL-2.0-or-later
"""Mutants that no test can tell from the module, each with the reason.

They are named by the text of their line, not by its number. One whose line is gone is named when all are run.
"""

from __future__ import annotations

from typing import NamedTuple


class Equivalent(NamedTuple):
    """A mutant that does what the module does."""

    module: str
    text: str
    change: str
    why: str


EQUIVALENT: tuple[Equivalent, ...] = (
    Equivalent(
        "cluster/tracker.py",
        "if gc_version > gc_version_before:",
        "gc_version > gc_version_before -> (gc_version >= gc_version_before)",
        "no tombstone lies between a version and itself",
    ),
    Equivalent(
        "cluster/peers.py", "if kind is MessageType.Syn:", "kind is MessageType.Syn -> True", "only a Syn names one"
    ),
    Equivalent(
        "cluster/observer.py",
        "if len(self._risen) > (self._batches[-1][1] if self._batches else 0):",
        "len(self._risen) > (self._batches[-1][1] if self._batches else 0) -> "
        "(len(self._risen) >= (self._batches[-1][1] if self._batches else 0))",
        "a time at which no heartbeat was news changes no window",
    ),
    Equivalent(
        "cluster/observer.py",
        "if not gaps.cuts and sender_version <= reached:",
        "not gaps.cuts and sender_version <= reached -> False",
        "a short cut: what follows gives the same",
    ),
    Equivalent(
        "cluster/observer.py",
        "if not gaps.cuts and sender_version <= reached:",
        "sender_version <= reached -> (sender_version < reached)",
        "a short cut: what follows gives the same",
    ),
    Equivalent(
        "cluster/observer.py",
        "if version > predicted_version:",
        "version > predicted_version -> True",
        "it is never lower there, and no version lies between a version and itself",
    ),
    Equivalent(
        "cluster/lifetimes.py",
        "life.starts += 1",
        "1 -> (2)",
        "it matters only whether there was more than one life",
    ),
    Equivalent("cluster/lifetimes.py", "life.claimed_version = 0", "0 -> (-1)", "no max_version is below 0"),
    Equivalent(
        "cluster/contents.py",
        "if len(found) > 1 and len(dict(found)) < len(found):",
        "len(found) > 1 and len(dict(found)) < len(found) -> (len(dict(found)) < len(found))",
        "a short cut: what follows gives the same",
    ),
    Equivalent(
        "sightings/stage.py",
        "elif kind in _WITH_DIGEST:",
        "kind in _WITH_DIGEST -> True",
        "a short cut: a message without a digest states nothing",
    ),
)
