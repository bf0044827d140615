# SPDX-License-Identifier: GPL-2.0-or-later
"""Keeps the failures that are not explained yet from hiding other bugs.

A *topic* is a key, a field of a key, or a kind of life. A *lead* is a failed test, with the topics among which its
cause probably is. These are held back, so that the other tests get further. Halving a lead frees half of its topics
with one test. That is far cheaper than a cause, which culprits.py finds later.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from scapy_chitchat.fuzz.search.member_player import FailedTest
from scapy_chitchat.fuzz.search.members import LifeStep, first_step
from scapy_chitchat.fuzz.strategies.keys import PLAIN, SECOND, Deviation

Topic = tuple[str, str]
"""A key and the first part of its value, or an empty text and a kind of life."""


def topic_of(deviation: Deviation) -> Topic:
    """Return the topic of a deviation. Only the fields of a JSON object are read apart from each other."""
    if deviation.life:
        return "", deviation.life
    has_field = deviation.part.startswith("/") and (deviation.value or "").startswith("{")
    return deviation.key, deviation.part.split("/")[1] if has_field else ""


def topics_of(deviations: Iterable[Deviation]) -> list[Topic]:
    """Return the topics of some deviations, those of one key next to each other."""
    return sorted(set(map(topic_of, deviations)), reverse=True)


@dataclass(eq=False)
class Lead:
    """A failed test, and the topics that are held back for it."""

    failed: FailedTest
    topics: list[Topic]

    @property
    def suspects(self) -> list[Deviation]:
        """The members of the test that have these topics."""
        return [each for each in self.failed.test.deviations if topic_of(each) in self.topics]

    def halves(self) -> tuple[Lead, Lead]:
        """Return two leads with half of the topics each."""
        middle = len(self.topics) // 2
        return Lead(self.failed, self.topics[:middle]), Lead(self.failed, self.topics[middle:])


class Leads:
    """The leads of a search."""

    def __init__(self) -> None:
        self.open: list[Lead] = []
        self._repeats: dict[Topic, str] = {}
        """Further topics that are held, because they seem to repeat a lead's failure, with its group."""

    def held(self) -> set[Topic]:
        """Return the topics that no other test should have."""
        return {topic for lead in self.open for topic in lead.topics} | self._repeats.keys()

    def add(self, failed: FailedTest) -> None:
        """Hold the topics that were at work in the step after which a test has failed."""
        step, group = max(failed.test.last, LifeStep.LIVE), failed.failure.group
        members = [each for each in failed.test.deviations if each not in (PLAIN, SECOND)]
        acting = [each for each in members if first_step(each) == step]
        topics = topics_of(acting or [each for each in members if first_step(each) <= step] or members or [PLAIN])
        # a bug in parsing a key shows with each of its fields
        at_step = (lead for lead in self.open if lead.failed.test.last == failed.test.last)
        of_group = ({key for key, _ in lead.topics} for lead in at_step if lead.failed.failure.group == group)
        keys = {key for some in of_group if len(some) == 1 for key in some if key}
        if repeats := [topic for topic in topics if topic[0] in keys]:
            self._repeats.update(dict.fromkeys(repeats, group))
        else:
            self.open.append(Lead(failed, topics))

    def close(self, lead: Lead) -> None:
        """Free the topics of a lead that is explained, and those that seemed to repeat its failure."""
        self.open.remove(lead)
        groups = {each.failed.failure.group for each in self.open}
        self._repeats = {topic: group for topic, group in self._repeats.items() if group in groups}
