# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the warnings that ``--metrics`` prints. The metrics themselves are tested in tests/metrics."""

import pytest

from scapy_chitchat.capture import Counters
from scapy_chitchat.cli.options.metrics import Metrics


@pytest.fixture
def exporter():
    exporter = Metrics(metrics="127.0.0.1:0").exporter(Counters())
    yield exporter
    exporter._server.server_close()


def add_clusters(exporter, count):
    for number in range(count):
        exporter._tally.labels.of(f"cluster-{number}")


def scrape(exporter):
    exporter._current_families(0, 0)


def test_metrics_does_not_warn_about_16_clusters(exporter, capsys):
    add_clusters(exporter, 16)
    scrape(exporter)
    assert capsys.readouterr().err == ""


def test_metrics_warns_once_about_more_than_16_clusters(exporter, capsys):
    add_clusters(exporter, 17)
    scrape(exporter)
    scrape(exporter)
    assert capsys.readouterr().err.count("16 clusters get their own metrics") == 1
