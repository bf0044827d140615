# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for reading LLVM's raw coverage profiles. Their layout is defined in LLVM's InstrProfData.inc."""

import struct
from contextlib import closing
from pathlib import Path

import pytest

from scapy_chitchat.fuzz.coverage.profile import MAGIC, Profile, ProfileError
from scapy_chitchat.fuzz.coverage.reached import CodeCoverage

WORD = 8
VERSION_FLAG = 1 << 60
"""LLVM keeps flags in the upper bits of the version."""
COUNTERS_DELTA = 4096
IGNORED = 99
"""Fills the fields that the reader should skip."""


def raw_profile(version, counters_by_function):
    """Return a profile. ``counters_by_function`` maps the hash of each function's name to its counters."""
    has_uniform_counters = version > 10  # these add three fields to the header, and one to each record
    records, counters = [], []
    for name_hash, values in counters_by_function.items():
        pointer = COUNTERS_DELTA + WORD * (len(counters) - len(records))  # relative to the record
        records += [name_hash, IGNORED, pointer]
        records += [IGNORED] if has_uniform_counters else []
        records += [0, 0, 0, len(values), 0]
        counters += values

    binary_ids, padding = [IGNORED], [IGNORED] * 2
    header = [MAGIC, VERSION_FLAG | version, WORD * len(binary_ids), len(counters_by_function)]
    header += [WORD * len(padding), len(counters)]
    header += [IGNORED] * (7 if has_uniform_counters else 4)
    header += [COUNTERS_DELTA, *[IGNORED] * 5]
    words = header + binary_ids + records + padding + counters
    return struct.pack(f"<{len(words)}Q", *words)


@pytest.fixture
def path(tmp_path):
    return tmp_path / "node.profraw"


@pytest.mark.parametrize("version", [10, 11])
def test_profile_finds_the_counters_of_each_function(path, version):
    path.write_bytes(raw_profile(version, {0xA: [7, 0], 0xB: [9]}))
    with closing(Profile(path)) as profile:
        assert list(profile.counters()) == [7, 0, 9]
        assert profile.first_counters() == {0xA: [0], 0xB: [2]}


@pytest.mark.parametrize("version", [9, 12])
def test_unsupported_profile_version_error_names_the_supported_rust_versions(path, version):
    path.write_bytes(raw_profile(version, {0xA: [7]}))
    with pytest.raises(ProfileError, match=rf"version {version} .* Rust 1\.82 to 1\."):
        Profile(path)


@pytest.mark.parametrize("words", [pytest.param(1, id="no version"), pytest.param(18, id="one word short")])
def test_profile_with_a_truncated_header_is_rejected(path, words):
    path.write_bytes(raw_profile(11, {0xA: [7]})[: WORD * words])
    with pytest.raises(ProfileError, match="is not a coverage profile"):
        Profile(path)


def test_empty_profile_error_names_the_missing_build_option():
    with closing(CodeCoverage()) as coverage:
        Path(coverage.environment["LLVM_PROFILE_FILE"]).touch()
        with pytest.raises(ProfileError, match="-runtime-counter-relocation"):
            coverage.begin()
