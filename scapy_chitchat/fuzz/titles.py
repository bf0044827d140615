# SPDX-License-Identifier: GPL-2.0-or-later
"""The titles of findings, for people. Programs and files identify a finding by its group, which never changes."""

from __future__ import annotations

import re

TITLES = {
    "no longer answers a Syn": "The node no longer answers a Syn",
    "ends, and something starts it again": "The node exits, and a supervisor restarts it",
    "panicked, and still answers": "The node panics, but still answers",
    "panicked": "The node panics",
    "a node's own keys are written from outside": "A message overwrites the node's own keys",
    "a node's own version is put far ahead from outside": "A message sets the node's own max_version far ahead",
    "a node's own last_gc_version is put far ahead from outside": (
        "A message sets the node's own last_gc_version far ahead"
    ),
    "a node drops its own keys when it is told to": "A message makes the node drop its own keys",
    "anybody writes another member's keys": "Any sender can write the keys of another member",
    "anybody keeps a member alive that is silent itself": "Any sender can keep a silent member live",
    "a living member is dead for ever after one heartbeat far ahead of its own": (
        "After one forged high heartbeat, the node ignores all later heartbeats of that member"
    ),
    "nothing that a member writes is taken after one version far ahead of its own": (
        "After one forged high version, the node ignores all later updates of that member"
    ),
    "a member's last_gc_version far ahead of its own is kept for ever": (
        "The node keeps a forged high last_gc_version of a member"
    ),
    "a member's next versions are not taken any more": "The node ignores new versions of a member",
    "keys are dropped that their owner still has": "The node drops keys that their owner still has",
    "anybody brings in members that never were": "Any sender can add forged members",
    "anybody brings in a younger run of a living member": "Any sender can add a newer generation of a live member",
    "takes more than a gigabyte of memory to read one message": (
        "The node needs more than 1 GB of memory to read one message"
    ),
    "takes more than 64 MB of memory to read one message": (
        "The node needs more than 64 MB of memory to read one message"
    ),
    "keeps more than 64 MB of memory that its state does not explain": (
        "The node keeps more than 64 MB of memory that its state does not explain"
    ),
    "computes for half a second and more over a few messages": "A few messages cost the node 0.5 s of CPU time or more",
    "keeps computing after the last message": "The node keeps computing after the last message",
    "fails its check": "The node's check keeps failing",
    "answers a Syn with 500 times its size and more": "The answer to a Syn is more than 500 times as large as the Syn",
    "answers a SynAck, of whichever cluster, with 500 times its size and more": (
        "The answer to a SynAck of any cluster is more than 500 times as large as the SynAck"
    ),
    "a message to one node rewrites the keys of another, there too": (
        "A message to one node overwrites another node's own keys"
    ),
    "a message to one node puts the version of another far ahead, there too": (
        "A message to one node sets another node's own max_version far ahead"
    ),
    "a message to one node puts the last_gc_version of another far ahead, there too": (
        "A message to one node sets another node's own last_gc_version far ahead"
    ),
    "a message to one node makes another drop its own keys": (
        "A message to one node makes another node drop its own keys"
    ),
    "one heartbeat far ahead makes a living member dead for all nodes": (
        "One forged high heartbeat makes all nodes take a live member for dead"
    ),
    "members that never were spread to nodes that got no case": "Forged members spread to other nodes",
    "a message to one node makes another panic that never got it": "A message to one node makes another node panic",
}
"""The title for each group that is a fixed text."""

CAUSE_UNKNOWN = "cause unknown"
"""Stands in the title of a finding of the strategy ``keys`` in place of its subject."""


def with_reason(group: str, reason: str) -> str:
    """Return the group of those failures of ``group`` that have this reason, such as a stack overflow."""
    return f"{group}: {reason}" if reason else group


def without_reason(group: str) -> str:
    """Return a group without its reason. In lists of known findings and stored findings, it stands for any reason."""
    return group.partition(": ")[0]


def with_subject(title: str, subject: str) -> str:
    """Return the title of a finding that shares its group with others, and differs in the subject of its cause."""
    return f"{title} ({subject})" if subject else title


def title_of(group: str) -> str:
    """Return the sentence that names a group of failures in reports. For an unknown group, return the group."""
    group, _, reason = group.partition(": ")
    if re.fullmatch(r"\S+:\d+|.+\.rs:\d+", group):
        group = f"The node panics at {group}"
    elif group.startswith("ended with "):
        group = f"The node ends with {group.removeprefix('ended with ')}"
    return with_reason(TITLES.get(group, group), reason)
