# SPDX-License-Identifier: GPL-2.0-or-later
"""Keeps the failures that are not explained yet from hiding other bugs.

The fields that were at work when a test failed are held back, so that the other tests get further. One test of half
of them frees the other half, or its own. That is far cheaper than a cause, which culprits.py finds later.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from scapy_chitchat.fuzz.search.member_tests import FailedTest
from scapy_chitchat.fuzz.strategies.deviations import PLAIN, SECOND_PLAIN, Deviation
from scapy_chitchat.fuzz.strategies.life_kinds import LifeStep

KeyField = tuple[str, str]
"""A key and the first part of its value, or an empty text and a kind of life."""


def field_of(deviation: Deviation) -> KeyField:
    """Return the field of a deviation. Only the fields of a JSON object are read apart from each other."""
    if deviation.life:
        return "", deviation.life
    has_field = deviation.part.startswith("/") and (deviation.value or "").startswith("{")
    return deviation.key, deviation.part.split("/")[1] if has_field else ""


def fields_of(deviations: Iterable[Deviation]) -> list[KeyField]:
    """Return the fields of some deviations, those of one key next to each other."""
    return sorted(set(map(field_of, deviations)), reverse=True)


@dataclass(eq=False)
class OpenFailure:
    """A failed test, and the fields that are held back for it."""

    failed: FailedTest
    fields: list[KeyField]

    @property
    def suspects(self) -> list[Deviation]:
        """The members of the test that have these fields."""
        return [each for each in self.failed.test.deviations if field_of(each) in self.fields]

    def halves(self) -> tuple[OpenFailure, OpenFailure]:
        """Return this failure twice, with half of the fields each."""
        middle = len(self.fields) // 2
        return OpenFailure(self.failed, self.fields[:middle]), OpenFailure(self.failed, self.fields[middle:])


class OpenFailures:
    """The failures that have no cause yet."""

    def __init__(self) -> None:
        self.open: list[OpenFailure] = []
        self._repeats: dict[KeyField, str] = {}
        """Further fields that are held, because they seem to repeat an open failure, with its group."""

    def held_fields(self) -> set[KeyField]:
        """Return the fields that no other test should have."""
        return {field for failure in self.open for field in failure.fields} | self._repeats.keys()

    def add(self, failed: FailedTest) -> None:
        """Hold the fields that were at work in the step after which a test has failed."""
        step, group = max(failed.test.last_step, LifeStep.LIVE), failed.failure.group
        members = [each for each in failed.test.deviations if each not in (PLAIN, SECOND_PLAIN)]
        acting = [each for each in members if each.first_step == step]
        fields = fields_of(acting or [each for each in members if each.first_step <= step] or members or [PLAIN])
        # a bug in parsing a key shows with each of its fields
        at_step = (failure for failure in self.open if failure.failed.test.last_step == failed.test.last_step)
        of_group = ({key for key, _ in failure.fields} for failure in at_step if failure.failed.failure.group == group)
        keys = {key for some in of_group if len(some) == 1 for key in some if key}
        if repeats := [field for field in fields if field[0] in keys]:
            self._repeats.update(dict.fromkeys(repeats, group))
        else:
            self.open.append(OpenFailure(failed, fields))

    def close(self, failure: OpenFailure) -> None:
        """Free the fields of a failure that is explained, and those that seemed to repeat it."""
        self.open.remove(failure)
        groups = {each.failed.failure.group for each in self.open}
        self._repeats = {field: group for field, group in self._repeats.items() if group in groups}
