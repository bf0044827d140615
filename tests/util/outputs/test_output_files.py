# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for writing files as a shell's ``>`` would, but without leaving a half-written file behind."""

import errno
import io
import os
import stat
import warnings
from contextlib import redirect_stdout, suppress
from unittest.mock import Mock

import pytest

from scapy_chitchat.util.outputs.files import is_standard_output, naming, open_output, whole_file, write_whole
from tests.support.folders import file_size_limit
from tests.support.systems import IS_ROOT, needs_linux, needs_unix


@pytest.fixture
def old_file(tmp_path):
    path = tmp_path / "page"
    path.write_bytes(b"old")
    return path


def files_in(folder):
    return {path.name: path.read_bytes() for path in folder.iterdir()}


# --- all or nothing ---


def test_whole_file_changes_the_target_only_at_the_end_of_the_block(old_file, tmp_path):
    with whole_file(old_file) as file:
        file.write(b"new")
        file.flush()
        assert old_file.read_bytes() == b"old"
    assert files_in(tmp_path) == {"page": b"new"}


def test_whole_file_keeps_the_old_file_after_ctrl_c(old_file, tmp_path):
    with suppress(KeyboardInterrupt), whole_file(old_file) as file:
        file.write(b"new")
        raise KeyboardInterrupt
    assert files_in(tmp_path) == {"page": b"old"}


def test_write_whole_keeps_the_old_file_if_the_disk_is_full(old_file, tmp_path):
    with file_size_limit(), pytest.raises(OSError, match="File too large") as raised:
        write_whole(old_file, bytes(2000))
    assert raised.value.filename == str(old_file)
    assert files_in(tmp_path) == {"page": b"old"}


def test_write_whole_error_names_the_target_and_not_the_temporary_file(tmp_path):
    path = tmp_path / "missing" / "page"
    with pytest.raises(FileNotFoundError) as raised:
        write_whole(path, b"new")
    assert raised.value.filename == str(path)


def test_write_whole_syncs_before_it_renames(tmp_path, monkeypatch):
    calls = Mock()
    monkeypatch.setattr(os, "fsync", calls.fsync)
    monkeypatch.setattr(os, "replace", calls.replace)
    write_whole(tmp_path / "page", b"new")
    assert [name for name, _, _ in calls.mock_calls] == ["fsync", "replace"]


@pytest.mark.parametrize("error", ["EBUSY", "EPERM", "EACCES"])
def test_write_whole_copies_into_a_file_that_cannot_be_replaced(old_file, tmp_path, monkeypatch, error):
    """Examples are a file that is mounted into a container, and another user's file in /tmp."""
    monkeypatch.setattr(os, "replace", Mock(side_effect=OSError(getattr(errno, error), error)))
    write_whole(old_file, b"new")
    assert files_in(tmp_path) == {"page": b"new"}


def test_write_whole_raises_and_leaves_no_file_if_the_rename_hits_a_disk_error(tmp_path, monkeypatch):
    monkeypatch.setattr(os, "replace", Mock(side_effect=OSError(errno.EIO, "EIO")))
    with pytest.raises(OSError, match="Input/output error"):
        write_whole(tmp_path / "page", b"new")
    assert files_in(tmp_path) == {}


# --- what a rename must not lose ---


@needs_unix("file modes and owners")
def test_write_whole_keeps_mode_and_owner(old_file):
    old_file.chmod(0o640)
    if IS_ROOT:
        os.chown(old_file, uid=65534, gid=65533)
    before = old_file.stat()
    write_whole(old_file, b"new")
    after = old_file.stat()
    assert (after.st_mode, after.st_uid, after.st_gid) == (before.st_mode, before.st_uid, before.st_gid)


@needs_unix("file modes")
def test_temporary_copy_of_an_existing_file_is_private(old_file):
    with whole_file(old_file) as file:
        assert stat.S_IMODE(os.fstat(file.fileno()).st_mode) == 0o600


