# SPDX-License-Identifier: GPL-2.0-or-later
"""Installs the package from a wheel, as users do, to test that the wheel contains everything."""

import os
import shutil
import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path
from zipfile import ZipFile

import pytest
import scapy

from tests.support import ROOT

_BUILD_WITH_PIP = [sys.executable, "-m", "pip", "--disable-pip-version-check", "-q", "wheel", "--no-deps", "-w"]
_BUILD_WITH_UV = ["uv", "build", "-q", "--offline", "--wheel", "-o"]


def install_wheel(folder: Path) -> dict[str, str]:
    """Build a wheel, install it below ``folder``, and return the environment in which Python imports it from there.

    If no wheel can be built, the test is skipped, or fails in CI.
    """
    source, wheels, installed = folder / "source", folder / "wheels", folder / "installed"
    shutil.copytree(ROOT / "scapy_chitchat", source / "scapy_chitchat", ignore=shutil.ignore_patterns("__pycache__"))
    for name in ("pyproject.toml", "README.md", "LICENSE", "pytest_scapy_chitchat.py"):
        shutil.copy(ROOT / name, source)
    if not (find_spec("pip") or shutil.which("uv")):
        pytest.skip("no wheel can be built here: there is neither pip nor uv")
    build_command = _BUILD_WITH_PIP if find_spec("pip") else _BUILD_WITH_UV
    result = subprocess.run([*build_command, wheels, source], capture_output=True, text=True)
    if result.returncode:
        if "CI" in os.environ:
            pytest.fail(result.stderr)
        pytest.skip("no wheel can be built here: the build needs setuptools 77 from a package index")
    (wheel,) = wheels.glob("*.whl")
    ZipFile(wheel).extractall(installed)
    dependencies = Path(scapy.__file__).parent.parent
    return {**os.environ, "PYTHONPATH": os.pathsep.join((str(installed), str(dependencies)))}
