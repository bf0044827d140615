# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes small captures for the dissector, and parses the fields, tags and tables that tshark prints for them."""

import re
import subprocess
from collections.abc import Iterable, Sequence
from pathlib import Path

from scapy.layers.inet import IP, UDP
from scapy.packet import Raw
from scapy.utils import wrpcap

from scapy_chitchat import Chitchat, ChitchatSyn, NodeDigest, encode
from scapy_chitchat.records.classes import Ack, NodeDigestRecord, Syn, SynAck
from tests.support.capture_files import START_SECONDS, write_payloads
from tests.support.tsharks import Tshark

PROD_SYN = b"".join(
    [
        b"\x53\xb0\x00\x00",  # the header of a V0 Syn
        b"\x01\x00" + b"\x01\x00a" + bytes(8) + b"\x04\x7f\x00\x00\x01\x70\x1c" + bytes(24),  # one digest entry
        b"\x04\x00prod",
    ]
)
"""A Syn from the cluster "prod", whose digest lists the node "a" at 127.0.0.1:7280."""


# --- writing captures ---


def write_addressed_messages(path: Path, sent: Sequence[tuple[str, str, Chitchat]], at: Sequence[int] = ()) -> Path:
    """Write (source IP, destination IP, message) triples, ``at`` these milliseconds or else a second apart."""
    datagrams = [(bytes(message), source, destination) for source, destination, message in sent]
    return write_payloads(path, datagrams, at or range(0, 1000 * len(sent), 1000))


def write_excerpt(path: Path, capture: Path, *frame_ranges: str, snap_length: int = 262144) -> Path:
    """Copy some frames of a capture, such as "1-60", or all of them."""
    selection = ["-r"] if frame_ranges else []
    subprocess.run(["editcap", "-s", str(snap_length), *selection, capture, path, *frame_ranges], check=True)
    return path


def ip_of(node_id: str) -> str:
    """Return 9.9.9.1 for a node ID that ends in "a", 9.9.9.2 for one that ends in "b", and so on."""
    return f"9.9.9.{ord(node_id[-1]) - ord('a') + 1}"


def syn_with_heartbeats(**heartbeats: int) -> Chitchat:
    """Return a Syn whose digest lists these nodes, each at ``ip_of`` its ID."""
    digest = [NodeDigest(node_id=name, ip=ip_of(name), heartbeat=heartbeat) for name, heartbeat in heartbeats.items()]
    return Chitchat() / ChitchatSyn(cluster_id="c", digest=digest)


NODE_IPS = {"alice": "10.0.0.1", "bob": "10.0.0.2", "carol": "10.0.0.3"}


class ScriptedCapture:
    """Builds a capture of gossip between alice, bob and carol in the cluster "c". Times are in seconds.

    The digests start out with the ``known`` nodes. A test may change ``heartbeats``, ``generations`` and ``frames``.
    """

    def __init__(self, known=NODE_IPS):
        self.heartbeats = dict.fromkeys(known, 10)
        self.generations = dict.fromkeys(NODE_IPS, 1)
        self.frames = []

    def digest(self, **heartbeats):
        """Return the current digest, with any ``heartbeats`` in place of the current ones."""
        return [
            digest_entry(name, NODE_IPS[name], generation=self.generations[name], heartbeat=heartbeat)
            for name, heartbeat in sorted((self.heartbeats | heartbeats).items())
        ]

    def send(self, time, source, target, message, source_port=7280, port=7280):
        """Add any message. Each end is the name of a node or an IP address."""
        ip = IP(src=NODE_IPS.get(source, source), dst=NODE_IPS.get(target, target))
        frame = ip / UDP(sport=source_port, dport=port) / Raw(encode(message))
        frame.time = START_SECONDS + time
        self.frames.append(frame)

    def syn(self, time, source, *targets):
        """Add one gossip round, in which ``source`` sends the same Syn to each target. Return that Syn."""
        self._beat(source)
        syn = Syn(cluster_id="c", digest=self.digest())
        for target in targets:
            self.send(time, source, target, syn)
        return syn

    def answer(self, time, source, target, port=7280, **heartbeats):
        """Add a SynAck from ``source``, and the Ack to it a millisecond later."""
        self._beat(source)
        self.send(time, source, target, SynAck(digest=self.digest(**heartbeats)), port=port)
        self.send(time + 0.001, target, source, Ack(), source_port=port)

    def exchange(self, time, source, target):
        """Add the three frames of a complete handshake."""
        self.syn(time, source, target)
        self.answer(time + 0.001, target, source)

    def write(self, folder: Path) -> Path:
        path = folder / "scripted.pcap"
        wrpcap(str(path), sorted(self.frames, key=lambda frame: frame.time))
        return path

    def _beat(self, name):
        self.heartbeats[name] = self.heartbeats.get(name, 0) + 1


