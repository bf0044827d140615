# SPDX-License-Identifier: GPL-2.0-or-later
"""Put episodes into words. A rule gives one of these functions its details; the episode comes last, when it is shown.

An episode that is over gets the past tense. ``describe`` adds how long it lasted, how it ended, and how often it came.
"""

from __future__ import annotations

from collections.abc import Sequence
from operator import attrgetter
from typing import Literal

from scapy_chitchat.cluster import Event
from scapy_chitchat.cluster.base.units import MILLISECOND, SECOND
from scapy_chitchat.cluster.inference.partitions import Split
from scapy_chitchat.cluster.results.reachability import Isolated, Misaddressed
from scapy_chitchat.cluster.traffic.requests import LATE_AFTER
from scapy_chitchat.diagnosis.episode import Episode, Words, total_length
from scapy_chitchat.diagnosis.incidents import OUTAGES, Incident
from scapy_chitchat.diagnosis.problem import (
    ProblemKind,
    duration,
    extent,
    how_often,
    listed,
    milliseconds,
    names,
    short,
    side,
)
from scapy_chitchat.util import shell
from scapy_chitchat.util.text import counted
from scapy_chitchat.wire.protocol import DIGEST_PANICS_ABOVE

CHECKS: dict[ProblemKind, str] = {
    "split": "the network and any firewalls between these nodes",
    "not-ready": "the logs, and make sure the metastore is READY and reachable",
    "same-name": "the node_id in each node's configuration",
    "stuck": "the node itself for its largest value (in Quickwit, see /api/v1/cluster)",
    "digest-limit": "how many dead nodes are still listed in the digests",
    "bad-address": "its advertise address",
    "paused": "the host's CPU limits, memory and disk",
    "lossy": "firewalls, MTU and receive buffers",
    "alone": "that the seeds are correct and reachable",
    "apart": "the seeds and the cluster_id",
    "behind": "which keys are changing so often",
    "ignored": "which version of chitchat each node is running",
    "other-cluster": "the seeds and the cluster_id",
    "slow": "CPU limits and load, then the network",
    "restarted": "the log from the previous run",
}
"""What to check first after a problem or a warning, by its kind."""

STALLED_OR_CUT_OFF = "Check whether the process stalled or was cut off."
"""The advice for a node that was not heard for a while."""
EITHER_SIDE = "Check whether one side stopped or was cut off."
"""The advice for a capturing node that misses many others."""
CRASHES_OR_ROLLOUTS = "This could be due to crashes or rollouts."
"""The two explanations for repeated restarts, which look the same in the gossip."""
_MTU = "Check whether IP fragments are being dropped or the MTU is too small."
_ENDINGS = {"restarted": " It ended with a restart.", "gone": " The node then disappeared."}


def describe(entry: Incident) -> Words:
    """Return all that is said about an entry, including its length, its end and its repeats."""
    main, times = entry.main, entry.times
    text, evidence, command, check = main.words(main)
    if main.has_eased and main.until is None:
        text += " The rate has since dropped, but not to zero."
    for number, other in enumerate(_told_alongside(entry)):
        words = other.words(other)
        opening = "Before that," if other.since < main.since else "After that,"
        text += f" {'Then' if number else opening} {words.text}"
        evidence = [*evidence, *words.evidence]
    if main.not_ready:
        text += f" Meanwhile, {counted(len(main.not_ready), 'node')} became NOT_READY."
        evidence = [*evidence, f"the readiness key changed to NOT_READY on {names(main.not_ready)}"]
    if len(times) > len(main.times):
        text += _repeats(entry)
    elif entry.until and main.kind not in (*OUTAGES, "address-taken", "apart"):
        text += _ending(entry)
    if main.kind in (*OUTAGES, "not-ready"):
        involved = {name for each in entry.episodes for name in (*each.nodes, *each.others)}
        if others := sorted(involved.difference(main.nodes, main.others)):
            text += f" At times, it also involved {names(others)}."
            evidence = [*evidence, f"also involved: {names(others, len(others))}"]
    check = check or f"Check {CHECKS.get(main.kind, 'the logs')}."
    return Words(text, evidence, command, "" if entry.severity == "note" else check)


