# SPDX-License-Identifier: GPL-2.0-or-later
"""What a copy, a draw and a pickle do with each slot that WirePacket adds to Scapy's. That class describes them."""

from enum import Flag, auto


class KeptBy(Flag):
    """What takes over a slot's value from the original packet. Anything else starts with the initial value."""

    NOTHING = 0
    COPY = auto()
    DRAW = auto()
    PICKLE = auto()


SLOTS: dict[str, tuple[object, KeptBy]] = {
    "as_read": (None, KeptBy.COPY | KeptBy.DRAW | KeptBy.PICKLE),
    "guards": ((), KeptBy.COPY | KeptBy.DRAW | KeptBy.PICKLE),
    "trouble": (None, KeptBy.COPY | KeptBy.DRAW | KeptBy.PICKLE),
    "captured_headers": (None, KeptBy.COPY | KeptBy.DRAW),  # an unpickled frame is dissected again
    "home_list": (None, KeptBy.NOTHING),  # a duplicate isn't in the original's list
    "is_pristine": (False, KeptBy.NOTHING),
    "read_context": (None, KeptBy.NOTHING),
}
"""The initial value of each slot, and what keeps its value."""

INITIAL_VALUES = tuple((slot, initial) for slot, (initial, _) in SLOTS.items())
COPIED, DRAWN, PICKLED = (tuple(slot for slot, (_, kept_by) in SLOTS.items() if kind in kept_by) for kind in KeptBy)
