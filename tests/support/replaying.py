# SPDX-License-Identifier: GPL-2.0-or-later
"""Where replays go: a socket that takes datagrams, a mock, a fresh real node; and what a capture carries for one."""

from __future__ import annotations

import json
import socket
import subprocess
import threading
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from scapy_chitchat import Chitchat, ChitchatSyn, DecodeError, Member, Membership, decode, encode, read_messages
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.net.packets import Endpoints
from scapy_chitchat.node.members import KeyValue
from scapy_chitchat.records.classes import Ack, KeyValueOp, Message, NodeOp
from scapy_chitchat.records.identity import id_of
from scapy_chitchat.records.sections import delta_of, digest_of, sections
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import COMMAND

THREE_NODES_CLUSTER_ID = next(read_messages(THREE_NODES_PCAP)).message.cluster_id
LOOPBACK_ENDPOINTS = Endpoints("127.0.0.1", 7281, "127.0.0.1", 7280)
MEMBER_ID = "a", 1, "127.0.0.9:7280"
REPLAY_COMMAND = [*COMMAND, "replay"]


def apply_message(members: list[Member], message: Message) -> None:
    """Change the members as a node would (docs/protocol.md, "Applying changes")."""
    known = {id_of(member): member for member in members}
    for entry in digest_of(message):
        known.setdefault(id_of(entry), Member(entry.node_id, entry.gossip_advertise_addr, entry.generation_id))
    members[:] = known.values()
    for section in sections(delta_of(message)):
        member, start = known.get(id_of(section.node)), section.node.from_version_excluded
        if member is None or start > member.max_version:
            continue
        if section.node.last_gc_version > max(member.last_gc_version, member.max_version):
            if start:
                continue
            member.key_values, member.max_version, member.last_gc_version = [], 0, section.node.last_gc_version
        keys = {each.key: each for each in member.keys}
        for op in section.changes:
            if isinstance(op, KeyValueOp) and op.version > member.max_version:
                keys[op.key] = KeyValue(op.key, op.value, op.version, op.status)
        member.key_values, member.max_version = list(keys.values()), max(member.max_version, section.reached)


@contextmanager
def mock_node(
    cluster_id: str, max_answers: int = 10**9, *, stores_state: bool = False
) -> Iterator[tuple[str, list[bytes]]]:
    """The address of a node that falls silent after so many datagrams, and all that it has read.

    ``stores_state``: whether it keeps the members and keys that it gets, and tells of them in its answers.
    """
    cluster, taken = Membership(cluster_id, [Member("mock", "127.0.0.1:7280")]), []
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as node, socket.socket(type=socket.SOCK_DGRAM) as last:
        node.bind(("127.0.0.1", 0))
        last.bind(("127.0.0.1", 0))

        def serve() -> None:
            while (received := node.recvfrom(65535))[1] != last.getsockname():
                taken.append(received[0])
                with suppress(DecodeError):
                    message = decode(received[0])
                    if stores_state and getattr(message, "cluster_id", cluster_id) == cluster_id:
                        apply_message(cluster.members, message)
                    if len(taken) <= max_answers and message.type in ("Syn", "SynAck"):
                        answer = cluster.answer(message) if message.type == "Syn" else Ack()
                        node.sendto(encode(answer), received[1])

        thread = threading.Thread(target=serve, daemon=True)
        thread.start()
        try:
            yield "{}:{}".format(*node.getsockname()), taken
        finally:
            while thread.is_alive():
                last.sendto(b"", node.getsockname())
                thread.join(0.1)


class FreshNode:
    """A fresh real node."""

    def __init__(self, peer: Path, version: str) -> None:
        self.version = version
        words = f"node --version {version} --node-id fresh --cluster-id laptop --listen 127.0.0.1:0"
        self.process = subprocess.Popen(
            [peer, *words.split()], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )
        self.address: str = self._answer()["ready"]

    def _answer(self) -> dict[str, Any]:
        assert self.process.stdout
        answer: dict[str, Any] = json.loads(self.process.stdout.readline())
        return answer

    def stored_keys(self) -> dict[tuple[str, str], dict[str, Any]]:
        """By node_id and address: what it holds of others."""
        assert self.process.stdin
        self.process.stdin.write('{"op":"state"}\n')
        self.process.stdin.flush()
        return {
            (node["node_id"], node["gossip_advertise_addr"]): {
                pair["key"]: (pair["value"], pair["version"], pair["status"]) for pair in node["key_values"]
            }
            for node in self._answer()["nodes"]
            if node["node_id"] != "fresh"
        }

    def close(self) -> None:
        self.process.kill()
        self.process.communicate()


def keys_in_capture(capture: Path) -> dict[tuple[str, str], dict[str, Any]]:
    """By node_id and address: the last value of each key that deltas carry; all members that digests name."""
    found: dict[tuple[str, str], dict[str, Any]] = {}
    for captured in read_messages(capture):
        for entry in digest_of(captured.message):
            found.setdefault((entry.node_id, entry.gossip_advertise_addr), {})
        for section in sections(delta_of(captured.message)):
            held = found[section.node.node_id, section.node.gossip_advertise_addr]
            for op in section.changes:
                if isinstance(op, KeyValueOp) and held.get(op.key, ("", 0))[1] < op.version:
                    held[op.key] = (op.value, op.version, op.status)
    return found


def write_syns_at(path: Path, *seconds: float) -> Path:
    """A capture of the same message at these moments."""
    with CaptureWriter(path) as out:
        for second in seconds:
            out.datagram(
                LOOPBACK_ENDPOINTS, bytes(Chitchat() / ChitchatSyn(cluster_id="c")), round((10**9 + second) * 10**9)
            )
    return path


def ack_with_keys(
    from_version: int, *versions: int, last_gc_version: int = 0, value: str = "v", name: str = "a"
) -> Ack:
    """An Ack with one section, which has the key ``kN`` for each version N."""
    node = NodeOp(name, *MEMBER_ID[1:], last_gc_version, from_version)
    return Ack(delta=(node, *(KeyValueOp(f"k{n}", value, n, "Set") for n in versions)))


def write_messages(folder: Path, messages: Iterable[Message | bytes]) -> Path:
    """A capture of these messages."""
    with CaptureWriter(folder / "saved.pcapng") as writer:
        for number, message in enumerate(messages):
            writer.datagram(LOOPBACK_ENDPOINTS, message if isinstance(message, bytes) else encode(message), number)
    return folder / "saved.pcapng"
