# SPDX-License-Identifier: GPL-2.0-or-later
"""The names that ``--fields`` accepts."""

from __future__ import annotations

from collections.abc import Callable

from scapy_chitchat.capture import CapturedMessage

COMMON_FIELDS: dict[str, Callable[[CapturedMessage], object]] = {
    "frame": lambda captured: captured.frame,
    "time": lambda captured: captured.time_text,
    "source": lambda captured: captured.source,
    "destination": lambda captured: captured.destination,
    "length": lambda captured: len(captured.data),
    "wire_length": lambda captured: captured.wire_length,
    "tunnel": lambda captured: ", ".join(captured.tunnel),
    "error": lambda captured: captured.error.code if captured.error else "",
}
"""The fields that messages of every type have, and the functions that return their values."""


def columns(names: str) -> tuple[str, ...]:
    """Split ``names``, the value of ``--fields``, at its commas. Raises ValueError for an unknown field."""
    from scapy_chitchat.records.checks import Finding
    from scapy_chitchat.records.classes import json_names

    known = {**{name: set() for name in COMMON_FIELDS}, **json_names(), "findings": set(Finding._fields)}
    columns = tuple(name.strip() for name in names.split(",") if name.strip())
    for name in columns:
        first, dot, rest = name.partition(".")
        if first not in known and (ours := _wireshark_equivalent(name, known)):
            raise ValueError(f"{name!r} is a Wireshark field name; use {ours} instead")
        if first not in known:
            raise ValueError(f"unknown field {name!r}; choose from {', '.join(known)}")
        if dot and rest not in known[first]:
            below = ", ".join(f"{first}.{field}" for field in sorted(known[first]))
            raise ValueError(f"unknown field {name!r}; " + (f"choose from {below}" if below else f"use {first}"))
    return columns


def _wireshark_equivalent(name: str, known: dict[str, set[str]]) -> str:
    """Return our name for a Wireshark field such as ``chitchat.key_value_op.key``, or "" if there is none."""
    item, _, value = name.removeprefix("chitchat.").rpartition(".")
    if not item:
        return value if value in known else ""
    within = "digest" if item == "node_digest" else "delta" if item.endswith("_op") else ""
    return f"{within}.{value}" if value in known.get(within, ()) else ""
