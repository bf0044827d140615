# SPDX-License-Identifier: GPL-2.0-or-later
"""Copies the project, and runs Python in the copy."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

from tests.support import ROOT


def copy_environment(folder: Path) -> dict[str, str]:
    """Return the environment in which Python imports the copy."""
    # A real node wouldn't understand a changed protocol, so skip the tests that need one. With CI set, they would fail.
    environment = {**os.environ, "PYTHONPATH": str(folder), "CHITCHAT_PEER": "/none"}
    environment.pop("CI", None)
    environment.pop("CHITCHAT_TSHARK_FOLDERS", None)  # one version of Wireshark is enough
    return environment


def run_python_in_copy(folder: Path, *arguments: str, exit_codes: tuple[int, ...] = (0,)) -> str:
    """Run Python in the copy, and return what it prints. It must exit with one of ``exit_codes``."""
    result = subprocess.run(
        [sys.executable, *arguments],
        cwd=folder,
        env=copy_environment(folder),
        capture_output=True,
        text=True,
    )
    assert result.returncode in exit_codes, result.stdout + result.stderr
    return result.stdout


def copy_project(folder: Path, *names: str) -> Path:
    """Copy these top-level files and folders of the project into ``folder``, and return that."""
    for name in names:
        if (ROOT / name).is_dir():
            # The cached bytecode stays valid in the copy, which saves seconds. Files such as *.pyc.123 are still being
            # written by another process, and may vanish.
            shutil.copytree(ROOT / name, folder / name, ignore=shutil.ignore_patterns("target", "*.pyc.*"))
        else:
            shutil.copy(ROOT / name, folder)
    return folder
