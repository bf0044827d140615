# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for reading /proc."""

import shutil
import subprocess

from scapy_chitchat.fuzz import procfs
from tests.support.systems import needs_linux
from tests.support.waiting import wait_until


@needs_linux("/proc")
def test_process_name_may_be_truncated_in_the_middle_of_a_character(tmp_path):
    program = tmp_path / ("\N{CYRILLIC SMALL LETTER PE}" * 8)  # Linux keeps 15 of these 16 bytes
    program.symlink_to(shutil.which("sh"))
    with subprocess.Popen([program, "-c", "read line"], stdin=subprocess.PIPE) as process:
        wait_until(lambda: not procfs.wants_cpu(process.pid))
        assert procfs.memory(process.pid) > 0
