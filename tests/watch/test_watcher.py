# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the engine's side of ``watch``: the thread that reads frames, its model, and the snapshots it publishes."""

import itertools
import threading
import time
from contextlib import contextmanager

from scapy_chitchat import read_messages
from scapy_chitchat.capture import CaptureFile
from scapy_chitchat.cli.commands.watch import settings_of
from scapy_chitchat.cluster import Settings
from scapy_chitchat.watch.app import WatchApp
from scapy_chitchat.watch.backend.model import RingBuffer, WatchModel
from scapy_chitchat.watch.backend.snapshot import SnapshotRequests
from scapy_chitchat.watch.backend.sources import WatchedSource
from scapy_chitchat.watch.backend.verdict import Level
from scapy_chitchat.watch.backend.watcher import Watcher
from tests.support import PCAPS
from tests.support.captures import THREE_NODES_PCAP
from tests.support.trust.frames import delayed
from tests.support.waiting import wait_until, wait_until_equal
from tests.support.watching import OPTIONS, async_test, last_watch_snapshot, screen_text, wait_in_app, watcher_of

THREE_NODES_MESSAGES = 564


class FakeInterface(WatchedSource):
    """A live source that yields the given frames. Like a real one, it can yield None while nothing arrives."""

    def __init__(self, frames, dropped=0, news=""):
        super().__init__(OPTIONS.reading_settings)
        self._frames = frames
        self._dropped = dropped
        self._news = news

    def frames(self, counters, report):
        return self._frames

    def dropped(self):
        return self._dropped

    def news(self):
        return self._news


def frames_of(capture):
    with CaptureFile(capture) as frames:
        return list(frames)


@contextmanager
def running(watcher):
    watcher.start()
    try:
        yield
    finally:
        watcher.stop()
        watcher.join()


def test_ring_buffer_drops_the_oldest_items_at_either_limit():
    ring = RingBuffer(max_bytes=10, max_items=2)
    for item in "abc":
        ring.add(item, size=1)
    assert ring.items() == ("b", "c")
    ring.add("d", size=10)
    assert ring.items() == ("d",)


def test_snapshot_request_is_only_served_once():
    requests = SnapshotRequests()
    requests.asked(with_steps=False)
    assert requests.take()
    assert not requests.take()


def test_snapshot_at_the_end_of_a_capture_includes_every_message():
    messages = list(read_messages(THREE_NODES_PCAP))
    model = WatchModel(Settings(), capture_names=["capture"])
    for message in messages:
        model.message_captured(message)
    model.capture_ended()

    snapshot = model.snapshot(now=messages[-1].nanoseconds)
    assert snapshot.messages == len(snapshot.recent) == THREE_NODES_MESSAGES
    assert snapshot.events


def test_snapshot_is_reused_until_something_changes():
    first, second, *_ = read_messages(THREE_NODES_PCAP)
    model = WatchModel(Settings(), capture_names=["capture"])
    model.message_captured(first)
    snapshot = model.snapshot(now=first.nanoseconds)
    assert model.snapshot(now=first.nanoseconds) is snapshot
    assert model.snapshot(now=second.nanoseconds) is not snapshot


def test_engine_reads_to_the_end_even_if_the_view_hangs():
    watcher = watcher_of(THREE_NODES_PCAP, speed=1e9)
    assert watcher.ask().messages == 0  # the view asks for one snapshot, and never comes back for it
    with running(watcher):
        wait_until(lambda: watcher.at_end, evidence=lambda: watcher.counters)
        wait_until_equal(lambda: watcher.ask().messages, THREE_NODES_MESSAGES)


def nodes_known_after(hours):
    """Show a live view three nodes of "prod", and the same cluster without node-2 some hours later."""
    before, after = frames_of(THREE_NODES_PCAP), frames_of(PCAPS / "v0-bad-cluster.pcap")
    delay = (before[-1].nanoseconds - after[0].nanoseconds) // 10**9 + hours * 3600
    watcher = Watcher(FakeInterface([*before, *(delayed(frame, delay) for frame in after)]), settings_of(OPTIONS))
    with running(watcher):
        wait_until(lambda: watcher.at_end and watcher.ask().ended, evidence=lambda: watcher.counters)
    return {(state.cluster_id, node.node_id) for state in watcher.latest.states for node in state.nodes}


