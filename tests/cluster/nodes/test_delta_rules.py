# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests what each version of chitchat does with a section of a delta, and how the engine tells the versions apart."""

import pytest

from scapy_chitchat.cluster import Settings
from scapy_chitchat.cluster.nodes.delta_rules import RULES, identify_version, outcome
from tests.support.scripted_messages import (
    A,
    B,
    C,
    Entry,
    HeldValue,
    ScriptedEngine,
    Section,
    engine_after_handshake,
    kv,
    read_section,
)

REPLICA = Entry(heartbeat=7, max_version=5)
"""The replica that receives the section in the tests of ``outcome``."""


def section_with_key(*, version, from_version=0, last_gc_version=0):
    """Return a section with a single key-value."""
    return read_section([kv("k", version=version)], from_version=from_version, last_gc_version=last_gc_version)


# --- 0.10.1 and later ---


@pytest.mark.parametrize(
    "section",
    [
        pytest.param(section_with_key(version=8, from_version=5), id="next key-value"),
        pytest.param(section_with_key(version=8, from_version=5, last_gc_version=5), id="collected up to version 5"),
        pytest.param(read_section(from_version=5, last_gc_version=5, max_version=8), id="only SetMaxVersion"),
    ],
)
def test_section_that_starts_at_the_replicas_max_version_is_applied(section):
    assert outcome(RULES["0.10.1"], REPLICA, section) == ("apply", REPLICA._replace(max_version=8))


@pytest.mark.parametrize(
    ("section", "reason"),
    [
        pytest.param(section_with_key(version=7, from_version=6), "gap", id="version 6 would be missing"),
        pytest.param(section_with_key(version=5, from_version=3), "old", id="nothing above version 5"),
        pytest.param(
            section_with_key(version=8, from_version=5, last_gc_version=6),
            "inapplicable",
            id="needs a reset but does not start at 0",
        ),
    ],
)
def test_ignored_section_leaves_the_replica_unchanged(section, reason):
    assert outcome(RULES["0.10.1"], REPLICA, section) == (reason, REPLICA)


@pytest.mark.parametrize(
    ("section", "max_version"),
    [
        pytest.param(section_with_key(version=8, last_gc_version=6), 8, id="with a key-value"),
        pytest.param(read_section(last_gc_version=6), 0, id="empty"),
    ],
)
def test_last_gc_version_above_the_replicas_max_version_resets_it(section, max_version):
    after_reset = Entry(heartbeat=0, last_gc_version=6, max_version=max_version)
    assert outcome(RULES["0.10.1"], REPLICA, section) == ("reset", after_reset)


def test_replica_that_already_has_the_last_gc_version_is_not_reset_again():
    being_refilled = REPLICA._replace(last_gc_version=9)
    section = section_with_key(version=8, from_version=5, last_gc_version=9)
    assert outcome(RULES["0.10.1"], being_refilled, section) == ("apply", being_refilled._replace(max_version=8))


# --- older versions ---


def test_chitchat_0_10_0_also_resets_if_last_gc_version_equals_max_version():
    from_zero = section_with_key(version=8, last_gc_version=5)
    after_reset = Entry(heartbeat=0, last_gc_version=5, max_version=8)
    assert outcome(RULES["0.10.0"], REPLICA, from_zero) == ("reset", after_reset)

    from_five = section_with_key(version=8, from_version=5, last_gc_version=5)
    assert outcome(RULES["0.10.0"], REPLICA, from_five) == ("inapplicable", REPLICA)


@pytest.mark.parametrize(
    ("section", "last_gc_version"),
    [
        pytest.param(section_with_key(version=8, from_version=5, last_gc_version=5), 5, id="does not start at 0"),
        pytest.param(read_section(last_gc_version=6, max_version=8), 6, id="only SetMaxVersion"),
        pytest.param(
            read_section([kv("k", version=8), kv("l", version=9, value="", status="Delete")], last_gc_version=9),
            9,
            id="collected deletion does not count towards max_version",
        ),
    ],
)
def test_chitchat_0_9_resets_the_replica_to_version_8(section, last_gc_version):
    after_reset = Entry(heartbeat=0, last_gc_version=last_gc_version, max_version=8)
    assert outcome(RULES["0.9"], REPLICA, section) == ("reset", after_reset)


@pytest.mark.parametrize(
    "section",
    [
        pytest.param(read_section(from_version=5, last_gc_version=4, max_version=8), id="SetMaxVersion without reset"),
        pytest.param(read_section(last_gc_version=6), id="empty reset"),
    ],
)
def test_chitchat_0_9_ignores_a_section_without_key_values(section):
    assert outcome(RULES["0.9"], REPLICA, section) == ("old", REPLICA)


def test_max_forgotten_matches_each_chitchat_version():
    limits = {version: rules.max_forgotten for version, rules in RULES.items()}
    assert limits == {"0.9": 0, "0.10.0": 500, "0.10.1": 500, "0.11.2": 5000}


