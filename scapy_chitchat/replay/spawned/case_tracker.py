# SPDX-License-Identifier: GPL-2.0-or-later
"""Follows which case each message of a replay belongs to, and notices cases that can't be kept on one node."""

from scapy_chitchat.capture import Datagram
from scapy_chitchat.capture.generated_cases import CasePlace, is_generated_case, place_in_case

_SPLIT = "the messages of a case may have gone to different nodes"


class CaseTracker:
    """Takes the messages in the order in which they are sent, except for mutations."""

    def __init__(self) -> None:
        self._previous: CasePlace | None = None
        self._positions: dict[tuple[int, object], int] = {}
        """For each capture and each case in it, the position of the latest message."""
        self._has_alternating_cases = False
        self._without_comments = 0
        self._has_equal_times = False
        self._previous_frame = 0

    def continues_case(self, datagram: Datagram) -> bool:
        """Return True if a message belongs to the same case as the one before it."""
        previous, place = self._previous, place_in_case(datagram)
        is_later_frame = datagram.frame > self._previous_frame
        self._previous, self._previous_frame = place, datagram.frame
        if place is None:
            self._without_comments += is_generated_case(datagram) and not datagram.comment
            return False
        is_continued = previous is not None and previous.case == place.case and previous.position < place.position
        self._has_equal_times |= place.is_by_time and place == previous and is_later_frame
        # The position only goes back if a loop begins the case again.
        has_begun = self._positions.get((datagram.capture, place.case), place.position) < place.position
        self._has_alternating_cases |= has_begun and not is_continued
        self._positions[datagram.capture, place.case] = place.position
        return is_continued

    def end_case(self) -> None:
        """Note that a mutation has come between two messages."""
        self._previous = None

    def warnings(self) -> list[str]:
        """Return the reasons why a fresh node for each case may have meant several."""
        warnings = []
        if self._has_alternating_cases:
            warnings.append(f"{_SPLIT}, because they alternate with others: join files with mergecap -a")
        if self._without_comments > 1:
            warnings.append(
                f"{_SPLIT}, because they have lost the comments that name their case: use the original pcapng file"
            )
        if self._has_equal_times:
            warnings.append(f"{_SPLIT}, because their times don't show where each case begins: use the original files")
        return warnings
