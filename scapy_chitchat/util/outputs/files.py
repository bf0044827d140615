# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes output files like a shell's ``>``, but avoids leaving a half-written file behind.

``whole_file`` writes to a temporary file next to the target, and renames it at the end. Most of this module deals with
the cases where a rename would behave differently from ``>``. There are three ways to write:

- *Rename*, the normal case. The target ends up either complete or unchanged.
- *Copy* the finished file into the target, if replacing it would lose its hard links, owner or mode, or isn't
  allowed, as for a mount point. Only a failure during that copy leaves the target incomplete.
- *In place*, for pipes, devices, dangling links and files in read-only folders. This gives no protection.
"""

import errno
import io
import os
import shutil
import stat
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import IO, Any, BinaryIO, NamedTuple
from weakref import WeakSet

from scapy_chitchat.util.outputs.closed_output import DiscardingWriter
from scapy_chitchat.util.outputs.privacy import FOR_OWNER, PRIVATE, Privacy

type FilePath = str | os.PathLike[str]

UNFINISHED = ".unfinished"
"""The suffix of a file that is still being written. Its name also starts with _, so that dataset readers skip it."""

OPEN_OUTPUTS: WeakSet[BinaryIO] = WeakSet()
"""The files that are written in place, any of which may be a pipe that nobody reads.

signals.py discards them if they block after SIGTERM, and reader_watch.py checks whether their readers have gone."""

_MAX_LINKS = 40  # as many as Linux follows


@contextmanager
def naming(path: FilePath, *hidden_names: str) -> Iterator[None]:
    """Make an OSError in the ``with`` block name ``path`` if it has no file name, or has one of ``hidden_names``."""
    try:
        yield
    except OSError as error:
        if error.errno is None or error.filename not in (None, *hidden_names):
            raise
        raise OSError(error.errno, os.strerror(error.errno), os.fspath(path)) from None


def is_same(file: FilePath | int, stream: IO[Any]) -> bool:
    """Return True if what is written to a path or descriptor mixes with what is written to ``stream``."""
    try:
        status = os.stat(file)
        is_sink = stat.S_ISCHR(status.st_mode) and not stream.isatty()  # such as /dev/null
        if is_sink:
            return False
        if status.st_ino:
            return os.path.samestat(status, os.fstat(stream.fileno()))
        if sys.platform == "win32":  # it has no inodes for pipes and consoles
            return isinstance(file, int) and _is_same_object(file, stream.fileno())
        return False
    except OSError, ValueError, AttributeError:  # a stream may be closed, or None
        return False


if sys.platform == "win32":
    lazy import ctypes
    lazy import msvcrt

    def _is_same_object(first: int, second: int) -> bool:
        handles = (ctypes.c_void_p(msvcrt.get_osfhandle(descriptor)) for descriptor in (first, second))
        return bool(ctypes.WinDLL("kernelbase").CompareObjectHandles(*handles))


def is_standard_output(path: FilePath) -> bool:
    """Return True for ``-``, and for any other name of the place that standard output goes to."""
    return path == "-" or is_same(path, sys.stdout)


def descriptor_of(path: FilePath) -> int | None:
    """Return the open descriptor that a path stands for, as ``-``, /dev/stdout and /dev/fd/3 do, or else None.

    Such a path is a link to the open file (see proc(5)). Opening it again would lose the position and append mode.
    """
    if is_standard_output(path):
        return sys.stdout.fileno()
    if not os.path.exists(path):
        return None
    name = os.fspath(path)
    for _ in range(_MAX_LINKS):  # follow links one by one, because realpath would go straight past /dev/fd/N
        folder, last = os.path.split(name)
        if last.isdecimal() and os.path.realpath(folder) == os.path.realpath("/dev/fd"):
            return int(last)
        if not os.path.islink(name):
            break
        name = os.path.join(folder, os.readlink(name))
    return None


def is_stream(path: FilePath) -> bool:
    """Return True for a pipe, a device or an open descriptor: an output that must not be read or replaced."""
    return descriptor_of(path) is not None or (os.path.exists(path) and not os.path.isfile(path))


class _WindowsPipe(io.FileIO):
    """Raises BrokenPipeError if the reader has gone. Windows says EINVAL, as CPython's subprocess.py notes."""

    def write(self, data: Any, /) -> int:
        try:
            return super().write(data)
        except OSError as error:
            if error.errno != errno.EINVAL:
                raise
            raise BrokenPipeError(errno.EPIPE, os.strerror(errno.EPIPE)) from None


