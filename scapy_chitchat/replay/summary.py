# SPDX-License-Identifier: GPL-2.0-or-later
"""Describes the outcome of a replay: what was sent, what was skipped, and why it failed."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from scapy_chitchat.capture.address_filter import names_a_node
from scapy_chitchat.net.addresses import join_address
from scapy_chitchat.node.cluster_guard import ClusterGuard
from scapy_chitchat.records.classes import KeyValueOp
from scapy_chitchat.replay.gaps import GapFinder
from scapy_chitchat.replay.guards import GUARD_REASONS, NAMES_ELSEWHERE, NOT_ITS_CLUSTER, UNREAD_BLOCK
from scapy_chitchat.replay.messages import Messages
from scapy_chitchat.replay.restarts import cluster_id_in, digest_in, has_restarted
from scapy_chitchat.replay.selection import ECHO, INVALID, TOO_LARGE, TRUNCATED
from scapy_chitchat.replay.tally import REFUSED, Tally
from scapy_chitchat.util.text import counted, printable

_LONGEST_EXAMPLE = 100

_ADVICE = {
    NAMES_ELSEWHERE: (
        "the node would gossip with those addresses; use --to-loopback to replace them, or add --allow-remote"
    ),
    UNREAD_BLOCK: "a node might still read them; run it in a network namespace and add --allow-remote",
}
"""What to do about messages that the address guard has skipped."""

_LABELS = {
    NAMES_ELSEWHERE: "with non-loopback addresses",
    NOT_ITS_CLUSTER: "not known to belong to the node's cluster",
    TRUNCATED: "truncated in the capture",
    TOO_LARGE: "too large for an IPv4 datagram",
    INVALID: "invalid",
    REFUSED: "invalid",
}
"""How to display those keys of a ``Tally`` that read badly. The keys can't change, because scripts look them up."""


def summary(tally: Tally, *, to_file: bool, to_node: bool, is_timed: bool) -> Iterator[str]:
    """Yield the lines that say how many messages were sent, skipped and answered."""
    sent = tally.sent.total()
    verb = "written" if to_file else "sent"
    speed = f", {sent / tally.seconds:,.0f} per second" if tally.seconds and not to_file else ""
    yield f"{verb:<11} {counted(sent, 'message')}, {counted(tally.bytes, 'byte')} in {tally.seconds:.2f} s{speed}"
    yield f"            {_counts(tally.sent)}"
    if tally.added:
        yield f"added       {tally.added:,} of them, to fill gaps"
    if tally.skipped and sent:
        yield f"skipped     {_counts(tally.skipped)}"
    if tally.not_selected:
        yield f"unselected  {_counts(tally.not_selected)}"
    if tally.ended_early:
        yield "stopped     before the end of the input"
    if to_node:
        expect = "expects" if tally.wanted == 1 else "expect"
        yield f"answered    {tally.answered:,} of {tally.wanted:,} that {expect} an answer"
        yield f"BadCluster  {tally.answers['BadCluster']:,}"
        yield f"unanswered  {tally.unanswered:,}"
        if tally.dropped:
            yield f"dropped     {tally.dropped:,}"
        if tally.answers[REFUSED]:
            yield f"refused     {counted(tally.answers[REFUSED], 'answer')} that no node would accept"
    if is_timed and not to_file:
        yield f"delay       at most {tally.late * 1000:.1f} ms"


def verified(messages: Messages, members: int, keys: int, *, is_complete: bool = True) -> str:
    """Return the line for a verification that has found these members and keys.

    ``is_complete``: False if something else that the user selected didn't reach the node.
    """
    verdict = "verified    the node has everything that was sent"
    if not is_complete:
        verdict = "partial     not everything reached the node; it did get"
    line = f"{verdict}: {counted(members, 'member')}, {counted(keys, 'key')}"
    if skipped := held_back_count(messages.tally):
        line += f"; the safety checks held back {counted(skipped, 'message')}"
    if others := len(messages.guards.held_back):
        line += f" and {counted(others, 'other member')}"
    return line


def held_back_count(tally: Tally) -> int:
    """Return the number of messages that the guards have skipped."""
    return sum(tally.skipped[reason] for reason in GUARD_REASONS)


def undelivered(messages: Messages) -> Iterator[str]:
    """Yield a sentence for each reason why whole messages that the user selected didn't reach the node.

    The guards' reasons are left out, because ``remarks`` and ``failures_of`` report those for every replay.
    """
    tally, counters = messages.tally, messages.captures.counters
    unsent = tally.skipped.copy()
    del unsent[ECHO], unsent[INVALID]  # the user didn't want these
    for reason in GUARD_REASONS:
        del unsent[reason]
    if not messages.wanted_but_truncated:
        del unsent[TRUNCATED]
    for reason, count in unsent.most_common():
        yield f"the node never got {counted(count, 'selected message')}: {_label(reason)}"
    if lost := messages.wanted_but_lost:
        yield f"the node may have missed messages, because {counted(lost, 'datagram')} could not be reassembled"
    if unreadable := counters.unreadable:
        yield f"the node may have missed messages, because {counted(unreadable, 'frame')} could not be read"
    if rejected := tally.answers["BadCluster"]:
        yield f"the node rejected {counted(rejected, 'Syn')} from another cluster: use --cluster-id to rewrite them"


