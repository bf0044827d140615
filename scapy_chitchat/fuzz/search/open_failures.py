# SPDX-License-Identifier: GPL-2.0-or-later
"""Keeps failures that haven't been explained yet from hiding other bugs.

When a test fails, we *hold back* its suspects, so that the next tests can get further. We do that by *field*, which is
a key, a field of a JSON value, or a kind of life. At first, many innocent fields are held too. A *halving* test tries
half of them: if it passes, that half is released, and if it fails, the other half is.

    held: role slots url zone    url and zone pass      held: role slots
    held: role slots             slots fails            held: slots

That takes far fewer tests than finding the exact culprit and proving it, which culprits.py does later.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import NamedTuple

from scapy_chitchat.fuzz.search.member_tests import FailedTest
from scapy_chitchat.fuzz.strategies.deviations import PLAIN, SECOND_PLAIN, Deviation
from scapy_chitchat.fuzz.strategies.life_kinds import LifeStep


class KeyField(NamedTuple):
    """Something that an application probably handles in one place, so that its deviations tend to hit the same bug."""

    key: str
    """The key, or "" for a kind of life."""
    name: str
    """The top-level JSON field, or the kind of life. Empty for a value that isn't a JSON object."""


def field_of(deviation: Deviation) -> KeyField:
    """Return the field that a deviation affects."""
    kind = deviation.life_kind
    if kind.takes_gossip_address or kind.has_ipv6_address:
        return KeyField("", "gossip-address")
    if deviation.life:
        return KeyField("", deviation.life)
    is_json_object = (deviation.value or "").startswith("{")
    if is_json_object and deviation.part.startswith("/"):
        return KeyField(deviation.key, deviation.part.split("/")[1])
    return KeyField(deviation.key, "")


def _sorted_fields(deviations: Iterable[Deviation]) -> list[KeyField]:
    """Return the fields of some deviations. Those of one key are adjacent, so that halving keeps them together."""
    return sorted({field_of(deviation) for deviation in deviations}, reverse=True)


@dataclass(eq=False)
class OpenFailure:
    """A failed test, and the fields that are held back because of it."""

    failed: FailedTest
    fields: list[KeyField]

    @property
    def group(self) -> str:
        """The group of the failure."""
        return self.failed.failure.group

    @property
    def suspects(self) -> list[Deviation]:
        """The members of the test that deviate in one of the held fields."""
        return [deviation for deviation in self.failed.test.deviations if field_of(deviation) in self.fields]

    def halves(self) -> tuple[OpenFailure, OpenFailure]:
        """Return two copies of this failure, with half of the fields each."""
        middle = len(self.fields) // 2
        return OpenFailure(self.failed, self.fields[:middle]), OpenFailure(self.failed, self.fields[middle:])


class OpenFailures:
    """The failures that don't have a cause yet."""

    def __init__(self) -> None:
        self.open: list[OpenFailure] = []
        self._repeats: dict[KeyField, str] = {}
        """Extra fields that are held because they seem to trigger an open failure too, with that failure's group."""

    def held_fields(self) -> set[KeyField]:
        """Return the fields that other tests should leave alone."""
        held = set(self._repeats)
        for failure in self.open:
            held.update(failure.fields)
        return held

    def worth_halving(self) -> list[OpenFailure]:
        """Return the failures that hold back several fields, and may be hiding other bugs behind them."""
        return [failure for failure in self.open if len(failure.fields) > 1 and not self._is_superseded(failure)]

    def _is_superseded(self, failure: OpenFailure) -> bool:
        """Return True for a failure at DEATH if the same bug has also shown up at RETURN.

        The latter has far fewer suspects. And the fields of the former have all been read by the time that it fails.
        """
        if failure.failed.test.last_step is not LifeStep.DEATH or not failure.failed.failure.has_own_place:
            return False
        same_bug = (other for other in self.open if other.group == failure.group)
        return any(other.failed.test.last_step is LifeStep.RETURN for other in same_bug)

    def add(self, failed: FailedTest) -> None:
        """Hold back the fields that could have caused a failure."""
        fields = _sorted_fields(_likely_suspects(failed))

        # A bug in parsing a key shows up for each of its fields. So if the same failure has already been narrowed down
        # to one key, assume that this is a repeat, and hold more fields of that key instead of opening another failure.
        blamed_keys = self._keys_behind(failed)
        repeats = [field for field in fields if field.key in blamed_keys]
        if repeats:
            self._repeats.update(dict.fromkeys(repeats, failed.failure.group))
        else:
            self.open.append(OpenFailure(failed, fields))

    def _keys_behind(self, failed: FailedTest) -> set[str]:
        """Return the keys to which open failures in the same group, and at the same step, have been narrowed down."""
        blamed_keys: set[str] = set()
        for failure in self.open:
            if failure.group != failed.failure.group or failure.failed.test.last_step != failed.test.last_step:
                continue
            keys = {field.key for field in failure.fields}
            if len(keys) == 1:
                blamed_keys.update(keys)
        return blamed_keys - {""}  # kinds of life all have the empty key, but nothing else in common

    def close(self, failure: OpenFailure) -> None:
        """Release the fields of a failure, and those that seemed to repeat it."""
        self.open.remove(failure)
        open_groups = {other.group for other in self.open}
        self._repeats = {field: group for field, group in self._repeats.items() if group in open_groups}


def _likely_suspects(failed: FailedTest) -> list[Deviation]:
    """Return the members that took effect at the failing step. If there are none, widen the circle until there are."""
    step = max(failed.test.last_step, LifeStep.LIVE)  # first_step is never JOIN
    members = [deviation for deviation in failed.test.deviations if deviation not in (PLAIN, SECOND_PLAIN)]
    at_this_step = [member for member in members if member.first_step == step]
    up_to_this_step = [member for member in members if member.first_step <= step]
    return at_this_step or up_to_this_step or members or [PLAIN]
