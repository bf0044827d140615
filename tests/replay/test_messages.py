# SPDX-License-Identifier: GPL-2.0-or-later
"""How a replay reads its input: pipes, loops, truncated captures, periods and mappings."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from scapy_chitchat import encode, read_messages
from scapy_chitchat.capture import CaptureError, CaptureSet
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.records.classes import Syn
from scapy_chitchat.replay import Messages, Pace, Rewriting, ToFile, play
from scapy_chitchat.replay.rewrite import parse_mapping
from tests.support import commands
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import run
from tests.support.replaying import LOOPBACK_ENDPOINTS, REPLAY_COMMAND, write_syns_at
from tests.support.udp import UdpReceiver
from tests.support.waiting import TIMEOUT


@pytest.mark.parametrize("pace", [[], ["--asap"]])
def test_messages_from_a_pipe_are_sent_as_they_arrive(udp_receiver: UdpReceiver, pace: list[str]) -> None:
    process = subprocess.Popen(
        [*REPLAY_COMMAND, "--to", udp_receiver.endpoint, *pace, "-"], stdin=subprocess.PIPE, stderr=subprocess.PIPE
    )
    try:
        udp_receiver.socket.settimeout(TIMEOUT)
        with CaptureWriter(f"/dev/fd/{process.stdin.fileno()}") as out:
            for number in range(3):
                out.datagram(LOOPBACK_ENDPOINTS, data := encode(Syn(cluster_id=str(number))), 10**18 + number)
                out.flush()
                assert udp_receiver.socket.recv(65536) == data
    finally:
        process.kill()
        process.communicate()


def test_loop_repeats_a_pipe_from_the_cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def looped(*options: str) -> commands.CommandResult:
        return commands.run(
            "replay", "-w", tmp_path / "out", "--loop", "3", *options, "-", stdin=THREE_NODES_PCAP.read_bytes()
        )

    assert looped().stdout.startswith("written     1,692 ")
    done = looped("--new-generation")
    assert done.returncode == 2
    assert "--loop" in done.stderr
    monkeypatch.setattr("scapy_chitchat.replay.messages.KEPT_BYTES", 1000)
    done = looped()
    assert done.returncode == 1
    assert "a pipe cannot be read twice" in done.stderr


def test_capture_problems_are_reported_once_when_looping(tmp_path: Path) -> None:
    (cut := tmp_path / "cut.pcap").write_bytes(THREE_NODES_PCAP.read_bytes()[:-5])
    done = run("replay", "-w", tmp_path / "out", "--loop", "2", "--heartbeat-offset", "9", "--dedup", cut, cut)
    assert done.stdout.startswith("written     1,126 ")
    assert done.stderr.count("is cut off") == 1
    assert "563 duplicate messages" in done.stderr


def test_play_sends_the_messages_before_a_cut_and_then_raises(tmp_path: Path) -> None:
    (cut := tmp_path / "cut.pcap").write_bytes(THREE_NODES_PCAP.read_bytes()[:-5])
    messages = Messages([cut])
    with pytest.raises(CaptureError):
        play(messages, ToFile(str(tmp_path / "out"), Rewriting()))
    assert messages.tally.sent.total() == 563


@pytest.mark.parametrize(
    ("second", "as_given", "due"),
    [((5000, 5002), False, [0, 10, 10, 12]), ((4, 12), False, [0, 4, 10, 12]), ((4, 12), True, [0, 10, 10, 18])],
)
def test_pause_between_captures_is_skipped_unless_they_overlap(tmp_path: Path, second, as_given: bool, due) -> None:
    files = [write_syns_at(tmp_path / "a", 0, 10), write_syns_at(tmp_path / "b", *second)]
    assert [message.due for message in Messages(CaptureSet(files, as_given=as_given), pace=Pace())] == due


def test_since_and_until_select_the_same_messages_as_in_read(tmp_path: Path) -> None:
    period = ["--since", "+1", "--until", "+2s"]
    assert run("replay", "-w", tmp_path / "out", *period, THREE_NODES_PCAP).returncode == 0
    count = commands.run("read", *period, THREE_NODES_PCAP).stdout.count("\n")
    assert 0 < count == len(list(read_messages(tmp_path / "out"))) < 564
    assert "matches the filters" in run("replay", "-w", tmp_path / "out", "--since", "+1h", THREE_NODES_PCAP).stderr


def test_parse_mapping_rejects_two_mappings_joined_by_a_comma() -> None:
    with pytest.raises(ValueError, match="is ambiguous: repeat the option"):
        parse_mapping(["a=b,c=d"])
    assert parse_mapping([r"a=b\,c=d", "e=f,g"]) == {"a": "b,c=d", "e": "f,g"}
