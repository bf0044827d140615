# SPDX-License-Identifier: GPL-2.0-or-later
"""The rule that whatever holds a cluster's names, keys or values is private, wherever those came from.

Every function that opens an output does this by default, so only the exceptions have to pass ``PUBLIC``. We don't use
the umask for this, because the programs that we start would inherit it, and it does nothing for an existing file.

Network shares and mounted buckets may refuse or ignore chmod and chown, so neither is ever a reason to fail.
"""

import os
import stat
import warnings
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from scapy_chitchat.util.accounts import Account, effective_user, sudo_account
from scapy_chitchat.util.text import one_line

type _Path = str | os.PathLike[str]

FOR_EVERYONE = 0o666
"""The usual permissions of a new file. The umask applies to these, as it does to all the others."""
FOR_OWNER = 0o600


@dataclass(frozen=True)
class Privacy:
    """Who may read an output. No method does anything special unless ``is_private`` is set."""

    is_private: bool = True
    is_for_caller: bool = True
    """Whether to give root's files to the user who called sudo, who would have no use for them otherwise."""
    may_switch_user: bool = False
    """Whether we may also write as that user. A library must not, since that would affect a script's other threads."""
    warn: Callable[[str], None] | None = None
    """How a command talks to its user. A script only gets a Python warning, and only if an output stays public."""

    @property
    def owner(self) -> Account | None:
        """The user who gets root's files, if any."""
        return sudo_account() if self.is_private and self.is_for_caller else None

    def permissions(self, path: _Path) -> int:
        """Return the permissions for a new file at ``path``. A setgid folder shares it with the folder's group."""
        if not self.is_private:
            return FOR_EVERYONE
        folder = os.path.dirname(os.path.realpath(path))
        folder_mode = os.stat(folder).st_mode if os.path.isdir(folder) else 0
        if not folder_mode & stat.S_ISGID:
            return FOR_OWNER
        return FOR_OWNER | stat.S_IRGRP | (folder_mode & stat.S_IWGRP)

    def as_owner[Result](self, write: Callable[[], Result]) -> Result:
        """Call ``write`` as the user who called sudo, and then as root if permission is denied.

        The user goes first, because root can be locked out of a user's files, both on NFS and in /tmp.
        """
        if self.may_switch_user and self.owner:
            with suppress(PermissionError), effective_user(self.owner):
                return write()
        return write()

    def make_folder(self, path: _Path) -> None:
        """Create a folder that protects whatever is put into it. Any missing parents are ordinary folders."""
        path = os.path.realpath(path)  # it may end in "/."
        new_parents = [parent for parent in Path(path).parents if not parent.exists()]
        self.as_owner(lambda: os.makedirs(os.path.dirname(path), exist_ok=True))
        # A group may write to it if the umask allows that, so that its Dask workers can add tables.
        os.mkdir(path, 0o700 if self.permissions(path) == FOR_OWNER else 0o770)
        for folder in [Path(path), *new_parents]:
            self._give_to_owner(folder)

    def restrict(self, file: _Path | int, name: _Path) -> None:
        """Keep other users out of a regular file or a folder, and say so under this ``name`` if they lose anything.

        Call this just before replacing its contents. Whoever has shared those didn't mean to share the new ones.
        """
        if not self.is_private or not hasattr(os, "getuid"):  # Windows has no such permissions
            return
        was_shared = _is_public(file) and _has_contents(file)
        mode = stat.S_IMODE(os.stat(file).st_mode)
        try:
            if mode & stat.S_IRWXO:
                os.chmod(file, mode & ~stat.S_IRWXO)
        except OSError as error:
            is_in_as_owner = os.getuid() == 0 and os.geteuid() != 0
            if is_in_as_owner and isinstance(error, PermissionError):
                raise  # so that it tries again as root
        if was_shared and self.warn and not _is_public(file):
            self.warn(f"{one_line(os.fspath(name))} is private now: to keep sharing it, use its group or an ACL")
        self._give_to_owner(file)

    def check(self, name: _Path, *outputs: _Path | int) -> None:
        """Warn about ``name`` if other users can read one of these files, or a file in one of these folders.

        A script may treat the warning as an error, so call this after the output is complete, except in a live capture.
        """
        if self.is_private and hasattr(os, "getuid") and any(map(_has_public_file, outputs)):
            warn = self.warn or partial(warnings.warn, skip_file_prefixes=(f"{Path(__file__).parents[2]}{os.sep}",))
            command = "chmod -R o-r" if os.path.isdir(name) else "chmod o-r"
            warn(f"other users can read {one_line(os.fspath(name))}, and we can't change that: run {command} on it")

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


PRIVATE = Privacy()
PUBLIC = Privacy(is_private=False)
CHECKED_LATER = Privacy(warn=lambda _: None)
"""For the many files of one result. Whoever reports that result calls ``check`` for all of them."""
LIVE = Privacy(is_for_caller=False)
"""A live capture belongs to the user that it switches to."""


def for_command(warn: Callable[[str], None]) -> Privacy:
    """Return the privacy of a command's output. Unlike a library, a command has its process to itself."""
    return Privacy(may_switch_user=True, warn=warn)


def _has_public_file(output: _Path | int) -> bool:
    with suppress(OSError):  # it may not exist
        if isinstance(output, int) or not os.path.isdir(output):
            return _is_public(output)
        return _is_public(output) and any(map(_has_public_file, Path(output).iterdir()))
    return False


def _is_public(file: _Path | int) -> bool:
    mode = os.stat(file).st_mode
    return bool(mode & (stat.S_IROTH | stat.S_IXOTH if stat.S_ISDIR(mode) else stat.S_IROTH))


def _has_contents(file: _Path | int) -> bool:
    return bool(os.listdir(file) if os.path.isdir(file) else os.path.getsize(file))
