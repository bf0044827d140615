# SPDX-License-Identifier: GPL-2.0-or-later
"""Put outages into words, as wording.py does for the other episodes."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Literal, NamedTuple

from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.cluster.results.member_history import Lifetime
from scapy_chitchat.diagnosis.episode import Episode, Words
from scapy_chitchat.diagnosis.problem import duration, names, short
from scapy_chitchat.diagnosis.wording import only, read_from, timeline, verb
from scapy_chitchat.util.text import counted

CRASH_LOOP = 4
"""The number of restarts in a series that is a crash loop."""
_IS = "is/are/was/were"

Cause = Literal["gone", "unheard", "stalled", "restarted", "shut-down"]
"""``gone``: the outage lasts. ``unheard``: the node went on, and may have been cut off."""


class Outage(NamedTuple):
    """A time in which a node gave no sign of life."""

    member: Lifetime
    cause: Cause
    since: int
    end: int
    """The present time if it lasts."""
    length: int
    """The nanoseconds without the gaps of the capture."""
    from_start: bool = False
    successor: Lifetime | None = None

    @property
    def span(self) -> tuple[Lifetime, int, int]:
        """The generation, the start and the end."""
        return self.member, self.since, self.end

    @property
    def is_replacement(self) -> bool:
        """Whether it ended with the start of a node that has another name."""
        return self.successor is not None and self.successor.node_id != self.member.node_id

    @property
    def has_bad_id(self) -> bool:
        """Whether the node restarted without a higher generation_id."""
        new = self.successor
        return new is not None and not self.is_replacement and new.generation_id <= self.member.generation_id


def _nodes(outages: Iterable[Outage]) -> list[str]:
    return list(dict.fromkeys(each.member.node_id for each in outages))


def _successors(outages: Iterable[Outage]) -> str:
    return names([each.successor.node_id for each in outages if each.successor])


def _length(outages: Sequence[Outage]) -> str:
    """Return the length of outages: ``4.2 s``, ``up to 4.2 s`` or ``at least 4.2 s``."""
    longest, shortest = (extreme(outages, key=lambda each: each.length) for extreme in (max, min))
    if longest.from_start or longest.length < longest.end - longest.since - SECOND:
        return f"at least {duration(longest.length)}"
    differ = longest.length - shortest.length > (0 if longest.successor else 5 * SECOND)
    return f"{'up to ' if differ else ''}{duration(longest.length)}"


def _without(role: str) -> str:
    return f" Meanwhile, {short(role)} had no other node." if role else ""


def gone(is_followed: bool, role: str, command: str, group: Sequence[Outage], episode: Episode) -> Words:
    """Describe nodes that stopped together. ``is_followed``: new nodes started. ``role``: one without a node."""
    first, nodes, check = group[0].member, names(episode.nodes), ""
    who = names(sorted({f"{each.member.node_id} ({each.member.address})" for each in group}))
    text = f"{who} {verb(episode, 'has/have/had')} been gone for {_length(group)}"
    if episode.until is not None:
        text = f"{nodes} {verb(episode, _IS)} gone for {_length(group)}, and came back: stalled, or cut off."
    elif first.fatal:
        text += f", since a message that makes nodes panic ({first.fatal})."
        check = "Check the log for a panic: the process may still run, and needs a restart."
    elif all(each.member.announced for each in group):
        text += f", after an announced shutdown.{_without(role) or ' Pods with higher numbers still run.'}"
        check = "Check why no new pod has started."
    else:
        text += ", and left the digests" if episode.is_dropped else ""
        text += f": crashed, cut off{', replaced' if is_followed else ''} or scaled down."
    evidence = [f"the heartbeat of {nodes} did not rise in any digest, but those of other nodes did", first.fatal]
    return Words(text, list(filter(None, evidence)), command + only(episode.nodes), check)


def not_heard(command: str, group: Sequence[Outage], episode: Episode) -> Words:
    """Describe capturing nodes that miss so many others that they may be cut off themselves."""
    nodes, heard = names(episode.others), verb(episode, "has not heard/have not heard/did not hear")
    text = f"{names(episode.nodes)} {heard} {nodes} for {_length(group)}: one side stopped, or was cut off."
    return Words(text, [f"the heartbeat of {nodes} did not rise in any digest"], command)


def stalled(group: Sequence[Outage], episode: Episode) -> Words:
    """Describe nodes that did nothing for some time."""
    text = f"{names(episode.nodes)} stalled for {_length(group)}, and went on without a restart."
    return Words(text, ["the heartbeat rose by less than half of the rounds"], read_from(episode.nodes[0]))


def _restart_words(text: str, outages: Sequence[Outage], episode: Episode, check: str = "") -> Words:
    evidence = [
        f"{_successors([each])} started {_length([each])} after {short(each.member.node_id)} was last heard"
        for each in outages
        if each.successor and each.member.lived
    ]
    is_replaced = any(each.is_replacement for each in outages)
    evidence = evidence or [f"the digests name {counted(len(outages), 'earlier generation')}"]
    return Words(text, evidence, "state --wide" if is_replaced else timeline("joined,restarted", episode), check)


def rollout(is_guess: bool, outages: Sequence[Outage], episode: Episode) -> Words:
    """Describe calm restarts and replacements. ``is_guess``: nothing but their times connects old and new nodes."""
    restarts, replacements = ([each for each in outages if each.is_replacement == wanted] for wanted in (False, True))
    parts = []
    if nodes := _nodes(restarts):
        parts.append(f"{names(nodes)} restarted{f' {len(restarts):,} times' if len(restarts) > len(nodes) else ''}")
    if nodes := _nodes(replacements):
        was = "may have been" if is_guess else "was" if len(nodes) == 1 else "were"
        parts.append(f"{names(nodes)} {was} replaced by {_successors(replacements)}")
    downtime = ", without downtime" if all(each.member.lived for each in outages) else ""
    if any(each.length >= SECOND // 10 for each in outages):
        downtime = f", with a downtime of {_length(outages)}"
    doubt = " A node that crashed or was cut off looks the same." if is_guess else ""
    return _restart_words(f"{', and '.join(parts)}{downtime}.{doubt}", outages, episode, "Check that it was a rollout.")


def restarted_late(is_guess: bool, role: str, group: Sequence[Outage], episode: Episode) -> Words:
    """Describe nodes whose successors came late, or had no higher generation_id."""
    first, check = group[0], ""
    text = f"{names(episode.nodes)} {verb(episode, _IS)} gone for {_length(group)}"
    if first.is_replacement:
        how = "perhaps replaced, or cut off" if is_guess else "replaced" if role else "replaced, or scaled down and up"
        text += f", until {_successors(group)} started: {how}."
    elif not first.has_bad_id:
        text += ", and then restarted."
    elif first.successor is first.member:
        text += ", and restarted with the generation_id that it had before: others ignore it at first."
    else:
        text, check = f"{text}, and restarted with a lower generation_id, which Quickwit ignores.", "Check its clock."
    return _restart_words(text + _without(role), group, episode, check)


def restarted_often(role: str, outages: Sequence[Outage], episode: Episode) -> Words:
    """Describe a series of restarts or replacements. The last of the ``outages`` may last."""
    restarts, text = [each for each in outages if each.successor], f"{names(episode.nodes)} restarted"
    if episode.kind == "removed":
        text = f"{short(outages[0].member.node_id)} and its successors were replaced"
    elif len(restarts) >= CRASH_LOOP:
        text = (
            f"{names(episode.nodes)} {verb(episode, _IS)} in a crash loop: it {verb(episode, 'has /have /')}restarted"
        )
    text += f" {'at least ' if episode.from_start else ''}{len(restarts):,} times"
    text += f", within {duration(restarts[-1].end - restarts[0].end)}"
    if downtime := sum(each.length for each in restarts):
        text += f", with {duration(downtime)} of downtime in all"
    if any(each.has_bad_id for each in restarts):
        text += ", and without a higher generation_id"
    down = "" if outages[-1].successor else f" It has been gone again for {duration(outages[-1].length)}."
    return _restart_words(f"{text}.{down}{_without(role)}", outages, episode)


def shut_down(_: Sequence[Outage], episode: Episode) -> Words:
    """Describe nodes that announced their end. That proves SIGTERM, and not why it was sent."""
    text = f"{names(episode.nodes)} {verb(episode, _IS)} told to end."
    return Words(text, ["the key ingester.status announced it"], f"state --wide{only(episode.nodes)}")


def draining(role: str, outages: Sequence[Outage], episode: Episode) -> Words:
    """Describe a node that ran on after it had announced its shutdown. ``role``: one without a node."""
    was, takes = verb(episode, "has been/have been/was"), verb(episode, "takes/take/took")
    return Words(
        f"{names(episode.nodes)} {was} shutting down for {_length(outages)}, and {takes} no new data.{_without(role)}",
        ["the key ingester.status announced the shutdown, and the heartbeat went on rising"],
        f"timeline --key ingester.status{only(episode.nodes)}",
        "Check its log, and whether it can upload and publish its splits.",
    )


def moved(old: str, new: str, _: Sequence[Outage], episode: Episode) -> Words:
    """Describe nodes that have left the cluster ``old`` for the cluster ``new``."""
    has, refuse = verb(episode, "has/have/had"), verb(episode, "refuse/refuse/refused")
    return Words(
        f"{names(episode.nodes)} {has} the cluster_id {short(new)}, no longer {short(old)}: "
        f"the other nodes {refuse} {'it' if len(episode.nodes) == 1 else 'them'}.",
        [f"the heartbeats of {counted(len(episode.nodes), 'node')} rose in cluster {short(new)}"],
        timeline("joined,bad-cluster", episode),
    )
