# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that a cut-off file is always mentioned if it is excused as still being written."""

import gzip

import pytest
from scapy.layers.inet import IP, TCP
from scapy.layers.l2 import Ether
from scapy.utils import rdpcap, wrpcap

from scapy_chitchat import analyze_captures
from scapy_chitchat.util.times import date_text
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import run


@pytest.fixture(scope="module")
def packets():
    return list(rdpcap(str(THREE_NODES_PCAP)))


def rotation(tmp_path, packets):
    """Return the folder of a rotation whose last frame is incomplete, and what should be said about it."""
    folder = tmp_path / "customer"
    folder.mkdir()
    wrpcap(str(folder / "g.pcap0"), packets[:300])
    wrpcap(str(folder / "g.pcap1"), packets[300:])
    (folder / "g.pcap1").write_bytes((folder / "g.pcap1").read_bytes()[:-7])
    return folder, f"g.pcap1 is cut off at {date_text(int(packets[-2].time * 10**9))}"


@pytest.mark.parametrize("command", [["read", "--jobs", "2"], ["state"], ["diagnose", "--json"], ["replay", "-w", "o"]])
def test_command_mentions_the_cut_once(tmp_path, packets, command, monkeypatch):
    monkeypatch.chdir(tmp_path)
    folder, cut = rotation(tmp_path, packets)
    result = run(*command, folder)
    assert result.stderr.count(cut) == 1
    assert result.returncode == 0


def test_all_clear_mentions_the_cut(tmp_path, packets):
    folder, cut = rotation(tmp_path, packets)
    assert cut in run("diagnose", folder).stdout.replace("\n", " ")
    analysis = analyze_captures(folder)
    assert analysis.ok
    assert cut in analysis.all_clear
    assert cut in " ".join(analysis.warnings)


def test_report_mentions_the_cut_without_its_folder(tmp_path, packets):
    folder, cut = rotation(tmp_path, packets)
    page = run("report", "-o", "-", *folder.iterdir()).stdout
    assert cut in page.partition("<header>")[2].partition("</header>")[0]
    assert "customer" not in page


def test_time_is_that_of_the_last_frame_even_if_it_is_not_gossip(tmp_path, packets):
    others = [Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02") / IP() / TCP() for _ in range(500)]
    for number, other in enumerate(others, 1):
        other.time = int(packets[-1].time) + number
    folder, cut = rotation(tmp_path, [*packets, *others])
    assert cut in run("read", "--stats", folder).stderr


@pytest.mark.parametrize(("name", "contents"), [("g.pcap1", b""), ("g.pcap1.gz", gzip.compress(b""))])
def test_empty_file_is_not_cut(tmp_path, packets, name, contents):
    wrpcap(str(tmp_path / "g.pcap0"), packets)
    (tmp_path / name).write_bytes(contents)
    result = run("read", "--stats", tmp_path)
    assert "cut off" not in result.stderr
    assert result.returncode == 0
