# SPDX-License-Identifier: GPL-2.0-or-later
"""The help text that is built for typer."""

from __future__ import annotations

from scapy_chitchat.cli.typer_app import _help


def test_help_heading_is_plural_only_for_several_examples() -> None:
    assert _help("Read.", "", ("read a",)) == "Read.\n\nExample:\n\n  read a"
    assert "Examples:" in _help("Read.", "", ("read a", "read b"))