def test_write_whole_keeps_hard_links(old_file, tmp_path):
    os.link(old_file, tmp_path / "link")
    write_whole(old_file, b"new")
    assert files_in(tmp_path) == {"page": b"new", "link": b"new"}


@needs_linux("setxattr")
def test_write_whole_keeps_extended_attributes(old_file):
    with suppress(OSError):  # not every file system supports them
        os.setxattr(old_file, "user.origin", b"mine")
    before = os.listxattr(old_file)
    write_whole(old_file, b"new")
    assert os.listxattr(old_file) == before


@needs_unix("symbolic links for ordinary users")
@pytest.mark.parametrize("target", ["page", "missing"])
def test_write_whole_writes_through_a_symlink(old_file, tmp_path, target):
    link = tmp_path / "link"
    link.symlink_to(target)
    write_whole(link, b"new")
    assert link.is_symlink()
    assert files_in(tmp_path) == {"page": b"old", target: b"new", "link": b"new"}


# --- streams ---


@needs_unix("FIFOs")
def test_write_whole_writes_into_a_fifo_without_replacing_it(tmp_path):
    """The same rule protects /dev/null, which a rename would take away from the whole machine."""
    fifo = tmp_path / "fifo"
    os.mkfifo(fifo)
    with open(os.open(fifo, os.O_RDONLY | os.O_NONBLOCK), "rb") as reader:
        write_whole(fifo, b"new")
        assert reader.read() == b"new"
    assert fifo.is_fifo()
    assert os.listdir(tmp_path) == ["fifo"]


@needs_unix("/dev/fd")
def test_write_whole_appends_to_a_descriptor_that_was_opened_for_appending(old_file):
    with old_file.open("ab") as log:
        write_whole(f"/dev/fd/{log.fileno()}", b" and new")
    assert old_file.read_bytes() == b"old and new"


def test_open_output_on_stdout_flushes_earlier_printed_text_first(tmp_path):
    path = tmp_path / "stdout"
    with path.open("w") as stdout, redirect_stdout(stdout):
        print("printed", end=", ")
        with open_output("-") as file:
            file.write(b"written")
    assert path.read_bytes() == b"printed, written"


def test_open_output_on_stdout_tolerates_a_closed_reader_like_stdout_itself(stdout_pipe):
    stdout = io.TextIOWrapper(stdout_pipe.writer)
    stdout_pipe.reader.close()
    with redirect_stdout(stdout), open_output("-") as file:
        file.write(b"text")
        file.flush()
        assert file.has_lost_reader()


def test_is_standard_output_recognizes_the_file_that_stdout_is_redirected_to(old_file, tmp_path):
    path = tmp_path / "stdout"
    with path.open("w") as stdout, redirect_stdout(stdout):
        assert is_standard_output(path)
        assert not is_standard_output(old_file)


@needs_unix("/dev/null")
def test_is_standard_output_is_false_for_dev_null_even_if_stdout_goes_there():
    with open(os.devnull, "w") as stdout, redirect_stdout(stdout):
        assert not is_standard_output(os.devnull)


# --- naming ---


@pytest.mark.parametrize(("filename", "expected"), [(None, "page"), ("other", "other")])
def test_naming_adds_the_path_only_to_errors_without_a_file_name(filename, expected):
    with pytest.raises(OSError, match="No space left") as raised, naming("page"):
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC), filename)
    assert raised.value.filename == expected


@needs_unix("file modes")
def test_script_only_gets_a_warning_if_its_output_stays_public_and_keeps_the_output(old_file, monkeypatch):
    old_file.chmod(0o644)
    with warnings.catch_warnings(action="error"):
        write_whole(old_file, b"private")
    old_file.chmod(0o644)
    monkeypatch.setattr(os, "chmod", Mock(side_effect=OSError(errno.EROFS, "refused")))
    with warnings.catch_warnings(action="error"), pytest.raises(UserWarning, match="other users can read"):
        write_whole(old_file, b"public")
    assert old_file.read_bytes() == b"public"
