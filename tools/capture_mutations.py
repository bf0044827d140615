# SPDX-License-Identifier: GPL-2.0-or-later
"""Captures damaged at random: the reader gives the same frames as Wireshark up to the damage, or says why not.

    python -m tools.capture_mutations [--count 100000] [--seed 1] [--tshark 100]

Small pcap and pcapng files of every kind (both byte orders, micro- and nanoseconds, several sections and interfaces)
are flipped, cut, doubled and lied to about lengths. Each is read by Wireshark's own library and by the reader of this
package, which may take 4 MB of memory for it. ``--tshark``: so many of them also go through a real tshark, which must
say what the library says. Exits with 1 where anything differs, and keeps the file.
"""

from __future__ import annotations

import argparse
import random
import struct
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import islice
from pathlib import Path
from typing import Literal, NamedTuple

from scapy_chitchat.capture import CaptureError, CaptureFile, Frame
from tests.support.capture_files import MICROSECOND_MAGIC, NANOSECOND_MAGIC
from tests.support.captures import UNUSUAL_CAPTURES
from tests.support.wiretap import Libpcap, LibraryFrame, ReadResult, Wiretap

LARGEST_SEED = 4096
ROOM = 4 << 20
"""Bytes of memory that reading a capture may take, whatever it says of itself: some buffers."""
WORDS = (
    0,
    1,
    2,
    3,
    6,
    12,
    16,
    28,
    32,
    255,
    65535,
    65536,
    262144,
    262145,
    1 << 20,
    1 << 27,
    2**31 - 1,
    2**31,
    2**32 - 1,
)


TURNED = {149, 189, 220, 227, 239, 258}
"""Link types whose headers are in the byte order of who captured: Wireshark turns them round, the reader does not."""

PLAIN = {0, 1, 12, 14, 101, 113, 228, 229, 276}
"""Link types whose frames Wireshark leaves as they are."""


def seeds() -> list[bytes]:
    """The captures that are damaged."""
    files = [each.read_bytes() for each in sorted(UNUSUAL_CAPTURES.glob("*.pcap*"))]
    small = [data for data in files if len(data) <= LARGEST_SEED]
    found = [data for data in small if data[:4] == b"\x0a\x0d\x0d\x0a"]
    for data in small:
        if data[:4] == b"\xd4\xc3\xb2\xa1":
            found += [written(data, order, magic) for order in "<>" for magic in (MICROSECOND_MAGIC, NANOSECOND_MAGIC)]
    return found


def written(data: bytes, order: str, magic: int) -> bytes:
    """A little-endian pcap file in another byte order, or with another magic number."""
    version, minor, zone, sigfigs, snap, network = struct.unpack_from("<HHiIII", data, 4)
    out = [struct.pack(order + "IHHiIII", magic, version, minor, zone, sigfigs, snap, network)]
    at = 24
    while at < len(data):
        head = struct.unpack_from("<IIII", data, at)
        out += [struct.pack(order + "IIII", *head), data[at + 16 : at + 16 + head[2]]]
        at += 16 + head[2]
    return b"".join(out)


ORDERS: tuple[Literal["little"], Literal["big"]] = ("little", "big")


class Damage:
    """Damages captures: the same ones for the same seed."""

    def __init__(self, seed: int) -> None:
        self.choice = random.Random(seed)
        self.seeds = seeds()

    def __iter__(self) -> Iterator[bytes]:
        kinds = (self.flipped, self.flipped, self.lying, self.lying, self.cut, self.doubled, self.removed, self.grown)
        while True:
            data = self.choice.choice(self.seeds)
            for _ in range(self.choice.choice((1, 1, 1, 2, 3))):
                data = self.choice.choice(kinds)(data)
            yield data

    def _at(self, data: bytes) -> int:
        return self.choice.randrange(len(data) + 1)

    def flipped(self, data: bytes) -> bytes:
        """A byte is another one."""
        at = self._at(data)
        return data[:at] + self.choice.randbytes(1) + data[at + 1 :]

    def lying(self, data: bytes) -> bytes:
        """A word, a length perhaps, is another number, or a little more or less than it was."""
        at, order = self._at(data) & ~3, self.choice.choice(ORDERS)
        old = int.from_bytes(data[at : at + 4], order)
        new = self.choice.choice((*WORDS, *(old + more for more in (-16, -4, -1, 1, 4, 16)))) % 2**32
        return data[:at] + new.to_bytes(4, order) + data[at + 4 :]

    def cut(self, data: bytes) -> bytes:
        """The end is missing."""
        return data[: self._at(data)]

    def _piece(self, data: bytes) -> tuple[int, int]:
        """Of any bytes, or of words."""
        start, end = sorted((self._at(data), self._at(data)))
        return (start & ~3, end & ~3) if self.choice.random() < 0.7 else (start, end)

    def doubled(self, data: bytes) -> bytes:
        """A piece is there twice."""
        start, end = self._piece(data)
        return data[:end] + data[start:]

    def removed(self, data: bytes) -> bytes:
        """A piece is missing."""
        start, end = self._piece(data)
        return data[:start] + data[end:]

    def grown(self, data: bytes) -> bytes:
        """Something stands where nothing was."""
        at = self._at(data)
        return data[:at] + self.choice.randbytes(self.choice.randrange(1, 40)) + data[at:]


class Ours(NamedTuple):
    """What the reader of this package makes of a file."""

    frames: list[Frame]
    error: str


def ours(path: Path) -> Ours:
    """Read a file."""
    frames: list[Frame] = []
    try:
        with CaptureFile(path) as file:
            frames.extend(file)
    except CaptureError as error:
        return Ours(frames, str(error).removeprefix(f"{path}: "))
    return Ours(frames, "")


