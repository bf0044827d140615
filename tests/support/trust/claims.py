# SPDX-License-Identifier: GPL-2.0-or-later
"""What the commands claim about nodes and links, and whether it is true.

A claim is an event of ``timeline --json`` or a problem of ``diagnose --json`` that says that something is wrong with a
node or a link. It is true if a fault of the recording explains it: a fault of a kind that makes such a claim true, at
that time, of a node that the claim names. Claims about the first and the last rounds of a capture are not judged.
What ``state --json`` says of who is alive at the end is compared with what the nodes said themselves.
"""

from __future__ import annotations

from typing import NamedTuple

from tests.support.truth import NodeRun

ROUNDS = 3
"""Gossip rounds at both ends of a capture of which no claim is judged, and by which a claim may miss a fault's time."""

REPORTED_AFTER = 2.0
"""Seconds that a command may wait before it reports something, in the capture's time."""

SLOW_RATIO, SLOW_SECONDS = 10, 0.05
"""A node is slow if it answers after so many times what is usual in its cluster, and not sooner than this."""

GONE = {"absent", "dead", "paused", "restarted", "clock-back", "address-taken"}
"""Faults in which a process does not run for a while."""
CUT = {"split", "unheard", "deaf"}
"""Faults in which messages between living nodes are lost."""

LOST = GONE | CUT | {"digest-limit"}
"""Faults in which messages are never read: a few datagrams of 60 KB fill a socket's buffer."""

EVENTS = {
    "unanswered": LOST,
    "not-read": LOST,
    "silent": GONE | {"ended"},
    "dead": GONE | CUT | {"ended"},
    "restarted": {"restarted", "clock-back"},
    "stuck": {"stuck"},
    "oversized-answer": {"stuck", "digest-limit"},
    "digest-near-limit": {"digest-limit"},
    "odd-address": {"address-taken"},
    "contested": {"same-name"},
    "contradiction": set(),
    "bad-cluster": {"other-cluster"},
    "split": CUT,
}
"""The kinds of events that are claims, and which faults make each true. Nothing makes a contradiction true."""

PROBLEMS = {
    "split": CUT,
    "dead": {"dead", "restarted", "clock-back", "address-taken"},
    "unreachable": GONE | CUT,
    "paused": {"paused"},
    "restarted": {"restarted", "clock-back"},
    "stuck": {"stuck"},
    "slow": {"slow"},
    "same-name": {"same-name"},
    "address-taken": {"address-taken"},
    "other-cluster": {"other-cluster"},
    "digest-limit": {"digest-limit"},
}
"""The same for the kinds of problems. A problem of another kind is false."""

NAMED_BY = {
    "paused": {"paused", "silent", "unreachable"},
    "address-taken": {"address-taken", "odd-address"},
    "other-cluster": {"other-cluster", "bad-cluster"},
    "digest-limit": {"digest-limit", "digest-near-limit"},
    "dead": {"dead", "unreachable"},
    "clock-back": {"restarted"},
    "unheard": {"split", "unreachable"},
    "deaf": {"split", "unreachable"},
}
"""Which problems, or events while there is no ``diagnose``, name a fault; one of its own kind where it is not here."""


class Fault(NamedTuple):
    """Something that was wrong with a cluster."""

    kind: str
    cluster: str
    nodes: frozenset[str]
    sides: list[frozenset[str]]
    """The nodes of each side, where they could not reach each other."""
    since: float
    until: float


class Claim(NamedTuple):
    """Something that a command says."""

    kind: str
    cluster: str
    nodes: frozenset[str]
    """All that it names."""
    run: tuple[str, int] | None
    """The node_id and generation_id that an event is about; None for a problem."""
    sides: list[frozenset[str]]
    since: float
    until: float
    explained_by: set[str]
    """The kinds of faults that make it true."""
    is_accusation: bool
    """Whether it counts as false if nothing explains it: a note does not."""
    printed: object
    """What the command printed."""


