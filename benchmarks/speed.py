# SPDX-License-Identifier: GPL-2.0-or-later
"""Compares the speed of our codec and our Scapy layers with that of the chitchat crate, on small and large messages.

    python -m benchmarks.speed

Each figure is the CPU time per message, from the fastest of several runs. Timings depend on the machine, so
only compare figures that were printed together. Measuring the crate requires cargo, or an existing build of tests/peer.
"""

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
"""The captures to take messages from, and the range of message sizes to select in each."""
RUNS = 5


def python_microseconds(function: Callable[[object], object], inputs: Sequence[object]) -> float:
    """Return the CPU time that ``function`` needs per input, in the fastest run."""
    timer = timeit.Timer(lambda: list(map(function, inputs)), timer=time.process_time)
    loops, _ = timer.autorange()
    seconds = min(timer.repeat(RUNS, loops))
    return seconds / loops / len(inputs) * 1e6


def crate_microseconds(messages: list[bytes]) -> float:
    """Return chitchat 0.11's decoding time per V0 message in the fastest run, or NaN if tests/peer isn't built."""
    try:
        program = peer_program()
    except NoPeer:
        return float("nan")
    with tempfile.NamedTemporaryFile("w", suffix=".hex") as file:
        file.write("".join(f"{message.hex()}\n" for message in messages))
        file.flush()
        result = subprocess.run([str(program), "bench", file.name], capture_output=True, text=True, check=True)
    return float(json.loads(result.stdout)["microseconds_per_message"]["min"])


def main() -> None:
    for name, sizes in SAMPLES.items():
        capture = next(PCAPS.glob(f"{name}.pcap*"))
        messages = [message.data for message in read_messages(capture) if len(message.data) in sizes]
        mean_size = sum(map(len, messages)) / len(messages)
        print(f"{len(messages):,} messages from {name}, averaging {mean_size:,.0f} bytes")
        times = {
            "chitchat 0.11": crate_microseconds(messages),
            "decode": python_microseconds(decode, messages),
            "encode": python_microseconds(encode, [decode(data) for data in messages]),
            "Scapy layers": python_microseconds(Chitchat, messages),
        }
        for label, microseconds in times.items():
            print(f"  {label:<16}{microseconds:10,.1f} µs")


if __name__ == "__main__":
    main()
