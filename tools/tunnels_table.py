# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes docs/tunnels.md: file formats, and each tunnel and link type with who finds the message in it.

    python -m tools.tunnels_table [FILE]

Each frame is built with Scapy (tests/support/wrapped.py), read with ``read_messages``, sniffed with ``ChitchatSession``
and dissected by tshark with lua/chitchat.lua. Without a FILE the page goes to standard output.
"""

from __future__ import annotations

import io
import shutil
import struct
import subprocess
import sys
import tempfile
from pathlib import Path

from scapy.sendrecv import sniff

from scapy_chitchat import ChitchatSession, read_messages
from scapy_chitchat.capture.links import UNREAD
from scapy_chitchat.integration.captures import CaptureSocket
from tests.support.wrapped import SYN, Wrapped, links, tunnels

DISSECTOR = Path(__file__).parents[1] / "lua" / "chitchat.lua"

HEAD = """# File formats, link types and tunnels

## File formats

All commands that take captures, and `read_messages`, read:

- pcap: microseconds and nanoseconds, both byte orders, also Kuznetzov's modified pcap.
- pcapng: several sections and interfaces. `read -w` keeps comments, interface names and other options.
- Both compressed with gzip, zstd, xz, lz4 or bzip2. The content decides, not the name of the file.
- A file, a folder, a pattern such as `'*.pcap'`, `-` for standard input, or `s3://`, `gs://` and `http://` addresses
  (`pip install 'scapy-chitchat[distributed]'`).

These files are refused with one sentence:

- A capture that went through a terminal, as with `docker exec -t` or `kubectl exec -t`. Leave out `-t`.
- A capture that holds only zeros from some frame on. The frames before are read.
- Anything else, such as zip and tar: unpack it first.

Fragments of IPv4 and IPv6 are put together. If fragments overlap, the datagram is dropped and counted, because nodes
drop it as well (RFC 5722; Linux does the same for IPv4). Copies of a fragment are ignored.

## Supported tunnels and link types

This table is written by `python -m tools.tunnels_table docs/tunnels.md`. Each row is a frame with one message.

- *read*: `read_messages` and all commands that read captures.
- *session*: `ChitchatSession`, with frames from `CaptureSocket`.
- *Lua*: tshark {version} with `lua/chitchat.lua` and tshark's default preferences.
- *shown as*: what `read -v` prints for the tunnel.

With `sniff(offline=...)`, the session gets only what Scapy's own reader supports: no zstd, xz or lz4, no modified pcap,
no simple packet blocks, and only the interfaces of the first section. The session has times in microseconds and does
not report frames that the snap length cut. For several captures, `drop_duplicates`, findings and Wireshark's frame
numbers, use `read_messages`.

| | link type | read | session | Lua | shown as |
|---|---|---|---|---|---|
"""

UNREAD_HEAD = """
## Unsupported link types

Frames of other link types are skipped, and a line at the end names the link type, for example:

    15 frames skipped: link type 281 (Broadcom DSA tags) is not supported

If a file has no other frames, the exit code is 1. The names are those of the IETF's list
(draft-ietf-opsawg-pcaplinktype).

| link type | name | why |
|---|---|---|
"""


def pcap(wrapped: Wrapped) -> io.BytesIO:
    """A capture of the one frame."""
    head = struct.pack("<IHHiIII", 0xA1B2C3D4, 2, 4, 0, 0, 262144, wrapped.linktype)
    return io.BytesIO(head + struct.pack("<IIII", 1, 0, len(wrapped.frame), len(wrapped.frame)) + wrapped.frame)


def block(kind: int, body: bytes) -> bytes:
    """A block of a pcapng file."""
    padded = body + bytes(-len(body) % 4)
    size = struct.pack("<I", len(padded) + 12)
    return struct.pack("<I", kind) + size + padded + size


def pcapng(rows: list[Wrapped]) -> bytes:
    """A capture of all frames, each of an interface of its own."""
    out = block(0x0A0D0D0A, struct.pack("<IHHq", 0x1A2B3C4D, 1, 0, -1))
    for row in rows:
        out += block(1, struct.pack("<HHI", row.linktype, 0, 0))
    for index, row in enumerate(rows):
        out += block(6, struct.pack("<IIIII", index, 0, 1000 + index, len(row.frame), len(row.frame)) + row.frame)
    return out


def found_by_tshark(rows: list[Wrapped]) -> set[int]:
    """The indices of the rows in which tshark finds the message."""
    with tempfile.NamedTemporaryFile(suffix=".pcapng") as file:
        file.write(pcapng(rows))
        file.flush()
        command = ["tshark", "-r", file.name, "-X", f"lua_script:{DISSECTOR}", "-Y", "chitchat.cluster_id"]
        done = subprocess.run(
            [*command, "-T", "fields", "-e", "frame.number"], capture_output=True, text=True, check=True
        )
    return {int(line) - 1 for line in done.stdout.split()}


def found_by_read(row: Wrapped) -> bool:
    """Whether read_messages finds it, with the inner addresses."""
    return [(each.data, each.source) for each in read_messages(pcap(row))] == [(SYN, row.source)]


def found_by_session(row: Wrapped) -> bool:
    """Whether the session finds it."""
    return len(sniff(opened_socket=CaptureSocket(pcap(row)), session=ChitchatSession, quiet=True)) == 1


def page() -> str:
    """The whole page."""
    rows = tunnels() + links()
    tshark = found_by_tshark(rows)
    version = subprocess.run(["tshark", "--version"], capture_output=True, text=True, check=True).stdout.split()[2]
    out = HEAD.format(version=version.rstrip("."))
    for index, row in enumerate(rows):
        marks = (found_by_read(row), found_by_session(row), index in tshark)
        cells = [row.name, str(row.linktype), *("yes" if mark else "no" for mark in marks), ", ".join(row.tunnel)]
        out += f"| {' | '.join(cells)} |\n"
    out += UNREAD_HEAD
    numbers: dict[tuple[str, str], list[str]] = {}
    for linktype, about in sorted(UNREAD.items()):
        numbers.setdefault(about, []).append(str(linktype))
    for (name, reason), same in numbers.items():
        out += f"| {', '.join(same)} | {name} | {reason} |\n"
    return out


def main() -> None:
    """Write the page."""
    if not shutil.which("tshark"):
        sys.exit("tshark is missing: apt-get install tshark")
    if len(sys.argv) > 1:
        Path(sys.argv[1]).write_text(page())
    else:
        print(page(), end="")


if __name__ == "__main__":
    main()