def _told_alongside(entry: Incident) -> list[Episode]:
    """Return the episodes that an entry describes in addition to its main one.

    A node is ignored right after a restart, so the two times merge into one, and counting repeats would hide either.
    """
    ignored = [episode for episode in entry.episodes if episode.is_ignored]
    if not ignored:
        return []
    restarts = [episode for episode in entry.episodes if episode.kind == "restarted"]
    latest = [max(episodes, key=attrgetter("since")) for episodes in (restarts, ignored) if episodes]
    latest.sort(key=attrgetter("since"))
    return [
        episode for episode in latest if episode.kind != entry.main.kind or episode.is_ignored != entry.main.is_ignored
    ]


def _repeats(entry: Incident) -> str:
    """Return a sentence that counts the times of an entry, and says if they were not all of the same nodes."""
    main, count = entry.main, len(entry.times)
    in_all = f"for a total of {_total_length(entry)}"
    if any(not {*main.nodes} <= {*each.nodes} or each.sides != main.sides for each in entry.episodes):
        return f" These nodes had {count:,} such episodes, {in_all}."
    if any(each.kind != main.kind for each in entry.episodes):
        return f" This was one of {count:,} outages, which lasted {_total_length(entry)} in total."
    return f" This happened {how_often([count])}, {in_all}."


def _ending(entry: Incident) -> str:
    """Return sentences that say how long an entry lasted, unless its own words do, and how it was seen to end."""
    last, length = max(entry.episodes, key=lambda each: each.end), total_length(entry.times)
    has_length = entry.main.kind == "not-ready" and entry.main.words is not ingester_failed
    lasted = _total_length(entry)
    text = f" This lasted {lasted}{' in total' * (len(entry.times) > 1)}." if length and not has_length else ""
    if last.ending == "unknown":
        return f"{text} The capture doesn't show when this stopped."
    return text + (_ENDINGS.get(last.ending, "") if len({*last.nodes, *entry.main.nodes}) == 1 else "")


def _total_length(entry: Incident) -> str:
    """Return how long all episodes of an entry lasted: ``about 40 s`` or ``at least 40.2 s``."""
    length = total_length(entry.times)
    if any(episode.is_partly_unseen or episode.until is None for episode in entry.episodes):
        return f"at least {duration(length)}"
    return _about(length)


def _about(nanoseconds: int) -> str:
    return f"about {max(1, round(nanoseconds / SECOND))} s" if nanoseconds < 120 * SECOND else duration(nanoseconds)


def verb(episode: Episode, forms: str, subjects: int = 0) -> str:
    """Return the form of a verb for an episode, from ``forms`` such as ``is/are/was/were`` or ``has/have/had``.

    ``subjects``: their number, if they are not the nodes of the episode.
    """
    one, several, *past = forms.split("/")
    is_one = (subjects or len(episode.nodes)) == 1
    if episode.until is None:
        return one if is_one else several
    return past[0] if is_one else past[-1]


def node_option(nodes: Sequence[str]) -> str:
    """Return the option ``--node`` for a command if there is a single node, or else an empty text."""
    return f" --node {shell.quote(nodes[0])}" if len(nodes) == 1 else ""


def timeline(kinds: str, episode: Episode) -> str:
    """Return the command that shows these kinds of events about the nodes of an episode."""
    return f"timeline --kind {kinds}{node_option(episode.nodes)}"


def read_from(sender: str) -> str:
    """Return the command that shows the messages of a node."""
    return f"read --from {shell.quote(sender)}"


def with_source_addresses(command: str, sends_from: Sequence[tuple[str, str]]) -> str:
    """Return a command that also selects nodes behind NAT. ``sends_from``: the node_id and source address of each.

    ``--from`` and ``--to`` look up a node_id in digests, which only have the advertised address.
    """
    command += " "  # so that the last argument also ends in a space, and node-1 doesn't match node-10
    for node_id, address in sends_from:
        for option in ("--from", "--to"):
            by_name = f" {option} {shell.quote(node_id)} "
            command = command.replace(by_name, f"{by_name}{option} {shell.quote(address)} ")
    return command.removesuffix(" ")


