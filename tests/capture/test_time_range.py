# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the times that users pass to --since, --until and --at, and how times are printed.

A time of day is in UTC, and gets its date from the capture. A date without a zone is in local time. THREE_NODES_PCAP
has 564 messages, starting at 2026-11-24 06:24:56.38 UTC.
"""

import json
import time

import pytest

from scapy_chitchat.capture.time_range import TimeRange, since_epoch
from scapy_chitchat.records.classes import Syn
from scapy_chitchat.records.codec import encode
from scapy_chitchat.util.times import date_text, generation_text, parse_moment
from scapy_chitchat.util.units import SECOND
from tests.support.capture_files import RAW_IPV4, pcap_header, pcap_record, udp_packet
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import run
from tests.support.systems import NOT_ON_THIS_SYSTEM

MIDNIGHT = 1_795_478_400
"""2026-11-24 00:00 UTC, in seconds since 1970."""
HOUR = 3600 * SECOND


@pytest.fixture
def tokyo_time():
    """Set the local time zone to UTC+9."""
    if not hasattr(time, "tzset"):
        pytest.skip(f"{NOT_ON_THIS_SYSTEM} tzset, with which a test could choose its time zone")
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TZ", "JST-9")
        time.tzset()
        yield
    time.tzset()


# --- parsing ---


@pytest.mark.usefixtures("tokyo_time")
@pytest.mark.parametrize(
    ("text", "equivalent"),
    [
        ("16:50Z", "16:50"),
        ("16:50:20.5 UTC", "16:50:20.5"),
        ("2026-11-24Z", f"{MIDNIGHT}"),
        ("2026-11-24 utc", f"{MIDNIGHT}"),
        ("2026-11-24 00:01UTC", f"{MIDNIGHT + 60}"),
        ("2026-11-24 09:00", f"{MIDNIGHT}"),
        ("2026-11-24T02:00:00.000000001+02:00", f"{MIDNIGHT}.000000001"),
        ("2026-11-25T16:30:00+02:00", "2026-11-25T14:30:00Z"),
        ("20261124", "2026-11-24 00:00"),
        ("2026-11-24_0900", f"{MIDNIGHT}"),
        ("2026-11-24T00Z", f"{MIDNIGHT}"),
        ("2026-11-24T01+01", f"{MIDNIGHT}"),
        ("2026-11-23T17-07:00", f"{MIDNIGHT}"),
        ("20261123T1900-0500", f"{MIDNIGHT}"),
        ("2026-11-24 01:00:00,5 +0100", f"{MIDNIGHT}.5"),
        ("31536000", "1971-01-01Z"),
        ("+20261124", "+20261124s"),
        ("+10m", "+600"),
        ("+40s", "+40"),
        ("+1.5h", "+5400"),
        ("+500ms", "+0.5"),
    ],
)
def test_parse_moment_gives_the_same_result_for_equivalent_notations(text, equivalent):
    assert parse_moment(text) == parse_moment(equivalent)


def test_parse_moment_keeps_the_fraction_of_a_second():
    assert parse_moment("2026-11-25T14:30:00.25Z").nanoseconds % SECOND == SECOND // 4


@pytest.mark.parametrize(
    ("time_of_day", "expected"),
    [("23:59:55", "2026-11-25T23:59:55Z"), ("0:00:05.5", "2026-11-26T00:00:05.5Z"), ("23:59", "2026-11-25T23:59:00Z")],
)
def test_time_of_day_resolves_to_the_day_nearest_the_capture_start(time_of_day, expected):
    capture_start = parse_moment("2026-11-25T23:59:50Z").nanoseconds
    assert since_epoch(parse_moment(time_of_day), capture_start) == parse_moment(expected).nanoseconds


def test_parse_moment_counts_a_negative_time_back_from_the_system_clock():
    before = time.time_ns()
    moment = parse_moment("-90").nanoseconds
    assert before <= moment + 90 * SECOND <= time.time_ns()


@pytest.mark.usefixtures("tokyo_time")  # where 0001-01-01 is before the earliest possible date in UTC
@pytest.mark.parametrize("text", ["Z", "+10mZ", "-10x", "24:00Z", "+inf", "2026-11-24T02:00+02:00Z", "0001-01-01"])
def test_parse_moment_raises_value_error_for_an_invalid_time(text):
    with pytest.raises(ValueError, match="is not a valid time"):
        parse_moment(text)


@pytest.mark.parametrize(
    "text",
    [
        *(f"2026-11-24_{time}" for time in ("05-06", "05-06-07", "05-0607", "05.06", "05.06.07", "05:06.5", "05-06Z")),
        "2026-11-24.0506",
        "202611240506",
        "20261124050607",
    ],
)
def test_parse_moment_refuses_a_time_from_a_file_name_that_could_mean_another_time(text):
    with pytest.raises(ValueError, match="is not a valid time"):
        parse_moment(text)


def test_since_with_a_bare_duration_exits_2_and_suggests_a_plus_sign():
    result = run("read", "--since", "10m", THREE_NODES_PCAP)
    assert result.returncode == 2
    assert "write +10m for 10m after the first message" in result.stderr


# --- finding the date for a time of day ---


def hourly_times(*, hours):
    """Return the times of a capture that has a message every hour, starting on 2026-11-24 at 08:00:20.123456789."""
    start = MIDNIGHT * SECOND + 8 * HOUR + 20_123_456_789
    return [start + hour * HOUR for hour in range(hours + 1)]


def hourly_capture(folder, *, hours):
    packet = udp_packet(encode(Syn(cluster_id="c", digest=[])), "127.0.0.1", "127.0.0.2")
    records = [pcap_record(packet, seconds=ns // SECOND, fraction=ns % SECOND) for ns in hourly_times(hours=hours)]
    path = folder / "hourly.pcap"
    path.write_bytes(pcap_header(RAW_IPV4, nanoseconds=True) + b"".join(records))
    return path


NOTHING = range(0)


@pytest.mark.parametrize(
    ("hours", "since", "until", "selected_hours"),
    [
        # from 08:00:20 to 10:00:20
        pytest.param(2, "08:00", "", range(3), id="since the minute of the start"),
        pytest.param(2, "", "08:00", NOTHING, id="until the minute of the start"),
        pytest.param(2, "23:00", "", range(3), id="the evening before is nearer"),
        pytest.param(2, "11:00", "", NOTHING, id="just after the end"),
        pytest.param(2, "20:30", "", NOTHING, id="nearer to the end than to the start"),
        pytest.param(2, "07:00", "23:00", range(3), id="until follows since"),
        pytest.param(2, "09:00", "08:30", NOTHING, id="until just before since is not the next day"),
        pytest.param(2, "2020-01-01Z", "09:30", range(2), id="since is years ago"),
        # until 04:00:20 the next day
        pytest.param(20, "22:00", "", range(14, 21), id="since late evening"),
        pytest.param(20, "", "02:30", range(19), id="until after midnight"),
        pytest.param(20, "23:00", "01:30", range(15, 18), id="across midnight"),
        # until 10:00:20 two days later
        pytest.param(50, "08:00", "", range(51), id="the start rather than the next day"),
        pytest.param(50, "07:00", "09:30", range(23, 26), id="first occurrence within the capture"),
        pytest.param(50, "2026-11-25 10:00Z", "11:30", range(26, 28), id="until takes its date from since"),
    ],
)
def test_time_range_picks_the_date_for_a_time_of_day_from_the_capture(tmp_path, hours, since, until, selected_hours):
    period = TimeRange(since, until, files=[str(hourly_capture(tmp_path, hours=hours))])
    selected = [hour for hour, time in enumerate(hourly_times(hours=hours)) if period.holds(time)]
    assert selected == list(selected_hours)
    if selected:
        assert not period.note().startswith("no messages are selected")
    else:
        assert period.note().startswith("no messages are selected")


def test_note_gives_the_guessed_date_if_a_pipe_reaches_the_time_of_day_later():
    """We can't look ahead in a pipe, so 22:00 is taken to mean the evening before the first message."""
    period = TimeRange(since="22:00", files=["-"])
    assert [time for time in hourly_times(hours=20) if not period.holds(time)] == []
    assert "--since 22:00 means 2026-11-23 22:00:00.000Z; include the date" in period.note()


