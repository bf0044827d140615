# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that our capture reader agrees with Wireshark's on files that have been damaged at random.

    python -m tools.capture_mutations [--count 100000] [--seed 1] [--tshark 100]

Each input is a small pcap or pcapng file with some bytes changed, added or removed. Our reader must return the same
frames as Wireshark up to the damage, or else report an error. We call Wireshark's library directly for speed, and run a
sample of the files through tshark to confirm that the two behave alike.

Files that fail the check are saved in the current folder, and make the exit code 1.
"""

import argparse
import random
import struct
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import islice, product
from pathlib import Path
from typing import Literal, NamedTuple
lazy import resource  # Windows doesn't have it, and the tests import this file there too

from scapy_chitchat.capture import CaptureError, CaptureFile, Frame
from tests.support.capture_files import MICROSECOND_MAGIC, NANOSECOND_MAGIC
from tests.support.captures import UNUSUAL_CAPTURES
from tests.support.wiretap import Libpcap, LibraryFrame, ReadResult, Wiretap

MAX_ORIGINAL_SIZE = 4096
MAX_EXTRA_MEMORY = 4 << 20
"""The bytes that our reader may allocate, however large a damaged length field is."""

PCAP_HEADER_SIZE = 24
RECORD_HEADER_SIZE = 16
PCAPNG_SIGNATURE = b"\x0a\x0d\x0d\x0a"
LITTLE_ENDIAN_PCAP_SIGNATURE = b"\xd4\xc3\xb2\xa1"
PCAP_MAGICS = (MICROSECOND_MAGIC, NANOSECOND_MAGIC, 0xD4C3B2A1, 0x4D3CB2A1)
BYTE_ORDERS: tuple[Literal["little", "big"], ...] = ("little", "big")

TYPES_AND_SIZES = (0, 1, 2, 3, 6, 12, 16, 28, 32)
BOUNDARY_VALUES = (255, 65535, 65536, 262144, 262145, 1 << 20, 1 << 27, 2**31 - 1, 2**31, 2**32 - 1)

BYTE_SWAPPED_LINK_TYPES = {149, 189, 220, 227, 239, 258}
"""Link types whose headers use the capturing host's byte order. Wireshark converts them, but our reader doesn't."""
UNMODIFIED_LINK_TYPES = {0, 1, 12, 14, 101, 113, 228, 229, 276}
"""Link types whose frames Wireshark returns unchanged. With other types, it may strip a header."""
METADATA_ERRORS = ("network type", "option", "savefile version", "sll_protocol", "NRB")
"""Phrases in a reference reader's error which show that only metadata is damaged, so the frames are still readable."""


def original_captures() -> list[bytes]:
    """Return the captures to mutate. Each pcap file is included in both byte orders and both time resolutions."""
    files = [path.read_bytes() for path in sorted(UNUSUAL_CAPTURES.glob("*.pcap*"))]
    small_files = [data for data in files if len(data) <= MAX_ORIGINAL_SIZE]
    pcapngs = [data for data in small_files if data.startswith(PCAPNG_SIGNATURE)]
    pcaps = [data for data in small_files if data.startswith(LITTLE_ENDIAN_PCAP_SIGNATURE)]
    variants = product(pcaps, "<>", (MICROSECOND_MAGIC, NANOSECOND_MAGIC))
    return pcapngs + [convert_pcap(data, byte_order, magic) for data, byte_order, magic in variants]


def convert_pcap(data: bytes, byte_order: str, magic: int) -> bytes:
    """Rewrite a little-endian pcap file with the given byte order ("<" or ">") and magic number."""
    _old_magic, *header_fields = struct.unpack_from("<IHHiIII", data)
    parts = [struct.pack(byte_order + "IHHiIII", magic, *header_fields)]
    offset = PCAP_HEADER_SIZE
    while offset < len(data):
        seconds, fraction, captured_length, wire_length = struct.unpack_from("<IIII", data, offset)
        parts.append(struct.pack(byte_order + "IIII", seconds, fraction, captured_length, wire_length))
        offset += RECORD_HEADER_SIZE
        parts.append(data[offset : offset + captured_length])
        offset += captured_length
    return b"".join(parts)


