# SPDX-License-Identifier: GPL-2.0-or-later
"""Refers to captures without revealing their folders. Results get shared, and a folder's name may be private."""

import glob
import os
import re
from collections import Counter
from collections.abc import Sequence
from itertools import takewhile
from pathlib import PurePath

from scapy_chitchat.capture.files.remote import is_remote


def short_names(paths: Sequence[str]) -> list[str]:
    """Return the name of each file, with only as many of its folders as it takes to tell it from the others."""
    top = _common_folder(paths)
    below = [_parts_below(top, path) for path in paths]
    endings = Counter(parts[start:] for parts in set(below) for start in range(len(parts)))
    names = []
    for parts in below:
        shortest_first = (parts[start:] for start in reversed(range(len(parts))))
        unique = next((ending for ending in shortest_first if endings[ending] == 1), parts)
        names.append(str(PurePath(*unique)))
    return names


def from_common_folder(paths: Sequence[str]) -> list[str]:
    """Return arguments that select the same captures in their nearest common folder.

    The folders in between become wildcards, as far as those match nothing else. A URL is reduced to its short name.
    """
    local = [path for path in paths if path != "-" and not is_remote(path)]
    top = _common_folder(local)
    arguments = {path: _with_hidden_folders(top, _parts_below(top, path)) for path in local}
    return [arguments.get(path, name) for path, name in zip(paths, short_names(paths), strict=True)]


def _with_hidden_folders(top: PurePath, parts: Sequence[str]) -> str:
    plain = str(PurePath(*parts))
    if len(parts) < 2:
        return plain
    is_pattern = not os.path.lexists(top / plain)
    wanted = sorted(glob.glob(plain, root_dir=top, recursive=True)) if is_pattern else [plain]
    *folders, name = parts if is_pattern else map(glob.escape, parts)
    wildcards = ["*" if is_pattern and glob.has_magic(folder) else _mask(folder) for folder in parts[:-1]]
    for hidden in range(len(folders), 0, -1):
        pattern = os.path.join(*wildcards[:hidden], *folders[hidden:], name)
        if sorted(glob.glob(pattern, root_dir=top)) == wanted:
            return pattern
    return plain


def _mask(folder: str) -> str:
    """Return one ? per character. With a * for each folder, finding the file could mean searching the whole disk."""
    first = "." if folder.startswith(".") else "?"  # a wildcard doesn't match a leading dot
    return first.ljust(len(folder), "?")


def _parts_below(top: PurePath, path: str) -> tuple[str, ...]:
    return PurePath(os.path.abspath(path)).parts[len(top.parts) :]


def _common_folder(paths: Sequence[str]) -> PurePath:
    """Return the nearest folder that has all the paths in it or below it. It is empty if they're on several drives."""
    folders = [PurePath(os.path.abspath(_folder_of(path))).parts for path in paths]
    shared_levels = takewhile(lambda names: len(set(names)) == 1, zip(*folders, strict=False))
    return PurePath(*(names[0] for names in shared_levels))


def _folder_of(path: str) -> str:
    if glob.has_magic(path) and not os.path.lexists(path):
        # With **, there is no telling which part of the pattern belongs to which folder.
        folders = [] if "**" in path else [os.path.abspath(PurePath(match).parent) for match in glob.glob(path)]
        return os.path.commonpath(folders) if folders else os.path.dirname(re.split(r"[*?[]", path)[0])
    if PurePath(path).name in ("", ".."):  # going up from "." would reveal a name that the user hasn't typed
        return path
    return str(PurePath(path).parent)
