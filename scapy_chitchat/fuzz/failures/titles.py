# SPDX-License-Identifier: GPL-2.0-or-later
"""Human-readable titles for findings. Programs and files identify a finding by its group instead."""

import re

from scapy_chitchat.fuzz.failures.catalogue import ENTRIES

TITLES = {group: entry.title for group, entry in ENTRIES.items()}
"""The title of each group in the catalogue."""

CAUSE_UNKNOWN = "cause unknown"
"""Replaces the subject in the title of a ``keys`` finding whose cause hasn't been proven."""


def with_reason(group: str, reason: str) -> str:
    """Return the name of the subgroup for one reason, such as a stack overflow."""
    return f"{group}: {reason}" if reason else group


def without_reason(group: str) -> str:
    """Strip the reason from a group. In ``--known`` files and stored findings, the result matches any reason."""
    return group.partition(": ")[0]


def with_subject(title: str, subject: str) -> str:
    """Add the subject to a title, to tell apart findings that share a group."""
    return f"{title} ({subject})" if subject else title


def title_of(group: str) -> str:
    """Return the sentence that names a group of failures in reports. For an unknown group, return the group."""
    group, _, reason = group.partition(": ")
    if re.fullmatch(r"\S+:\d+|.+\.rs:\d+", group):
        group = f"The node panics at {group}"
    elif group.startswith("ended with "):
        group = f"The node ends with {group.removeprefix('ended with ')}"
    return with_reason(TITLES.get(group, group), reason)
