# SPDX-License-Identifier: GPL-2.0-or-later
"""Turns what we saw of a node that we own into the list of lines that decides whether the replay passes.

A sweep fails if it couldn't test something. If the user's own choice is the reason, such as a time limit, that is only
a warning.
"""

from collections.abc import Iterator
from enum import Enum, auto
from typing import NamedTuple

from scapy_chitchat.capture.mutation_labels import REBUILT_NOTE
from scapy_chitchat.replay.messages import MessageStream
from scapy_chitchat.replay.spawned.live_test import LiveTest, Progress
from scapy_chitchat.replay.spawned.mutated_keys import MutatedKeys
from scapy_chitchat.replay.spawned.node import SpawnedNode
from scapy_chitchat.replay.spawned.restarts import RestartingChannel
from scapy_chitchat.util.text import counted, without_middle

SHARED_NODES = "they shared nodes, which can hide bugs in code that reads only one"
"""Follows the number of simulated members in a summary."""

_MAX_LISTED = 3
_MAX_KEY_LENGTH = 40


class Kind(Enum):
    """What a line means for the replay."""

    FAILURE = auto()
    """The exit code is 1, and the line is in the result's ``failures``."""
    UNTESTED = auto()
    """The line is in the result's ``warnings``. It's also a UserWarning, since a test may never read those."""
    NOTE = auto()
    """The line is only in the result's ``warnings``."""


class Line(NamedTuple):
    """One line of the verdict."""

    kind: Kind
    text: str


def verdict_lines(node: SpawnedNode, channel: RestartingChannel | None, messages: MessageStream) -> Iterator[Line]:
    """Yield the verdict so far. ``channel``: None without ``--each``."""
    for stop in node.stops:
        if stop.cause.is_known:
            yield Line(Kind.NOTE, f"known: {stop.describe()}")
        elif stop.cause.is_of_crate and channel:  # --known needs --each
            yield Line(Kind.FAILURE, f"a bug in chitchat itself, which --known crate accepts: {stop.describe()}")
        else:
            yield Line(Kind.FAILURE, stop.describe())
    if count := sum(stop.messages for stop in node.stops if not stop.cause.is_known):
        yield Line(Kind.FAILURE, f"{counted(count, 'message')} stopped the node")
    if node.has_missed_round:  # many tests turn off their node's gossip on purpose
        yield Line(Kind.NOTE, "no gossip round was seen after the last message, so the node may not have reacted yet")
    if not channel:
        return

    for warning in channel.split_cases():
        yield Line(Kind.UNTESTED, warning)
    frame = channel.first_reused_version
    if frame is not None and not messages.plan.rewriting.fill_gaps:  # that renumbers keys, and rules out --fresh
        advice = "if these are separate cases, add --fresh to give each its own node"
        yield Line(Kind.UNTESTED, f"the node ignored a key in frame {frame}, because it reuses a version: {advice}")
    is_sweep = channel.last_mutation is not None
    if is_sweep:
        yield from _sweep_lines(channel, messages)
    yield from _live_test_lines(channel.live_test, is_sweep=is_sweep)


def _sweep_lines(channel: RestartingChannel, messages: MessageStream) -> Iterator[Line]:
    test, tally = channel.live_test, messages.tally
    is_closest_case_fatal = test.cause and not test.cause.is_known and test.culprit is test.cases[0]
    has_several = tally.sent.total() > 1  # a single mutation tells us nothing about the unchanged message
    if has_several and (channel.keys.fatal_control or is_closest_case_fatal):
        reason = "because the mutation closest to it did: try the message on its own, with --fresh"
        yield Line(Kind.FAILURE, f"your message may crash the node without any change, {reason}")

    is_cut_short = tally.ended_early or tally.sent.total() == messages.plan.max_messages
    if is_cut_short:
        yield Line(Kind.UNTESTED, "the sweep was cut short, so any later mutations weren't tested")
    yield from _key_lines(channel.keys, Kind.UNTESTED if is_cut_short else Kind.FAILURE)


def _key_lines(keys: MutatedKeys, kind: Kind) -> Iterator[Line]:
    for hidden in keys.hidden_by_known_causes():
        reason = "because a known cause stopped the node every time: sweep a message that doesn't trigger it"
        yield Line(kind, f"the sweep didn't test {_listed(hidden)}, {reason}")
    if ignored := keys.ignored():
        if keys.confirmed.isdisjoint(ignored):  # the sweep may be about another field
            kind = Kind.UNTESTED
        advice = f"include the mutations whose labels say '{REBUILT_NOTE}', or sweep such a message"
        yield Line(kind, f"the sweep didn't test {_listed(ignored)}, which no node stored: {advice}")


def _listed(keys: list[str]) -> str:
    names = [repr(without_middle(key, _MAX_KEY_LENGTH)) for key in keys[:_MAX_LISTED]]
    if len(keys) > _MAX_LISTED:
        names.append("…")
    return f"{counted(len(keys), 'key')} ({', '.join(names)})"


def _live_test_lines(test: LiveTest, *, is_sweep: bool) -> Iterator[Line]:
    """Yield what the live test has left untested. Its stops are recorded with all the others."""
    if test.has_leftovers:
        advice = "which can hide a later case: start it without seeds"
        yield Line(Kind.UNTESTED, f"a peer gave the node members from earlier cases, {advice}")
    if test.never_live:
        members = counted(test.never_live, "member")
        yield Line(Kind.FAILURE, f"the node ignored the keys or the heartbeats of {members} in the live test")

    if test.cause and test.cause.is_known:
        if len(test.cases) > 1 or (test.progress is Progress.FINISHED and not test.culprit):
            advice = "leave out the cases that trigger it"
            text = f"a known cause cut part of the live test short, so it may hide others: {advice}"
            yield Line(Kind.FAILURE if is_sweep else Kind.UNTESTED, text)
    elif test.cause:
        if test.culprit and len(test.cases) > 1:
            advice = "to list every bug, run 'fuzz run --capture FILE' with your real gossip"
            yield Line(Kind.FAILURE, f"other cases may fail too: {advice}")
    elif test.progress is Progress.NO_ROUND:
        reason = "because the node had no gossip round: shorten its interval"
        yield Line(Kind.UNTESTED, f"the members never became live, {reason}")
    elif test.progress is Progress.UNFINISHED and test.cases:
        members = "some of the members" if test.survived else "the members"
        yield Line(Kind.UNTESTED, f"{members} weren't tested while live, because the replay ended early")


def survival_lines(test: LiveTest) -> Iterator[str]:
    """Yield the lines of the summary that say how many members the node has survived, if it has."""
    if test.cause or not test.survived:
        return
    yield f"survived    {counted(test.survived, 'member')} that became live and went silent"
    if test.has_shared_nodes:
        yield f"            {SHARED_NODES}"
