# SPDX-License-Identifier: GPL-2.0-or-later
"""Builds the text that the user sees about a replay: the table of counts, the warnings and the failures.

A failure makes the command exit with code 1, and a warning doesn't. The functions here only format their arguments.
They never contact the node (node_status.py does that), so you can call them in any order.
"""

from collections import Counter
from collections.abc import Iterable, Iterator
from datetime import timedelta

from scapy_chitchat.capture.counters import filtered_messages
from scapy_chitchat.capture.files.sources import name_of
from scapy_chitchat.capture.origins.address_filter import names_a_node
from scapy_chitchat.replay.messages import MessageStream
from scapy_chitchat.replay.results.node_status import NodeStatus
from scapy_chitchat.replay.rewrite.gaps import GapFinder
from scapy_chitchat.replay.safety.gate import (
    NAMES_ELSEWHERE,
    REMOTE_VALUES,
    UNREAD_BLOCK,
    UNREADABLE,
    has_held_back_too_much,
    is_too_many,
)
from scapy_chitchat.replay.safety.held_back import GUARD_REASONS, NOT_ITS_CLUSTER
from scapy_chitchat.replay.selection import ECHO, INVALID, TRUNCATED, Selector
from scapy_chitchat.replay.tally import REFUSED, Tally
from scapy_chitchat.util.text import counted, printable
from scapy_chitchat.wire.protocol import NEWEST_RELEASE

_MAX_EXAMPLE_LENGTH = 100
_MAX_NAMES = 20
_MAX_PAUSE_SECONDS = 10**9  # a damaged timestamp can ask for a longer pause than a timedelta can hold

_ADVICE = {
    NAMES_ELSEWHERE: (
        "the node would gossip with those addresses; use --to-loopback to replace them, or add --allow-remote"
    ),
    REMOTE_VALUES: "the application might connect to them; use --to-loopback to replace them, or add --allow-remote",
    UNREADABLE: (
        "they may be damaged, newer, signed or encrypted, and could hide other machines' addresses; upgrade "
        "scapy-chitchat, use --unwrap or --skip-bytes, or run the node in a network namespace and add --allow-remote"
    ),
    UNREAD_BLOCK: "a node might still read them; run it in a network namespace and add --allow-remote",
}
"""What to do about messages that the gate has held back, by skip reason."""

# --- The table of counts ---


def summary_lines(
    tally: Tally, *, to_file: bool, to_node: bool, is_timed: bool, is_raw_ip: bool = False, has_target: bool = False
) -> Iterator[str]:
    """Yield the lines that say how many messages were sent, skipped and answered."""
    sent = tally.sent.total()
    verb = "written" if to_file else "sent"
    speed = f", {sent / tally.seconds:,.0f} per second" if tally.seconds and not to_file else ""
    yield f"{verb:<11} {counted(sent, 'message')}, {counted(tally.bytes, 'byte')} in {tally.seconds:.2f} s{speed}"
    yield f"            {_format_types(tally.sent)}"
    if tally.added:
        yield f"added       {tally.added:,} of them, to fill gaps"
    if tally.changed_values and sent:
        yield f"changed     {counted(tally.changed_values, 'value')}, to replace hosts"
        yield f"            in keys such as {_format_names(map(_shorten, tally.changed_keys))}"
    if tally.skipped and sent:  # if nothing was sent, the failure lists them instead
        yield f"skipped     {_format_counts(tally.skipped)}"
    if tally.not_selected:
        yield f"unselected  {_format_counts(tally.not_selected)}"
    if tally.ended_early:
        yield "stopped     before the end of the input"
    if to_node:
        expect = "expects" if tally.wanted == 1 else "expect"
        yield f"answered    {tally.answered:,} of {tally.wanted:,} that {expect} an answer"
        yield f"BadCluster  {tally.answers['BadCluster']:,}"
        yield f"unanswered  {tally.unanswered:,}"
        if tally.dropped:
            yield f"dropped     {tally.dropped:,}"
        if tally.dropped_answers:
            unread = counted(tally.dropped_answers, "answer")
            yield f"unread      {unread}, because of bad checksums, or a full buffer in replay (see net.core.rmem_max)"
        if tally.answers[REFUSED]:
            yield f"refused     {counted(tally.answers[REFUSED], 'answer')} that chitchat {NEWEST_RELEASE} would drop"
    if is_timed and not to_file:
        yield f"delay       at most {tally.late * 1000:.1f} ms"
    if is_raw_ip and sent:
        hint = "" if has_target else " (see --keep-headers)"  # that option can't be combined with --to
        yield f"format      raw IP, without the Ethernet headers that tcpreplay needs{hint}"


