# SPDX-License-Identifier: GPL-2.0-or-later
"""A program that is installed and does not work is named with its own words."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.programs import program_skip_reason, skip_unless_installed
from tests.support.systems import needs_unix


def installed(folder: Path, name: str, text: str) -> None:
    (folder / name).write_text(f"#!/bin/sh\n{text}\n")
    (folder / name).chmod(0o755)


@needs_unix("shell scripts")
def test_a_program_is_run_before_a_test_relies_on_it(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    installed(tmp_path, "works-here", "exit 0")
    installed(tmp_path, "no-toolchain", "echo 'error: no default toolchain' >&2; echo more >&2; exit 1")
    installed(tmp_path, "silent-here", "exit 3")
    assert program_skip_reason("works-here") == ""
    assert program_skip_reason("no-toolchain") == "no-toolchain does not work: error: no default toolchain"
    assert program_skip_reason("silent-here") == "silent-here does not work: exit code 3"
    assert program_skip_reason("not-there") == "not-there is not installed"
    skip_unless_installed("works-here")
    with pytest.raises(pytest.skip.Exception, match="no-toolchain does not work"):
        skip_unless_installed("works-here", "no-toolchain")
