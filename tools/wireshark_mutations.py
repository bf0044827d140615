# SPDX-License-Identifier: GPL-2.0-or-later
"""Hostile messages through tshark: no Lua error, no crash, nothing slow, memory bounded.

    python -m tools.wireshark_mutations [--count 1000000] [--seed 1] [--batch 5000]
        [--tshark FOLDER ...] [--compiled]

The messages are those of tools/mutations.py, and once in each batch one that is made to be as expensive as a datagram
can be. Every tshark reads the same batches. Every field is made and labelled, as in the window. Prints the slowest
message and the largest tshark; exits with 1 when anything went wrong, and keeps the batch. Ctrl-C ends it early, with
what was found so far.

--compiled: the dissector in C, built so that it ends at the first byte read out of place or the first undefined
behaviour. That makes it slow and large, and it tells of no message's time.
"""

from __future__ import annotations

import argparse
import itertools
import os
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import zstandard

from scapy_chitchat import Block, Chitchat, ChitchatAck, ChitchatSynAck, KeyValueOp, NodeDigest, NodeOp, SetMaxVersionOp
from tests.support.capture_files import write_datagrams
from tests.support.mutator import Mutator
from tests.support.tsharks import LUA_DISSECTOR, Tshark

TIMER = """
local slowest, PROTOCOL, dissect = 0, require("fields").PROTOCOL, require("dissector").dissect
function PROTOCOL.dissector(tvb, pinfo, tree)
  local before = os.clock()
  local read = dissect(tvb, pinfo, tree)
  local seconds = os.clock() - before
  if seconds > slowest then
    slowest = seconds
    io.stderr:write(string.format("slowest %.4f frame %d\\n", seconds, pinfo.number))
  end
  return read
end
"""
"""Appended to the dissector. It reports each new slowest message on standard error."""

BUG_SIGNS = {False: ("_ws.lua.error", "Error"), True: ("_ws.malformed", "Malformed Packet|Dissector bug")}
"""For Lua (False) and C (True): the filter for packets that reveal a dissector bug, and a pattern for its lines."""

SLOW = 1.0
BIG = 1024 * 1024


