# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for waiting on a socket or pipe, and for noticing that its other end has been closed."""

import os
import select
import socket
from unittest.mock import Mock

import pytest

from scapy_chitchat.util.waiting import is_other_end_closed, wait_until_ready
from tests.support.systems import needs_linux, needs_unix
from tests.support.waiting import TIMEOUT


@pytest.fixture(params=["select", pytest.param("poll", marks=needs_unix("poll()"))])
def socket_pair(request, monkeypatch):
    """Two connected sockets. In the "poll" case, select() refuses them as it does descriptors above 1,023."""
    if request.param == "poll":
        monkeypatch.setattr(select, "select", Mock(side_effect=ValueError("filedescriptor out of range")))
    ours, theirs = socket.socketpair()
    with ours, theirs:
        yield ours, theirs


def test_wait_until_ready_is_true_only_once_data_has_arrived(socket_pair):
    ours, theirs = socket_pair
    assert not wait_until_ready(ours.fileno(), seconds=0)
    theirs.send(b"x")
    assert wait_until_ready(ours.fileno(), seconds=TIMEOUT)


def test_wait_until_ready_to_write_is_true_for_an_idle_socket(socket_pair):
    ours, _ = socket_pair
    assert wait_until_ready(ours.fileno(), seconds=0, to_write=True)


@needs_linux("reliable poll() for closed pipes")
@pytest.mark.parametrize("our_end", ["reader", "writer"])
def test_is_other_end_closed_notices_without_reading_or_writing(our_end):
    read_end, write_end = os.pipe()
    to_write = our_end == "writer"
    ours, theirs = (write_end, read_end) if to_write else (read_end, write_end)
    assert not is_other_end_closed(ours, to_write=to_write)
    os.close(theirs)
    assert is_other_end_closed(ours, to_write=to_write)
    os.close(ours)


def test_is_other_end_closed_is_false_on_a_system_without_poll(monkeypatch):
    monkeypatch.delattr(select, "poll", raising=False)
    read_end, write_end = os.pipe()
    os.close(write_end)
    assert not is_other_end_closed(read_end)
    os.close(read_end)
