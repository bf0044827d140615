# SPDX-License-Identifier: GPL-2.0-or-later
"""Waits for sockets and pipes, or checks on them, in any thread, and however many files the process has open."""

import select


def wait_until_ready(descriptors: int | list[int], seconds: float, *, to_write: bool = False) -> bool:
    """Wait until a read, or a write, would not block on one of the descriptors. Return False after ``seconds``."""
    if isinstance(descriptors, int):
        descriptors = [descriptors]
    readers, writers = ([], descriptors) if to_write else (descriptors, [])
    try:
        return any(select.select(readers, writers, [], seconds))
    except ValueError:  # on Unix, select takes only descriptors below 1,024; poll rounds up to milliseconds
        poller = select.poll()
        for descriptor in descriptors:
            poller.register(descriptor, select.POLLOUT if to_write else select.POLLIN)
        return bool(poller.poll(seconds * 1000))


def is_other_end_closed(descriptor: int, *, to_write: bool = False) -> bool:
    """Return True if a pipe or socket has lost its writer or, with ``to_write``, its reader. Windows can't tell."""
    if not hasattr(select, "poll"):
        return False
    poller = select.poll()
    poller.register(descriptor, select.POLLOUT if to_write else select.POLLIN)
    return any(events & (select.POLLERR | select.POLLHUP) for _, events in poller.poll(0))
