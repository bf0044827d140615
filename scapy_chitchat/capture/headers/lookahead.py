# SPDX-License-Identifier: GPL-2.0-or-later
"""Decides what follows a header that doesn't say, by trying which possibility leads to an IP packet.

Each possibility can run into another such header, so the number of ways to read a frame can double with each level of
nesting. That is why all the guesses in a frame share one budget.
"""

import struct

from msgspec import Struct

from scapy_chitchat.capture.headers.ethertypes import Guess, NextHeader, TooDeep, fits_ip, ip

MAX_LOOKAHEAD = 256
"""How many headers we try per frame. That is enough for eight nested pseudowires with VLAN tags between them."""


class Lookahead(Struct, gc=False):
    """Settles the guesses in one frame. It is a Struct because those are quick to create."""

    _steps_left: int = MAX_LOOKAHEAD

    def settle(self, guess: Guess, data: bytes) -> NextHeader | None:
        """Return the header that really follows, or None. Raises TooDeep if the frame's budget runs out."""
        for candidate in guess.candidates:
            if self._leads_to_ip(candidate, data):
                return candidate
        return guess.otherwise

    def _leads_to_ip(self, first: NextHeader, data: bytes) -> bool:
        """Return True if there is any way to read the headers from ``first`` on that ends in a whole IP packet."""
        untried: list[NextHeader | None] = [first]
        while untried:
            header = untried.pop()
            if header is None:
                continue
            opener, at, _, _ = header
            if opener is ip:
                if fits_ip(data, at):
                    return True
                continue

            if not self._steps_left:
                raise TooDeep
            self._steps_left -= 1
            try:
                following = opener(data, at)
            except IndexError, struct.error:
                continue
            if type(following) is Guess:
                untried += [following.otherwise, *reversed(following.candidates)]
            else:
                untried.append(following)
        return False
