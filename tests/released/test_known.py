# SPDX-License-Identifier: GPL-2.0-or-later
"""A ``--known`` file from an earlier release still matches the same findings, and the findings keep their names."""

from __future__ import annotations

import json

from scapy_chitchat.fuzz import Known
from tests.released.every_failure import MATCHES, SAMPLES, findings, matched_by, names_of

KNOWN = (SAMPLES / "known.txt").read_text("utf-8")
NAMES = json.loads((SAMPLES / "names.json").read_bytes())
FINDINGS = {name: finding for name, finding in findings().items() if name in NAMES}


def test_released_known_file_accepts_every_finding() -> None:
    assert set(matched_by(Known.of(KNOWN), FINDINGS)) == set(NAMES)


def test_each_entry_matches_the_same_findings_as_before_and_no_others() -> None:
    expected, matched = {}, {}
    for block in KNOWN.split(MATCHES)[1:]:
        names, *entries = block.strip().splitlines()
        for entry in entries:
            expected[entry] = set(names.split())
            matched[entry] = set(matched_by(Known.of(entry), FINDINGS))
    assert len(expected) > 3 * len(NAMES)
    assert matched == expected


def test_titles_folders_junit_tests_and_sarif_fingerprints_keep_their_names() -> None:
    assert {name: names_of(finding) for name, finding in FINDINGS.items()} == NAMES
