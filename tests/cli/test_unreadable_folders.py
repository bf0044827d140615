# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that the fuzzer and the installer don't mistake a folder that they may not read for an empty one."""

import errno
import os
from pathlib import Path

import pytest

from scapy_chitchat.fuzz import Campaign
from scapy_chitchat.fuzz.findings.finding import write_finding
from tests.support.commands import run
from tests.support.fuzzing import sample_finding


@pytest.mark.parametrize(
    "command",
    [
        "fuzz run --to {node} --corpus runs/locked",
        "fuzz run --to {node} --corpus runs/locked/inside",
        "fuzz corpus runs/locked --to {node} --spawn false",
        "fuzz reproduce runs --to {node}",
        "wireshark install --folder runs/locked",
        "wireshark uninstall --folder runs/locked",
    ],
)
def test_folder_that_may_not_be_read_is_an_error(tmp_path, monkeypatch, udp_receiver, command):
    def listdir(path="."):  # root can read any real folder
        if "locked" in Path(path).parts:
            raise PermissionError(errno.EACCES, os.strerror(errno.EACCES), path)
        return real_listdir(path)

    monkeypatch.chdir(tmp_path)
    write_finding(sample_finding(), Path("runs/open/01-finding"))
    os.mkdir("runs/locked")
    real_listdir = os.listdir
    monkeypatch.setattr(os, "listdir", listdir)
    monkeypatch.setattr(Campaign, "run", lambda campaign: None)
    result = run(*command.format(node=udp_receiver.endpoint).split())
    assert result.returncode != 0
    (error,) = result.stderr.splitlines()
    assert "locked" in error
    assert "Permission denied" in error
