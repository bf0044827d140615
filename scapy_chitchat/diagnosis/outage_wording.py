# SPDX-License-Identifier: GPL-2.0-or-later
"""Put outages into words, as wording.py does for the other episodes."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Sequence
from itertools import accumulate

from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.diagnosis.episode import Episode, Span, Words, total_length, union
from scapy_chitchat.diagnosis.history import Outage, OutageHistory
from scapy_chitchat.diagnosis.problem import duration, extent, how_often, names, short
from scapy_chitchat.diagnosis.roles import Role
from scapy_chitchat.diagnosis.wording import (
    CRASHES_OR_ROLLOUTS,
    EITHER_SIDE,
    STALLED_OR_CUT_OFF,
    node_option,
    read_from,
    timeline,
    verb,
)
from scapy_chitchat.util.text import counted

_IF_NO_ROLLOUT = "If this wasn't a rollout, check the logs of the processes that exited."


def _length(outages: Sequence[Outage]) -> str:
    """Return a length that is true of each outage: ``4.2 s``, ``4.2 s to 9.0 s`` or ``at least 4.2 s``."""
    if _is_partly_unseen(outages):
        return f"at least {duration(min(each.length for each in outages))}"
    return extent([each.length for each in outages], duration)


def _total(nanoseconds: int, outages: Sequence[Outage]) -> str:
    """Return a duration that was calculated from these outages: ``4.2 s`` or ``at least 4.2 s``."""
    return f"at least {duration(nanoseconds)}" if _is_partly_unseen(outages) else duration(nanoseconds)


def _is_partly_unseen(outages: Sequence[Outage]) -> bool:
    """Return whether any of the outages began before the capture, or overlaps a gap in it."""
    return any(outage.from_start or outage.length < outage.end - outage.since - SECOND for outage in outages)


def _timed(outages: Sequence[Outage]) -> list[Outage]:
    """Return the outages that lasted for a measurable time."""
    return [each for each in outages if each.length >= SECOND // 10]


def _vacancy(history: OutageHistory, outages: Sequence[Outage]) -> str:
    """Return a sentence about the service that was without a node for longest; empty if each always had one."""
    by_role: defaultdict[Role, list[Outage]] = defaultdict(list)
    for outage in _timed(outages):
        by_role[history.roles.of(outage.member)].append(outage)
    vacancies = [(0, "", "")]
    for group in by_role.values():
        by_service: Counter[str] = Counter()
        for span in _spans(group):
            vacant, service = history.roles.vacancy(group[0].member, *span)
            by_service[service] += vacant
        vacancies += [(vacant, service, _total(vacant, group)) for service, vacant in by_service.items()]
    vacant, service, length = max(vacancies)
    return f" For {length}, no {short(service)} node was seen in service." if vacant >= SECOND else ""


def _spans(outages: Sequence[Outage]) -> list[Span]:
    return union((each.since, each.since + each.length) for each in outages)


def _most_at_once(outages: Sequence[Outage]) -> int:
    steps = sorted(step for each in outages for step in ((each.since, 1), (each.end, -1)))
    return max(accumulate(change for _, change in steps))


def _role_counts(history: OutageHistory, outages: Sequence[Outage]) -> str:
    """Return a sentence for each role of some nodes that ended: how many ended, started and stayed in service."""
    by_role: defaultdict[Role, list[Outage]] = defaultdict(list)
    for outage in outages:
        by_role[history.roles.of(outage.member)].append(outage)
    text = ""
    for group in by_role.values():
        role, ended, started, fewest = history.turnover.count([each.member for each in group])
        who = counted(ended, f"{short('+'.join(sorted(role)))} node") if role else counted(ended, "node")
        text += f" {who}{'' if role else ' of unknown role'} left and {started:,} joined"
        is_over = all(each.outcome == "replaced" for each in group)
        if is_over and (fewest or not role) and (short_for := total_length(_spans(group))) >= SECOND:
            missing = f"up to {most:,} nodes" if (most := _most_at_once(group)) > 1 else "1 node"
            length = _total(short_for, _timed(group))
            text += f". For {length}, {'this role' if role else 'the cluster'} was {missing} short"
        if fewest:
            text += f", with at least {fewest:,} in service throughout"
        text += "."
    return text


def _silent(node_ids: Sequence[str]) -> str:
    return f"no digest showed a new heartbeat for {names(node_ids, len(node_ids))}"


def gone(command: str, history: OutageHistory, group: Sequence[Outage], episode: Episode) -> Words:
    """Describe nodes that fell silent. ``command``: the subcommand that shows more."""
    fatal = group[0].member.fatal if all(each.member.fatal for each in group) else ""
    who = names(sorted({f"{each.member.node_id} ({each.member.address})" for each in group}))
    text = f"{who} {verb(episode, 'has/have/had')} been gone for {_length(group)}"
    if episode.until is not None:
        text = (
            f"{names(episode.nodes)} {verb(episode, 'is/are/was/were')} gone for {_length(group)} and then came back."
        )
        check = STALLED_OR_CUT_OFF
    elif fatal:
        text += f", following a message that makes nodes panic ({fatal})."
        check = "Check the log for a panic. Even if the process is still running, it needs a restart."
    elif all(each.member.announced for each in group):
        text += f", after an announced shutdown.{_vacancy(history, group)}"
        check = "Check why no new pod has started."
    else:
        is_listed = "is" if len(episode.nodes) == 1 else "are"
        text += f" and {is_listed} no longer listed in the digests." if episode.is_dropped else "."
        subject = "it has crashed, is cut off or was" if len(group) == 1 else "they have crashed, are cut off or were"
        check = f"Check whether {subject} {'' if group[0].member.lived else 'replaced or '}scaled down."
    if any(each.start for each in group):
        text += _role_counts(history, group)
    evidence = [f"{_silent(episode.nodes)}, while other nodes' heartbeats kept increasing", fatal]
    return Words(text, list(filter(None, evidence)), command + node_option(episode.nodes), check)


def too_few_younger(successors: int, history: OutageHistory, group: Sequence[Outage], episode: Episode) -> Words:
    """Describe nodes that ended before the capture, when younger nodes can only account for some of them."""
    words = gone("state --wide", history, [outage._replace(start=None) for outage in group], episode)
    count = f"With only {counted(successors, 'younger node')}, a single rollout can't explain all {len(group):,}."
    return words._replace(text=f"{words.text} {count}")


def gone_or_replaced(_: OutageHistory, __: Sequence[Outage], episode: Episode) -> Words:
    """Describe nodes that ended at an unknown time, so that younger ones may or may not be their successors."""
    they = "it is missing, or a younger node has replaced it"
    if len(episode.nodes) > 1:
        they = f"some are missing, or {len(episode.nodes):,} younger nodes have replaced them"
    return Words(
        f"{names(episode.nodes)} left before the capture. Either {they}.",
        [_silent(episode.nodes)],
        "state --wide",
        "Check whether this was a rollout. If not, look for a crash, a network fault or a scale-down.",
    )


def not_heard(command: str, group: Sequence[Outage], episode: Episode) -> Words:
    """Describe capturing nodes that miss so many others that they may be cut off themselves."""
    heard = verb(episode, "has not heard/have not heard/did not hear")
    text = f"{names(episode.nodes)} {heard} from {names(episode.others)} for {_length(group)}."
    return Words(text, [_silent(episode.others)], command, EITHER_SIDE)


def not_heard_or_replaced(command: str, group: Sequence[Outage], episode: Episode) -> Words:
    """Describe a capturing node that doesn't hear its only peer, and is young enough to have replaced it."""
    words = not_heard(command, group, episode)
    return words._replace(check=f"{EITHER_SIDE} If the cluster has only one node, this may be a rollout.")


