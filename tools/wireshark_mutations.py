# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that malformed messages can't make the Wireshark dissector crash, run slowly or use too much memory.

    python -m tools.wireshark_mutations [--count 1000000] [--seed 1] [--batch 5000] [--tshark FOLDER] [--compiled]

tshark fully dissects batches of randomly mutated messages. Each batch also has one message that is designed to be as
expensive as possible. Batches that fail are saved in the current folder, and make the exit code 1. You can press Ctrl-C
to stop early and see the results so far.

With --compiled, we test the C plugin instead of the Lua dissector. It's built with sanitizers, which abort on an
invalid memory access or undefined behavior. They also add overhead, so we allow more memory and don't time messages.
"""

import argparse
import itertools
import math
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
from scapy_chitchat.wire.protocol import MAX_BLOCK_OUTPUT, MAX_DATAGRAM, BlockType
from tests.support.capture_files import write_datagrams
from tests.support.mutator import Mutator
from tests.support.tsharks import LUA_DISSECTOR, Tshark

LUA_TIMER = """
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
"""Lua code that we append to the dissector. It prints a line to stderr whenever a message is the slowest so far."""

MAX_SECONDS_PER_MESSAGE = 1.0
MAX_MEGABYTES = 1024
MAX_MEGABYTES_WITH_SANITIZERS = 4096
MAX_DISSECTOR_ERRORS_SHOWN = 3
MAX_ERRORS_SHOWN = 5
BATCHES_PER_PROGRESS_REPORT = 20

PAYLOAD_SIZE = 60_000
"""Roughly how many bytes an expensive message takes up in its datagram."""
MAX_REPEATED_BLOCKS = 2800


