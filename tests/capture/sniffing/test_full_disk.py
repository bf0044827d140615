# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests what a failed write leaves of a live capture."""

import os

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.capture.sniffing.live_file import LiveFile
from scapy_chitchat.capture.writing import WriteError
from tests.support.folders import file_size_limit
from tests.support.packets import SYN

ENDS = "127.0.0.1:7280", "127.0.0.2:7280"


def write(file, count, padding=0):
    for number in range(count):
        file.datagram(ENDS, SYN + bytes(padding), number)


@pytest.mark.parametrize("flushes", [True, False], ids=["fails in flush", "fails in close"])
@pytest.mark.parametrize("padding", [0, 33, 700])
def test_file_ends_with_its_last_whole_packet(tmp_path, padding, flushes):
    file = LiveFile(str(tmp_path / "live"))
    write(file, 1, padding)
    file.flush()
    with file_size_limit():
        write(file, 20, padding)
        with pytest.raises(WriteError):
            file.flush() if flushes else file.close()
        file.close()

    packet_size = file.size // file.packets
    assert 1000 - packet_size < os.path.getsize(file.path) <= 1000
    assert len(list(read_messages(file.path))) == os.path.getsize(file.path) // packet_size


def test_packets_stay_if_someone_has_emptied_the_file_to_make_room(tmp_path):
    file = LiveFile(str(tmp_path / "live"))
    write(file, 2)
    file.flush()
    os.truncate(file.path, 0)
    with file_size_limit():
        write(file, 20)
        with pytest.raises(WriteError):
            file.close()
    assert (tmp_path / "live").read_bytes().count(SYN) > 2
