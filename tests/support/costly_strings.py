# SPDX-License-Identifier: GPL-2.0-or-later
"""Builds a small cluster whose names, keys and values are long strings with a given kind of contents."""

from collections.abc import Iterator
from pathlib import Path

from scapy_chitchat.records.classes import Ack, DeltaItem, KeyValueOp, NodeDigest, NodeOp, Syn, SynAck
from scapy_chitchat.records.codec import encode
from tests.support.capture_files import write_payloads
from tests.support.costly_messages import A, B

LENGTH = 20_000
ONE_LETTER = "x" * LENGTH
_TEMPLATES = {
    "words": "w{0}, ",
    "dashes": "a-",
    "digits": "ab300",
    "ports": "cpu:4000 ",
    "addresses": '127.0.0.1:7280 http://localhost/ [::1]:80 "host":"localhost" ',
    "non-ASCII": "Zürich名\N{FIRE}",
}
CONTENTS = {name: "".join(map(template.format, range(LENGTH)))[:LENGTH] for name, template in _TEMPLATES.items()}
INTERPRETED_KEYS = ("enabled_services", "readiness", "ingester.status", "grpc_advertise_addr", "host", "mac_address")
PODS, LONG_NAMES = 4, 5
"""Most names are long, because we only drop the leading words that a majority shares."""
LAST_KEY = "last-key"
"""A command that shows this key has gotten past all the long strings."""


def members(text: str) -> dict[tuple[str, int, str], dict[str, str]]:
    """Return the keys and values of each member."""
    names = [f"pod-{number}" for number in range(PODS)] + [f"{text}n{number}" for number in range(LONG_NAMES)]
    ids = [(name, 1, f"127.0.0.{number}:7280") for number, name in enumerate(names, 1)]
    state: dict[tuple[str, int, str], dict[str, str]] = {member: {} for member in ids}
    # The long keys come first, because replay stops looking once it has found a remote host.
    state[ids[1]] = dict.fromkeys((text, f"indexer.task:{text}", *INTERPRETED_KEYS), text) | {LAST_KEY: "v"}
    return state


def _digest(text: str, heartbeat: int) -> tuple[NodeDigest, ...]:
    return tuple(NodeDigest(*member, heartbeat, 0, len(keys)) for member, keys in members(text).items())


def _deltas(text: str) -> Iterator[tuple[DeltaItem, ...]]:
    """Yield one delta per key, because they don't all fit in one datagram."""
    for member, keys in members(text).items():
        for version, (key, value) in enumerate(keys.items(), 1):
            yield NodeOp(*member, 0, version - 1), KeyValueOp(key, value, version, "Set")


def probe_answers(text: str) -> list[bytes]:
    """Return the answers in which a node tells a probe about this cluster."""
    return [encode(SynAck(1, digest=_digest(text, 5), delta=delta)) for delta in _deltas(text)]


def write_cluster(text: str) -> Path:
    """Write a capture in which pod-1 tells pod-0 about this cluster."""
    datagrams = [
        (encode(Syn(1, cluster_id="c", digest=_digest(text, 5))), B, A),
        (encode(SynAck(1, digest=_digest(text, 5)[:1])), A, B),
        *((encode(Ack(1, delta=delta)), B, A) for delta in _deltas(text)),
        (encode(Syn(1, cluster_id="c", digest=_digest(text, 8))), B, A),
        (encode(SynAck(1, digest=_digest(text, 8))), A, B),
        (encode(Ack(1)), B, A),
    ]
    return write_payloads(Path("in.pcap"), datagrams, range(0, 100 * len(datagrams), 100))
