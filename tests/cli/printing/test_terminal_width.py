# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that output fits a narrow terminal.

Each table row must stay on one line, node names and addresses must stay whole, and a hint must say if anything was left
out. Most tests compare what a terminal shows with what a pipe gets, because a pipe gets everything.
"""

import re

import pytest
from rich.cells import cell_len

from scapy_chitchat import Cluster, read_messages
from scapy_chitchat.analysis.conditions import members_by_cluster
from scapy_chitchat.analysis.feed import EngineFeed
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.cli.commands.probe import _print_tables
from scapy_chitchat.cli.commands.replay import AnswerOptions
from scapy_chitchat.cli.commands.state import StateOptions, StateTables, narrowed
from scapy_chitchat.cli.common import console
from scapy_chitchat.cli.printing.tables import WIDEST, print_table
from scapy_chitchat.cli.printing.terminal_width import PAGER, PIPE, Fit, wrapped
from scapy_chitchat.diagnosis import Diagnosis
from scapy_chitchat.net.packets import Endpoints
from scapy_chitchat.node.members import KeyValue, Membership
from scapy_chitchat.node.probing.answers import ToldMember
from scapy_chitchat.node.probing.probe import Answer
from scapy_chitchat.util.times import Clock
from tests.support import PCAPS
from tests.support.fake_terminal import NO_TERMINAL, printed_by, printed_by_command
from tests.support.packets import SYN
from tests.support.processes import run_on_terminal

QUICKWIT = PCAPS / "quickwit-rolling-restart.pcap.gz"
"""This capture has long Kubernetes pod names, and earlier generations of most nodes."""
POD = "quickwit-control-plane-7c6b5f4d8-m9qzt"
POD_OR_IPV6_ADDRESS = re.compile(r"quickwit-[\w-]+|\[[\da-f:]+\]:\d+")
HINT = "For the full table, add "
NARROW_WIDTHS = (80, 100)
each_narrow_width = pytest.mark.parametrize("columns", NARROW_WIDTHS)


def rows(output):
    """Return the lines below the horizontal rule of each table."""
    bodies = re.findall(r"(?m)^ ─+ *\n((?: *\S.*\n)+)", output)
    return [line for body in bodies for line in body.splitlines()]


def words_by_row(output):
    return [row.split() for row in rows(output)]


def names_by_row(output):
    return [POD_OR_IPV6_ADDRESS.findall(row) for row in rows(output)]


def width_of(output):
    return max(map(cell_len, output.splitlines()))


def assert_tables_fit(output, piped, columns):
    """Check that the tables fit, have the same rows as in the pipe, and have a hint only if something is missing."""
    assert width_of(output) <= columns, output
    assert POD_OR_IPV6_ADDRESS.search(piped)
    for names, piped_names in zip(names_by_row(output), names_by_row(piped), strict=True):
        assert names[:1] == piped_names[:1]
        assert set(names) <= set(piped_names)
    assert HINT not in piped
    if words_by_row(output) == words_by_row(piped):
        assert HINT not in output
    else:
        assert HINT in output


# --- print_table ---


def table_on_80_columns(titles, cells, fit=None, *, number_titles=(), stderr=False, **terminal):
    def show():
        print_table(console(stderr=stderr), "Title", titles, list(number_titles), [cells], fit or Fit())

    return printed_by(show, columns=80, **terminal)


def test_print_table_never_splits_a_name_wider_than_the_terminal():
    output = table_on_80_columns(["kind", "node"], ["dead", "n" * 90, "7"], number_titles=["events"])
    assert words_by_row(output) == [["dead", "n" * 90], ["7"]]
    assert f"Rows are wrapped. {HINT}{PAGER}\n" in output


@pytest.mark.parametrize(("stderr", "advice"), [(False, PAGER), (True, f"2>&1 {PAGER}")], ids=["stdout", "stderr"])
def test_print_table_hides_the_last_optional_column_first(stderr, advice):
    cells = ["a" * 30, "b" * 30, "c" * 30]
    output = table_on_80_columns(["a", "b", "c"], cells, Fit(optional=("c", "b")), stderr=stderr)
    assert words_by_row(output) == [["a" * 30, "c" * 30]]
    assert f"1 column is hidden. {HINT}{advice}\n" in output


def test_print_table_hides_an_optional_column_rather_than_run_cells_together():
    cells = ["a" * 30, "b" * 30, "c" * 17]
    output = table_on_80_columns(["a", "b", "c"], cells, Fit(optional=("c",)))
    assert rows(output) == [f" {'a' * 30}  {'b' * 30}"]


def test_print_table_truncates_with_three_dots_on_an_ascii_terminal():
    output = table_on_80_columns(["value"], ["v" * 90], Fit(cut_end=("value",)), encoding="ascii")
    assert f" {'v' * 76}...\n" in output


def test_print_table_in_a_pipe_wraps_a_huge_value_instead_of_widening_every_row(capsys):
    short_rows = [[f"key-{number}", "v", "7"] for number in range(50)]
    print_table(console(), "Keys", ["key", "value"], ["version"], [*short_rows, ["long", "x" * 65_000, "8"]])
    output = capsys.readouterr().out
    assert output.count("x") == 65_000
    assert width_of(output) <= WIDEST
    assert len(output.splitlines()) < 200  # two lines per short row, and about 70 for the value


def test_wrapped_does_not_count_colour_codes():
    green_ab = "\x1b[32mab\x1b[0m"
    assert wrapped(f"{green_ab} cd ef", width=5, indent=1) == f"{green_ab} cd\n ef"


# --- state ---


@pytest.fixture(scope="module")
def state_output():
    """A function that returns what ``state`` prints for QUICKWIT, which is only analyzed once."""
    cluster = Cluster()
    diagnosis = Diagnosis(cluster)
    feed = EngineFeed(cluster, diagnosis)
    feed.take_all(read_messages(QUICKWIT))
    (state,) = cluster.at()
    (members,) = members_by_cluster(diagnosis.assess().clusters, feed).values()

    def state_output(options, columns):
        def show():
            clock = Clock("start", state.time)
            StateTables(narrowed(state, options), state, None, options, clock, members).print_cluster()

        return printed_by(show, columns)

    return state_output


def numbers_of_rows_marked_earlier(output):
    return [number for number, row in enumerate(rows(output)) if "(earlier)" in row]


@pytest.mark.parametrize(
    "options",
    [
        pytest.param(StateOptions(), id="default"),
        pytest.param(StateOptions(wide=True), id="--wide"),
        pytest.param(StateOptions(observer="*indexer-0"), id="--observer"),
        pytest.param(StateOptions(observer="*indexer-0", wide=True), id="--observer --wide"),
        pytest.param(StateOptions(key=["readiness", "indexer.shard*"]), id="--key"),
    ],
)
def test_state_tables_fit_a_narrow_terminal(state_output, options):
    piped = state_output(options, NO_TERMINAL)
    for columns in NARROW_WIDTHS:
        output = state_output(options, columns)
        assert_tables_fit(output, piped, columns)
        assert numbers_of_rows_marked_earlier(output) == numbers_of_rows_marked_earlier(piped)


def test_state_differences_fits_100_columns(state_output):
    options = StateOptions(differences=True)
    assert_tables_fit(state_output(options, 100), state_output(options, NO_TERMINAL), 100)


def test_state_differences_uses_headings_if_two_names_do_not_fit(state_output):
    options = StateOptions(differences=True)
    output = state_output(options, 80)
    assert width_of(output) <= 80

    node_observer_pairs = []
    for row, names in zip(rows(output), names_by_row(output), strict=True):
        is_heading = not row.startswith("   ")
        if is_heading:
            node = names
        else:
            node_observer_pairs.append(node + names)
    assert node_observer_pairs != []
    assert node_observer_pairs == names_by_row(state_output(options, NO_TERMINAL))


@pytest.mark.long
def test_state_fits_a_real_80_column_terminal(state_output):
    output = run_on_terminal(80, "state", QUICKWIT, NO_COLOR="1").replace("\r\n", "\n")
    assert rows(output) != []
    assert rows(output) == rows(state_output(StateOptions(), 80))


# --- probe ---


def probe_output(members, columns, **terminal):
    answer = Answer(
        address="10.42.3.12:7282",
        version=1,
        seconds=0.001,
        answers=1,
        size=900,
        watched=1.0,
        cluster=Membership("c", members),
        trouble="",
    )
    return printed_by(lambda: _print_tables(answer, members, limit=200), columns, **terminal)


def member_with(key_value, *, node_id=POD, generation=1798295980134526397):
    return ToldMember(node_id, "10.42.3.12:7282", generation, key_values=[key_value], heartbeat_rise=9, state="alive")


@each_narrow_width
def test_probe_tables_fit_a_narrow_terminal(columns):
    members = [member_with(KeyValue("readiness", "NOT_READY"), node_id=f"{POD}{number}") for number in range(6)]
    output = probe_output(members, columns)
    assert_tables_fit(output, probe_output(members, NO_TERMINAL), columns)
    assert len(re.findall(rf"{POD}\d .* alive", output)) == 6
    assert len(re.findall(rf"{POD}\d +readiness +NOT_READY", output)) == 6


@each_narrow_width
@pytest.mark.parametrize("letter", ["x", "語"], ids=["narrow", "double width"])
def test_probe_shortens_long_keys_in_the_middle_and_values_at_the_end(columns, letter):
    members = [member_with(KeyValue(f"first{letter * 90}last", f"begin{letter * 90}"))]
    output = probe_output(members, columns)
    assert_tables_fit(output, probe_output(members, NO_TERMINAL), columns)
    assert re.fullmatch(rf" {POD} first{letter}+ ?… ?{letter}*last begin{letter}+ ?…", rows(output)[-1])
    assert f"3 columns are hidden and text is truncated. {HINT}{PAGER}\n" in output


def test_probe_marks_deleted_keys_and_earlier_generations_if_columns_are_hidden():
    members = [
        member_with(KeyValue("role", "v" * 90), generation=1),
        member_with(KeyValue("role", "", status="Delete")),
    ]
    *_member_rows, earlier_key, deleted_key = words_by_row(probe_output(members, columns=100))
    assert earlier_key[:3] == [POD, "(earlier)", "role"]
    assert deleted_key[:3] == [POD, "role", "(Delete)"]
    assert re.findall(r"\((earlier|Delete)\)", probe_output(members, columns=300)) == []


def test_probe_marks_a_silent_member_and_its_keys():
    ready = [KeyValue("readiness", "READY")]
    members = [
        ToldMember("indexer", "10.42.3.12:7282", 1, key_values=ready, heartbeat_rise=9, state="alive"),
        ToldMember("metastore", "10.42.3.13:7282", 1, key_values=ready, heartbeat_rise=0, state="ghost"),
        ToldMember("metastore", "10.42.3.14:7282", 2, key_values=ready, heartbeat_rise=0, state="silent"),
    ]
    output = probe_output(members, columns=50)
    assert "Members, watched for 1.0 s\n" in output
    assert re.findall(r"(?m)^ (\w+ \(\w+\)|\w+) +readiness", output) == [
        "indexer",
        "metastore (earlier)",
        "metastore (silent)",
    ]

    lines = probe_output(members, columns=80, no_color="").splitlines()
    red_lines = [line for line in lines if "\x1b[31m" in line]
    assert ["silent" in line for line in red_lines] == [True, True]


# --- read and replay ---


def terminal_and_pipe(*arguments, columns):
    """Run a command whose full output is too wide for the terminal. Return what the terminal and a pipe get."""
    output = printed_by_command(*arguments, columns=columns)
    piped = printed_by_command(*arguments, columns=NO_TERMINAL)
    assert width_of(output) <= columns < width_of(piped)
    return output, piped


@each_narrow_width
def test_read_summary_tables_fit_a_narrow_terminal(columns, tmp_path):
    capture = tmp_path / "ipv6.pcapng"
    endpoints = Endpoints("2600:1f18:24e6:b900:7c1d:9e2f:1a:2", 7280, "2600:1f18:24e6:b900:7c1d:9e2f:1a:3", 7280)
    with CaptureWriter(capture) as writer:
        writer.datagram(endpoints, SYN + b"trailing", 10**18)  # The finding adds two more tables.

    output, piped = terminal_and_pipe("read", "--summary", "--stats", capture, columns=columns)
    assert POD_OR_IPV6_ADDRESS.findall(output) == POD_OR_IPV6_ADDRESS.findall(piped) != []
    rows_without_headings = [words for words in words_by_row(output) if words[-1].isdigit()]
    assert len(rows_without_headings) == len(rows(piped))


@pytest.mark.parametrize(
    ("columns", "hidden"), [(80, "Date, version, size, frame and digest"), (100, "Date, version and size")]
)
def test_read_hides_columns_to_keep_each_message_on_one_line(columns, hidden):
    def essentials(line):
        """Return the time to the millisecond, the addresses with the type, and the cluster or delta."""
        return re.search(r"(\d\d:\d\d:\d\d\.\d{3})\d*Z  (\S+ > \S+  \w+).*  (cluster=\S+|delta=.*)", line).groups()

    output, piped = terminal_and_pipe("read", "--count", 30, QUICKWIT, columns=columns)
    *lines, hint = output.splitlines()
    assert [essentials(line) for line in lines] == [essentials(line) for line in piped.splitlines()]
    assert hint == f"{hidden} are hidden. To see them, add {PIPE}"


def test_read_hides_nothing_on_a_wide_terminal():
    arguments = ["read", "--count", 30, QUICKWIT]
    on_terminal = printed_by_command(*arguments, columns=130)
    assert "digest=" in str(on_terminal)
    assert on_terminal == printed_by_command(*arguments, columns=NO_TERMINAL)


def test_replay_answers_are_wrapped_without_losing_words():
    def show():
        print_answer = AnswerOptions(verbose=True).printer()
        print_answer(next(read_messages(QUICKWIT)))

    output, piped = printed_by(show, columns=80), printed_by(show, NO_TERMINAL)
    assert width_of(output) <= 80 < width_of(piped)
    assert output.split() == piped.split()


# --- the other commands ---


@pytest.mark.long
@each_narrow_width
def test_follow_rows_fit_a_narrow_terminal(columns):
    output, piped = terminal_and_pipe("follow", "readiness", "--last", 1, QUICKWIT, columns=columns)
    observer_and_delay = re.compile(r"(?m)^  (quickwit-\S+) .*?(\S+ s  ━|behind  .*)")
    assert observer_and_delay.findall(output) == observer_and_delay.findall(piped) != []
    hides_generations = output.count("(generation") < piped.count("(generation")
    assert (PAGER in output) == hides_generations, output


@each_narrow_width
@pytest.mark.parametrize(
    "arguments",
    [
        pytest.param(["timeline", "--kind", "dead,joined", "--until", "+6", QUICKWIT], id="timeline"),
        pytest.param(["fuzz", "list"], id="fuzz list"),
    ],
)
def test_long_sentences_are_wrapped_between_words(arguments, columns):
    output, piped = terminal_and_pipe(*arguments, columns=columns)
    assert output.split() == piped.split()


@pytest.mark.long
def test_timeline_summary_fits_a_narrow_terminal():
    piped = printed_by_command("timeline", "--summary", QUICKWIT, columns=NO_TERMINAL)
    assert_tables_fit(printed_by_command("timeline", "--summary", QUICKWIT, columns=80), piped, 80)
