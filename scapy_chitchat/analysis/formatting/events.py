# SPDX-License-Identifier: GPL-2.0-or-later
"""A sentence and a colour for each kind of event, one sentence for several events, and the time of a problem."""

from collections.abc import Callable, Iterable, Sequence

from msgspec import UNSET

from scapy_chitchat.cluster import Event
from scapy_chitchat.diagnosis import Problem
from scapy_chitchat.diagnosis.problem import duration, side
from scapy_chitchat.util.text import counted, printable
from scapy_chitchat.util.times import Clock, generation_text
from scapy_chitchat.wire.protocol import DIGEST_PANICS_ABOVE

STYLES = {
    **dict.fromkeys(("split", "same-name", "stuck"), "red"),
    **dict.fromkeys(("contradiction", "contested", "oversized-answer", "odd-address"), "red"),
    **dict.fromkeys(
        ("restarted", "address-taken", "reset", "gap", "bad-cluster", "silent", "not-read", "digest-near-limit"),
        "yellow",
    ),
    "dead": "yellow",  # every node that a rollout replaces is declared dead
    **dict.fromkeys(("alive", "joined"), "green"),
    **dict.fromkeys(("unanswered", "not-captured", "inapplicable", "collected", "propagated"), "dim"),
}
"""The colour for each kind of event. Kinds that aren't listed have no colour."""


def is_old_value(event: Event) -> bool:
    """Return whether an event only shows a value that was set earlier, as when it is sent to a node that joins."""
    return event.event in ("changed", "deleted") and event.since is not UNSET


def style_of(event: Event) -> str | None:
    """Return the colour of an event, if it has one."""
    if is_old_value(event):
        return "dim"
    if (event.event, event.key, event.value) == ("changed", "readiness", "NOT_READY"):
        return "yellow"
    return STYLES.get(event.event)


def _change(event: Event) -> str:
    earlier = f", was {quoted(event.earlier)}" if event.earlier not in (UNSET, None) else ""
    expires = ", expires later" if event.status == "DeleteAfterTtl" else ""
    return f"{printable(event.key)} = {quoted(event.value)} at version {event.version}{expires}{earlier}"


def quoted(value: object) -> str:
    """Return a key's value in quotes, truncated if it is long."""
    text = printable(value)
    return f'"{text}"' if len(text) <= LONGEST_VALUE else f'"{text[:LONGEST_VALUE]}…"'


def _phi(event: Event) -> str:
    return f" (phi {event.phi:.2f})" if isinstance(event.phi, float) else ""


def _split(event: Event) -> str:
    if event.sides is UNSET or event.since is UNSET:
        return "is partitioned"
    sides = " and ".join(map(side, reversed(event.sides)))
    if event.until is not UNSET:
        after = "" if event.from_start is True else f" after {duration(event.until - event.since)}"
        return f"has reconnected{after}: it was partitioned into {sides}"
    length = "since before the capture" if event.from_start is True else f"for {duration(event.time - event.since)}"
    return f"has been partitioned {length}: messages between {sides} are lost"


def _in_frame(event: Event) -> str:
    """Return the frame of the message that an event is about. The event's own frame is a later one."""
    return f" in {event.what}" if event.what else ""


def _section(event: Event) -> str:
    return (
        f"section from version {event.from_version_excluded}, max_version {event.max_version}, "
        f"last_gc_version {event.last_gc_version}{_in_frame(event)}"
    )


def _collected(event: Event) -> str:
    reason = "expired, set" if event.status == "DeleteAfterTtl" else "was deleted"
    return f"{printable(event.key)} garbage-collected; it {reason} at version {event.version}"


def _propagated(event: Event) -> str:
    # Don't say "all nodes". The engine stops waiting for a node that any peer considers dead, as in a partition.
    # Don't name the first receiver either, because others may have had the version before any digest listed it.
    delay = f"within {event.seconds:.3f} s of first being seen"
    return f"version {event.version} reached {printable(event.last)} {delay}"


