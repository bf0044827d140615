# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs ``sniff`` in a guest, where polling would take the only CPU away from it."""

import subprocess
from contextlib import contextmanager

from tests.support.sniffing import SNIFF_COMMAND
from tests.support.waiting import TIMEOUT


@contextmanager
def capturing(*arguments):
    """Start ``sniff``, and yield once it's listening. Afterward, stop it, and check that it has succeeded."""
    command = [*SNIFF_COMMAND, "--user", "root", *arguments]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as process:
        try:
            line = process.stderr.readline()
            if line.startswith("scapy-chitchat: other users can read"):  # true on SMB and in a bucket
                line = process.stderr.readline()
            assert "listening on" in line, line
            yield
        finally:
            process.terminate()
        _, errors = process.communicate(timeout=TIMEOUT)
    assert process.returncode == 0, errors
