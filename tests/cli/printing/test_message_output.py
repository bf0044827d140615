# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for deciding whether ``read`` prints messages, and for the totals that it collects from its workers."""

import pytest

from scapy_chitchat.cli.options.shared import ReadOptions
from scapy_chitchat.cli.printing.message_output import Output


def test_messages_are_printed_by_default():
    assert ReadOptions().prints_messages


@pytest.mark.parametrize("option", ["summary", "stats"])
def test_summary_and_stats_hide_messages(option):
    assert not ReadOptions(**{option: True}).prints_messages


@pytest.mark.parametrize("output_format", [{"json": True}, {"verbose": True}, {"fields": "type"}], ids=str)
def test_choosing_a_format_prints_messages_despite_stats(output_format):
    assert ReadOptions(stats=True, **output_format).prints_messages


def test_totals_start_at_zero():
    totals = Output(ReadOptions()).totals
    assert (totals.messages, totals.refused) == (0, 0)


@pytest.mark.parametrize(("main_has_summary", "worker_has_summary"), [(True, False), (False, True)])
def test_output_adds_totals_even_if_only_one_side_has_a_summary(main_has_summary, worker_has_summary):
    main, worker = Output(ReadOptions(summary=main_has_summary)), Output(ReadOptions(summary=worker_has_summary))
    main.totals.messages = 2
    worker.totals.messages = 3
    main.add(worker.totals)
    assert main.totals.messages == 5
