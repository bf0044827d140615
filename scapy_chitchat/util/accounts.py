# SPDX-License-Identifier: GPL-2.0-or-later
"""Looks up user accounts, and lets root open files as one of them."""

import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple
lazy import pwd  # which not every system has

ID_LIMIT = 2**32 - 1
"""User and group IDs are below this. The value itself means "no ID" to the kernel."""
_NOBODY = 65534


class Account(NamedTuple):
    """A user, with its primary group and all of its other groups."""

    name: str
    uid: int
    gid: int
    groups: list[int]


def is_root() -> bool:
    """Return True if this process runs as root, even if only inside a container or a user namespace."""
    return hasattr(os, "geteuid") and os.geteuid() == 0


def find_account(name: str) -> Account | None:
    """Return the account with this name or UID, or None if there is no such name."""
    try:
        entry = pwd.getpwuid(int(name)) if name.isdecimal() else pwd.getpwnam(name)
        return Account(name, entry.pw_uid, entry.pw_gid, os.getgrouplist(entry.pw_name, entry.pw_gid))
    except KeyError, OverflowError:
        if not (name.isdecimal() or name == "nobody"):
            return None
        uid = int(name) if name.isdecimal() else _NOBODY  # containers often have no entry for their user
        return Account(name, uid, uid, [uid])


def sudo_uid() -> str:
    """Return the UID of the user who called sudo, or an empty string."""
    uid = os.environ.get("SUDO_UID", "")
    return uid if uid.isdecimal() else ""


def sudo_account() -> Account | None:
    """Return the account of the user who made us root by calling sudo, or None if nobody did."""
    uid = sudo_uid()
    if uid and is_root() and any(int(uid) in id_range for id_range in user_ids()):
        return find_account(uid)
    return None


def user_ids() -> list[range]:
    """Return the user ids that exist for this process: all, unless it is in a user namespace (user_namespaces(7))."""
    try:
        rows = [[*map(int, line.split())] for line in Path("/proc/self/uid_map").read_bytes().splitlines()]
    except OSError:
        return [range(ID_LIMIT)]
    return [range(first, first + count) for first, _, count in rows]


def set_groups(groups: list[int]) -> None:
    """Set as many groups as a process may have. macOS allows 16, but an account can have more (xnu, syslimits.h)."""
    os.setgroups(groups[: os.sysconf("SC_NGROUPS_MAX")])


@contextmanager
def effective_user(account: Account) -> Iterator[None]:
    """Make root open files as ``account`` during the ``with`` block. Raises OSError if that is not allowed."""
    gid, groups = os.getegid(), os.getgroups()
    with ExitStack() as undo:
        set_groups(account.groups)
        undo.callback(set_groups, groups)
        os.setegid(account.gid)
        undo.callback(os.setegid, gid)
        os.seteuid(account.uid)
        undo.callback(os.seteuid, 0)
        yield
