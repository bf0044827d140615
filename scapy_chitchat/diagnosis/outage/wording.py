# SPDX-License-Identifier: GPL-2.0-or-later
"""Put the episodes from rules.py into words, in the same way as ../wording.py does for the finders.

The helpers that return optional sentences begin them with a space, so that the result can simply be appended.
"""

from collections import Counter
from collections.abc import Iterable, Sequence
from itertools import accumulate

from scapy_chitchat.cluster.base.grouping import grouped
from scapy_chitchat.diagnosis.commands import for_nodes, read_from, timeline
from scapy_chitchat.diagnosis.episode import Episode, Span, Suggestion, Words, total_length, union
from scapy_chitchat.diagnosis.outage.history import Outage, OutageHistory
from scapy_chitchat.diagnosis.outage.roles import UNKNOWN
from scapy_chitchat.diagnosis.problem import duration, extent, how_often
from scapy_chitchat.diagnosis.wording import CRASHES_OR_ROLLOUTS, EITHER_SIDE, STALLED_OR_CUT_OFF, verb
from scapy_chitchat.util.text import counted, names, short
from scapy_chitchat.util.units import SECOND

_IF_NO_ROLLOUT = "If this wasn't a rollout, check the logs of the processes that exited."


# --- nodes that fell silent ---


def gone(command: str, history: OutageHistory, outages: Sequence[Outage], episode: Episode) -> Words:
    """Describe nodes that fell silent, whether or not they came back. ``command`` is the command to suggest."""
    if episode.until is None:
        text, check = _still_gone(history, outages, episode)
    else:
        were = verb(episode, "is/are/was/were")
        text = f"{names(episode.nodes)} {were} gone for {_length(outages)} and then came back."
        check = STALLED_OR_CUT_OFF
    if any(outage.successor for outage in outages):
        text += _role_counts(history, outages)

    evidence = [f"{_no_heartbeat(episode.nodes)}, while other nodes' heartbeats kept increasing"]
    fatal_message = _fatal_message(outages)
    if fatal_message:
        evidence.append(fatal_message)
    return Words(text, evidence, for_nodes(command, episode.nodes), check)


def _still_gone(history: OutageHistory, outages: Sequence[Outage], episode: Episode) -> tuple[str, str]:
    """Return the text and the advice for nodes that haven't come back."""
    labels = {f"{outage.member.node_id} ({outage.member.address})" for outage in outages}
    has = verb(episode, "has/have/had")
    opening = f"{names(sorted(labels))} {has} been gone for {_length(outages)}"

    fatal_message = _fatal_message(outages)
    if fatal_message:
        text = f"{opening}, following a message that makes nodes panic ({fatal_message})."
        return text, "Check the log for a panic. Even if the process is still running, it needs a restart."
    if all(outage.member.announced for outage in outages):
        text = f"{opening}, after an announced shutdown.{_vacancy(history, outages)}"
        return text, "Check why no new pod has started."

    text = f"{opening}."
    if episode.is_dropped:
        are = verb(episode, "is/are/was/were")
        text = f"{opening} and {are} no longer listed in the digests."
    causes = "it has crashed, is cut off or was" if len(outages) == 1 else "they have crashed, are cut off or were"
    removed = "scaled down" if outages[0].member.lived else "replaced or scaled down"
    return text, f"Check whether {causes} {removed}."


def _fatal_message(outages: Sequence[Outage]) -> str:
    """If every node fell silent after a message that makes nodes panic, identify the first such message."""
    if all(outage.member.fatal for outage in outages):
        return outages[0].member.fatal
    return ""


def too_few_younger(successors: int, history: OutageHistory, outages: Sequence[Outage], episode: Episode) -> Words:
    """Describe nodes that ended before the capture, when younger nodes can only account for some of them."""
    without_successors = [outage._replace(successor=None) for outage in outages]
    words = gone("state --wide", history, without_successors, episode)
    younger = counted(successors, "younger node")
    return words._replace(
        text=f"{words.text} With only {younger}, a single rollout can't explain all {len(outages):,}."
    )


def gone_or_replaced(_: OutageHistory, __: Sequence[Outage], episode: Episode) -> Words:
    """Describe nodes that ended at an unknown time, so that younger ones may or may not be their successors."""
    if len(episode.nodes) > 1:
        options = f"some are missing, or {len(episode.nodes):,} younger nodes have replaced them"
    else:
        options = "it is missing, or a younger node has replaced it"
    return Words(
        f"{names(episode.nodes)} left before the capture. Either {options}.",
        [_no_heartbeat(episode.nodes)],
        Suggestion("state --wide"),
        "Check whether this was a rollout. If not, look for a crash, a network fault or a scale-down.",
    )


