# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that ``sniff`` captures and decodes every message that tcpdump sees on a real cluster. Build tests/peer first.

    sudo python -m tools.live [--seconds 20]

Five real nodes gossip over loopback in a private network namespace. Besides making small changes, they keep setting
large values. With an MTU of 1500, those messages are fragmented, so ``sniff`` has to reassemble them. The exit code is
1 if it misses a message or can't decode one.
"""

import argparse
import json
import random
import re
import signal
import string
import sys
import tempfile
import time
from collections import Counter
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from scapy_chitchat import read_messages
from tests.support.namespaces import namespace
from tests.support.peers import NoPeer, RunningNodes, running_nodes
from tests.support.releases import NEWEST
from tests.support.sniffing import running_sniff, running_tcpdump
from tests.support.waiting import TIMEOUT

NODES = 5
PORT = 7280
LARGE_KEYS = 6
LARGE_VALUE_LENGTH = 13_300
"""Each large value compresses to about 10 KB, so changing all the large keys produces a 60 KB message."""
ALPHABET = string.ascii_letters + string.digits + "+/"
SECONDS_BETWEEN_CHANGES = 0.3


@dataclass
class Comparison:
    """How the messages that ``sniff`` printed compare with those that tcpdump captured."""

    by_tcpdump: int
    by_sniff: int
    missing: int  # messages that only tcpdump saw
    refused: int  # messages that sniff couldn't decode
    largest: int  # the size of the largest message, in bytes
    fragments: int  # IP fragments that sniff received
    dropped: int  # frames that the kernel dropped before sniff could read them


def node_configs() -> list[dict[str, Any]]:
    """Return the settings of each node. They alternate between protocols V0 and V1, and the first two are the seeds."""
    return [
        {
            "version": NEWEST,
            "protocol": number % 2,
            "node_id": f"node-{number}",
            "listen": f"127.0.0.{number + 1}:{PORT}",
            "seeds": [f"127.0.0.1:{PORT}", f"127.0.0.2:{PORT}"],
            "interval": 100,
            "workload": 20,
        }
        for number in range(NODES)
    ]


def keep_setting_large_values(nodes: RunningNodes, seconds: float) -> None:
    """Set the large keys on each node in turn. The values are random, so that they stay large when compressed."""
    rng = random.Random(1)
    deadline = time.monotonic() + seconds
    turn = 0
    while time.monotonic() < deadline:
        for number in range(LARGE_KEYS):
            value = "".join(rng.choices(ALPHABET, k=LARGE_VALUE_LENGTH))
            nodes.ask(f"node-{turn % NODES}", "set", key=f"large-{number}", value=value)
        turn += 1
        time.sleep(SECONDS_BETWEEN_CHANGES)


def run(seconds: float, folder: Path) -> Comparison:
    """Capture a running cluster with both ``sniff`` and tcpdump, and compare the files that they save in ``folder``."""
    sniff_output, tcpdump_capture = folder / "sniff_output.jsonl", folder / "tcpdump_capture.pcap"
    with (
        namespace("live") as command_prefix,
        sniff_output.open("wb") as output,
        running_sniff("-i", "lo", "--json", "--stats", command_prefix=command_prefix, output=output) as sniffer,
    ):
        with (
            running_tcpdump("lo", tcpdump_capture, command_prefix),
            running_nodes(*node_configs(), command_prefix=command_prefix) as nodes,
        ):
            keep_setting_large_values(nodes, seconds)
        sniffer.send_signal(signal.SIGTERM)
        stats = sniffer.communicate(timeout=TIMEOUT)[1]
        assert sniffer.returncode == 0, stats
    return compare(sniff_output, tcpdump_capture, stats)


def compare(sniff_output: Path, tcpdump_capture: Path, stats: str) -> Comparison:
    """Compare the JSON lines from ``sniff`` with tcpdump's capture. ``stats`` is the output of ``sniff --stats``."""
    seen: Counter[str] = Counter()
    refused = 0
    with sniff_output.open("rb") as lines:
        for line in lines:
            message = json.loads(line)
            refused += "error" in message
            seen[_comparison_key(message)] += 1
    expected: Counter[str] = Counter()
    largest = 0
    for captured in read_messages(tcpdump_capture):
        expected[_comparison_key(json.loads(captured.as_json()))] += 1
        largest = max(largest, len(captured.data))
    return Comparison(
        by_tcpdump=expected.total(),
        by_sniff=seen.total(),
        missing=(expected - seen).total(),
        refused=refused,
        largest=largest,
        fragments=_read_statistic(stats, "IP fragments"),
        dropped=_read_statistic(stats, "lost: frames dropped by the kernel"),
    )


def _read_statistic(stats: str, name: str) -> int:
    """Return the number in the named row of the table that ``sniff --stats`` prints."""
    match = re.search(rf"{name} +([\d,]+)", stats)
    assert match, stats
    return int(match[1].replace(",", ""))


def _comparison_key(message: dict[str, Any]) -> str:
    """Serialize a message without its frame number and time, which can differ between the two captures."""
    return json.dumps({key: value for key, value in message.items() if key not in ("frame", "time")})


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=20, help="how long to run the cluster")
    seconds = parser.parse_args().seconds
    with tempfile.TemporaryDirectory() as folder:
        try:
            result = run(seconds, Path(folder))
        except NoPeer as error:
            sys.exit(str(error))
    print(f"tcpdump saw {result.by_tcpdump:,} messages of up to {result.largest:,} bytes in {seconds:.0f} s")
    print(f"sniff saw {result.by_sniff:,} messages and {result.fragments:,} IP fragments")
    print(f"{result.missing:,} messages missing, {result.refused:,} not decoded, {result.dropped:,} frames dropped")
    return 1 if result.missing or result.refused else 0


if __name__ == "__main__":
    sys.exit(main())
