# SPDX-License-Identifier: GPL-2.0-or-later
"""Which dissectors an installation warns of: those in other folders, and never its own."""

from __future__ import annotations

from pathlib import Path

from scapy_chitchat.wireshark.install import FILE_NAME, WiresharkFolders, rivals


def test_rivals_leaves_out_the_folder_that_is_being_installed_to(tmp_path: Path) -> None:
    mine, everyone = tmp_path / "mine", tmp_path / "everyone"
    found = WiresharkFolders(mine, everyone, tmp_path, True)
    for folder in (mine, everyone):
        folder.mkdir()
    (mine / FILE_NAME).touch()
    assert rivals(found, mine) == []
    assert rivals(found, everyone) == [mine / FILE_NAME]
