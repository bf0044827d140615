# SPDX-License-Identifier: GPL-2.0-or-later
"""Whether ``scapy-chitchat sniff`` keeps up: a sender at a known rate on loopback, tcpdump beside it.

    sudo python -m benchmarks.sniff [--rate 20000] [--seconds 10] [--options="--json"]
    sudo python -m benchmarks.sniff --hostile [--options="--metrics 9117 --json"]
    sudo python -m benchmarks.sniff --metrics [--rounds 3]

The messages are small real ones. The sniffer has one core to itself; the sender and tcpdump have the others, where
there are any. Printed is what was offered, what each of the two saw, what the kernel dropped before it, and how much of
its core each took. Nothing leaves the machine: a socket of our own listens at the port. Run it in another
checkout to compare with that one, or with --options="--capture-with dumpcap", whose CPU time is then included.

With --hostile 2,000 such messages a second come for 30 seconds, and among them 50 datagrams a second of 65 KB that hold
140 MB each after decompression. Every ordinary message must be shown.

With --metrics 30 clusters of ten nodes gossip at that rate, and are watched by turns without and with
``sniff --metrics``, which is scraped once a second and whose answers must be valid. What the metrics cost is the ratio
of the seconds of CPU.
"""

from __future__ import annotations

import argparse
import os
import re
import resource
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from itertools import cycle, islice
from pathlib import Path
from threading import Event, Thread
from typing import NamedTuple
from urllib.request import urlopen

from prometheus_client.parser import text_string_to_metric_families

from scapy_chitchat import read_messages
from tests.support import ROOT
from tests.support.decompression_bombs import dense_ack
from tests.support.peers import free_port
from tests.support.sniffing import SNIFF_COMMAND, has_packet_socket
from tests.support.synthetic_cluster import FANOUT, PORT, SyntheticCluster, interleaved_rounds
from tests.support.waiting import poll

CAPTURE = ROOT / "pcaps" / "v0-gc-resets.pcap.gz"
HOSTILE_RATE = 50
"""Hostile datagrams a second."""
SETTLE = 1.0
"""Seconds without a new line after which the sniffer has read all."""


Address = tuple[str, int]


class Traffic(NamedTuple):
    """What is sent, again and again, between sockets of our own."""

    port: int
    """Which each message goes to."""
    messages: list[tuple[socket.socket, bytes, Address]]
    """From where, what, and where to."""


@contextmanager
def small_messages() -> Iterator[Traffic]:
    """Real messages of 100 to 260 bytes, all from one socket to another."""
    with socket.socket(type=socket.SOCK_DGRAM) as listening, socket.socket(type=socket.SOCK_DGRAM) as sender:
        listening.bind(("127.0.0.1", 0))
        address = listening.getsockname()
        found = [each.data for each in read_messages(CAPTURE) if 100 <= len(each.data) < 260]
        yield Traffic(address[1], [(sender, data, address) for data in found])


@contextmanager
def hostile_messages(ordinary: int) -> Iterator[Traffic]:
    """The same, and behind every ``ordinary`` of them one that would take long to read, from another socket."""
    with small_messages() as traffic, socket.socket(type=socket.SOCK_DGRAM) as attacker:
        usual = cycle(traffic.messages)
        address = traffic.messages[0][2]
        mixed = []
        for number in range(50):
            mixed += [*islice(usual, ordinary), (attacker, dense_ack(number), address)]
        yield Traffic(traffic.port, mixed)


@contextmanager
def gossip(count: int) -> Iterator[Traffic]:
    """``count`` messages of 30 clusters of ten nodes, each between the sockets of its two nodes."""
    clusters = [SyntheticCluster(10, number, network=127) for number in range(1, 31)]
    rounds = count // sum(10 * 3 * FANOUT for _ in clusters) + 1
    with ExitStack() as opened:
        sockets: dict[str, tuple[socket.socket, Address]] = {}
        for node in (node for cluster in clusters for node in cluster.nodes):
            text = node.identity.gossip_advertise_addr
            address = (text.partition(":")[0], PORT)
            made = opened.enter_context(socket.socket(type=socket.SOCK_DGRAM))
            made.bind(address)
            sockets[text] = made, address
        packets = interleaved_rounds(clusters, rounds)
        yield Traffic(PORT, [(sockets[here][0], data, sockets[there][1]) for _, here, there, data in packets])


