# SPDX-License-Identifier: GPL-2.0-or-later
"""Gives a node time to fail after the last message, since most applications only react in a later gossip round."""

from collections.abc import Callable
from contextlib import suppress

from scapy_chitchat.replay.errors import ReplayStoppedError
from scapy_chitchat.replay.messages import MessageStream
from scapy_chitchat.replay.spawned.node import ReplayControls, SpawnedNode
from scapy_chitchat.replay.spawned.restarts import RestartingChannel
from scapy_chitchat.replay.spawned.stops import Stop


def run_closing_check(
    node: SpawnedNode,
    channel: RestartingChannel | None,
    messages: MessageStream,
    cluster_id: str,
    show_progress: Callable[[str], None],
    *,
    has_failed: bool,
) -> None:
    """Await a gossip round, or run the live test. ``channel``: None without ``--each``. Raises ReplayStoppedError."""
    has_live_test = channel and channel.live_test.cases and not messages.tally.ended_early
    last_case = channel.case.messages if channel and channel.case else []
    # The live test only simulates some of a case's members, and several messages can make any of them live.
    is_single_message = len(last_case) == 1
    is_covered = channel and (node.is_fresh or (has_live_test and is_single_message))
    cause = None if has_failed or is_covered else node.await_round(cluster_id)
    if cause:
        node.stops.add(Stop("the node stopped after the last message", cause))
    if channel and has_live_test:
        _run_live_test(channel, cluster_id, messages.clock.seconds_left(), show_progress)
        if is_single_message or not (has_failed or cause or channel.live_test.cause):  # or it could crash the node
            node.send(last_case)
    elif channel and (cause or node.has_crashed()):
        channel.restart_process()


def _run_live_test(channel: RestartingChannel, cluster_id: str, seconds: float, show: Callable[[str], None]) -> None:
    """Run the live test, and leave a fresh node behind."""
    node = channel.spawned

    def restart() -> None:
        channel.restart_process()
        node.is_fresh = False  # it's about to get the members

    try:
        node.run_live_test(channel.live_test, ReplayControls(cluster_id, seconds, restart, channel.check_peers, show))
    except ReplayStoppedError:
        if not node.is_fresh:  # it may have a remote peer, and would go on gossiping our members to it
            with suppress(ReplayStoppedError):
                channel.restart_process()
        raise
    restart()