def open_duplicate(descriptor: int) -> BinaryIO:
    """Return a buffered file that writes to the same place as an open descriptor."""
    printed = getattr(sys.stdout, "buffer", None)
    if isinstance(printed, DiscardingWriter) and descriptor == printed.fileno():
        # The command wants to keep going when the reader of standard output has gone, so the duplicate must allow that.
        return DiscardingWriter(io.FileIO(os.dup(descriptor), "w"), is_standard_output=True)
    raw_file = _WindowsPipe if sys.platform == "win32" else io.FileIO
    return io.BufferedWriter(raw_file(os.dup(descriptor), "w"))


def opener_with(permissions: int) -> Callable[[str, int], int]:
    """Return an ``opener`` for ``open`` that gives a new file these permissions."""
    return lambda name, flags: os.open(name, flags, permissions)


def open_output(path: FilePath, permissions: int = FOR_OWNER) -> BinaryIO:
    """Open a path for writing in place. If it stands for an open descriptor, write to a duplicate of that."""
    descriptor = descriptor_of(path)
    file: BinaryIO
    if descriptor is None:
        file = open(path, "wb", opener=opener_with(permissions))  # noqa: SIM115
    else:
        sys.stdout.flush()
        file = open_duplicate(descriptor)
    OPEN_OUTPUTS.add(file)
    return file


class OpenFile(NamedTuple):
    """A regular file that is open for writing, and still has its old contents.

    Whoever writes the file has to use this descriptor. A mounted bucket can't have a file open for writing twice, and
    some file systems only let the descriptor that holds a lock use the file.
    """

    path: str
    file: BinaryIO
    privacy: Privacy = PRIVATE
    """Whoever replaces the contents has to call its ``restrict`` first."""

    def release(self) -> None:
        """Close the file, if we haven't written to it. A mounted bucket calls that an error, although it's harmless."""
        with suppress(OSError):
            self.file.close()


def open_unchanged(path: FilePath, *, readable: bool = False, privacy: Privacy = PRIVATE) -> OpenFile:
    """Open a regular file for writing without emptying it. If it doesn't exist, create it as ``privacy`` says."""

    def keep_contents(name: str, flags: int) -> int:
        # O_APPEND won't do, because a mounted bucket would still append at the old size after we empty the file.
        return privacy.as_owner(lambda: os.open(name, flags & ~os.O_TRUNC, privacy.permissions(name)))

    file: Any = open(path, "w+b" if readable else "wb", opener=keep_contents)  # noqa: SIM115
    return OpenFile(os.fspath(path), file, privacy)


