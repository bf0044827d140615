# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks how the exporter relates the time of a scrape to the times of the messages."""

from unittest.mock import Mock

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.capture import CapturedMessage, Counters
from scapy_chitchat.metrics.exporter import MetricsExporter
from tests.support.alerts import LAST_MESSAGE, SECOND
from tests.support.captures import THREE_NODES_PCAP


@pytest.mark.parametrize("jump", [300, -300])
def test_only_real_silence_makes_a_cluster_quiet_after_the_clock_has_jumped(jump):
    """A forward jump is also what the exporter sees when all its nodes are suspended for a while."""
    server = Mock()
    exporter = MetricsExporter(server, Counters(), print)

    def scrape(now):
        exporter.answer(lambda: 0, now)
        (compute,) = server.questions.answer.call_args.args
        return {sample.name: sample.value for family in compute() for sample in family.samples}

    messages = list(read_messages(THREE_NODES_PCAP))
    for number, message in enumerate(messages):
        time = message.nanoseconds + (jump * SECOND if number > len(messages) / 2 else 0)
        exporter.take(CapturedMessage(message.datagram._replace(time=time, decimals=9)))

    metrics = scrape(time + SECOND)
    assert metrics[LAST_MESSAGE] == pytest.approx(time / SECOND, abs=1, rel=0)
    assert metrics["chitchat_observers"] == 3
    assert "chitchat_problems" in metrics
    assert "chitchat_problems" not in scrape(time + 90 * SECOND)
