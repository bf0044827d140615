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
    """Run Python in the copy, and return what it prints. It has to end with one of these exit codes."""
    # without a real node, which knows no changed format; with CI, a test that needs one would fail instead of skipping
    environment = {**os.environ, "PYTHONPATH": str(folder), "CHITCHAT_PEER": "/none"}
    environment.pop("CI", None)
    ran = subprocess.run(
        [sys.executable, *arguments],
        cwd=folder,
        env=environment,
        capture_output=True,
        text=True,
    )
    assert ran.returncode in exit_codes, ran.stdout + ran.stderr
    return ran.stdout


def copy_project(folder: Path, *names: str) -> Path:
    """A copy of parts of the project."""
    for name in names:
        if (ROOT / name).is_dir():
            shutil.copytree(ROOT / name, folder / name, ignore=shutil.ignore_patterns("__pycache__", "target"))
        else:
            shutil.copy(ROOT / name, folder)
    return folder
