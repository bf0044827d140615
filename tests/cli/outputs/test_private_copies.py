# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that ``read -w`` and ``replay -w`` give a private copy to the right owner and group."""

import os
import shutil
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import Mock

import pytest

from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import output_of
from tests.support.systems import needs_root, needs_unix

pytestmark = [needs_unix("file modes"), pytest.mark.parametrize("command", ["read", "replay"])]

OTHER_ID = 12345


@pytest.fixture
def folder(monkeypatch):
    """A folder that other users can reach, unlike pytest's own."""
    monkeypatch.delenv("SUDO_UID", raising=False)
    umask = os.umask(0o022)
    with TemporaryDirectory() as name:
        yield Path(name)
    os.umask(umask)


def status_of_copy(command, folder, mode, group=None):
    capture = Path(shutil.copy(THREE_NODES_PCAP, folder))
    os.chown(capture, -1, os.getegid() if group is None else group)
    capture.chmod(mode)
    output_of(command, "-w", folder / "copy.pcapng", THREE_NODES_PCAP, capture)
    return (folder / "copy.pcapng").stat()


def test_group_of_a_setgid_folder_can_read_the_copy(command, folder):
    os.chown(folder, -1, os.getegid())
    folder.chmod(0o2770)
    assert status_of_copy(command, folder, 0o600).st_mode & 0o777 == 0o640


@needs_root
def test_our_group_cannot_read_the_copy_of_another_groups_capture(command, folder):
    assert status_of_copy(command, folder, 0o640, group=OTHER_ID).st_mode & 0o777 == 0o600


@needs_root
@pytest.mark.parametrize("folder_mode", [0o777, 0o755])
def test_copy_belongs_to_whoever_ran_sudo(command, folder, monkeypatch, folder_mode):
    monkeypatch.setenv("SUDO_UID", str(OTHER_ID))
    folder.chmod(folder_mode)
    status = status_of_copy(command, folder, 0o600)
    assert (status.st_uid, status.st_mode & 0o777) == (OTHER_ID, 0o600)


@needs_root
def test_copy_stays_roots_if_root_may_not_change_its_user_or_the_owner(command, folder, monkeypatch):
    monkeypatch.setenv("SUDO_UID", str(OTHER_ID))
    monkeypatch.setattr(os, "setgroups", Mock(side_effect=PermissionError))
    monkeypatch.setattr(os, "chown", Mock(side_effect=[None, PermissionError]))  # the first call is the test's own
    status = status_of_copy(command, folder, 0o600)
    assert (status.st_uid, status.st_mode & 0o777) == (0, 0o600)
