# SPDX-License-Identifier: GPL-2.0-or-later
"""Copies the package out of any Git commit, so that tools.compare and tools.cpu_time can run two versions side by side.

Call ``checkout`` to get the folder with a copy, and then start Python with that folder's ``environment``.
"""

import os
import shutil
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.support import ROOT

CACHE = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache")) / "scapy-chitchat"
"""The folder for the copies and their results. It can be deleted at any time."""

COPIED_FOLDERS = ("scapy_chitchat", "lua")


def checkout(commit: str | None) -> Path:
    """Return a folder with the package and the dissector from a commit, or from the working tree if that is None.

    The folder is named after the hash of its contents, so identical versions share one copy and its cached results.
    """
    CACHE.mkdir(parents=True, exist_ok=True)
    with TemporaryDirectory(dir=CACHE) as scratch:
        index = Path(scratch, "index")  # a separate Git index, so that we don't disturb any staged changes
        if commit is None:
            _git(index, "add", *COPIED_FOLDERS)
        elif not _commit_exists(commit):
            sys.exit(
                f"This clone has no commit {commit}. CHANGELOG.md gives the commit of each earlier release. "
                "If this is a shallow clone, run git fetch --unshallow first."
            )
        else:
            for name in COPIED_FOLDERS:
                _git(index, "read-tree", f"--prefix={name}/", f"{commit}:{name}")
        folder = CACHE / _git(index, "write-tree")
        if not folder.exists():
            _git(index, "checkout-index", "--all", f"--prefix={scratch}/copy/")
            shutil.move(Path(scratch, "copy"), folder)
    return folder


def _commit_exists(commit: str) -> bool:
    command = ["git", "rev-parse", "--quiet", "--verify", f"{commit}^{{commit}}"]
    return subprocess.run(command, cwd=ROOT, capture_output=True, check=False).returncode == 0


def _git(index: Path, *arguments: str) -> str:
    """Run Git with the given index file and return its output. Exit if it fails."""
    variables = {**os.environ, "GIT_INDEX_FILE": str(index)}
    result = subprocess.run(["git", *arguments], cwd=ROOT, env=variables, capture_output=True, text=True, check=False)
    if result.returncode:
        sys.exit(f"git: {result.stderr.strip()}")
    return result.stdout.strip()


def environment(folder: Path) -> dict[str, str]:
    """Return the environment variables that make Python import the package from ``folder``.

    Don't start Python in the repository's root, because the package in the current folder would take precedence.
    """
    variables = {**os.environ, "PYTHONPATH": str(folder), "TZ": "UTC"}
    variables.pop("PYTHONDONTWRITEBYTECODE", None)  # otherwise, every run would compile the package again
    return variables
