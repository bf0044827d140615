# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the ``timeline`` command: its filters, repeated events, partitions, times and summary."""

import time

import pytest
from msgspec.structs import replace

from scapy_chitchat import read_messages
from scapy_chitchat.cli.commands import timeline
from scapy_chitchat.cluster import Event
from tests.support import PCAPS
from tests.support.captures import CRASH_AND_SPLIT_PCAP, THREE_NODES_PCAP
from tests.support.commands import json_output_of, run
from tests.support.fake_terminal import printed_by_command
from tests.support.systems import needs_unix


@pytest.fixture(scope="module")
def all_events():
    return json_output_of("timeline", THREE_NODES_PCAP)


@pytest.fixture(scope="module")
def crash_and_split_events():
    return json_output_of("timeline", CRASH_AND_SPLIT_PCAP)


def make_event(kind, node_id):
    return Event(time=0, decimals=9, frame=1, event=kind, cluster_id="c", node_id=node_id)


# --- filters ---


def test_earlier_generation_is_marked_even_if_its_restart_is_filtered_out():
    capture = PCAPS / "quickwit-rolling-restart.pcap.gz"
    output = run("timeline", "--kind", "dead,silent,alive", "--node", "*indexer-1", capture).stdout
    assert "indexer-1 (earlier) dead" in output
    assert "indexer-1 dead" not in output
    assert "(earlier) alive" not in output


@pytest.mark.parametrize(("running", "earlier"), [(2, 1), (1, 2)], ids=["higher ID", "lower ID"])
def test_generation_that_ended_before_the_capture_is_the_one_marked_as_earlier(monkeypatch, running, earlier):
    story = [("joined", 1), ("joined", 2), ("alive", running), ("forgotten", earlier), ("forgotten", running)]
    events = [replace(make_event(kind, "a"), generation_id=generation) for kind, generation in story]
    monkeypatch.setattr(timeline.EngineReader, "events", lambda _: events)
    lines = run("timeline", "--kind", "forgotten", THREE_NODES_PCAP).stdout.splitlines()
    assert ["a (earlier)" in line for line in lines] == [True, False]


@pytest.mark.parametrize(
    ("options", "is_expected"),
    [
        pytest.param(
            "--kind changed,joined --kind Deleted",
            lambda event: event["event"] in ("changed", "joined", "deleted"),
            id="kind",
        ),
        pytest.param("--node *-1", lambda event: event["node_id"] == "node-1", id="node"),
        pytest.param("--key key-1*", lambda event: (event.get("key") or "").startswith("key-1"), id="key"),
        pytest.param("--observer node-2", lambda event: event["observer"] == "node-2", id="observer"),
    ],
)
def test_timeline_filters_keep_only_matching_events(all_events, options, is_expected):
    expected = [event for event in all_events if is_expected(event)]
    assert 0 < len(expected) < len(all_events)
    assert json_output_of("timeline", *options.split(), THREE_NODES_PCAP) == expected


def test_timeline_not_key_drops_only_the_events_about_matching_keys(crash_and_split_events):
    remaining = json_output_of("timeline", "--not-key", "*plan*", CRASH_AND_SPLIT_PCAP)
    assert remaining == [event for event in crash_and_split_events if "plan" not in event.get("key", "")]
    assert len(remaining) < len(crash_and_split_events)


def test_timeline_since_and_until_keep_only_events_in_the_period(all_events):
    def without_verdicts(events):
        """The engine settles its pending verdicts when reading stops, so these depend on --until."""
        return [event for event in events if event["event"] not in ("alive", "dead")]

    start = all_events[0]["time"]
    expected = without_verdicts(event for event in all_events if start + 5 <= event["time"] <= start + 15)
    assert expected != []
    events = json_output_of("timeline", "--since", "+5", "--until", "+15", THREE_NODES_PCAP)
    assert without_verdicts(events) == expected


# --- repeated events ---

BAD_CLUSTER_PCAP = PCAPS / "v0-bad-cluster.pcap"
BAD_CLUSTER_EVENTS = 21


def output_lines(*arguments):
    return run(*arguments).stdout.splitlines()


@pytest.mark.parametrize(
    ("arguments", "event_count"),
    [
        pytest.param(["--kind", "changed", "--key", "indexing_plan.revision", CRASH_AND_SPLIT_PCAP], 38, id="changed"),
        pytest.param(["--kind", "bad-cluster", BAD_CLUSTER_PCAP], BAD_CLUSTER_EVENTS, id="bad-cluster"),
    ],
)
def test_timeline_shows_the_first_three_and_the_last_of_repeated_events(arguments, event_count):
    all_lines = output_lines("timeline", "--all", *arguments)
    assert len(all_lines) == event_count
    last_line = f"{all_lines[-1]} ({event_count - 4} similar events hidden; use --all to see them)"
    assert output_lines("timeline", *arguments) == [*all_lines[:3], last_line]


