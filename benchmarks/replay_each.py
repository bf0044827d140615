# SPDX-License-Identifier: GPL-2.0-or-later
"""Measures how many messages per second ``replay --each`` handles, against a real node on loopback.

    sudo .venv/bin/python -m benchmarks.replay_each [COMMIT]

With a commit, it compares the command with that commit's instead, both with and without ``--each``. It needs the nodes
in tests/peer, and root for a network namespace.
"""

import argparse
import re
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from itertools import product
from pathlib import Path
from tempfile import TemporaryDirectory

from msgspec.structs import replace
from scapy.layers.inet import IP, UDP
from scapy.utils import wrpcap

from scapy_chitchat import (
    KeyValueOpRecord,
    Message,
    NodeDigestRecord,
    NodeOpRecord,
    SynAckRecord,
    encode,
    read_messages,
    replay_captures,
)
from tests.support import PCAPS
from tests.support.peers import running_nodes
from tests.support.private_network import enter_private_network
from tests.support.releases import NEWEST
from tools.checkouts import checkout, environment
from tools.cpu_time import cost

RUNS = 3
COMPARED_RUNS = 7
CAPTURE = PCAPS / "guide.pcapng.gz"
ADDRESS = "127.0.0.99:7280"
FILLER = ("filler", 1, "127.0.0.98:7280")
KEYS_PER_MESSAGE = 500


@contextmanager
def node_with_keys(count: int) -> Iterator[None]:
    """Run a fresh node that never starts a handshake, and give it a member with this many keys."""
    settings = {"version": NEWEST, "node_id": "test", "cluster_id": "demo", "listen": ADDRESS, "interval": 3_600_000}
    with running_nodes(settings, stderr=subprocess.DEVNULL) as nodes:
        nodes.wait_for_first_round("test")
        if count:
            packets = [filler_keys(since, KEYS_PER_MESSAGE) for since in range(0, count, KEYS_PER_MESSAGE)]
            assert replay_captures(packets, ADDRESS, cluster_id="demo", asap=True).verified
        yield


def packet_of(message: Message) -> IP:
    return IP(dst="127.0.0.1") / UDP(sport=7281, dport=7280) / encode(message)


def filler_keys(since: int, count: int) -> IP:
    """Return a SynAck that gives the filler ``count`` more keys, and doesn't ask for its earlier ones."""
    versions = range(since + 1, since + count + 1)
    keys = [KeyValueOpRecord(f"key-{version}", "value", version, "Set") for version in versions]
    digest = (NodeDigestRecord(*FILLER, 1, 0, since + count),)
    return packet_of(SynAckRecord(digest=digest, delta=(NodeOpRecord(*FILLER, 0, since), *keys)))


def captured_messages(key_count: int) -> list[IP]:
    """Return the capture's messages, as if its nodes had all of the filler's keys."""
    entry = NodeDigestRecord(*FILLER, 1, 0, key_count)
    packets = []
    for captured in read_messages(CAPTURE):
        message = captured.message
        if hasattr(message, "digest"):
            message = replace(message, digest=(*message.digest, entry))
        packets.append(packet_of(message))
    return packets


SHAPES = {
    "the capture": captured_messages,
    "one more key per message": lambda key_count: [filler_keys(key_count + number, 1) for number in range(500)],
    # The node has to put the keys into every answer, which takes it just as long without --each.
    "the capture, asking for the keys": lambda _: CAPTURE,
}


def messages_per_second(shape: str, key_count: int) -> float:
    messages = SHAPES[shape](key_count)
    with node_with_keys(key_count):
        result = replay_captures(messages, ADDRESS, cluster_id="demo", each=True, verify=False)
    assert result.ok, result.failures
    return len(result.outcomes) / result.tally.seconds


def cpu_seconds_without_each(version: Path) -> float:
    options = ["--to", ADDRESS, "--asap", "--to-loopback", "--loop", "20", "--heartbeat-offset", "1000"]
    with node_with_keys(0):
        return cost(version, ["replay", *options, str(CAPTURE)])[0]


def seconds_with_each(version: Path, capture: Path, key_count: int) -> float:
    """Return the sending time that the command reports."""
    command = [sys.executable, "-m", "scapy_chitchat", "replay", "--to", ADDRESS, "--each", "--cluster-id", "demo"]
    with node_with_keys(key_count):
        done = subprocess.run(
            [*command, capture], cwd=version, env=environment(version), capture_output=True, check=True
        )
    return float(re.findall(rb" in ([\d.]+) s", done.stderr)[0])


def print_ratio(title: str, versions: tuple[Path, Path], measure: Callable[[Path], float]) -> None:
    seconds = [tuple(map(measure, versions)) for _ in range(COMPARED_RUNS)]
    old, new = map(min, zip(*seconds, strict=True))
    print(f"{title:<50} {old:6.2f} {new:6.2f} {new / old:6.2f}")


def compare_with(commit: str) -> None:
    versions = checkout(commit), checkout(None)
    print(f"{'seconds':<50} {'before':>6} {'now':>6} {'ratio':>6}")
    for shape, key_count in product(SHAPES, (0, 10_000)):
        with TemporaryDirectory() as folder:
            capture = messages = SHAPES[shape](key_count)
            if not isinstance(messages, Path):
                capture = Path(folder, "messages.pcap")
                wrpcap(str(capture), messages)
            measure = partial(seconds_with_each, capture=capture, key_count=key_count)
            print_ratio(f"{shape}, {key_count:,} keys", versions, measure)
    print_ratio("CPU time without --each", versions, cpu_seconds_without_each)


def print_rates() -> None:
    print(f"{'messages per second':<34} {'fresh':>6} {'10,000 keys':>12} {'ratio':>6}")
    for shape in SHAPES:
        rates = [(messages_per_second(shape, 0), messages_per_second(shape, 10_000)) for _ in range(RUNS)]
        fresh, full = map(max, zip(*rates, strict=True))
        print(f"{shape:<34} {fresh:6,.0f} {full:12,.0f} {fresh / full:6.2f}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("commit", nargs="?", help="the commit to compare with")
    commit = parser.parse_args().commit
    with enter_private_network():
        if commit:
            compare_with(commit)
        else:
            print_rates()


if __name__ == "__main__":
    main()