def _frame(event: Event) -> str:
    return "end of the capture" if event.frame is None else f"frame {event.frame}"


def _addresses(event: Event) -> str:
    return names(event.addresses) if isinstance(event.addresses, list) else "?"


def _number(value: object) -> int:
    return value if isinstance(value, int) else 0


# --- nodes that do not hear each other ---


def split(found: Split, episode: Episode) -> Words:
    """Describe a cluster that is or was partitioned into groups of nodes that do not hear each other."""
    between = f"between {listed(map(side, found.sides[::-1]))}"
    if found.lost_from is not None:
        between = f"from {side(found.sides[found.lost_from])} to {side(found.sides[1 - found.lost_from])}"
    text = f"The cluster is partitioned: messages {between} are being lost."
    if episode.until is not None:
        length = duration((found.until or episode.until) - found.since)
        if episode.from_start:
            length = f"at least {length}"
        end = "and then healed" if found.has_healed else "until one side went silent"
        text = f"The cluster was partitioned for {length} {end}: messages {between} were lost."
    evidence = f"frame {found.frame}: each side's heartbeats are increasing, but not in the other side's digests"
    return Words(text, [evidence], "timeline --kind split")


def strangers(found: Split, cluster_id: str, episode: Episode) -> Words:
    """Describe groups with the same cluster_id that do not know each other, or did not until they met."""
    groups, evidence = (
        listed(map(side, found.sides)),
        [f"frame {found.frame}: no digest listed nodes from more than one group"],
    )
    if not found.has_healed:
        do, have = verb(episode, "do/do/did"), verb(episode, "have/have/had")
        text = f"{groups} {do} not know about each other, although they all {have} cluster_id {short(cluster_id)}."
        return Words(text, evidence, "state")
    why = f" when {names(found.joined_by)} joined" if found.joined_by else ""
    text = f"Separate clusters merged{why}: until then, {groups} did not know about each other."
    return Words(text, evidence, f"timeline --kind alive{node_option(found.joined_by)}")


def alone(isolated: Sequence[Isolated], episode: Episode) -> Words:
    """Describe nodes that have the same seeds, and know no other node or only each other."""
    first, who, command = isolated[0], names(episode.nodes), read_from(isolated[0].node_id)
    seeds = sorted(first.seeds)
    if not seeds:
        whom, whose = ("itself", "its seed") if len(isolated) == 1 else ("themselves", "their seeds")
        talks, points = verb(episode, "talks/talk/talked"), verb(episode, "points/point/pointed")
        text = f"{who} only {talks} to {whom}: {whose} {points} back to {'it' if len(isolated) == 1 else 'them'}."
        return Words(text, ["every message it sends comes back to it"], command)
    if first.knows_others:
        state, asked = f"only {verb(episode, 'knows/know/knew')} about each other", sum(first.seeds.values())
    else:
        state, asked = f"{verb(episode, 'is/are/was/were')} alone", sum(sum(each.seeds.values()) for each in isolated)
    answers = verb(episode, "never answers/never answer/did not answer", len(seeds))
    return Words(f"{who} {state}: {names(seeds)} {answers}.", [f"{counted(asked, 'message')} went unanswered"], command)


# --- readiness ---


def not_ready(episode: Episode, lengths: Sequence[int] = ()) -> Words:
    """Describe nodes that gossip, but are NOT_READY. ``lengths``: for how long each one is, if they are several."""
    text = f"{names(episode.nodes)} {verb(episode, 'is/are/was/were')} gossiping but "
    length = extent(lengths or [episode.length], duration if episode.until is None else _about)
    if episode.is_partly_unseen:
        length = f"at least {duration(min(lengths or [episode.length]))}"
    text += f"{verb(episode, 'has been/have been/was/were')} NOT_READY for {length.replace('to about', 'to')}."
    evidence = f"the readiness key {verb(episode, 'is/is/was')} NOT_READY"
    return Words(text, [evidence], f"timeline --key readiness{node_option(episode.nodes)}", _readiness_advice(episode))


