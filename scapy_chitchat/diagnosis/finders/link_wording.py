# SPDX-License-Identifier: GPL-2.0-or-later
"""Put the episodes from links.py into words, in the same way as wording.py does for the other finders."""

from collections.abc import Sequence
from operator import attrgetter
from typing import Literal

from scapy_chitchat.cluster.traffic.requests import LATE_AFTER
from scapy_chitchat.diagnosis.commands import read_between
from scapy_chitchat.diagnosis.episode import Episode, Words
from scapy_chitchat.diagnosis.finders.link_series import LinkCount
from scapy_chitchat.diagnosis.problem import milliseconds, side
from scapy_chitchat.diagnosis.wording import CHECKS, tense, verb
from scapy_chitchat.util.text import names, short
from scapy_chitchat.util.units import MILLISECOND

_CHECK_MTU = "Check whether IP fragments are being dropped or the MTU is too small."

Fate = Literal["lost", "unanswered", "large-lost", "unread"]
"""What we can tell about requests that got no answer.

- lost: messages in a known direction don't get through.
- large-lost: the same, but only for large messages.
- unread: the requests reach the node's host, but the node doesn't read them.
- unanswered: we can't tell.
"""


def route(hubs: list[str], directions: Sequence[tuple[str, str]]) -> str:
    """Say where the affected messages travel, given their senders and receivers and the nodes that they have in common.

    Return ``from a to b``, ``between a and b`` for both directions, or ``among 5 nodes`` for all their links.
    """
    senders = {source for source, destination in directions if destination in hubs}
    receivers = {destination for _, destination in directions if destination not in hubs}
    if len(hubs) > 1 and set(hubs) >= senders | receivers:
        return f"among {side(hubs)}"
    peers = side(sorted(senders | receivers))
    if senders and receivers:
        return f"between {side(hubs)} and {peers}"
    if senders:
        return f"from {peers} to {side(hubs)}"
    return f"from {side(hubs)} to {peers}"


def _with_evidence(text: str, counts: Sequence[LinkCount], failure: str = "got no answer", check: str = "") -> Words:
    """Add a line of evidence for each link, and a command that shows the worst one."""
    evidence = [
        f"{short(source)} to {short(destination)}: {failed:,} of {total:,} recent requests {failure}"
        for source, destination, failed, total in counts
        if failed
    ]
    worst = max(counts, key=attrgetter("failed"))
    return Words(text, evidence, read_between(worst.source, worst.destination), check)


def ignored(counts: Sequence[LinkCount], episode: Episode) -> Words:
    """Describe nodes that can't read protocol V1."""
    senders = names(sorted({link.source for link in counts}))
    does = verb(episode, "does/do/did")
    why = "These Syns use protocol V1, which nodes older than chitchat 0.12 can't read"
    return _with_evidence(f"{names(episode.nodes)} {does} not answer Syns from {senders}. {why}.", counts)


def lost(rate: float, fate: Fate, where: str, counts: Sequence[LinkCount], episode: Episode) -> Words:
    """Describe links on which the fraction ``rate`` of the requests got no answer."""
    are_being = tense(episode, "are being", "were")
    are = tense(episode, "are", "were")
    arrive = tense(episode, "arrive", "arrived")
    do = tense(episode, "do", "did")
    get = tense(episode, "get", "got")
    texts = {
        "lost": f"Messages {where} {are_being} lost: {rate:.0%} of the requests {get} no answer.",
        "unanswered": f"{rate:.0%} of the requests {where} {get} no answer.",
        "large-lost": f"Large messages {where} {are_being} lost (heartbeats {arrive}, but keys {do} not).",
        "unread": f"{rate:.0%} of the requests {where} {arrive} but {are} not read.",
    }
    return _with_evidence(texts[fate], counts, check=_CHECK_MTU if fate == "large-lost" else "")


def too_large(is_only_late: bool, where: str, counts: Sequence[LinkCount], episode: Episode) -> Words:
    """Describe links on which only small messages get through promptly."""
    are_being = tense(episode, "are being", "were")
    get = tense(episode, "get", "got")
    if is_only_late:
        text = f"Large messages {where} {are_being} delayed, while small ones {get} through on time."
        check = ""
    else:
        text = f"Large messages {where} {are_being} lost, while small ones {get} through."
        check = _CHECK_MTU
    return _with_evidence(text, counts, "were large and weren't answered promptly", check)


def slow(median: int, usual: int, where: str, counts: Sequence[LinkCount], episode: Episode) -> Words:
    """Describe a node or link whose ``median`` response time is far above the ``usual`` one."""
    if len(episode.nodes) == 1:
        answer = tense(episode, "answers", "answered")
        what = f"{names(episode.nodes)} {answer} slowly"
    else:
        are = tense(episode, "are", "were")
        what = f"Answers {where} {are} slow"
    text = f"{what}: a median of {milliseconds(median)}, compared with {milliseconds(usual)} for other nodes."
    return _with_evidence(text, counts, "were slow", f"If distance doesn't explain this, check {CHECKS['slow']}.")


def late_in_bursts(rate: float, counts: Sequence[LinkCount], episode: Episode) -> Words:
    """Describe links on which the fraction ``rate`` of the answers were late."""
    who = names(episode.nodes)
    subject = f"{who} or its network" if len(episode.nodes) == 1 else f"Traffic to or from {who}"
    is_ = tense(episode, "is", "was")
    figures = f"{rate:.0%} of the answers took over {LATE_AFTER // MILLISECOND} ms"
    return _with_evidence(f"{subject} {is_} intermittently slow: {figures}.", counts, "were answered late")
