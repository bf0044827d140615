# SPDX-License-Identifier: GPL-2.0-or-later
"""What the fuzzer finds and writes doesn't depend on PYTHONHASHSEED, which decides the order of a set of strings."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory
from types import SimpleNamespace

from scapy_chitchat.fuzz import Pause
from scapy_chitchat.fuzz.failures import catalogue
from scapy_chitchat.fuzz.findings.finding import write_finding
from scapy_chitchat.fuzz.oracles.witness import Witness
from scapy_chitchat.fuzz.strategies.heartbeats import heartbeat_message
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.testing.given_cases import as_finding
from tests.support import ROOT
from tests.support.model_applications import KEYS, MORE_KEYS, Application, Bug, run_campaign, virtual_time


def print_finding_with_late_keys() -> None:
    application = Application((Bug("no role", "hang"),), {**KEYS, **MORE_KEYS}, late_keys=dict.fromkeys(MORE_KEYS, 1))
    with virtual_time() as clock, TemporaryDirectory() as folder:
        for finding in run_campaign(application, clock, 1, 60).progress.findings:
            write_finding(finding, Path(folder))
            print(Path(folder, "finding.json").read_text("utf-8"))


def print_failures_of_the_witness() -> None:
    witness = Witness()
    witness._is_known = True
    witness._gossip = lambda target: None
    witness._differences = lambda *_: (catalogue.HEARTBEAT, catalogue.VERSION, catalogue.IGNORED, catalogue.DROPPED)
    print([failure.group for failure in witness.check(None, lambda group: True)])


def print_members_of_a_given_case() -> None:
    members = [ChitchatId(name, 1, "127.0.0.1:7280") for name in "abcde"]
    context = SimpleNamespace(cluster_id="c", receiver=members[0])
    target = SimpleNamespace(address_text="", command="", check="", context=context)
    messages = (*(heartbeat_message(members, beat) for beat in (2, 3, 4)), Pause(100))
    print(as_finding(messages, target).deviations)


def test_findings_do_not_depend_on_pythonhashseed() -> None:
    command = [sys.executable, "-m", __name__]
    first, second = (
        subprocess.check_output(command, cwd=ROOT, env={**os.environ, "PYTHONHASHSEED": seed}, text=True)
        for seed in ("1", "2")
    )
    assert "late_keys" in first
    assert first.splitlines() == second.splitlines()


if __name__ == "__main__":
    print_finding_with_late_keys()
    print_failures_of_the_witness()
    print_members_of_a_given_case()
