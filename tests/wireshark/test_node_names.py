# SPDX-License-Identifier: GPL-2.0-or-later
"""Which node sends a message, and to which: as the cluster engine says it."""

from __future__ import annotations

import json
import shutil
import subprocess
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from scapy_chitchat import Chitchat, ChitchatAck, ChitchatSyn, ChitchatSynAck, NodeDigest
from scapy_chitchat.capture import read_messages
from scapy_chitchat.cluster import Cluster
from tests.support import PCAPS
from tests.support.dissecting import syn_with_heartbeats, write_addressed_messages
from tests.support.tsharks import LUA_DISSECTOR, Tshark, every_dissector, world_readable_folder

pytestmark = pytest.mark.long

NAMES = ("-T", "fields", "-e", "frame.number", "-e", "chitchat.src_node", "-e", "chitchat.dst_node")


def names(tshark: Tshark, capture: Path, *options: str) -> dict[int, tuple[str, str]]:
    """Source and destination of each frame."""
    lines = tshark.run(capture, *NAMES, *options).splitlines()
    return {int(frame): (source, target) for frame, source, target in (line.split("\t") for line in lines)}


def engine_names(capture: Path) -> Iterator[tuple[int, str, str]]:
    """The same as the engine has it when it has taken the message; empty where it cannot tell."""
    cluster = Cluster()
    speakers, ids = cluster._peers, cluster._roster.ids
    for message in read_messages(capture):
        cluster.feed(message)
        of = message.datagram
        ends = speakers.at(of.source, of.source_port), speakers.at(of.destination, of.destination_port)
        generations = (ends[0].generation, speakers.pair(*ends).destination.generation)
        source, target = ("" if generation is None else ids[generation].node_id for generation in generations)
        yield message.frame, source, target


@every_dissector
@pytest.mark.parametrize("name", [pytest.param("story.pcap.gz", marks=pytest.mark.long), "v0-bad-cluster.pcap"])
def test_node_names_agree_with_the_cluster_engine(tshark: Tshark, name: str) -> None:
    told = names(tshark, PCAPS / name)
    count = 0
    for frame, *expected in engine_names(PCAPS / name):
        for one, other in zip(told[frame], expected, strict=True):
            assert one == other or not other, f"frame {frame}"
            count += bool(other)
    assert count > len(told)


@every_dissector
def test_sender_behind_nat_is_the_only_node_whose_heartbeat_always_increases(tshark: Tshark, tmp_path: Path) -> None:
    sent = [
        ("9.9.9.2", "9.9.9.3", syn_with_heartbeats(a=5, b=5, c=5)),  # b, from its own address
        ("10.0.0.1", "9.9.9.2", syn_with_heartbeats(a=6, b=5, c=5)),  # any of the others
        ("10.0.0.1", "9.9.9.2", syn_with_heartbeats(a=7, b=6, c=5)),  # b rises as well, and may have a second address
        ("10.0.0.1", "9.9.9.2", syn_with_heartbeats(a=8, b=6, c=6)),
        ("9.9.9.2", "10.0.0.1", Chitchat() / ChitchatAck()),
    ]
    capture = write_addressed_messages(tmp_path / "nat.pcap", sent)
    assert list(names(tshark, capture).values()) == [("b", "c"), ("", "b"), ("", "b"), ("a", "b"), ("b", "a")]
    assert list(names(tshark, capture, "-2").values())[1] == ("a", "b")  # it is known by then


@every_dissector
def test_nat_address_that_two_nodes_take_turns_to_use_has_no_name(tshark: Tshark, tmp_path: Path) -> None:
    sent = [
        ("10.0.0.1", "9.9.9.3", message)
        for message in (syn_with_heartbeats(a=1), syn_with_heartbeats(b=1), syn_with_heartbeats(a=2))
    ]
    assert {
        source for source, _ in names(tshark, write_addressed_messages(tmp_path / "shared.pcap", sent), "-2").values()
    } == {""}