def _silent(event: Event) -> str:
    result = "so others consider it dead" if event.silent == "subject" else "and now considers others dead"
    return f"sent nothing for at least {event.seconds:.1f} s, {result}"


SENTENCES: dict[str, Callable[[Event], str]] = {
    "joined": lambda event: f"appeared, with generation {generation_text(event.generation_id or 0)}",
    "restarted": lambda event: f"restarted; earlier generation: {generation_text(event.earlier_generation_id or 0)}",
    "same-name": lambda event: f"is the name of two live nodes, at {_addresses(event)}",
    "address-taken": lambda event: f"took over the address {_addresses(event)} from {printable(event.earlier_node_id)}",
    "alive": lambda event: f"is alive{_phi(event)}",
    "dead": lambda event: f"is dead{_phi(event)}",
    "dropped": lambda event: "is no longer in the digests",
    "forgotten": lambda event: "was forgotten",
    "changed": _change,
    "deleted": lambda event: f"{printable(event.key)} deleted at version {event.version}",
    "collected": _collected,
    "propagated": _propagated,
    "reset": lambda event: f"had its copy reset: {_section(event)}",
    "gap": lambda event: f"had an update rejected because of a version gap: {_section(event)}",
    "inapplicable": lambda event: f"had nothing new in an update: {_section(event)}",
    "stuck": lambda event: (
        "has a value that is too large to fit in a datagram; "
        f"other nodes are {counted(int(event.behind or 0), 'version')} behind"
    ),
    "unanswered": lambda event: f"got no answer from {printable(event.to)} to its {event.type}{_in_frame(event)}",
    "not-read": lambda event: (
        f"did not read the {event.type} from {printable(event.source)}{_in_frame(event)}: {why_not_read([event])}"
    ),
    "not-captured": lambda event: f"read {counted(int(event.count or 0), 'message')} {UNMATCHED}",
    "oversized-answer": lambda event: (
        f"was not seen answering a Syn from {printable(event.to)}{_in_frame(event)}: "
        "the answer was too large for a datagram, or was lost"
    ),
    "silent": _silent,
    "bad-cluster": lambda event: (
        f"contacted {_observer(event) or printable(event.to)}, which is in another cluster{_other(event)}"
    ),
    "digest-near-limit": lambda event: (
        f"has a digest of {event.bytes:,} bytes with {event.entries:,} entries; "
        f"nodes can panic above {DIGEST_PANICS_ABOVE:,} bytes"
    ),
    "odd-address": lambda event: (
        f"advertises {_addresses(event)}, where others cannot reach it: {printable(event.why)}"
    ),
    "contested": lambda event: f"has two different values for version {event.version}, key {printable(event.key)}",
    "contradiction": lambda event: f"has contradictory state: {printable(event.what)}",
    "split": _split,
}
"""The sentence for each kind of event, without the node name that it starts with."""

UNMATCHED = "that could not be matched to captured traffic"
"""Such a message usually wasn't captured, but it may also have come before the Syn that identifies its cluster."""

AFTERMATH = ("dead", "silent", "dropped", "forgotten")
"""The kinds of event that follow whenever a generation exits, even if its node is running again."""

LONGEST_VALUE = 80
"""Values are truncated to this many characters."""


def why_not_read(events: Iterable[Event]) -> str:
    """Return the likely reasons for some ``not-read`` events."""
    return next((event.why for event in events if event.why), "packet loss or a full receive buffer")


def _addresses(event: Event) -> str:
    return " and ".join(map(printable, event.addresses or ()))


def _other(event: Event) -> str:
    return f": {printable(event.other_cluster)}" if isinstance(event.other_cluster, str) else ""


def when(problem: Problem, clock: Clock) -> str:
    """Return the time of a problem as text: ``since +12.345``, ``at +12.345`` or ``before the capture to +20.000``."""
    since = f"before {clock.beginning}" if problem.from_start else clock.text(problem.since)
    if problem.until is None:
        return f"since {since}"
    if problem.until > problem.since:
        return f"{since} to {clock.text(problem.until)}"
    return since if problem.from_start else f"at {since}"