def test_timeline_keeps_the_last_of_repeated_events_in_order():
    lines = output_lines("timeline", "--until", "+1.5", BAD_CLUSTER_PCAP)
    lines = [line.split()[:3] for line in lines]
    complete = iter(line.split()[:3] for line in output_lines("timeline", "--all", "--until", "+1.5", BAD_CLUSTER_PCAP))
    assert [line for line in lines if line not in complete] == []
    assert len(lines) > 1


def test_timeline_of_a_pipe_does_not_hold_news_back_behind_repeated_events(monkeypatch):
    monkeypatch.setattr(timeline._LinePrinter, "finish", lambda _: None)  # as if the pipe were still open
    monkeypatch.setattr(timeline, "REPEATS_SHOWN", 0)
    monkeypatch.setitem(timeline.MERGED_WITHIN, "changed", 3600 * 10**9)
    result = run("timeline", "--kind", "changed,dead", "-", stdin=CRASH_AND_SPLIT_PCAP.read_bytes())
    assert " dead " in result.stdout


def test_timeline_hides_the_same_repeats_in_a_pipe_as_in_a_file():
    capture = PCAPS / "guide.pcapng.gz"
    from_pipe = run("timeline", "-", stdin=capture.read_bytes()).stdout
    assert "hidden" in from_pipe
    assert sorted(from_pipe.splitlines()) == sorted(run("timeline", capture).stdout.splitlines())


def test_timeline_json_does_not_hide_repeated_events():
    events = json_output_of("timeline", "--kind", "bad-cluster", BAD_CLUSTER_PCAP)
    assert len(events) == BAD_CLUSTER_EVENTS


# --- partitions ---


def test_timeline_has_a_line_for_the_start_and_the_end_of_a_split():
    began, ended = output_lines("timeline", "--kind", "split", CRASH_AND_SPLIT_PCAP)
    assert "the cluster has been partitioned for 11." in began
    assert "messages between 2 nodes (quickwit-indexer-0 and " in began
    assert "has reconnected after 30." in ended


def test_timeline_json_has_until_only_in_the_event_that_ends_a_split(crash_and_split_events):
    began, ended = [event for event in crash_and_split_events if event["event"] == "split"]
    assert "until" not in began
    assert began["since"] == ended["since"] < ended["until"]


# --- times ---


def test_timeline_prints_times_relative_to_the_first_message_by_default(short_capture):
    assert run("timeline", short_capture).stdout.split()[0] == "+0.000"


def test_timeline_utc_prints_dates(short_capture):
    assert run("timeline", "--utc", short_capture).stdout.startswith("2026-11-24 06:24:56.380Z")


@pytest.fixture
def indian_time_zone():
    with pytest.MonkeyPatch.context() as monkeypatch:
        monkeypatch.setenv("TZ", "IST-5:30")
        time.tzset()
        yield
    time.tzset()


@needs_unix("tzset()")
def test_timeline_local_prints_dates_in_the_local_time_zone(short_capture, indian_time_zone):
    assert run("timeline", "--local", short_capture).stdout.startswith("2026-11-24 11:54:56.380 ")


def test_timeline_json_times_are_epoch_seconds_with_the_capture_precision(short_capture):
    first_message = next(read_messages(short_capture))
    first_line = run("timeline", "--json", short_capture).stdout.splitlines()[0]
    assert f'"time":{first_message.time_text},' in first_line


# --- --summary ---


def test_timeline_summary_sorts_by_kind_and_then_by_frequency(capsys):
    printer = timeline._CountPrinter()
    printer.show(make_event("dead", "a"))
    for node_id in ["b", "c", "c", "c", "a"]:
        printer.show(make_event("joined", node_id))
    printer.finish()

    _, _, table_body = capsys.readouterr().out.rpartition("─")
    rows = [line.split() for line in table_body.strip().splitlines()]
    assert rows == [["joined", "c", "3"], ["joined", "a", "1"], ["joined", "b", "1"], ["dead", "a", "1"]]


# --- on a terminal ---


def test_narrow_terminal_wraps_sentences_under_their_own_column():
    lines = printed_by_command("timeline", "--kind", "joined", THREE_NODES_PCAP, columns=60).splitlines()
    start = lines[0].index("node-")
    assert lines[1][:start].isspace()
    assert lines[1][start] != " "


def test_not_ready_is_yellow_and_an_old_value_is_dim():
    capture = PCAPS / "quickwit-rolling-restart.pcap.gz"
    output = printed_by_command("timeline", "--key", "readiness", capture, columns=200, no_color="")
    lines = output.splitlines()
    assert {line[:4] for line in lines if "old value" in line} == {"\x1b[2m"}
    assert {line[:5] for line in lines if '= "NOT_READY"' in line and "old value" not in line} == {"\x1b[33m"}
