# SPDX-License-Identifier: GPL-2.0-or-later
"""Put the counts of vetoes.py into words. Each function gets the amounts of the occurrences by node_id."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from statistics import median_low

from scapy_chitchat.diagnosis.episode import Episode, Words
from scapy_chitchat.diagnosis.problem import duration, extent, how_often, milliseconds, names, short
from scapy_chitchat.diagnosis.wording import (
    CRASHES_OR_ROLLOUTS,
    EITHER_SIDE,
    STALLED_OR_CUT_OFF,
    read_from,
    timeline,
    verb,
)
from scapy_chitchat.util.text import counted

Amounts = Mapping[str, Sequence[int]]


def restarts(by_node: Amounts, episode: Episode) -> Words:
    """Describe names with many generations."""
    counts = [len(own) for own in by_node.values()]
    text = f"{names(episode.nodes)} started a new generation {how_often(counts)}. {CRASHES_OR_ROLLOUTS}"
    evidence = [f"{short(name)}: {counted(len(own), 'new generation')}" for name, own in by_node.items()]
    return Words(text, evidence, timeline("joined,restarted", episode))


def silences(by_node: Amounts, episode: Episode) -> Words:
    """Describe nodes that were not heard for some seconds, several times."""
    lengths = [length for own in by_node.values() for length in own]
    how_long = f"at least {duration(min(lengths))}" if episode.may_be_older else extent(lengths, duration)
    often = f"{how_often([len(own) for own in by_node.values()])}, for {how_long} at a time"
    evidence = [
        f"{short(name)}'s heartbeat stopped increasing {how_often([len(own)])}" for name, own in by_node.items()
    ]
    who, command = names(episode.nodes), read_from(episode.nodes[0])
    if episode.others:
        return Words(f"{who} stopped hearing from {names(episode.others)} {often}.", evidence, command, EITHER_SIDE)
    return Words(f"{who} went silent {often}.", evidence, command, STALLED_OR_CUT_OFF)


def loss_bursts(by_node: Amounts, episode: Episode) -> Words:
    """Describe nodes that lost many requests within seconds, several times."""
    requests = extent([count for own in by_node.values() for count in own])
    often = how_often([len(own) for own in by_node.values()])
    text = f"Requests to or from {names(episode.nodes)} went unanswered in bursts of {requests}. This happened {often}."
    evidence = [
        f"{short(name)}: {sum(own):,} requests in {counted(len(own), 'burst')}" for name, own in by_node.items()
    ]
    return Words(text, evidence, read_from(episode.nodes[0]), "Check the link, firewalls and receive buffers.")


def slow_answers(by_node: Amounts, episode: Episode) -> Words:
    """Describe long response times. They may be normal between continents."""
    medians = {name: median_low(own) for name, own in by_node.items()}
    taken = f"{verb(episode, 'take/take/took')} a median of {extent(medians.values(), milliseconds)}"
    return Words(
        f"Answers to or from {names(episode.nodes)} {taken}.",
        [f"{short(name)}: {milliseconds(median)} in the slower direction" for name, median in medians.items()],
        read_from(episode.nodes[0]),
        "If distance doesn't explain this, check the load on the host and its network link.",
    )
