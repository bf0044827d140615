# SPDX-License-Identifier: GPL-2.0-or-later
"""The times that users type: their forms, the date of a time of day, and the note about a guessed zone."""

from __future__ import annotations

import json
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from scapy.layers.inet import IP, UDP

from scapy_chitchat.analysis.formatting.times import SECOND, TimeRange, parse_moment
from scapy_chitchat.records.classes import Syn
from scapy_chitchat.records.codec import encode
from tests.support.capture_files import pcap_header, pcap_record
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import run
from tests.support.systems import NOT_ON_THIS_SYSTEM

"""564 messages from 2026-11-24 06:24:56.38 UTC on."""
HOUR = 3600 * SECOND
START = parse_moment("2026-11-24T08:00:20.123456789Z").nanoseconds


def hourly(folder: Path, hours: int) -> tuple[Path, list[int]]:
    """Write a capture with a message at START and after each of ``hours`` hours. Return it and its times."""
    packet = bytes(IP() / UDP(sport=7280, dport=7280) / encode(Syn(cluster_id="c", digest=[])))
    times = [START + hour * HOUR for hour in range(hours + 1)]
    frames = (pcap_record(packet, seconds=ns // SECOND, fraction=ns % SECOND) for ns in times)
    path = folder / "hourly.pcap"
    path.write_bytes(pcap_header(nanoseconds=True) + b"".join(frames))
    return path, times


@pytest.fixture
def tokyo() -> Iterator[None]:
    if not hasattr(time, "tzset"):
        pytest.skip(f"{NOT_ON_THIS_SYSTEM} tzset, with which a test could choose its time zone")
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TZ", "JST-9")
        time.tzset()
        yield
    time.tzset()


@pytest.mark.usefixtures("tokyo")
@pytest.mark.parametrize(
    ("text", "same"),
    [
        ("16:50Z", "16:50"),
        ("16:50:20.5 UTC", "16:50:20.5"),
        ("2026-11-24Z", "1795478400"),
        ("2026-11-24 utc", "1795478400"),
        ("2026-11-24 00:01UTC", "1795478460"),
        ("2026-11-24 09:00", "1795478400"),
        ("2026-11-24T02:00:00.000000001+02:00", "1795478400.000000001"),
        ("+10m", "+600"),
        ("+40s", "+40"),
        ("+1.5h", "+5400"),
        ("+500ms", "+0.5"),
    ],
)
def test_parse_moment_gives_the_same_result_for_equivalent_notations(text: str, same: str) -> None:
    assert parse_moment(text) == parse_moment(same)


@pytest.mark.parametrize("text", ["Z", "+10mZ", "-10x", "24:00Z", "+inf", "2026-11-24T02:00+02:00Z", "0001-01-01"])
@pytest.mark.usefixtures("tokyo")
def test_parse_moment_raises_value_error_for_an_invalid_time(text: str) -> None:
    with pytest.raises(ValueError, match="is not a valid time"):
        parse_moment(text)


def test_since_with_a_bare_duration_exits_2_and_suggests_a_plus_sign() -> None:
    done = run("read", "--since", "10m", THREE_NODES_PCAP)
    assert done.returncode == 2
    assert "write +10m for 10m after the first message" in done.stderr


@pytest.mark.parametrize(
    ("hours", "since", "until", "selected"),
    [
        (2, "08:00", "", range(3)),
        (2, "", "08:00", range(0)),
        (2, "23:00", "", range(3)),
        (2, "11:00", "", range(0)),
        (2, "20:30", "", range(0)),  # nearer to the end than to the start
        (2, "07:00", "23:00", range(3)),
        (2, "09:00", "08:30", range(0)),
        (2, "2020-01-01Z", "09:30", range(2)),
        (20, "22:00", "", range(14, 21)),
        (20, "", "02:30", range(19)),
        (20, "23:00", "01:30", range(15, 18)),
        (50, "08:00", "", range(51)),
        (50, "07:00", "09:30", range(23, 26)),
        (50, "2026-11-25 10:00Z", "11:30", range(26, 28)),
    ],
)
def test_time_range_picks_the_date_for_a_time_of_day_from_the_capture(
    tmp_path: Path, hours: int, since: str, until: str, selected: range
) -> None:
    path, times = hourly(tmp_path, hours)
    period = TimeRange(since, until, [str(path)])
    assert [hour for hour, each in enumerate(times) if period.holds(each)] == list(selected)
    assert period.note().startswith("no messages are selected") == (not selected)


def test_note_gives_the_guessed_date_if_a_pipe_reaches_the_time_of_day_later(tmp_path: Path) -> None:
    period = TimeRange("22:00", files=["-"])
    assert all(map(period.holds, hourly(tmp_path, 20)[1]))
    assert "--since 22:00 means 2026-11-23 22:00:00.000Z; include the date" in period.note()


def test_time_printed_by_read_selects_that_message_with_or_without_its_date(tmp_path: Path) -> None:
    path, _ = hourly(tmp_path, 2)
    for line in run("read", path).stdout.splitlines():
        date = line.split()[1]
        for text in (date, date.partition("T")[2]):
            assert run("read", "--since", text, "--until", text, path).stdout == f"{line}\n"


def test_since_the_minute_in_which_the_capture_begins_selects_everything() -> None:
    assert run("read", "--since", "06:24", THREE_NODES_PCAP).stdout.count("\n") == 564
    assert run("timeline", "--since", "06:24", THREE_NODES_PCAP).stdout == run("timeline", THREE_NODES_PCAP).stdout
    assert "no messages by that time" in run("state", "--at", "06:24:56", THREE_NODES_PCAP).stderr


@pytest.mark.parametrize("jobs", [1, 2])
def test_read_since_finds_a_time_of_day_late_in_a_long_capture(tmp_path: Path, jobs: int) -> None:
    assert run("read", "--jobs", jobs, "--since", "22:30", hourly(tmp_path, 20)[0]).stdout.count("\n") == 6


def test_state_at_finds_a_time_of_day_late_in_a_long_capture(tmp_path: Path) -> None:
    done = run("state", "--json", "--at", "22:30", hourly(tmp_path, 20)[0])
    assert json.loads(done.stdout)["messages"] == 15


COMMANDS = [
    "read --since",
    "read --until",
    "read --jobs 2 --since",
    "timeline --since",
    "timeline --until",
    "state --at",
]


@pytest.mark.usefixtures("tokyo")
@pytest.mark.parametrize("command", COMMANDS)
def test_time_zone_is_mentioned_only_if_a_local_date_selects_all_or_nothing(command: str) -> None:
    def said(date: str) -> str:
        return run(*command.split(), date, THREE_NODES_PCAP).stderr

    before, after = said("2026-11-24 06:25"), said("2026-11-24 16:00")
    assert "means 2026-11-23 21:25:00.000Z, because it is local time (JST, UTC+0900); add Z for UTC" in before
    empty, whole = (after, before) if command.endswith("since") else (before, after)
    assert "no messages are selected" in empty
    assert "all messages are selected" in whole
    assert "JST" not in said("2026-11-24 15:25") + said("2026-11-24 16:00Z")
