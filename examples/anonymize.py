# SPDX-License-Identifier: GPL-2.0-or-later
"""Write a new capture in which cluster_ids, node_ids, keys, values and IP addresses are replaced by aliases.

    python examples/anonymize.py gossip.pcapng -o public.pcapng [--keep readiness]

No frame is copied: each message is decoded and built again. Times, ports, lengths and the messages' numbers stay.
docs/recipes.md says what the result still reveals. The printed list of aliases is private.
"""

from __future__ import annotations

import argparse
import sys
from collections import defaultdict
from collections.abc import Collection
from ipaddress import IPv4Address, IPv6Address, ip_address
from pathlib import Path
from typing import Any

from msgspec.structs import asdict

from scapy_chitchat import CaptureError, encode, read_messages, sent_messages
from scapy_chitchat.capture import Counters
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.net.packets import Endpoints

PREFIXES = {"cluster_id": "cluster", "node_id": "node", "key": "k", "value": "v"}
LARGEST_PAYLOAD = {4: 65_507, 6: 65_527}


class Aliases:
    """Gives the same text or address the same alias each time. Aliases are counted, so they cannot be reversed."""

    def __init__(self, kept_keys: Collection[str]) -> None:
        self.kept_keys = kept_keys
        self.given: dict[str, dict[str, str]] = defaultdict(dict)

    def text(self, field: str, text: str) -> str:
        """Return an alias that is padded to the length of the text, so that a large digest stays large."""
        given = self.given[field]
        return text and given.setdefault(text, f"{PREFIXES[field]}{len(given) + 1}".ljust(len(text.encode()), "_"))

    def ip(self, text: str) -> str:
        """Return another address of the same kind, because `diagnose` reports nodes that advertise the wrong kind."""
        ip = ip_address(text)
        if isinstance(ip, IPv6Address) and ip.ipv4_mapped:
            return f"::ffff:{self.ip(str(ip.ipv4_mapped))}"
        if ip.is_unspecified or text == "::1":
            return text
        if isinstance(ip, IPv4Address):
            first = "127.198.0.1" if ip.is_loopback else "239.198.0.1" if ip.is_multicast else "198.18.0.1"
        else:
            first = "ff0e::db8:0:1" if ip.is_multicast else "2001:db8::1"
        given = self.given["ip"]
        return given.setdefault(text, str(ip_address(first) + len(given)))

    def record(self, record: Any) -> Any:
        """Return a message, digest entry or operation with aliases. A text field that is unknown here is an error."""
        fields = asdict(record)
        kept = ("type", "status", *(("key", "value") if fields.get("key") in self.kept_keys else ()))
        for name, value in fields.items():
            if name == "digest":
                fields[name] = tuple(sorted(map(self.record, value), key=digest_order))
            elif name == "delta":
                fields[name] = tuple(map(self.record, value))
            elif name == "gossip_advertise_addr":
                ip = self.ip(record.ip)
                fields[name] = f"[{ip}]:{record.port}" if ":" in ip else f"{ip}:{record.port}"
            elif isinstance(value, str) and name not in kept:
                fields[name] = self.text(name, value)
        return type(record)(**fields)


def digest_order(entry: Any) -> tuple[str, int, int, int, int]:
    """Return the key by which nodes sort a digest."""
    ip = ip_address(entry.ip)
    return entry.node_id, entry.generation_id, ip.version, int(ip), entry.port


def anonymize(captures: list[str], writer: CaptureWriter, aliases: Aliases) -> str:
    """Write the rebuilt messages of the captures. Return a line that counts what was written and dropped."""
    counters, written, dropped = Counters(), 0, 0
    for captured in sent_messages(read_messages(captures, counters=counters)):
        old = captured.datagram
        data = encode(aliases.record(captured.message)) if captured.message else b""
        if 0 < len(data) <= LARGEST_PAYLOAD[ip_address(old.source).version]:
            ends = Endpoints(aliases.ip(old.source), old.source_port, aliases.ip(old.destination), old.destination_port)
            writer.datagram(ends, data, captured.nanoseconds)
            written += 1
        else:
            dropped += 1
    return (
        f"Wrote {written:,} messages. Dropped {dropped:,} that could not be rebuilt, "
        f"{counters.incomplete:,} with missing fragments, and {counters.other:,} other datagrams."
    )


def main() -> None:
    """Write the new capture, and print the aliases of the nodes."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("captures", nargs="+", metavar="CAPTURE")
    parser.add_argument("-o", dest="output", type=Path, required=True, help="the new capture, which must not exist")
    parser.add_argument("--keep", action="append", default=[], metavar="KEY", help="publish this key and its values")
    arguments = parser.parse_args()
    aliases = Aliases(arguments.keep)
    try:
        with arguments.output.open("xb") as file, CaptureWriter(file) as writer:  # "x" never overwrites a file
            counts = anonymize(arguments.captures, writer, aliases)
    except CaptureError as error:
        arguments.output.unlink()
        sys.exit(f"{error}\nNothing was written.")
    except OSError as error:
        sys.exit(str(error))
    for node_id, alias in aliases.given["node_id"].items():
        print(f"{alias.rstrip('_')} is {node_id!r}")
    print(counts)


if __name__ == "__main__":
    main()
