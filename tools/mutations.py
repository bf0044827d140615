# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks the fast codec and the Scapy layers against real messages that have been damaged at random.

    python -m tools.mutations --count 1000000 --seed 1

Each input goes through ``decode``, ``findings`` and the layers. The check fails if any of them raises something other
than a DecodeError, or if the layers disagree with ``decode``. It also fails if one input takes ten seconds of CPU time,
or if memory use grows by 200 MB over the whole run.
"""

import argparse
import sys
import time
from collections import Counter
from itertools import islice
from typing import Any
lazy import resource  # Windows doesn't have it, and the tests import this file there too

from msgspec import UNSET
from scapy.packet import Packet

from scapy_chitchat import Chitchat, DecodeError, Malformed, Message, decode, findings
from tests.support.mutator import Mutator

MAX_CPU_SECONDS = 10
MAX_GROWTH_MEGABYTES = 200
PROGRESS_INTERVAL = 10_000
ACCEPTED = "taken"
"""The outcome of a valid input. For an invalid one, the outcome is its error code."""


def check_input(data: bytes) -> str:
    """Assert that ``decode``, ``findings`` and the layers agree on one input, and return its outcome."""
    started = time.process_time()
    reported = findings(data)
    packet = Chitchat(data)
    if data:
        assert bytes(packet) == data, "rebuilding the dissected packet gives different bytes"
    try:
        message = decode(data)
    except DecodeError as error:
        outcome = error.code
        assert [finding.code for finding in reported] == [outcome]
        hit_limit = "stream-limit" in (outcome, *layer_error_codes(packet))
        if Malformed in packet and not hit_limit:
            assert packet[Malformed].code == outcome, "the layers and decode() report different errors"
    else:
        outcome = ACCEPTED
        assert not any(finding.severity == "error" for finding in reported)
        assert_same_message(message, packet)
    assert time.process_time() - started < MAX_CPU_SECONDS, f"took more than {MAX_CPU_SECONDS} s of CPU time"
    return outcome


def layer_error_codes(packet: Packet) -> list[str]:
    """Return the code of the first error in each layer of a message."""
    return [layer.trouble.code for layer in packet.iterpayloads() if getattr(layer, "trouble", None)]


def displayed_value(packet: Packet, name: str) -> str:
    """Return a field's value as Scapy displays it. For an enum, this is the name rather than the number."""
    return packet.get_field(name).i2repr(packet, getattr(packet, name))


def assert_same_message(message: Message, packet: Packet) -> None:
    """Assert that the record from ``decode`` has the same contents as the Scapy packet."""
    assert message.version == packet.version
    assert message.type == displayed_value(packet, "type")
    body = packet.payload
    if hasattr(message, "cluster_id"):
        assert message.cluster_id == body.cluster_id
    for name in ("digest", "delta"):
        records = getattr(message, name, ())
        items = body.getfieldval(name) if records else ()
        if body.trouble and body.trouble.code == "stream-limit":
            continue  # the layers have a lower limit, because packets need far more memory than records
        assert len(records) == len(items)
        for record, item in zip(records, items, strict=True):
            assert_same_item(record, item)


def assert_same_item(record: Any, packet: Packet) -> None:
    """Assert that a digest entry or a delta operation has the same values as a record and as a Scapy packet."""
    # An operation's record also says which member it belongs to, even if that isn't part of it on the wire.
    record_only_fields = {"node_id", "generation_id"} - set(packet.fieldtype)
    for name in set(record.__struct_fields__) - record_only_fields:
        packet_value = displayed_value(packet, name) if name == "status" else getattr(packet, name)
        # If the message's protocol version doesn't have a field, it's UNSET in the record and None in the packet.
        record_value = None if getattr(record, name) is UNSET else getattr(record, name)
        assert record_value == packet_value, name


def run(count: int, seed: int, *, show_progress: bool = False) -> Counter[tuple[str, str]]:
    """Check ``count`` inputs, and return how often each pair of mutation strategy and outcome occurred."""
    outcomes: Counter[tuple[str, str]] = Counter()
    kilobytes_before = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    for index, (strategy, data) in enumerate(islice(Mutator(seed), count)):
        try:
            outcomes[strategy, check_input(data)] += 1
        except Exception:
            print(f"seed {seed}, input {index}, {strategy}: {data.hex()}", file=sys.stderr)
            raise
        if show_progress and index % PROGRESS_INTERVAL == 0:
            print(f"\r{index:,} ", end="", file=sys.stderr, flush=True)
    growth = (resource.getrusage(resource.RUSAGE_SELF).ru_maxrss - kilobytes_before) / 1024
    assert growth < MAX_GROWTH_MEGABYTES, f"memory use grew by {growth:.0f} MB"
    return outcomes


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--count", type=int, default=1_000_000, help="the number of inputs")
    parser.add_argument("--seed", type=int, default=1)
    options = parser.parse_args()
    started = time.perf_counter()
    outcomes = run(options.count, options.seed, show_progress=True)
    seconds = time.perf_counter() - started
    print(f"\rseed {options.seed}: {options.count:,} inputs in {seconds:.0f} s, no disagreement")
    for strategy in sorted({name for name, _ in outcomes}):
        counts = Counter({outcome: count for (name, outcome), count in outcomes.items() if name == strategy})
        total = counts.total()
        accepted = counts.pop(ACCEPTED, 0)
        common_errors = ", ".join(f"{code} {count:,}" for code, count in counts.most_common(5))
        print(f"  {strategy:<20} {total:>9,}  accepted {accepted / total:5.0%}  {common_errors}")


if __name__ == "__main__":
    main()
