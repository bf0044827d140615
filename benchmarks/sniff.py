# SPDX-License-Identifier: GPL-2.0-or-later
"""Measures whether ``sniff`` keeps up with a given message rate, and how its CPU time compares with tcpdump's.

    sudo python -m benchmarks.sniff [--rate 20000] [--seconds 10] [--options="--json"]
    sudo python -m benchmarks.sniff --hostile [--options="--metrics 17280 --json"]
    sudo python -m benchmarks.sniff --metrics [--rounds 3]
    sudo python -m benchmarks.sniff --against COMMIT [--rounds 3]

We send small, real messages between our own sockets on loopback. ``sniff`` gets a core to itself if there is more than
one, and the exit code is 1 if it misses a message. Its CPU time includes any subprocess, such as dumpcap.

To measure a filter expression instead of --port, pass --options="udp port {port}".

With --hostile, we mix in decompression bombs, which expand from 65 KB to 140 MB. ``sniff`` must still show all the
ordinary messages.

With --metrics, we measure the extra cost of ``sniff --metrics`` on synthetic clusters, while scraping it once a second.
The exit code is 1 if a scrape is invalid, or if more frames are dropped with metrics than without.

With --against, we hide the messages in a burst of other UDP traffic, and alternate between that commit's ``sniff`` and
the working tree's. The exit code is 1 if ours misses a message, or needs over 1.1 times the CPU time.
"""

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
from itertools import cycle, islice
from math import ceil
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
from tools.checkouts import checkout, environment

CAPTURE = ROOT / "pcaps" / "v0-gc-resets.pcap.gz"
SMALL_MESSAGE_SIZES = range(100, 260)
BOMBS_PER_SECOND = 50
OTHER_DATAGRAMS_PER_MESSAGE = 49
MAX_CPU_RATIO = 1.1
CLUSTERS = 30
NODES_PER_CLUSTER = 10
MESSAGES_PER_HANDSHAKE = 3
IDLE_SECONDS = 1.0
"""If ``sniff`` prints nothing for this long, we assume that it has caught up."""
OUTPUT_OPTIONS = ([], ["--fields", "type"], ["--json"], ["--stats"])
"""The output formats to compare for --metrics. Without any of these options, ``sniff --metrics`` prints no messages."""

Address = tuple[str, int]


class Traffic(NamedTuple):
    """Messages to send in a loop, each as (source socket, payload, destination). They all go to the same port."""

    port: int
    messages: list[tuple[socket.socket, bytes, Address]]


@contextmanager
def small_messages() -> Iterator[Traffic]:
    """Open two sockets, and provide small messages from a real capture to send from one to the other."""
    with socket.socket(type=socket.SOCK_DGRAM) as receiver, socket.socket(type=socket.SOCK_DGRAM) as sender:
        receiver.bind(("127.0.0.1", 0))
        host, port = receiver.getsockname()
        payloads = [message.data for message in read_messages(CAPTURE) if len(message.data) in SMALL_MESSAGE_SIZES]
        yield Traffic(port, [(sender, data, (host, port)) for data in payloads])


@contextmanager
def messages_with_bombs(messages_per_bomb: int) -> Iterator[Traffic]:
    """Provide one second of small messages, interleaved with decompression bombs from a different socket."""
    with small_messages() as traffic, socket.socket(type=socket.SOCK_DGRAM) as attacker:
        ordinary = cycle(traffic.messages)
        _, _, destination = traffic.messages[0]
        mixed = []
        for number in range(BOMBS_PER_SECOND):
            mixed.extend(islice(ordinary, messages_per_bomb))
            mixed.append((attacker, dense_ack(number), destination))
        yield Traffic(traffic.port, mixed)


@contextmanager
def messages_among_other_udp() -> Iterator[Traffic]:
    """Provide small messages, each followed by many datagrams between two other ports."""
    with small_messages() as gossip, small_messages() as other:
        noise = [(sender, bytes(len(data)), address) for sender, data, address in other.messages]
        mixed = []
        for message in gossip.messages:
            mixed += [message, *noise[:OTHER_DATAGRAMS_PER_MESSAGE]]
        yield Traffic(gossip.port, mixed)