def sentence(event: Event) -> str:
    """Return a sentence about an event, without its time: ``node-1 was forgotten [seen by node-2]``."""
    unnamed = "the cluster" if event.event == "split" else "a node"
    subject = printable(event.node_id) if event.node_id is not None else unnamed
    if event.event in ("alive", "dead") and event.observer is not None:
        return f"{_observer(event)} considers {subject} {event.event}{_phi(event)}"
    if is_old_value(event):
        return f"{subject} already had {SENTENCES[event.event](event)} (old value)"
    text = f"{subject} {SENTENCES[event.event](event)}"
    if event.observer is None or event.event == "bad-cluster":  # a bad-cluster sentence already names the observer
        return text
    return f"{text} [seen by {_observer(event)}]"


def _observer(event: Event) -> str:
    return printable(event.observer.node_id) if event.observer else ""


# --- several events as one ---

_VERDICTS = {
    "dropped": ("is no longer in the digests", "are no longer in the digests"),
    "forgotten": ("was forgotten", "were forgotten"),
    "reset": ("had its copy reset", "had their copies reset"),
    "gap": ("had an update rejected because of a version gap", "had their updates rejected because of a version gap"),
    "inapplicable": ("had nothing new in an update", "had nothing new in their updates"),
}
"""The singular (one node, several observers) and the plural (several nodes, one observer) of each verdict."""


def together(events: Sequence[Event]) -> str:
    """Return one sentence about events of the same kind. They must share a generation, an observer or a receiver."""
    if len(events) == 1:
        return sentence(events[0])
    first = events[0]
    subject = printable(first.node_id)
    observers = _names(map(_observer, events))
    if first.event == "unanswered":
        return f"{printable(first.to)} did not answer {_names(event.node_id for event in events)}"
    if first.event == "not-read":
        sources = _names(event.source for event in events)
        return f"{subject} did not read messages from {sources}: {why_not_read(events)}"
    if first.event == "bad-cluster":
        return f"{subject} contacted {_rejecting_nodes(events)}"
    if first.event == "propagated":
        versions_of: dict[str, list[str]] = {}
        for event in events:
            versions_of.setdefault(printable(event.node_id), []).append(str(event.version))
        versions = ", ".join(f"{name} {' '.join(numbers)}" for name, numbers in versions_of.items())
        return f"{len(events):,} versions reached {printable(first.last)}: {versions}"
    is_about_one_node = any(event.observer != first.observer for event in events)
    subjects = ", ".join(printable(event.node_id) for event in events)
    if first.event in ("alive", "dead"):
        # These are only the new verdicts. Other nodes may have come to the same one earlier.
        if is_about_one_node:
            return f"{subject} is considered {first.event} by at least {observers}"
        return f"{_observer(first)} considers at least {len(events):,} nodes {first.event}: {subjects}"
    one, many = _VERDICTS[first.event]
    if is_about_one_node:
        return f"{subject} {one} [seen by {observers}]"
    return f"{len(events):,} nodes {many} [seen by {_observer(first)}]: {subjects}"


def _rejecting_nodes(events: Sequence[Event]) -> str:
    """Describe who answered with BadCluster. A node's name and cluster may only be known from its later events."""
    latest = {event.to: event for event in events}.values()
    nodes = _names(event.observer.node_id if event.observer else event.to for event in latest)
    cluster, *other_clusters = set(map(_other, latest))
    return f"{nodes}, outside its own cluster" if other_clusters else f"{nodes}, in another cluster{cluster}"


def _names(names: Iterable[object]) -> str:
    """Return the distinct names as text: ``node-1``, or ``2 nodes: node-1, node-2``."""
    distinct = list(dict.fromkeys(map(printable, names)))
    return distinct[0] if len(distinct) == 1 else f"{len(distinct):,} nodes: {', '.join(distinct)}"
