# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the lock that keeps two runs from writing to one output."""

import errno
import io
import os
import subprocess
import sys
from unittest.mock import Mock

import pytest

from scapy_chitchat.util.outputs.locks import OutputRefused, lock
from tests.support.programs import needs_programs
from tests.support.systems import needs_linux, needs_unix, unix_module

needs_flock = needs_unix("flock")

LOCK_TWICE = """
import sys
from scapy_chitchat.util.outputs.locks import lock
with open(sys.argv[1], "ab") as first, open(sys.argv[1], "ab") as second:
    lock(first.fileno(), "out")
    lock(second.fileno(), "out")
print("locked")
"""


@needs_flock
def test_file_is_locked_until_it_is_closed(tmp_path):
    with open(tmp_path / "out", "ab") as second:
        with open(tmp_path / "out", "ab") as first:
            lock(first.fileno(), "out")
            with pytest.raises(OutputRefused, match=r"^another run is writing to out: "):
                lock(second.fileno(), "out")
        lock(second.fileno(), "out")


@needs_flock
def test_folder_can_be_locked(tmp_path):
    first, second = os.open(tmp_path, os.O_RDONLY), os.open(tmp_path, os.O_RDONLY)
    lock(first, "tables")
    with pytest.raises(OutputRefused):
        lock(second, "tables")
    os.close(first)
    os.close(second)


@needs_programs("flock")
def test_lock_that_we_inherited_is_our_own(tmp_path):
    path = tmp_path / "out"
    assert subprocess.check_output(["flock", path, sys.executable, "-c", LOCK_TWICE, path], text=True) == "locked\n"


@needs_flock
def test_every_run_gets_its_lock_on_a_file_system_without_locks(tmp_path, monkeypatch):
    attempts = []

    def unsupported(descriptor, operation):
        attempts.append(descriptor)
        raise OSError(errno.ENOLCK, os.strerror(errno.ENOLCK))

    monkeypatch.setattr("fcntl.flock", unsupported)
    with open(tmp_path / "out", "ab") as file:
        lock(file.fileno(), "out")
        assert attempts == [file.fileno()]


def test_module_imports_and_works_without_fcntl(tmp_path):
    script = f"import sys; sys.modules['fcntl'] = None\n{LOCK_TWICE}"
    assert subprocess.check_output([sys.executable, "-c", script, tmp_path / "out"], text=True) == "locked\n"


# --- SMB, which ``.ci/run machines`` checks with a real server ---


@pytest.fixture
def smb_share(tmp_path, monkeypatch):
    """A local folder that /proc lists as an SMB share."""
    device = tmp_path.stat().st_dev
    line = f"40 25 {os.major(device)}:{os.minor(device)} / /mnt rw shared:1 - cifs //server/share rw\n"

    def fake_open(path, mode):
        return io.BytesIO(line.encode()) if path == "/proc/self/mountinfo" else open(path, mode)

    monkeypatch.setattr("scapy_chitchat.util.outputs.locks.open", fake_open, raising=False)
    return tmp_path


@needs_linux("/proc")
def test_lock_on_smb_keeps_other_runs_out_without_covering_the_contents(smb_share):
    fcntl = unix_module("fcntl")
    with open(smb_share / "out", "ab") as first, open(smb_share / "out", "ab") as second:
        lock(first.fileno(), "out")
        open(smb_share / "out", "rb").close()  # this would release an ordinary byte lock
        with pytest.raises(OutputRefused):
            lock(second.fileno(), "out")
        fcntl.flock(second, fcntl.LOCK_EX | fcntl.LOCK_NB)
        fcntl.lockf(second, fcntl.LOCK_EX | fcntl.LOCK_NB, 1 << 50)


@needs_flock
def test_permission_denied_means_that_another_run_has_the_lock(tmp_path, monkeypatch):
    monkeypatch.setattr("fcntl.flock", Mock(side_effect=OSError(errno.EACCES, os.strerror(errno.EACCES))))
    with open(tmp_path / "out", "ab") as file, pytest.raises(OutputRefused):
        lock(file.fileno(), "out")
