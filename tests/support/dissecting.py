# SPDX-License-Identifier: GPL-2.0-or-later
"""Small captures for the dissector, and the columns and tables that tshark prints for them."""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import Path

from scapy.layers.inet import IP, UDP
from scapy.packet import Raw
from scapy.utils import wrpcap

from scapy_chitchat import Chitchat, ChitchatSyn, NodeDigest, encode
from scapy_chitchat.records.classes import Ack, NodeDigestRecord, Syn, SynAck
from tests.support.capture_files import write_payloads
from tests.support.tsharks import Tshark

PROD_SYN = bytes(Chitchat() / ChitchatSyn(cluster_id="prod", digest=[NodeDigest(node_id="a")]))


def field_values(tshark: Tshark, capture: Path, *fields: str, options: tuple[str, ...] = ()) -> list[tuple[str, ...]]:
    """The values of some fields, a tuple a frame."""
    wanted = [word for field in fields for word in ("-e", field)]
    output = tshark.run(capture, "-T", "fields", "-E", "separator=\x1f", *wanted, *options)
    return [tuple(line.split("\x1f")) for line in output.split("\n")[:-1]]


def info_column(tshark: Tshark) -> str:
    """The name of the Info column."""
    return "_ws.col.Info" if tshark.version() < (4, 4) else "_ws.col.info"


def write_addressed_messages(path: Path, sent: Sequence[tuple[str, str, Chitchat]], at: Sequence[int] = ()) -> Path:
    """A capture of messages between IPv4 addresses, at these milliseconds, or a second apart."""
    datagrams = [(bytes(message), source, target) for source, target, message in sent]
    return write_payloads(path, datagrams, at or range(0, 1000 * len(sent), 1000))


def syn_with_heartbeats(**heartbeats: int) -> Chitchat:
    """A Syn with an entry for each node, at 9.9.9.1, 9.9.9.2 and so on by the last letter of its name."""
    entries = [
        NodeDigest(node_id=name, ip=f"9.9.9.{ord(name[-1]) - 96}", heartbeat=heartbeat)
        for name, heartbeat in heartbeats.items()
    ]
    return Chitchat() / ChitchatSyn(cluster_id="c", digest=entries)


NODE_IPS = {"alice": "10.0.0.1", "bob": "10.0.0.2", "carol": "10.0.0.3"}


class ScriptedCapture:
    """The frames of three nodes."""

    def __init__(self, known=NODE_IPS):
        self.heartbeats, self.generations, self.frames = dict.fromkeys(known, 10), dict.fromkeys(NODE_IPS, 1), []

    def digest(self, **heartbeats):
        beats = sorted((self.heartbeats | heartbeats).items())
        return [
            NodeDigestRecord(name, self.generations[name], f"{NODE_IPS[name]}:7280", beat, 0, 0) for name, beat in beats
        ]

    def send(self, time, source, target, message, source_port=7280, port=7280):
        ip = IP(src=NODE_IPS.get(source, source), dst=NODE_IPS.get(target, target))
        self.frames.append(ip / UDP(sport=source_port, dport=port) / Raw(encode(message)))
        self.frames[-1].time = 1_700_000_000 + time

    def syn(self, time, source, *targets):
        self.heartbeats[source] = self.heartbeats.get(source, 0) + 1
        syn = Syn(cluster_id="c", digest=self.digest())
        for target in targets:
            self.send(time, source, target, syn)
        return syn

    def answer(self, time, source, target, port=7280, **heartbeats):
        self.heartbeats[source] = self.heartbeats.get(source, 0) + 1
        self.send(time, source, target, SynAck(digest=self.digest(**heartbeats)), port=port)
        self.send(time + 0.001, target, source, Ack(), source_port=port)

    def exchange(self, time, source, target):
        self.syn(time, source, target)
        self.answer(time + 0.001, target, source)

    def write(self, folder: Path) -> Path:
        wrpcap(str(path := folder / "story.pcap"), sorted(self.frames, key=lambda frame: frame.time))
        return path


def info_tags(tshark, capture, *options):
    """The flags at the start of Info, by frame."""
    infos = field_values(tshark, capture, info_column(tshark), options=options)
    return {frame: found[0] for frame, (info,) in enumerate(infos, 1) if (found := re.match(r"\[.*\]", info))}


Row = dict[str, str]


def parse_tables(text: str) -> list[list[Row]]:
    """Return the rows of each table in a text. A row has its numbers, and its label at each level of the tree."""
    found = []
    for table in text.strip().split("\n\n"):
        rows: list[Row] = []
        found.append(rows)
        if table.endswith(": none"):
            continue
        _, heading, _, *lines = re.sub(r"\n {9}", " ", table).splitlines()
        first, *columns = re.split("  +", heading.strip())
        levels, path = first.split(" / "), list[str]()
        for line in lines:
            path[(len(line) - len(line.lstrip())) // 2 :] = [line.strip()]
            if len(path) == len(levels):
                cells = [*path[:-1], *path[-1].rsplit(maxsplit=len(columns))]
                rows.append(dict(zip(levels + columns, cells, strict=True)))
    return found


def statistics_rows(tshark: Tshark, capture: Path, name: str, *options: str) -> list[Row]:
    """The rows of the last table that ``-z chitchat,NAME`` prints."""
    return parse_tables(tshark.run(capture, "-q", "-z", f"chitchat,{name}", *options))[-1]
