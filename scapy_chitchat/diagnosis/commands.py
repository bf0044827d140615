# SPDX-License-Identifier: GPL-2.0-or-later
"""Build the command that each problem suggests for seeing the details.

Anyone can choose the node IDs and cluster IDs in a capture, and users paste these commands into a shell. So a rule only
says which nodes a ``Suggestion`` is about, and ``CommandWriter`` finds options that select exactly those nodes: by
name if possible, or else by address. If neither works, it leaves out the option.
"""

import re
from collections import defaultdict
from collections.abc import Iterable, Sequence
from datetime import UTC, datetime
from typing import NamedTuple

from scapy_chitchat.cluster.results.reachability import Reach
from scapy_chitchat.diagnosis.episode import Episode, Period, Selector, Suggestion
from scapy_chitchat.net.addresses import as_in_packets
from scapy_chitchat.util import shell
from scapy_chitchat.util.units import SECOND

_MAX_VALUE_LENGTH = 255
_MAX_ADDRESSES = 4
"""These limits keep a command from pushing the problems off the screen. Any host name fits."""
_MAX_OFFSET = 10**12 - 1
"""The largest number of seconds that a time option accepts."""
_LIKE_ADDRESS = re.compile(r"\d+(\.\d+){3}(:\d+)?|\[?[\da-f.]*:[\da-f.]*:[\da-f.:]*(\]:\d+)?")


def for_nodes(command: str, nodes: Sequence[str]) -> Suggestion:
    """Return a command that selects a node with ``--node``. If there are several nodes, it shows them all."""
    if len(nodes) != 1:
        return Suggestion(command)
    return Suggestion(command, (Selector("--node", nodes[0]),))


def timeline(kinds: str, episode: Episode) -> Suggestion:
    """Return the command that shows these kinds of events for an episode's nodes."""
    return for_nodes(f"timeline --kind {kinds}", episode.nodes)


def read_from(sender: str) -> Suggestion:
    """Return the command that shows the messages from a node."""
    return Suggestion("read", (Selector("--from", sender),))


def read_between(sender: str, receiver: str) -> Suggestion:
    """Return the command that shows the messages from one node to another."""
    return Suggestion("read", (Selector("--from", sender), Selector("--to", receiver)))


class GivenOptions(NamedTuple):
    """What the user told the command that makes the suggestions, apart from how to read the captures."""

    words: str = ""
    """The options for node settings and times, such as ``--phi-threshold 16 --utc``."""
    has_cluster_filter: bool = False


