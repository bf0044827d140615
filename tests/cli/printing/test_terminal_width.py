# SPDX-License-Identifier: GPL-2.0-or-later
"""In a narrow terminal, each row of a table is one line, names are whole, and a line says what is missing."""

from __future__ import annotations

import io
import os
import re
import sys
from collections.abc import Callable
from functools import cache, partial
from pathlib import Path
from unittest.mock import patch

import pytest
from rich.cells import cell_len
from rich.console import detect_legacy_windows

from scapy_chitchat import Chitchat, ChitchatSyn, Cluster, read_messages
from scapy_chitchat.analysis.formatting.times import Clock
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.cli.application import run
from scapy_chitchat.cli.commands.probe import _print_tables
from scapy_chitchat.cli.commands.replay import AnswerOptions
from scapy_chitchat.cli.commands.state import StateOptions, StateTables, narrowed
from scapy_chitchat.cli.common import console
from scapy_chitchat.cli.printing.tables import print_table
from scapy_chitchat.cli.printing.terminal_width import PAGER, PIPE, Fit, wrapped
from scapy_chitchat.cluster import ClusterState
from scapy_chitchat.net.packets import Endpoints
from scapy_chitchat.node.members import KeyValue, Membership
from scapy_chitchat.node.probe import Answer
from scapy_chitchat.node.probe_answers import ToldMember
from tests.support import PCAPS, commands

QUICKWIT = PCAPS / "quickwit-rolling-restart.pcap.gz"
POD = "quickwit-control-plane-7c6b5f4d8-m9qzt"
NAME = re.compile(r"quickwit-[\w-]+|\[[\da-f:]+\]:\d+")
HINT = "For the full table, add "
narrow = pytest.mark.parametrize("columns", [80, 100])


class Terminal(io.TextIOWrapper):
    def isatty(self) -> bool:
        return True


def shown(columns: int, show: Callable[[], object], encoding: str = "utf-8") -> str:
    """Return what a function prints on a terminal of so many columns; with 0, into a pipe."""
    written = io.BytesIO()
    stream = (Terminal if columns else io.TextIOWrapper)(written, encoding, newline="\n")
    width = (columns or 80) + detect_legacy_windows()  # there, Rich leaves a column free
    environment = {"COLUMNS": str(width), "TERM": "xterm", "NO_COLOR": "1"}
    with patch.dict(os.environ, environment), patch.multiple(sys, stdout=stream, stderr=stream):
        show()
    stream.flush()
    return written.getvalue().decode(encoding)


def command(columns: int, *arguments: object) -> str:
    """Return what a command prints on a terminal of so many columns, without its remarks on standard error."""
    with commands._process_as_before():
        return re.sub(r"(?m)^scapy-chitchat: .*\n", "", shown(columns, partial(run, [*map(str, arguments)])))


def rows(text: str) -> list[str]:
    """Return the lines below the rule of each table."""
    return [line for body in re.findall(r"(?m)^ ─+ *\n((?: *\S.*\n)+)", text) for line in body.splitlines()]


def names(lines: list[str]) -> list[list[str]]:
    return [NAME.findall(line) for line in lines]


def widest(text: str) -> int:
    return max(map(cell_len, text.splitlines()))


def assert_fits(text: str, piped: str, columns: int) -> None:
    """Assert that the tables in a text fit, have the rows and names of those in a pipe, and admit what they lack."""
    assert widest(text) <= columns
    assert any(names(rows(piped)))
    for ours, theirs in zip(names(rows(text)), names(rows(piped)), strict=True):
        assert ours[:1] == theirs[:1]
        assert set(ours) <= set(theirs)
    assert (HINT in text) == ([row.split() for row in rows(text)] != [row.split() for row in rows(piped)])
    assert HINT not in piped


# --- state ---


@cache
def quickwit() -> ClusterState:
    cluster = Cluster()
    for message in read_messages(QUICKWIT):
        cluster.feed(message)
    return cluster.at()[0]


def state(columns: int, options: StateOptions) -> str:
    part = narrowed(quickwit(), options)
    assert part
    return shown(
        columns, lambda: StateTables(part, quickwit(), None, options, Clock("start", part.time)).print_cluster()
    )


