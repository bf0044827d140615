# SPDX-License-Identifier: GPL-2.0-or-later
"""Selects the recorded verdicts that our decoders have to agree with.

While a maintainer is extending the protocol, we accept a version, type, operation or status that no real node knows
yet. A node's refusal of that number then says nothing about our code. Otherwise, every verdict counts.
"""

import re
from collections.abc import Iterable
from typing import Any

from scapy_chitchat.records.codec import DecodeError, out_of_sequence
from scapy_chitchat.wire.encoding.headers import type_of, version_of
from scapy_chitchat.wire.protocol import DeletionStatus, DeltaOpTag, ProtocolVersion
from tests.support.releases import NEWEST


def comparable(verdicts: Iterable[dict[str, Any]]) -> list[dict[str, Any]]:
    """Return the verdicts, except those in which the node refused a number that wire/protocol.py defines."""
    return [verdict for verdict in verdicts if not _refuses_our_number(verdict)]


def _refuses_our_number(verdict: dict[str, Any]) -> bool:
    data = bytes.fromhex(verdict["hex"])
    error = verdict[f"{NEWEST}_error"] or ""
    if error == "invalid protocol version":
        return version_of(data) in set(ProtocolVersion)
    if error == "invalid message type":
        return type_of(data) is not None
    if match := re.fullmatch(r"Unknown tag: (\d+)", error):
        return int(match[1]) in set(DeltaOpTag)
    if match := re.fullmatch(r"Invalid deletion status code (\d+)", error):
        return int(match[1]) in set(DeletionStatus)
    return False


def codes_that_a_node_may_report(error: DecodeError) -> set[str]:
    """Return the code of our error, plus that of a misplaced operation in a delta that ends before the error.

    A node checks the order of operations as it reads them, whereas we wait for the end of the message. That only makes
    a difference in a version with fields after the delta, and the message is dropped either way.
    """
    misplaced = out_of_sequence(error.read_values.get("delta", ())) if error.stream is None else None
    return {error.code, misplaced[1]} if misplaced else {error.code}
