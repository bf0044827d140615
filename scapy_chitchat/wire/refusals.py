# SPDX-License-Identifier: GPL-2.0-or-later
"""Tells Scapy's ``sr()`` which of the sent messages a node refuses, so that no answer is paired with them."""

from __future__ import annotations

from weakref import finalize

from scapy.packet import Packet

_verdicts: dict[tuple[int, object], bool] = {}
"""The result for each sent message, by its ``id()`` and the time of its sending. ``sr()`` compares each answer with
all unanswered messages, and would fall behind the node if it built and decoded them each time."""


def is_refused(message: Packet) -> bool:
    """Return whether a node refuses a message, which is a Chitchat layer or Raw bytes."""
    sent_time = message.firstlayer().sent_time
    if sent_time is None:
        return _has_error(message)
    key = id(message), sent_time
    if key not in _verdicts:
        _verdicts[key] = _has_error(message)
        finalize(message, _verdicts.pop, key)
    return _verdicts[key]


def _has_error(message: Packet) -> bool:
    # Only the decoder of records knows all rules, such as the order of operations. It imports this package.
    from scapy_chitchat.records.checks import findings

    return any(finding.severity == "error" for finding in findings(message))