@contextmanager
def whole_file(path: FilePath, privacy: Privacy = PRIVATE) -> Iterator[BinaryIO]:
    """Yield a temporary file to write, which replaces ``path`` if the ``with`` block succeeds. Raises OSError.

    Apart from what ``privacy`` changes, the file keeps its owner, group and mode, and any extended attributes that we
    are allowed to copy. The module's docstring says when it is written in place or copied. On macOS and Windows, an
    existing file is always copied.
    """
    target = _rename_target(path)  # the same file as path, but with links resolved
    if target is None:  # write in place
        with naming("standard output" if path == "-" else path), open_output(path, privacy.permissions(path)) as file:
            if not is_stream(path):
                privacy.restrict(file.fileno(), path)
            yield file
        if not is_stream(path):
            privacy.check(path, path)
        return
    folder, name = os.path.split(target)
    unfinished = os.path.join(folder, f"_{name[:50]}-{os.urandom(8).hex()}{UNFINISHED}")
    mode = 0o600 if os.path.exists(target) else privacy.permissions(target)  # the old file may be private
    try:
        with naming(path, unfinished, target):
            with open(unfinished, "x+b", opener=opener_with(mode)) as file:
                yield file
                file.flush()
                privacy.restrict(target if os.path.exists(target) else file.fileno(), path)
                can_rename = _copy_metadata(file.fileno(), target)
                os.fsync(file.fileno())  # otherwise a power cut after the rename can leave an empty file
                if not can_rename:
                    _copy(file, path)
            if can_rename:
                _rename(unfinished, target, path)
    finally:
        with suppress(OSError):
            os.unlink(unfinished)
    privacy.check(path, path)


def _rename_target(path: FilePath) -> str | None:
    """Return the name to which a new file is renamed; None to write in place. Raises OSError where ``>`` would fail."""
    if is_stream(path):
        return None
    if not os.path.exists(path):
        is_dangling_link = os.path.islink(path)  # a rename would replace the link, whereas > creates its target
        return None if is_dangling_link else os.fspath(path)
    # Opening the file, without changing it, lets the kernel decide whether we may write there. realpath alone would
    # follow a link that another user has planted in /tmp, despite fs.protected_symlinks and fs.protected_regular.
    opened = open_unchanged(path)
    status = os.fstat(opened.file.fileno())
    opened.release()
    target = os.path.realpath(path)
    if not os.path.samestat(status, os.lstat(target)):  # for example, a link has changed in the meantime
        return None
    return target if os.access(os.path.dirname(target), os.W_OK) else None


def _copy_metadata(new: int, target: str) -> bool:
    """Give an open file the metadata of ``target``. Return False if it can't replace that file unnoticed."""
    try:
        old = os.lstat(target)
    except FileNotFoundError:
        return True
    if not hasattr(os, "listxattr"):  # Python can only copy extended attributes, which include ACLs, on Linux
        return False
    # Extended attributes are copied where possible. Unlike the mode and the owner, losing one doesn't prevent a rename.
    with suppress(OSError):
        os.removexattr(new, "system.posix_acl_access")  # inherited from the folder
    with suppress(OSError):
        for name in os.listxattr(target, follow_symlinks=False):
            with suppress(OSError):
                os.setxattr(new, name, os.getxattr(target, name, follow_symlinks=False))
    try:
        os.fchmod(new, stat.S_IMODE(old.st_mode))
        os.fchown(new, old.st_uid, old.st_gid)  # last: it clears set-user-ID and capabilities, as a write does
    except OSError:
        return False
    return old.st_nlink == 1  # any other hard links would keep the old content


def _rename(complete: str, target: str, path: FilePath) -> None:
    try:
        os.replace(complete, target)
    except OSError as error:
        # We can write, but not replace, a file that is mounted into a container, or another user's file in /tmp.
        if error.errno not in (errno.EBUSY, errno.EPERM, errno.EACCES):
            raise
        with open(complete, "rb") as file:
            _copy(file, path)


def _copy(complete: IO[bytes], path: FilePath) -> None:
    """Overwrite a file. This takes the user's path, so that the kernel checks any links in it again."""
    complete.seek(0)
    with open(path, "wb") as file:
        shutil.copyfileobj(complete, file)


def write_whole(path: FilePath, data: bytes, privacy: Privacy = PRIVATE) -> None:
    """Write a file with ``whole_file``, which avoids leaving it half written. Raises OSError with its path."""

    def write() -> None:
        with whole_file(path, privacy) as file:
            file.write(data)

    if is_stream(path):
        write()
    else:
        privacy.as_owner(write)
