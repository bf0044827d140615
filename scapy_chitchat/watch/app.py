# SPDX-License-Identifier: GPL-2.0-or-later
"""The application: it starts on the overview, moves between the screens, and quits."""

import asyncio

from textual.binding import Binding

from scapy_chitchat.watch.backend.snapshot import ClusterView
from scapy_chitchat.watch.backend.verdict import Level
from scapy_chitchat.watch.screens.base import TableScreen
from scapy_chitchat.watch.screens.help import Help
from scapy_chitchat.watch.screens.host import ScreenHost
from scapy_chitchat.watch.screens.node import NodeScreen, OneNode
from scapy_chitchat.watch.screens.overview import Overview
from scapy_chitchat.watch.screens.problems import Problems
from scapy_chitchat.watch.style import colors


def _urgency(cluster: ClusterView) -> tuple[bool, int]:
    """Rank clusters in trouble first, and then larger ones. A node with a wrong cluster ID mustn't take over."""
    is_stray = len(cluster.state.nodes) == 1 and any(problem.kind == "other-cluster" for problem in cluster.problems)
    is_in_trouble = cluster.verdict.level in (Level.PROBLEM, Level.WARNING)
    return is_in_trouble and not is_stray, len(cluster.state.nodes)


class WatchApp(ScreenHost):
    """The terminal application of ``scapy-chitchat watch``."""

    ENABLE_COMMAND_PALETTE = False
    CSS = f"""
    Screen {{ background: {colors.BACKGROUND}; color: {colors.TEXT}; overflow: hidden; }}
    #title {{ background: {colors.BAR}; }}
    """
    BINDINGS = [
        Binding("q", "back_or_quit"),
        Binding("escape", "back_out", priority=True),
        Binding("ctrl+c", "quit", priority=True),
        Binding("question_mark", "help"),
    ]
    _has_user_chosen_cluster = False

    def on_mount(self) -> None:
        """Open the first screen. Textual also calls the base class's handler."""
        self.push_screen(Overview())

    def interrupt(self) -> None:
        """End the application from a signal handler. Raises KeyboardInterrupt if it is not running."""
        try:
            loop = asyncio.get_running_loop()
        except RuntimeError:
            raise KeyboardInterrupt from None
        loop.call_soon_threadsafe(self.exit)

    def show(self) -> None:
        """Draw the top screen again, with the current snapshot."""
        if self.is_running and isinstance(self.screen, TableScreen) and self.screen.is_mounted:
            if self.is_on_first_screen and not self._has_user_chosen_cluster:
                self._switch_to_worst_cluster()
            self.screen.refresh_rows()

    def _switch_to_worst_cluster(self) -> None:
        if current := self.cluster:
            worst = max(current, *self.snapshot.clusters, key=_urgency)  # in a tie, the current one stays
            self.cluster_id = worst.state.cluster_id

    def needs_steps(self) -> bool:
        """Return whether the top screen shows how keys spread."""
        return bool(self.screen_stack) and isinstance(self.screen, OneNode)  # a timer can still fire during shutdown

    # --- keys ---

    @property
    def is_on_first_screen(self) -> bool:
        """Whether there is no screen to go back to."""
        return isinstance(self.screen, Overview)

    def action_back_out(self) -> None:
        """Close the prompt, clear the filter and the search, or close the screen: whichever applies first."""
        screen = self.screen
        has_backed_out = isinstance(screen, TableScreen) and screen.back_out()
        if not has_backed_out and not self.is_on_first_screen:
            self.pop_screen()
        self.say("")

    def action_back_or_quit(self) -> None:
        """Close the screen, or quit if it is the first one."""
        if self.is_on_first_screen:
            self.exit()
        else:
            self.pop_screen()

    def action_help(self) -> None:
        """Open the help, or close it again."""
        if isinstance(self.screen, Help):
            self.pop_screen()
        else:
            self.push_screen(Help())

    def action_problems(self) -> None:
        """Show all problems, including past ones."""
        if not isinstance(self.screen, Problems):
            self.push_screen(Problems())

    def action_cluster(self) -> None:
        """Show the next cluster, and close the screens about a node in this one."""
        cluster_ids = [state.cluster_id for state in self.snapshot.states]
        if len(cluster_ids) < 2:
            self.say("No other cluster has been seen.")
            return
        self._has_user_chosen_cluster = True
        self.cluster_id = cluster_ids[(cluster_ids.index(self.cluster_id) + 1) % len(cluster_ids)]
        while any(isinstance(screen, NodeScreen) for screen in self.screen_stack):
            self.pop_screen()
        self.say("")
