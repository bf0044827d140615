# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that everything follows the list of chitchat releases in tests/peer/Cargo.toml."""

import re

import pytest

from scapy_chitchat.fuzz.failures.crate_bugs import PANICS
from scapy_chitchat.records.checks import CODES
from scapy_chitchat.wire.protocol import NEWEST_RELEASE
from tests.support import ROOT
from tests.support.releases import NEWEST, NEWEST_CRATE, RELEASES, RELEASES_WITH_V1


def test_releases_are_sorted_by_number_and_leave_out_the_unsupported_ones():
    assert RELEASES[:4] == ("0.9", "0.10", "0.11", "0.12")
    assert RELEASES[3:] == RELEASES_WITH_V1


def test_package_and_readme_name_the_same_newest_release():
    assert f"chitchat 0.9 to {NEWEST_RELEASE}" in (ROOT / "README.md").read_text("utf-8")
    # A release that has the same wire format may be supported before tests/peer can run it.
    assert int(NEWEST_RELEASE.removeprefix("0.")) >= int(NEWEST.removeprefix("0."))


def test_findings_name_the_newest_release():
    assert set(re.findall(r"odes up to (0\.\d+)", " ".join(code.text for code in CODES.values()))) == {NEWEST_RELEASE}


@pytest.mark.parametrize("crate", [f"{NEWEST_CRATE}/", f"chitchat-{NEWEST_RELEASE}."], ids=["tested", "supported"])
def test_known_crate_bugs_cover_the_newest_release(crate):
    assert any(place.startswith(crate) for place in PANICS)


def test_manual_only_starts_nodes_that_the_example_cluster_builds():
    manual = "".join(page.read_text("utf-8") for page in (ROOT / "docs").rglob("*.md"))
    full_build = "cargo build --release --manifest-path tests/peer/Cargo.toml"  # this also builds the older releases
    sections = [section for section in manual.split("\n## ") if full_build not in section]
    assert set(re.findall(r"--version (\d[\d.]*)", "".join(sections))) == {NEWEST}
