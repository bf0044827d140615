# SPDX-License-Identifier: GPL-2.0-or-later
"""Text files as editors, Windows and spreadsheets save them."""

from __future__ import annotations

from pathlib import Path

import pytest

from scapy_chitchat.cli.commands.fuzz.run import ResultOptions
from scapy_chitchat.fuzz.findings.finding import read_finding
from scapy_chitchat.node.answering_machine import as_membership
from scapy_chitchat.util.file_formats import Format, text_of
from tests.support.released import RELEASED_FOLDER

TEXT = "a € Zürich\r\nb\n"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-be"])
def test_text_of_decodes_utf_8_and_utf_16_with_a_bom(encoding: str) -> None:
    mark = b"\xfe\xff" if encoding == "utf-16-be" else b""
    assert text_of(mark + TEXT.encode(encoding)) == TEXT


@pytest.mark.parametrize("encoding", ["cp1252", "utf-16-le", "utf-16-be", "utf-32", "utf-32-be"])
def test_text_of_rejects_other_encodings(encoding: str) -> None:
    with pytest.raises(ValueError, match=r"^not UTF-8; save it as UTF-8$"):
        text_of(TEXT.encode(encoding))


def test_text_of_removes_colour_codes() -> None:
    """As a recorded session has them, from which a line was copied."""
    assert text_of("\x1b[1;32ma €\x1b[0m Zürich\r\nb\x1b[m\n".encode()) == TEXT


def test_text_of_rejects_truncated_utf_16() -> None:
    with pytest.raises(ValueError, match="save it as UTF-8"):
        text_of(TEXT.encode("utf-16")[:-1])


def test_version_in_needs_the_format_name_and_a_whole_number() -> None:
    known = Format("scapy-chitchat.x", 3)
    assert str(known) == "scapy-chitchat.x 3"
    assert [known.version_in(f"scapy-chitchat.x {each}") for each in ("1", "3", "", "four", "2.5")] == [1, 3] + [
        None
    ] * 3
    assert [known.version_in(each) for each in ("scapy-chitchat.y 9", "", None, 9)] == [None] * 4


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ('{"a": "ü",\n "b": [1,]}\n', r"trailing comma in array \(line 2\)$"),
        ("cluster.json", r"invalid character \(line 1\)$"),
        ("\r\n", "^empty$"),  # a command that failed leaves such a file behind
    ],
)
def test_read_json_reports_the_line_of_a_syntax_error(text: str, why: str) -> None:
    for given in (text, text.encode("utf-16")):
        with pytest.raises(ValueError, match=why):
            Format("scapy-chitchat.x", 1).read_json(given)


def test_read_json_ignores_a_bom_in_a_string() -> None:
    assert Format("scapy-chitchat.x", 1).read_json('\ufeff{"a": 1}') == {"a": 1}


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_user_files_are_read_with_windows_encodings_and_line_endings(tmp_path: Path, encoding: str) -> None:
    """Each is read by the command or the class that takes it."""

    def saved(name: str) -> Path:
        text = (RELEASED_FOLDER / name).read_text(encoding="utf-8").replace("\n", "\r\n")
        path = tmp_path / Path(name).name
        path.write_bytes(text.encode(encoding))
        return path

    assert as_membership(saved("cluster.json")) == as_membership(RELEASED_FOLDER / "cluster.json")
    known = ResultOptions(known=str(saved("known.txt"))).known_findings()
    assert known.patterns == ResultOptions(known=str(RELEASED_FOLDER / "known.txt")).known_findings().patterns
    (tmp_path / "case.pcapng").write_bytes((RELEASED_FOLDER / "finding" / "case.pcapng").read_bytes())
    saved("finding/finding.json")
    assert read_finding(tmp_path).group == read_finding(RELEASED_FOLDER / "finding").group
