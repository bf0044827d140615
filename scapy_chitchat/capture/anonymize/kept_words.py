# SPDX-License-Identifier: GPL-2.0-or-later
"""Decides what an anonymized capture keeps so that it gets the same diagnosis: words that no user has chosen."""

import re
from collections.abc import Iterator
from typing import Literal

from scapy_chitchat.util.pod_names import RANDOM_CHARACTERS

_SERVICES = "compactor control-plane control_plane indexer janitor metastore metastore_read_replica searcher"

QUICKWIT_KEYS = {
    "readiness": {"ready", "not_ready"},
    "ingester.status": {
        "unspecified",
        "initializing",
        "ready",
        "retiring",
        "decommissioning",
        "decommissioned",
        "failed",
    },
    "enabled_services": {*_SERVICES.split(), "metastore-read-replica"},
}
"""The keys that ``diagnose`` reads, and the words that Quickwit uses in their values."""

_WORD = re.compile(
    rf"""
      (?P<kept> (?: metastore-read-replica | metastore-ro | {"|".join(_SERVICES.split())} ) (?![^-]) | - )
    | (?P<ordinal> (?<=-) [0-9]{{1,3}} \Z )
    | [^-]+
    """,
    re.VERBOSE,
)
_ENDS_IN_ADDRESS = re.compile(r"[0-9](?:-[0-9]{1,3}){3}\Z")
"""Matches a host name such as ip-10-42-3-12, whose last number isn't an ordinal."""

_MAX_POD_NAME = 63
_RANDOM_END = 5
"""Kubernetes truncates a longer name, and then adds this many random characters without a hyphen."""

type WordKind = Literal["kept", "random", "private"]
"""A "random" word looks like those that Kubernetes generates, so its alias has to look like that too."""


def is_quickwit_value(key: str, value: str) -> bool:
    """Return True if every word in the value of one of Quickwit's keys is Quickwit's own."""
    return key in QUICKWIT_KEYS and QUICKWIT_KEYS[key].issuperset(value.lower().split(","))


def words_of(node_id: str) -> Iterator[tuple[str, WordKind]]:
    """Split a node ID into its words and hyphens, and yield each one with its kind."""
    is_truncated_pod = len(node_id) == _MAX_POD_NAME and _kind_of(node_id[-_RANDOM_END:]) == "random"
    name, end = (node_id[:-_RANDOM_END], node_id[-_RANDOM_END:]) if is_truncated_pod else (node_id, "")
    may_have_ordinal = not (is_truncated_pod or _ENDS_IN_ADDRESS.search(name))
    for match in _WORD.finditer(name):
        is_kept = match["kept"] or (match["ordinal"] and may_have_ordinal)
        yield match[0], "kept" if is_kept else _kind_of(match[0])
    if end:
        yield end, "random"


def _kind_of(word: str) -> WordKind:
    return "private" if word.strip(RANDOM_CHARACTERS) else "random"