def missing_versions_note(messages: MessageStream) -> str:
    """Return a sentence if ``--fill-gaps`` couldn't find some versions in the selected messages, or else ""."""
    counts = messages.missing.counts()
    if not counts:
        return ""
    at_least = "" if messages.missing.is_exact else "at least "
    return (
        f"the messages leave out {at_least}{counted(sum(counts), 'version')} of {counted(len(counts), 'member')}, so "
        "any keys in them are missing: to get every key, capture a node as it starts"
    )


def verification_line(
    messages: MessageStream, members: int, keys: int, *, deleted_keys: int = 0, is_complete: bool = True
) -> str:
    """Return the line that says how many members and keys ``--verify`` found on the node.

    ``is_complete``: False if something else that the user selected didn't reach the node.
    """
    if is_complete:
        line = "verified    the node has everything that was sent"
    else:
        line = "partial     not everything reached the node; it did get"
    line += f": {counted(members, 'member')}, {counted(keys - deleted_keys, 'key')}"
    if deleted_keys:
        line += f", not counting {deleted_keys:,} deleted or expired"
    if skipped := count_held_back(messages.tally):
        line += f"; the safety checks held back {counted(skipped, 'message')}"
    if other_members := len(messages.guards.held_back):
        line += f" and {counted(other_members, 'other member')}"
    return line


# --- Warnings ---

SHARED_NODE_WARNING = (
    "these mutations shared one node, which ignores a version that it already has, so most of them weren't really "
    "tested: use --each --spawn COMMAND to give each its own node, or in Python, a NodeUnderTest and each=True"
)


def general_warnings(messages: MessageStream) -> Iterator[str]:
    """Yield the warnings that apply to any replay, whatever its destination is."""
    is_at_limit = messages.tally.sent.total() == messages.plan.max_messages
    may_be_past_limit = is_at_limit and not messages.first_pass.is_finished
    if messages.tally.sent and messages.rewriter.unused and not may_be_past_limit:
        unused = ", ".join(map(printable, sorted(messages.rewriter.unused)))
        warning = f"not found in {', '.join(messages.captures.arguments)}: {unused}; check --map-node and --map-addr"
        if node_ids := messages.rewriter.node_ids_instead():
            warning += f"; the nodes are {_format_names(node_ids)}"
        yield warning
    for reason, advice in _ADVICE.items():
        if messages.tally.sent and (skipped := messages.tally.skipped[reason]):
            yield f"skipped {counted(skipped, 'message')} {reason}: {advice}"
    if len(messages.moved_clusters) > 1 and not messages.plan.on_second_cluster:
        yield merged_clusters_warning(messages.moved_clusters)
    if messages.filler and (members := messages.filler.renumbered):
        yield (
            f"some keys of {_format_names(members)} turned up late, and were given higher versions than in the "
            f"capture: {_explain_late_keys(messages)}"
        )


def merged_clusters_warning(cluster_ids: Iterable[str]) -> str:
    """Return the warning that ``--cluster-id`` has put the members of several clusters into one."""
    names = _format_names(map(_shorten, cluster_ids))
    return f"--cluster-id merges several clusters ({names}): to replay only one, select it with --port or --from"