def stalled(_: OutageHistory, group: Sequence[Outage], episode: Episode) -> Words:
    """Describe nodes that did nothing for some time."""
    text = f"{names(episode.nodes)} stalled for {_length(group)}, then resumed without restarting."
    return Words(text, ["the heartbeat increased at less than half its normal rate"], read_from(episode.nodes[0]))


def _restart_words(text: str, restarts: Sequence[Outage], episode: Episode) -> Words:
    """Return the words of restarts, with evidence for each, and a sentence if generation_ids did not rise."""
    check = _IF_NO_ROLLOUT
    if kept := sorted({each.member.node_id for each in restarts if each.start is each.member}):
        text += f" The generation_id of {names(kept)} stayed the same."
        check = "Use a higher generation_id on every start, or the node's peers will ignore it at first."
    if lower := sorted({each.member.node_id for each in restarts if each.has_bad_id}.difference(kept)):
        text += f" {names(lower)} came back without a higher generation_id."
        check = "Check the clock: Quickwit ignores a node that restarts with a lower generation_id."
    counts = Counter(each.member.node_id for each in restarts)
    evidence = [f"the digests show {counted(count, 'restart')} of {short(name)}" for name, count in counts.items()]
    evidence += [f"{short(each.member.node_id)} was silent for {_length([each])}" for each in _timed(restarts)]
    return Words(text, evidence, timeline("joined,restarted", episode), check)


