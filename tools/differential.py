# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that our decoder agrees with the real chitchat crate on mutated messages. Build tests/peer first.

    python -m tools.differential --count 1000000 --seed 1

Each input goes to our decoder and to the newest chitchat, and also to 0.11 unless it uses a version after V0. The
decoders must either reject it for the same reason, or accept it and return the same values. If the crate can encode the
message again, our encoder must produce the same bytes. The exit code is 1 if there are any differences.

We skip inputs that are too large for a datagram, or that exceed our own limit on decompressed data.
"""

import argparse
import re
import sys
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass, field
from itertools import islice
from typing import Any

from msgspec import structs

from scapy_chitchat import DecodeError, Message, encode
from scapy_chitchat.records.addresses import sort_key
from scapy_chitchat.records.classes import DeltaItem, SetMaxVersionOp
from scapy_chitchat.records.codec import Decoded, decode_whole
from scapy_chitchat.records.identity import id_of
from scapy_chitchat.records.sections import Section, keys_of, sections
from scapy_chitchat.wire.protocol import MAX_DATAGRAM, ProtocolVersion
from tests.support import debug_text
from tests.support.debug_text import CODES_BY_CRATE_ERROR
from tests.support.mutator import Mutator
from tests.support.peers import NoPeer, Oracle, peer_program
from tests.support.releases import NEWEST
from tests.support.verdicts import codes_that_a_node_may_report

BATCH_SIZE = 2000
MAX_DIFFERENCES_SHOWN = 20
MAX_DIFFERENCE_LENGTH = 5000
VERSION_BYTE = slice(2, 3)
VERSION_NAMES = {bytes([version]): version.name for version in ProtocolVersion}
AFTER_V0 = {bytes([version]) for version in ProtocolVersion if version != ProtocolVersion.V0}


def matches_crate_error(code: str, crate_error: str) -> bool:
    """Return whether our error code describes the same problem as the crate's error message."""
    return any(re.match(pattern, crate_error) and code in codes for pattern, codes in CODES_BY_CRATE_ERROR.items())


def normalize(message: Message) -> Message:
    """Return a message as it would be after the crate has decoded it and encoded it again.

    The crate sorts the digest, and only keeps the last entry for each member. In the delta, it only writes a member's
    max_version if that member has no key-values.
    """
    changes: dict[str, object] = {}
    if hasattr(message, "digest"):
        last_entries = {id_of(entry): entry for entry in message.digest}
        changes["digest"] = tuple(sorted(last_entries.values(), key=sort_key))
    if hasattr(message, "delta"):
        changes["delta"] = tuple(op for section in sections(message.delta) for op in _normalize_section(section))
    return structs.replace(message, **changes)


def _normalize_section(section: Section) -> Iterator[DeltaItem]:
    yield section.node
    key_values = keys_of(section.changes)
    yield from key_values
    if section.reached and not key_values:
        yield SetMaxVersionOp(section.reached)


def try_decode(data: bytes) -> Decoded | DecodeError:
    """Decode a message with our decoder, returning any error instead of raising it."""
    try:
        return decode_whole(data)
    except DecodeError as error:
        return error


@dataclass
class Tally:
    """The statistics of a comparison, and the differences that it found."""

    inputs: int = 0
    protocol_versions: Counter[str] = field(default_factory=Counter)
    """The number of inputs per protocol version. Those without a known version are counted as "unknown"."""
    outcomes: Counter[str] = field(default_factory=Counter)
    """The number of inputs per error code. Those that our decoder accepted are counted as "taken"."""
    compared: Counter[str] = field(default_factory=Counter)
    """The number of inputs that went to each chitchat version."""
    reencoded: Counter[str] = field(default_factory=Counter)
    """The number of inputs that each chitchat version was able to encode again."""
    differences: list[str] = field(default_factory=list)

    def merge(self, other: Tally) -> None:
        self.inputs += other.inputs
        self.protocol_versions += other.protocol_versions
        self.outcomes += other.outcomes
        self.compared += other.compared
        self.reencoded += other.reencoded
        self.differences += other.differences

    def add_difference(self, what: str, data: bytes, ours: object, theirs: object) -> None:
        description = f"{what}: {data.hex()}\n  ours:   {ours}\n  theirs: {theirs}"
        self.differences.append(description[:MAX_DIFFERENCE_LENGTH])