def not_heard(_: OutageHistory, outages: Sequence[Outage], episode: Episode, command: str = "state --wide") -> Words:
    """Describe capturing nodes that lost touch with so many others that they may be cut off themselves."""
    has_not_heard = verb(episode, "has not heard/have not heard/did not hear")
    text = f"{names(episode.nodes)} {has_not_heard} from {names(episode.others)} for {_length(outages)}."
    return Words(text, [_no_heartbeat(episode.others)], Suggestion(command), EITHER_SIDE)


def not_heard_or_replaced(history: OutageHistory, outages: Sequence[Outage], episode: Episode) -> Words:
    """Describe a capturing node that doesn't hear its only peer, and is young enough to have replaced it."""
    words = not_heard(history, outages, episode)
    return words._replace(check=f"{EITHER_SIDE} If the cluster has only one node, this may be a rollout.")


def stalled(_: OutageHistory, outages: Sequence[Outage], episode: Episode) -> Words:
    """Describe nodes that did nothing for a while."""
    text = f"{names(episode.nodes)} stalled for {_length(outages)}, then resumed without restarting."
    return Words(text, ["the heartbeat increased at less than half its normal rate"], read_from(episode.nodes[0]))


def _no_heartbeat(node_ids: Sequence[str]) -> str:
    return f"no digest showed a new heartbeat for {names(node_ids, len(node_ids))}"


# --- restarts ---


def restarted(history: OutageHistory, restarts: Sequence[Outage], episode: Episode) -> Words:
    """Describe restarts. We only state their length if we know it for all of them."""
    counts = Counter(restart.member.node_id for restart in restarts)
    text = f"{names(list(counts))} restarted"
    if max(counts.values()) > 1:
        text += f" {how_often(counts.values())}"
    if len(_measurable(restarts)) == len(restarts):
        text += f" after {_length(restarts)} of silence"
    return _restart_words(f"{text}.{_vacancy(history, restarts)}", restarts, episode)


def restarted_often(history: OutageHistory, outages: Sequence[Outage], episode: Episode) -> Words:
    """Describe nodes that restarted again and again. Some of them may be down right now."""
    restarts = [outage for outage in outages if outage.outcome == "restarted"]
    counts = Counter(restart.member.node_id for restart in restarts)
    silences = dict.fromkeys(counts, 0)
    for restart in restarts:
        silences[restart.member.node_id] += restart.length

    text = f"{names(episode.nodes)} restarted {how_often(counts.values())}"
    if episode.from_start:
        text += ", including restarts before the capture"
    elif min(silences.values()) >= SECOND:
        text += f", with {_durations(list(silences.values()), restarts)} of silence in total"
    text += f". {CRASHES_OR_ROLLOUTS}"

    down = [outage for outage in outages if outage.outcome == "gone"]
    if down:
        who = names([outage.member.node_id for outage in down])
        has = verb(episode, "has/have/had", len(down))
        text += f" {who} {has} been gone again for {_length(down)}."
    return _restart_words(text + _vacancy(history, outages), restarts, episode)


def _restart_words(text: str, restarts: Sequence[Outage], episode: Episode) -> Words:
    """Add the evidence and the advice for restarts, and point out any generation_id that didn't increase."""
    same_id = {restart.member.node_id for restart in restarts if restart.successor is restart.member}
    lower_id = {restart.member.node_id for restart in restarts if restart.has_bad_id} - same_id
    check = _IF_NO_ROLLOUT
    if same_id:
        text += f" The generation_id of {names(sorted(same_id))} stayed the same."
        check = "Use a higher generation_id on every start, or the node's peers will ignore it at first."
    if lower_id:
        text += f" {names(sorted(lower_id))} came back without a higher generation_id."
        check = "Check the clock: Quickwit ignores a node that restarts with a lower generation_id."

    counts = Counter(restart.member.node_id for restart in restarts)
    evidence = [f"the digests show {counted(count, 'restart')} of {short(name)}" for name, count in counts.items()]
    for restart in _measurable(restarts):
        evidence.append(f"{short(restart.member.node_id)} was silent for {_length([restart])}")
    return Words(text, evidence, timeline("joined,restarted", episode), check)


# --- nodes that left ---


def replaced(history: OutageHistory, outages: Sequence[Outage], episode: Episode, remark: str = "") -> Words:
    """Describe nodes that left while others started in the same roles."""
    when = "" if any(outage.member.lived for outage in outages) else " before the capture"
    text = f"{names(episode.nodes)} left{when}.{remark}"
    text += _role_counts(history, outages)
    text += _vacancy(history, outages)
    check = "If this wasn't a rollout or a scale-down, check whether the old nodes have crashed or are cut off."
    return Words(text, [_no_heartbeat(episode.nodes)], Suggestion("state --wide"), check)


