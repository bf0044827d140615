# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``History``, which stores all versions of a node's keys and selects the ones that a given replica holds.

A section's *sender_version* is the max_version that its sender had. The docstring of key_history.py explains what that
proves. Ranges exclude their start, so ``(3, 7)`` means versions 4 to 7.
"""

import pytest

from scapy_chitchat.cluster.nodes.key_history import NEVER, NO_GAPS, CoveredRange, Cut, Gaps, History
from tests.support.scripted_messages import HeldValue, kv, read_section


def history_of(*sections):
    """Return a history of sections that weren't cut short, so that each ends at its sender's max_version."""
    history = History()
    for section in sections:
        history.add(section, sender_version=section.max_version, time=1)
    return history


def held_by_replica(history, *, max_version, last_gc_version=0, gaps=NO_GAPS):
    selected = history.select(last_gc_version, max_version, gaps)
    return {held.key: HeldValue(held.value, held.version, is_certain) for held, is_certain in selected}


def certainly(*, version):
    return HeldValue("v", version, certain=True)


def possibly(*, version):
    return HeldValue("v", version, certain=False)


FIRST_VERSION = read_section([kv("k", version=1)])
TOMBSTONE = read_section([kv("k", version=2, value="", status="Delete")], from_version=1)


def test_replica_holds_the_newest_version_up_to_its_max_version():
    history = history_of(FIRST_VERSION, read_section([kv("k", version=5)], from_version=1))
    assert held_by_replica(history, max_version=0) == {}
    assert held_by_replica(history, max_version=4) == {"k": certainly(version=1)}
    assert held_by_replica(history, max_version=5) == {"k": certainly(version=5)}


def test_tombstone_replaces_the_value_until_it_is_garbage_collected():
    history = history_of(FIRST_VERSION, TOMBSTONE)
    assert held_by_replica(history, max_version=2) == {"k": HeldValue("", version=2, certain=True)}
    assert held_by_replica(history, max_version=2, last_gc_version=2) == {}


def test_key_that_a_later_section_skips_is_gone_from_replicas_that_are_as_new():
    history = history_of(
        read_section([kv("k", version=1), kv("l", version=2)]),
        read_section([kv("l", version=2), kv("m", version=6)], last_gc_version=5),
    )
    assert held_by_replica(history, max_version=2) == {"k": certainly(version=1), "l": certainly(version=2)}
    assert held_by_replica(history, max_version=6, last_gc_version=5) == {
        "l": certainly(version=2),
        "m": certainly(version=6),
    }


def test_replica_filled_by_a_truncated_section_misses_overwritten_keys():
    history = history_of(FIRST_VERSION, read_section([kv("k", version=9)], from_version=1))
    # This sender has replaced version 1 with version 9, but only had room for the versions up to 3.
    history.add(read_section([kv("l", version=3)], last_gc_version=4), sender_version=9, time=1)

    truncated = Gaps(cuts=(Cut(after=0, sender_version=9),))
    assert held_by_replica(history, max_version=3, last_gc_version=4, gaps=truncated) == {"l": certainly(version=3)}
    assert held_by_replica(history, max_version=3) == {"k": certainly(version=1), "l": certainly(version=3)}


def test_key_is_uncertain_after_a_truncated_section_from_an_unknown_sender():
    truncated = Gaps(cuts=(Cut(after=0, sender_version=NEVER),))
    held = held_by_replica(history_of(FIRST_VERSION), max_version=1, last_gc_version=9, gaps=truncated)
    assert held == {"k": possibly(version=1)}


def test_key_below_unknown_versions_is_uncertain_until_a_newer_sender_has_it():
    history = history_of(FIRST_VERSION)
    missed_4_to_7 = Gaps(unknown=((3, 7),))
    assert held_by_replica(history, max_version=7, gaps=missed_4_to_7) == {"k": possibly(version=1)}

    # A sender at version 9 still has version 1, so none of the missed versions can have replaced it.
    history.add(read_section([kv("k", version=1)], last_gc_version=8), sender_version=9, time=2)
    assert held_by_replica(history, max_version=7, gaps=missed_4_to_7) == {"k": certainly(version=1)}


def test_version_sent_with_two_different_values_is_uncertain():
    history = history_of(FIRST_VERSION, read_section([kv("k", version=1, value="different")]))
    assert held_by_replica(history, max_version=1) == {"k": possibly(version=1)}


@pytest.mark.parametrize(
    "conflicting",
    [
        pytest.param(kv("another", version=1), id="key"),
        pytest.param(kv("k", version=1, value="another"), id="value"),
        pytest.param(kv("k", version=1, status="DeleteAfterTtl"), id="status"),
    ],
)
def test_add_returns_a_known_version_with_different_contents_as_contested(conflicting):
    _, contested = history_of(FIRST_VERSION).add(read_section([conflicting]), sender_version=1, time=2)
    assert [version.version for version in contested] == [1]


def test_versions_up_to_a_sections_last_gc_version_remain_unknown():
    """The sender may have collected a tombstone there, so the section only accounts for versions 5 and 6."""
    history = history_of(FIRST_VERSION, read_section([kv("m", version=6)], from_version=2, last_gc_version=4))
    assert history.unknown(((1, 6),), max_version=6) == ((1, 4),)


def test_covered_ranges_are_merged_only_if_they_touch_or_overlap():
    history = history_of(
        read_section(from_version=0, max_version=2),
        read_section(from_version=8, max_version=9),
        read_section(from_version=4, max_version=5),
        read_section(from_version=3, max_version=4),  # touches the previous one, but version 3 itself is missing
        read_section(from_version=8, max_version=10),  # overlaps the second one
    )
    assert history.covered == [
        CoveredRange(after=0, up_to=2, sender_version=2),
        CoveredRange(after=3, up_to=5, sender_version=5),
        CoveredRange(after=8, up_to=10, sender_version=10),
    ]


def test_restart_makes_the_history_forget_which_sections_it_already_has():
    history = history_of(FIRST_VERSION)
    assert history.has(FIRST_VERSION, sender_version=1)
    history.restart()
    assert not history.has(FIRST_VERSION, sender_version=1)


def test_tidy_discards_only_the_versions_that_no_replica_holds():
    sections = [read_section([kv("k", version=version)], from_version=version - 1) for version in (1, 2, 3)]
    history = history_of(*sections)
    last_gc_version = 0
    history.tidy([(max_version, last_gc_version) for max_version in (1, 3)])
    assert sorted(history.versions) == [1, 3]
    assert held_by_replica(history, max_version=1) == {"k": certainly(version=1)}


def test_deleted_value_does_not_come_back_when_tidy_discards_its_tombstone():
    history = history_of(FIRST_VERSION, TOMBSTONE)
    max_version = last_gc_version = 2
    history.tidy([(max_version, last_gc_version)])
    assert held_by_replica(history, max_version=2, last_gc_version=2) == {}


def test_tombstones_leave_out_a_key_whose_ttl_was_renewed():
    history = history_of(
        read_section([kv("lease", version=1, status="DeleteAfterTtl")]),
        TOMBSTONE,
        read_section([kv("lease", version=3, status="DeleteAfterTtl")], from_version=2),
    )
    assert [version.key for version in history.tombstones(0, 2)] == ["k"]


def test_tombstones_include_the_last_collected_key_even_if_it_was_set_again():
    history = history_of(FIRST_VERSION, TOMBSTONE, read_section([kv("k", version=3)], from_version=2))
    assert [version.key for version in history.tombstones(0, 2)] == ["k"]