def test_time_printed_by_read_selects_that_message_with_or_without_its_date(tmp_path):
    path = hourly_capture(tmp_path, hours=2)
    lines = run("read", path).stdout.splitlines()
    assert len(lines) == 3
    for line in lines:
        date_and_time = line.split()[1]
        _, _, time_of_day = date_and_time.partition("T")
        for text in (date_and_time, time_of_day):
            assert run("read", "--since", text, "--until", text, path).stdout == f"{line}\n"


@pytest.mark.parametrize("command", ["read", "timeline"])
def test_since_the_minute_in_which_the_capture_begins_selects_everything(command):
    everything = run(command, THREE_NODES_PCAP).stdout
    assert run(command, "--since", "06:24", THREE_NODES_PCAP).stdout == everything != ""


def test_state_at_a_moment_before_the_capture_does_not_mean_the_next_day():
    assert "no messages by that time" in run("state", "--at", "06:24:56", THREE_NODES_PCAP).stderr


@pytest.mark.parametrize("jobs", [1, 2])
def test_read_since_finds_a_time_of_day_late_in_a_long_capture(tmp_path, jobs):
    result = run("read", "--jobs", jobs, "--since", "22:30", hourly_capture(tmp_path, hours=20))
    assert len(result.stdout.splitlines()) == 6  # 23:00 to 04:00


