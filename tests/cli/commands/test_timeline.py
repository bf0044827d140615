# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the ``timeline`` command: its filters, times, summary and event sentences."""

import time

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.analysis.formatting.events import SENTENCES, sentence
from scapy_chitchat.cli.commands import timeline
from scapy_chitchat.cluster import Event
from tests.support import PCAPS
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import json_output_of, run
from tests.support.systems import needs_unix


@pytest.fixture(scope="module")
def all_events():
    return json_output_of("timeline", THREE_NODES_PCAP)


def make_event(kind, node_id="", **fields):
    return Event(time=0, decimals=9, frame=1, event=kind, cluster_id="c", node_id=node_id, **fields)


# --- filters ---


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


def test_timeline_since_and_until_keep_only_events_in_the_period(all_events):
    def without_verdicts(events):
        """The engine settles its pending verdicts when reading stops, so these depend on --until."""
        return [event for event in events if event["event"] not in ("alive", "dead")]

    start = all_events[0]["time"]
    expected = without_verdicts(event for event in all_events if start + 5 <= event["time"] <= start + 15)
    assert expected != []
    events = json_output_of("timeline", "--since", "+5", "--until", "+15", THREE_NODES_PCAP)
    assert without_verdicts(events) == expected


def test_timeline_shows_only_the_first_three_and_the_last_repeat_unless_all_is_given():
    arguments = ["timeline", "--kind", "bad-cluster", PCAPS / "v0-bad-cluster.pcap"]
    every_line = run(*arguments, "--all").stdout.splitlines()
    *first_lines, last_line = run(*arguments).stdout.splitlines()
    assert first_lines == every_line[:3]
    assert last_line.startswith(f"{every_line[-1]} ({len(every_line) - 4} similar events hidden")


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


# --- sentences ---


def test_every_event_kind_has_a_sentence():
    assert set(timeline.KINDS) == SENTENCES.keys()


def test_bad_cluster_sentence_names_the_other_cluster_if_known():
    assert sentence(make_event("bad-cluster", "a", other_cluster="prod")).endswith(": prod")
    assert not sentence(make_event("bad-cluster", "a", other_cluster=None)).endswith(":")


def test_split_sentence_has_no_duration_if_it_began_before_the_capture():
    split = {"sides": [["a", "b"], ["c"]], "since": 0, "from_start": True}
    ongoing, ended = make_event("split", **split), make_event("split", **split, until=1)
    assert "partitioned since before the capture: messages" in sentence(ongoing)
    assert "it was partitioned into c and 2 nodes" in sentence(ended)
