# SPDX-License-Identifier: GPL-2.0-or-later
"""Copies of the product at any commit, and how to run them. The tools that compare two versions use these."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.support import ROOT

CACHE = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache")) / "scapy-chitchat"
"""The folder for the copies and their results. It can be deleted at any time."""

PRODUCT = ("scapy_chitchat", "lua")
"""The folders that are copied."""


def checkout(commit: str | None) -> Path:
    """Return a folder with the product of a commit, or with None, of the working tree. Equal files share a folder."""
    CACHE.mkdir(parents=True, exist_ok=True)
    with TemporaryDirectory(dir=CACHE) as scratch:
        index = Path(scratch, "index")  # so that the repository's own index stays as it is
        if commit is None:
            _git(index, "add", *PRODUCT)
        elif not _exists(commit):
            sys.exit(f"There is no tag or commit named {commit} in this clone. You may need to run git fetch --tags.")
        else:
            for name in PRODUCT:
                _git(index, "read-tree", f"--prefix={name}/", f"{commit}:{name}")
        folder = CACHE / _git(index, "write-tree")
        if not folder.exists():
            _git(index, "checkout-index", "--all", f"--prefix={scratch}/copy/")
            shutil.move(Path(scratch, "copy"), folder)
    return folder


def _exists(commit: str) -> bool:
    command = ["git", "rev-parse", "--quiet", "--verify", f"{commit}^{{commit}}"]
    return subprocess.run(command, cwd=ROOT, capture_output=True, check=False).returncode == 0


def _git(index: Path, *words: str) -> str:
    variables = {**os.environ, "GIT_INDEX_FILE": str(index)}
    done = subprocess.run(["git", *words], cwd=ROOT, env=variables, capture_output=True, text=True, check=False)
    if done.returncode:
        sys.exit(f"git: {done.stderr.strip()}")
    return done.stdout.strip()


def environment(folder: Path) -> dict[str, str]:
    """Return the variables with which Python imports the package from ``folder``. Start it outside the repository."""
    variables = {**os.environ, "PYTHONPATH": str(folder), "TZ": "UTC"}
    variables.pop("PYTHONDONTWRITEBYTECODE", None)
    return variables
