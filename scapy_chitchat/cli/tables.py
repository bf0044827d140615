# SPDX-License-Identifier: GPL-2.0-or-later
"""Tables on the terminal, and the counts behind those of ``--summary`` and ``--stats``."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from scapy_chitchat.cli.common import console
from scapy_chitchat.cli.fitting import Fit, Row, full_width, print_fitted
from scapy_chitchat.export.tables import TABLES
from scapy_chitchat.net.text import one_line, printable, short_names
from scapy_chitchat.records.checks import CODES

if TYPE_CHECKING:
    from rich.console import Console
    from rich.table import Table

    from scapy_chitchat.capture import CapturedMessage, Counters


MOST_ROWS = 20
"""The rows in a table of clusters, pairs or receivers, before one that sums up the rest."""

_SIZES_FIT = Fit(optional=("bytes", "in frame", "largest", "mean"))


def _status_in_value(row: Row) -> Row:
    """Return the value of a key with its status before it, unless that is the usual one."""
    return {} if row["status"] == "Set" else {"value": f"({row['status']}) {row['value']}"}


KEYS_FIT = Fit(
    optional=("status", "version", "since", "generation_id"),
    cut_end=("value",),
    cut_middle=("key",),
    if_hidden={"status": _status_in_value},
)
"""What a table of keys and values gives up in a narrow terminal."""


class _Sizes:
    """The sizes of some messages: their number, their bytes altogether, and the bytes and frame of the largest."""

    TITLES = ("messages", "bytes", "mean", "largest", "in frame")

    def __init__(self) -> None:
        self.count = self.total = self.largest = self.frame = 0

    def add(self, size: int, frame: int, count: int = 1, largest: int = 0) -> None:
        """Add ``count`` messages with ``size`` bytes altogether. ``largest`` and ``frame`` are those of the largest."""
        self.count += count
        self.total += size
        if (largest or size) > self.largest:
            self.largest, self.frame = largest or size, frame

    def cells(self) -> list[str]:
        mean = self.total / self.count if self.count else 0
        return [f"{self.count:,}", f"{self.total:,}", f"{mean:,.0f}", f"{self.largest:,}", str(self.frame)]


class Summary:
    """The tables of ``--summary``: messages by type, cluster and pair of nodes, and by what is wrong in them."""

    def __init__(self) -> None:
        self.types: dict[tuple[str, str], _Sizes] = {}
        self.pairs: dict[tuple[str, str], _Sizes] = {}
        self.clusters: Counter[str] = Counter()
        self.codes: Counter[str] = Counter()
        self.findings: Counter[tuple[str, ...]] = Counter()
        """The number of messages with an error, warning or note, by its code, the sender and the receiver."""

    def add(self, captured: CapturedMessage) -> None:
        """Count a message."""
        message, size = captured.message, captured.wire_length
        header = {"type": message.type, "version": message.version} if message else captured.values()
        version = "refused" if captured.error else f"V{header.get('version', '?')}"
        self.types.setdefault((str(header.get("type", "?")), version), _Sizes()).add(size, captured.frame)
        self.pairs.setdefault((captured.source, captured.destination), _Sizes()).add(size, captured.frame)
        if message and message.type == "Syn":
            self.clusters[message.cluster_id] += 1
        for code in dict.fromkeys(finding.code for finding in captured.findings):
            self.codes[code] += 1
            self.findings[code, captured.source, captured.destination] += 1

    def join(self, later: Summary) -> None:
        """Add the counts of the summary of later messages."""
        for own, others in ((self.types, later.types), (self.pairs, later.pairs)):
            for name, sizes in others.items():
                own.setdefault(name, _Sizes()).add(sizes.total, sizes.frame, sizes.count, sizes.largest)
        self.clusters.update(later.clusters)
        self.codes.update(later.codes)
        self.findings.update(later.findings)

    def print(self, *, stderr: bool) -> None:
        """Print the tables that have rows, on standard output or standard error."""
        out = console(stderr=stderr)
        if not self.types:
            return
        types = sorted(self.types.items(), key=lambda item: -item[1].count)
        rows = [[*kind, *sizes.cells()] for kind, sizes in types]
        print_fitted(out, table("Messages", ["type", "version"], _Sizes.TITLES, rows), _SIZES_FIT)
        if self.clusters:
            clusters = [((printable(name),), count) for name, count in self.clusters.most_common()]
            print_fitted(out, table("Clusters", ["cluster_id"], ["Syn messages"], _rows(clusters, "clusters")))
        pairs = sorted(self.pairs.items(), key=lambda item: -item[1].count)
        rows = [[*ends, *sizes.cells()] for ends, sizes in pairs[:MOST_ROWS]]
        rows += _rows([(ends, sizes.count) for ends, sizes in pairs], "pairs")[MOST_ROWS:]  # one for all others
        print_fitted(out, table("Node pairs", ["from", "to"], _Sizes.TITLES, rows), _SIZES_FIT)
        if self.codes:
            rows = [[CODES[code].severity, code, CODES[code].text, f"{n:,}"] for code, n in self.codes.most_common()]
            findings = table("Findings", ["severity", "code", "meaning"], ["messages"], rows)
            print_fitted(out, findings, Fit(cut_end=("meaning",)))
            received: Counter[tuple[str, ...]] = Counter()
            for (code, _, destination), count in self.findings.items():
                received[code, destination] += count
            for plural, words, counts in (
                ("pairs", ["code", "from", "to"], self.findings),
                ("receivers", ["code", "receiver"], received),
            ):
                ordered = sorted(counts.items(), key=lambda item: (-item[1], item[0]))
                print_fitted(out, table(f"Findings by {plural[:-1]}", words, ["messages"], _rows(ordered, plural)))


def _rows(counts: Sequence[tuple[tuple[str, ...], int]], plural: str) -> list[list[str]]:
    """Return a row for each of the first MOST_ROWS entries of ``counts``, and one that sums up the others.

    ``counts``: for each row, its texts and its number. ``plural``: the noun for the last row, as in "30 more pairs".
    """
    rows = [[*names, f"{count:,}"] for names, count in counts[:MOST_ROWS]]
    if rest := counts[MOST_ROWS:]:
        empty = [""] * (len(rest[0][0]) - 1)
        rows.append([f"{len(rest):,} more {plural}", *empty, f"{sum(count for _, count in rest):,}"])
    return rows


WIDEST = 1000
"""The longest line of a table that does not go to a terminal."""

SHORTEST_NAME = 12
"""The length below which names are not shortened to keep the lines of a table within WIDEST."""


def print_table(
    out: Console, title: str, words: list[str], numbers: list[str], rows: list[list[str]], fit: Fit = Fit()
) -> None:
    """Print a table. ``words``: the titles of the columns with text. ``numbers``: those of the columns with numbers.

    ``fit``: what the table gives up in a narrow terminal. If lines in a file or a pipe would be longer than WIDEST, the
    first column shows all texts of a row, one below the other. Columns with text that are empty in all rows are left
    out.
    """
    used = [column for column in range(len(words)) if not column or any(row[column] for row in rows)]
    rows = [[*(row[column] for column in used), *row[len(words) :]] for row in rows]
    words = [words[column] for column in used]
    numbers = _in_lines(numbers)
    shown = table(title, words, numbers, rows)
    if _missing_width(shown, out):
        stacked = []
        for row in rows:
            others = zip(words[1:], row[1:], strict=False)
            lines = [row[0], *(f"  {name}: {cell}" for name, cell in others if cell)]
            stacked.append(["\n".join(lines), *row[len(words) :]])
        shown = table(title, words[:1], numbers, stacked, pad=0)
    print_fitted(out, shown, fit)


def print_lines(
    out: Console, title: str, words: list[str], numbers: list[str], rows: list[list[str]], fit: Fit = Fit()
) -> None:
    """Print a table with one line for each row. The arguments are those of ``print_table``.

    If lines in a file or a pipe would be longer than WIDEST, names in the first column are shortened.
    """
    numbers = _in_lines(numbers)
    shown = table(title, words, numbers, rows)
    if _missing_width(shown, out):
        missing = _missing_width(table(title, words, numbers, rows, pad=0), out)
        longest = max((len(row[0]) for row in rows), default=0)
        names = short_names([row[0] for row in rows], max(SHORTEST_NAME, longest - missing))
        shown = table(title, words, numbers, [[names[row[0]], *row[1:]] for row in rows], pad=0)
    print_fitted(out, shown, fit)


def _in_lines(titles: list[str]) -> list[str]:
    """Break the titles of columns with numbers into short lines, because these columns are narrow."""
    return [title.replace("_version", "_\nversion").replace(" ", "\n") for title in titles]


def _missing_width(shown: Table, out: Console) -> int:
    """Return how many characters the table ``shown`` is too wide for a file or a pipe; 0 if ``out`` is a terminal.

    First raise the width of ``out`` so that the table fits, but at most to WIDEST.
    """
    if out.file.isatty():
        return 0
    width = full_width(shown, out)
    if not out.is_terminal:
        out.width = max(out.width, min(width, WIDEST))
    return max(0, width - out.width)


def table(title: str, words: Sequence[str], numbers: Sequence[str], rows: list[list[str]], pad: int = 1) -> Table:
    """Return a table for Rich, with ``pad`` blanks at both sides of each column.

    ``words``: the titles of the columns with text. ``numbers``: those of the columns with numbers. ``rows``: the cells,
    first those with text.
    """
    from rich import box
    from rich.table import Table
    from rich.text import Text

    new = Table(title=Text(title), title_justify="left", box=box.SIMPLE_HEAD, padding=(0, pad))
    for name in words:
        new.add_column(Text(name), overflow="fold")
    for name in numbers:
        new.add_column(Text(name), justify="right")
    for row in rows:
        new.add_row(*map(Text, row))  # in a plain str, Rich would replace :fire: and [red]
    return new


def print_stats(
    counters: Counters, messages: int, refused: int, seconds: float, *, stderr: bool, dropped: int | None
) -> None:
    """Print the table of ``--stats``. ``messages``: how many were read. ``refused``: how many a node would refuse.

    ``seconds``: how long the reading took. ``dropped``: how many frames the kernel dropped, or None for files.
    """
    rows = [
        ["messages", f"{messages:,}"],
        ["messages a second", f"{messages / seconds:,.0f}" if seconds else "-"],
        ["undecodable: a node refuses them", f"{refused:,}"],
        ["frames", f"{counters.frames:,}"],
        ["bytes captured", f"{counters.bytes:,}"],
        ["UDP datagrams", f"{counters.datagrams:,}"],
        ["of these not chitchat", f"{counters.other:,}"],
        ["IP fragments", f"{counters.fragments:,}"],
        ["datagrams reassembled", f"{counters.reassembled:,}"],
        ["lost: fragments missing", f"{counters.incomplete:,}"],
        ["duplicates dropped", f"{counters.duplicates:,}"],
    ]
    if dropped is not None:
        rows.append(["lost: frames that the kernel dropped", f"{dropped:,}"])
    print_fitted(console(stderr=stderr), table("Reading", ["what"], ["count"], rows))


def show_tables(files: Mapping[str, int], rows: Mapping[str, int], folder: str) -> None:
    """Print how many ``files`` and ``rows`` of each table an export has written to ``folder``."""
    cells = [[name, f"{rows.get(name, 0):,}", f"{files[name]:,}"] for name in TABLES if files.get(name)]
    if cells:
        print_fitted(console(), table(f"Tables in {one_line(folder)}", ["table"], ["rows", "files"], cells))
