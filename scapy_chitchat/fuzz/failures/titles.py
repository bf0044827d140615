# SPDX-License-Identifier: GPL-2.0-or-later
"""The titles of findings, for people. Programs and files identify a finding by its group, which never changes."""

from __future__ import annotations

import re

from scapy_chitchat.fuzz.failures.catalogue import ENTRIES

TITLES = {group: entry.title for group, entry in ENTRIES.items()}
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
