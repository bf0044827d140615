# SPDX-License-Identifier: GPL-2.0-or-later
"""Which messages the engine gets, and who sees its events."""

from unittest.mock import Mock

from scapy_chitchat import read_messages
from scapy_chitchat.analysis.feed import EngineFeed
from scapy_chitchat.analysis.formatting.times import SECOND, TimeRange
from scapy_chitchat.analysis.window import ReadingWindow, WindowWithContext
from scapy_chitchat.cluster import Cluster
from tests.support.captures import THREE_NODES_PCAP


def uses(window: ReadingWindow) -> list[str]:
    return [window.use_of(second * SECOND) for second in (100, 115, 125, 135, 116)]


def test_reading_window_skips_everything_after_the_first_message_past_until() -> None:
    assert uses(ReadingWindow(TimeRange("+10", "+20"))) == ["counted", "counted", "skipped", "skipped", "skipped"]


def test_window_with_context_reads_past_until_while_keep_reading_is_true() -> None:
    window = WindowWithContext(TimeRange("+10", "+20"), keep_reading=lambda time: time < 130 * SECOND)
    assert uses(window) == ["context", "counted", "context", "skipped", "skipped"]
    assert not window.counts_final_events


def test_engine_feed_passes_both_engine_and_probe_events_to_the_diagnosis() -> None:
    diagnosis, learned = Mock(), Mock()
    feed = EngineFeed(Cluster(), diagnosis, poll=lambda cluster: [learned])
    events = feed.take_all(read_messages(THREE_NODES_PCAP)) + feed.finish()
    assert len(events) > events.count(learned) == feed.messages
    assert [call.args[0] for call in diagnosis.see.call_args_list] == events
