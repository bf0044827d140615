# SPDX-License-Identifier: GPL-2.0-or-later
"""The engine reports a ``contradiction`` for numbers that can't be true, unless a late datagram could explain them."""

from tests.support.scripted_messages import A, B, C, Entry, engine_after_handshake

LONGER_THAN_ANY_DELAY = 11_000
"""In milliseconds. The engine assumes that no datagram is delayed by more than 10 s."""


def a_sends_syn(engine, *, heartbeat, max_version, to=B):
    engine.syn(A, to, {A: Entry(heartbeat=heartbeat, max_version=max_version), B: Entry(heartbeat=3)})


def engine_in_which_b_claims_version_7_of_a():
    engine = engine_after_handshake()
    engine.syn(B, A, {A: Entry(heartbeat=2, max_version=7), B: Entry(heartbeat=5)})  # frame 4
    return engine


def test_late_datagrams_are_neither_a_contradiction_nor_a_restart():
    engine = engine_after_handshake()
    a_sends_syn(engine, heartbeat=50, max_version=9)
    engine.syn(B, A, {A: Entry(heartbeat=60, max_version=9), B: Entry(heartbeat=5)})
    a_sends_syn(engine, heartbeat=55, max_version=9)  # older than what B knows about A
    a_sends_syn(engine, heartbeat=45, max_version=8)  # older than A's own earlier Syns
    assert engine.events_of("contradiction") == []
    assert engine.events_of("restarted") == []


def test_own_max_version_that_falls_in_a_later_round_is_a_contradiction():
    engine = engine_after_handshake()
    a_sends_syn(engine, heartbeat=50, max_version=9)
    a_sends_syn(engine, heartbeat=50, max_version=8, to=C)  # frame 5: Syns from the same round may overtake each other
    assert engine.events_of("contradiction") == []

    a_sends_syn(engine, heartbeat=60, max_version=7)
    (contradiction,) = engine.events_of("contradiction")
    assert contradiction.what == "its max_version was 8 (frame 5), now 7"


def test_peer_that_stays_ahead_of_the_owner_for_10_seconds_is_a_contradiction():
    engine = engine_in_which_b_claims_version_7_of_a()
    a_sends_syn(engine, heartbeat=5, max_version=6)  # A may have written version 7 after sending this
    assert engine.events_of("contradiction") == []

    engine.wait(LONGER_THAN_ANY_DELAY)
    a_sends_syn(engine, heartbeat=20, max_version=6)
    (contradiction,) = engine.events_of("contradiction")
    assert contradiction.what == "another node had its version 7 (frame 4), but it is only at 6"


def test_lasting_contradiction_is_reported_only_once():
    engine = engine_in_which_b_claims_version_7_of_a()
    for heartbeat in (20, 30, 40):
        engine.wait(LONGER_THAN_ANY_DELAY)
        a_sends_syn(engine, heartbeat=heartbeat, max_version=6)
    assert len(engine.events_of("contradiction")) == 1
