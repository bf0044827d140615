# SPDX-License-Identifier: GPL-2.0-or-later
"""Measures what it costs ``replay`` to move and check the hosts in JSON values.

    python -m benchmarks.address_guard [COMMIT]

With a commit, this also compares each of those options, and none at all, with that commit's. Nothing is sent, because
``replay -w --to`` applies the same checks.
"""

import argparse
import json
from collections.abc import Sequence
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

from scapy_chitchat import AckRecord, KeyValueOpRecord, NodeOpRecord, encode
from scapy_chitchat.capture.writing import CaptureWriter
from tests.support import ROOT
from tools.checkouts import checkout
from tools.cpu_time import cost

RUNS = 5
MESSAGES = 2500
KEYS_PER_MESSAGE = 20
DISTINCT_VALUES = 1000
"""Gossip repeats its values, because each one is passed on to every member."""
SENDER = "192.0.2.1:7280"
TARGET = ["--to", "127.0.0.1:7280"]
OPTIONS = {
    "values ignored": [*TARGET, "--map-node", "a=b", "--allow-remote"],
    "--map-addr": [*TARGET, "--map-addr", "192.0.2.1=127.0.0.2"],
    "--to-loopback": [*TARGET, "--to-loopback"],
}


def value_with_url(random: Random) -> str:
    fields = {f"field{index}": f"v{random.randrange(999)}" for index in range(14)}
    return json.dumps({"uri": f"http://192.0.2.1:7281/shards/{random.randrange(999)}", **fields})


def value_without_host(random: Random) -> str:
    status = {
        "state": "ready",
        "at": f"2026-01-04T17:{random.randrange(60):02}:30.123Z",
        "seconds": 1767547525 + random.randrange(999),
        "load": [random.random() for _ in range(25)],
    }
    return json.dumps(status, separators=(",", ":"))


def write_capture(path: Path, values: Sequence[str]) -> None:
    random = Random(1)
    with CaptureWriter(path) as writer:
        for number in range(MESSAGES):
            start = number * KEYS_PER_MESSAGE
            keys = [
                KeyValueOpRecord(f"state{index}", random.choice(values), start + index + 1, "Set")
                for index in range(KEYS_PER_MESSAGE)
            ]
            ack = AckRecord(version=0, delta=(NodeOpRecord("a", 1, SENDER, 0, start), *keys))
            writer.datagram((SENDER, "192.0.2.2:7280"), encode(ack), 10**18 + number * 10**6)


def compare(capture: Path, variants: dict[str, tuple[Path, list[str]]]) -> None:
    """Print the CPU time of each variant, which is a checkout and some options, relative to the first one."""
    output = capture.with_name("out.pcapng")
    seconds: dict[str, list[float]] = {name: [] for name in variants}
    for _ in range(RUNS):
        for name, (version, options) in variants.items():
            output.unlink(missing_ok=True)
            seconds[name].append(cost(version, ["replay", "-w", str(output), *options, str(capture)])[0])
    baseline = min(next(iter(seconds.values())))
    for name, runs in seconds.items():
        print(f"  {name:<24} {min(runs):5.2f} s {min(runs) / baseline:5.2f} times")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("commit", nargs="?", help="the commit to compare with")
    commit = parser.parse_args().commit
    for title, make_value in ("JSON with URLs", value_with_url), ("JSON without hosts", value_without_host):
        with TemporaryDirectory() as folder:
            capture = Path(folder, "in.pcapng")
            write_capture(capture, [make_value(Random(seed)) for seed in range(DISTINCT_VALUES)])
            print(title)
            compare(capture, {name: (ROOT, options) for name, options in OPTIONS.items()})
            for name in ("no options", "--map-addr", "--to-loopback") if commit else ():
                options = OPTIONS.get(name, [])
                compare(capture, {f"{name}, {commit}": (checkout(commit), options), name: (checkout(None), options)})


if __name__ == "__main__":
    main()
