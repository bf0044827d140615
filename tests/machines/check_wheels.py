# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that pip needs no compiler: the package index must have a wheel for everything that we require."""

import subprocess
import sys

import pytest

from tests.support import ROOT


@pytest.mark.parametrize("libc", ["gnu", "musl"])
@pytest.mark.parametrize("cpu", ["x86_64", "aarch64"])
def test_every_dependency_has_a_wheel(cpu, libc):
    target = ["--python-version", "3.15", "--python-platform", f"{cpu}-unknown-linux-{libc}"]
    command = [sys.executable, "-m", "uv", "pip", "compile", "--only-binary", ":all:", *target, "pyproject.toml"]
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr
    assert "scapy==" in result.stdout
