# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds the cause in the stored case of the strategy ``keys``, for which its campaign had no time."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import suppress

from scapy_chitchat.fuzz.bisection import fewest
from scapy_chitchat.fuzz.finding import CampaignFinding
from scapy_chitchat.fuzz.keys import PLAIN, SECOND
from scapy_chitchat.fuzz.target import Target
from scapy_chitchat.fuzz.trial import Trial, failing_form, with_members
from scapy_chitchat.fuzz.waiter import TimeUpError


def with_cause(
    finding: CampaignFinding, target: Target, seconds: float, tell: Callable[[str], None]
) -> CampaignFinding:
    """Return a finding that has just failed with only the members of its cause, or else as small as time allows.

    It stays ``unfinished`` without the proof: with a plain member for a culprit, the case passes all patient trials.
    """
    plain = plain_members(finding)
    until, smallest = time.monotonic() + seconds, finding
    finding.unfinished = True

    def part_of(names: list[str]) -> CampaignFinding:
        if time.monotonic() > until:
            raise TimeUpError
        tell(f"trying {len(names)} of {len(finding.deviations)} members: {finding.title}")
        return with_members(finding, names)

    def fails_soon(names: list[str]) -> bool:
        nonlocal smallest
        part = part_of(names)
        has_failed = Trial(target, part).fails(part.messages, target.patience)
        if has_failed:
            smallest = with_members(finding, list(dict.fromkeys([*plain, *names])))
        return has_failed

    def fails_ever(names: list[str]) -> bool:
        return failing_form(target, part_of(names)) is not None

    with suppress(TimeUpError):
        for fails in (fails_soon, fails_ever) if plain else ():
            culprits = fewest(list(finding.deviations), fails)
            is_needed = culprits and not any(map(fails_ever, _controls(culprits, plain)))
            if is_needed and (proven := failing_form(target, with_members(finding, culprits))):
                proven.unfinished = False
                return proven
    return smallest


def plain_members(finding: CampaignFinding) -> list[str]:
    """Return the node_ids of the members of a case that have just the real keys."""
    texts = {member.described(dies=dies) for member in (PLAIN, SECOND) for dies in (False, True)}
    return [name for name, text in finding.deviations.items() if text in texts]


def _controls(culprits: list[str], plain: list[str]) -> Iterator[list[str]]:
    """Yield the members without each culprit. Plain members take the place of one that is not plain."""
    for culprit in culprits:
        others = [each for each in culprits if each != culprit]
        yield others if culprit in plain else list(dict.fromkeys([*plain, *others]))