def repeated_blocks(content: bytes, total_size: int = PAYLOAD_SIZE) -> list[Block]:
    """Compress ``content`` into a block, and repeat that block to fill up to ``total_size`` bytes."""
    block = Block(type=BlockType.Compressed, data=zstandard.ZstdCompressor(level=19).compress(content))
    return [block] * min(MAX_REPEATED_BLOCKS, total_size // len(block))


def expensive_messages() -> list[bytes]:
    """Return messages that give the dissector as much work as a single datagram can."""
    # Each of these roughly fills a block before compression.
    operation_size, key_value_size, entry_size = 9, 16, 41
    operation_count = MAX_BLOCK_OUTPUT // operation_size
    equal_versions = bytes(SetMaxVersionOp(max_version=1)) * operation_count
    falling_versions = b"".join(bytes(SetMaxVersionOp(max_version=9 - index % 9)) for index in range(operation_count))
    key_values = bytes(KeyValueOp(key="é", version=1)) * (MAX_BLOCK_OUTPUT // key_value_size)
    digest_entries = bytes(NodeDigest(node_id="")) * (MAX_BLOCK_OUTPUT // entry_size)

    zero_blocks = repeated_blocks(bytes(MAX_BLOCK_OUTPUT))
    node = Block(type=BlockType.Uncompressed, data=bytes(NodeOp(node_id="n")))
    end = Block(type=BlockType.NoMoreBlocks)
    syn_ack = ChitchatSynAck(
        digest_blocks=[*repeated_blocks(digest_entries, PAYLOAD_SIZE // 2), end],
        delta_blocks=[node, *repeated_blocks(falling_versions, PAYLOAD_SIZE // 2), end],
    )

    def ack(blocks: list[Block]) -> bytes:
        return bytes(Chitchat() / ChitchatAck(delta_blocks=[*blocks, end]))

    return [
        ack(zero_blocks),
        ack([node, *repeated_blocks(equal_versions)]),
        ack([node, *repeated_blocks(falling_versions)]),
        ack([node, *repeated_blocks(key_values)]),
        bytes(Chitchat(version=1) / syn_ack),
        ack([Block(type=BlockType.Uncompressed, data=b"")] * 20_000),
        ack([Block(type=BlockType.Compressed, data=b"")] * 20_000),
        ack(zero_blocks[:1]) + bytes(PAYLOAD_SIZE),
    ]


def batches(seed: int, size: int) -> Iterator[list[bytes]]:
    """Yield batches of mutated messages forever, each with an expensive message in the middle."""
    messages = (data[:MAX_DATAGRAM] for _strategy, data in Mutator(seed))
    for expensive_message in itertools.cycle(expensive_messages()):
        batch = list(itertools.islice(messages, size - 1))
        batch.insert(size // 2, expensive_message)
        yield batch


@dataclass
class BatchResult:
    """The result of running one batch through tshark."""

    errors: list[str]
    slowest_seconds: float
    slowest_frame: int
    peak_megabytes: float


def run_batch(tshark: Tshark, script: Path, capture: Path) -> BatchResult:
    """Run tshark on one batch, with a filter that only shows the packets on which the dissector failed."""
    if tshark.in_c:
        error_filter, error_pattern = "_ws.malformed", "Malformed Packet|Dissector bug"
    else:
        error_filter, error_pattern = "_ws.lua.error", "Error"
    command = [*tshark.command(), *tshark.dissector(script), "-n", "-r", tshark.path_of(capture)]
    with tempfile.TemporaryFile() as out, tempfile.TemporaryFile() as err:
        process = subprocess.Popen([*command, "-V", "-Y", error_filter], stdout=out, stderr=err)
        _, status, usage = os.wait4(process.pid, 0)  # unlike process.wait(), this reports the memory use
        process.returncode = os.waitstatus_to_exitcode(status)
        out.seek(0)
        err.seek(0)
        stdout, stderr = out.read().decode("utf-8", "replace"), err.read().decode("utf-8", "replace")

    errors = [line for line in stdout.splitlines() if re.search(error_pattern, line)][:MAX_DISSECTOR_ERRORS_SHOWN]
    if process.returncode:
        errors.append(f"exit status {process.returncode}")
    errors += [line for line in stderr.splitlines() if not re.match(r"slowest|Running as user|\s*$", line)]
    timings = [(float(seconds), int(frame)) for seconds, frame in re.findall(r"slowest ([\d.]+) frame (\d+)", stderr)]
    if not timings and not tshark.in_c:
        errors.append("the dissector was not called")
    slowest_seconds, slowest_frame = max(timings, default=(0.0, 0))
    return BatchResult(errors, slowest_seconds, slowest_frame, usage.ru_maxrss / 1024)


@dataclass
class TsharkChecker:
    """Checks batches with one version of tshark, and keeps its totals."""

    tshark: Tshark
    messages: int = 0
    failed_batches: int = 0
    slowest_seconds: float = 0.0
    peak_megabytes: float = 0.0
    seconds: float = 0.0

    def __str__(self) -> str:
        return (
            f"{self.tshark}: {self.messages:,} messages in {self.seconds:,.0f} s, {self.failed_batches} batches failed;"
            f" slowest message {self.slowest_seconds:.3f} s, peak memory {self.peak_megabytes:,.0f} MB"
        )

    def check_batch(self, script: Path, capture: Path, message_count: int) -> list[str]:
        """Run one batch, add it to the totals, and return a description of each problem."""
        started = time.monotonic()
        result = run_batch(self.tshark, script, capture)
        if result.slowest_seconds > MAX_SECONDS_PER_MESSAGE:  # the machine may just have been busy, so try again
            retry = run_batch(self.tshark, script, capture)
            result = min(result, retry, key=lambda attempt: attempt.slowest_seconds)
        self.seconds += time.monotonic() - started
        self.messages += message_count
        self.slowest_seconds = max(self.slowest_seconds, result.slowest_seconds)
        self.peak_megabytes = max(self.peak_megabytes, result.peak_megabytes)

        problems = result.errors[:MAX_ERRORS_SHOWN]
        if result.slowest_seconds > MAX_SECONDS_PER_MESSAGE:
            problems.append(f"frame {result.slowest_frame} took {result.slowest_seconds:.3f} s")
        memory_limit = MAX_MEGABYTES_WITH_SANITIZERS if self.tshark.has_sanitizers else MAX_MEGABYTES
        if result.peak_megabytes > memory_limit:
            problems.append(f"tshark used {result.peak_megabytes:,.0f} MB")
        if problems:
            self.failed_batches += 1
        return problems


def run(checkers: Sequence[TsharkChecker], count: int, seed: int, batch_size: int, folder: Path) -> None:
    """Run every batch through every tshark, and save the batches that cause problems."""
    script, capture = folder / "timed.lua", folder / "batch.pcap"
    script.write_text(LUA_DISSECTOR.read_text("utf-8") + LUA_TIMER)
    batch_count = math.ceil(count / batch_size)
    for number, batch in enumerate(itertools.islice(batches(seed, batch_size), batch_count)):
        write_datagrams(capture, batch)
        for checker in checkers:
            if problems := checker.check_batch(script, capture, len(batch)):
                saved = Path(f"failed-{seed}-{number}.pcap")
                saved.write_bytes(capture.read_bytes())
                print(f"{saved}, {checker.tshark}:", *problems, sep="\n  ", flush=True)
        if (number + 1) % BATCHES_PER_PROGRESS_REPORT == 0:
            print(*checkers, sep="\n", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--count", type=int, default=1_000_000, help="the total number of messages")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--batch", type=int, default=5000, help="the number of messages per batch")
    parser.add_argument("--tshark", type=Path, action="append", default=[], help="also test the tshark in this chroot")
    parser.add_argument("--compiled", action="store_true", help="test the C plugin instead of the Lua dissector")
    options = parser.parse_args()
    roots = [None, *options.tshark]  # None selects the tshark on PATH
    checkers = [TsharkChecker(Tshark(root, in_c=options.compiled, has_sanitizers=options.compiled)) for root in roots]
    with tempfile.TemporaryDirectory() as folder, suppress(KeyboardInterrupt):
        run(checkers, options.count, options.seed, options.batch, Path(folder))
    print(*checkers, sep="\n")
    sys.exit(any(checker.failed_batches for checker in checkers))


if __name__ == "__main__":
    main()
