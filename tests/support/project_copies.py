# SPDX-License-Identifier: GPL-2.0-or-later
"""Copies the project, and runs Python in the copy."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

from tests.support import ROOT


def run_python_in_copy(folder: Path, *arguments: str, exit_codes: tuple[int, ...] = (0,)) -> str:
    """Run Python in the copy, and return what it prints. It must exit with one of ``exit_codes``."""
    # A real node wouldn't understand a changed protocol, so skip the tests that need one. With CI set, they would fail.
    environment = {**os.environ, "PYTHONPATH": str(folder), "CHITCHAT_PEER": "/none"}
    environment.pop("CI", None)
    result = subprocess.run(
        [sys.executable, *arguments],
        cwd=folder,
        env=environment,
        capture_output=True,
        text=True,
    )
    assert result.returncode in exit_codes, result.stdout + result.stderr
    return result.stdout


def copy_project(folder: Path, *names: str) -> Path:
    """Copy these top-level files and folders of the project into ``folder``, and return that."""
    for name in names:
        if (ROOT / name).is_dir():
            shutil.copytree(ROOT / name, folder / name, ignore=shutil.ignore_patterns("__pycache__", "target"))
        else:
            shutil.copy(ROOT / name, folder)
    return folder