def _readiness_advice(episode: Episode) -> str:
    """Return the advice for nodes that may be waiting for the control plane, or else an empty string."""
    waits = "a starting indexer, janitor or compactor stays NOT_READY until it reaches the control plane"
    if absent := episode.absent_control_planes:
        was = "was" if len(absent) == 1 else "were"
        return f"Check the control plane first: {names(absent)} {was} gone at the time, and {waits}."
    if episode.needs_control_plane:
        return f"Check {CHECKS['not-ready']}. Also, {waits}."
    return ""


def ingester_failed(episode: Episode) -> Words:
    """Describe indexers whose ingester has failed."""
    has, was = verb(episode, "has/has/had"), verb(episode, "is/is/was")
    return Words(
        f'The ingester on {names(episode.nodes)} {has} failed: ingester.status {was} "failed".',
        [f'the latest value of the ingester.status key {was} "failed"'],
        f"timeline --key ingester.status --key readiness{node_option(episode.nodes)}",
        "Check the node's log, and the disk that holds its write-ahead log.",
    )


# --- keys and digests that do not spread ---


def stuck(event: Event, lacking: int, episode: Episode) -> Words:
    """Describe a node with a key-value that fits no datagram. Other nodes lack so many of its versions."""
    sent, who = _number(event.from_version_excluded), names(episode.nodes)
    versions = f"version {sent + 1:,}" if lacking == 1 else f"versions {sent + 1:,} to {sent + lacking:,}"
    text = f"{who} has a value that is too large for a datagram, so its peers can't get {versions}."
    if episode.until is not None:
        text = f"{who} had a value that was too large for a datagram, so its peers couldn't get its changes."
    evidence = f"{_frame(event)}: its peers send nothing after version {sent:,}, although later versions exist"
    if episode.until and episode.ending == "recovered":
        advice = "Check which key it changed just before it recovered."
        return Words(text, [evidence], timeline("stuck,changed,deleted", episode), advice)
    return Words(text, [evidence], timeline("stuck", episode))


def lagging(versions: int, episode: Episode) -> Words:
    """Describe a node whose changes reach no other node in time."""
    changes, can = verb(episode, "changes/change/changed"), verb(episode, "can/can/could")
    are = verb(episode, "are/are/were")
    return Words(
        f"{names(episode.nodes)} {changes} its keys faster than gossip {can} spread them: all its peers {are} at least "
        f"{counted(versions, 'version')} behind.",
        ["no peer's digest has reached the version that the node was at five rounds earlier"],
        f"state --wide{node_option(episode.nodes)}",
    )


def many_changes(changes: int, episode: Episode) -> Words:
    """Describe a node that changes its keys so many times a second."""
    did = verb(episode, "changes/change/changed")
    return Words(
        f"{names(episode.nodes)} {did} its keys {changes:,} times a second, and each change has to reach every node.",
        [f"its max_version increases by {changes:,} per second"],
        timeline("changed", episode),
    )


def large_digest(events: Sequence[Event], episode: Episode) -> Words:
    """Describe digests that nearly fill a datagram."""
    largest = max(events, key=lambda event: _number(event.bytes))
    return Words(
        f"The digest {verb(episode, 'is/is/was')} {_number(largest.bytes):,} bytes long. Above "
        f"{DIGEST_PANICS_ABOVE:,} bytes, nodes can panic and stop gossiping. Use shorter node_ids, or switch to "
        "protocol V1 if all nodes support it (chitchat 0.12 or later).",
        [f"{_frame(largest)}: a digest with {_number(largest.entries):,} entries"],
        "timeline --kind digest-near-limit",
    )


