# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the checks that ``watch`` makes before it starts. Its screens are tested in tests/watch."""

import pytest

from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import run


@pytest.mark.parametrize("arguments", [["-i", "lo", THREE_NODES_PCAP], ["--utc"]], ids=["both", "neither"])
def test_watch_requires_either_files_or_an_interface(arguments):
    result = run("watch", *arguments)
    assert result.returncode == 2
    assert "either capture files or an interface" in result.stderr


def test_watch_without_a_terminal_exits_1():
    result = run("watch", THREE_NODES_PCAP)
    assert result.returncode == 1
    assert "needs a terminal" in result.stderr