def digest_entry(node_id: str, ip: str, *, generation: int = 1, heartbeat: int = 1) -> NodeDigestRecord:
    """Return the digest entry of a node that has no keys."""
    return NodeDigestRecord(node_id, generation, f"{ip}:7280", heartbeat, last_gc_version=0, max_version=0)


# --- fields and tags ---


def field_values(
    tshark: Tshark, capture: Path, *fields: str, options: Sequence[str] = (), script: Path | None = None
) -> list[tuple[str, ...]]:
    """Return a row for each frame, with the values of these fields. Repeated fields are joined with commas."""
    field_options = [word for field in fields for word in ("-e", field)]
    output = tshark.run(capture, "-T", "fields", "-E", "separator=\x1f", *field_options, *options, script=script)
    return [tuple(line.split("\x1f")) for line in output.split("\n")[:-1]]


def matching_frames(
    tshark: Tshark, capture: Path, display_filter: str, *options: str, script: Path | None = None
) -> list[int]:
    """Return the numbers of the frames that match a display filter."""
    rows = field_values(tshark, capture, "frame.number", options=("-Y", display_filter, *options), script=script)
    return [int(number) for (number,) in rows]


def info_column(tshark: Tshark) -> str:
    """Return the field name of the Info column, which depends on the version."""
    return "_ws.col.Info" if tshark.version() < (4, 4) else "_ws.col.info"


def info_tags(tshark: Tshark, capture: Path, *options: str) -> dict[int, str]:
    """Return the tags that tshark shows, such as "[No response: bob]". Without ``-2``, it makes a single pass."""
    return tags_by_frame(info for (info,) in field_values(tshark, capture, info_column(tshark), options=options))


def tags_by_frame(infos: Iterable[str]) -> dict[int, str]:
    """Return the tags at the start of each Info column, for the frames that have any."""
    matches = (re.match(r"\[.*\]", info) for info in infos)
    return {frame: match[0] for frame, match in enumerate(matches, 1) if match}


# --- statistics ---

Row = dict[str, str]
"""The cells of a table row, by their headings."""


def parse_tables(text: str) -> list[list[Row]]:
    """Return the rows of each table in the output of ``-z chitchat,...``.

    The first column of a table is a tree, whose heading names the levels. This table has the single row
    ``{"Source": "alice", "Destination": "bob", "Count": "12"}``::

        Source / Destination   Count
        --------------------   -----
        alice
          bob                     12
    """
    return [[] if table.endswith(": none") else _parse_table(table) for table in text.strip().split("\n\n")]


def _parse_table(table: str) -> list[Row]:
    unwrapped = re.sub(r"\n {9}", " ", table)  # long labels continue on a line with this indentation
    _title, heading, _rule, *lines = unwrapped.splitlines()
    tree_heading, *columns = re.split("  +", heading.strip())
    levels = tree_heading.split(" / ")
    rows: list[Row] = []
    branch: list[str] = []
    for line in lines:
        depth = (len(line) - len(line.lstrip())) // 2
        branch[depth:] = [line.strip()]
        if len(branch) == len(levels):
            cells = [*branch[:-1], *branch[-1].rsplit(maxsplit=len(columns))]
            rows.append(dict(zip(levels + columns, cells, strict=True)))
    return rows


def statistics_tables(tshark: Tshark, capture: Path, name: str) -> list[list[Row]]:
    """Return the tables that ``-z chitchat,NAME`` prints."""
    return parse_tables(tshark.run(capture, "-q", "-z", f"chitchat,{name}"))


def statistics_rows(tshark: Tshark, capture: Path, name: str) -> list[Row]:
    """Return the rows of the last table that ``-z chitchat,NAME`` prints."""
    return statistics_tables(tshark, capture, name)[-1]