def unsent_answers(first: Event, times: int, episode: Episode) -> Words:
    """Describe missing answers that fill a datagram. The capture may be from the other end of their way."""
    return Words(
        f"Large answers from {names(episode.nodes)} are missing.",
        [f"{_frame(first)}: the first of {times:,} missing answers"],
        "timeline --kind oversized-answer",
        "Check whether they were too large for a datagram or were lost in the network.",
    )


# --- names, addresses and cluster_ids ---


def same_name(event: Event, has_come_back: bool, episode: Episode) -> Words:
    """Describe two live nodes with one node_id. ``has_come_back``: the first was gone when the second started."""
    share = verb(episode, "share/share/shared")
    text = f"Two live nodes, at {_addresses(event)}, {share} the node_id {names(episode.nodes)}."
    check = ""
    if has_come_back:
        text += " The first was silent when the second started, but has come back."
        check = "Check whether the first one should still be running."
    return Words(
        text, [f"{_frame(event)}: both nodes' heartbeats are increasing"], timeline("same-name", episode), check
    )


def shared_address(event: Event, episode: Episode) -> Words:
    """Describe two live nodes that advertise one address."""
    advertise, reaches = verb(episode, "advertises/advertise/advertised"), verb(episode, "reaches/reaches/reached")
    return Words(
        f"{names(episode.nodes)} both {advertise} {_addresses(event)}, so each message only {reaches} one of them.",
        [f"{_frame(event)}: both nodes' heartbeats are increasing"],
        "timeline --kind odd-address",
        "Check how both nodes got the same address.",
    )


def odd_address(event: Event, episode: Episode) -> Words:
    """Describe a node that advertises an address at which no other node can reach it."""
    advertises, cannot = verb(episode, "advertises/advertise/advertised"), verb(episode, "cannot/cannot/could not")
    return Words(
        f"{names(episode.nodes)} {advertises} {_addresses(event)}, where its peers {cannot} reach it "
        f"({short(event.why)}).",
        [f"{_frame(event)}: a digest lists this address"],
        timeline("odd-address", episode),
    )


def misaddressed(found: Misaddressed, episode: Episode) -> Words:
    """Describe a node that nobody reaches, because it advertises another address than the one from which it sends."""
    sends, gets = verb(episode, "sends/send/sent"), verb(episode, "gets/gets/got")
    advertises = verb(episode, "advertises/advertise/advertised")
    return Words(
        f"{short(found.node_id)} {sends} from {found.address} but {advertises} {found.advertised}, "
        f"and nothing sent to that address {gets} through.",
        ["its own requests are answered, but it never answers any"],
        read_from(found.address),
    )


def addresses_taken(events: Sequence[Event], _: Episode) -> Words:
    """Describe nodes that have the addresses of nodes that are gone."""
    nodes, before = [each.node_id or "" for each in events], [str(each.earlier_node_id) for each in events]
    text = f"{names(nodes)} now have addresses that used to belong to {names(before)}."
    if len(events) == 1:
        address = _addresses(events[0])
        text = f"{short(nodes[0])} now has the address {address}, which used to belong to {short(before[0])}."
    evidence = [f"{_frame(each)}: {short(each.node_id)} sends from {_addresses(each)}" for each in events]
    return Words(text, evidence, "timeline --kind address-taken")


def refused(first: Event, times: int, other: str | None, is_alone: bool, episode: Episode) -> Words:
    """Describe nodes whose Syns were refused by nodes of the cluster ``other``, which is None if it is unknown."""
    cluster = "another cluster" if other is None else f"cluster {short(other)}"
    rejected = "a Syn was rejected" if times == 1 else f"the first of {times:,} rejected Syns"
    knows = f" and {verb(episode, 'has/have/had')} no peers" if is_alone else ""
    return Words(
        f"{names(episode.nodes)} (cluster {short(first.cluster_id)}) sent Syns to nodes in {cluster}{knows}.",
        [f"{_frame(first)}: {rejected}"],
        timeline("bad-cluster", episode),
    )


# --- messages that are lost or late ---

Way = tuple[str, str, int, int]
"""The node_ids of a sender and a receiver, the number of failed requests between them, and that of all."""