class CrateComparer:
    """Runs each version of the crate in a subprocess (an ``Oracle``), and compares its results with ours."""

    def __init__(self) -> None:
        self.oracles = {version: Oracle(version, reencode=True) for version in (NEWEST, "0.11")}

    def __enter__(self) -> CrateComparer:
        return self

    def __exit__(self, *exc: object) -> None:
        for oracle in self.oracles.values():
            oracle.__exit__(*exc)

    def compare_batch(self, messages: list[bytes], tally: Tally) -> None:
        """Run the messages through all the decoders, and record the results in ``tally``."""
        results = []
        for data in messages:
            tally.inputs += 1
            tally.protocol_versions[VERSION_NAMES.get(data[VERSION_BYTE], "unknown")] += 1
            if len(data) > MAX_DATAGRAM:
                tally.outcomes["too large for a datagram"] += 1
                continue
            ours = try_decode(data)
            tally.outcomes["taken" if isinstance(ours, Decoded) else ours.code] += 1
            if not (isinstance(ours, DecodeError) and ours.code == "stream-limit"):
                results.append((data, ours))
        self._compare(NEWEST, results, tally)
        self._compare("0.11", [(data, ours) for data, ours in results if data[VERSION_BYTE] not in AFTER_V0], tally)

    def _compare(self, version: str, results: list[tuple[bytes, Decoded | DecodeError]], tally: Tally) -> None:
        answers = self.oracles[version].ask([data for data, _ in results])
        for (data, ours), answer in zip(results, answers, strict=True):
            assert answer.get("asked", True), answer
            tally.compared[version] += 1
            if isinstance(ours, DecodeError):
                self._compare_error(version, data, ours, answer, tally)
            else:
                self._compare_values(version, data, ours, answer, tally)

    def _compare_error(
        self, version: str, data: bytes, ours: DecodeError, answer: dict[str, Any], tally: Tally
    ) -> None:
        if answer["ok"]:
            tally.add_difference(f"{version} accepts a message that we reject", data, ours, answer["debug"])
            return
        crate_error = answer.get("error") or answer.get("panic") or ""
        if not any(matches_crate_error(code, crate_error) for code in codes_that_a_node_may_report(ours)):
            tally.add_difference(f"{version} reports a different error", data, ours, answer)

    def _compare_values(self, version: str, data: bytes, ours: Decoded, answer: dict[str, Any], tally: Tally) -> None:
        if not answer["ok"]:
            tally.add_difference(f"{version} rejects a message that we accept", data, ours.message, answer)
            return
        text = answer["debug"]
        if version == "0.11":  # this release has no envelope around its messages
            text = f"ChitchatEnvelope {{ version: V0, message: {text} }}"
        try:
            their_values = debug_text.parse(text)
            our_values = debug_text.to_debug_form(ours.message.as_dict())
        except ValueError as error:
            tally.add_difference(f"can't compare the values with {version} ({error})", data, ours.message, text)
            return
        if our_values != their_values:
            tally.add_difference(f"{version} decodes different values", data, our_values, their_values)
        elif answer["hex"] is not None:
            tally.reencoded[version] += 1
            our_hex = encode(normalize(ours.message)).hex()
            if our_hex != answer["hex"]:
                tally.add_difference(f"{version} encodes different bytes (see normalize)", data, our_hex, answer["hex"])


def compare_seed(seed: int, count: int) -> Tally:
    """Compare the decoders on the first ``count`` mutated messages that a seed produces."""
    messages = (data for _strategy, data in islice(Mutator(seed), count))
    tally = Tally()
    with CrateComparer() as comparer:
        while batch := list(islice(messages, BATCH_SIZE)):
            comparer.compare_batch(batch, tally)
    return tally


def compare_seeds(seeds: Sequence[int], count: int) -> Tally:
    """Compare the decoders on ``count`` mutated messages per seed, using one process per seed."""
    total = Tally()
    with ProcessPoolExecutor(len(seeds)) as pool:
        for tally in pool.map(compare_seed, seeds, [count] * len(seeds)):
            total.merge(tally)
    return total


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--count", type=int, default=1_000_000, help="the total number of inputs")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--jobs", type=int, default=1, help="the number of processes, which use consecutive seeds")
    options = parser.parse_args()
    try:
        peer_program()
    except NoPeer as error:
        sys.exit(str(error))
    seeds = range(options.seed, options.seed + options.jobs)
    started = time.perf_counter()
    tally = compare_seeds(seeds, options.count // options.jobs)
    seconds = time.perf_counter() - started
    for difference in tally.differences[:MAX_DIFFERENCES_SHOWN]:
        print(difference)
    print(
        f"seed {', '.join(map(str, seeds))}: {tally.inputs:,} inputs in {seconds:.0f} s, "
        f"{tally.inputs / seconds:,.0f} per second: {len(tally.differences)} differences"
    )
    # List even the versions that no input had, since finding no differences says nothing about them.
    for version in (*VERSION_NAMES.values(), "unknown"):
        print(f"  protocol version {version}: tried {tally.protocol_versions[version]:,} inputs")
    for version, count in tally.compared.items():
        print(f"  chitchat {version}: compared {count:,} inputs, and re-encoded {tally.reencoded[version]:,} of them")
    for outcome, count in tally.outcomes.most_common():
        print(f"  {outcome:<26} {count:>9,}")
    return 1 if tally.differences else 0


if __name__ == "__main__":
    sys.exit(main())