def send(traffic: Traffic, rate: int, seconds: float) -> tuple[int, float]:
    """Send at this rate, in portions of a millisecond. Gives how many went out, and in how many seconds."""
    total, sent, messages = int(rate * seconds), 0, traffic.messages
    started = time.perf_counter()
    while sent < total:
        due = min(total, int((time.perf_counter() - started) * rate) + 1)
        for index in range(sent, due):
            sender, data, address = messages[index % len(messages)]
            sender.sendto(data, address)
        sent = due
        time.sleep(0.001)
    return sent, time.perf_counter() - started


@dataclass
class Seen:
    """What a watcher saw, and what it took."""

    messages: int
    dropped: int
    cpu: float


class Watcher:
    """A process that captures."""

    def __init__(self, command: list[str], core: int | None, output: Path) -> None:
        pinned = ["taskset", "-c", str(core), *command] if core is not None and shutil.which("taskset") else command
        self.output = output.open("wb")
        self.process = subprocess.Popen(pinned, stdout=self.output, stderr=subprocess.PIPE)
        if not poll(lambda: has_packet_socket(self.process)):
            sys.exit(f"{command[0]} does not capture: {self.stop()[0]}")

    def stop(self) -> tuple[str, float]:
        """End it. Gives what it said, and its seconds of CPU."""
        before = resource.getrusage(resource.RUSAGE_CHILDREN)
        self.process.send_signal(signal.SIGINT)
        said = self.process.communicate(timeout=60)[1].decode()
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
        self.output.close()
        return said, after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def count_of(said: str, pattern: str) -> int:
    """The number in what a watcher said; 0 where it does not say it."""
    found = re.search(pattern, said)
    return int(found[1].replace(",", "")) if found else 0


def run(
    traffic: Traffic, rate: int, seconds: float, options: list[str], folder: Path
) -> tuple[int, float, Seen, Seen | None]:
    """One run: offered, how fast, and what each saw."""
    cores, port = sorted(os.sched_getaffinity(0)), str(traffic.port)
    sniffer = Watcher([*SNIFF_COMMAND, "-i", "lo", "--port", port, *options], cores[-1], folder / "sniffed")
    beside = None
    if shutil.which("tcpdump"):
        tcpdump = ["tcpdump", "-i", "lo", "-n", "-w", str(folder / "beside.pcap"), "udp", "port", port]
        beside = Watcher(tcpdump, cores[0], folder / "said")
    if len(cores) > 1:
        os.sched_setaffinity(0, cores[:-1])
    sent, took = send(traffic, rate, seconds)
    size = -1
    while size != (size := (folder / "sniffed").stat().st_size):
        time.sleep(SETTLE)
    os.sched_setaffinity(0, cores)
    said, cpu = sniffer.stop()
    with (folder / "sniffed").open("rb") as lines:
        shown = sum(1 for _ in lines)
    ours = Seen(shown, count_of(said, r"(?s).*the kernel\D* dropped +([\d,]+)"), cpu)
    theirs = None
    if beside:
        said, cpu = beside.stop()
        theirs = Seen(count_of(said, r"(\d+) packets? captured"), count_of(said, r"(\d+) packets? dropped"), cpu)
    return sent, took, ours, theirs


class Scraper:
    """Asks for the metrics once a second, and reads them as Prometheus does."""

    def __init__(self, port: int) -> None:
        self.url = f"http://127.0.0.1:{port}/metrics"
        self.valid = self.invalid = 0
        self.slowest = 0.0
        self._done = Event()
        self._thread = Thread(target=self._run)

    def _run(self) -> None:
        while not self._done.wait(1.0):
            began = time.perf_counter()
            try:
                with urlopen(self.url, timeout=10) as answer:
                    text = answer.read().decode()
            except OSError:
                continue  # it has not begun yet, or is done
            self.slowest = max(self.slowest, time.perf_counter() - began)
            try:
                told = {each.name for each in text_string_to_metric_families(text)}
            except ValueError:
                told = set()
            self.valid += "chitchat_messages" in told
            self.invalid += "chitchat_messages" not in told

    def __enter__(self) -> Scraper:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._done.set()
        self._thread.join()


