# SPDX-License-Identifier: GPL-2.0-or-later
"""When output is coloured."""

from __future__ import annotations

import io
from types import SimpleNamespace
from typing import Any, cast

import pytest

from scapy_chitchat.cli.common import is_coloured


def test_is_coloured_needs_a_capable_terminal_without_no_color(monkeypatch: pytest.MonkeyPatch) -> None:
    stream, terminal = io.StringIO(), SimpleNamespace(isatty=lambda: True)
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.delenv("NO_COLOR", raising=False)
    assert (is_coloured(stream), is_coloured(cast(Any, terminal))) == (False, True)
    monkeypatch.setenv("NO_COLOR", "1")
    assert not is_coloured(cast(Any, terminal))
    monkeypatch.delenv("NO_COLOR")
    monkeypatch.setenv("TERM", "dumb")
    assert not is_coloured(cast(Any, terminal))
