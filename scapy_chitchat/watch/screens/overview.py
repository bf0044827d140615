# SPDX-License-Identifier: GPL-2.0-or-later
"""The first screen: a cluster's ongoing problems, its members and its events."""

from collections.abc import Sequence
from typing import cast

from scapy_chitchat.analysis.event_log import Entry
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.watch import rows
from scapy_chitchat.watch.backend.recent_events import is_routine
from scapy_chitchat.watch.backend.snapshot import ClusterView
from scapy_chitchat.watch.backend.verdict import Level
from scapy_chitchat.watch.screens import header
from scapy_chitchat.watch.screens.base import TableScreen
from scapy_chitchat.watch.screens.key_bar import Hint
from scapy_chitchat.watch.screens.node import OneNode, PeerScreen
from scapy_chitchat.watch.widgets.table import HEADER_HEIGHT


class Overview(TableScreen):
    """Shows what is wrong right now, and who is affected."""

    TABLES = (rows.MEMBERS, rows.EVENTS)
    IS_FIRST = True

    def __init__(self) -> None:
        super().__init__()
        self._members, self._events = self.tables.values()
        self._event_rows = rows.EventRows()
        self._shows_all_events = False

    def show_contents(self, cluster: ClusterView) -> None:
        """Update the summary and both tables, and divide the screen's height between them."""
        width, height = self.size
        self.summary.show(header.summary(cluster, self.names, width, max_lines=max(height // 5, 1)))

        member_count = len(cluster.members.current())
        member_rows = rows.members(cluster, self.names)
        former = len(member_rows) - member_count
        self._members.show(member_rows, f"Members ({member_count:,})", f"{former:,} former" if former > 0 else "")
        members_height = self._members_height(member_count, len(member_rows))
        self._members.styles.height = members_height
        self._show_events(cluster, room=self.body_height - members_height - HEADER_HEIGHT)

    def _members_height(self, member_count: int, row_count: int) -> int:
        """Make room for all members if we can. Former ones only get what is left of the upper half."""
        half = self.body_height // 2
        wanted = max(HEADER_HEIGHT + member_count, min(HEADER_HEIGHT + row_count, half))
        for_events = half if self.active is self._events else max(self.body_height // 5, min(HEADER_HEIGHT + 3, half))
        return max(min(wanted, self.body_height - for_events), HEADER_HEIGHT + 1)

    def _show_events(self, cluster: ClusterView, room: int) -> None:
        app, table = self.watch_app, self._events
        entries = [entry for entry in app.snapshot.events if entry.events[0].cluster_id == cluster.state.cluster_id]
        wants_all = self._shows_all_events or table.filter or table.search
        is_in_trouble = cluster.verdict.level in (Level.PROBLEM, Level.WARNING)
        routine_rows = room // 8 if is_in_trouble else room // 3  # In an incident, the other events need the space.
        shown = entries if wants_all else _without_older_routine(entries, room, routine_rows)
        hidden = len(entries) - len(shown)
        event_rows = self._event_rows.rows(shown, cluster, app.clock, self.size.width, self.names)
        table.show(event_rows, f"Events ({len(shown):,})", f"{hidden:,} older routine hidden" if hidden else "")

    def hints(self) -> list[Hint]:
        """Return the hints for the active table."""
        problems = Hint("p", "problems")
        if self.active is self._events:
            routine = "hide routine" if self._shows_all_events else "show all"
            is_revealed = self._events.filter or self._events.search
            toggle = [] if is_revealed else [Hint("enter", routine)]
            return [*toggle, Hint("tab", "members", priority=1), problems]
        return [Hint("enter", "open"), Hint("l", "peers", priority=5), Hint("tab", "events", priority=4), problems]

    def action_open(self) -> None:
        """Open the member under the cursor. Among the events, show or hide the routine ones."""
        if self.active is self._events:
            self._shows_all_events = not self._shows_all_events
            self.refresh_rows()
        elif member := self._members.current:
            self.app.push_screen(OneNode(cast(ChitchatId, member.key)))

    def action_peers(self) -> None:
        """Show the peers of the member under the cursor."""
        member = self._members.current
        if member and self.active is self._members:
            self.app.push_screen(PeerScreen(cast(ChitchatId, member.key)))
        else:
            super().action_peers()


def _without_older_routine(entries: Sequence[Entry], room: int, at_least: int) -> list[Entry]:
    """Keep only the latest routine entries: ``at_least`` that many, or more if the others don't fill ``room``."""
    routine = [index for index, entry in enumerate(entries) if is_routine(entry.events[0])]
    notable_count = len(entries) - len(routine)
    kept = max(at_least, room - notable_count, 0)
    hidden = set(routine[: max(len(routine) - kept, 0)])
    return [entry for index, entry in enumerate(entries) if index not in hidden]
