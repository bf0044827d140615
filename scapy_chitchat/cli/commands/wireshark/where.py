# SPDX-License-Identifier: GPL-2.0-or-later
"""``scapy-chitchat wireshark where``: print the plugin folders."""

from __future__ import annotations

from scapy_chitchat.cli.declarations import Command
from scapy_chitchat.wireshark import install as setup


def where() -> None:
    """Print Wireshark's plugin folders and whether the dissector is installed."""
    found = setup.folders()
    print(
        "plugin folders reported by tshark" if found.asked else "tshark not found; showing the default plugin folders"
    )
    for title, folders in (
        ("personal", found.personal_folders),
        ("global", [found.everyone] if found.everyone else []),
    ):
        present = [path for folder in folders for path in setup.dissectors(folder)]
        for target in present or [folder / setup.FILE_NAME for folder in folders[:1]]:
            state = (
                "not installed" if not target.exists() else "installed" if setup.is_dissector(target) else "not ours"
            )
            print(f"{title:9} {target} ({state})")


COMMAND = Command(
    where,
    more="This asks tshark for Wireshark's plugin folders. Without tshark, it shows this platform's default folders.",
    examples=("scapy-chitchat wireshark where",),
    bare=True,
)
