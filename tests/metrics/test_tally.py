# SPDX-License-Identifier: GPL-2.0-or-later
"""What the tally does that a scrape doesn't show."""

from __future__ import annotations

from typing import Any

import pytest

from scapy_chitchat.cluster import Event
from scapy_chitchat.metrics import tally
from tests.support.scripted_gossip import ScriptedGossip


def test_tally_only_checks_the_engines_size_periodically(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tally, "_MESSAGES_BETWEEN_CHECKS", 10)
    counts = tally.Tally()
    looks: list[int] = []
    monkeypatch.setattr(counts.cluster, "known", lambda: looks.append(counts.traffic["Syn"].messages) or 0)
    for message in ScriptedGossip().rounds(2)[:25]:
        counts.take(message)
    assert len(looks) == 2


def test_each_kind_of_event_increments_its_own_counter() -> None:
    counts = tally.Tally()
    for kind, more in (
        ("unanswered", {"type": "Syn", "to": "1.2.3.4:1"}),
        ("propagated", {"seconds": 0.5, "version": 1}),
        ("stuck", {}),
        ("joined", {}),
    ):
        about: dict[str, Any] = {"event": kind, "cluster_id": "c", "node_id": "a", "generation_id": 1, **more}
        counts._count_event(Event(time=1, decimals=9, frame=1, **about))
    assert counts.unanswered == {("c", "Syn"): 1}
    assert counts.troubles == {("c", "stuck"): 1}
    assert counts.propagation["c"].sum == 0.5
