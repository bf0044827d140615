# SPDX-License-Identifier: GPL-2.0-or-later
"""Keeps two runs from writing to one capture or folder.

We lock the output itself rather than a lock file, so the kernel releases the lock even after SIGKILL. Windows and some
file systems don't have ``flock``, and there every run gets its lock.

On an SMB share, ``flock`` would stop everyone else from even reading the file (flock(2), "CIFS details"). So there we
lock a single byte that no file ever reaches.
"""

import errno
import os
import signal
import stat
import struct
import sys
from collections.abc import Callable, Iterator
from contextlib import suppress
from itertools import chain
lazy import fcntl

from scapy_chitchat.util.outputs.files import OpenFile, open_unchanged
from scapy_chitchat.util.outputs.privacy import PRIVATE, Privacy
from scapy_chitchat.util.text import one_line

_FAR_BYTE = 1 << 62
_BYTE_LOCK = struct.Struct("@hhqqi4x")
"""``struct flock``: the type, where to count from, the start, the length and a process ID."""
_SMB_TYPES = (b"cifs", b"smb3")
_LOCAL_TYPES = (b"ext2", b"ext3", b"ext4", b"xfs", b"btrfs", b"f2fs", b"zfs", b"tmpfs", b"overlay")


class OutputRefused(Exception):
    """Writing to an output would destroy something. The message is one line that says what to do."""


def open_locked(path: str, *, readable: bool = False, privacy: Privacy = PRIVATE) -> OpenFile:
    """Open a file as ``open_unchanged`` does, and lock it. Raises OSError or OutputRefused."""
    if _is_being_uploaded(path):
        raise _refusal(path)
    opened = open_unchanged(path, readable=readable, privacy=privacy)
    try:
        lock(opened.file.fileno(), path)
    except OutputRefused:
        opened.release()
        raise
    return opened


def _is_being_uploaded(path: str) -> bool:
    """Return True for a new file that someone is writing to a mounted bucket, which lists it but can't read it yet.

    We can't ask for its lock, because opening it for writing would start a second, empty upload.
    """
    try:
        open(path, "rb").close()
    except OSError as error:
        return error.errno == errno.ENOENT and os.path.exists(path)
    return False


def _refusal(path: str) -> OutputRefused:
    return OutputRefused(f"another run is writing to {one_line(path)}: stop it, or choose another name")


def lock(descriptor: int, path: str) -> None:
    """Keep other runs out of an open file or folder until it's closed. Raises OutputRefused if one got there first."""
    if _file_system_of(descriptor) in _SMB_TYPES:
        is_ours = _try_lock(_lock_far_byte, descriptor)
    else:
        # Under ``flock PATH scapy-chitchat ...``, the lock that is in our way is our own.
        candidates = chain([descriptor], _inherited_descriptors_of(descriptor))
        is_ours = any(_try_lock(_flock, candidate) for candidate in candidates)
    if not is_ours:
        raise _refusal(path)


def _try_lock(take_lock: Callable[[int], None], descriptor: int) -> bool:
    """Return False if someone has locked the file through a descriptor that isn't this one or a duplicate of it."""
    try:
        take_lock(descriptor)
    except ImportError:  # Windows has no fcntl
        return True
    except OSError as error:  # SMB says EACCES, and any other error means that there are no locks here
        return error.errno not in (errno.EAGAIN, errno.EACCES)
    return True


def _flock(descriptor: int) -> None:
    fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)


def _lock_far_byte(descriptor: int) -> None:
    # Like flock, this kind of lock belongs to the open file, so closing another descriptor doesn't release it.
    fcntl.fcntl(descriptor, fcntl.F_OFD_SETLK, _BYTE_LOCK.pack(fcntl.F_WRLCK, os.SEEK_SET, _FAR_BYTE, 1, 0))


def has_no_writer(path: str) -> bool:
    """Return True if Linux proves that no process has a file open for writing.

    Only such a file can be leased, and only by its owner or by root. See F_SETLEASE in fcntl(2).
    """
    with suppress(OSError), open(path, "rb") as file:  # closing it ends the lease
        if _file_system_of(file.fileno()) in _LOCAL_TYPES:  # elsewhere, the writer may be on another machine
            fcntl.fcntl(file, fcntl.F_SETSIG, signal.SIGURG)  # if a writer comes now, SIGIO would kill us
            fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_RDLCK)
            return True
    return False


def is_on_share(descriptor: int) -> bool:
    """Return True for a file on an SMB or NFS share that Linux has mounted."""
    return _file_system_of(descriptor) in (*_SMB_TYPES, b"nfs", b"nfs4")


def _file_system_of(descriptor: int) -> bytes:
    """Return the type of a regular file's file system on Linux, or else b"". See proc_pid_mountinfo(5)."""
    status = os.fstat(descriptor)
    if sys.platform != "linux" or not stat.S_ISREG(status.st_mode):
        return b""
    with suppress(OSError), open("/proc/self/mountinfo", "rb") as mounts:
        device = f"{os.major(status.st_dev)}:{os.minor(status.st_dev)}".encode()
        for fields in map(bytes.split, mounts):
            if fields[2] == device:
                return fields[fields.index(b"-") + 1]
    return b""


def _inherited_descriptors_of(descriptor: int) -> Iterator[int]:
    """Yield the descriptors that we were started with, and that are open on the same file as ``descriptor``."""
    with suppress(FileNotFoundError):
        for other in map(int, os.listdir("/dev/fd")):
            with suppress(OSError):  # the listing includes the descriptor that was used to make it
                if os.get_inheritable(other) and os.path.sameopenfile(other, descriptor):
                    yield other