class CaptureMutator:
    """An endless sequence of damaged captures. The same seed always produces the same sequence."""

    def __init__(self, seed: int) -> None:
        self.rng = random.Random(seed)
        self.originals = original_captures()

    def __iter__(self) -> Iterator[bytes]:
        mutations = [self.replace_byte] * 2 + [self.replace_word] * 2  # twice as likely as the others
        mutations += [self.truncate, self.duplicate_range, self.delete_range, self.insert_bytes]
        while True:
            data = self.rng.choice(self.originals)
            for _ in range(self.rng.choice((1, 1, 1, 2, 3))):
                mutate = self.rng.choice(mutations)
                data = mutate(data)
            yield data

    def replace_byte(self, data: bytes) -> bytes:
        offset = self._random_offset(data)
        return data[:offset] + self.rng.randbytes(1) + data[offset + 1 :]

    def replace_word(self, data: bytes) -> bytes:
        """Replace an aligned 32-bit word, in the hope of hitting a length or a block type."""
        offset = self._random_offset(data) & ~3
        byte_order = self.rng.choice(BYTE_ORDERS)
        old = int.from_bytes(data[offset : offset + 4], byte_order)
        nearby_values = [old + step for step in (-16, -4, -1, 1, 4, 16)]
        new = self.rng.choice((*TYPES_AND_SIZES, *BOUNDARY_VALUES, *nearby_values)) % 2**32
        return data[:offset] + new.to_bytes(4, byte_order) + data[offset + 4 :]

    def truncate(self, data: bytes) -> bytes:
        return data[: self._random_offset(data)]

    def duplicate_range(self, data: bytes) -> bytes:
        start, end = self._random_range(data)
        return data[:end] + data[start:]

    def delete_range(self, data: bytes) -> bytes:
        start, end = self._random_range(data)
        return data[:start] + data[end:]

    def insert_bytes(self, data: bytes) -> bytes:
        offset = self._random_offset(data)
        return data[:offset] + self.rng.randbytes(self.rng.randrange(1, 40)) + data[offset:]

    def _random_offset(self, data: bytes) -> int:
        return self.rng.randrange(len(data) + 1)

    def _random_range(self, data: bytes) -> tuple[int, int]:
        """Return a start and an end offset. They are usually multiples of four, as in pcapng's blocks."""
        start, end = sorted((self._random_offset(data), self._random_offset(data)))
        return (start & ~3, end & ~3) if self.rng.random() < 0.7 else (start, end)


class OurResult(NamedTuple):
    """The frames that our reader got out of a file, and the error that stopped it, if any."""

    frames: list[Frame]
    error: str


def read_with_our_reader(path: Path) -> OurResult:
    frames: list[Frame] = []
    try:
        with CaptureFile(path) as file:
            frames.extend(file)
    except CaptureError as error:
        return OurResult(frames, str(error).removeprefix(f"{path}: "))
    return OurResult(frames, "")


def is_same_frame(ours: Frame, theirs: LibraryFrame) -> bool:
    """Return whether both readers saw the same frame, allowing for the changes that Wireshark makes."""
    data, length = ours.data, ours.length
    if ours.linktype not in UNMODIFIED_LINK_TYPES:
        stripped = len(data) - len(theirs.data)
        data, length = data[stripped:], length - stripped
    if (ours.number, length, len(data)) != (theirs.number, theirs.length, len(theirs.data)):
        return False
    if data != theirs.data and ours.linktype not in BYTE_SWAPPED_LINK_TYPES:
        return False
    if ours.decimals > 9:  # Wireshark loses the upper bits of timestamps that are finer than nanoseconds
        return True
    # Wireshark stores the fraction of a second in 32 bits, which a damaged timestamp can overflow.
    return (ours.nanoseconds - theirs.nanoseconds) % 2**32 == 0


def compare_results(ours: OurResult, theirs: ReadResult) -> str:
    """Return a verdict on how the two readers handled a file. Verdicts that start with ``!`` are failures."""
    for our_frame, their_frame in zip(ours.frames, theirs.frames, strict=False):
        if not is_same_frame(our_frame, their_frame):
            # The reference reader mistakes a second file header for an empty frame, with the magic number as its time.
            is_file_header = not their_frame.data and their_frame.nanoseconds // 10**9 in PCAP_MAGICS
            return "we continued into a concatenated capture" if is_file_header else "! a frame differs"
    if len(ours.frames) > len(theirs.frames) or (theirs.error and not ours.error):
        is_harmless = any(phrase in theirs.error for phrase in METADATA_ERRORS)
        return "we continued past damaged metadata" if is_harmless else "! we continued past the damage"
    if len(ours.frames) < len(theirs.frames):
        return "we stopped earlier, with an error" if ours.error else "! frames are missing"
    if ours.error and not theirs.error:
        return "the same frames, but only we reported damage"
    return "the same frames, damage reported" if ours.error else "the same frames, no damage reported"


