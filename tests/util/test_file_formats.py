# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for reading the text files that users keep, however their editor or shell has encoded them."""

import shutil
from codecs import BOM_UTF16_BE

import pytest

from scapy_chitchat.cli.options.known import read_known
from scapy_chitchat.fuzz.findings.finding import read_finding
from scapy_chitchat.node.answering_machine import as_membership
from scapy_chitchat.util.file_formats import Format, NewerFormat, text_of
from tests.support.released import RELEASED_FOLDER

TEXT = "a € Zürich\r\nb\n"
FORMAT = Format("scapy-chitchat.x", version=3)

# --- text_of ---


@pytest.mark.parametrize(
    "data",
    [
        pytest.param(TEXT.encode("utf-8"), id="UTF-8"),
        pytest.param(TEXT.encode("utf-8-sig"), id="UTF-8 with BOM"),
        pytest.param(TEXT.encode("utf-16"), id="UTF-16 with BOM"),
        pytest.param(BOM_UTF16_BE + TEXT.encode("utf-16-be"), id="big-endian UTF-16 with BOM"),
    ],
)
def test_text_of_decodes_utf_8_and_utf_16_with_a_bom(data):
    assert text_of(data) == TEXT


@pytest.mark.parametrize("encoding", ["cp1252", "utf-16-le", "utf-16-be", "utf-32", "utf-32-be"])
def test_text_of_rejects_other_encodings(encoding):
    with pytest.raises(ValueError, match=r"^not UTF-8; save it as UTF-8$"):
        text_of(TEXT.encode(encoding))


def test_text_of_rejects_truncated_utf_16():
    with pytest.raises(ValueError, match="not UTF-8"):
        text_of(TEXT.encode("utf-16")[:-1])


def test_text_of_removes_colour_codes():
    """They end up in a file when someone copies a line from a recorded terminal session."""
    assert text_of("\x1b[1;32ma €\x1b[0m Zürich\r\nb\x1b[m\n".encode()) == TEXT


# --- Format ---


def test_format_prints_as_its_name_and_version():
    assert str(FORMAT) == "scapy-chitchat.x 3"


@pytest.mark.parametrize("version", [1, 3])
def test_version_in_returns_versions_up_to_the_current_one(version):
    assert FORMAT.version_in(f"scapy-chitchat.x {version}") == version


@pytest.mark.parametrize(
    "text", ["scapy-chitchat.x ", "scapy-chitchat.x four", "scapy-chitchat.x 2.5", "scapy-chitchat.y 9", "", None, 9]
)
def test_version_in_is_none_without_the_format_name_and_a_whole_number(text):
    assert FORMAT.version_in(text) is None


def test_read_json_raises_newer_format_for_a_later_version():
    with pytest.raises(NewerFormat, match="update scapy-chitchat"):
        FORMAT.read_json('{"format": "scapy-chitchat.x 4"}')


@pytest.mark.parametrize(
    ("text", "error"),
    [
        pytest.param('{"a": "ü",\n "b": [1,]}\n', r"trailing comma in array \(line 2\)$", id="trailing comma"),
        pytest.param("cluster.json", r"invalid character \(line 1\)$", id="not JSON at all"),
    ],
)
def test_read_json_reports_the_line_of_a_syntax_error(text, error):
    for data in (text, text.encode("utf-16")):
        with pytest.raises(ValueError, match=error):
            FORMAT.read_json(data)


@pytest.mark.parametrize("data", ["\r\n", "\r\n".encode("utf-16")], ids=["string", "UTF-16"])
def test_read_json_reports_a_blank_file_as_empty(data):
    """Redirecting a command that fails leaves such a file behind."""
    with pytest.raises(ValueError, match=r"^empty$"):
        FORMAT.read_json(data)


def test_read_json_ignores_a_bom_in_a_string():
    assert FORMAT.read_json('\ufeff{"a": 1}') == {"a": 1}


# --- the files that users keep ---


@pytest.fixture(params=["utf-8-sig", "utf-16"])
def save_as_windows_does(request):
    """A function that copies a text file, adding a BOM and CRLF line endings."""

    def save(original, copy):
        text = original.read_text("utf-8").replace("\n", "\r\n")
        copy.write_bytes(text.encode(request.param))
        return copy

    return save


def test_cluster_file_can_have_a_windows_encoding(save_as_windows_does, tmp_path):
    original = RELEASED_FOLDER / "cluster.json"
    copy = save_as_windows_does(original, tmp_path / "cluster.json")
    assert as_membership(copy) == as_membership(original)


def test_known_findings_file_can_have_a_windows_encoding(save_as_windows_does, tmp_path):
    original = RELEASED_FOLDER / "known.txt"
    copy = save_as_windows_does(original, tmp_path / "known.txt")
    expected = read_known(str(original)).patterns
    assert read_known(str(copy)).patterns == expected


def test_finding_json_can_have_a_windows_encoding(save_as_windows_does, tmp_path):
    original = RELEASED_FOLDER / "finding"
    shutil.copy(original / "case.pcapng", tmp_path)
    save_as_windows_does(original / "finding.json", tmp_path / "finding.json")
    assert read_finding(tmp_path).group == read_finding(original).group
