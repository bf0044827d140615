# SPDX-License-Identifier: GPL-2.0-or-later
"""The screen that explains the keys, the states and the columns."""

from rich.text import Text
from textual.app import ComposeResult
from textual.binding import Binding
from textual.widgets import Footer

from scapy_chitchat.watch.screens.key_bar import Hint, KeyBarScreen
from scapy_chitchat.watch.style import colors
from scapy_chitchat.watch.widgets.text_pane import TextPane

_MOVING = {
    "↑ ↓  j k": "move the cursor",
    "PgUp PgDn": "move by a page",
    "g G": "first or last row",
    "< >": "scroll left or right",
    "Tab": "switch to the other table",
}
_SCREENS = {
    "Enter": "open a node or a peer",
    "l": "list the node's peers",
    "p": "all problems, with advice",
    "c": "next cluster",
    "Esc q": "go back; q also quits",
    "Ctrl-C": "quit from any screen",
}
_TABLES = {
    "/": "search",
    "n N": "next or previous match",
    "f": "filter the rows",
    "Esc": "clear search and filter",
    "s S": "sort by next column, reverse",
    "Enter": "show or hide routine events",
}
_PLAYBACK = {
    "Space": "pause (capturing continues)",
    "w": "save the latest frames",
    "← →": "skip 5 s, or 30 with Shift",
    "t": "go to a time",
    "e": "go to the end",
}
_COLORS = {
    "red": (colors.RED, "gone, stalled or cut off"),
    "purple": (colors.PURPLE, "cut off, on another side of a partition (pink is a third)"),
    "amber": (colors.AMBER, "in trouble but still gossiping, or suspected of being dead"),
    "blue": (colors.BLUE, "harmless so far, such as a node that is starting"),
    "green": (colors.GREEN, 'healthy, or "live" if its readiness wasn\'t captured'),
    "gray": (colors.DIM, "unknown, or no longer a member"),
}
_COLUMNS = {
    "FOR": "how long the capture has shown the node in this state",
    "SEEN ALIVE BY": "how many of the other nodes consider it alive",
    "RESTARTS": "how often it restarted during the capture",
    "BEHIND": "the most versions of its keys that any other node is missing",
    "PHI": "the highest suspicion that any other node has of it",
    "KEYS": "8+ means at least 8, because some weren't captured",
    "AVG BEATS/S": "its average heartbeat rate, while it is still gossiping",
}
_KEY_WIDTH = 11
_LEFT_WIDTH = 39
_TERM_WIDTH = 15


class Help(KeyBarScreen):
    """Shows the help, which scrolls if the terminal is small."""

    BINDINGS = [Binding("space", "app.pause"), Binding("p", "app.problems"), Binding("e", "app.end")]

    def compose(self) -> ComposeResult:
        """Yield the text and the footer."""
        pane = TextPane("Help")
        pane.show(_help_text())
        yield pane
        yield Footer()

    def on_resize(self) -> None:
        """Fill the footer, now that its width is known."""
        self.show_hints([Hint("escape", "back"), Hint("j", "down"), Hint("k", "up")])


def _help_text() -> Text:
    lines = [
        *_side_by_side(_section("Screens", _SCREENS), _section("In the focused table", _TABLES)),
        Text(),
        *_side_by_side(_section("Moving around", _MOVING), _section("Playback", _PLAYBACK)),
        Text(),
        *_section("Columns", _COLUMNS, _TERM_WIDTH),
        Text(),
        Text("Colors of members", "bold"),
        *(Text.assemble((name.ljust(_TERM_WIDTH), color), meaning) for name, (color, meaning) in _COLORS.items()),
    ]
    return Text("\n").join(lines)


def _section(heading: str, entries: dict[str, str], term_width: int = _KEY_WIDTH) -> list[Text]:
    lines = (Text.assemble((term.ljust(term_width), colors.ACCENT), meaning) for term, meaning in entries.items())
    return [Text(heading, "bold"), *lines]


def _side_by_side(left: list[Text], right: list[Text]) -> list[Text]:
    return [Text.assemble(one, " " * (_LEFT_WIDTH - len(one)), other) for one, other in zip(left, right, strict=True)]
