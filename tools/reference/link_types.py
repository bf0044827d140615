# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes link-types.md. The supported rows are the frames that tests/capture/test_wrapped.py reads."""

from __future__ import annotations

from collections.abc import Iterator

from scapy_chitchat.capture.links import LINKS, UNREAD
from tests.support.wrapped import links, tunnels
from tools.reference.markdown import code, paragraph, table


def page() -> Iterator[str]:
    yield "# Link types and tunnels"
    yield paragraph(
        """All commands that read captures, `read_messages` and `ChitchatSession` find messages behind these link-layer
        headers and inside these tunnels. Wireshark decapsulates packets with its own dissectors, and with its default
        preferences misses some of them, such as VXLAN on port 8472, FOU and GUE."""
    )
    yield "## Supported link types"
    yield table(("header", "link type"), ((row.name, str(row.linktype)) for row in links()))
    others = sorted(LINKS.keys() - {row.linktype for row in links()})
    yield paragraph(f"These link types are supported, too: {', '.join(map(str, others))}.")
    yield "## Supported tunnels"
    yield "The second column is an example of what `read -v` prints for the tunnel."
    yield table(("tunnel", "shown as"), ((row.name, code(*row.tunnel)) for row in tunnels()))
    yield "## Unsupported link types"
    yield paragraph(
        """Frames of other link types are skipped, and a line at the end of the output names the link type. If a file
        has no other frames, the exit code is 1. The names are those of the IETF's list
        (draft-ietf-opsawg-pcaplinktype)."""
    )
    numbers: dict[tuple[str, str], list[str]] = {}
    for linktype, about in sorted(UNREAD.items()):
        numbers.setdefault(about, []).append(str(linktype))
    yield table(("link type", "name", "reason"), ((", ".join(same), *about) for about, same in numbers.items()))
