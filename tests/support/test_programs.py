# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the reasons that programs.py gives for skipping a test."""

import pytest

from tests.support.programs import program_skip_reason, skip_unless_installed
from tests.support.systems import needs_unix

pytestmark = needs_unix("shell scripts")


@pytest.fixture(autouse=True)
def fake_programs(tmp_path, monkeypatch):
    scripts = {
        "working": "exit 0",
        "complaining": "echo 'error: no default toolchain' >&2; echo more >&2; exit 1",
        "silent": "exit 3",
        "tshark": "[ $1 = --version ] && exit; echo 'Running as root' >&2; echo 'tshark: No permission.' >&2; exit 2",
    }
    for name, script in scripts.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))


@pytest.mark.parametrize(
    ("program", "reason"),
    [
        ("working", ""),
        ("complaining", "complaining does not work: error: no default toolchain"),
        ("silent", "silent does not work: exit code 3"),
        ("missing", "missing is not installed"),
    ],
)
def test_program_skip_reason_says_why_a_program_cannot_be_used(program, reason):
    assert program_skip_reason(program) == reason


def test_tshark_that_cannot_read_the_checkout_is_skipped_with_its_error():
    reason = program_skip_reason.__wrapped__("tshark")  # the cache holds the answer for the real tshark
    assert reason == "tshark can't read this checkout (see AppArmor in docs/install.md): No permission."


def test_skip_unless_installed_skips_for_the_first_broken_program():
    with pytest.raises(pytest.skip.Exception, match="complaining does not work"):
        skip_unless_installed("working", "complaining", "missing")
