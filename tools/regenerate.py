# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes every file that follows from the layers, after a change in wire/.

python -m tools.regenerate
"""

from __future__ import annotations

import sys
from pathlib import Path

LUA = Path(__file__).parents[1] / "lua" / "chitchat.lua"


def main() -> int:
    """The exit code is that of tests.surface."""
    from scapy_chitchat.wireshark.dissector import lua

    LUA.write_text(lua(), encoding="utf-8")
    print(f"{LUA.name} written")

    from tests.surface.__main__ import main as add_names

    return add_names()


if __name__ == "__main__":
    sys.exit(main())
