# SPDX-License-Identifier: GPL-2.0-or-later
"""The colours of the view, as Rich styles. All are in the 256-colour palette, so that most terminals can show them."""

from scapy_chitchat.analysis.conditions.status import Condition, Status
from scapy_chitchat.diagnosis.problem import Severity

BACKGROUND = "#121212"
"""Behind everything except the bars."""
BAR = "#303030"
"""Behind the title and the footer."""
TEXT = "#dadada"
"""Ordinary text."""
DIM = "#8a8a8a"
"""For what is routine, unknown or no longer relevant."""
RED = "#ff5f5f"
"""For problems."""
PURPLE = "#d787ff"
"""Instead of red on some sides of a partition, so that the sides stand apart."""
PINK = "#ffafd7"
"""Likewise, for a third side."""
AMBER = "#ffaf00"
"""For warnings, and for trouble in a node that is still gossiping."""
GREEN = "#5fd787"
"""For what is known to be healthy."""
BLUE = "#87afd7"
"""For what is harmless, and for the cursor on a row without a colour."""
ACCENT = "#5fd7ff"
"""For what has the focus, and for the names of keys."""

BY_SEVERITY: dict[Severity, str] = {"problem": RED, "warning": AMBER, "note": DIM}
"""The colour of each entry in the diagnosis."""
BY_NAME = {"red": RED, "yellow": AMBER, "green": GREEN, "dim": DIM}
"""Our shade for each colour that ``timeline`` gives to events."""

_HARMLESS = {Condition.HEALTHY: GREEN, Condition.UNKNOWN: DIM, Condition.RETIRED: DIM}
_BY_SIDE = (PURPLE, RED, PINK)
"""Side 0 is the largest, so red goes to side 1, which is usually the one that has been cut off."""
_OUT_OF_CONTACT = (Condition.GONE, Condition.STALLED, Condition.CUT_OFF)


def of_status(status: Status) -> str:
    """Return the colour of a member's status. Red is for members that are out of contact, as they are often the cause.

    Any other trouble is amber, and harmless transitions such as a restart are blue.
    """
    if not status.is_trouble:
        return _HARMLESS.get(status.condition, BLUE)
    if status.is_majority or status.condition not in _OUT_OF_CONTACT:
        return AMBER
    return RED if status.side is None else _BY_SIDE[status.side % len(_BY_SIDE)]


def badge(color: str) -> str:
    """Return the style for dark text on a colour. Reverse video also shows on a terminal without colours."""
    return f"bold reverse {color} on {BACKGROUND}"
