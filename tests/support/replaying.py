# SPDX-License-Identifier: GPL-2.0-or-later
"""Helpers for testing replays: a mock node, a real node, and small messages and captures to send to them."""

import json
import socket
import subprocess
import threading
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from scapy_chitchat import DecodeError, Member, Membership, decode, encode, read_messages
from scapy_chitchat.capture import CapturedMessage
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.net.packets import Endpoints
from scapy_chitchat.node.members import KeyValue
from scapy_chitchat.records.classes import Ack, KeyValueOp, Message, NodeDigest, NodeOp, SetMaxVersionOp, Syn
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.records.sections import delta_of, digest_of, sections
from tests.support.commands import COMMAND

THREE_NODES_CLUSTER_ID = "prod"
"""The cluster ID in THREE_NODES_PCAP."""
LOOPBACK_ENDPOINTS = Endpoints("127.0.0.1", 7281, "127.0.0.1", 7280)
"""The source and destination of the datagrams in the captures that this module writes."""
MEMBER_ID = ChitchatId("a", 1, "127.0.0.9:7280")
"""The member that the messages built by this module are about."""
REPLAY_COMMAND = [*COMMAND, "replay"]


# --- nodes ---


def apply_message(members: list[Member], message: Message) -> None:
    """Update the members as a node would (docs/protocol.md, "Applying changes")."""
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
        keys = {key_value.key: key_value for key_value in member.keys}
        for op in section.changes:
            if isinstance(op, KeyValueOp) and op.version > member.max_version:
                keys[op.key] = KeyValue(op.key, op.value, op.version, op.status)
        member.key_values, member.max_version = list(keys.values()), max(member.max_version, section.reached)


@contextmanager
def mock_node(
    cluster_id: str, max_answers: int = 10**9, *, stores_state: bool = False
) -> Iterator[tuple[str, list[bytes]]]:
    """Run a mock node in a thread. Yield its IP:PORT, and a list of the datagrams that it receives.

    The list is complete once the block has ended. Unlike a real node, the mock never contacts the members that it
    hears about. ``max_answers``: after this many datagrams, it keeps reading but stops answering. ``stores_state``:
    keep the members and keys that it receives, and include them in its answers.
    """
    cluster = Membership(cluster_id, [Member("mock", "127.0.0.1:7280")])
    received: list[bytes] = []
    with socket.socket(type=socket.SOCK_DGRAM) as node, socket.socket(type=socket.SOCK_DGRAM) as stopper:
        node.bind(("127.0.0.1", 0))
        stopper.bind(("127.0.0.1", 0))

        def handle(message: Message, sender: tuple[str, int]) -> None:
            if stores_state and getattr(message, "cluster_id", cluster_id) == cluster_id:
                apply_message(cluster.members, message)
            if len(received) <= max_answers and message.type in ("Syn", "SynAck"):
                answer = cluster.answer(message) if message.type == "Syn" else Ack()
                node.sendto(encode(answer), sender)

        def serve() -> None:
            while True:
                data, sender = node.recvfrom(65535)
                if sender == stopper.getsockname():
                    return
                received.append(data)
                with suppress(DecodeError):
                    handle(decode(data), sender)

        thread = threading.Thread(target=serve, daemon=True)
        thread.start()
        try:
            yield "{}:{}".format(*node.getsockname()), received
        finally:
            while thread.is_alive():  # the datagram is lost if the node's buffer is full
                stopper.sendto(b"", node.getsockname())
                thread.join(0.1)


