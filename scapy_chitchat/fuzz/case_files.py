# SPDX-License-Identifier: GPL-2.0-or-later
"""The outputs of ``fuzz generate``: cases as a capture, and as JSON. The same cases always give the same bytes."""

from collections.abc import Iterable

import msgspec

from scapy_chitchat.capture.generated_cases import ENDS, EPOCH
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.fuzz.strategies.pause import pause_seconds, with_times
from scapy_chitchat.fuzz.strategies.registry import Case
from scapy_chitchat.net.packets import Endpoints
from scapy_chitchat.util.text import harmless_json
from scapy_chitchat.util.units import MILLISECOND, SECOND


def write_cases(cases: Iterable[Case], out: CaptureWriter, ends: Endpoints = ENDS) -> None:
    """Write cases to a capture, with a millisecond between two packets in addition to the pauses."""
    earlier_pauses = 0.0
    for case in cases:
        packets = list(with_times(case.messages, 0))
        for number, (offset, message) in enumerate(packets, 1):
            comment = case.name if len(packets) == 1 else f"{case.name} message={number}/{len(packets)}"
            milliseconds = out.packets + offset // MILLISECOND
            moment = EPOCH + round(earlier_pauses * SECOND) + milliseconds * MILLISECOND
            out.datagram(ends, message, moment, comment)
        earlier_pauses += pause_seconds(case.messages)


def as_json_line(case: Case) -> bytes:
    """Return a case as a line of JSON. If it has pauses, the line says when each message is sent."""
    packets = list(with_times(case.messages, 0))
    line: dict[str, object] = {
        "strategy": case.strategy,
        "seed": case.seed,
        "case": case.number,
        "messages": [message.hex() for _, message in packets],
    }
    if pause_seconds(case.messages):
        line["seconds"] = [offset // MILLISECOND / 1000 for offset, _ in packets]
    return harmless_json(msgspec.json.encode(line)) + b"\n"
