# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds the captures behind the files, folders, patterns and URLs on a command line."""

import glob
import os
import stat
from collections.abc import Iterable
from contextlib import closing
from typing import IO, NamedTuple, cast

from scapy_chitchat.capture.files.feed import CHUNK, Feed
from scapy_chitchat.capture.files.remote import RemoteFile, is_remote, remote_entries
from scapy_chitchat.capture.files.skipped import (
    SkippedFile,
    is_named_like_a_capture,
    meant_as_captures,
    skipped_notes,
    without_compression,
)
from scapy_chitchat.capture.files.sources import CaptureError, EmptyFile, Source, is_pipe, name_of


class Listing(NamedTuple):
    """The files behind a list of names."""

    captures: list[str]
    skipped: list[SkippedFile]
    """What else is in the folders."""


def expand(names: Iterable[str]) -> list[str]:
    """Expand ``names`` (files, folders, URLs and patterns such as ``*.pcap``) into a list of captures, as the commands
    do.

    Subfolders, hidden files and files that aren't captures are left out of a folder. An unreadable file that is named
    like a capture is included, so that you get its error when you read it. Raises CaptureError if a folder contains no
    captures, or if a pattern matches nothing.
    """
    return list_captures(names).captures


def list_captures(names: Iterable[str]) -> Listing:
    """Do the same as ``expand``, but also return what was left out."""
    captures: list[str] = []
    skipped: list[SkippedFile] = []
    folders: list[str] = []
    for name in names:
        if not name:
            raise CaptureError("the capture's file name is empty: check for an unset shell variable")
        found: list[str] = []
        left_out: list[SkippedFile] = []
        for path in _matches(name):
            if _is_folder(path):
                folders.append(path)
                listing = _list_folder(path)
                found += listing.captures
                left_out += listing.skipped
            else:
                found.append(path)
        if not found:
            missing = "no captures in this folder" if _is_folder(name) else "no file matches"
            raise CaptureError("; ".join([f"{name}: {missing}", *skipped_notes(left_out)[:1]]))
        captures += dict.fromkeys(found)  # ** matches both a folder and its files
        skipped += left_out

    # What one name leaves out, another may include, as in "ring ring/old".
    included = set(map(os.path.normpath, (*captures, *folders)))
    return Listing(captures, [file for file in dict.fromkeys(skipped) if os.path.normpath(file.path) not in included])


def _is_folder(path: str) -> bool:
    if is_remote(path):
        return path.endswith("/")
    return path != "-" and os.path.isdir(path)


def _matches(name: str) -> list[str]:
    """Return the paths or URLs that a pattern matches, or just ``name`` if it isn't a pattern."""
    if is_remote(name):
        if "*" not in name:
            return [name]
        return [url for url in _remote_entries(name) if not _is_folder(url) and not _is_hidden(url)]
    if glob.has_magic(name) and not os.path.lexists(name):
        return sorted(glob.glob(name, recursive=True))
    return [name]


def _remote_entries(name: str) -> list[str]:
    try:
        return remote_entries(name)
    except OSError as error:
        raise CaptureError(f"{name}: {error}") from None


def _is_hidden(path: str) -> bool:
    return os.path.basename(path.rstrip("/")).startswith(".")


def _list_folder(folder: str) -> Listing:
    if is_remote(folder):
        paths = _remote_entries(folder)
    else:
        try:
            paths = sorted(os.path.join(folder, name) for name in os.listdir(folder))
        except OSError as error:
            raise CaptureError(f"{folder}: {error.strerror}") from None

    listing = Listing([], [])
    for path in paths:
        if _is_hidden(path):
            if not _is_folder(path) and not _why_skipped(path):  # nobody wants to hear about .DS_Store or .git
                listing.skipped.append(SkippedFile(path, "hidden files are only read if you name them"))
        elif _is_folder(path):
            subfolder = path if is_remote(path) else path + os.sep
            listing.skipped.append(SkippedFile(subfolder, "subfolders are only read if you name them"))
        elif reason := _why_skipped(path):
            listing.skipped.append(SkippedFile(path, reason))
        else:
            listing.captures.append(path)
    return _without_compressed_copies(_with_unreadable_captures(listing))


def _without_compressed_copies(listing: Listing) -> Listing:
    """Skip a compressed copy of another capture, since a rotation may still be writing it.

    The name isn't enough, because a ring that has wrapped around also has the compressed file from its previous round.
    """
    captures = set(listing.captures)
    kept = Listing([], list(listing.skipped))
    for path in listing.captures:
        original = without_compression(path)
        if original != path and original in captures and _is_start_of(path, original):
            kept.skipped.append(SkippedFile(path, f"it's a compressed copy of {os.path.basename(original)}"))
        else:
            kept.captures.append(path)
    return kept


def _is_start_of(copy: str, original: str) -> bool:
    """Return True if ``original`` begins with all that we can read of ``copy``, so that skipping that loses nothing."""
    try:
        with closing(Feed(copy)) as copy_feed, closing(Feed(original)) as original_feed:
            copied, unmatched = copy_feed.start, original_feed.start
            while copied := copy_feed.more(copied, CHUNK):
                unmatched = original_feed.more(unmatched, len(copied))
                if not unmatched.startswith(copied):
                    return False
                copied, unmatched = b"", unmatched[len(copied) :]
    except CaptureError:
        return False
    return True


def _with_unreadable_captures(listing: Listing) -> Listing:
    """Count the files that we can't read as captures if their names say so. Reading them then reports the error."""
    visible = [file.path for file in listing.skipped if not _is_hidden(file.path)]
    paths = set(filter(_may_hold_data, meant_as_captures(visible, listing.captures)))
    return Listing(sorted([*listing.captures, *paths]), [file for file in listing.skipped if file.path not in paths])


def _may_hold_data(path: str) -> bool:
    """Return False for an empty file, for one that a rotation has just removed, and for anything but a regular file."""
    try:
        is_file = not _is_folder(path) if is_remote(path) else stat.S_ISREG(os.stat(path).st_mode)
        if is_file:
            Feed(path).close()
    except EmptyFile:
        return False
    except FileNotFoundError:
        return os.path.islink(path)  # the capture behind a broken link is missing, perhaps on an unmounted disk
    except OSError, CaptureError:
        return True
    return is_file


def _why_skipped(path: str) -> str:
    """Return why a file in a folder can't be read as a capture, or "" if it can."""
    if is_remote(path):
        return _why_remote_file_is_skipped(path)
    if is_pipe(path):
        return "pipes and devices are only read if you name them"
    return _why_unreadable(path)


def _why_remote_file_is_skipped(url: str) -> str:
    # Opening thousands of remote files just to list them would be slow, so we trust the usual names.
    if is_named_like_a_capture(url):
        return ""
    # A network error must not drop a capture, so we leave it to be reported when the file is read.
    try:
        file = RemoteFile(url)
    except OSError:
        return ""
    reason = _why_unreadable(cast("IO[bytes]", file))
    return "" if file.has_failed else reason


def _why_unreadable(source: Source) -> str:
    try:
        Feed(source).close()
    except CaptureError as error:
        return str(error).removeprefix(f"{name_of(source)}: ")
    return ""