def has_held_back_everyone(messages: Messages) -> bool:
    """Return True if the address check has let no member through, so that only empty messages were sent."""
    if not messages.tally.skipped[NAMES_ELSEWHERE]:
        return False
    return bool(messages.guards.held_back) and not messages.guards.passed


def _label(key: str) -> str:
    return _LABELS.get(key, key)


def _counts(counter: Counter[str]) -> str:
    words = [f"{count:,} {_label(key)}" for key, count in counter.most_common()]
    return ", ".join(words) or "none"


def _first_names(names: set[str]) -> str:
    """Return the first 20 node_ids or addresses, for a line that says which there are."""
    return ", ".join(map(printable, sorted(names)[:20]))


def remarks(messages: Messages) -> Iterator[str]:
    """Yield a warning for each thing that may surprise the user, but isn't a failure."""
    if messages.tally.sent and messages.unused:
        unused = ", ".join(map(printable, sorted(messages.unused)))
        line = f"not found in {', '.join(messages.captures.arguments)}: {unused}; check --map-node and --map-addr"
        if names := messages.rewriter.node_ids_instead():
            line += f"; the nodes are {_first_names(names)}"
        yield line
    for reason, advice in _ADVICE.items():
        if messages.tally.sent and (skipped := messages.tally.skipped[reason]):
            yield f"skipped {counted(skipped, 'message')} {_label(reason)}: {advice}"
    if messages.filler and (members := messages.filler.renumbered):
        yield (
            f"some keys of {_first_names(set(members))} turned up late, and were given higher versions than in the "
            f"capture: {_why_late(messages)}"
        )


def _why_late(messages: Messages) -> str:
    if messages.captures.has_pipes:
        return "--fill-gaps cannot read ahead in a pipe, so save the capture to a file"
    return "either the capture grew during the replay, or two keys of a member have the same version"


def _shortened(text: str) -> str:
    return text if len(text) <= _LONGEST_EXAMPLE else f"{text[:_LONGEST_EXAMPLE]} …"


def remote_value(op: KeyValueOp) -> str:
    """Return the warning about a key-value that has the address of another machine."""
    example = _shortened(printable(f"{op.key}={op.value}"))
    return (
        f"some values still contain what may be addresses of other machines, such as {example}: "
        "the node's application may connect to them, unless you run it in a network namespace"
    )


def ignored_deltas(gaps: GapFinder, guard: ClusterGuard) -> str:
    """Return a line about the deltas that the node has ignored, if any. Call it after ``failures_of``."""
    digest = tuple(digest_in(guard.last_answer).values())
    if not (members := gaps.ignored(digest)):
        return ""
    names = ", ".join(map(printable, members[:3]))
    if len(members) > 3:
        names += " …"
    what = f"key updates from {counted(len(members), 'member')} ({names}), because earlier versions were not sent"
    if digest:
        return f"the node ignored {what}: add --fill-gaps"
    return f"a node ignores {what}, unless it already has those versions: add --fill-gaps"


def second_copies(messages: Messages, guard: ClusterGuard) -> str:
    """Warn about replayed members that the node also knows at other addresses. Call this after ``failures_of``."""
    digest = digest_in(guard.last_answer) or digest_in(messages.tally.first_syn_ack)
    replayed = digest.keys() & messages.guards.passed
    others = digest.keys() - replayed
    sent = {(member.node_id, member.generation_id): member for member in sorted(replayed)}
    twins = sorted(member for member in others if (member.node_id, member.generation_id) in sent)
    if not twins:
        return ""
    duplicated = {(twin.node_id, twin.generation_id) for twin in twins}
    node_id, generation_id, old = twins[0]
    new = sent[node_id, generation_id].gossip_advertise_addr
    return (
        f"the node now has duplicates of {counted(len(duplicated), 'member')} at other addresses, "
        f"such as {printable(node_id)} at {old} and {new}: use a fresh node, or keep the addresses with --map-addr"
    )


