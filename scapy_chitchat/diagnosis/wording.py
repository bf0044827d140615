# SPDX-License-Identifier: GPL-2.0-or-later
"""Put episodes into words. A rule gives one of these functions its details; the episode comes last, when it is shown.

An episode that is over is told in the past tense. ``describe`` adds how long it lasted and how it ended.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Literal

from scapy_chitchat.cluster import Event
from scapy_chitchat.cluster.exchanges import LATE_AFTER
from scapy_chitchat.cluster.lifetimes import Absence
from scapy_chitchat.cluster.liveness import MILLISECOND, SECOND
from scapy_chitchat.cluster.outages import Split
from scapy_chitchat.cluster.reachability import Loner, Stray
from scapy_chitchat.diagnosis.episode import Episode, Words
from scapy_chitchat.diagnosis.problem import ProblemKind, duration, listed, names, short, side
from scapy_chitchat.net import shell
from scapy_chitchat.net.text import counted
from scapy_chitchat.wire.protocol import DIGEST_PANICS_ABOVE

CHECKS: dict[ProblemKind, str] = {
    "split": "the network and the firewalls between the sides",
    "dead": "the process and its log",
    "unreachable": "the process and its log, then the network",
    "not-ready": "the log, and that the metastore is READY and can be reached",
    "same-name": "the node_id in their configurations",
    "stuck": "its largest value on the node itself (Quickwit: /api/v1/cluster)",
    "digest-limit": "how many dead nodes the digests still name",
    "bad-address": "its advertise address",
    "paused": "CPU limits, memory and disk of the host",
    "lossy": "firewalls, MTU and receive buffers",
    "alone": "the seeds, and the way to them",
    "apart": "the seeds and the cluster_id",
    "behind": "which keys change so often",
    "ignored": "the chitchat versions of the nodes",
    "other-cluster": "the seeds and the cluster_id",
    "slow": "CPU limits and load, then the network",
    "restarted": "the log of the previous start",
    "removed": "why the old pod ended, and why the new one started late",
}
"""What to check first after a problem or a warning, by its kind."""

_TELL_THEIR_END = frozenset(
    ("split", "dead", "unreachable", "paused", "restarted", "removed", "address-taken", "apart")
)
"""The kinds whose own sentence says how long they lasted and how they ended."""
_ENDINGS = {
    "": ", and ended without a restart",
    "recovered": ", and ended without a restart",
    "restarted": ", and ended with a restart",
    "gone": ", until the node was gone",
    "unknown": " or longer: the capture does not show its end",
}
_MTU = ": IP fragments may be dropped, or the MTU is too small."


def describe(episode: Episode) -> Words:
    """Return all that is said about an episode, including its consequences, its length and its end."""
    text, evidence, command, check = episode.words(episode)
    if episode.not_ready:
        cause = "Without it" if len(episode.nodes) == 1 and episode.kind != "split" else "Meanwhile"
        text += f" {cause}, {counted(len(episode.not_ready), 'node')} turned NOT_READY."
        evidence = [*evidence, f"the key readiness of {names(episode.not_ready)} turned NOT_READY"]
    if episode.is_sum:
        text += f" That happened {len(episode.spans):,} times, for {_about(episode.length)} in all."
    elif episode.until and episode.length and episode.kind not in _TELL_THEIR_END:
        text += f" That lasted {_about(episode.length)}{_ENDINGS[episode.ending]}."
    if episode.severity != "note":
        check = check or f"Check {CHECKS.get(episode.kind, 'the logs')}."
    return Words(text, evidence, command, "" if episode.severity == "note" else check)


def _about(nanoseconds: int) -> str:
    return f"about {max(1, round(nanoseconds / SECOND))} s" if nanoseconds < 120 * SECOND else duration(nanoseconds)


def _verb(episode: Episode, forms: str, subjects: int = 0) -> str:
    """Return the form of a verb for an episode, from ``forms`` such as ``is/are/was/were`` or ``has/have/had``.

    ``subjects``: their number, if they are not the nodes of the episode.
    """
    one, several, *past = forms.split("/")
    is_one = (subjects or len(episode.nodes)) == 1
    if episode.until is None:
        return one if is_one else several
    return past[0] if is_one else past[-1]


def _was(subjects: Sequence[object]) -> str:
    return "was" if len(subjects) == 1 else "were"


def _only(nodes: Sequence[str]) -> str:
    """Return the option ``--node`` for a command if there is a single node, or else an empty text."""
    return f" --node {shell.quote(nodes[0])}" if len(nodes) == 1 else ""


def _timeline(kinds: str, episode: Episode) -> str:
    return f"timeline --kind {kinds}{_only(episode.nodes)}"


def _read_from(sender: str) -> str:
    return f"read --from {shell.quote(sender)}"


def _frame(event: Event) -> str:
    return "end of the capture" if event.frame is None else f"frame {event.frame}"


def _addresses(event: Event) -> str:
    return names(event.addresses) if isinstance(event.addresses, list) else "?"


def _number(value: object) -> int:
    return value if isinstance(value, int) else 0


# --- nodes that are gone ---


def command_for(absences: Sequence[Absence], *, was_judged: bool) -> str:
    """Return the command that shows absences: the verdicts of others if there are any, or else the node's messages."""
    first, nodes = absences[0], _only(sorted({absence.node_id for absence in absences}))
    if first.lived and was_judged:
        return f"timeline --kind dead,silent{nodes}"
    return _read_from(first.node_id) if first.stood_still else f"state --wide{nodes}"