def same(mine: Frame, theirs: LibraryFrame) -> bool:
    """Whether two readers saw the same frame."""
    _, _, _, linktype, data, length, _, _ = mine
    if linktype not in PLAIN:  # Wireshark takes some headers off, and keeps them elsewhere
        taken = len(data) - len(theirs.data)
        data, length = data[taken:], length - taken
    if (mine.number, length, len(data)) != (theirs.number, theirs.length, len(theirs.data)):
        return False
    if data != theirs.data and linktype not in TURNED:
        return False
    nanoseconds = mine.time * 10**9 // 10**mine.decimals
    # Wireshark has 32 bits for the nanoseconds of a second, and damaged microseconds may be more; of times finer than
    # nanoseconds it loses the upper bits
    return (nanoseconds - theirs.nanoseconds) % 2**32 == 0 or mine.decimals > 9


ELSEWHERE = ("network type", "option", "savefile version", "sll_protocol", "NRB")
"""What others stop at though no frame is hurt: link types that they do not know, options, versions, names of hosts."""


PCAP_MAGICS = (MICROSECOND_MAGIC, NANOSECOND_MAGIC, 0xD4C3B2A1, 0x4D3CB2A1)
"""Seconds of what others take for an empty frame where another capture begins."""


def judged(mine: Ours, theirs: ReadResult) -> str:
    """What is to be said of two readings of one file; what begins with ``!`` is a fault of ours."""
    common = min(len(mine.frames), len(theirs.frames))
    for frame, seen in zip(mine.frames, theirs.frames, strict=False):
        if not same(frame, seen):
            is_header = not seen.data and seen.nanoseconds // 10**9 in PCAP_MAGICS
            return "read on in a capture behind the first" if is_header else "! another frame"
    if len(mine.frames) > common or (theirs.error and not mine.error):
        harmless = any(each in theirs.error for each in ELSEWHERE)
        return "read on: the damage hurts no frame" if harmless else "! read on behind the damage"
    if len(theirs.frames) > common:
        return "stopped earlier, and said why" if mine.error else "! frames are missing"
    if mine.error and not theirs.error:
        return "the same frames, damage told by us alone"
    return "the same frames, damage told" if mine.error else "the same frames, nothing to tell"


class Judges:
    """Wireshark's library; and tcpdump's for a damaged pcap file that the first takes for a variant of the format."""

    def __init__(self) -> None:
        self._wireshark, self._tcpdump = Wiretap(), Libpcap()

    def read(self, path: Path) -> ReadResult:
        """The frames of a file."""
        theirs = self._wireshark.read(path)
        return theirs if theirs.kind in ("", "pcap", "nsecpcap", "pcapng") else self._tcpdump.read(path)


def as_tshark_says(path: Path) -> list[tuple[int, int, int]]:
    """Number, nanoseconds and length of each frame that a real tshark reads."""
    fields = ("-T", "fields", "-e", "frame.number", "-e", "frame.time_epoch", "-e", "frame.len")
    done = subprocess.run(["tshark", "-n", "-r", str(path), *fields], capture_output=True, text=True, check=False)
    found = []
    for line in done.stdout.splitlines():
        number, time, length = line.split("\t")
        seconds, _, nanoseconds = time.partition(".")  # damaged ones may be more than a second
        found.append((int(number), int(seconds or 0) * 10**9 + int(nanoseconds or 0), int(length)))
    return found


def as_fields(reading: ReadResult) -> list[tuple[int, int, int]]:
    """The same of a reading; tshark's fields end at 2^31."""
    return [(each.number, each.nanoseconds, min(each.length, 2**31 - 1)) for each in reading.frames]


@contextmanager
def little_memory() -> Iterator[None]:
    """Meanwhile the process may have ROOM more memory than it has: MemoryError where something wants more."""
    import resource  # not on Windows, where the tests import this module

    size = int(Path("/proc/self/statm").read_text("utf-8").split()[0]) * resource.getpagesize()
    resource.setrlimit(resource.RLIMIT_AS, (size + ROOM, resource.RLIM_INFINITY))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_AS, (resource.RLIM_INFINITY, resource.RLIM_INFINITY))


def run(count: int, seed: int, tsharks: int, keep: Path) -> Counter[str]:
    """Read so many damaged captures, and count what is to be said of each. Those that show a fault are kept there."""
    judges, found = Judges(), Counter[str]()
    every = max(count // tsharks, 1) if tsharks else 0
    memory = "/dev/shm" if Path("/dev/shm").is_dir() else None  # a disk would take most of the time
    with tempfile.TemporaryDirectory(dir=memory) as folder:
        path = Path(folder) / "damaged.pcap"
        for number, data in enumerate(islice(Damage(seed), count)):
            path.write_bytes(data)
            with little_memory():
                mine = ours(path)
            theirs = judges.read(path)
            verdict = judged(mine, theirs)
            if every and number % every == 0 and theirs.kind and as_tshark_says(path) != as_fields(theirs):
                verdict = "! tshark says something else than its library"
            found[verdict] += 1
            if verdict.startswith("!"):
                kept = keep / f"damaged-{seed}-{number}.pcap"
                kept.write_bytes(data)
                print(f"{kept}: {verdict[2:]}; {mine.error or 'no trouble'}; {theirs.error or 'no trouble'}")
    return found


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").split("\n")[0])
    parser.add_argument("--count", type=int, default=100_000)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--tshark", type=int, default=100, help="how many of them a real tshark reads, too")
    given = parser.parse_args()
    found = run(given.count, given.seed, given.tshark, Path())
    for verdict, count in found.most_common():
        print(f"{count:>9,}  {verdict}")
    sys.exit(any(verdict.startswith("!") for verdict in found))


if __name__ == "__main__":
    main()