def test_state_at_finds_a_time_of_day_late_in_a_long_capture(tmp_path):
    result = run("state", "--json", "--at", "22:30", hourly_capture(tmp_path, hours=20))
    assert json.loads(result.stdout)["messages"] == 15  # 08:00 to 22:00


# --- local time ---


@pytest.mark.usefixtures("tokyo_time")
@pytest.mark.parametrize(
    "command",
    ["read --since", "read --until", "read --jobs 2 --since", "timeline --since", "timeline --until", "state --at"],
)
def test_time_zone_is_mentioned_for_every_local_date(command):
    def stderr_for(date):
        return run(*command.split(), date, THREE_NODES_PCAP).stderr

    # In Tokyo, the capture begins just before 15:25.
    too_early, too_late = stderr_for("2026-11-24 06:25"), stderr_for("2026-11-24 16:00")
    assert "means 2026-11-23 21:25:00.000Z, because it is local time (JST, UTC+0900); add Z for UTC" in too_early
    selects_nothing, selects_all = (too_late, too_early) if command.endswith("--since") else (too_early, too_late)
    assert "no messages are selected" in selects_nothing
    assert "all messages are selected" in selects_all

    assert "JST" in stderr_for("2026-11-24 15:25")
    assert "JST" not in stderr_for("2026-11-24 16:00Z")


# --- printing ---


def test_date_text_shows_utc_with_milliseconds():
    assert date_text(1_700_000_000_123_456_789) == "2023-11-14 22:13:20.123Z"


def test_date_text_falls_back_to_seconds_if_the_year_is_out_of_range():
    assert date_text(10**30).startswith("1000000000")


@pytest.mark.parametrize("units_per_second", [1, 10**3, 10**6, 10**9])
def test_generation_text_shows_a_timestamp_in_any_unit_as_a_date(units_per_second):
    assert generation_text(1_700_000_000 * units_per_second) == "2023-11-14 22:13:20Z"


@pytest.mark.parametrize("generation_id", [7, pytest.param(1_420_070_399, id="last second of 2014")])
def test_generation_text_shows_an_implausible_timestamp_as_a_number(generation_id):
    assert generation_text(generation_id) == str(generation_id)
