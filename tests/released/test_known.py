# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that a ``--known`` file from an earlier release matches the same fuzzer findings, and that their names stay.

every_failure.py builds one finding of each kind. In that release, it also wrote the samples in ``failures/``.
"""

import json

import pytest

from scapy_chitchat.fuzz import Known
from tests.released.every_failure import MATCHES, SAMPLES, findings, matched_by, names_of

KNOWN_FILE = (SAMPLES / "known.txt").read_text("utf-8")
RELEASED_NAMES = json.loads((SAMPLES / "names.json").read_bytes())


@pytest.fixture(scope="module")
def released_findings():
    """Today's findings, without the kinds that have been added since the samples were written."""
    return {name: finding for name, finding in findings().items() if name in RELEASED_NAMES}


def test_released_known_file_accepts_every_finding(released_findings):
    assert set(matched_by(Known.of(KNOWN_FILE), released_findings)) == set(RELEASED_NAMES)


def test_each_entry_matches_the_same_findings_as_before_and_no_others(released_findings):
    matched_before = {}
    for block in KNOWN_FILE.split(MATCHES)[1:]:  # a comment that lists findings, and the entries that matched them
        finding_names, *entries = block.strip().splitlines()
        matched_before |= {entry: set(finding_names.split()) for entry in entries}
    assert len(matched_before) > 3 * len(RELEASED_NAMES)

    assert {entry: set(matched_by(Known.of(entry), released_findings)) for entry in matched_before} == matched_before


def test_titles_folders_junit_tests_and_sarif_fingerprints_keep_their_names(released_findings):
    assert {name: names_of(finding) for name, finding in released_findings.items()} == RELEASED_NAMES
