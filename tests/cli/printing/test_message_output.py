# SPDX-License-Identifier: GPL-2.0-or-later
"""Which messages are printed and expanded, and how the totals add up."""

from __future__ import annotations

from typing import Any, cast

import pytest
from scapy.config import conf

from scapy_chitchat.cli.options.shared import MessageOptions, ReadOptions
from scapy_chitchat.cli.printing.message_formats import LinePrinter
from scapy_chitchat.cli.printing.message_output import Output
from scapy_chitchat.cli.printing.summary import _Sizes
from tests.support.scripted_gossip import A, B, ScriptedGossip


def test_totals_start_at_zero() -> None:
    assert set(_Sizes().cells()) == {"0"}
    assert Output(ReadOptions()).totals.refused == 0


def test_output_adds_totals_with_or_without_summary_tables() -> None:
    tables, none = Output(ReadOptions(summary=True)), Output(ReadOptions())
    part = none.totals
    part.messages = 3
    tables.add(part)
    assert tables.totals.messages == 3
    none.add(tables.totals)
    assert none.totals.messages == 6


@pytest.mark.parametrize(("most", "shown"), [(2, False), (3, True), (0, True)])
def test_verbose_shows_the_tree_only_up_to_limit_items(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], most: int, shown: bool
) -> None:
    monkeypatch.setattr(conf, "color_theme", conf.color_theme)
    gossip = ScriptedGossip()
    gossip.syn(A, B)
    LinePrinter(MessageOptions(verbose=True, limit=most)).show(gossip.sent[0])
    assert ("###[" in capsys.readouterr().out) == shown


def test_summary_and_stats_hide_messages_unless_a_format_is_chosen() -> None:
    asked: list[dict[str, Any]] = [{}, {"summary": True}, {"stats": True}]
    assert [ReadOptions(**options).prints_messages for options in asked] == [True, False, False]
    for form in ({"json": True}, {"verbose": True}, {"fields": "type"}):
        assert ReadOptions(**cast(Any, form), stats=True).prints_messages