def test_identify_version_returns_the_oldest_candidate_if_all_behave_alike():
    assert identify_version({"0.11.2", "0.10.1"}) == "0.10.1"
    assert identify_version({"0.9"}) == "0.9"


def test_identify_version_returns_none_if_the_candidates_behave_differently():
    assert identify_version({"0.11.2", "0.10.0"}) is None


# --- in the engine ---


def engine_after_b_reads(section, *, owner, settings=None):
    """Run a handshake in which B, which has version 1 of A, gets ``section``. ``owner`` is A's own digest entry.

    B's next Syn has heartbeat 7, and shows what it did with the section.
    """
    engine = engine_after_handshake(settings)
    engine.syn(B, A, {A: Entry(heartbeat=2, max_version=1), B: Entry(heartbeat=5)})
    engine.syn_ack(A, B, {A: owner, B: Entry(heartbeat=5)}, section)
    engine.ack(B, A)
    return engine


def identified_version_of_b(engine):
    (state,) = engine.cluster.at()
    return next(node.rules for node in state.nodes if node.node_id == B.node_id)


def test_node_that_resets_on_a_section_above_0_is_identified_as_0_9():
    section = Section(A, [kv("l", version=2)], from_version=1, last_gc_version=1)
    engine = engine_after_b_reads(section, owner=Entry(heartbeat=4, last_gc_version=1, max_version=2))
    # Heartbeat 0 gives the reset away.
    engine.syn(B, A, {A: Entry(heartbeat=0, last_gc_version=1, max_version=2), B: Entry(heartbeat=7)})
    assert identified_version_of_b(engine) == "0.9"
    # The reset wiped "k", and the section started too late to restore it.
    assert engine.keys(B, A) == {"l": HeldValue("v", version=2, certain=True)}


def test_applied_set_max_version_does_not_reveal_the_chitchat_release():
    section = Section(A, from_version=1, set_max_version=4)
    engine = engine_after_b_reads(section, owner=Entry(heartbeat=4, max_version=4))
    engine.syn(B, A, {A: Entry(heartbeat=4, max_version=4), B: Entry(heartbeat=7)})
    assert engine.cluster.at()[0].predicted == 1
    assert identified_version_of_b(engine) is None  # this rules out 0.9, but 0.10.0 and 0.10.1 both fit


def test_rules_setting_of_0_9_predicts_that_set_max_version_is_ignored():
    section = Section(A, from_version=1, set_max_version=4)
    engine = engine_after_b_reads(section, owner=Entry(heartbeat=4, max_version=4), settings=Settings(rules="0.9"))
    engine.syn(B, A, {A: Entry(heartbeat=4, max_version=1), B: Entry(heartbeat=7)})
    assert engine.cluster.at()[0].predicted == 1


def test_section_that_starts_above_the_replica_emits_a_gap_event():
    section = Section(A, [kv("l", version=9)], from_version=8)
    engine = engine_after_b_reads(section, owner=Entry(heartbeat=4, max_version=9))
    engine.syn(B, A, {A: Entry(heartbeat=4, max_version=1), B: Entry(heartbeat=7)})
    (gap,) = engine.events_of("gap")
    assert (gap.node_id, gap.observer.node_id) == (A.node_id, B.node_id)
    assert gap.from_version_excluded == 8
    assert engine.cluster.at()[0].predicted == 1


def test_gap_event_is_emitted_for_a_section_read_before_the_first_digest():
    engine = ScriptedEngine()
    engine.syn(C, B, {C: Entry(heartbeat=2, max_version=6)})
    engine.ack(C, B, Section(C, [kv("k", version=6)], from_version=5))
    engine.syn(A, B, {A: Entry(heartbeat=2)})
    # Heartbeats start at 1, so B has just started, and has read all three messages.
    engine.syn_ack(B, A, {A: Entry(heartbeat=2), B: Entry(heartbeat=4), C: Entry(heartbeat=2)})
    (gap,) = engine.events_of("gap")
    assert (gap.node_id, gap.observer.node_id) == (C.node_id, B.node_id)


def test_section_that_needs_a_reset_but_starts_above_0_emits_inapplicable():
    section = Section(A, [kv("l", version=9)], from_version=1, last_gc_version=6)
    engine = engine_after_b_reads(section, owner=Entry(heartbeat=4, last_gc_version=6, max_version=9))
    engine.syn(B, A, {A: Entry(heartbeat=4, max_version=1), B: Entry(heartbeat=7)})
    assert len(engine.events_of("inapplicable")) == 1
    assert engine.cluster.at()[0].predicted == 1


def test_reset_emits_an_event_and_replaces_the_replicas_keys():
    section = Section(A, [kv("l", version=4)], last_gc_version=3)
    engine = engine_after_b_reads(section, owner=Entry(heartbeat=4, last_gc_version=3, max_version=4))
    engine.syn(B, A, {A: Entry(heartbeat=0, last_gc_version=3, max_version=4), B: Entry(heartbeat=7)})
    assert len(engine.events_of("reset")) == 1
    assert engine.keys(B, A) == {"l": HeldValue("v", version=4, certain=True)}
