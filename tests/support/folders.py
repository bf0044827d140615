# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads all files of a folder, and limits the size of new ones."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.support.systems import unix_module


def folder_contents() -> dict[Path, bytes]:
    """Return all files below the current folder, with their contents."""
    return {path: path.read_bytes() for path in Path().rglob("*") if path.is_file()}


@contextmanager
def file_size_limit() -> Iterator[None]:
    """No file can be larger than 1,000 bytes: of what is written, the first part is taken."""
    resource = unix_module("resource")
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (1000, limits[1]))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
