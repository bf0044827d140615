# SPDX-License-Identifier: GPL-2.0-or-later
"""The output of tcpdump's -t, -e, -x, -X and -A. It has its own printer, so that ordinary lines don't pay for it."""

from __future__ import annotations

import re
from decimal import Decimal

from scapy_chitchat.capture import CapturedMessage, Frame
from scapy_chitchat.capture.files.frame import ETHERNET
from scapy_chitchat.cli.printing.message_formats import LinePrinter, iso_time

_NO_TIME, _SINCE_1970, _SINCE_PREVIOUS, _DATE, _SINCE_FIRST = range(1, 6)
"""What the time is, by how often -t was given."""
_COOKED_ADDRESS_AT = {113: 6, 276: 12}
"""Where Linux cooked headers have the sender's address, which follows its length. They don't have the receiver's."""


class TcpdumpPrinter(LinePrinter):
    """Prints messages with the changes that tcpdump's flags ask for."""

    _origin: Decimal | None = None
    """The time that relative times count from."""

    def line(self, captured: CapturedMessage) -> str:
        """Return the line for a message, with the time for ``-t`` and the link layer for ``-e``."""
        usual_time = iso_time(captured)
        parts = [self._time(captured) if self.options.time_style not in (0, _DATE) else usual_time]
        if self.options.link_layer:
            parts += [_mac_addresses(captured.datagram.frames[0]), captured.datagram.network]
        return super().line(captured).replace(f"{usual_time}  ", "".join(f"{part}  " for part in parts if part), 1)

    def _time(self, captured: CapturedMessage) -> str:
        style = self.options.time_style
        if style in (_NO_TIME, _SINCE_1970):
            return "" if style == _NO_TIME else captured.time_text
        origin = captured.time if self._origin is None else self._origin
        self._origin = origin if style == _SINCE_FIRST else captured.time
        seconds, point, fraction = f"{abs(captured.time - origin):f}".partition(".")
        minutes, second = divmod(int(seconds), 60)
        sign = "-" if captured.time < origin else " "
        return f"{sign}{minutes // 60:02}:{minutes % 60:02}:{second:02}{point}{fraction}"

    def show(self, captured: CapturedMessage) -> None:
        """Print a message as usual, followed by its bytes."""
        super().show(captured)
        # Unlike tcpdump, we also replace line breaks, or a value could pose as another message.
        text = re.sub(rb"[^ -~]", b".", captured.data).decode()
        if self.options.hex or self.options.hex_and_ascii:
            for at in range(0, len(text), 16):
                row = f"        0x{at:04x}:  {captured.data[at : at + 16].hex(' ', -2)}"
                print(f"{row:56}  {text[at : at + 16]}" if self.options.hex_and_ascii else row)
        if self.options.ascii:
            print(f"        {text}")


def _mac_addresses(frame: Frame) -> str:
    data = frame.data
    if frame.linktype == ETHERNET:
        return f"{data[6:12].hex(':')} > {data[:6].hex(':')}"
    at = _COOKED_ADDRESS_AT.get(frame.linktype)
    return data[at : at + 6].hex(":") if at and data[at - 1] == 6 else "(no Ethernet header)"