class CommandWriter:
    """Turns suggestions into text. It needs all the clusters in the capture, because a name may select from any."""

    def __init__(self, clusters: Iterable[Reach], given: GivenOptions = GivenOptions()) -> None:  # noqa: B008
        self._given = given
        self._cluster_ids: set[str] = set()
        self._clusters_of: defaultdict[str, set[str]] = defaultdict(set)
        self._addresses_of: defaultdict[str, set[str]] = defaultdict(set)
        self._names_at: defaultdict[str, set[str]] = defaultdict(set)
        for cluster in clusters:
            self._cluster_ids.add(cluster.cluster_id)
            for node_id, address in _addresses_in(cluster):
                self._clusters_of[node_id].add(cluster.cluster_id)
                self._addresses_of[node_id].add(address)
                self._names_at[address].add(node_id)

    def text(self, suggestion: Suggestion, cluster: Reach, *, shows_all_clusters: bool) -> str:
        """Return a subcommand with its options. ``shows_all_clusters``: namesakes in other clusters are wanted too."""
        words = []
        cluster_option = []
        for option, name in suggestion.selectors:
            values = self._by_name(option, name, cluster)
            if values and len(self._clusters_of[name]) > 1 and not shows_all_clusters:
                if _can_be_typed(cluster.cluster_id):
                    cluster_option = ["--cluster-id", cluster.cluster_id]
                else:
                    values = []
            if not values and option != "--node":
                values = self._by_address(option, name, cluster)
            words += [word for value in values for word in (option, value)]
        if suggestion.command.startswith("read"):  # it shows messages, which don't depend on the given options
            if cluster_option:  # it goes by the ID in each handshake, so it needs all the IDs of a renamed cluster
                aliases = [alias.cluster_id for alias in cluster.aliases if _can_be_typed(alias.cluster_id)]
                cluster_option += [word for alias in aliases for word in ("--cluster-id", alias)]
            return " ".join([suggestion.command, *map(shell.quote, words + cluster_option)])
        hides_other_clusters = self._given.has_cluster_filter and len(self._cluster_ids) > 1 and not shows_all_clusters
        if hides_other_clusters and _can_be_typed(cluster.cluster_id):
            cluster_option = ["--cluster-id", cluster.cluster_id]
        return " ".join([suggestion.command, *map(shell.quote, words + cluster_option), self._given.words]).rstrip()

    def _by_name(self, option: str, name: str, cluster: Reach) -> list[str]:
        """Return the values that select a node by its name, or an empty list if that isn't possible."""
        values = [name]
        if option != "--node":  # these options look up a node_id in the digests, which don't know about NAT
            values += [address for node_id, address in cluster.past.sends_from if node_id == name]
        return values if all(self._selects_one_node(option, value) for value in values) else []

    def _by_address(self, option: str, name: str, cluster: Reach) -> list[str]:
        """Return a node's addresses, or an empty list if they would select another node too."""
        addresses = sorted({address for node_id, address in _addresses_in(cluster) if node_id == name})
        if len(addresses) > _MAX_ADDRESSES:
            return []
        for address in addresses:
            if self._names_at[address] != {name} or not self._selects_one_node(option, address):
                return []
        return addresses

    def _selects_one_node(self, option: str, value: str) -> bool:
        """Return True if an option takes this node_id or address literally, and it means only one node."""
        if not _can_be_typed(value) or "*" in value or "?" in value:
            return False
        if option == "--node":
            return True
        if as_in_packets(value) != value:  # b%eth0 also selects b
            return False
        is_name_and_address = bool(self._addresses_of[value] and _LIKE_ADDRESS.fullmatch(value))
        if not is_name_and_address:
            return True
        # Some applications use a node's own address as its name, and then both meanings agree.
        return self._addresses_of[value] == self._names_at[value] == {value}


def _addresses_in(cluster: Reach) -> list[tuple[str, str]]:
    """Return each node_id with each address that it advertises or sends from."""
    advertised = [(member.node_id, as_in_packets(member.address)) for member in cluster.past.members]
    return [*advertised, *cluster.past.sends_from]


def _can_be_typed(value: str) -> bool:
    """Return True if an option's value survives being printed and pasted. The filters ignore an empty one."""
    return 0 < len(value) <= _MAX_VALUE_LENGTH and shell.is_safe_to_paste(value)


def time_option(command: str, episode: Episode, origin: int | None, period: Period) -> str:
    """Return the option that points a command at the time of an episode, or an empty string if it needs none.

    The time is given in seconds after ``origin``, or as a date if that is None.
    """
    if not command.startswith("state"):
        return format_time("--since", episode.since - SECOND, origin)
    _, period_end = period
    if episode.until is None and episode.end <= period_end:
        return ""  # By default, ``state`` shows the end of the capture, where the episode is still going on.
    return format_time("--at", int(min(episode.end, period_end)), origin)


def format_time(option: str, time: int, origin: int | None) -> str:
    """Return an option with a time, rounded down to a second: an offset from ``origin``, or a date if that is None."""
    if origin is not None:
        seconds = (time - origin) // SECOND
        return f" {option} +{seconds}" if 0 < seconds <= _MAX_OFFSET else ""
    try:
        date = datetime.fromtimestamp(time // SECOND, UTC)
    except OverflowError, ValueError, OSError:  # after the year 9999
        return ""
    return f" {option} {date:%Y-%m-%dT%H:%M:%SZ}"
