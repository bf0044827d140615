# SPDX-License-Identifier: GPL-2.0-or-later
"""The profile *chitchat* of Wireshark: columns, colours, a button for each filter, VXLAN on the ports of others.

A profile is a folder beside the user's own settings, which stay as they are. While it is in use, Wireshark saves what
the user changes there. So the first line of each file has a checksum: changed files are not replaced or removed without
``--force``.
"""

from __future__ import annotations

import shutil
import zlib
from pathlib import Path

from scapy_chitchat.net.files import write_whole
from scapy_chitchat.wireshark.filters import COLOURS, FILTERS
from scapy_chitchat.wireshark.install import MARK

NAME = "chitchat"
"""The name of the profile in Wireshark."""

COLUMNS = (
    ("No.", "%m", 80),
    ("Time", "%t", 85),
    ("Source node", "%Cus:chitchat.src_node:0:R", 130),
    ("Destination node", "%Cus:chitchat.dst_node:0:R", 130),
    ("Type", "%Cus:chitchat.type:0:R", 80),
    ("Nodes", "%Cus:chitchat.node_op.node_id:0:R", 150),
    ("Keys", "%Cus:chitchat.key_value_op.key:0:R", 200),
    ("Response time", "%Cus:chitchat.response_time:0:R", 100),
    ("Info", "%i", 380),
)
"""Title, format and width (in pixels) of each column."""

VXLAN_PORTS = {8472: "(none)", 6784: "BFD"}
"""UDP ports of VXLAN besides its own (Linux and Flannel; Weave), and what Wireshark takes their packets for."""

CHANGED_COLOURS = "coloring_rules.jsonc"
"""The file in which Wireshark 5 saves colouring rules that the user changes. With it, ``colorfilters`` is not read."""

RECENT = "recent"
"""The file of how the window was last, which Wireshark writes into each profile that was on."""


def colour_rules() -> str:
    """Return the colouring rules in the format of Wireshark's file ``colorfilters``."""
    return "".join(
        f"@chitchat: {name}@{condition}@[{','.join(map(str, background))}][0,0,0]\n"
        for name, condition, background in COLOURS
    )


def marked(text: str) -> str:
    """Return the text with its checksum in a new first line, by which ``is_as_written`` notices changes."""
    return f"# Written by {MARK.rpartition(' ')[0]} install ({MARK}), {zlib.crc32(text.encode()):08x}\n{text}"


def is_as_written(path: Path) -> bool:
    """Return whether a file is unchanged since any version of this project wrote it."""
    first, _, rest = _text(path).partition("\n")
    return first == marked(rest).partition("\n")[0]


def _text(path: Path) -> str:
    """Return the text of a file. Bytes that are not UTF-8 are replaced, and cause no error."""
    return path.read_text(encoding="utf-8", errors="replace")


def files() -> dict[str, str]:
    """Return the text of each file of the profile, by its name."""
    columns = ",\n".join(f'\t"{title}", "{format}"' for title, format, _ in COLUMNS)
    buttons = []
    for each in FILTERS:
        condition = each.condition.replace('"', "\\x22")
        buttons.append(f'"TRUE","{each.label}","{condition}","{each.shows}"\n')
    decodings = [f"decode_as_entry: udp.port,{port},{usual},VXLAN\n" for port, usual in VXLAN_PORTS.items()]
    texts = {
        "preferences": f"gui.column.format:\n{columns}\n",
        "colorfilters": colour_rules(),
        "dfilter_buttons": "".join(buttons),
        "decode_as_entries": "".join(decodings),
    }
    return {name: marked(text) for name, text in texts.items()}


def folder(configuration: Path) -> Path:
    """Return the folder of the profile in ``configuration``, Wireshark's folder for the user's settings."""
    return configuration / "profiles" / NAME


def changed(configuration: Path) -> list[str]:
    """Return which files of the profile in Wireshark's folder ``configuration`` the user changed or added."""
    return sorted(
        each.name
        for each in folder(configuration).glob("*")
        if each.name != RECENT and (each.name not in files() or not is_as_written(each))
    )


def install(configuration: Path) -> str:
    """Write the profile into Wireshark's settings folder ``configuration``, even over changes of the user.

    Return "written", "replaced" or "is up to date".
    """
    target = folder(configuration)
    before = {name: _text(target / name) for name in files() if (target / name).exists()}
    if before == files() and not (target / CHANGED_COLOURS).exists():
        return "is up to date"
    target.mkdir(parents=True, exist_ok=True)
    for name, text in files().items():
        write_whole(target / name, text.encode())
    (target / CHANGED_COLOURS).unlink(missing_ok=True)
    if not (target / RECENT).exists():
        widths = ",\n".join(f'\t"{format.removesuffix(":0:R")}", {width}' for _, format, width in COLUMNS)
        write_whole(target / RECENT, f"column.width:\n{widths}\n".encode())
    return "replaced" if before else "written"


def uninstall(configuration: Path) -> None:
    """Remove the profile from Wireshark's settings folder ``configuration``, even files that the user changed."""
    shutil.rmtree(folder(configuration))
