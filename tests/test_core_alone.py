# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs the layers and each core command while the analysis and the fuzz runner can't be imported."""

import subprocess
import sys

import pytest

from tests.support import PCAPS, core_only
from tests.support.replaying import mock_node

GUIDE = str(PCAPS / "guide.pcapng.gz")
MAIN = "from scapy_chitchat.cli import main; main()"


def run_core(statements, *words, folder=None):
    command = [sys.executable, "-I", core_only.__file__, statements, *words]
    return subprocess.run(command, capture_output=True, text=True, cwd=folder)


def output_of_command(*words, folder=None):
    result = run_core(MAIN, *words, folder=folder)
    assert result.returncode == 0, result.stderr
    return result.stdout + result.stderr


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        (["--help"], "diagnose"),
        (["read", "--summary", "--since", "+1", "--key", "jobs", "--cluster-id", "demo", GUIDE], "SynAck"),
        (["anonymize", GUIDE, "-o", "public.pcapng"], "Messages written"),
        (["replay", "--to-loopback", "-w", "moved.pcapng", GUIDE], "written"),
        (["fuzz", "list"], "mutation"),
        (["fuzz", "generate", "--json", "-c", "20", "--capture", GUIDE], '"strategy"'),
        (["wireshark", "generate", "-o", "-"], "Proto("),
    ],
    ids=lambda value: " ".join(value[:1]) if isinstance(value, list) else "",
)
def test_command_works(words, expected, tmp_path):
    assert expected in output_of_command(*words, folder=tmp_path)


def test_probe_and_replay_talk_to_a_node():
    with mock_node("demo") as (address, _):
        assert "answered" in output_of_command("replay", "--to", address, "--asap", GUIDE)
        assert "mock" in output_of_command("probe", address, "--cluster-id", "demo", "--json")


def test_sniff_works(private_network):
    assert "listening" in output_of_command("sniff", "-i", "lo", "--seconds", "0.1", "--user", "root")


def test_layers_and_session_work():
    statements = f"""
from scapy.all import sniff
from scapy_chitchat import ChitchatSession
from scapy_chitchat.layers import *
print(key_values(sniff(offline={GUIDE!r}, session=ChitchatSession)[2])[0][1].key)
"""
    assert run_core(statements).stdout == "jobs\n"


def test_analysis_really_is_blocked():
    assert "was imported" in run_core(MAIN, "diagnose", GUIDE).stderr