def _link_words(text: str, ways: Sequence[Way], failure: str = "got no answer") -> Words:
    evidence = [
        f"{short(one)} to {short(other)}: {bad:,} of {count:,} recent requests {failure}"
        for one, other, bad, count in ways
    ]
    source, destination, *_ = max(ways, key=lambda way: way[2])
    return Words(text, evidence, f"{read_from(source)} --to {shell.quote(destination)}")


def ignored(ways: Sequence[Way], episode: Episode) -> Words:
    """Describe nodes that cannot read protocol V1."""
    senders, does = names(sorted({source for source, *_ in ways})), verb(episode, "does/do/did")
    why = "These Syns use protocol V1, which nodes older than chitchat 0.12 can't read"
    return _link_words(f"{names(episode.nodes)} {does} not answer Syns from {senders}. {why}.", ways)


Fate = Literal["lost", "unanswered", "large-lost", "unread"]
"""What is known of requests without an answer."""
Ends = tuple[list[str], set[str], set[str]]
"""The nodes that some links have in common, the nodes that send to them, and those to which they send."""


def _between(ends: Ends) -> str:
    nodes, senders, receivers = ends
    here, there = side(nodes), side(sorted(senders | receivers))
    if senders and receivers:
        return f"between {here} and {there}"
    return f"from {there} to {here}" if senders else f"from {here} to {there}"


def lost(share: float, fate: Fate, ends: Ends, ways: Sequence[Way], episode: Episode) -> Words:
    """Describe this ``share`` of requests without an answer."""
    way, are = _between(ends), verb(episode, "are being/are being/were")
    arrive, do = verb(episode, "arrive/arrive/arrived"), verb(episode, "do/do/did")
    texts = {
        "lost": f"Messages {way} {are} lost: {share:.0%} of the requests {verb(episode, 'get/get/got')} no answer.",
        "unanswered": f"{share:.0%} of the requests {way} {verb(episode, 'get/get/got')} no answer.",
        "large-lost": f"Large messages {way} {are} lost (heartbeats {arrive}, but keys {do} not).",
        "unread": f"{share:.0%} of the requests {way} {arrive} but {verb(episode, 'are/are/were')} not read.",
    }
    return _link_words(texts[fate], ways)._replace(check=_MTU if fate == "large-lost" else "")


def too_large(is_late: bool, ends: Ends, ways: Sequence[Way], episode: Episode) -> Words:
    """Describe links on which only small messages pass promptly."""
    are, get = verb(episode, "are being/are being/were"), verb(episode, "get/get/got")
    fate = f"delayed, while small ones {get} through on time" if is_late else f"lost, while small ones {get} through"
    words = _link_words(
        f"Large messages {_between(ends)} {are} {fate}.", ways, "were large and weren't answered promptly"
    )
    return words._replace(check="" if is_late else _MTU)


def slow(response_time: int, usual: int, answers: Ends, ways: Sequence[Way], episode: Episode) -> Words:
    """Describe a slow node or link. ``answers``: who sent the slow answers to whom."""
    what = f"Answers {_between(answers)} {verb(episode, 'are/are/were')} slow"
    if len(episode.nodes) == 1:
        what = f"{names(episode.nodes)} {verb(episode, 'answers/answer/answered')} slowly"
    others = f"compared with {milliseconds(usual)} for other nodes"
    words = _link_words(f"{what}: a median of {milliseconds(response_time)}, {others}.", ways, "were slow")
    return words._replace(check=f"If distance doesn't explain this, check {CHECKS['slow']}.")


def late_in_bursts(share: float, ways: Sequence[Way], episode: Episode) -> Words:
    """Describe bursts of late answers."""
    who, late = names(episode.nodes), f"{share:.0%} of the answers took over {LATE_AFTER // MILLISECOND} ms"
    place = f"{who} or its network" if len(episode.nodes) == 1 else f"Traffic to or from {who}"
    return _link_words(f"{place} {verb(episode, 'is/is/was')} intermittently slow: {late}.", ways, "were answered late")