def delivery_warnings(messages: MessageStream) -> Iterator[str]:
    """Yield a warning for each reason why messages that the user selected didn't reach the node."""
    tally = messages.tally
    ignored_reasons = {ECHO, INVALID}  # the user didn't want these messages to be sent
    ignored_reasons.update(GUARD_REASONS)  # these have their own warnings and failures
    if not messages.selector.wanted_but_truncated:
        ignored_reasons.add(TRUNCATED)
    for reason, count in tally.skipped.most_common():
        if reason not in ignored_reasons:
            yield f"the node never got {counted(count, 'selected message')}: {reason}"
    if lost := messages.selector.wanted_but_lost:
        yield f"the node may have missed messages, because {counted(lost, 'datagram')} could not be reassembled"
    if unreadable := messages.captures.counters.unreadable:
        yield f"the node may have missed messages, because {counted(unreadable, 'frame')} could not be read"
    if rejected := tally.answers["BadCluster"]:
        yield f"the node rejected {counted(rejected, 'Syn')} from another cluster: use --cluster-id to rewrite them"


def broadcast_warnings(messages: MessageStream, broadcasts: int, *, to_file: bool = False) -> Iterator[str]:
    """Yield a warning if any messages were sent or saved as Ethernet broadcasts."""
    advice = "to use the captured MAC addresses instead, add --keep-headers"
    if messages.plan.keep_headers:
        advice = "to get past one, use a capture of unicast Ethernet frames, without tunnels"
    if broadcasts:
        verb = "tcpreplay will send" if to_file else "sent"
        yield f"{verb} {counted(broadcasts, 'message')} by Ethernet broadcast, which routers don't forward: {advice}"


def undeliverable_warnings(old_macs: int, on_loopback: int) -> Iterator[str]:
    """Yield a warning for each reason why saved frames may not reach their destination."""
    if old_macs:
        yield (
            f"saved {counted(old_macs, 'message')} with a new destination, but the old MAC address: "
            "for each next hop that has changed, replace its MAC address with tcprewrite --enet-subsmac=OLD,NEW"
        )
    if on_loopback:  # Linux drops injected frames from one of its own IPv4 addresses, even on lo, or to 127.0.0.0/8
        yield (
            f"saved {counted(on_loopback, 'message')} with a loopback address, and Linux drops such frames: "
            "to send them with tcpreplay, use --map-addr to give the nodes addresses in your test network"
        )


def pause_warning(seconds: float, advice: str) -> str:
    """Return the warning that announces a long pause, so that the replay doesn't appear to hang."""
    return f"the next message is due in {timedelta(seconds=round(min(seconds, _MAX_PAUSE_SECONDS)))}; {advice}"


def closed_port_warning(address: str) -> str:
    """Return the warning for the first datagram that the node's machine refuses."""
    return f"nothing is listening at {address} right now; continuing in case the node is starting"


def gap_warning(gaps: GapFinder, node: NodeStatus) -> str | None:
    """Return a warning if the node ignored key updates because earlier versions were missing from the capture."""
    members = gaps.ignored(node.final_digest)
    if not members:
        return None
    names = ", ".join(map(printable, members[:3]))
    if len(members) > 3:
        names += " …"
    updates = f"key updates from {counted(len(members), 'member')} ({names}), because earlier versions were not sent"
    if node.final_digest:
        return f"the node ignored {updates}: add --fill-gaps"
    return f"a node ignores {updates}, unless it already has those versions: add --fill-gaps"


def protocol_warning(tally: Tally, node: NodeStatus) -> str | None:
    """Return a warning if a running node has answered some requests, but none of those in a later version than V0."""
    if node.health != "running" or not tally.answers or not tally.newer_requests or tally.newer_answers:
        return None
    return "the node only answered the V0 messages: if it is older than 0.12, add --protocol 0"


def duplicate_members_warning(messages: MessageStream, node: NodeStatus) -> str | None:
    """Return a warning if the node also knows some of the replayed members at other addresses."""
    replayed = sorted(node.members & messages.guards.passed)
    replayed_addresses = {(member.node_id, member.generation_id): member.gossip_advertise_addr for member in replayed}
    others = sorted(node.members - messages.guards.passed)
    duplicates = [member for member in others if (member.node_id, member.generation_id) in replayed_addresses]
    if not duplicates:
        return None
    count = len({(member.node_id, member.generation_id) for member in duplicates})
    node_id, generation_id, old_address = duplicates[0]
    new_address = replayed_addresses[node_id, generation_id]
    return (
        f"the node now has duplicates of {counted(count, 'member')} at other addresses, such as {printable(node_id)} "
        f"at {old_address} and {new_address}: use a fresh node, or keep the addresses with --map-addr"
    )


