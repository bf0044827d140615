# SPDX-License-Identifier: GPL-2.0-or-later
"""The newest of rotated files may end within a frame, whichever digits of the name count the files."""

import os
import shutil

import pytest

from scapy_chitchat.capture.files.reader import first_time
from scapy_chitchat.capture.files.rotated import within
from tests.support import PCAPS
from tests.support.commands import run
from tests.support.rotated import split_capture


@pytest.mark.parametrize(
    "names",
    [
        "g.pcap g.pcap1",
        "eth0.pcap eth0.pcap1",
        "g-19-18-50.pcap g-19-19-15.pcap",
        "g-09-59.pcap g-10-00.pcap",
        "1-eth0.pcap 2-eth0.pcap",
        "g-31.12.2026.pcap g-01.01.2027.pcap",
    ],
)
def test_read_accepts_a_cut_off_file_only_if_it_follows_the_others(tmp_path, names):
    parts = split_capture(PCAPS / "guide.pcapng.gz", tmp_path, 2)
    older, newer = (part.rename(tmp_path / name) for part, name in zip(parts, names.split(), strict=True))
    assert within([str(older), str(newer)], first_time(newer) + 1, 2**40) == [str(newer)]
    os.truncate(newer, newer.stat().st_size - 10)
    assert run("read", older, newer).returncode == 0
    shutil.copy(PCAPS / "guide.pcapng.gz", older)  # now they overlap, as the captures of two hosts do
    assert run("read", older, newer).returncode == 1
