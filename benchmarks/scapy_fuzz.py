# SPDX-License-Identifier: GPL-2.0-or-later
"""Which panics does Scapy's plain ``fuzz()`` cause in real nodes? A node that panics is started again.

python -m benchmarks.scapy_fuzz [--packets 100000] [VERSION ...]
"""

from __future__ import annotations

import argparse
import json
import random
import re
import socket
import subprocess
from collections import Counter
from itertools import cycle, islice

from scapy.packet import fuzz

from scapy_chitchat import Chitchat, ChitchatAck, ChitchatSyn, ChitchatSynAck
from scapy_chitchat.node.asking import syn
from scapy_chitchat.wire.headers import type_of
from scapy_chitchat.wire.protocol import MessageType
from tests.support.peers import peer_program

BARRIER = syn(0, "another cluster")


class Node:
    """A real node that does not gossip by itself, and the panics of all its starts."""

    def __init__(self, version: str) -> None:
        self.version = version
        self.panics: Counter[str] = Counter()
        self.first: dict[str, int] = {}
        self.start()

    def start(self) -> None:
        words = f"node --version {self.version} --node-id n --cluster-id c --listen 127.0.0.1:0 --interval 3600000"
        pipe = subprocess.PIPE
        command = [peer_program(), *words.split(), "--exit-on-panic"]
        self.process = subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe, text=True)
        port = int(json.loads(self.process.stdout.readline())["ready"].rpartition(":")[2])
        self.socket = socket.socket(type=socket.SOCK_DGRAM)
        self.socket.connect(("127.0.0.1", port))
        self.socket.settimeout(0.005)

    def send(self, number: int, data: bytes) -> None:
        """Send a message, and wait until the node has read it or has ended."""
        try:
            self.socket.send(data)
            self.socket.send(BARRIER)
        except ConnectionRefusedError:
            pass
        for _ in range(1000):
            try:
                if type_of(self.socket.recv(65536)) is MessageType.BadCluster:
                    return
            except (TimeoutError, ConnectionRefusedError):
                if self.process.poll() is not None:
                    break
        found = re.search(r"chitchat-[\d.]+/(src/\w+\.rs:\d+)\S*\s+(.{0,70})", errors := self.stop())
        panic = found[1] if found else errors.strip()[:100] or "silent for 5 s"
        self.panics[panic] += 1
        if panic not in self.first:
            self.first[panic] = number
            print(f"{self.version}: packet {number:,}: {found[0] if found else panic!r}", flush=True)
        self.start()

    def stop(self) -> str:
        self.socket.close()
        self.process.kill()
        return self.process.communicate()[1]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("versions", nargs="*", default=["0.10", "0.13"])
    parser.add_argument("--packets", type=int, default=100_000)
    options = parser.parse_args()
    random.seed(1)
    bodies = ChitchatSyn(cluster_id="c"), ChitchatSynAck(), ChitchatAck()
    fuzzed = [Chitchat(version=version) / fuzz(body) for version in (0, 1) for body in bodies]
    nodes = list(map(Node, options.versions))
    for number, data in enumerate(map(bytes, islice(cycle(fuzzed), options.packets)), 1):
        for node in nodes:
            node.send(number, data)
    for node in nodes:
        node.stop()
        print(f"{node.version}, {options.packets:,} packets: {dict(node.panics)}")


if __name__ == "__main__":
    main()
