# SPDX-License-Identifier: GPL-2.0-or-later
"""The rule that no command replaces a file with contents, unless the user passes ``--force``.

Not even ``--force`` replaces a capture that another run is writing. Pipes, devices and open descriptors aren't
protected, because we don't replace those. Nothing here truncates a file, so a command that fails early leaves it alone.
"""

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from scapy_chitchat.capture.files.existing_blocks import counts_as_empty
from scapy_chitchat.util.outputs.files import OpenFile, is_stream
from scapy_chitchat.util.outputs.locks import OutputRefused, open_locked
from scapy_chitchat.util.outputs.privacy import PRIVATE, Privacy
from scapy_chitchat.util.text import one_line


@contextmanager
def claimed(path: str, *, force: bool, privacy: Privacy = PRIVATE) -> Iterator[OpenFile | str]:
    """Keep other runs out of an output during the ``with`` block, and create it if necessary. ``path`` may be empty.

    Yields what to write to: the open file, or ``path`` if that is a stream.

    Raises OutputRefused if the file must not be replaced, or OSError if it can't be written.
    """
    if not path or is_stream(path):
        yield path
        return
    output = open_locked(path, privacy=privacy)
    try:
        if not (force or counts_as_empty(path)):
            raise OutputRefused(f"{one_line(path)} already exists: choose another name, or add --force to replace it")
        yield output
    finally:
        output.release()  # whoever has written to it has also closed it, and reported any error


def check_replaceable(path: str, *, force: bool) -> None:
    """Raise OutputRefused if ``claimed`` would, but don't create the file."""
    if os.path.isfile(path):
        with suppress(OSError), claimed(path, force=force):  # the command reports a file that it can't write
            pass