def faults_of(truth):
    """What was wrong with a recorded cluster, and should be named."""
    cluster = cluster_of(truth)
    return [
        Fault(
            deed["kind"],
            cluster,
            frozenset(deed["nodes"]),
            list(map(frozenset, deed["sides"])),
            deed["t"],
            deed["until"] or float("inf"),
        )
        for deed in truth.actions
        if deed["ev"] == "fault"
    ]


def absences(truth):
    """The times before a node started and after a run of it was killed. They explain claims, but need no name."""
    cluster = cluster_of(truth)
    for run, details in truth.runs.items():
        yield Fault("absent", cluster, frozenset([run.node_id]), [], 0, details["started"])
    for deed in truth.actions:
        if deed["ev"] == "kill":
            yield Fault("ended", cluster, frozenset([deed["run"][:2]]), [], deed["t"], float("inf"))


def cluster_of(truth):
    """The cluster_id of the node that started first."""
    return next(details["settings"]["cluster_id"] for details in truth.runs.values())


def claims_of_events(events, truth):
    """The claims among the events of a timeline."""
    tenants = {run.gossip_advertise_addr: run.node_id for run in truth.runs}
    for event in events:
        kind = event["event"]
        if kind in EVENTS:
            named = {
                event.get("node_id"),
                event.get("observer"),
                *(tenants.get(event.get(end, "")) for end in ("to", "source")),
            }
            sides = list(map(frozenset, event.get("sides", ())))
            nodes = frozenset(named - {None}).union(*sides)
            time, run = event["time"], (event.get("node_id"), event.get("generation_id"))
            yield Claim(kind, event["cluster_id"], nodes, run, sides, time, time, EVENTS[kind], True, event)


def claims_of_problems(problems):
    """The problems of a diagnosis as claims."""
    for problem in problems:
        kind, until = problem["kind"], problem["until"]
        yield Claim(
            kind,
            problem["cluster_id"],
            frozenset(problem["nodes"]),
            None,
            list(map(frozenset, problem.get("sides") or ())),
            problem["since"],
            float("inf") if until is None else until,
            PROBLEMS.get(kind, set()),
            problem["severity"] != "note",
            problem,
        )


def wrongly_dead(states, truth):
    """The nodes that ``state --json`` calls dead for an observer that itself considered them alive at the end."""
    live = {view.observer: view.live for view in truth.states}
    for state in states:
        for observer in state["observers"]:
            for replica in observer["replicas"]:
                if replica["alive"] is False and _run(replica) in live.get(_run(observer), ()):
                    yield {"observer": observer["node_id"], "node_id": replica["node_id"], "phi": replica["phi"]}


def _run(shown):
    return NodeRun(shown["node_id"], shown["generation_id"], shown["gossip_advertise_addr"])


def explains(fault, claim, real_times, margin):
    """Whether a fault makes a claim true."""
    return (
        fault.kind in claim.explained_by
        and (claim.cluster == fault.cluster or fault.kind == "other-cluster")
        and _about(fault, claim)
        and _at_that_time(fault, claim, real_times, margin)
    )


def names_fault(claim, fault):
    """Whether a claim that a fault explains says what the fault is, not only a symptom of it."""
    return claim.kind in NAMED_BY.get(fault.kind, {fault.kind})


def _about(fault, claim):
    if fault.kind == "ended":
        return claim.run in fault.nodes
    if claim.sides:
        # a node that is cut off in one direction is a side of its own
        sides = fault.sides or [fault.nodes, claim.nodes - fault.nodes]
        return len(claim.sides) > 1 and all(any(side <= one for one in sides) for side in claim.sides)
    if claim.run is None and fault.kind != "slow":
        return claim.nodes <= fault.nodes  # a problem names no node that is well, but as the other end of a slow link
    if fault.kind == "split":
        # an event about two nodes that could reach each other is not explained by others that could not
        return len(claim.nodes) == 1 or not any(claim.nodes <= side for side in fault.sides)
    return bool(fault.nodes & claim.nodes)


def _at_that_time(fault, claim, real_times, margin):
    starts, ends = real_times(claim.since), real_times(claim.until)
    if not starts or not ends:
        return True
    return min(starts) <= fault.until + margin + REPORTED_AFTER and max(ends) >= fault.since - margin
