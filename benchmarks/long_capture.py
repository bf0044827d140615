# SPDX-License-Identifier: GPL-2.0-or-later
"""Whether ``sniff`` can be left running: with rotated files and metrics, beside tcpdump, through flaps and Ctrl-Z.

    sudo python -m benchmarks.long_capture [--minutes 20]

Ten real nodes gossip across a link between two network namespaces, with messages of up to 60 KB. The link goes down
for two seconds every two minutes. In the middle, sniff is suspended for 20 seconds. The messages in tcpdump's file are
compared with the lines that sniff printed, and the newest of them with its rotated files.
"""

from __future__ import annotations

import argparse
import random
import re
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Iterable
from pathlib import Path

import psutil

from scapy_chitchat import read_messages
from scapy_chitchat.capture import CapturedMessage
from tests.support.namespaces import VETH, linked
from tests.support.peers import running
from tools.live import sniffing, tcpdump

SIDES = ([f"10.77.0.{number}" for number in range(1, 6)], [f"10.77.0.{number}" for number in range(6, 11)])
SCRAPE = "import urllib.request; assert b'chitchat_messages' in urllib.request.urlopen('http://127.0.0.1:9117/metrics').read()"


def nodes_at(addresses: list[str]) -> list[dict[str, object]]:
    seeds = [f"{side[0]}:7280" for side in SIDES]
    common = {"version": "0.13", "seeds": seeds, "interval": 500, "workload": 1}
    return [{**common, "node_id": address, "listen": f"{address}:7280"} for address in addresses]


def counted(messages: Iterable[CapturedMessage]) -> Counter[str]:
    return Counter(f"{each.source}\t{each.destination}\t{len(each.data)}" for each in messages)


def run(minutes: float, folder: Path) -> int:
    ring, theirs, lines = folder / "ring", folder / "theirs.pcap", folder / "lines"
    options = ["-w", str(ring), "-C", "20", "-W", "4", "--metrics", "9117", "--fields", "source,destination,length"]
    memory, scrapes, flaps = [], 0, 0
    with (
        linked(*([f"{address}/24" for address in side] for side in SIDES)) as (here, there),
        lines.open("w") as output,
        sniffing("-i", VETH, "--seconds", "0", *options, within=here, output=output) as sniffer,
    ):
        with tcpdump(VETH, theirs, here):
            with running(*nodes_at(SIDES[0]), within=here) as near, running(*nodes_at(SIDES[1]), within=there):
                started, steps = time.monotonic(), int(minutes * 12)
                for step in range(steps):
                    for key in range(6):
                        near.ask(SIDES[0][step % 5], "set", key=f"large-{key}", value=random.randbytes(9000).hex())
                    if step % 24 == 12:
                        flaps += 1
                        for state in ("down", "up"):
                            subprocess.run([*here, "ip", "link", "set", VETH, state], check=True)
                            time.sleep(2)
                    if step == steps // 2:
                        sniffer.send_signal(signal.SIGSTOP)
                        time.sleep(20)
                        sniffer.send_signal(signal.SIGCONT)
                    scrapes += not subprocess.run([*here, sys.executable, "-c", SCRAPE], check=False).returncode
                    memory.append(psutil.Process(sniffer.pid).memory_info().rss / 1e6)
                    time.sleep(max(started + 5 * (step + 1) - time.monotonic(), 0))
            time.sleep(2)  # tcpdump holds frames back for a second
        sniffer.send_signal(signal.SIGTERM)
        said = sniffer.communicate(timeout=60)[1]
    expected, shown = counted(read_messages(theirs)), Counter(lines.read_text().splitlines())
    saved = [*read_messages(sorted(folder.glob("ring*")))]
    since = saved[0].nanoseconds + 10**6  # tcpdump has microseconds, and a file may begin within a message
    newest = counted(each for each in read_messages(theirs) if each.nanoseconds >= since)
    missing, unsaved = (expected - shown).total(), (newest - counted(saved)).total()
    print(said, end="")
    print(f"tcpdump: {expected.total():,} messages of up to {max(int(each.split()[-1]) for each in expected):,} bytes")
    print(f"sniff: {shown.total():,} shown, {missing:,} missing; {unsaved} of the last {newest.total():,} not saved")
    print(f"{flaps} flaps, {len(re.findall('is up again', said))} told; {scrapes} of {len(memory)} scrapes answered")
    print("memory in MB after each quarter:", *(f"{memory[len(memory) * part // 4 - 1]:.0f}" for part in range(1, 5)))
    return int(bool(sniffer.returncode or ((missing or unsaved) and "dropped" not in said)))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--minutes", type=float, default=20)
    with tempfile.TemporaryDirectory() as folder:
        Path(folder).chmod(0o777)
        return run(parser.parse_args().minutes, Path(folder))


if __name__ == "__main__":
    sys.exit(main())
