# SPDX-License-Identifier: GPL-2.0-or-later
"""Counts what was read, lost or skipped between frames and messages. ``notes`` reports each kind of loss in a line."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field

from scapy_chitchat.capture.gro import TURN_OFF
from scapy_chitchat.capture.headers.link_types import link_name
from scapy_chitchat.util.text import counted


@dataclass
class Counters:
    """Counts of what was read from captures, and of what was lost or skipped."""

    frames: int = 0
    bytes: int = 0
    fragments: int = 0
    reassembled: int = 0
    """Datagrams that were reassembled from fragments."""
    incomplete: int = 0
    """Datagrams with missing fragments."""
    first_only: int = 0
    """Datagrams of which only the first fragment was captured, as with a port filter. ``incomplete`` includes them."""
    datagrams: int = 0
    duplicates: int = 0
    """Copies of messages that were dropped."""
    other: int = 0
    """Datagrams that aren't chitchat messages."""
    old: int = 0
    """Datagrams that look like messages of chitchat before 0.8. ``other`` includes them."""
    strange: int = 0
    """Datagrams on chitchat's own ports that don't look like any version of the protocol. Included in ``other``."""
    magic_at: dict[int, int] = field(default_factory=dict)
    """The number of strange datagrams with the header of a message, by the bytes before it: perhaps a signature."""
    cut: int = 0
    """Messages that were truncated in the capture."""
    short: int = 0
    """Frames whose headers are cut off or damaged."""
    unreadable: int = 0
    """Frames of a link type that is not supported."""
    unreadable_links: set[int] = field(default_factory=set)
    """The link types that are not supported."""
    tunnels: int = 0
    """Packets in tunnels, also in those that could not be opened."""
    unknown_inside: dict[str, int] = field(default_factory=dict)
    """Packets in tunnels that cannot be opened, by the kind of tunnel."""
    too_deep: int = 0
    """Packets that were skipped because they were nested in too many tunnels."""
    overlapping: int = 0
    """Datagrams dropped because their fragments overlap: no node accepts them."""
    cut_frames: int = 0
    """Frames that were longer on the wire than in the capture. Those with a whole message are not counted."""
    several_messages: int = 0
    """Datagrams that hold several messages, though the capture does not show whether Linux joined them."""
    oversized: int = 0
    """Live messages that were not read, because the budget for decompressed data was used up."""
    oversized_from: str = ""
    """The sender of the last one."""


def notes(counters: Counters, *, duplicates: bool = True) -> Iterator[str]:
    """Yield a line for each kind of data that was lost, skipped or unreadable.

    ``duplicates``: False to leave out the line about dropped copies of messages.
    """
    for number, what, why in _losses(counters):
        if number:
            yield f"{counted(number, what)} {why}"
    if duplicates and counters.duplicates:
        yield f"{counted(counters.duplicates, 'duplicate message')} skipped"


def _losses(counters: Counters) -> Iterator[tuple[int, str, str]]:
    """Yield a row for each kind of loss: how many, of what, and the rest of the sentence about it."""
    fix = "if the capture had a port filter, append this to it: or (ip[6:2] & 0x1fff != 0)"
    if counters.reassembled:
        fix = "it has those of other datagrams, so check whether the network drops fragments"
    yield counters.first_only, "datagram", f"whose later fragments are not in the capture: {fix}"
    yield counters.incomplete - counters.first_only, "datagram", "skipped: fragments are missing"
    yield counters.overlapping, "datagram", "skipped: the fragments overlap, so nodes refuse them, too"
    if counters.cut_frames:
        why = "by the capture's snap length: capture with -s 0"
    else:
        why = "on the way to the capture, as by a traffic mirror: raise the packet length of the mirror session"
    yield counters.cut, "message", f"cut {why}"
    fix = f"if Linux coalesced them (GRO), capture again after {TURN_OFF}"
    yield counters.several_messages, "datagram", f"with several messages, of which only the first was read: {fix}"
    yield counters.short, "frame", "skipped: the headers are cut off or damaged"
    links = ", ".join(map(link_name, sorted(counters.unreadable_links)))
    is_or_are = "s {} are" if len(counters.unreadable_links) > 1 else " {} is"
    yield counters.unreadable, "frame", f"skipped: link type{is_or_are.format(links)} not supported"
    for tunnel, count in sorted(counters.unknown_inside.items()):
        yield count, "packet", f"of {tunnel}, whose inside cannot be read"
    yield counters.too_deep, "packet", "skipped: too many tunnels inside each other"
    why = f"too much work after decompression for a live capture; the last came from {counters.oversized_from}"
    yield counters.oversized, "message", f"not read: {why}"
    why = "probably of chitchat before 0.8, which is not supported, or encrypted: see --unwrap"
    yield counters.old, "datagram", f"skipped: {why}"
    why = "encrypted (see --unwrap), signed (see --skip-bytes), or of another program"
    if counters.magic_at:
        at = max(counters.magic_at, key=lambda place: counters.magic_at[place])
        why = f"a message begins after {at} bytes, so try --skip-bytes {at}"
    yield counters.strange, "datagram", f"on chitchat's port skipped: {why}"