def bombs() -> list[bytes]:
    """Messages that ask for as much work as fits in a datagram."""
    compress = zstandard.ZstdCompressor(level=19).compress
    of_size = 65535
    zeros = [Block(type=1, data=compress(bytes(of_size)))]
    operations = bytes(SetMaxVersionOp(max_version=1)) * (of_size // 9)
    lowering = b"".join(bytes(SetMaxVersionOp(max_version=9 - index % 9)) for index in range(of_size // 9))
    keys = bytes(KeyValueOp(key="é", version=1)) * (of_size // 16)
    node = Block(type=2, data=bytes(NodeOp(node_id="n")))
    entries = bytes(NodeDigest(node_id="")) * (of_size // 41)
    last = Block(type=0)

    def stream(content: bytes, size: int = 60000) -> list[Block]:
        block = Block(type=1, data=compress(content))
        return [block] * min(2800, size // len(bytes(block)))

    return [
        bytes(Chitchat() / ChitchatAck(delta_blocks=[*stream(bytes(of_size)), last])),
        bytes(Chitchat() / ChitchatAck(delta_blocks=[node, *stream(operations), last])),
        bytes(Chitchat() / ChitchatAck(delta_blocks=[node, *stream(lowering), last])),
        bytes(Chitchat() / ChitchatAck(delta_blocks=[node, *stream(keys), last])),
        bytes(
            Chitchat(version=1)
            / ChitchatSynAck(
                digest_blocks=[*stream(entries, 30000), last], delta_blocks=[node, *stream(lowering, 30000), last]
            )
        ),
        bytes(Chitchat() / ChitchatAck(delta_blocks=[*([Block(type=2, data=b"")] * 20000), last])),
        bytes(Chitchat() / ChitchatAck(delta_blocks=[*([Block(type=1, data=b"")] * 20000), last])),
        bytes(Chitchat() / ChitchatAck(delta_blocks=[*zeros, last])) + bytes(60000),
    ]


@dataclass
class Outcome:
    """The result of running one batch through tshark."""

    complaints: list[str]
    slowest: float
    slowest_frame: int
    kilobytes: int


def run_batch(tshark: Tshark, script: Path, capture: Path) -> Outcome:
    """Run tshark on one batch. It only prints the packets that caused a Lua error, or an exception in C."""
    command = [*tshark.command(), *tshark.dissector(script), "-n", "-r", tshark.path_of(capture)]
    packets, lines = BUG_SIGNS[tshark.in_c]
    with tempfile.TemporaryFile() as out, tempfile.TemporaryFile() as err:
        process = subprocess.Popen([*command, "-V", "-Y", packets], stdout=out, stderr=err)
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
        out.seek(0)
        err.seek(0)
        printed, said = out.read().decode("utf-8", "replace"), err.read().decode("utf-8", "replace")
    complaints = [line for line in printed.splitlines() if re.search(lines, line)][:3]
    if process.returncode:
        complaints.append(f"exit status {process.returncode}")
    times = [(float(seconds), int(frame)) for seconds, frame in re.findall(r"slowest ([\d.]+) frame (\d+)", said)]
    complaints += [line for line in said.splitlines() if not re.match(r"slowest|Running as user|\s*$", line)]
    slowest, frame = max(times, default=(0.0, 0))
    if not times and not tshark.in_c:
        complaints.append("the dissector was not called")
    return Outcome(complaints, slowest, frame, usage.ru_maxrss)


def batches(seed: int, size: int) -> Iterator[list[bytes]]:
    """Batches of hostile messages, each with an expensive one in the middle."""
    messages = (data[:65507] for _, data in Mutator(seed))
    for bomb in itertools.cycle(bombs()):
        batch = list(itertools.islice(messages, size - 1))
        yield [*batch[: size // 2], bomb, *batch[size // 2 :]]


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").split("\n")[0])
    parser.add_argument("--count", type=int, default=1_000_000)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--batch", type=int, default=5000)
    parser.add_argument(
        "--tshark", type=Path, action="append", default=[], help="besides the one on PATH, one in a folder of its own"
    )
    parser.add_argument("--compiled", action="store_true", help="the dissector in C")
    given = parser.parse_args()
    subjects = [Subject(Tshark(folder, given.compiled, given.compiled)) for folder in (None, *given.tshark)]
    with tempfile.TemporaryDirectory() as folder, suppress(KeyboardInterrupt):
        run(subjects, given.count, given.seed, given.batch, Path(folder))
    for subject in subjects:
        print(subject)
    sys.exit(any(subject.failed for subject in subjects))


@dataclass
class Subject:
    """One tshark under test, and its totals over all batches."""

    tshark: Tshark
    done: int = 0
    failed: int = 0
    slowest: float = 0.0
    kilobytes: int = 0
    seconds: float = 0.0

    def __str__(self) -> str:
        return (
            f"{self.tshark}: {self.done:,} messages in {self.seconds:,.0f} s, {self.failed} batches with trouble; "
            f"slowest message {self.slowest:.3f} s, largest tshark {self.kilobytes / 1024:,.0f} MB"
        )

    def take(self, script: Path, capture: Path, size: int) -> list[str]:
        """Run one batch, and return its problems."""
        start = time.monotonic()
        outcome = run_batch(self.tshark, script, capture)
        if outcome.slowest > SLOW:  # the machine may just have been busy, so try again
            outcome = min(outcome, run_batch(self.tshark, script, capture), key=lambda attempt: attempt.slowest)
        self.seconds += time.monotonic() - start
        self.done += size
        self.slowest = max(self.slowest, outcome.slowest)
        self.kilobytes = max(self.kilobytes, outcome.kilobytes)
        wrong = outcome.complaints[:5]
        if outcome.slowest > SLOW:
            wrong.append(f"frame {outcome.slowest_frame} took {outcome.slowest:.3f} s")
        if outcome.kilobytes > (4 if self.tshark.has_sanitizers else 1) * BIG:
            wrong.append(f"tshark took {outcome.kilobytes / 1024:,.0f} MB")
        self.failed += bool(wrong)
        return wrong


def run(subjects: Sequence[Subject], count: int, seed: int, size: int, folder: Path) -> None:
    """Run every batch through every tshark, and keep the batches that cause problems."""
    script, capture = folder / "timed.lua", folder / "batch.pcap"
    script.write_text(LUA_DISSECTOR.read_text("utf-8") + TIMER)
    for number, batch in enumerate(itertools.islice(batches(seed, size), -(-count // size))):
        write_datagrams(capture, batch)
        for subject in subjects:
            if wrong := subject.take(script, capture, len(batch)):
                kept = Path(f"failed-{seed}-{number}.pcap")
                kept.write_bytes(capture.read_bytes())
                print(f"{kept}, {subject.tshark}:", *wrong, sep="\n  ", flush=True)
        if number % 20 == 19:
            print(*subjects, sep="\n", flush=True)


if __name__ == "__main__":
    main()