# --- Failures ---


def failures_of(messages: MessageStream, node: NodeStatus | None) -> Iterator[str]:
    """Yield each reason why the replay failed, with advice. ``node`` is None for a replay to a file or an interface.

    If the only reason is an unreadable capture, this yields an empty string, because that error is reported separately.
    """
    tally = messages.tally
    if node and tally.nobody and not tally.sent:
        yield f"nothing is listening at {node.address}"
    elif not tally.sent:
        yield _explain_nothing_sent(messages)
    elif node and node.health != "crashed":  # a crash explains a closed port, and missing answers
        failure = _health_failure(tally, node) or _delivery_failure(tally, node, has_rate=bool(messages.pace.rate))
        if failure:
            yield failure + (_last_answer_hint(messages) if node.health == "stopped" else "")
    if tally.sent and has_held_back_every_member(messages):
        members = counted(len(messages.guards.held_back), "member")
        yield f"no member was sent, because the address check held back the messages about {members}"
    elif tally.sent and has_held_back_too_much(messages.first_pass.verdicts):
        held_back = counted(sum(tally.skipped[reason] for reason in _ADVICE), "message")
        yield f"the replay is incomplete, because the safety checks held back {held_back}"
    selector = messages.selector
    if tally.sent and is_too_many(selector.partial_messages, selector.partial_messages + selector.whole_messages):
        yield (
            f"the replay is incomplete, because {selector.partial_messages:,} messages are truncated or are missing "
            f"fragments: {_explain_partial_messages(messages)}"
        )
    if messages.filler and (lost := len(messages.filler.lost_keys)):
        cause = _explain_late_keys(messages)
        yield f"{counted(lost, 'key')} came after higher versions, too late for a node to accept: {cause}"
    was_down_for_cluster_check = node and node.ignored_cluster_check and tally.nobody
    if (skipped := tally.skipped[NOT_ITS_CLUSTER]) and not was_down_for_cluster_check:
        yield (
            f"skipped {counted(skipped, 'SynAck or Ack message')}: {_explain_unconfirmed_cluster(node)}. To send them "
            "anyway, pass the node's cluster ID with --cluster-id; the node will then store their members and keys"
        )


def _health_failure(tally: Tally, node: NodeStatus) -> str | None:
    """Return a failure if the node wasn't running for the whole replay."""
    if node.health == "never answered":
        if tally.nobody:
            return f"nothing is listening at {node.address}"
        probes = ", not even the extra Syns that replay sent to check on it" if node.ignored_cluster_check else ""
        return f"nothing at {node.address} answered{probes}" if tally.wanted else None
    if node.health == "stopped":
        problem = "stopped answering during the replay"
    elif node.health == "restarted":
        problem = "restarted during the replay, and lost what had been sent until then"
    elif tally.nobody:
        problem = "was down for part of the replay"
    else:
        return None
    return f"the node at {node.address} {problem}: {node.log_hint}"


def _last_answer_hint(messages: MessageStream) -> str:
    capture, frame = messages.tally.last_answered
    files = messages.captures.files
    file = f" of {name_of(files[capture])}" if len(files) > 1 else ""
    return f"; unless messages were dropped, the last one it answered was frame {frame}{file}" if frame else ""


def _delivery_failure(tally: Tally, node: NodeStatus, *, has_rate: bool) -> str | None:
    """Return a failure if messages were dropped on the way, or the node didn't accept any of them."""
    if tally.dropped:
        dropped = counted(tally.dropped, "datagram")
        rate = "a lower --rate" if has_rate else "--rate"
        return (
            f"the kernel dropped {dropped}: unless their checksums were bad, the node was too slow; "
            f"use {rate}, or --asap without --no-window"
        )
    if tally.dropped_by_routers:
        return (
            f"a router dropped at least {counted(tally.dropped_by_routers, 'message')}, because the path to the node "
            "has a smaller MTU: run the replay again, now that this machine knows to send smaller packets"
        )
    if tally.wanted and not tally.answers:
        return f"the node at {node.address} answered none of the messages: if it is older than 0.12, add --protocol 0"
    has_rejected_every_syn = tally.answers["BadCluster"] >= tally.sent["Syn"] > 0
    # If messages were skipped because of their cluster, failures_of already recommends --cluster-id.
    if has_rejected_every_syn and not tally.skipped[NOT_ITS_CLUSTER]:
        return f"the node at {node.address} is in another cluster: pass its cluster ID with --cluster-id"
    return None