class ReferenceReader:
    """Reads files with Wireshark's library, or with libpcap if the damage makes Wireshark detect the wrong format."""

    def __init__(self) -> None:
        self._wireshark, self._libpcap = Wiretap(), Libpcap()

    def read(self, path: Path) -> ReadResult:
        result = self._wireshark.read(path)
        return result if result.kind in ("", "pcap", "nsecpcap", "pcapng") else self._libpcap.read(path)


def tshark_agrees(path: Path, library_result: ReadResult) -> bool:
    """Return whether tshark prints the same frame numbers, times and lengths as we got from Wireshark's library."""
    fields = ("-T", "fields", "-e", "frame.number", "-e", "frame.time_epoch", "-e", "frame.len")
    tshark = subprocess.run(["tshark", "-n", "-r", str(path), *fields], capture_output=True, text=True, check=False)
    printed = []
    for line in tshark.stdout.splitlines():
        number, time, length = line.split("\t")
        seconds, _, nanoseconds = time.partition(".")  # not a float, since a damaged fraction can exceed one second
        printed.append((int(number), int(seconds or 0) * 10**9 + int(nanoseconds or 0), int(length)))
    max_length = 2**31 - 1  # tshark doesn't print anything larger
    expected = [(frame.number, frame.nanoseconds, min(frame.length, max_length)) for frame in library_result.frames]
    return printed == expected


@contextmanager
def limited_memory() -> Iterator[None]:
    """Make the block raise MemoryError if it grows the process by more than MAX_EXTRA_MEMORY."""
    size = int(Path("/proc/self/statm").read_text("utf-8").split()[0]) * resource.getpagesize()
    resource.setrlimit(resource.RLIMIT_AS, (size + MAX_EXTRA_MEMORY, resource.RLIM_INFINITY))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_AS, (resource.RLIM_INFINITY, resource.RLIM_INFINITY))


def run(count: int, seed: int, tsharks: int, keep: Path) -> Counter[str]:
    """Check ``count`` damaged captures, and return how often each verdict occurred.

    About ``tsharks`` of the captures also go through tshark. Failing captures are saved in the ``keep`` folder.
    """
    reference_reader = ReferenceReader()
    verdicts: Counter[str] = Counter()
    tshark_sample = range(0, count, max(count // tsharks, 1)) if tsharks else ()
    ram_disk = "/dev/shm" if Path("/dev/shm").is_dir() else None  # otherwise, disk writes take most of the time
    with tempfile.TemporaryDirectory(dir=ram_disk) as folder:
        path = Path(folder) / "damaged.pcap"
        for number, data in enumerate(islice(CaptureMutator(seed), count)):
            path.write_bytes(data)
            with limited_memory():
                ours = read_with_our_reader(path)
            theirs = reference_reader.read(path)
            verdict = compare_results(ours, theirs)
            if number in tshark_sample and theirs.kind and not tshark_agrees(path, theirs):
                verdict = "! tshark disagrees with its library"
            verdicts[verdict] += 1
            if verdict.startswith("!"):
                saved = keep / f"damaged-{seed}-{number}.pcap"
                saved.write_bytes(data)
                print(f"{saved}: {verdict} (ours: {ours.error or 'no error'}; theirs: {theirs.error or 'no error'})")
    return verdicts


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--count", type=int, default=100_000, help="the number of damaged captures")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--tshark", type=int, default=100, help="how many of them to also run through tshark")
    options = parser.parse_args()
    verdicts = run(options.count, options.seed, options.tshark, Path())
    for verdict, count in verdicts.most_common():
        print(f"{count:>9,}  {verdict}")
    sys.exit(any(verdict.startswith("!") for verdict in verdicts))


if __name__ == "__main__":
    main()
