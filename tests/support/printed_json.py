# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs our commands to find out which JSON keys they really print, so that tests can check the reference."""

import json
import socket
import threading
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from tempfile import TemporaryDirectory
from typing import Any

from scapy.layers.inet import IP, UDP
from scapy.utils import wrpcap

from scapy_chitchat.fuzz.reports.report import Report, ReportedFinding
from scapy_chitchat.node.members import Member, Membership
from scapy_chitchat.records.classes import Ack, Syn
from scapy_chitchat.records.codec import decode, encode
from tests.support import PCAPS
from tests.support.commands import run
from tests.support.scripted_messages import A, Entry, Section, delta_records, digest_records, kv

STORY = str(PCAPS / "story.pcap.gz")
GC_RESETS = str(PCAPS / "v0-gc-resets.pcap.gz")
EMPTIED_NODES = str(PCAPS / "v1-emptied-nodes.pcap.gz")
THREE_NODES = str(PCAPS / "v0-three-nodes.pcap")
FAULTS = PCAPS.parent / "tests" / "capture" / "faults"

MAX_DATAGRAM_SIZE = 65535

JSON_COMMANDS = (
    ("read", GC_RESETS),
    ("read", EMPTIED_NODES),
    ("read", str(FAULTS / "vxlan4789-inner6.pcap")),
    ("read", "FUZZED"),
    ("state", STORY),
    ("timeline", STORY),
    ("follow", "*", EMPTIED_NODES),
    ("follow", "*", "CONTRADICTED"),
    ("follow", "readiness", STORY),
    ("fuzz generate", "-c", "200"),
    ("probe", "NODE", "--cluster", "prod", "--watch", "0.01"),
    ("replay", "--to", "NODE", "--type", "Syn", "--asap", "--cluster-id", "prod", THREE_NODES),
)
"""The commands to run with ``--json``. NODE is replaced by a node's address, FUZZED by a capture of fuzz cases, and
CONTRADICTED by a capture with two different changes under one version."""


@contextmanager
def answering() -> Iterator[str]:
    """Run a simulated node that answers Syns for the "prod" cluster on a loopback port, and yield its address."""
    cluster = Membership("prod", [Member("node-0", "127.0.0.1:7280", key_values={"key": "value"})])
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as node:
        node.bind(("127.0.0.1", 0))

        def serve() -> None:
            while True:
                request, sender = node.recvfrom(MAX_DATAGRAM_SIZE)
                if not request:  # an empty datagram is the signal to stop
                    return
                node.sendto(encode(cluster.answer(decode(request))), sender)

        thread = threading.Thread(target=serve, daemon=True)
        thread.start()
        yield "{}:{}".format(*node.getsockname())
        node.sendto(b"", node.getsockname())
        thread.join()


def _write_contradiction(path: str) -> None:
    """Write a capture in which a node sends two different values under version 1."""
    digest = digest_records({A: Entry(heartbeat=2, max_version=1)})
    acks = [Ack(delta=delta_records([Section(A, [kv("k", version=1, value=value)])])) for value in "ab"]
    headers = IP(src="127.0.0.1", dst="127.0.0.2") / UDP(sport=7280, dport=7280)
    wrpcap(path, [headers / encode(message) for message in (Syn(cluster_id="c", digest=digest), *acks)])


@cache
def printed_keys() -> dict[str, set[str]]:
    """Return the paths of the JSON keys that each command prints. This takes seconds, so the tests share the result."""
    keys: dict[str, set[str]] = defaultdict(set)
    with answering() as node, TemporaryDirectory() as folder:
        fuzzed_capture = f"{folder}/fuzzed.pcapng"
        run("fuzz", "generate", "-c", "50", "-w", fuzzed_capture)
        contradicted_capture = f"{folder}/contradicted.pcap"
        _write_contradiction(contradicted_capture)
        placeholders = {"NODE": node, "FUZZED": fuzzed_capture, "CONTRADICTED": contradicted_capture}
        for command, *template in JSON_COMMANDS:
            arguments = [placeholders.get(word, word) for word in template]
            result = run(*command.split(), *arguments, "--json")
            assert result.stdout, result.stderr
            for line in result.stdout.splitlines():
                keys[command].update(_key_paths(json.loads(line)))
    # `fuzz run` needs a real node, so take its keys from the report classes instead.
    for prefix, record in (("", Report), ("findings[].", ReportedFinding)):
        keys["fuzz run"].update(f"{prefix}{key}" for key in record.__struct_encode_fields__)
    return keys


def _key_paths(value: Any, path: str = "") -> Iterator[str]:
    """Yield the path of everything that is nested in a JSON value, such as "digest[].heartbeat"."""
    if path:
        yield path
    if isinstance(value, dict):
        has_arbitrary_keys = path.endswith("key_values")  # these come from the capture, not from our format
        for key, child in value.items():
            yield from _key_paths(child, f"{path}.{'*' if has_arbitrary_keys else key}".lstrip("."))
    elif isinstance(value, list):
        for child in value:
            yield from _key_paths(child, f"{path}[]")