def failures_of(messages: Messages, guard: ClusterGuard | None) -> Iterator[str]:
    """Yield each reason why the replay failed, with advice. If there is a ``guard``, its node is queried once more."""
    tally = messages.tally
    if not tally.sent:
        yield _why_nothing_was_sent(messages)
    elif guard and (failure := _node_failure(tally, guard)):
        yield failure
    if tally.sent and has_held_back_everyone(messages):
        members = counted(len(messages.guards.held_back), "member")
        yield f"no member was sent, because the address check held back the messages about {members}"
    if messages.filler and (lost := messages.filler.lost):
        yield f"{counted(lost, 'key')} came after higher versions, too late for a node to accept: {_why_late(messages)}"
    if skipped := tally.skipped[NOT_ITS_CLUSTER]:
        why = _why_cluster_is_unconfirmed(guard)
        yield (
            f"skipped {counted(skipped, 'SynAck or Ack message')}: {why}. To send them anyway, pass the node's cluster "
            "ID with --cluster-id; the node will then store their members and keys"
        )


def _why_cluster_is_unconfirmed(guard: ClusterGuard | None) -> str:
    if guard is None:
        return "the node listening at their destination has not confirmed their cluster"
    if guard.is_silent:
        return "the node did not say whether it is in their cluster"
    if guard.others:
        names = sorted(map(repr, guard.others), key=lambda name: (len(name), name))
        examples = _shortened(" or ".join(names[:5]))
        return f"the node is not in cluster {examples}"
    return "the captures do not show that they belong to the node's cluster"


def _why_nothing_was_sent(messages: Messages) -> str:
    skipped, captures = messages.tally.skipped, messages.captures
    names = ", ".join(captures.arguments)
    if skipped:
        advice = "".join(f"; {text}" for reason, text in _ADVICE.items() if skipped[reason])
        return f"nothing to send, all messages were skipped: {_counts(skipped)}{advice}"
    if captures.has_generators and messages.tally.ended_early and not captures.counters.datagrams:
        return "nothing to send: the time limit ran out before the first packet arrived"
    if _is_sender_unknown(messages):
        wanted = printable(", ".join(messages.sender.patterns))
        return f"{wanted} sent nothing in {names}; choose from {_first_names(_senders_to_suggest(messages))}"
    if captures.counters.datagrams > captures.counters.other:
        return f"nothing to send: no message in {names} matches the filters"
    return "" if captures.failed else captures.nothing_found(messages.filter.ports or ())


def _senders_to_suggest(messages: Messages) -> set[str]:
    """Return the senders that the user could select: by node ID if that is what they tried, or else by address."""
    if messages.sender.is_by_name and messages.identified_senders:
        return messages.identified_senders
    return {name for name in messages.senders if not names_a_node(name)}


def _is_sender_unknown(messages: Messages) -> bool:
    """Return True if the user selected a sender that matches none of the node IDs, addresses or hosts in the input."""
    if not messages.senders:
        return False
    addresses = [name for name in messages.senders if not names_a_node(name)]
    hosts = [address.rpartition(":")[0].strip("[]") for address in addresses]
    return not any(map(messages.sender.means, [*messages.senders, *hosts]))


def _has_restarted(tally: Tally, guard: ClusterGuard) -> bool:
    """Return True if the node has restarted since it first answered a Syn, from either the replay or the guard."""
    cluster_id = guard.cluster_id
    if cluster_id is None:
        cluster_id = cluster_id_in(tally.answered_syn)
    if cluster_id is None:
        return False
    first = tally.first_syn_ack or guard.first_answer
    if not first:
        return False
    return has_restarted(guard.address, cluster_id, first, tally.answers["SynAck"])


def _node_failure(tally: Tally, guard: ClusterGuard) -> str:
    """Return the most serious problem with the node itself, or an empty string if there is none."""
    node = join_address(*guard.address[:2])
    has_never_answered = not tally.answers and guard.cluster_id is None
    if has_never_answered:
        if tally.nobody:
            return f"nothing is listening at {node}"
        if tally.wanted:
            return f"nothing at {node} answered"
    elif guard.has_stopped():
        return f"the node at {node} stopped answering during the replay: check its log"
    elif _has_restarted(tally, guard):
        return f"the node at {node} restarted during the replay, and lost what had been sent until then: check its log"
    elif tally.nobody:
        return f"the node at {node} was down for part of the replay: check its log"
    if tally.dropped:
        dropped = counted(tally.dropped, "datagram")
        return f"the kernel dropped {dropped}: the node was too slow; use --rate, or --asap without --no-window"
    if tally._dropped_by_routers:
        return (
            f"a router dropped at least {counted(tally._dropped_by_routers, 'message')}, because the path to the node "
            "has a smaller MTU: run the replay again, now that this machine knows to send smaller packets"
        )
    if tally.wanted and not tally.answers:
        return f"the node at {node} answered none of the messages: if it is older than 0.12, add --protocol 0"
    has_rejected_every_syn = tally.answers["BadCluster"] >= tally.sent["Syn"] > 0
    if has_rejected_every_syn and not tally.skipped[NOT_ITS_CLUSTER]:  # failures_of reports those skips itself
        return f"the node at {node} is in another cluster: pass its cluster ID with --cluster-id"
    return ""