def restarted(history: OutageHistory, restarts: Sequence[Outage], episode: Episode) -> Words:
    """Describe restarts. Their length is stated only if the capture shows that of each."""
    counts = Counter(each.member.node_id for each in restarts)
    text = f"{names(list(counts))} restarted"
    if max(counts.values()) > 1:
        text += f" {how_often(counts.values())}"
    if len(_timed(restarts)) == len(restarts):
        text += f" after {_length(restarts)} of silence"
    return _restart_words(f"{text}.{_vacancy(history, restarts)}", restarts, episode)


def restarted_often(history: OutageHistory, outages: Sequence[Outage], episode: Episode) -> Words:
    """Describe nodes that restarted again and again. The last outage of some may last."""
    restarts = [each for each in outages if each.outcome == "restarted"]
    counts = Counter(each.member.node_id for each in restarts)
    silences = dict.fromkeys(counts, 0)
    for restart in restarts:
        silences[restart.member.node_id] += restart.length
    text = f"{names(episode.nodes)} restarted {how_often(counts.values())}"
    if episode.from_start:
        text += ", including restarts before the capture"
    elif min(silences.values()) >= SECOND:
        total = extent(silences.values(), duration)
        if _is_partly_unseen(restarts):
            total = f"at least {duration(min(silences.values()))}"
        text += f", with {total} of silence in total"
    text += f". {CRASHES_OR_ROLLOUTS}"
    if down := [each for each in outages if each.outcome == "gone"]:
        who = names([each.member.node_id for each in down])
        text += f" {who} {verb(episode, 'has/have/had', len(down))} been gone again for {_length(down)}."
    return _restart_words(text + _vacancy(history, outages), restarts, episode)


def replaced(history: OutageHistory, ends: Sequence[Outage], episode: Episode, remark: str = "") -> Words:
    """Describe nodes that ended while others started in their roles."""
    when = "" if any(each.member.lived for each in ends) else " before the capture"
    text = f"{names(episode.nodes)} left{when}.{remark}{_role_counts(history, ends)}{_vacancy(history, ends)}"
    check = "If this wasn't a rollout or a scale-down, check whether the old nodes have crashed or are cut off."
    return Words(text, [_silent(episode.nodes)], "state --wide", check)


def replaced_often(history: OutageHistory, ends: Sequence[Outage], episode: Episode) -> Words:
    """Describe roles in which also the new nodes ended."""
    words = replaced(history, ends, episode, f" They included new nodes as well as old ones. {CRASHES_OR_ROLLOUTS}")
    return words._replace(check=_IF_NO_ROLLOUT)


def shut_down(_: OutageHistory, __: Sequence[Outage], episode: Episode) -> Words:
    """Describe nodes that announced their end. That proves SIGTERM, and not why it was sent."""
    text = f"{names(episode.nodes)} left after an announced shutdown."
    return Words(text, ["the ingester.status key announced the shutdown"], f"state --wide{node_option(episode.nodes)}")


def draining(history: OutageHistory, drains: Sequence[Outage], episode: Episode) -> Words:
    """Describe a node that ran on after it had announced its shutdown."""
    was = verb(episode, "has been/have been/was")
    return Words(
        f"{names(episode.nodes)} {was} shutting down for {_length(drains)}.{_vacancy(history, drains)}",
        ["the ingester.status key announced the shutdown, but the heartbeat kept increasing"],
        f"timeline --key ingester.status{node_option(episode.nodes)}",
        "Check its log, and whether it can upload and publish its splits.",
    )


def moved(old: str, new: str, _: OutageHistory, __: Sequence[Outage], episode: Episode) -> Words:
    """Describe nodes that have left the cluster ``old`` for the cluster ``new``."""
    return Words(
        f"{names(episode.nodes)} changed cluster_id from {short(old)} to {short(new)}.",
        [f"cluster {short(new)} has new heartbeats from {counted(len(episode.nodes), 'node')}"],
        timeline("joined,bad-cluster", episode),
        "Check the cluster_id: nodes reject Syns from another cluster.",
    )