def replaced_often(history: OutageHistory, outages: Sequence[Outage], episode: Episode) -> Words:
    """Describe roles in which the replacements were themselves replaced."""
    words = replaced(history, outages, episode, f" They included new nodes as well as old ones. {CRASHES_OR_ROLLOUTS}")
    return words._replace(check=_IF_NO_ROLLOUT)


def shut_down(_: OutageHistory, __: Sequence[Outage], episode: Episode) -> Words:
    """Describe nodes that announced their shutdown. That proves that they got SIGTERM, but not why."""
    text = f"{names(episode.nodes)} left after an announced shutdown."
    return Words(text, ["the ingester.status key announced the shutdown"], for_nodes("state --wide", episode.nodes))


def draining(history: OutageHistory, drains: Sequence[Outage], episode: Episode) -> Words:
    """Describe a node that kept running after it had announced its shutdown."""
    has_been = verb(episode, "has been/have been/was")
    return Words(
        f"{names(episode.nodes)} {has_been} shutting down for {_length(drains)}.{_vacancy(history, drains)}",
        ["the ingester.status key announced the shutdown, but the heartbeat kept increasing"],
        for_nodes("timeline --key ingester.status", episode.nodes),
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


# --- the effect on roles and services ---


def _vacancy(history: OutageHistory, outages: Sequence[Outage]) -> str:
    """Return a sentence about the service that had no node for longest, unless that was less than a second."""
    vacancies = []
    for group in _by_role(history, _measurable(outages)):
        by_service: Counter[str] = Counter()
        for since, until in _spans(group):
            length, service = history.roles.vacancy(group[0].member, since, until)
            by_service[service] += length
        vacancies += [(length, service, _durations([length], group)) for service, length in by_service.items()]
    length, service, how_long = max(vacancies, default=(0, "", ""))
    if length < SECOND:
        return ""
    return f" For {how_long}, no {short(service)} node was seen in service."


def _role_counts(history: OutageHistory, outages: Sequence[Outage]) -> str:
    """Say for each role how many nodes left, joined and stayed in service."""
    return "".join(_role_count(history, group) for group in _by_role(history, outages))


def _role_count(history: OutageHistory, outages: Sequence[Outage]) -> str:
    """Describe one role: ``2 searcher nodes left and 2 joined, with at least 3 in service throughout``."""
    count = history.turnover.count([outage.member for outage in outages])
    if count.role == UNKNOWN:
        who = counted(count.ended, "node") + " of unknown role"
        whole = "the cluster"
    else:
        role_name = short("+".join(sorted(count.role)))
        who = counted(count.ended, f"{role_name} node")
        whole = "this role"
    text = f" {who} left and {count.started:,} joined"

    is_over = all(outage.outcome == "replaced" for outage in outages)
    may_have_been_empty = count.role != UNKNOWN and not count.fewest  # That case is left to ``_vacancy``.
    time_short = total_length(_spans(outages))
    if is_over and not may_have_been_empty and time_short >= SECOND:
        peak = _max_at_once(outages)
        missing = f"up to {peak:,} nodes" if peak > 1 else "1 node"
        how_long = _durations([time_short], _measurable(outages))
        text += f". For {how_long}, {whole} was {missing} short"
    if count.fewest:
        text += f", with at least {count.fewest:,} in service throughout"
    return f"{text}."


def _by_role(history: OutageHistory, outages: Sequence[Outage]) -> Iterable[list[Outage]]:
    return grouped(outages, lambda outage: history.roles.of(outage.member)).values()


def _max_at_once(outages: Sequence[Outage]) -> int:
    """Return the largest number of outages that were going on at the same time."""
    steps = [(outage.since, +1) for outage in outages] + [(outage.end, -1) for outage in outages]
    return max(accumulate(change for _, change in sorted(steps)))


# --- lengths ---


def _length(outages: Sequence[Outage]) -> str:
    return _durations([outage.length for outage in outages], outages)


def _durations(lengths: Sequence[int], outages: Sequence[Outage]) -> str:
    """Format lengths that were calculated from these outages: ``4.2 s``, ``4.2 s to 9.0 s`` or ``at least 4.2 s``."""
    if any(map(_is_partly_unseen, outages)):
        return f"at least {duration(min(lengths))}"
    return extent(lengths, duration)


def _is_partly_unseen(outage: Outage) -> bool:
    """Return whether an outage began before the capture, or overlaps a gap in it."""
    return outage.from_start or outage.length < outage.end - outage.since - SECOND


def _measurable(outages: Sequence[Outage]) -> list[Outage]:
    """Return the outages that lasted for at least 0.1 s, which is the precision that we print."""
    return [outage for outage in outages if outage.length >= SECOND // 10]


def _spans(outages: Sequence[Outage]) -> list[Span]:
    return union((outage.since, outage.since + outage.length) for outage in outages)
