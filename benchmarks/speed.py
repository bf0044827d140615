# SPDX-License-Identifier: GPL-2.0-or-later
"""CPU time for one small and one large real message: the crate's decoder, records and layers.

    python -m benchmarks.speed

The crate needs cargo or a built tests/peer. Times are the best of several runs; compare within one run only.
"""

from __future__ import annotations

import json
import subprocess
import tempfile
import time
import timeit
from collections.abc import Callable, Sequence

from scapy_chitchat import Chitchat, decode, encode, read_messages
from tests.support import PCAPS
from tests.support.peers import NoPeer, peer_program

SAMPLES = {"v0-gc-resets": range(100, 260), "v0-large-fragmented": range(60_001, 65_536)}
"""The captures, and the sizes of the messages that are taken from each."""


def microseconds(work: Callable[[object], object], inputs: Sequence[object]) -> float:
    """Return the CPU time of ``work`` for one of the inputs."""
    timer = timeit.Timer(lambda: [*map(work, inputs)], timer=time.process_time)
    number, _ = timer.autorange()
    return min(timer.repeat(5, number)) / number / len(inputs) * 1e6


def crate_microseconds(messages: list[bytes]) -> float:
    """Return the time of chitchat 0.11's public decoder for one of these V0 messages; NaN without a real node."""
    try:
        program = peer_program()
    except NoPeer:
        return float("nan")
    with tempfile.NamedTemporaryFile("w", suffix=".hex") as file:
        file.write("".join(f"{message.hex()}\n" for message in messages))
        file.flush()
        done = subprocess.run([str(program), "bench", file.name], capture_output=True, text=True, check=True)
    return float(json.loads(done.stdout)["microseconds_per_message"]["min"])


def main() -> None:
    for name, sizes in SAMPLES.items():
        messages = [each.data for each in read_messages(next(PCAPS.glob(f"{name}.pcap*"))) if len(each.data) in sizes]
        print(f"{len(messages):,} messages of {name}, mean {sum(map(len, messages)) / len(messages):,.0f} bytes")
        times = {
            "chitchat 0.11": crate_microseconds(messages),
            "decode": microseconds(decode, messages),
            "encode": microseconds(encode, [*map(decode, messages)]),
            "Scapy layers": microseconds(Chitchat, messages),
        }
        for what, each in times.items():
            print(f"  {what:<16}{each:10,.1f} µs")


if __name__ == "__main__":
    main()