@pytest.mark.parametrize(
    "options",
    [
        StateOptions(),
        StateOptions(wide=True),
        StateOptions(observer="*indexer-0"),
        StateOptions(observer="*indexer-0", wide=True),
        StateOptions(key=["readiness", "indexer.shard*"]),
    ],
    ids=["plain", "wide", "observer", "observer-wide", "key"],
)
def test_state_tables_fit_a_narrow_terminal(options: StateOptions) -> None:
    piped = state(0, options)
    for columns in (80, 100):
        text = state(columns, options)
        assert_fits(text, piped, columns)
        assert ["(earlier)" in row for row in rows(text)] == ["(earlier)" in row for row in rows(piped)]


def test_state_differences_uses_headings_if_two_names_do_not_fit() -> None:
    text, wider, piped = (state(columns, StateOptions(differences=True)) for columns in (80, 100, 0))
    assert_fits(wider, piped, 100)
    assert widest(text) <= 80
    pairs, heading = [], []
    for row in rows(text):
        if row.startswith("   "):
            pairs.append(heading + NAME.findall(row))
        else:
            heading = NAME.findall(row)
    assert pairs == names(rows(piped)) != []


# --- probe ---


def probe(columns: int, *members: ToldMember) -> str:
    answer = Answer("10.42.3.12:7282", 1, 0.001, 1, 900, 1.0, Membership("c", list(members)), "")
    return shown(columns, partial(_print_tables, answer, members, 200))


def member(*keys: KeyValue, name: str = POD, generation: int = 1798295980134526397) -> ToldMember:
    return ToldMember(name, "10.42.3.12:7282", generation, key_values=list(keys), heartbeat_rise=9, state="alive")


@narrow
def test_probe_tables_fit_a_narrow_terminal(columns: int) -> None:
    members = [member(KeyValue("readiness", "NOT_READY"), name=f"{POD}{number}") for number in range(6)]
    text = probe(columns, *members)
    assert_fits(text, probe(0, *members), columns)
    assert len(re.findall(rf"{POD}\d .* alive", text)) == len(re.findall(rf"{POD}\d +readiness +NOT_READY", text)) == 6


@narrow
@pytest.mark.parametrize("letter", ["x", "語"])
def test_probe_shortens_long_keys_in_the_middle_and_values_at_the_end(columns: int, letter: str) -> None:
    told = member(KeyValue(f"first{letter * 90}last", f"begin{letter * 90}"))
    text = probe(columns, told)
    assert_fits(text, probe(0, told), columns)
    assert re.fullmatch(rf" {POD} first{letter}+ ?… ?{letter}*last begin{letter}+ ?…", rows(text)[-1])
    assert f"3 columns are hidden and text is truncated. {HINT}{PAGER}\n" in text


def test_probe_marks_deleted_keys_and_earlier_generations_if_columns_are_hidden() -> None:
    old = member(KeyValue("role", "v" * 90), generation=1)
    new = member(KeyValue("role", "", status="Delete"))
    assert [row.split()[1:3] for row in rows(probe(100, old, new))[2:]] == [
        ["(earlier)", "role"],
        ["role", "(Delete)"],
    ]
    assert not re.search(r"\((earlier|Delete)\)", probe(300, old, new))


# --- the other commands ---


@narrow
def test_read_summary_tables_fit_a_narrow_terminal(columns: int, tmp_path: Path) -> None:
    ends = Endpoints("2600:1f18:24e6:b900:7c1d:9e2f:1a:2", 7280, "2600:1f18:24e6:b900:7c1d:9e2f:1a:3", 7280)
    with CaptureWriter(tmp_path / "six.pcap") as out:
        out.datagram(ends, bytes(Chitchat() / ChitchatSyn(cluster_id="c")) + b"x", 10**18)
    text, piped = (command(each, "read", "--summary", "--stats", tmp_path / "six.pcap") for each in (columns, 0))
    assert widest(text) <= columns < widest(piped)
    assert NAME.findall(text) == NAME.findall(piped) != []
    headings = [row for row in rows(text) if not row.split()[-1].isdigit()]
    assert len(rows(text)) - len(headings) == len(rows(piped))


