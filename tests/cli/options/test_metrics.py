# SPDX-License-Identifier: GPL-2.0-or-later
"""The warnings of the ``--metrics`` exporter."""

from __future__ import annotations

import pytest

from scapy_chitchat.capture import Counters
from scapy_chitchat.cli.options.metrics import Metrics


def test_metrics_warns_once_about_more_than_16_clusters(capsys: pytest.CaptureFixture[str]) -> None:
    exporter = Metrics(metrics="127.0.0.1:0").exporter(Counters())
    try:
        exporter._current_families(0, 0)
        assert capsys.readouterr().err == ""
        for number in range(17):
            exporter._tally.labels.of(f"c{number}")
        for _ in range(2):
            exporter._current_families(0, 0)
        assert capsys.readouterr().err.count("16 clusters get their own metrics") == 1
    finally:
        exporter._server.server_close()
