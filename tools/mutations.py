# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks the fast codec and the Scapy layers against real messages that have been damaged at random.

    python -m tools.mutations --count 1000000 --seed 1

Each input goes through ``decode``, ``findings`` and the layers. The check fails if any of them raises something other
than a DecodeError, or if the layers disagree with ``decode``. It also fails if one input takes ten seconds of CPU time,
or if memory use grows by 200 MB over the whole run.
"""

from __future__ import annotations

import argparse
import sys
import time
from collections import Counter
from typing import Any

from scapy.packet import Packet

from scapy_chitchat import (
    Chitchat,
    DecodeError,
    Malformed,
    decode,
    findings,
)
from tests.support.mutator import Mutator


def check(data: bytes) -> str:
    """Run one input. Gives the outcome; raises AssertionError where records and layers disagree."""
    started = time.process_time()
    found = findings(data)
    pkt = Chitchat(data)
    if data:
        assert bytes(pkt) == data, "the layers do not build what they dissected"
    message, outcome = outcome_of(data)
    if message is None:
        assert [each.code for each in found] == [outcome]
        if Malformed in pkt and "stream-limit" not in (outcome, *trouble_codes(pkt)):
            assert pkt[Malformed].code == outcome, "the layers and the records name different errors"
    else:
        assert not any(each.severity == "error" for each in found)
        compare(message, pkt)
    assert time.process_time() - started < 10, "took more than ten seconds of CPU time"
    return outcome


def trouble_codes(pkt: Packet) -> list[str]:
    """Return the code of the first error in each layer of a message."""
    return [layer.trouble.code for layer in pkt.iterpayloads() if getattr(layer, "trouble", None)]


def outcome_of(data: bytes) -> tuple[Any, str]:
    """The message and ``taken``, or None and the code of the refusal."""
    try:
        return decode(data), "taken"
    except DecodeError as error:
        return None, error.code


def compare(message: Any, pkt: Packet) -> None:
    """The record of a message and its packet must say the same."""
    assert (message.version, message.type) == (pkt.version, pkt.get_field("type").i2repr(pkt, pkt.type))
    body = pkt.payload
    if hasattr(message, "cluster_id"):
        assert message.cluster_id == body.cluster_id
    for name in ("digest", "delta"):
        records = getattr(message, name, ())
        packets = body.getfieldval(name) if records else ()
        if body.trouble and body.trouble.code == "stream-limit":
            continue  # the layers stop earlier: a packet takes many times the memory of a record
        assert len(records) == len(packets)
        for record, packet in zip(records, packets, strict=True):
            compare_item(record, packet)


def compare_item(record: Any, packet: Packet) -> None:
    """A record of an item and its packet must say the same."""
    carried = {"node_id", "generation_id"} - set(packet.fieldtype)
    for name in set(record.__struct_fields__) - carried:
        value = getattr(record, name)
        shown = packet.get_field("status").i2repr(packet, packet.status) if name == "status" else getattr(packet, name)
        assert value == shown, name


def run(count: int, seed: int, *, show: bool = False) -> Counter[tuple[str, str]]:
    """Check ``count`` inputs. Gives how often each strategy had each outcome."""
    outcomes: Counter[tuple[str, str]] = Counter()
    import resource  # not on Windows, where the tests import this module

    before = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    for index, (strategy, data) in enumerate(Mutator(seed)):
        if index == count:
            break
        try:
            outcomes[strategy, check(data)] += 1
        except Exception:
            print(f"seed {seed}, input {index}, {strategy}: {data.hex()}", file=sys.stderr)
            raise
        if show and index % 10_000 == 0:
            print(f"\r{index:,} ", end="", file=sys.stderr, flush=True)
    grown = (resource.getrusage(resource.RUSAGE_SELF).ru_maxrss - before) / 1024
    assert grown < 200, f"memory grew by {grown:.0f} MB"
    return outcomes


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--count", type=int, default=1_000_000)
    parser.add_argument("--seed", type=int, default=1)
    options = parser.parse_args()
    started = time.perf_counter()
    outcomes = run(options.count, options.seed, show=True)
    seconds = time.perf_counter() - started
    print(f"\rseed {options.seed}: {options.count:,} inputs in {seconds:.0f} s, no disagreement")
    for strategy in sorted({name for name, _ in outcomes}):
        of_this = {outcome: n for (name, outcome), n in outcomes.items() if name == strategy}
        total, taken = sum(of_this.values()), of_this.pop("taken", 0)
        worst = ", ".join(f"{outcome} {n:,}" for outcome, n in Counter(of_this).most_common(5))
        print(f"  {strategy:<12} {total:>9,}  taken {taken / total:5.0%}  {worst}")


if __name__ == "__main__":
    main()