def _downtime(absences: Sequence[Absence]) -> str:
    """Return the length of ended absences: ``4.2 s``, ``up to 4.2 s`` or ``at least 4.2 s``."""
    longest = max(absences, key=lambda absence: absence.length(0))
    limit = "at least " if not longest.lived or longest.unwatched else "up to " if len(absences) > 1 else ""
    return f"{limit}{duration(longest.length(0))}"


def _with_downtime(absences: Sequence[Absence]) -> str:
    """Return the end of a sentence about nodes that have successors; empty if they were gone before the capture."""
    if any(absence.length(0) >= SECOND // 10 for absence in absences):
        return f", with a downtime of {_downtime(absences)}"
    return ", without downtime" if all(absence.lived for absence in absences) else ""


def gone(group: Sequence[Absence], witness: str | None, live: int, command: str, episode: Episode) -> Words:
    """Describe nodes that stopped together. ``witness``: the only captured node, if it may be cut off itself."""
    first, nodes = group[0], sorted({absence.node_id for absence in group})
    has_returned = first.until is not None and first.ending == "came-back"
    who = names(nodes if has_returned else sorted({f"{each.node_id} ({each.address})" for each in group}))
    length = duration(max(absence.length(episode.end) for absence in group))
    if not first.lived:
        length = f"at least {length}"
    was = _verb(episode, "has been/have been/was/were", len(nodes))
    fatal = sorted({absence.fatal for absence in group} - {""})
    if episode.kind == "paused":
        text = f"{who} stalled for {length}, and went on without a restart."
    elif first.fatal:
        text = f"{who} {was} gone for {length}, since a message that makes nodes panic ({first.fatal})."
    elif witness:
        heard = "has not heard" if episode.until is None else "did not hear"
        text = f"{short(witness)} {heard} {names(nodes)} for {length}: one side stopped, or was cut off."
    elif first.ending == "forgotten":
        text = f"{who} {was} gone for {length}, and then left the digests: crashed, cut off or scaled down."
    elif episode.until is None:
        text = f"{who} {was} gone for {length}: crashed, cut off or scaled down."
    else:
        text = f"{who} {was} gone for {length}, and came back: stalled, or cut off."
    evidence = f"the heartbeat of {names(nodes)} did not rise in any digest, but that of {counted(live, 'node')} did"
    check = "Check the log for a panic: the process may still run, and needs a restart." if fatal else ""
    return Words(text, [evidence, *fatal], command, check)


def gone_often(absences: Sequence[Absence], command: str, episode: Episode) -> Words:
    """Describe a node that was gone several times, and went on each time."""
    did = "stalled" if episode.kind == "paused" else "was gone"
    return Words(
        f"{names(episode.nodes)} {did} {len(absences):,} times, for {_downtime(absences)}.",
        [f"its heartbeat did not rise for {duration(absence.length(0))}" for absence in absences[:3]],
        command,
    )


def _restart_words(text: str, absences: Sequence[Absence], episode: Episode, check: str = "") -> Words:
    evidence = [
        f"{short(absence.node_id)} started again {_downtime([absence])} after it was last heard" for absence in absences
    ]
    return Words(text, evidence, _timeline("restarted", episode), check)


def restarted(absences: Sequence[Absence], episode: Episode) -> Words:
    """Describe the restarts of a calm rollout."""
    often = f" {len(absences):,} times" if len(episode.nodes) == 1 < len(absences) else ""
    text = f"{names(episode.nodes)} restarted{often}{_with_downtime(absences)}."
    return _restart_words(text, absences, episode)


def restarted_late(absences: Sequence[Absence], episode: Episode) -> Words:
    """Describe nodes that were gone for long, and then restarted."""
    text = f"{names(episode.nodes)} {_was(episode.nodes)} gone for {_downtime(absences)}, and then restarted."
    return _restart_words(text, absences, episode)


def restarted_badly(absences: Sequence[Absence], episode: Episode) -> Words:
    """Describe a node that restarted often, or without a higher generation_id."""
    often = f" {len(absences):,} times" if len(absences) > 1 else ""
    step = min(absence.generation_step for absence in absences)
    why = check = ""
    if step == 0:
        why = " with the generation_id that it had before: others ignore it at first"
    elif step < 0:
        why, check = " with a lower generation_id than before, which Quickwit ignores", "Check its clock."
    text = f"{names(episode.nodes)} restarted{often}{why}. It was gone for {_downtime(absences)}."
    return _restart_words(text, absences, episode, check)


def crash_loop(starts: Sequence[int], generations: int, episode: Episode) -> Words:
    """Describe a crash loop. ``starts`` has the times of its restarts, or 0 for those that are unknown."""
    times = f"{'at least ' if episode.from_start else ''}{len(starts):,} times"
    within = f", within {duration(starts[-1] - starts[0])}" if all(starts) else ""
    was, has = _verb(episode, "is/are/was"), "has " if episode.until is None else ""
    return Words(
        f"{names(episode.nodes)} {was} in a crash loop: it {has}restarted {times}{within}.",
        [f"the digests name {generations:,} earlier generations"],
        f"state --wide{_only(episode.nodes)}" if episode.from_start else _timeline("restarted", episode),
    )


def replaced(absences: Sequence[Absence], successors: Sequence[str], command: str, episode: Episode) -> Words:
    """Describe pods that were replaced. Each of the ``absences`` ends with the start of a successor."""
    return Words(
        f"{names(episode.nodes)} {_was(absences)} replaced by {names(successors)}{_with_downtime(absences)}.",
        ["they are pods of one Deployment, and the new ones started when the others ended"],
        command,
    )


def told_to_end(command: str, episode: Episode) -> Words:
    """Describe nodes that announced their end."""
    text = f"{names(episode.nodes)} {_was(episode.nodes)} told to end."
    return Words(text, ["the key ingester.status announced it"], command)


def moved(old: str, new: str, episode: Episode) -> Words:
    """Describe nodes that have left the cluster ``old`` for the cluster ``new``."""
    has, refuse = _verb(episode, "has/have/had"), _verb(episode, "refuse/refuse/refused")
    return Words(
        f"{names(episode.nodes)} {has} the cluster_id {short(new)}, no longer {short(old)}: "
        f"the other nodes {refuse} them.",
        [f"the heartbeats of {counted(len(episode.nodes), 'node')} rise in cluster {short(new)}"],
        _timeline("joined,bad-cluster", episode),
    )


# --- nodes that do not hear each other ---


def split(found: Split, episode: Episode) -> Words:
    """Describe a cluster that is or was partitioned into groups of nodes that do not hear each other."""
    between = f"between {listed(map(side, found.sides[::-1]))}"
    if found.lost_from is not None:
        between = f"from {side(found.sides[found.lost_from])} to {side(found.sides[1 - found.lost_from])}"
    text = f"The cluster is partitioned: messages {between} are lost."
    if episode.until is not None:
        length = duration((found.until or episode.until) - found.since)
        text = f"The cluster was partitioned for {length}, and healed: messages {between} were lost."
    evidence = f"frame {found.frame}: the heartbeats of each side rise, but not in the digests of the other"
    return Words(text, [evidence], "timeline --kind split")


def strangers(found: Split, cluster_id: str, episode: Episode) -> Words:
    """Describe groups with the same cluster_id that do not know each other, or did not until they met."""
    groups, evidence = listed(map(side, found.sides)), [f"frame {found.frame}: no digest named nodes of both"]
    if episode.until is None:
        text = f"{groups} do not know each other, although all have the cluster_id {short(cluster_id)}."
        return Words(text, evidence, "state")
    why = f" when {names(found.joined_by)} joined" if found.joined_by else ""
    text = f"Clusters became one{why}: {groups} did not know each other before."
    return Words(text, evidence, f"timeline --kind alive{_only(found.joined_by)}")


def alone(loners: Sequence[Loner], episode: Episode) -> Words:
    """Describe nodes that have the same seeds, and know no other node or only each other."""
    first, who, command = loners[0], names(episode.nodes), _read_from(loners[0].node_id)
    seeds = sorted(first.seeds)
    if not seeds:
        whom, whose = ("itself", "its seed") if len(loners) == 1 else ("themselves", "their seeds")
        talks, leads = _verb(episode, "talks/talk/talked"), _verb(episode, "leads/lead/led")
        text = f"{who} {talks} only to {whom}: {whose} {leads} back."
        return Words(text, ["all that it sends comes back"], command)
    if first.knows_others:
        state, asked = f"{_verb(episode, 'knows/know/knew')} only each other", sum(first.seeds.values())
    else:
        state, asked = f"{_verb(episode, 'is/are/was/were')} alone", sum(sum(each.seeds.values()) for each in loners)
    answers = _verb(episode, "never answers/never answer/did not answer", len(seeds))
    return Words(
        f"{who} {state}: {names(seeds)} {answers}.", [f"{counted(asked, 'message')} without an answer"], command
    )


# --- readiness ---


def not_ready(episode: Episode) -> Words:
    """Describe nodes that gossip, but are NOT_READY."""
    text = f"{names(episode.nodes)} {_verb(episode, 'gossips/gossip/gossiped')}, but "
    if episode.until is None and not episode.is_sum:
        length = f"{'up to ' if len(episode.nodes) > 1 else ''}{duration(episode.length)}"
        text += f"{_verb(episode, 'has/have/had')} been NOT_READY for {length}."
    else:
        text += f"{_verb(episode, 'is/are/was/were')} NOT_READY."
    evidence = f"the key readiness {_verb(episode, 'is/is/was')} NOT_READY"
    return Words(text, [evidence], f"timeline --key readiness{_only(episode.nodes)}")


def ingester_failed(episode: Episode) -> Words:
    """Describe indexers whose ingester has failed."""
    has, was = _verb(episode, "has/has/had"), _verb(episode, "is/is/was")
    return Words(
        f"The ingester of {names(episode.nodes)} {has} failed: ingester.status {was} failed.",
        [f"the newest version of the key ingester.status {was} failed"],
        f"timeline --key ingester.status --key readiness{_only(episode.nodes)}",
        "Check the log, and the disk of the write-ahead log.",
    )


# --- keys and digests that do not spread ---


def stuck(event: Event, lacking: int, episode: Episode) -> Words:
    """Describe a node with a key-value that fits no datagram. Other nodes lack so many of its versions."""
    sent, who = _number(event.from_version_excluded), names(episode.nodes)
    versions = f"version {sent + 1:,} reaches" if lacking == 1 else f"versions {sent + 1:,} to {sent + lacking:,} reach"
    text = f"{who} has a key-value that fits no datagram: its {versions} no other node."
    if episode.until is not None:
        text = f"{who} had a key-value that fit no datagram: its changes reached no other node."
    evidence = f"{_frame(event)}: others send nothing above version {sent:,}, although there is more"
    if episode.ending == "recovered":
        return Words(
            text, [evidence], _timeline("stuck,changed,deleted", episode), "Check which key it changed at the end."
        )
    return Words(text, [evidence], _timeline("stuck", episode))


def lagging(versions: int, episode: Episode) -> Words:
    """Describe a node whose changes reach no other node in time."""
    changes, spreads = _verb(episode, "changes/change/changed"), _verb(episode, "spreads/spreads/spread")
    are = _verb(episode, "are/are/were")
    return Words(
        f"{names(episode.nodes)} {changes} its keys faster than gossip {spreads} them: all others {are} at least "
        f"{counted(versions, 'version')} behind.",
        ["no digest has the version that it had itself five rounds before"],
        f"state --wide{_only(episode.nodes)}",
    )


def many_changes(changes: int, episode: Episode) -> Words:
    """Describe a node that changes its keys so many times a second."""
    did = _verb(episode, "changes/change/changed")
    return Words(
        f"{names(episode.nodes)} {did} its keys {changes:,} times a second: each change goes to every node.",
        [f"its max_version rises by {changes:,} a second"],
        _timeline("changed", episode),
    )


def large_digest(events: Sequence[Event], episode: Episode) -> Words:
    """Describe digests that nearly fill a datagram."""
    largest = max(events, key=lambda event: _number(event.bytes))
    return Words(
        f"The digest {_verb(episode, 'has/has/had')} {_number(largest.bytes):,} bytes: above {DIGEST_PANICS_ABOVE:,} "
        "nodes can panic and fall silent. Shorten their node_ids, or set all nodes to protocol V1 if they can read it "
        "(chitchat 0.12).",
        [f"{_frame(largest)}: a digest with {_number(largest.entries):,} entries"],
        "timeline --kind digest-near-limit",
    )


def unsent_answers(first: Event, times: int, episode: Episode) -> Words:
    """Describe answers that were too large for a datagram."""
    return Words(
        f"Answers of {names(episode.nodes)} did not fit a datagram and were not sent.",
        [f"{_frame(first)}: the first of {times:,}"],
        "timeline --kind oversized-answer",
    )


# --- names, addresses and cluster_ids ---


def same_name(event: Event, has_come_back: bool, episode: Episode) -> Words:
    """Describe two live nodes with one node_id. ``has_come_back``: the first was gone when the second started."""
    have, are = _verb(episode, "have/have/had"), _verb(episode, "are/are/were")
    text = f"Two live nodes {have} the node_id {names(episode.nodes)}: they {are} at {_addresses(event)}."
    check = ""
    if has_come_back:
        text += " The first was silent and got a successor, but has come back."
        check = "Check whether the first one should still run."
    return Words(text, [f"{_frame(event)}: the heartbeats of both rise"], _timeline("same-name", episode), check)


def shared_address(event: Event, episode: Episode) -> Words:
    """Describe two live nodes that advertise one address."""
    advertise, reaches = _verb(episode, "advertises/advertise/advertised"), _verb(episode, "reaches/reaches/reached")
    return Words(
        f"{names(episode.nodes)} both {advertise} {_addresses(event)}: a message to it {reaches} only one of them.",
        [f"{_frame(event)}: the heartbeats of both rise"],
        "timeline --kind odd-address",
        "Check who assigned the address twice.",
    )


def odd_address(event: Event, episode: Episode) -> Words:
    """Describe a node that advertises an address at which no other node can reach it."""
    advertises, cannot = _verb(episode, "advertises/advertise/advertised"), _verb(episode, "cannot/cannot/could not")
    return Words(
        f"{names(episode.nodes)} {advertises} {_addresses(event)}, where others {cannot} reach it: {short(event.why)}.",
        [f"{_frame(event)}: a digest with this address"],
        _timeline("odd-address", episode),
    )


def stray(found: Stray, episode: Episode) -> Words:
    """Describe a node that nobody reaches, because it advertises another address than the one from which it sends."""
    sends, reaches = _verb(episode, "sends/send/sent"), _verb(episode, "reaches/reaches/reached")
    advertises = _verb(episode, "advertises/advertise/advertised")
    return Words(
        f"{short(found.node_id)} {sends} from {found.address}, but {advertises} {found.advertised}: "
        f"nobody {reaches} it there.",
        ["it gets answers, and answers no request itself"],
        _read_from(found.address),
    )


def addresses_taken(events: Sequence[Event], _: Episode) -> Words:
    """Describe nodes that have the addresses of nodes that are gone."""
    nodes, before = [each.node_id or "" for each in events], [str(each.earlier_node_id) for each in events]
    text = f"{names(nodes)} have addresses now that {names(before)} had."
    if len(events) == 1:
        text = f"{short(nodes[0])} has the address {_addresses(events[0])} now, which {short(before[0])} had."
    evidence = [f"{_frame(each)}: {short(each.node_id)} sends from {_addresses(each)}" for each in events]
    return Words(text, evidence, "timeline --kind address-taken")


def refused(first: Event, times: int, other: str | None, is_alone: bool, episode: Episode) -> Words:
    """Describe nodes whose Syns were refused by nodes of the cluster ``other``, which is None if it is unknown."""
    cluster = "another cluster" if other is None else f"cluster {short(other)}"
    knows = f", and {_verb(episode, 'knows/know/knew')} no other node" if is_alone else ""
    return Words(
        f"{names(episode.nodes)} of cluster {short(first.cluster_id)} sent Syns to nodes of {cluster}{knows}.",
        [f"{_frame(first)}: the first of {times:,} refusals"],
        _timeline("bad-cluster", episode),
    )


# --- messages that are lost or late ---

Way = tuple[str, str, int, int]
"""The node_ids of a sender and a receiver, and two counts of the requests between them."""


def _ways(ways: Sequence[Way], first: str, second: str) -> list[str]:
    """Return a line for each way. ``first`` and ``second`` say what its two counts are."""
    return [f"{short(source)} to {short(to)}: {one:,} {first}, {two:,} {second}" for source, to, one, two in ways]


def ignored(ways: Sequence[Way], episode: Episode) -> Words:
    """Describe nodes that cannot read protocol V1. ``ways`` counts the unanswered and the answered requests."""
    senders, answers = sorted({source for source, *_ in ways}), _verb(episode, "answers/answer/answered")
    return Words(
        f"{names(episode.nodes)} {answers} no Syn of {names(senders)}: these Syns use protocol V1, which nodes before "
        "chitchat 0.12 cannot read.",
        _ways(ways, "requests unanswered", "answered"),
        f"read --type Syn --to {shell.quote(episode.nodes[0])}",
    )


Fate = Literal["lost", "lost-or-answers", "large-lost", "unread"]
"""What is known of requests without an answer."""


def lost(
    share: float | None, fate: Fate, ends: tuple[list[str], set[str], set[str]], ways: Sequence[Way], episode: Episode
) -> Words:
    """Describe lost messages. ``share``: None for all. ``ways`` counts the unanswered and the answered requests.

    ``ends`` has the nodes that the links have in common, the nodes that send to them, and those to which they send.
    """
    nodes, senders, receivers = ends
    here, there = side(nodes), side(sorted(senders | receivers))
    way = f"from {there} to {here}" if senders else f"from {here} to {there}"
    if senders and receivers:
        way = f"between {here} and {there}"
    much = "All messages" if share is None else f"{share:.0%} of the messages"
    are = _verb(episode, "are/are/were")
    texts = {
        "lost": f"{much} {way} {are} lost.",
        "lost-or-answers": f"{much} {way} {are} lost, or their answers.",
        "large-lost": f"Large messages {way} {are} lost (heartbeats arrive, keys do not){_MTU}",
        "unread": f"{much} {way} {_verb(episode, 'arrive/arrive/arrived')}, but {are} not read.",
    }
    command = f"timeline --kind unanswered,not-read --node {shell.quote(nodes[0])}"
    return Words(texts[fate], _ways(ways, "requests unanswered", "answered"), command)


def too_large(is_from: bool, ways: Sequence[Way], episode: Episode) -> Words:
    """Describe nodes from or to which only small messages pass. ``ways`` counts lost and late large requests."""
    are = _verb(episode, "are/are/were")
    fate = f"lost, while small ones {_verb(episode, 'pass/pass/passed')}{_MTU}"
    if sum(late for *_, late in ways) > sum(count for _, _, count, _ in ways):
        fate = f"late, while small ones {are} not."
    return Words(
        f"Large messages {'from' if is_from else 'to'} {names(episode.nodes)} {are} {fate}",
        _ways(ways, "of the last large requests unanswered", "answered late"),
        _timeline("unanswered,not-read", episode),
    )


def slow(seconds: float, usual: float, times: Sequence[tuple[str, str, float]], episode: Episode) -> Words:
    """Describe a slow node or link. ``times`` has a node that answers, the node that asks, and the response time."""
    answers = _verb(episode, "answers/answer each other/answered/answered each other")
    take = _verb(episode, "take/take/took")
    return Words(
        f"{names(episode.nodes)} {answers} slowly: {_milliseconds(seconds)}, "
        f"where other nodes {take} {_milliseconds(usual)}.",
        [f"{short(source)} to {short(to)}: {_milliseconds(time)}" for source, to, time in times],
        _read_from(episode.nodes[0]),
    )


def late_in_bursts(share: float, ways: Sequence[Way], episode: Episode) -> Words:
    """Describe bursts of late answers. ``ways`` counts the late answers and all answers."""
    who = names(episode.nodes)
    place = f"{who} or its network" if len(episode.nodes) == 1 else f"The traffic of {who}"
    return Words(
        f"{place} {_verb(episode, 'is/is/was')} slow in bursts: {share:.0%} of the answers took over "
        f"{LATE_AFTER // MILLISECOND} ms.",
        _ways(ways, "answers late", "in all"),
        _read_from(episode.nodes[0]),
    )


def _milliseconds(seconds: float) -> str:
    return f"{seconds * 1000:,.{1 if seconds < 0.01 else 0}f} ms"