@contextmanager
def cluster_gossip(count: int) -> Iterator[Traffic]:
    """Open a socket for each node of the synthetic clusters, and provide about ``count`` messages between them."""
    clusters = [SyntheticCluster(NODES_PER_CLUSTER, number, network=127) for number in range(1, CLUSTERS + 1)]
    addresses = [node.identity.gossip_advertise_addr for cluster in clusters for node in cluster.nodes]
    messages_per_round = len(addresses) * FANOUT * MESSAGES_PER_HANDSHAKE
    with ExitStack() as stack:
        sockets = {}
        for address in addresses:
            host, _, _ = address.partition(":")
            sockets[address] = stack.enter_context(socket.socket(type=socket.SOCK_DGRAM))
            sockets[address].bind((host, PORT))
        packets = interleaved_rounds(clusters, count // messages_per_round + 1)
        yield Traffic(PORT, [(sockets[src], data, sockets[dst].getsockname()) for _, src, dst, data in packets])


def send(traffic: Traffic, rate: int, seconds: float) -> tuple[int, float]:
    """Send ``rate`` messages per second, in one burst per millisecond. Return the number sent and the time it took."""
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


class CaptureStats(NamedTuple):
    """How many messages a program captured, how many frames the kernel had to drop, and the program's CPU time."""

    messages: int
    dropped: int
    cpu_seconds: float


class RunResult(NamedTuple):
    sent: int
    seconds: float
    sniff: CaptureStats
    tcpdump: CaptureStats | None  # None if it isn't installed


class CaptureProcess:
    """Starts ``sniff`` or tcpdump on the given core, and waits until it's capturing."""

    def __init__(self, command: list[str], core: int, output: Path, package: Path | None = None) -> None:
        """``package``: the folder with the version of scapy-chitchat to run."""
        pin_to_core = ["taskset", "-c", str(core)] if shutil.which("taskset") else []
        self.output = output.open("wb")
        self.process = subprocess.Popen(
            [*pin_to_core, *command],
            stdout=self.output,
            stderr=subprocess.PIPE,
            cwd=package,
            env=package and environment(package),
        )
        if not poll(lambda: has_packet_socket(self.process)):
            stderr, _ = self.stop()
            sys.exit(f"{command[0]} didn't start capturing: {stderr}")

    def stop(self) -> tuple[str, float]:
        """Stop the process, and return its stderr and its CPU seconds."""
        before = resource.getrusage(resource.RUSAGE_CHILDREN)
        self.process.send_signal(signal.SIGINT)
        _, stderr = self.process.communicate(timeout=60)
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
        self.output.close()
        return stderr.decode(), after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def find_count(output: str, pattern: str) -> int:
    """Return the number that a pattern captures in a program's output, or 0 if it doesn't match."""
    match = re.search(pattern, output)
    return int(match[1].replace(",", "")) if match else 0


def run(
    traffic: Traffic, rate: int, seconds: float, sniff_options: list[str], folder: Path, package: Path | None = None
) -> RunResult:
    """Send the traffic while both ``sniff`` and tcpdump capture it. Their output files go in ``folder``."""
    cores, port = sorted(os.sched_getaffinity(0)), str(traffic.port)
    sniff_output = folder / "sniff.out"
    if not {"{port}", "--any-port"}.intersection(sniff_options):
        sniff_options = ["--port", "{port}", *sniff_options]
    arguments = [word.replace("{port}", port) for word in sniff_options]
    sniff = CaptureProcess([*SNIFF_COMMAND, "-i", "lo", *arguments], cores[-1], sniff_output, package)
    tcpdump = tcpdump_stats = None
    if shutil.which("tcpdump"):
        command = ["tcpdump", "-i", "lo", "-n", "-w", str(folder / "tcpdump.pcap"), "udp", "port", port]
        tcpdump = CaptureProcess(command, cores[0], folder / "tcpdump.out")

    if len(cores) > 1:
        os.sched_setaffinity(0, cores[:-1])  # leave the last core to sniff
    sent, elapsed = send(traffic, rate, seconds)
    previous_size = None
    while (size := sniff_output.stat().st_size) != previous_size:
        previous_size = size
        time.sleep(IDLE_SECONDS)
    os.sched_setaffinity(0, cores)

    stderr, cpu_seconds = sniff.stop()
    with sniff_output.open("rb") as lines:
        printed = sum(1 for _ in lines)
    sniff_stats = CaptureStats(printed, find_count(stderr, r"(?s).*the kernel\D* dropped +([\d,]+)"), cpu_seconds)
    if tcpdump:
        stderr, cpu_seconds = tcpdump.stop()
        captured = find_count(stderr, r"(\d+) packets? captured")
        tcpdump_stats = CaptureStats(captured, find_count(stderr, r"(\d+) packets? dropped"), cpu_seconds)
    return RunResult(sent, elapsed, sniff_stats, tcpdump_stats)


class Scraper:
    """Fetches the metrics once a second in a background thread, and counts the valid and invalid responses."""

    def __init__(self, port: int) -> None:
        self.url = f"http://127.0.0.1:{port}/metrics"
        self.valid = self.invalid = 0
        self.slowest = 0.0
        self._done = Event()
        self._thread = Thread(target=self._run)

    def _run(self) -> None:
        while not self._done.wait(1.0):
            started = time.perf_counter()
            try:
                with urlopen(self.url, timeout=10) as response:
                    text = response.read().decode()
            except OSError:
                continue  # sniff hasn't started yet, or has already exited
            self.slowest = max(self.slowest, time.perf_counter() - started)
            try:
                names = {family.name for family in text_string_to_metric_families(text)}
            except ValueError:
                names = set()
            if "chitchat_messages" in names:
                self.valid += 1
            else:
                self.invalid += 1

    def __enter__(self) -> Scraper:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._done.set()
        self._thread.join()


def measure_metrics(traffic: Traffic, rate: int, seconds: float, sniff_options: list[str], rounds: int) -> bool:
    """Alternate between runs without and with metrics, and print the totals. Return whether the check passed."""
    baseline, with_metrics, scrapers = [], [], []
    for _ in range(rounds):
        with tempfile.TemporaryDirectory() as folder:
            baseline.append(run(traffic, rate, seconds, sniff_options, Path(folder)).sniff)
        port = free_port()
        metrics_options = [*sniff_options, "--metrics", str(port)]
        with tempfile.TemporaryDirectory() as folder, Scraper(port) as scraper:
            with_metrics.append(run(traffic, rate, seconds, metrics_options, Path(folder)).sniff)
        scrapers.append(scraper)

    baseline_cpu = sum(stats.cpu_seconds for stats in baseline)
    metrics_cpu = sum(stats.cpu_seconds for stats in with_metrics)
    baseline_drops = sum(stats.dropped for stats in baseline)
    metrics_drops = sum(stats.dropped for stats in with_metrics)
    valid_scrapes = sum(scraper.valid for scraper in scrapers)
    slowest_scrape = max(scraper.slowest for scraper in scrapers)
    label = " ".join(sniff_options) or "default output"
    print(
        f"{label:<16}  {baseline_cpu:6.1f} s without metrics, {baseline_drops:,} dropped; "
        f"{metrics_cpu:6.1f} s with metrics ({metrics_cpu / baseline_cpu:.2f} times), {metrics_drops:,} dropped; "
        f"{valid_scrapes} valid scrapes, the slowest took {slowest_scrape:.2f} s"
    )
    return metrics_drops <= baseline_drops and not any(scraper.invalid for scraper in scrapers)


def measure_throughput(rate: int, seconds: float, sniff_options: list[str], *, hostile: bool) -> bool:
    """Print how ``sniff`` and tcpdump cope with a message rate, and return whether ``sniff`` kept up."""
    messages_per_bomb = rate // BOMBS_PER_SECOND
    source = messages_with_bombs(messages_per_bomb) if hostile else small_messages()
    total_rate = rate + BOMBS_PER_SECOND if hostile else rate
    with source as traffic, tempfile.TemporaryDirectory() as folder:
        sent, elapsed, sniff, tcpdump = run(traffic, total_rate, seconds, sniff_options, Path(folder))
    bombs = sent // (messages_per_bomb + 1) if hostile else 0
    print(f"sent            {sent:>9,}  in {elapsed:.1f} s ({sent / elapsed:,.0f} per second), with {bombs:,} bombs")
    for name, stats in (("scapy-chitchat", sniff), ("tcpdump", tcpdump)):
        if stats:
            cpu = f"{stats.cpu_seconds:.1f} s of CPU time ({stats.cpu_seconds / elapsed:.0%} of a core)"
            print(f"{name:<14}  {stats.messages:>9,}  captured, {stats.dropped:,} dropped; {cpu}")
    return sniff.messages == sent - bombs and not sniff.dropped


def measure_against(commit: str, rate: int, seconds: float, sniff_options: list[str], rounds: int) -> bool:
    """Print how much CPU time ``sniff`` needs amid other UDP, compared with a commit. Return whether it passed."""
    packages = {commit: checkout(commit), "working tree": checkout(None)}
    cpu_seconds: dict[str, list[float]] = {name: [] for name in packages}
    missed = dict.fromkeys(packages, 0)
    with messages_among_other_udp() as traffic:
        for _ in range(rounds):
            for name, package in packages.items():
                with tempfile.TemporaryDirectory() as folder:
                    result = run(traffic, rate, seconds, ["--any-port", *sniff_options], Path(folder), package)
                cpu_seconds[name].append(result.sniff.cpu_seconds)
                missed[name] += ceil(result.sent / (OTHER_DATAGRAMS_PER_MESSAGE + 1)) - result.sniff.messages
    for name in packages:
        print(f"{name:<14}  {min(cpu_seconds[name]):.2f} s of CPU time at best, {missed[name]:,} messages missed")
    ratio = min(cpu_seconds["working tree"]) / min(cpu_seconds[commit])
    print(f"{ratio:.2f} times the CPU time (limit {MAX_CPU_RATIO})")
    return ratio <= MAX_CPU_RATIO and not missed["working tree"]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rate", type=int, help="messages per second (default: 20,000, or 2,000 with --hostile)")
    parser.add_argument("--seconds", type=float, help="how long to send (default: 10, or 30 with --hostile)")
    parser.add_argument("--hostile", action="store_true", help=f"add {BOMBS_PER_SECOND} decompression bombs per second")
    parser.add_argument("--options", default="", help="extra options for sniff, as in --options='--json'")
    parser.add_argument("--metrics", action="store_true", help="compare sniff with and without --metrics")
    parser.add_argument("--against", metavar="COMMIT", help="compare with a commit, in a burst of other UDP traffic")
    parser.add_argument("--rounds", type=int, default=3, help="how many times to repeat each comparison")
    args = parser.parse_args()
    rate = args.rate or (2000 if args.hostile else 20_000)
    seconds = args.seconds or (30 if args.hostile else 10)
    if os.geteuid() != 0:
        sys.exit("You need to be root to capture packets.")
    if args.against:
        return 0 if measure_against(args.against, rate, seconds, args.options.split(), args.rounds) else 1
    if not args.metrics:
        return 0 if measure_throughput(rate, seconds, args.options.split(), hostile=args.hostile) else 1
    with cluster_gossip(int(rate * seconds)) as traffic:
        passed = [measure_metrics(traffic, rate, seconds, options, args.rounds) for options in OUTPUT_OPTIONS]
    return 0 if all(passed) else 1


if __name__ == "__main__":
    sys.exit(main())
