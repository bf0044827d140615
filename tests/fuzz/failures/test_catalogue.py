# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the catalogue of failures, and for the list of known bugs in the chitchat crate."""

import pytest

from scapy_chitchat.fuzz import Known
from scapy_chitchat.fuzz.failures import catalogue
from scapy_chitchat.fuzz.failures.crate_bugs import PANICS, is_of_crate, vendored_release
from scapy_chitchat.fuzz.failures.titles import TITLES
from tests.support import ROOT

FAILURES = [entry.failure for entry in catalogue.ENTRIES.values()]
CRATE_PANIC = "chitchat-0.13.0/src/state.rs:237"


def row_in_reference(failure):
    labels = [failure.kind]
    if failure.by_design:
        labels.append("by design")
    if Known("crate").has(failure.group):
        labels.append("crate")
    return f"| {', '.join(labels)} | {TITLES[failure.group]} |"


def test_reference_lists_every_failure_with_its_kind():
    reference = (ROOT / "docs" / "reference" / "fuzzing.md").read_text("utf-8")
    rows = [row_in_reference(failure) for failure in FAILURES]
    assert len(rows) > 20
    assert [row for row in rows if row not in reference] == []


def test_known_matches_every_failure_by_title_and_by_group():
    groups = [failure.group for failure in FAILURES]
    assert [group for group in groups if not Known([TITLES[group]]).has(group)] == []
    assert [group for group in groups if not Known([group]).has(group)] == []


def test_known_crate_matches_a_panic_in_a_published_release():
    assert is_of_crate(CRATE_PANIC)
    assert Known("crate").has(CRATE_PANIC)


@pytest.mark.parametrize(
    "group",
    [
        pytest.param("src/state.rs:237", id="no crate"),
        pytest.param("chitchat/src/state.rs:237", id="no release"),
        pytest.param("chitchat-app-0.13.0/src/state.rs:237", id="other crate"),
        pytest.param("chitchat-0.99.0/src/state.rs:237", id="other release"),
        pytest.param("chitchat-0.13.0/src/state.rs:238", id="other line"),
        pytest.param("no longer answers a Syn", id="hang"),
        pytest.param("a message to one node makes another panic that never got it: src/main.rs:3", id="neighbour"),
    ],
)
def test_known_crate_does_not_match_other_lines_releases_or_crates(group):
    assert not is_of_crate(group)
    assert not Known("crate").has(group)


RELEASE, PANIC_LINE = min(PANICS).removeprefix("chitchat-").split("/", 1)
"""Any known panic, split into a release number and a location such as ``src/state.rs:237``."""


def release_of_copy_in(folder):
    """Put the manifest of a copy of chitchat into the folder, and return ``vendored_release`` for a panic in it."""
    package = folder / "chitchat"
    package.mkdir(parents=True)
    (package / "Cargo.toml").write_text(f'[package]\nversion = "{RELEASE}"\n')
    return vendored_release(f"{package.as_posix()}/{PANIC_LINE}")


def test_vendored_release_is_read_from_cargo_toml(tmp_path):
    assert release_of_copy_in(tmp_path / "vendor") == RELEASE
    assert is_of_crate(f"chitchat/{PANIC_LINE}", RELEASE)


def test_copy_outside_a_vendor_folder_is_not_taken_for_a_published_release(tmp_path):
    assert release_of_copy_in(tmp_path / "patched") == ""
    assert not is_of_crate(f"chitchat/{PANIC_LINE}", "")
