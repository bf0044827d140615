# SPDX-License-Identifier: GPL-2.0-or-later
"""Recognizes the start of a capture, and explains what a file seems to be if it isn't one.

A capture that was saved with ``ssh host tcpdump -w - > file 2>&1`` starts with a login banner and tcpdump's own
messages, so we look for a capture behind any text.
"""

import re

from scapy_chitchat.capture.files.compression import DECOMPRESSORS

PCAPNG_MAGIC = b"\n\r\r\n"
"""The type of the block with which every pcapng file begins."""
PCAP_MAGICS = tuple(map(bytes.fromhex, ("d4c3b2a1", "a1b2c3d4", "4d3cb2a1", "a1b23c4d", "34cdb2a1", "a1b2cd34")))
"""Both byte orders of pcap with microseconds, pcap with nanoseconds, and modified pcap."""

# Two magic numbers are ordinary text, so they only count together with the bytes that follow them.
_PCAPNG_SIGNATURE = rb"\n\r\r\n....(?:\x4d\x3c\x2b\x1a|\x1a\x2b\x3c\x4d)"
_BZIP2_MAGIC = b"BZh"
_BZIP2_SIGNATURE = rb"BZh[1-9]1AY&SY"
_BINARY_MAGICS = [magic for magic in (*PCAP_MAGICS, *DECOMPRESSORS) if magic != _BZIP2_MAGIC]
_SIGNATURE = re.compile(b"|".join([_PCAPNG_SIGNATURE, _BZIP2_SIGNATURE, *map(re.escape, _BINARY_MAGICS)]), re.DOTALL)
SIGNATURE_SIZE = 12
"""How many bytes it takes to recognize any capture."""

_TEXT = re.compile(rb"[\a-\x0f\x1b\x20-\xff]*")
"""Text in any encoding that extends ASCII, with line breaks, tabs and a terminal's escape sequences."""

THROUGH_TERMINAL = "this capture went through a terminal, which corrupted it; leave out -t (docker exec, kubectl exec)"
"""The error for a capture in which each LF was replaced by CR LF."""
_PCAPNG_THROUGH_TERMINAL = re.compile(rb"\r\n\r\r\r\n.{4,5}(?:\x4d\x3c\x2b\x1a|\x1a\x2b\x3c\x4d)", re.DOTALL)

_UTF16_MARK = b"\xff\xfe"
_CONTROL_CHARACTER = re.compile("[\0-\6]")
_ARCHIVES = (b"PK\x03\x04", b"7z\xbc\xaf", b"Rar!")
_TAR, _TAR_AT = b"ustar", 257
"""The magic number of tar archives, and its offset."""
_EDITCAP_FORMATS = (b"snoop\0\0\0", b"RTSS", b"GMBU", b"XCP\0", b"TRSNIFF data", b"iptrace ", b"\x7fver", b"\x05VNF")
"""Formats that editcap reads: snoop, Network Monitor 1 and 2, NetXRay, Sniffer, iptrace, Peek and Visual Networks."""


def text_length(data: bytes) -> int:
    """Return how many bytes at the start of ``data`` are text."""
    text = _TEXT.match(data)
    return text.end() if text else 0


def capture_offset(data: bytes) -> int | None:
    """Return where a capture or compressed data begins, or None if it doesn't or if more than text precedes it."""
    text_end = text_length(data)
    signature = _SIGNATURE.search(data, 0, text_end + SIGNATURE_SIZE)
    if signature is None or signature.start() > text_end:
        return None
    return signature.start()


def ends_like_text(text: bytes) -> bool:
    """Return True if ``text`` ends in a line break or a prompt, unlike random bytes without control characters."""
    _, _, last_line = text.rpartition(b"\n")
    try:
        last_line.decode()
    except UnicodeDecodeError:
        return False
    return True


def why_not_a_capture(start: bytes, *, is_compressed: bool) -> str:
    """Say what a file seems to be instead of a capture, and what to do about it. ``start``: its first bytes."""
    not_a_capture = "not a pcap or pcapng capture"
    text_end = text_length(start)
    corrupted = _PCAPNG_THROUGH_TERMINAL.search(start)
    if corrupted and corrupted.start() <= text_end:
        return THROUGH_TERMINAL
    if _is_binary_saved_as_text(start):
        return "this capture was saved as text, which corrupted it (> in PowerShell): use > in cmd, or tcpdump -w"
    if start.startswith(_ARCHIVES) or start.startswith(_TAR, _TAR_AT):
        return f"{not_a_capture}: this is an archive, so unpack it first"
    if text_end == len(start) or start.startswith(_UTF16_MARK):
        return f"{not_a_capture}: this is text; use -w to make tcpdump or tshark save a capture"
    if start.startswith(_EDITCAP_FORMATS):
        steps = "decompress it, and convert it" if is_compressed else "convert it"
        return f"{not_a_capture}: this is another capture format, so {steps} with editcap"
    return f"{not_a_capture}; if Wireshark can open it, save it there as pcapng"


def _is_binary_saved_as_text(start: bytes) -> bool:
    """Return True if a shell has decoded binary data as if it were text, and saved it as UTF-16 or UTF-8."""
    if start.startswith(_UTF16_MARK):
        return _CONTROL_CHARACTER.search(start.decode("utf-16", "replace")) is not None
    return start.startswith("\N{REPLACEMENT CHARACTER}".encode())
