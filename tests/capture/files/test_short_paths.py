# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the names and arguments that refer to captures without revealing their folders."""

import os
from pathlib import Path

import pytest

from scapy_chitchat.capture import expand
from scapy_chitchat.capture.files.short_paths import from_common_folder, short_names
from tests.support.captures import THREE_NODES_PCAP

FILES = ["top/a/g.pcap", "top/b/g.pcap", "top/c/g.pcap", "top/a/one.pcap", "top/b/two [1].pcap", "top/g.pcap"]
FILES += ["top/home/.acme/a/x.pcap", "top/home/.acme/b/x.pcap", "top/home/older/y.pcap", "top/home/new/y.pcap"]


@pytest.mark.parametrize(
    ("given", "folder", "arguments", "names"),
    [
        (["top/a/one.pcap"], "top/a", ["one.pcap"], ["one.pcap"]),
        (FILES[3:5], "top", ["?/one.pcap", "?/two [[]1].pcap"], ["one.pcap", "two [1].pcap"]),
        (FILES[:2], "top", ["a/g.pcap", "b/g.pcap"], ["a/g.pcap", "b/g.pcap"]),
        (FILES[1:4], "top", ["b/g.pcap", "c/g.pcap", "?/one.pcap"], ["b/g.pcap", "c/g.pcap", "one.pcap"]),
        (["top/g.pcap", "top/c/g.pcap"], "top", ["g.pcap", "c/g.pcap"], ["g.pcap", "c/g.pcap"]),
        (["top/*/g.pcap"], "top", ["*/g.pcap"], ["g.pcap"]),
        (["top/a/o*", "top/b/t*"], "top", ["?/o*", "?/t*"], ["o*", "t*"]),
        (["top/*/one*"], "top/a", ["one*"], ["one*"]),
        (["top/g.pcap", "top/home/new/y.pcap"], "top", ["g.pcap", "????/???/y.pcap"], ["g.pcap", "y.pcap"]),
        (["top/g.pcap", "top/home/.acme/a/x.pcap"], "top", ["g.pcap", "????/.????/a/x.pcap"], ["g.pcap", "x.pcap"]),
        (["top/a"], "top", ["a"], ["a"]),
        (["top/a/.."], "top", ["."], ["."]),
    ],
)
def test_arguments_select_the_same_captures(tmp_path, monkeypatch, given, folder, arguments, names):
    for file in FILES:
        (tmp_path / file).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / file).write_bytes(THREE_NODES_PCAP.read_bytes()[:24])
    monkeypatch.chdir(tmp_path)
    for paths in given, [str(tmp_path / path) for path in given]:
        assert from_common_folder(paths) == list(map(os.path.normpath, arguments))
        assert short_names(paths) == list(map(os.path.normpath, names))
    expected = [Path(path).resolve() for path in expand(given)]
    monkeypatch.chdir(folder)
    assert [Path(path).resolve() for path in expand(arguments)] == expected


def test_url_and_standard_input_do_not_move_the_common_folder():
    assert from_common_folder(["-", "s3://bucket/x.pcap", "private/y.pcap"]) == ["-", "x.pcap", "y.pcap"]
