# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests utilities against simulated behaviour of macOS and Windows. Each test cites its source."""

import os
import sys

import pytest

from scapy_chitchat.util import shell
from scapy_chitchat.util.outputs.files import write_whole


def test_write_whole_keeps_the_inode_where_it_cannot_copy_attributes(tmp_path, monkeypatch):
    """os.listxattr only exists on Linux (see Python's manual), so elsewhere a new file would lose the old one's ACL."""
    monkeypatch.delattr(os, "listxattr", raising=False)
    path = tmp_path / "report.html"
    path.write_bytes(b"old contents")
    inode = path.stat().st_ino

    write_whole(path, b"new")
    assert path.read_bytes() == b"new"
    assert path.stat().st_ino == inode
    assert list(tmp_path.iterdir()) == [path]


@pytest.mark.parametrize(
    ("word", "expected"),
    [
        pytest.param("[::1]:7280", '"[::1]:7280"', id="IPv6 address"),
        pytest.param('a" & calc $(calc) %PATH% `n', '"a? & calc ?(calc) ?PATH? ?n"', id="command injection"),
    ],
)
def test_quote_is_safe_in_both_cmd_and_powershell(word, expected, monkeypatch):
    """$, `, % and ! are expanded even inside double quotes (PowerShell's about_Quoting_Rules, and cmd /?)."""
    monkeypatch.setattr(sys, "platform", "win32")
    assert shell.quote(word) == expected