class FreshNode:
    """A real node in the cluster "laptop", which doesn't know any other members yet."""

    def __init__(self, peer: Path, version: str) -> None:
        self.version = version
        arguments = f"node --version {version} --node-id fresh --cluster-id laptop --listen 127.0.0.1:0".split()
        self.process = subprocess.Popen([peer, *arguments], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.address: str = self._read_line()["ready"]

    def _read_line(self) -> dict[str, Any]:
        return json.loads(self.process.stdout.readline())

    def stored_keys(self) -> dict[tuple[str, str], dict[str, Any]]:
        """Return the node's copy of the other members, as ``{(node_id, address): {key: (value, version, status)}}``."""
        self.process.stdin.write('{"op":"state"}\n')
        self.process.stdin.flush()
        return {
            (member["node_id"], member["gossip_advertise_addr"]): {
                pair["key"]: (pair["value"], pair["version"], pair["status"]) for pair in member["key_values"]
            }
            for member in self._read_line()["nodes"]
            if member["node_id"] != "fresh"
        }

    def close(self) -> None:
        self.process.kill()
        self.process.communicate()


def keys_in_capture(capture: Path) -> dict[tuple[str, str], dict[str, Any]]:
    """Return every member in a capture with the newest version of each key, in the format of ``stored_keys``."""
    members: dict[tuple[str, str], dict[str, Any]] = {}
    for captured in read_messages(capture):
        for entry in digest_of(captured.message):
            members.setdefault((entry.node_id, entry.gossip_advertise_addr), {})
        for section in sections(delta_of(captured.message)):
            keys = members[section.node.node_id, section.node.gossip_advertise_addr]
            for op in section.changes:
                if isinstance(op, KeyValueOp) and keys.get(op.key, ("", 0))[1] < op.version:
                    keys[op.key] = (op.value, op.version, op.status)
    return members


# --- messages ---


def member_entry(
    *, heartbeat: int = 1, last_gc_version: int = 0, max_version: int = 0, **identity: object
) -> NodeDigest:
    """Return a digest entry for MEMBER_ID. ``identity`` replaces fields of the ID, such as ``node_id``."""
    return NodeDigest(*MEMBER_ID._replace(**identity), heartbeat, last_gc_version, max_version)


def member_syn(cluster_id: str = "c", **entry: Any) -> Syn:
    """Return a Syn that introduces the member. ``entry``: the arguments for ``member_entry``."""
    return Syn(cluster_id=cluster_id, digest=(member_entry(**entry),))


def ack_with(*changes: KeyValueOp | SetMaxVersionOp, after: int = 0, last_gc_version: int = 0, name: str = "a") -> Ack:
    """Return an Ack with one section about the member. ``after`` is its from_version_excluded."""
    return Ack(delta=(NodeOp(*MEMBER_ID._replace(node_id=name), last_gc_version, after), *changes))


def ack_with_keys(*versions: int, value: str = "v", **section: Any) -> Ack:
    """Return an Ack that sets the key ``kN`` in each version N. ``section``: the keywords for ``ack_with``."""
    return ack_with(*(KeyValueOp(f"k{version}", value, version, "Set") for version in versions), **section)


def joined_acks(*acks: Ack) -> Ack:
    """Return one Ack with the sections of all these."""
    return Ack(delta=tuple(op for ack in acks for op in ack.delta))


# --- captures ---


def write_syns_at(path: Path, *seconds: float) -> Path:
    """Write a capture that has the same empty Syn from the cluster "c" at each of these times."""
    with CaptureWriter(path) as writer:
        for second in seconds:
            writer.datagram(LOOPBACK_ENDPOINTS, encode(Syn(cluster_id="c")), 10**18 + round(second * 10**9))
    return path


def write_messages(folder: Path, messages: Iterable[Message | bytes]) -> Path:
    """Write a capture with these messages a nanosecond apart, and return its path."""
    path = folder / "saved.pcapng"
    with CaptureWriter(path) as writer:
        for index, message in enumerate(messages):
            data = message if isinstance(message, bytes) else encode(message)
            writer.datagram(LOOPBACK_ENDPOINTS, data, index)
    return path


def write_captured(path: Path, messages: Iterable[CapturedMessage]) -> Path:
    """Write a capture with messages from another one, keeping their addresses and times."""
    with CaptureWriter(path) as writer:
        for captured in messages:
            writer.datagram((captured.source, captured.destination), captured.data, captured.nanoseconds)
    return path