def test_live_view_forgets_nodes_that_left_over_an_hour_ago():
    assert nodes_known_after(hours=0.5) - nodes_known_after(hours=1.5) == {("prod", "node-2")}


def silence():
    while True:
        time.sleep(0.01)
        yield None


def test_news_from_a_live_source_expires_once_messages_arrive(monkeypatch):
    monkeypatch.setattr("scapy_chitchat.watch.backend.watcher.NEWS_SECONDS", 0)
    has_traffic = threading.Event()
    quiet_at_first = itertools.takewhile(lambda _: not has_traffic.is_set(), silence())
    frames = itertools.chain(quiet_at_first, frames_of(THREE_NODES_PCAP)[:10], silence())
    watcher = Watcher(FakeInterface(frames, news="eth0 is up again"), settings_of(OPTIONS))
    with running(watcher):
        wait_until_equal(lambda: watcher.ask().losses, ("eth0 is up again",))
        has_traffic.set()
        wait_until_equal(lambda: watcher.ask().losses, ())


def live_app(source):
    return WatchApp(Watcher(source, settings_of(OPTIONS)), OPTIONS.zone, "eth0", live=True)


@async_test
async def test_live_status_line_reports_kernel_drops_and_refuses_to_rewind():
    app = live_app(FakeInterface(itertools.chain(frames_of(THREE_NODES_PCAP)[:10], silence()), dropped=17))
    async with app.run_test(size=(200, 24)) as pilot:
        await wait_in_app(pilot, lambda: app.snapshot.messages == 10)
        await wait_in_app(pilot, lambda: "dropped 17 frames" in screen_text(pilot))
        await pilot.press("left")
        assert "cannot be rewound" in screen_text(pilot)
    app.watcher.join()


@async_test
async def test_pausing_a_live_view_freezes_the_screen_but_not_the_engine():
    frames = frames_of(THREE_NODES_PCAP)
    is_paused = threading.Event()
    silence_until_paused = itertools.takewhile(lambda _: not is_paused.is_set(), silence())
    app = live_app(FakeInterface(itertools.chain(frames[:20], silence_until_paused, frames[20:40], silence())))

    async with app.run_test() as pilot:
        await wait_in_app(pilot, lambda: app.snapshot.messages == 20)
        await pilot.press("space")
        is_paused.set()
        await wait_in_app(pilot, lambda: app.watcher.ask().messages == 40)
        assert app.snapshot.messages == 20

        await pilot.press("space")
        await wait_in_app(pilot, lambda: app.snapshot.messages == 40)
    app.watcher.join()


@async_test
async def test_title_says_when_the_source_has_stopped_delivering(monkeypatch):
    monkeypatch.setattr("scapy_chitchat.watch.screens.host.STALLED_AFTER", 0.1)
    block, unblock = threading.Event(), threading.Event()

    def frames():
        """Behave like a pipe, which blocks while nothing is written to it."""
        yield from frames_of(THREE_NODES_PCAP)[:20]
        yield from itertools.takewhile(lambda _: not block.is_set(), silence())
        unblock.wait()

    app = live_app(FakeInterface(frames()))
    async with app.run_test() as pilot:
        await wait_in_app(pilot, lambda: app.snapshot.messages == 20)
        block.set()
        await wait_in_app(pilot, lambda: "NO NEW DATA" in screen_text(pilot))
        unblock.set()
        await wait_in_app(pilot, lambda: "NO NEW DATA" not in screen_text(pilot))
    app.watcher.join()


def test_there_is_no_all_clear_after_a_capture_has_failed(tmp_path):
    capture = tmp_path / "damaged.pcap"
    capture.write_bytes(THREE_NODES_PCAP.read_bytes() + b"\xff" * 64)
    (cluster,) = last_watch_snapshot(capture).clusters
    assert cluster.verdict.level is Level.NO_VERDICT
    assert "read completely" in cluster.verdict.explanation
