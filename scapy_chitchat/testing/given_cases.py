# SPDX-License-Identifier: GPL-2.0-or-later
"""Converts the cases that a test passes in, in any of the accepted forms, into Cases and findings."""

from __future__ import annotations

import re
import warnings
from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby
from typing import Any, SupportsBytes, TypeAlias

from scapy_chitchat.fuzz.findings.finding import CampaignFinding
from scapy_chitchat.fuzz.oracles.delayed_failures import LONGEST_JOINING
from scapy_chitchat.fuzz.strategies.heartbeats import PULSE, Heartbeats, with_grouped_heartbeats
from scapy_chitchat.fuzz.strategies.pause import Pause, pause_seconds, steps_of
from scapy_chitchat.fuzz.strategies.registry import Case, CaseMessages
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.util.arguments import check_number, check_type

GivenItem: TypeAlias = bytes | SupportsBytes | float
"""A message, as bytes or layers, or a pause in seconds."""

GivenCases: TypeAlias = CampaignFinding | Case | Iterable[CampaignFinding | Case | Iterable[GivenItem] | GivenItem]

GIVEN = "given"
"""The strategy name for cases that a test has put together itself."""

_MESSAGE = (bytes, bytearray, memoryview, SupportsBytes)
_ITEM = (*_MESSAGE, int, float)
_LONGEST_PAUSE = 86_400


def read_cases(cases: GivenCases) -> Iterable[CampaignFinding | Case]:
    """Convert the ``cases`` argument. Raises TypeError or ValueError, though for an iterator only as it is consumed.

    In a flat list, each message is a separate case, unless the list has pauses or simulated members. Then it is one.
    """
    if isinstance(cases, (CampaignFinding, Case)):
        return [cases]
    if isinstance(cases, (str, bytes, bytearray)) or not isinstance(cases, Iterable):
        raise TypeError(f"cases must be a count, a list, or the result of read_finding, not {cases!r}")
    if not isinstance(cases, Sequence):
        return map(_case, cases)
    if not all(isinstance(item, _ITEM) for item in cases):
        return list(map(_case, cases))
    items = tuple(map(_item, cases))
    if all(isinstance(item, Pause) for item in items):
        return []
    if pause_seconds(items) or simulated_members(items):
        return [_case(items)]
    return list(map(_case, items))


def _case(given: Any) -> CampaignFinding | Case:
    if isinstance(given, (CampaignFinding, Case)):
        return given
    is_one_item = isinstance(given, (*_ITEM, str)) or not isinstance(given, Iterable)
    return Case(GIVEN, 0, 0, tuple(map(_item, [given] if is_one_item else given)))


def _item(given: Any) -> bytes:
    if isinstance(given, (int, float)):
        check_number("a pause in cases", given, 0, _LONGEST_PAUSE)
        return Pause(round(1000 * given))
    check_type("each message in cases", given, _MESSAGE, "bytes or layers")
    data = bytes(given)
    pause = re.fullmatch(rb"pause of (\d+) ms", data)  # what bytes() leaves of a Pause
    return Pause(int(pause[1])) if pause else data


def simulated_members(messages: Sequence[bytes]) -> set[ChitchatId]:
    """Return the members that a case makes live with a series of heartbeats, as the ``keys`` strategy does."""
    sent = [message for message in messages if not isinstance(message, Pause)]
    members: set[ChitchatId] = set()
    for item in with_grouped_heartbeats(sent):
        if isinstance(item, Heartbeats) and item.times > 1:
            members.update(item.members)
    return members


def as_finding(messages: CaseMessages, target: Target) -> CampaignFinding:
    """Wrap a case with simulated members in a finding, so that it can be replayed like a stored one."""
    has_pauses = any(isinstance(message, Pause) for message in messages)
    items = list(_without_pulse(messages) if has_pauses else _with_guessed_pauses(messages))
    waits = 0.0
    while isinstance(items[-1], Pause):
        waits += pause_seconds([items.pop()])
    return CampaignFinding(
        group="",
        symptom="",
        strategy=GIVEN,
        seed=0,
        first_case=0,
        to=target.launcher.address_text,
        spawn=target.launcher.command,
        cluster_id=target.prober.context.cluster_id,
        receiver=target.prober.context.receiver,
        messages=tuple(items),
        waits=waits,
        kind="check" if target.launcher.check else "panic",
        deviations={member.node_id: "" for member in simulated_members(messages)},
    )


def _without_pulse(messages: CaseMessages) -> Iterator[bytes]:
    """Yield a case without the heartbeats that case.py sends during pauses, because a Trial sends its own."""
    live: tuple[ChitchatId, ...] = ()
    for step, seconds in steps_of(messages):
        earlier, last = step[:-1], step[-1:]
        for item in with_grouped_heartbeats(earlier):
            if isinstance(item, Heartbeats):
                live = item.live_after(live)
        # case.py writes a wait as a series of steps, each with one heartbeat for all live members and a short pause.
        ends_with_pulse = seconds == PULSE and list(with_grouped_heartbeats(last)) == [Heartbeats(live, 1)]
        yield from earlier if ends_with_pulse else step
        if seconds:
            yield Pause(round(1000 * seconds))


def _with_guessed_pauses(messages: CaseMessages) -> Iterator[bytes]:
    """Warn that a case has lost its pauses, and yield it with a pause after each series of heartbeats."""
    warnings.warn(
        "the case has live members but no pauses, so the pauses are guessed: pass the result of read_finding, or use "
        "CASE from case.py instead of MESSAGES",
        stacklevel=2,
    )
    # Consecutive heartbeats for the same members have equal keys, so they end up in one group.
    for item, series in groupby(messages, lambda message: next(with_grouped_heartbeats([message]))):
        yield from series
        if isinstance(item, Heartbeats):
            yield Pause(round(1000 * LONGEST_JOINING))
