# SPDX-License-Identifier: GPL-2.0-or-later
"""Finishes a replay to a node whose process we own: runs the live test, and decides what fails the replay.

A sweep only passes on evidence. What it couldn't test is a failure, unless the user's own choice is the reason, such as
a time limit. We call that a *gap*, and warn about it.
"""

from collections.abc import Callable
from contextlib import suppress

from scapy_chitchat.replay.errors import ReplayStoppedError
from scapy_chitchat.replay.messages import MessageStream
from scapy_chitchat.replay.results.restarts import RestartingChannel
from scapy_chitchat.replay.results.spawned_node import Supervision


class SpawnedResults:
    """Puts together what a ``RestartingChannel`` has collected."""

    def __init__(self, channel: RestartingChannel, messages: MessageStream) -> None:
        self.live_test = channel.live_test
        self._channel = channel
        self._messages = messages

    def run_live_test(self, cluster_id: str | None, show_progress: Callable[[str], None]) -> None:
        """Run the live test if there is time for it, and put the node back as it was. Raises ReplayStoppedError."""
        channel, clock = self._channel, self._messages.clock
        if cluster_id is None or not self.live_test.cases or self._messages.tally.ended_early:
            return

        def restart() -> None:
            channel.restart_process()
            channel.spawned.is_fresh = False  # it's about to get the members

        supervision = Supervision(cluster_id, clock.seconds_left(), restart, channel.check_peers, show_progress)
        try:
            channel.spawned.run_live_test(self.live_test, supervision)
        except ReplayStoppedError:
            if not channel.spawned.is_fresh:  # it may have a remote peer, and would go on gossiping our members to it
                with suppress(ReplayStoppedError):
                    channel.restart_process()
            raise
        restart()
        channel.spawned.send(channel.case.messages if channel.case else [])

    def failures(self) -> list[str]:
        """Return the causes that the user hasn't accepted, and what a sweep has failed to test."""
        channel = self._channel
        keys = [] if self._is_input_cut else channel.keys.shortfalls()
        return [*channel.stops.failures(), *keys, *self.live_test.failures(is_sweep=self._is_sweep)]

    def gaps(self) -> list[str]:
        """Return the warnings about what the user's own choices have left untested."""
        gaps = [*self._channel.split_cases(), *self.live_test.gaps(is_sweep=self._is_sweep)]
        if not (self._is_sweep and self._is_input_cut):
            return gaps
        return [
            "the sweep was cut short, so any later mutations weren't tested",
            *self._channel.keys.shortfalls(),
            *gaps,
        ]

    def accepted_stops(self) -> list[str]:
        """Return a line for each known cause for which a message has stopped the node."""
        return self._channel.stops.accepted()

    @property
    def _is_sweep(self) -> bool:
        return self._channel.last_mutation is not None

    @property
    def _is_input_cut(self) -> bool:
        tally = self._messages.tally
        return tally.ended_early or tally.sent.total() == self._messages.plan.max_messages
