# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that commands don't import slow packages which they don't need. Each test starts a fresh interpreter."""

import json
import os
import subprocess
import sys

from tests.support.captures import THREE_NODES_PCAP

SCRIPT = """
import contextlib, json, sys
from scapy_chitchat.cli import main

for arguments in json.loads(sys.argv[1]):
    sys.argv[1:] = arguments
    with contextlib.suppress(SystemExit):
        main()
print(*sys.modules, file=sys.stderr)
"""


def modules_imported_by(*command_lines, **environment):
    """Run these commands one after another in the same process, and return all the modules that they imported."""
    command = [sys.executable, "-c", SCRIPT, json.dumps(command_lines)]
    result = subprocess.run(command, capture_output=True, encoding="utf-8", env=os.environ | environment)
    assert result.returncode == 0, result.stderr
    assert result.stdout != "", result.stderr
    return set(result.stderr.splitlines()[-1].split())


def test_reading_a_capture_imports_neither_scapy_nor_rich_yaml_or_asyncio():
    commands = ["read", "read --json", "state --json", "timeline --json", "diagnose --json"]
    imported = modules_imported_by(*([*command.split(), str(THREE_NODES_PCAP)] for command in commands))
    assert "scapy_chitchat.diagnosis" in imported
    assert imported & {"scapy", "rich", "yaml", "asyncio"} == set()


def test_version_imports_no_third_party_package():
    assert modules_imported_by(["--version"]) & {"scapy", "typer", "rich", "msgspec", "zstandard"} == set()


def test_read_help_does_not_import_scapy():
    assert "scapy" not in modules_imported_by(["read", "-h"])


def test_read_completion_does_not_import_scapy():
    imported = modules_imported_by(
        [], _SCAPY_CHITCHAT_COMPLETE="complete_bash", COMP_WORDS="scapy-chitchat read --type Syn", COMP_CWORD="3"
    )
    assert "scapy" not in imported
