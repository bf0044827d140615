# SPDX-License-Identifier: GPL-2.0-or-later
"""With several files, ``read`` and ``timeline`` say which file each frame number belongs to."""

import os
import re
import shutil
from pathlib import Path

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.capture import CaptureFile
from tests.support.captures import STORY_PCAP, THREE_NODES_PCAP
from tests.support.commands import json_output_of, output_of
from tests.support.rotated import split_capture
from tests.support.systems import needs_linux

NAMED_FRAME = re.compile(r"(\S+)#(\d+)")


@pytest.fixture(scope="module")
def series(tmp_path_factory):
    return split_capture(THREE_NODES_PCAP, tmp_path_factory.mktemp("series"))


@pytest.fixture(scope="module")
def messages(series):
    """Each message, by the base name of its file and its frame number in that file."""
    return {(path.name, str(message.frame)): message for path in series for message in read_messages(path)}


@pytest.mark.parametrize("options", [[], ["-tt"], ["-e"], ["--jobs", 2]], ids=str)
def test_read_names_the_file_on_each_line_and_keeps_the_lines_aligned(series, messages, options):
    found = [NAMED_FRAME.search(line) for line in output_of("read", *options, *series).splitlines()]
    assert [match.groups() for match in found] == list(messages)
    assert len({match.end() for match in found}) == 1


@pytest.mark.parametrize("jobs", [1, 2])
def test_json_and_fields_have_the_path_and_a_plain_number(series, messages, jobs):
    expected = [(str(series[0].parent / name), int(frame)) for name, frame in messages]
    rows = json_output_of("read", "--json", "--jobs", jobs, series[0].parent)
    assert [(row["file"], row["frame"]) for row in rows] == expected
    columns = output_of("read", "--fields", "file,frame", "--jobs", jobs, *series).replace("\\\\", "\\")
    assert columns.splitlines() == [f"{path}\t{frame}" for path, frame in expected]


@pytest.mark.parametrize("jobs", [1, 2])
def test_summary_names_the_file_of_the_largest_message(series, messages, jobs):
    found = re.findall(r"([\d,]+) +(\S+)#(\d+)", output_of("read", "--summary", "--jobs", jobs, *series))
    assert found
    for size, name, frame in found:
        assert f"{messages[name, frame].wire_length:,}" == size


def test_timeline_names_the_file_of_each_event(tmp_path):
    paths = split_capture(STORY_PCAP, tmp_path)
    frames_before = {}
    total = 0
    for path in paths:
        frames_before[str(path)] = total
        with CaptureFile(path) as frames:
            total += sum(1 for _ in frames)

    rows = [row for row in json_output_of("timeline", "--json", *paths) if row["frame"]]
    in_one_file = [row["frame"] for row in json_output_of("timeline", "--json", STORY_PCAP) if row["frame"]]
    assert [frames_before[row["file"]] + row["frame"] for row in rows] == in_one_file

    text = output_of("timeline", "--all", *paths)
    in_sentences = NAMED_FRAME.findall(" ".join(row.get("what", "") for row in rows))
    in_column = [(Path(row["file"]).name, str(row["frame"])) for row in rows]
    assert set(NAMED_FRAME.findall(text)) - set(in_column) <= set(in_sentences)
    assert set(NAMED_FRAME.findall(text)) >= set(in_column)
    assert not re.search(r" #\d|frame \d", text)


@pytest.mark.parametrize("command", ["read", "timeline"])
def test_single_file_is_not_named(series, command):
    assert series[0].name not in output_of(command, series[0])
    assert "file" not in json_output_of(command, "--json", series[0])[0]


def test_file_field_also_works_for_a_single_file(series):
    assert output_of("read", "--fields", "file", "-c", 1, series[0]).endswith(f"{series[0].name}\n")


def test_files_with_the_same_base_name_are_named_by_their_paths(series, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    paths = [os.path.join(host, "gossip.pcapng") for host in "ab"]
    for part, path in zip(series, paths, strict=False):
        os.mkdir(os.path.dirname(path))
        shutil.copy(part, path)
    assert {name for name, _ in NAMED_FRAME.findall(output_of("read", *paths))} == set(paths)


@needs_linux("arbitrary bytes in file names")
@pytest.mark.parametrize("command", ["read", "timeline"])
def test_odd_file_name_is_escaped(series, tmp_path, command):
    odd = shutil.copy(series[0], tmp_path / os.fsdecode(b'caf\xe9"\x1b.pcapng'))
    assert r'caf\xe9"\x1b.pcapng#' in output_of(command, odd, series[1])
    assert json_output_of(command, "--json", odd, series[1])[0]["file"] == f'{tmp_path}/caf\\xe9"\x1b.pcapng'