def _explain_nothing_sent(messages: MessageStream) -> str:
    """Return why nothing was sent, or an empty string if a capture was unreadable."""
    skipped, captures, selector = messages.tally.skipped, messages.captures, messages.selector
    files = ", ".join(captures.arguments)
    if skipped:
        advice = "".join(f"; {text}" for reason, text in _ADVICE.items() if skipped[reason])
        return f"nothing to send, all messages were skipped: {_format_counts(skipped)}{advice}"
    if captures.has_generators and messages.tally.ended_early and not captures.counters.datagrams:
        return "nothing to send: the time limit ran out before the first packet arrived"
    if suggestions := _suggest_senders(selector):
        wanted = printable(", ".join(selector.sender.patterns))
        return f"{wanted} sent nothing in {files}; choose from {_format_names(suggestions)}"
    if captures.counters.datagrams > captures.counters.other:
        return f"nothing to send: no message in {files} matches the filters"
    return "" if captures.failed else captures.nothing_found(messages.plan.reading.ports)


def _suggest_senders(selector: Selector) -> set[str]:
    """If the sender that the user asked for isn't in the captures, return the ones that are."""
    addresses = {name for name in selector.senders if not names_a_node(name)}
    hosts = {address.rpartition(":")[0].strip("[]") for address in addresses}
    if any(map(selector.sender.means, selector.senders | hosts)):
        return set()
    if selector.sender.is_by_name and selector.identified_senders:
        return selector.identified_senders
    return addresses


def _explain_unconfirmed_cluster(node: NodeStatus | None) -> str:
    if node is None:
        return "the node listening at their destination has not confirmed their cluster"
    if node.ignored_cluster_check:
        return "the node did not say whether it is in their cluster"
    if node.rejected_clusters:
        shortest_first = sorted(map(repr, node.rejected_clusters), key=lambda name: (len(name), name))
        return f"the node is not in cluster {_shorten(' or '.join(shortest_first[:5]))}"
    return "the captures do not show that they belong to the node's cluster"


# --- Helpers ---


def count_held_back(tally: Tally) -> int:
    """Return the number of messages that the guards have skipped."""
    return sum(tally.skipped[reason] for reason in GUARD_REASONS)


def has_held_back_every_member(messages: MessageStream) -> bool:
    """Return True if the address guard let no member through, so that only empty messages were sent."""
    guards = messages.guards
    return bool(messages.tally.skipped[NAMES_ELSEWHERE] and guards.held_back and not guards.passed)


def _explain_partial_messages(messages: MessageStream) -> str:
    """Return the advice for partial messages. A snap length or a port filter would affect every large message."""
    counters = messages.captures.counters
    is_truncated = counters.cut or counters.cut_frames
    if counters.reassembled and not is_truncated and not filtered_messages(counters):
        return "other large messages were captured in full, so the network or the capture has probably dropped packets"
    return "capture again without a snap length or a port filter"


def _explain_late_keys(messages: MessageStream) -> str:
    if messages.captures.has_pipes:
        return "--fill-gaps cannot read ahead in a pipe, so save the capture to a file"
    return "either the capture grew during the replay, or two keys of a member have the same version"


def _format_counts(counter: Counter[str]) -> str:
    return ", ".join(f"{count:,} {key}" for key, count in counter.most_common()) or "none"


def _format_types(types: Counter[str]) -> str:
    """Format counts of message types. Next to a count of sent messages, "refused" would read as the node's reaction."""
    return _format_counts(Counter({"invalid" if kind == REFUSED else kind: count for kind, count in types.items()}))


def _format_names(names: Iterable[str]) -> str:
    return ", ".join(map(printable, sorted(names)[:_MAX_NAMES]))


def _shorten(text: str) -> str:
    return text if len(text) <= _MAX_EXAMPLE_LENGTH else f"{text[:_MAX_EXAMPLE_LENGTH]} …"
