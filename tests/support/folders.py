# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads back a whole folder, and simulates a full disk."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.support.systems import unix_module


def folder_contents() -> dict[Path, bytes]:
    """Return all files below the current folder, with their contents."""
    return {path: path.read_bytes() for path in Path().rglob("*") if path.is_file()}


@contextmanager
def file_size_limit() -> Iterator[None]:
    """Limit files to 1,000 bytes. As on a full disk, a write stores what still fits, and the next one fails."""
    resource = unix_module("resource")
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (1000, limits[1]))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
