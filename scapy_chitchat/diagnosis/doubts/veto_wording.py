# SPDX-License-Identifier: GPL-2.0-or-later
"""Put the warnings from vetoes.py into words, in the same way as wording.py does for the finders."""

from collections.abc import Mapping, Sequence
from statistics import median_low

from scapy_chitchat.diagnosis.commands import read_from, timeline
from scapy_chitchat.diagnosis.episode import Episode, Words
from scapy_chitchat.diagnosis.problem import duration, extent, how_often, milliseconds
from scapy_chitchat.diagnosis.wording import CRASHES_OR_ROLLOUTS, EITHER_SIDE, STALLED_OR_CUT_OFF, tense
from scapy_chitchat.util.text import counted, names, short

Amounts = Mapping[str, Sequence[int]]
"""The ``Occurrence.amount`` of each occurrence, by node_id."""


def _how_often(by_node: Amounts) -> str:
    return how_often([len(amounts) for amounts in by_node.values()])


def restarts(by_node: Amounts, episode: Episode) -> Words:
    """Describe nodes that have had many generations."""
    text = f"{names(episode.nodes)} started a new generation {_how_often(by_node)}. {CRASHES_OR_ROLLOUTS}"
    evidence = [f"{short(name)}: {counted(len(starts), 'new generation')}" for name, starts in by_node.items()]
    return Words(text, evidence, timeline("joined,restarted", episode))


def silences(by_node: Amounts, episode: Episode) -> Words:
    """Describe nodes that repeatedly went unheard for a few seconds."""
    all_lengths = [*lengths for lengths in by_node.values()]
    how_long = f"at least {duration(min(all_lengths))}" if episode.may_be_older else extent(all_lengths, duration)
    pattern = f"{_how_often(by_node)}, for {how_long} at a time"
    evidence = [
        f"{short(name)}'s heartbeat stopped increasing {how_often([len(lengths)])}" for name, lengths in by_node.items()
    ]
    who = names(episode.nodes)
    command = read_from(episode.nodes[0])
    if episode.others:
        return Words(f"{who} stopped hearing from {names(episode.others)} {pattern}.", evidence, command, EITHER_SIDE)
    return Words(f"{who} went silent {pattern}.", evidence, command, STALLED_OR_CUT_OFF)


def loss_bursts(by_node: Amounts, episode: Episode) -> Words:
    """Describe nodes that repeatedly lost many requests within seconds."""
    sizes = extent([*bursts for bursts in by_node.values()])
    text = (
        f"Requests to or from {names(episode.nodes)} went unanswered in bursts of {sizes}. "
        f"This happened {_how_often(by_node)}."
    )
    evidence = [
        f"{short(name)}: {sum(bursts):,} requests in {counted(len(bursts), 'burst')}"
        for name, bursts in by_node.items()
    ]
    return Words(text, evidence, read_from(episode.nodes[0]), "Check the link, firewalls and receive buffers.")


def slow_answers(by_node: Amounts, episode: Episode) -> Words:
    """Describe long response times. They may be normal between continents."""
    medians = {name: median_low(response_times) for name, response_times in by_node.items()}
    take = tense(episode, "take", "took")
    return Words(
        f"Answers to or from {names(episode.nodes)} {take} a median of {extent(medians.values(), milliseconds)}.",
        [f"{short(name)}: {milliseconds(median)} in the slower direction" for name, median in medians.items()],
        read_from(episode.nodes[0]),
        "If distance doesn't explain this, check the load on the host and its network link.",
    )
