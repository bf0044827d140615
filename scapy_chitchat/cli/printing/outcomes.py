# SPDX-License-Identifier: GPL-2.0-or-later
"""Prints what a node did with each message of a replay.

The text has no times, ports or heartbeats, so that ``diff`` can compare two runs.
"""

import sys
from collections.abc import Iterator
from typing import Any

import msgspec

from scapy_chitchat.cli.printing.message_formats import key_value_line
from scapy_chitchat.records.classes import KeyValueOp, NodeDigest
from scapy_chitchat.replay.results.outcomes import MessageOutcome
from scapy_chitchat.util.text import counted, harmless_json, one_line, printable
from scapy_chitchat.wire.encoding.headers import type_of

_REMOVED_FIELDS = ("node_id", "generation_id", "key")
_KEY_FIELDS = (*_REMOVED_FIELDS, "value", "version", "status")
_VERSION_FIELDS = ("node_id", "generation_id", "last_gc_version", "max_version")


def print_line(outcome: MessageOutcome) -> None:
    """Print an outcome as one line."""
    print(_line(outcome), flush=True)


def print_details(outcome: MessageOutcome) -> None:
    """Print an outcome's line, with its changes below it."""
    print(_line(outcome), *_details(outcome), sep="\n        ", flush=True)


def print_json(outcome: MessageOutcome) -> None:
    """Print an outcome as a JSON object on one line."""
    answer = outcome.captured_answer
    fields: dict[str, Any] = {} if outcome.file is None else {"file": outcome.file}
    fields |= {
        "frame": int(outcome.frame),
        "type": outcome.type,
        "outcome": outcome.outcome,
        "answer": msgspec.Raw(answer.as_json()) if answer else None,
        "findings": [finding.as_dict() for finding in outcome.findings],
        "members": [member._asdict() for member in outcome.members],
        "keys": [_fields_of(key, _KEY_FIELDS) for key in outcome.keys],
        "removed": [_fields_of(key, _REMOVED_FIELDS) for key in outcome.removed],
        "versions": [_fields_of(entry, _VERSION_FIELDS) for entry in outcome.versions],
    }
    fields |= {name: text for name in ("comment", "cause", "incomplete") if (text := getattr(outcome, name))}
    sys.stdout.buffer.write(harmless_json(msgspec.json.encode(fields)) + b"\n")
    sys.stdout.buffer.flush()


def _line(outcome: MessageOutcome) -> str:
    codes = dict.fromkeys(finding.code for finding in outcome.findings)
    words = [str(outcome.frame).rjust(6), (outcome.type or "?").ljust(6), outcome.outcome.ljust(8)]
    if description := "; ".join(_clauses(outcome)):
        words.append(description)
    words += [f"[{code}]" for code in codes]
    if outcome.comment:
        words.append(f"# {one_line(outcome.comment)}")
    return "  ".join(words).rstrip()


def _clauses(outcome: MessageOutcome) -> Iterator[str]:
    if outcome.cause:
        yield one_line(outcome.cause)
    counts = []
    if outcome.members:
        counts.append(counted(len(outcome.members), "member"))
    if outcome.keys:
        counts.append(counted(len(outcome.keys), "key"))
    if outcome.removed:
        counts.append(f"{len(outcome.removed):,} removed")
    if outcome.versions:
        counts.append(f"new versions for {counted(len(outcome.versions), 'member')}")
    if counts:
        yield ", ".join(counts)
    if answer := outcome.captured_answer:
        verb = "" if outcome.outcome == "answered" else "answered "
        kind = type_of(answer.data)
        yield f"{verb}with {'an invalid message' if kind is None else kind.name}"
    if outcome.incomplete:
        yield f"incomplete, because {outcome.incomplete}"


def _details(outcome: MessageOutcome) -> Iterator[str]:
    for node_id, generation_id, address in outcome.members:
        yield f"{printable(node_id)}  new member at {address}, generation {generation_id}"
    for key in outcome.keys:
        yield key_value_line(_fields_of(key, _KEY_FIELDS))
    for key in outcome.removed:
        yield f"{key_value_line(_fields_of(key, _REMOVED_FIELDS))}  removed"
    for entry in outcome.versions:
        yield f"{printable(entry.node_id)}  last_gc_version {entry.last_gc_version}, max_version {entry.max_version}"


def _fields_of(record: KeyValueOp | NodeDigest, names: tuple[str, ...]) -> dict[str, Any]:
    return {name: getattr(record, name) for name in names}
