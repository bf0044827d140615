# SPDX-License-Identifier: GPL-2.0-or-later
"""The rule that whatever is made from a private capture is private, because it holds the cluster's keys and values.

A command calls ``privacy_of`` with its inputs, and passes the result to whatever opens its outputs. We don't use the
umask for this, because the programs that we start would inherit it, and it does nothing for an existing file.

Network shares and mounted buckets may refuse or ignore chmod and chown, so neither is ever a reason to fail.
"""

import os
import re
import stat
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass

from scapy_chitchat.util.accounts import Account, effective_user, sudo_account
from scapy_chitchat.util.text import one_line

type _Path = str | os.PathLike[str]

FOR_EVERYONE = 0o666
"""The usual permissions of a new file. The umask applies to these, as it does to all the others."""
_FOR_GROUP = 0o640
_FOR_OWNER = 0o600
_FOLDER_PERMISSIONS = {FOR_EVERYONE: 0o777, _FOR_GROUP: 0o770, _FOR_OWNER: 0o700}
"""A group may write to a folder if the umask allows that, so that its Dask workers can add tables."""


@dataclass(frozen=True)
class Privacy:
    """Who may read the outputs of a command. No method does anything special unless ``is_private`` is set."""

    is_private: bool
    group: int | None = None
    """The group that can read all of the private inputs, if there is one."""
    owner: Account | None = None
    """The user who called sudo, and who would have no use for a private file of root's."""
    warn: Callable[[str], None] = lambda _: None

    def permissions(self, path: _Path) -> int:
        """Return the permissions for a new file at ``path``."""
        if not self.is_private:
            return FOR_EVERYONE
        folder = os.path.dirname(os.path.realpath(path))
        is_in_setgid_folder = os.path.isdir(folder) and os.stat(folder).st_mode & stat.S_ISGID
        is_for_our_group = self.group is not None and self.group == os.getegid()
        return _FOR_GROUP if is_in_setgid_folder or is_for_our_group else _FOR_OWNER

    def as_owner[Result](self, write: Callable[[], Result]) -> Result:
        """Call ``write`` as the user who called sudo, and then as root if permission is denied.

        The user goes first, because root can be locked out of a user's files, both on NFS and in /tmp.
        """
        if self.owner:
            with suppress(PermissionError), effective_user(self.owner):
                return write()
        return write()

    def make_folder(self, path: _Path) -> None:
        """Create a folder that protects whatever is put into it. Any missing parents are ordinary folders."""
        path = os.path.realpath(path)  # it may end in "/."
        self.as_owner(lambda: os.makedirs(os.path.dirname(path), exist_ok=True))
        os.mkdir(path, _FOLDER_PERMISSIONS[self.permissions(path)])
        self._give_to_owner(path)

    def restrict(self, file: _Path | int, name: _Path) -> None:
        """Keep other users out of a regular file or a folder, or else warn about it under this ``name``.

        Call this just before replacing its contents. Whoever has shared those didn't mean to share the new ones.
        """
        if not self.is_private or not hasattr(os, "getuid"):  # Windows has no such permissions
            return
        mode = stat.S_IMODE(os.stat(file).st_mode)
        try:
            if mode & stat.S_IRWXO:
                os.chmod(file, mode & ~stat.S_IRWXO)
        except OSError as error:
            is_in_as_owner = os.getuid() == 0 and os.geteuid() != 0
            if is_in_as_owner and isinstance(error, PermissionError):
                raise  # so that it tries again as root
        if os.stat(file).st_mode & stat.S_IROTH:
            self.warn(
                f"other users can read {one_line(os.fspath(name))}, and we can't change that: run chmod o-r on it"
            )
        self._give_to_owner(file)

    def _give_to_owner(self, file: _Path | int) -> None:
        with suppress(OSError):
            if self.owner and os.stat(file).st_uid == 0:
                os.chown(file, self.owner.uid, -1)

    def give_contents_to_owner(self, folder: _Path) -> None:
        """Give a finished folder, and everything that root has written into it, to the user who called sudo."""
        if not self.owner:
            return
        with suppress(OSError):
            for _, _, names, parent in os.fwalk(folder):  # unlike os.walk, it can't be tricked into following a link
                self._give_to_owner(parent)
                for name in names:
                    if os.lstat(name, dir_fd=parent).st_uid == 0:
                        os.chown(name, self.owner.uid, -1, dir_fd=parent, follow_symlinks=False)


PUBLIC = Privacy(is_private=False)
LIVE = Privacy(is_private=True)
"""A live capture has no input file, but it takes privileges to see its traffic."""


def privacy_of(inputs: Iterable[_Path], warn: Callable[[str], None] = lambda _: None) -> Privacy:
    """Decide who may read whatever is made from these files. Pipes and remote files don't count as private."""
    private = []
    for name in inputs:
        with suppress(OSError):  # it's remote, or whoever reads it will report the error
            status = os.stat(0 if name == "-" else local_path(os.fspath(name)))
            if stat.S_ISREG(status.st_mode) and not status.st_mode & stat.S_IROTH:
                private.append(status)
    if not private:
        return PUBLIC
    groups = {status.st_gid if status.st_mode & stat.S_IRGRP else None for status in private}
    return Privacy(is_private=True, group=groups.pop() if len(groups) == 1 else None, owner=sudo_account(), warn=warn)


def local_path(name: str) -> str:
    """Return the path in the URL of a file on this machine. Any other name is returned as it is."""
    return re.sub(r"^(\w+::)*(file|local)://", "", name)
