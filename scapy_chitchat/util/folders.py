# SPDX-License-Identifier: GPL-2.0-or-later
"""Lists folders without mistaking one that we may not read for an empty one, as ``Path.glob`` and ``exists`` do."""

import errno
import os
from pathlib import Path


def folder_entries(folder: Path) -> list[Path]:
    """Return what is in a folder, sorted by name, or nothing if there is no such folder. Raises OSError."""
    try:
        # Going through "." also needs permission to enter the folder, without which its entries would seem to be gone.
        names = os.listdir(os.path.join(folder, os.curdir))
    except OSError as error:
        if error.errno in (errno.ENOENT, errno.ENOTDIR, errno.ELOOP):
            return []
        raise OSError(error.errno, error.strerror, str(folder)) from None
    return [folder / name for name in sorted(names)]
