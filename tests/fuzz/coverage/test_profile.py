# SPDX-License-Identifier: GPL-2.0-or-later
"""Raw profiles of each version, with the fields in the order of LLVM's InstrProfData.inc."""

from __future__ import annotations

import struct
from contextlib import closing
from pathlib import Path

import pytest

from scapy_chitchat.fuzz.coverage.profile import MAGIC, Profile, ProfileError
from scapy_chitchat.fuzz.coverage.reached import CodeCoverage

FLAG, DELTA, UNUSED = 1 << 60, 4096, 99


def raw_profile(version: int) -> bytes:
    """Return a profile of the function 10 with two counters, and of the function 11 with one."""
    uniform_header, uniform_pointer = ([UNUSED] * 3, [UNUSED]) if version > 10 else ([], [])
    header = [MAGIC, FLAG | version, 8, 2, 16, 3, *[UNUSED] * 3, *uniform_header, UNUSED, DELTA, *[UNUSED] * 5]
    records: list[int] = []
    for name, first, count in (10, 0, 2), (11, 2, 1):
        pointer = DELTA + 8 * (first - len(records))
        records += [name, UNUSED, pointer, *uniform_pointer, 0, 0, 0, count, 0]
    numbers = [*header, UNUSED, *records, UNUSED, UNUSED, 7, 0, 9]
    return struct.pack(f"<{len(numbers)}Q", *numbers)


@pytest.mark.parametrize("version", [10, 11])
def test_profile_finds_the_counters_of_each_function(tmp_path: Path, version: int) -> None:
    (path := tmp_path / "a.profraw").write_bytes(raw_profile(version))
    with closing(Profile(path)) as profile:
        assert (profile.first_counters(), list(profile.counters())) == ({10: [0], 11: [2]}, [7, 0, 9])


@pytest.mark.parametrize(
    ("data", "error"),
    [
        (raw_profile(9), r"version 9 coverage profiles, .* Rust 1\.82 to 1\."),
        (raw_profile(12), r"version 12 coverage profiles, .* Rust 1\.82 to 1\."),
        (raw_profile(11)[:8], "is not a coverage profile"),
        (raw_profile(11)[:144], "is not a coverage profile"),
    ],
    ids=["old", "new", "no version", "short header"],
)
def test_profile_rejects_unsupported_versions_and_truncated_files(tmp_path: Path, data: bytes, error: str) -> None:
    (path := tmp_path / "a.profraw").write_bytes(data)
    with pytest.raises(ProfileError, match=error):
        Profile(path)


def test_empty_profile_error_names_the_missing_build_option() -> None:
    with closing(CodeCoverage()) as coverage:
        Path(coverage.environment["LLVM_PROFILE_FILE"]).touch()
        with pytest.raises(ProfileError, match="-runtime-counter-relocation"):
            coverage.begin()
