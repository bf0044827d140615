# SPDX-License-Identifier: GPL-2.0-or-later
"""Exit codes of the commands: 1 is for a node that fails, 4 for an error of scapy-chitchat itself."""

from __future__ import annotations

import json
import socket
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import pytest

from scapy_chitchat.fuzz.findings.finding import CampaignFinding, write_finding
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.fuzz.workflows.campaign import Campaign
from scapy_chitchat.net.addresses import join_address
from tests.support.commands import run
from tests.support.fuzzing import CONTEXT
from tests.support.systems import needs_linux


@pytest.fixture
def silent() -> Iterator[tuple[str, str]]:
    """The option --to with the address of a socket of our own, which answers nothing."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as opened:
        opened.bind(("127.0.0.1", 0))
        yield "--to", join_address(*opened.getsockname())


@pytest.fixture
def sent(tmp_path: Path, silent: tuple[str, str]) -> Path:
    """The folder of a finding."""
    finding = CampaignFinding("x", "x", "order", 1, 0, silent[1], "false", "c", CONTEXT.receiver, messages=(b"x",))
    write_finding(finding, tmp_path / "sent")
    return tmp_path / "sent"


def fails_with(error: Exception) -> Any:
    def fail(*_: Any, **__: Any) -> None:
        raise error

    return fail


@pytest.mark.parametrize(
    ("error", "sentence"),
    [(OSError(28, "No space left on device", "f"), "f: No space left"), (KeyError("x"), "KeyError")],
)
def test_internal_error_in_run_exits_4_and_still_writes_the_reports(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, silent: tuple[str, str], error: Exception, sentence: str
) -> None:
    monkeypatch.setattr(Campaign, "run", fails_with(error))
    files = ("--junit", tmp_path / "a.xml", "--sarif", tmp_path / "a.sarif")
    done = run("fuzz", "run", *silent, "-o", tmp_path / "found", *files)
    assert done.returncode == 4
    assert sentence in done.stderr.splitlines()[-1]
    assert ElementTree.parse(tmp_path / "a.xml").find(".//error") is not None
    (sarif_run,) = json.loads((tmp_path / "a.sarif").read_bytes())["runs"]
    assert not sarif_run["invocations"][0]["executionSuccessful"]


def test_internal_error_in_reproduce_or_minimize_exits_4(sent: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Target, "start", fails_with(OSError(24, "Too many open files")))
    for command in ("reproduce", "minimize"):
        done = run("fuzz", command, sent, "--trust")
        assert (done.returncode, "Too many open files" in done.stderr) == (4, True)


def test_unreadable_or_unwritable_path_exits_2(tmp_path: Path, silent: tuple[str, str]) -> None:
    missing = tmp_path / "no" / "file"
    for words in (
        ("generate", "-n", "1", "-w", missing),
        ("corpus", missing, *silent, "--spawn", "false"),
        ("run", *silent, "--corpus", __file__),
        ("run", *silent, "-o", Path(__file__) / "x"),
        ("reproduce", missing),
    ):
        done = run("fuzz", *words)
        assert (done.returncode, done.stderr.count("\n")) == (2, 1), done.stderr


@needs_linux("/dev/full")
def test_run_prints_its_summary_and_exits_4_if_a_report_cannot_be_written(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, silent: Any
) -> None:
    monkeypatch.setattr(Campaign, "run", lambda campaign: setattr(campaign.progress, "cases", 5))
    done = run("fuzz", "run", *silent, "-o", tmp_path / "found", "--junit", "/dev/full")
    assert (done.returncode, "No space left on device" in done.stderr) == (4, True)
    assert done.stdout.startswith("5 cases")
