# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests which messages reach the engine when the user asks for a period, and who gets the engine's events.

A "counted" message is part of the result, a "context" message only informs the engine, and a "skipped" one is ignored.
"""

from unittest.mock import Mock

from scapy_chitchat import read_messages
from scapy_chitchat.analysis.feed import EngineFeed
from scapy_chitchat.analysis.window import ContextWindow, ReadingWindow
from scapy_chitchat.capture.time_range import TimeRange
from scapy_chitchat.cluster import Cluster
from scapy_chitchat.util.units import SECOND
from tests.support.captures import THREE_NODES_PCAP

FIRST_MESSAGE = 100 * SECOND


def use_at(window, *, second):
    return window.use_of(FIRST_MESSAGE + second * SECOND)


def test_reading_window_skips_everything_after_the_first_message_past_until():
    window = ReadingWindow(TimeRange(since="+10", until="+20"))
    assert use_at(window, second=0) == "counted"  # the engine needs the earlier messages too
    assert use_at(window, second=15) == "counted"
    assert use_at(window, second=25) == "skipped"
    assert use_at(window, second=16) == "skipped"  # in the period, but out of order


def test_window_with_context_reads_past_until_while_keep_reading_is_true():
    period = TimeRange(since="+10", until="+20")
    window = ContextWindow(period, keep_reading=lambda time: time < FIRST_MESSAGE + 30 * SECOND)
    assert use_at(window, second=0) == "context"
    assert use_at(window, second=15) == "counted"
    assert use_at(window, second=25) == "context"
    assert use_at(window, second=35) == "skipped"
    assert use_at(window, second=16) == "skipped"
    assert not window.counts_final_events


def test_engine_feed_passes_both_engine_and_probe_events_to_the_diagnosis():
    diagnosis, probe_event = Mock(), Mock()
    feed = EngineFeed(Cluster(), diagnosis, poll=lambda cluster: [probe_event])
    events = feed.take_all(read_messages(THREE_NODES_PCAP)) + feed.finish()
    assert events.count(probe_event) == feed.messages  # it polls after each message
    assert len(events) > feed.messages  # the rest are the engine's own
    assert [call.args[0] for call in diagnosis.see.call_args_list] == events