@every_dissector
def test_address_that_two_live_nodes_advertise_has_no_name(tshark: Tshark, tmp_path: Path) -> None:
    def sent(old: int, new: int) -> tuple[str, str, Chitchat]:
        entries = [("new", 1_800_000_002, new), ("old", 1_800_000_001, old)]
        digest = [
            NodeDigest(node_id=name, generation_id=born, ip="9.9.9.1", heartbeat=at) for name, born, at in entries
        ]
        return "9.9.9.1", "9.9.9.2", Chitchat() / ChitchatSyn(digest=digest)

    capture = write_addressed_messages(tmp_path / "twice.pcap", [sent(5, 1), sent(6, 1), sent(6, 2)])
    assert [source for source, _ in names(tshark, capture).values()] == ["new", "old", ""]
    assert [source for source, _ in names(tshark, capture, "-2").values()] == [""] * 3


@every_dissector
def test_reused_address_is_named_after_its_owner_at_the_time(tshark: Tshark, tmp_path: Path) -> None:
    def digest(*entries: tuple[str, int]) -> list[NodeDigest]:
        return [NodeDigest(node_id=name, generation_id=born, ip="9.9.9.1", heartbeat=1) for name, born in entries]

    sent = [
        ("9.9.9.1", "9.9.9.2", Chitchat() / ChitchatSyn(digest=digest(("old", 1)))),
        ("9.9.9.2", "9.9.9.1", Chitchat() / ChitchatSynAck()),
        ("9.9.9.1", "9.9.9.2", Chitchat() / ChitchatSyn(digest=digest(("new", 2), ("old", 1)))),
        ("9.9.9.2", "9.9.9.1", Chitchat() / ChitchatSynAck()),
    ]
    capture = write_addressed_messages(tmp_path / "renamed.pcap", sent)
    for options in ((), ("-2",)):
        assert list(names(tshark, capture, *options).values()) == [("old", ""), ("", "old"), ("new", ""), ("", "new")]


def names_in_one_process(tshark: Tshark, captures: Sequence[Path]) -> list[list[list[str]]]:
    """Source and destination of each frame of captures that Wireshark opens one after the other."""
    if not (tshark.root / "usr/bin/sharkd").exists():
        pytest.skip("there is no sharkd, which comes with Wireshark")
    command = [*tshark.command()[:-1], "sharkd", "-"]
    if not tshark.in_c:
        home = world_readable_folder(tshark.root) / "home-in-lua"
        plugins = home / ".local/lib/wireshark/plugins"
        plugins.mkdir(parents=True, exist_ok=True)
        shutil.copy(LUA_DISSECTOR, plugins)
        command = [f"HOME=/{home.relative_to(tshark.root)}" if part[:5] == "HOME=" else part for part in command]
    columns = {"column0": "chitchat.src_node:0", "column1": "chitchat.dst_node:0"}
    calls = [call for each in captures for call in (("load", {"file": tshark.path_of(each)}), ("frames", columns))]
    asked = "".join(
        json.dumps({"jsonrpc": "2.0", "id": index, "method": method, "params": params}) + "\n"
        for index, (method, params) in enumerate(calls, start=1)
    )
    said = subprocess.run(command, input=asked, capture_output=True, text=True, timeout=60).stdout
    answers = [json.loads(line)["result"] for line in said.splitlines() if line]
    return [[frame["c"] for frame in frames] for frames in answers[1::2]]


@every_dissector
def test_names_are_forgotten_when_another_capture_is_opened(tshark: Tshark, tmp_path: Path) -> None:
    digest = [NodeDigest(node_id="old", ip="9.9.9.1")]
    first = write_addressed_messages(
        tmp_path / "first.pcap", [("9.9.9.1", "9.9.9.2", Chitchat() / ChitchatSyn(digest=digest))]
    )
    second = write_addressed_messages(tmp_path / "second.pcap", [("9.9.9.1", "9.9.9.2", Chitchat() / ChitchatSynAck())])
    assert names_in_one_process(tshark, [first, second, first]) == [[["old", ""]], [["", ""]], [["old", ""]]]
