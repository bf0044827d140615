# SPDX-License-Identifier: GPL-2.0-or-later
"""Commands start without importing pydantic, and work the same with a typer version where we can't avoid it."""

import subprocess
import sys

import pytest
import typer

from scapy_chitchat.cli import typer_speedup
from tests.support import PCAPS
from tests.support.commands import run

CAPTURE = PCAPS / "v0-bad-cluster.pcap"


@pytest.mark.parametrize("command", ["read", "diagnose"])
def test_command_does_not_import_pydantic_with_a_checked_typer_version(command):
    arguments = [sys.executable, "-X", "importtime", "-m", "scapy_chitchat", command, CAPTURE]
    log = subprocess.run(arguments, capture_output=True, text=True).stderr
    imported = {line.rpartition("|")[2].strip() for line in log.splitlines()}
    assert "typer" in imported
    if typer.__version__.startswith(typer_speedup._CHECKED_VERSIONS):
        assert "pydantic" not in imported


@pytest.mark.parametrize(
    "arguments",
    [
        pytest.param(["read", "-c", "3", "--type", "Syn", "--type", "Ack", CAPTURE, CAPTURE], id="repeated values"),
        pytest.param(["read", "-c", "many", CAPTURE], id="invalid number"),
        pytest.param(["follow", CAPTURE], id="missing argument"),
        pytest.param(["diagnose"], id="optional files left out"),
    ],
)
def test_unchecked_typer_version_gives_the_same_result(arguments, monkeypatch):
    with_speedup = run(*arguments)
    monkeypatch.setattr(typer, "__version__", "99.0.0")
    assert run(*arguments) == with_speedup
