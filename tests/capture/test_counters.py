# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``notes``, which explains the losses in a ``Counters`` object. Other files test the counting itself."""

import pytest

from scapy_chitchat.capture import Counters, notes


def test_notes_is_empty_if_nothing_was_lost():
    assert list(notes(Counters(frames=9, datagrams=5, fragments=6, reassembled=2))) == []


def test_notes_can_leave_out_duplicates():
    assert list(notes(Counters(duplicates=3), duplicates=False)) == []


def test_port_filter_is_not_blamed_if_other_datagrams_were_reassembled():
    (note,) = notes(Counters(incomplete=2, first_only=2, reassembled=1))
    assert note.endswith("check whether the capture or the network drops fragments")


def test_datagrams_with_only_a_first_fragment_are_not_reported_twice():
    first_only, other_incomplete = notes(Counters(incomplete=5, first_only=2))
    assert first_only.startswith("2 datagrams")
    assert other_incomplete == "3 datagrams skipped: fragments are missing"


def test_note_names_one_unsupported_link_type_in_the_singular():
    (note,) = notes(Counters(unreadable=3, unreadable_links={65000}))
    assert note == "3 frames skipped: link type 65000 is not supported"


def test_note_names_several_unsupported_link_types_in_the_plural():
    (note,) = notes(Counters(unreadable=3, unreadable_links={65001, 65000}))
    assert note == "3 frames skipped: link types 65000, 65001 are not supported"


@pytest.mark.parametrize(
    ("readable", "signed", "damaged", "ending"),
    [
        (100, 1, 199, "or from another program"),
        (0, 1, 199, "or from another program"),
        (199, 1, 0, ": a message starts after 6 bytes"),
        (1, 198, 1, ": in 198 of them, a message starts after 6 bytes, so try --skip-bytes 6"),
    ],
)
def test_skip_bytes_is_only_advised_if_it_gains_more_than_it_loses(readable, signed, damaged, ending):
    skipped = signed + damaged
    (note,) = notes(Counters(datagrams=readable + skipped, other=skipped, strange=skipped, magic_at={6: signed}))
    assert note.endswith(ending)
