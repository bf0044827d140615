# SPDX-License-Identifier: GPL-2.0-or-later
"""A screen that chooses which keys Textual's footer shows, so that the most useful ones fit on a narrow terminal."""

from dataclasses import replace
from typing import NamedTuple

from textual.binding import ActiveBinding
from textual.screen import Screen

from scapy_chitchat.watch.style import colors

_KEY_NAMES = {"slash": "/", "escape": "esc", "left": "←", "right": "→"}
"""How to show the keys that Textual has other names for."""
_MARGIN = 2
"""The spaces after each hint."""


class Hint(NamedTuple):
    """A key in the footer."""

    key: str
    """Textual's name for the key."""
    label: str
    priority: int = 0
    """If not all hints fit, those with the lowest numbers are chosen first."""


class KeyBarScreen(Screen[None]):
    """The base of all screens."""

    # Footer(compact=True) looks much the same, but restyles each key after mounting it, which doubles its CPU time.
    DEFAULT_CSS = f"""
    KeyBarScreen Footer {{ background: {colors.BAR}; }}
    KeyBarScreen Footer FooterKey .footer-key--key {{ color: {colors.ACCENT}; padding: 0; }}
    KeyBarScreen Footer FooterKey .footer-key--description {{ padding: 0 {_MARGIN} 0 1; }}
    """

    def __init__(self) -> None:
        super().__init__()
        self._hints: list[Hint] = []

    def show_hints(self, hints: list[Hint]) -> None:
        """Put as many of these hints into the footer as there is room for."""
        room = self.size.width + _MARGIN  # the last hint doesn't need its margin
        chosen = set()
        for hint in sorted(hints, key=lambda hint: hint.priority):
            width = len(_KEY_NAMES.get(hint.key, hint.key)) + 1 + len(hint.label) + _MARGIN
            if width <= room:
                chosen.add(hint)
                room -= width
        fitting = [hint for hint in hints if hint in chosen]
        if fitting != self._hints:
            self._hints = fitting
            self.refresh_bindings()

    @property
    def active_bindings(self) -> dict[str, ActiveBinding]:
        """The bindings for the footer. Textual doesn't use this to handle key presses, so the other keys still work."""
        bindings = super().active_bindings
        shown = {}
        for key, label, _ in self._hints:
            if key in bindings:
                binding = replace(
                    bindings[key].binding, description=label, key_display=_KEY_NAMES.get(key, key), show=True
                )
                shown[key] = bindings[key]._replace(binding=binding)
        return shown
