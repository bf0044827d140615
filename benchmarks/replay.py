# SPDX-License-Identifier: GPL-2.0-or-later
"""How punctually and how fast replay sends.

    python -m benchmarks.replay [CAPTURE...]

The captures are from pcaps/ unless you name others. The messages go to a socket of this program, and the kernel notes
when they arrive. If you are root and tcpreplay is installed, its rate is measured too. It has less to do: it puts the
frames unchanged on a pair of interfaces in a namespace, while replay may rewrite each message and wait for the socket.
"""

from __future__ import annotations

import argparse
import os
import shutil
import socket
import struct
import subprocess
import sys
import tempfile
import threading
import time
from contextlib import suppress
from itertools import pairwise
from pathlib import Path

from benchmarks.memory import repeated
from scapy_chitchat import Member, Membership, decode, encode, read_messages
from tests.support.namespaces import namespace

ROOT = Path(__file__).parent.parent
CAPTURES = ("v0-three-nodes.pcap", "v1-five-nodes.pcap", "v0-large-fragmented.pcap.gz", "v0-ipv6.pcap")
REPLAY = [sys.executable, "-c", "from scapy_chitchat.cli import main; main()", "replay"]
SO_TIMESTAMPNS = 35


def is_probe(data: bytes) -> bool:
    """Return whether a message is a Syn without nodes, with which replay asks for the cluster of its target."""
    return len(data) < 100 and (message := decode(data)).type == "Syn" and not message.digest


class Sink:
    """Notes when datagrams arrive. It reads them in batches, so that the sender spends no time on waking it.

    Probes are not counted. They are answered, because replay would otherwise repeat them for three seconds.
    """

    def __init__(self) -> None:
        self._socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4 * 1024 * 1024)
        self._socket.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)
        self._socket.bind(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self._socket.getsockname()[1]}"
        self._times: list[float] = []
        self._ends = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def _run(self) -> None:
        while not self._ends.wait(0.0005):
            self._drain()

    def _drain(self) -> None:
        with suppress(BlockingIOError):
            while True:
                data, notes, _, sender = self._socket.recvmsg(65536, 64, socket.MSG_DONTWAIT)
                if is_probe(data):
                    probe = decode(data)
                    cluster = Membership(probe.cluster_id, [Member("sink", self.address)])
                    self._socket.sendto(encode(cluster.answer(probe)), sender)
                else:
                    seconds, nanoseconds = struct.unpack("qq", notes[0][2][:16])
                    self._times.append(seconds + nanoseconds / 10**9)

    def end(self) -> list[float]:
        """Close the socket, and return the times of arrival."""
        self._ends.set()
        self._thread.join()
        self._drain()
        self._socket.close()
        return self._times


def replay(*arguments: str) -> str:
    return subprocess.run([*REPLAY, *arguments], capture_output=True, text=True).stdout


def gaps(capture: Path) -> str:
    """Return how much the gaps between arrivals differ from those of the capture."""
    sink = Sink()
    replay("--to", sink.address, "--cluster-id", "laptop", str(capture))
    arrived, times = sink.end(), [float(each.time) for each in read_messages(capture) if not is_probe(each.data)]
    if len(arrived) != len(times):
        return f"not measured: {len(arrived):,} of {len(times):,} messages arrived"
    off = sorted(abs((b - a) - (d - c)) * 1000 for (a, c), (b, d) in pairwise(zip(times, arrived, strict=True)))
    within = sum(each <= 2 for each in off) / len(off)
    return f"median {off[len(off) // 2]:.3f} ms, most {off[-1]:.2f} ms, {within:.1%} within 2 ms"


def plain_sleep() -> str:
    """How late a program that does nothing but sleep wakes up, at this time on this machine."""
    late = []
    for _ in range(400):
        due = time.perf_counter() + 0.01
        time.sleep(0.01)
        late.append((time.perf_counter() - due) * 1000)
    late.sort()
    within = sum(each <= 2 for each in late) / len(late)
    return f"median {late[200]:.3f} ms, most {late[-1]:.2f} ms, {within:.1%} within 2 ms"


def rate(capture: Path, *options: str) -> str:
    sink = Sink()
    said = replay("--to", sink.address, "--asap", *options, str(capture))
    sent = next(line.split(None, 1)[1] for line in said.splitlines() if line.startswith("sent"))
    return f"{sent}; {len(sink.end()):,} arrived"


def tcpreplay(capture: Path, loops: int) -> str:
    """What tcpreplay does with the same frames at its fastest, or why it is not here."""
    if not shutil.which("tcpreplay") or os.geteuid() != 0:
        return "not measured: it wants tcpreplay (apt-get install tcpreplay) and root"
    with namespace() as inside:
        for words in ("add out0 type veth peer name in0", "set out0 mtu 65535 up", "set in0 mtu 65535 up"):
            subprocess.run([*inside, "ip", "link", *words.split()], check=True)
        command = [*inside, "tcpreplay", "--topspeed", f"--loop={loops}", "-i", "out0", str(capture)]
        done = subprocess.run(command, capture_output=True, text=True)
    rated = [line.strip() for line in done.stdout.splitlines() if line.startswith(("Actual", "Rated"))]
    return "; ".join(rated) or done.stderr.strip().splitlines()[-1]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("captures", nargs="*", type=Path, default=[ROOT / "pcaps" / name for name in CAPTURES])
    options = parser.parse_args()
    print("gaps at speed 1, against those of the capture")
    for capture in options.captures:
        print(f"  {capture.name:<36} {gaps(capture)}")
    print(f"  {'(a plain sleep, for comparison)':<36} {plain_sleep()}")
    print("--asap to a sink")
    first = options.captures[0]
    with tempfile.TemporaryDirectory() as folder:
        long = Path(folder) / f"{first.name} x 200"
        long.write_bytes(b"".join(repeated(first, 200)))
        laptop = ("--cluster-id", "laptop")
        for capture, words in (
            (first, ("--loop", "200")),
            (first, ("--loop", "200", "--no-window")),
            (first, (*laptop, "--loop", "200")),
            (first, laptop),
            (long, laptop),
            (long, (*laptop, "--heartbeat-offset", "1000")),
            (long, (*laptop, "--map-node", "node-0=other")),
        ):
            print(f"  {capture.name} {' '.join(words)}\n    {rate(capture, *words)}")
    print(f"the same frames by tcpreplay --topspeed\n    {tcpreplay(first, 200)}")


if __name__ == "__main__":
    main()
