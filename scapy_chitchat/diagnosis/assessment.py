# SPDX-License-Identifier: GPL-2.0-or-later
"""Define ``Assessment``: the problems, and the steps that led to them.

A ``Problem`` only has one start and one end, however many nodes it covers. The earlier steps still have each node's own
times, which analysis/conditions needs in order to show what happened to each member.
"""

from collections.abc import Sequence
from typing import NamedTuple

from scapy_chitchat.diagnosis.episode import Episode
from scapy_chitchat.diagnosis.facts import ClusterFacts
from scapy_chitchat.diagnosis.incidents import Incident
from scapy_chitchat.diagnosis.outage.history import Outage
from scapy_chitchat.diagnosis.problem import Problem


class ClusterAssessment(NamedTuple):
    """The steps of one cluster's diagnosis."""

    facts: ClusterFacts
    outages: Sequence[Outage]
    """All outages, whether or not they were reported."""
    episodes: Sequence[Episode]
    """Everything that the rules found, before it was merged or dismissed as a symptom."""
    incidents: Sequence[Incident]
    """One for each of the cluster's problems, warnings and notes."""
    why_too_truncated: str = ""
    """If truncated messages may have hidden a fault, the explanation and the remedy."""


class Assessment(NamedTuple):
    """The diagnosis of all clusters at one time."""

    problems: list[Problem]
    """Most serious first."""
    clusters: list[ClusterAssessment]