def compare(traffic: Traffic, rate: int, seconds: float, rounds: int) -> int:
    """``sniff`` without and with metrics by turns, for each way to show messages; gives the exit code."""
    failed = 0
    for shown, alone, beside in (
        ("lines, then none", [], []),
        ("--fields", ["--fields", "type"], ["--fields", "type"]),
        ("--json", ["--json"], ["--json"]),
        ("no lines", ["--stats"], ["--stats"]),
    ):
        cpu, dropped, scrapes, slowest = [0.0, 0.0], [0, 0], 0, 0.0
        for _ in range(rounds):
            with tempfile.TemporaryDirectory() as folder:
                ours = run(traffic, rate, seconds, alone, Path(folder))[2]
            port = free_port()
            with tempfile.TemporaryDirectory() as folder, Scraper(port) as scraper:
                metered = run(traffic, rate, seconds, [*beside, "--metrics", str(port)], Path(folder))[2]
            for place, seen in enumerate((ours, metered)):
                cpu[place] += seen.cpu
                dropped[place] += seen.dropped
            failed += scraper.invalid
            scrapes, slowest = scrapes + scraper.valid, max(slowest, scraper.slowest)
        print(
            f"{shown:<16}  {cpu[0]:6.1f} s alone, {dropped[0]:,} dropped; {cpu[1]:6.1f} s with metrics, "
            f"{dropped[1]:,} dropped: {cpu[1] / cpu[0]:.2f} times; {scrapes} valid answers, the slowest in "
            f"{slowest:.2f} s"
        )
        failed += dropped[1] > dropped[0]
    return 1 if failed else 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rate", type=int, help="messages a second; 20,000, or 2,000 with --hostile")
    parser.add_argument("--seconds", type=float, help="10, or 30 with --hostile")
    parser.add_argument("--hostile", action="store_true", help="send 50 hostile datagrams a second among the messages")
    parser.add_argument("--options", default="", help="more options for sniff, as in --options='--json'")
    parser.add_argument("--metrics", action="store_true", help="compare sniff without and with --metrics")
    parser.add_argument("--rounds", type=int, default=3, help="with --metrics: how often each is run")
    chosen = parser.parse_args()
    chosen.rate = chosen.rate or (2000 if chosen.hostile else 20_000)
    chosen.seconds = chosen.seconds or (30 if chosen.hostile else 10)
    if os.geteuid() != 0:
        sys.exit("capturing needs root")
    if chosen.metrics:
        with gossip(int(chosen.rate * chosen.seconds)) as traffic:
            return compare(traffic, chosen.rate, chosen.seconds, chosen.rounds)
    between = chosen.rate // HOSTILE_RATE
    traffic_of = hostile_messages(between) if chosen.hostile else small_messages()
    rate = chosen.rate + HOSTILE_RATE * chosen.hostile
    with traffic_of as traffic, tempfile.TemporaryDirectory() as folder:
        sent, took, ours, theirs = run(traffic, rate, chosen.seconds, chosen.options.split(), Path(folder))
    hostile = sent // (between + 1) if chosen.hostile else 0
    print(f"offered         {sent:>9,}  in {took:.1f} s: {sent / took:,.0f} a second, {hostile:,} of them hostile")
    for name, seen in (("scapy-chitchat", ours), ("tcpdump", theirs)):
        if seen:
            print(
                f"{name:<14}  {seen.messages:>9,}  captured, {seen.dropped:,} dropped; {seen.cpu:.1f} s of one core, "
                f"{seen.cpu / took:.0%}"
            )
    return 0 if ours.messages == sent - hostile and not ours.dropped else 1


if __name__ == "__main__":
    sys.exit(main())