@pytest.mark.parametrize(
    ("columns", "hidden"), [(80, "Date, version, size, frame and digest"), (100, "Date, version and size")]
)
def test_read_hides_columns_to_keep_each_message_on_one_line(columns: int, hidden: str) -> None:
    *lines, hint = command(columns, "read", "-c", 30, QUICKWIT).splitlines()
    piped = command(0, "read", "-c", 30, QUICKWIT).splitlines()
    assert max(map(len, lines)) <= columns < max(map(len, piped))
    core = re.compile(r"(\d\d:\d\d:\d\d\.\d{3})\d*Z  (\S+ > \S+  \w+).*  (cluster=\S+|delta=.*)")
    assert [core.findall(line)[0] for line in lines] == [core.findall(line)[0] for line in piped]
    assert hint == f"{hidden} are hidden. To see them, add {PIPE}"


def test_replay_answers_are_wrapped_without_losing_words() -> None:
    def show() -> None:
        printer = AnswerOptions(verbose=True).printer()
        assert printer
        printer(next(iter(read_messages(QUICKWIT))))

    assert widest(shown(80, show)) <= 80 < widest(shown(0, show))
    assert shown(80, show).split() == shown(0, show).split()


def test_read_hides_nothing_on_a_wide_terminal() -> None:
    assert command(130, "read", "-c", 30, QUICKWIT) == command(0, "read", "-c", 30, QUICKWIT)


@pytest.mark.long
@narrow
def test_follow_rows_fit_a_narrow_terminal(columns: int) -> None:
    text, piped = (command(each, "follow", "readiness", "--last", 1, QUICKWIT) for each in (columns, 0))
    assert widest(text) <= columns < widest(piped)
    row = re.compile(r"(?m)^  (quickwit-\S+) .*?(\S+ s  ━|behind  .*)")
    assert row.findall(text) == row.findall(piped) != []
    assert (PAGER in text) == (text.count("(generation") < piped.count("(generation"))


@pytest.mark.long
@narrow
def test_long_sentences_are_wrapped_between_words(columns: int) -> None:
    timeline = ("timeline", "--kind", "dead,joined", "--until", "+6", QUICKWIT)
    for arguments in (timeline, ("fuzz", "list")):
        text, piped = (command(each, *arguments) for each in (columns, 0))
        assert widest(text) <= columns < widest(piped)
        assert text.split() == piped.split()


@pytest.mark.long
@narrow
def test_timeline_summary_fits_a_narrow_terminal(columns: int) -> None:
    text, piped = (command(each, "timeline", "--summary", QUICKWIT) for each in (columns, 0))
    assert_fits(text, piped, columns)


# --- the mechanism ---


def test_wrapped_does_not_count_colour_codes() -> None:
    assert wrapped("\x1b[32mab\x1b[0m cd ef", 5, 1) == "\x1b[32mab\x1b[0m cd\n ef"


def test_print_table_never_splits_a_name_wider_than_the_terminal() -> None:
    text = shown(80, lambda: print_table(console(), "T", ["kind", "node"], ["n"], [["dead", "n" * 90, "7"]]))
    assert [row.split() for row in rows(text)] == [["dead", "n" * 90], ["7"]]
    assert f"Rows are wrapped. {HINT}{PAGER}\n" in text


@pytest.mark.parametrize(("stderr", "advice"), [(False, PAGER), (True, f"2>&1 {PAGER}")])
def test_print_table_hides_the_last_optional_column_first(stderr: bool, advice: str) -> None:
    cells, fit = [["a" * 30, "b" * 30, "c" * 30]], Fit(optional=("c", "b"))
    text = shown(80, lambda: print_table(console(stderr=stderr), "T", ["a", "b", "c"], [], cells, fit))
    assert [row.split() for row in rows(text)] == [["a" * 30, "c" * 30]]
    assert f"1 column is hidden. {HINT}{advice}\n" in text


def test_print_table_truncates_with_three_dots_on_an_ascii_terminal() -> None:
    text = shown(80, lambda: print_table(console(), "T", ["v"], [], [["v" * 90]], Fit(cut_end=("v",))), "ascii")
    assert f" {'v' * 76}...\n" in text
