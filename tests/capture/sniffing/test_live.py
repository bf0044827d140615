# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``LiveSource``, the main loop of every live capture: its deadline, its backlog, and what it reports.

Each test describes its traffic as a generator, which stands in for the backend. The generator yields a frame, or None
when there is nothing to read, and advances the fake clock in between.
"""

import errno
import signal
import socket
from math import inf
from unittest.mock import Mock

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.capture import CaptureError, CaptureFile, Counters, Frame
from scapy_chitchat.capture.counters import notes
from scapy_chitchat.capture.files.frame import RAW_IP
from scapy_chitchat.capture.settings import ReadingSettings
from scapy_chitchat.capture.sniffing import live, privileges
from scapy_chitchat.capture.sniffing.backends import LiveSettings
from scapy_chitchat.capture.sniffing.dumpcap_tcpdump import CapturingProgram
from scapy_chitchat.capture.sniffing.live import FRAGMENTS_WAIT, SHOW_AFTER_END, LiveSource
from scapy_chitchat.capture.sniffing.recording import Recording
from scapy_chitchat.capture.sniffing.timers import LOSSES_EVERY
from scapy_chitchat.capture.writing import WriteError
from scapy_chitchat.util import signals
from tests.support.capture_files import udp_packet
from tests.support.captures import UNUSUAL_CAPTURES
from tests.support.decompression_bombs import dense_ack
from tests.support.packets import syn_bytes
from tests.support.small_captures import ip_fragments
from tests.support.systems import needs_unix

SECOND = 10**9


class FakeBackend:
    program = ""
    linktype = RAW_IP

    def __init__(self):
        self.traffic = ()
        self.delay = 0
        self.is_drained = True
        self.drop_count = 0
        self.warnings = []

    def __iter__(self):
        return iter(self.traffic)

    def dropped(self):
        return self.drop_count

    def news(self):
        warnings, self.warnings = self.warnings, []
        return warnings

    def close(self):
        pass


class Capture:
    """Runs a LiveSource on a fake backend, saves to ``path``, and collects its lines for the user in ``reports``."""

    def __init__(self, clock, path):
        self._clock = clock
        self.path = path
        self.backend = FakeBackend()
        self.reports = []
        self.source = None

    def frame(self, packet, *, seconds_ago=0):
        time = self._clock.time_ns() - round(seconds_ago * SECOND)
        return Frame(number=1, time=time, decimals=9, linktype=RAW_IP, data=packet, length=len(packet))

    def syn(self, cluster_id, *, port=7280, seconds_ago=0):
        packet = udp_packet(syn_bytes(cluster_id), "10.0.0.1", "10.0.0.2", port=port)
        return self.frame(packet, seconds_ago=seconds_ago)

    def open(self, traffic=(), *, interfaces=("fake0",), ports=(7280,), **settings):
        self.backend.traffic = traffic
        self.source = LiveSource(LiveSettings(interfaces, ports, path=str(self.path), **settings), self.reports.append)
        return self.source

    def run(self, traffic, **settings):
        """Capture to the end, and return the cluster_ids of the messages that were shown."""
        with self.open(traffic, **settings) as source:
            messages = source.messages(source.frames(), ReadingSettings(), Counters())
            return [captured.message.cluster_id for captured in messages]

    def saved(self):
        return [captured.message.cluster_id for captured in read_messages(self.path)]


@pytest.fixture
def capture(clock, tmp_path, monkeypatch):
    capture = Capture(clock, tmp_path / "saved.pcapng")
    monkeypatch.setattr(live, "open_backend", lambda settings, names: capture.backend)
    monkeypatch.setattr(privileges, "account_for", lambda user: None)
    monkeypatch.setattr(privileges, "drop", lambda account: "")
    return capture


# --- frames and messages ---


def test_messages_on_the_selected_ports_are_shown_and_saved(capture):
    traffic = [capture.syn("first"), capture.syn("other port", port=5353), None, capture.syn("second")]
    assert capture.run(traffic) == ["first", "second"]
    assert capture.saved() == ["first", "second"]


def test_without_ports_messages_on_any_port_are_shown(capture):
    assert capture.run([capture.syn("other port", port=5353)], ports=()) == ["other port"]


def test_decompression_bomb_is_counted_instead_of_shown(capture):
    bomb = capture.frame(udp_packet(dense_ack(1), "10.0.0.9", "10.0.0.2"))
    assert capture.run([bomb, capture.syn("ordinary")]) == ["ordinary"]
    assert capture.source.counters.oversized == 1


def test_message_after_a_flood_of_fragments_is_shown(capture):
    with CaptureFile(UNUSUAL_CAPTURES / "dos-fragments.pcap.gz") as frames:
        flood = list(frames)
    assert capture.run([*flood, capture.syn("after the flood")]) == ["after the flood"]


def test_file_is_flushed_whenever_the_network_is_idle(capture):
    def traffic():
        yield capture.syn("first")
        yield None
        assert capture.saved() == ["first"]

    assert capture.run(traffic()) == ["first"]


def test_on_tick_is_called_when_idle_and_every_64_frames(capture, clock):
    ticks = []
    start = clock.time_ns()

    def traffic():
        yield None
        for _ in range(130):
            clock.advance(1)
            yield capture.syn("c")

    with capture.open(traffic()) as source:
        list(source.frames(on_tick=ticks.append))
    assert [(tick - start) // SECOND for tick in ticks] == [0, 64, 128]


# --- the deadline ---


def test_frame_at_the_deadline_is_too_late(capture, clock):
    def traffic():
        clock.advance(5)
        yield capture.syn("just in time", seconds_ago=1e-9)
        yield capture.syn("too late")
        pytest.fail("the capture should have ended")

    assert capture.run(traffic(), seconds=5) == ["just in time"]
    assert capture.saved() == ["just in time"]


def test_deadline_also_applies_to_frames_with_microsecond_times(capture, clock):
    def traffic():
        clock.advance(6)
        yield capture.syn("too late")._replace(time=clock.time_ns() // 1000, decimals=6)

    assert capture.run(traffic(), seconds=5) == []


def test_frames_from_before_the_deadline_are_read_after_a_suspension(capture, clock):
    def traffic():
        backlog = [capture.syn("in time")] * 30
        clock.advance(3600)
        yield from backlog
        yield capture.syn("too late")

    assert capture.run(traffic(), seconds=5) == ["in time"] * 30


def test_jump_of_the_system_clock_does_not_end_the_capture(capture, clock):
    def traffic():
        clock.shift_system_time(3600)
        yield capture.syn("after the jump")

    assert capture.run(traffic(), seconds=5) == ["after the jump"]


def test_capture_ends_on_time_after_the_system_clock_is_set_back(capture, clock):
    def traffic():
        clock.shift_system_time(-3600)
        yield None
        clock.advance(6)
        yield capture.syn("too late")

    assert capture.run(traffic(), seconds=5) == []


def test_timed_file_ends_on_time_after_the_system_clock_is_set_back(capture, clock, tmp_path):
    def traffic():
        yield capture.syn("first period")
        clock.shift_system_time(-1800)
        yield None
        clock.advance(61)
        yield capture.syn("second period")

    capture.path = tmp_path / "%Y%m%d-%H%M%S.pcapng"
    capture.run(traffic(), file_seconds=60)
    files = [[captured.message.cluster_id for captured in read_messages(path)] for path in tmp_path.iterdir()]
    assert sorted(files) == [["first period"], ["second period"]]


def test_earlier_frame_may_follow_a_late_one_within_the_backends_delay(capture, clock):
    """dumpcap delivers the frames of each interface in batches."""
    capture.backend.delay = SECOND

    def traffic():
        clock.advance(5.5)
        yield capture.syn("late")
        yield capture.syn("in time", seconds_ago=1)
        clock.advance(0.5)
        yield capture.syn("late by the whole delay")
        pytest.fail("the capture should have ended")

    assert capture.run(traffic(), seconds=5) == ["in time"]


def test_idle_capture_ends_after_the_deadline_once_the_backend_is_drained(capture, clock):
    def traffic():
        yield None
        clock.advance(6)
        capture.backend.is_drained = False
        yield None
        yield capture.syn("held back", seconds_ago=2)
        capture.backend.is_drained = True
        yield None
        pytest.fail("the capture should have ended")

    assert capture.run(traffic(), seconds=5) == ["held back"]


def test_flood_of_other_traffic_does_not_keep_the_capture_from_ending(capture, clock):
    def traffic():
        clock.advance(6)
        yield capture.syn("other port", port=5353)
        pytest.fail("the capture should have ended")

    assert capture.run(traffic(), seconds=5) == []


def test_backlog_is_only_saved_and_counted_after_show_after_end(capture, clock):
    def traffic():
        backlog = [capture.syn(str(number)) for number in range(5)]
        clock.advance(1)
        capture.source.stop()
        capture.backend.is_drained = False
        yield None  # the loop notices that it has been stopped
        yield backlog[0]
        clock.advance(SHOW_AFTER_END)
        yield from backlog[1:]

    assert capture.run(traffic()) == ["0", "1"]
    assert capture.saved() == ["0", "1", "2", "3", "4"]
    assert capture.source.losses() == ["3 frames saved, but not read: traffic arrived faster than it could be shown"]


# --- signals ---


@pytest.fixture
def press_ctrl_c(monkeypatch):
    def press():
        monkeypatch.setattr(signals.STOP, "_pressed_at", -inf)  # or a quick second press would be ignored
        signal.raise_signal(signal.SIGINT)

    return press


def test_ctrl_c_ends_the_capture_without_raising(capture, press_ctrl_c):
    def traffic():
        yield capture.syn("before")
        press_ctrl_c()
        yield capture.syn("after")

    assert capture.run(traffic()) == ["before"]
    assert capture.source.is_interrupted


def test_second_ctrl_c_exits_at_once(capture, press_ctrl_c, monkeypatch):
    end_at_once = Mock()
    monkeypatch.setattr(live, "end_at_once", end_at_once)
    with capture.open():
        press_ctrl_c()
        end_at_once.assert_not_called()
        press_ctrl_c()
    end_at_once.assert_called_once()


@needs_unix("SIGUSR1")
def test_sigusr1_prints_the_counts(capture):
    def traffic():
        yield capture.syn("one")
        yield capture.frame(udp_packet(b"not gossip", "10.0.0.1", "10.0.0.2"))
        signal.raise_signal(signal.SIGUSR1)
        yield None

    capture.run(traffic())
    assert capture.reports[0] == "2 frames captured, 1 message, 0 frames dropped"


# --- losses ---


def test_drops_are_reported_during_the_capture_at_most_every_losses_every_seconds(capture, clock):
    def traffic():
        for drop_count, seconds in [(1, 1), (2, LOSSES_EVERY - 1), (3, 1)]:
            capture.backend.drop_count = drop_count
            clock.advance(seconds)
            yield None

    capture.run(traffic())
    assert [line.partition(":")[0] for line in capture.reports] == [
        "so far, the kernel dropped 1 frame",
        "so far, the kernel dropped 3 frames",
    ]


def test_losses_after_the_deadline_are_left_for_the_final_report(capture, clock):
    def traffic():
        clock.advance(6)
        capture.backend.drop_count = 1
        capture.backend.is_drained = False
        yield None

    capture.run(traffic(), seconds=5)
    assert capture.reports == []
    assert len(capture.source.losses()) == 1


@pytest.mark.parametrize("lost", [0, -1], ids=["first fragment", "last fragment"])
def test_lost_fragment_is_reported_during_the_capture(capture, clock, lost):
    def traffic():
        incomplete = ip_fragments(ident=2)
        del incomplete[lost]
        yield from map(capture.frame, ip_fragments(ident=1) + incomplete)
        clock.advance(FRAGMENTS_WAIT + 1)
        yield None
        assert capture.reports == ["so far, 1 datagram skipped: fragments are missing"]

    assert capture.run(traffic()) == ["c"]


def test_backends_warnings_are_passed_on_during_the_capture_and_at_its_end(capture):
    def traffic():
        capture.backend.warnings = ["early warning"]
        yield None
        assert capture.reports == ["early warning"]
        capture.backend.warnings = ["last words"]

    capture.run(traffic())
    assert capture.reports == ["early warning", "last words"]


# --- failures ---


def test_backends_error_ends_the_frames_and_becomes_the_failure(capture):
    def traffic():
        yield capture.syn("before")
        raise CaptureError("dumpcap: crashed")

    assert capture.run(traffic()) == ["before"]
    assert capture.source.failure == "dumpcap: crashed"


def test_backend_that_exits_after_ctrl_c_is_not_a_failure(capture, press_ctrl_c):
    """systemd sends its signal to dumpcap too."""

    def traffic():
        yield None
        press_ctrl_c()
        raise CaptureError("dumpcap exited without an error message")

    capture.run(traffic())
    assert capture.source.failure == ""


@pytest.mark.parametrize("method", ["frame", "note_dropped"], ids=["during the capture", "at its end"])
def test_full_disk_becomes_the_failure(capture, monkeypatch, method):
    monkeypatch.setattr(Recording, method, Mock(side_effect=WriteError(errno.ENOSPC, "No space left", "out.pcapng")))
    capture.run([capture.syn("c")])
    assert capture.source.failure == "out.pcapng: No space left"


@pytest.fixture
def removed_interface(monkeypatch):
    monkeypatch.setattr(live, "LinkWatch", lambda names: Mock(are_gone=bool(names), news=lambda went_down: []))
    monkeypatch.setattr(socket, "AF_PACKET", 17, raising=False)


def test_removed_interface_ends_the_capture_with_a_failure(capture, removed_interface):
    assert capture.run([None, capture.syn("after the removal")]) == []
    assert capture.source.failure == "fake0: the interface was removed"


def test_removed_interface_does_not_hide_an_earlier_failure(capture, removed_interface):
    with capture.open([None]) as source:
        source.failure = "--unwrap failed"
        list(source.frames())
    assert source.failure == "--unwrap failed"


def test_links_are_only_watched_on_linux(capture, removed_interface, monkeypatch):
    monkeypatch.delattr(socket, "AF_PACKET")
    capture.run([None])
    assert capture.source.failure == ""


# --- the line that announces the capture ---


@pytest.mark.parametrize(
    ("interfaces", "ports", "expected"),
    [
        (["fake0"], [7280], "listening on fake0, UDP port 7280"),
        (["fake0", "fake1", "fake0"], [7282, 7280], "listening on fake0, fake1, UDP ports 7280, 7282"),
        (["any"], [], "listening on all interfaces, all UDP ports"),
    ],
)
def test_listening_names_the_interfaces_and_ports(capture, interfaces, ports, expected):
    with capture.open(interfaces=interfaces, ports=ports) as source:
        assert source.listening() == expected


@pytest.mark.parametrize(
    ("requested", "reported", "expected"),
    [
        pytest.param("lo", ["Loopback: lo"], "lo", id="same interface"),
        pytest.param("loo", ["Loopback: lo"], "Loopback: lo", id="start of a description"),
        pytest.param("lo", [], "lo", id="nothing reported"),
    ],
)
def test_title_names_the_interface_that_dumpcap_chose(capture, requested, reported, expected):
    capture.backend = Mock(CapturingProgram, program="dumpcap", linktype=RAW_IP, reported_interfaces=reported)
    capture.backend.configure_mock(delay=0, news=list, dropped=lambda: 0)
    with capture.open(interfaces=[requested]) as source:
        assert source.title == f"{expected} through dumpcap"


def test_missing_fragments_are_not_blamed_on_the_network_if_we_have_dropped_frames(capture):
    whole, partial = ip_fragments(ident=1), ip_fragments(ident=2)
    capture.backend.drop_count = 2
    capture.run(map(capture.frame, [*whole, partial[0]]))
    (note,) = notes(capture.source.counters)
    assert note.endswith("they may be among the frames that the kernel dropped")
