# SPDX-License-Identifier: GPL-2.0-or-later
"""Anonymize a capture by replacing its cluster_ids, node_ids, keys, values and IP addresses with aliases.

    python examples/anonymize.py gossip.pcapng -o public.pcapng [--keep readiness]

Every message is rebuilt from scratch, but timestamps, ports, lengths, heartbeats and versions are preserved. Before you
publish the result, read what it still reveals in docs/anonymizing.md. Keep the printed list of aliases private. With
-o -, that list goes to standard error.
"""

from __future__ import annotations

import argparse
import os
import random
import string
import sys
import zlib
from bisect import bisect_left
from collections.abc import Collection, Iterable
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address, ip_address
from pkgutil import resolve_name
from typing import Any

from msgspec.structs import asdict

from scapy_chitchat import CaptureError, Message, encode, read_messages, sent_messages
from scapy_chitchat.capture import Counters, expand, notes
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.net.packets import Endpoints

PREFIXES = {"value": "v", "key": "k", "cluster_id": "cluster", "node_id": "node"}
LARGEST_PAYLOAD = {4: 65_507, 6: 65_527}
NOISE = string.ascii_letters + string.digits + string.punctuation


class Aliases:
    """Assigns each string or address a stable alias. Aliases are numbered in order, so they can't be reversed."""

    def __init__(self, kept_keys: Collection[str]) -> None:
        self.kept_keys = kept_keys
        self.unused_keys = set(kept_keys)
        self.given: dict[str, dict[str, str]] = {field: {} for field in ("ip", *PREFIXES)}
        self._new: list[tuple[str, str]] = []
        """The keys and values first seen in the current message, as (field, string) pairs."""

    def rebuilt(self, message: Message, size: int) -> bytes:
        """Encode a message with aliases, adding random padding to new keys and values to keep it near ``size``."""
        self._new.clear()
        data = encode(self.record(message))
        paddings = [(field, text, self.given[field][text].rstrip("_")) for field, text in self._new]
        noise = "".join(random.choices(NOISE, k=sum(len(text.encode()) for _, text in self._new)))

        def with_noise(percent: int) -> bytes:
            """Encode the message, padding each new string with ``percent`` % of its compressed size in random text."""
            at = 0
            for field, text, name in paddings:
                length = len(text.encode())
                count = len(zlib.compress(text.encode())) * percent // 100
                padding = f"_{noise[at : at + count]}".ljust(length, "_")
                self.given[field][text] = name + padding[: max(length - len(name), 0)]
                at += length
            return encode(self.record(message))

        if paddings and len(data) < size:
            too_much = bisect_left(range(150), size + 1, lo=1, key=lambda percent: len(with_noise(percent)))
            return with_noise(too_much - 1)
        return data

    def text(self, field: str, text: str) -> str:
        """Return a string's alias, padded to the original length so that a large digest stays large."""
        given = self.given.setdefault(field, {})
        if text and text not in given:
            given[text] = f"{PREFIXES.get(field, 'text')}{len(given) + 1}".ljust(len(text.encode()), "_")
            self._new += [(field, text)] if field in ("key", "value") else []
        return text and given[text]

    def ip(self, text: str) -> str:
        """Return an alias of the same kind, such as loopback, since `diagnose` checks what kind a node advertises."""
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
        """Return an anonymized message, digest entry or operation. Even unknown string fields get an alias."""
        fields = asdict(record)
        self.unused_keys.discard(fields.get("key", ""))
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
    """Return the sort key that nodes use for digest entries."""
    ip = ip_address(entry.ip)
    return entry.node_id, entry.generation_id, ip.version, int(ip), entry.port


def anonymize(messages: Iterable[Any], writer: CaptureWriter, aliases: Aliases) -> int:
    """Write the anonymized messages, and return how many were dropped because they couldn't be rebuilt."""
    dropped = 0
    for captured in sent_messages(messages):
        old = captured.datagram
        data = aliases.rebuilt(captured.message, len(old.data)) if captured.message else b""
        if 0 < len(data) <= LARGEST_PAYLOAD[ip_address(old.source).version]:
            ends = Endpoints(aliases.ip(old.source), old.source_port, aliases.ip(old.destination), old.destination_port)
            writer.datagram(ends, data, captured.nanoseconds)
        else:
            dropped += 1
    return dropped


def parse_arguments() -> argparse.Namespace:
    """Parse the command line. Exit if the output would overwrite a file or be mixed with the private alias list."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("captures", nargs="+", metavar="CAPTURE", help="a file, a folder, or - for standard input")
    parser.add_argument("-o", dest="output", required=True, help="a new file, or - for standard output")
    parser.add_argument("--keep", action="append", default=[], metavar="KEY", help="publish this key and its values")
    parser.add_argument("--port", action="append", type=int, help="as in scapy-chitchat read")
    wrapped = parser.add_mutually_exclusive_group()
    wrapped.add_argument("--skip-bytes", type=int, default=0, metavar="N", help="as in scapy-chitchat read")
    wrapped.add_argument("--unwrap", metavar="MODULE:FUNCTION", help="as in scapy-chitchat read")
    arguments = parser.parse_args()
    if arguments.output == "-":
        if os.path.sameopenfile(sys.stdout.fileno(), sys.stderr.fileno()):
            sys.exit("Standard error gets the private list of aliases: redirect only standard output, with > FILE.")
    elif os.path.lexists(arguments.output):
        sys.exit(f"{arguments.output} exists: name a new file, or - for standard output.")
    sys.path.append(os.getcwd())
    try:
        arguments.unwrap = arguments.unwrap and resolve_name(arguments.unwrap)
    except (ImportError, AttributeError, ValueError) as error:
        sys.exit(f"--unwrap {arguments.unwrap}: {error}")
    return arguments


def main() -> None:
    """Write the anonymized capture and print the aliases. Exit with code 1 if anything went wrong."""
    arguments = parse_arguments()
    aliases, counters, troubles = Aliases(arguments.keep), Counters(), list[object]()
    try:
        messages = read_messages(
            expand(arguments.captures),
            arguments.port,
            counters=counters,
            unwrap=arguments.unwrap,
            skip_bytes=arguments.skip_bytes,
            on_error=troubles.append,
        )
        with CaptureWriter(arguments.output) as writer:  # with -o -, this redirects print() to standard error
            dropped = anonymize(messages, writer, aliases)
    except (CaptureError, OSError) as error:
        sys.exit(str(error))
    for field, given in aliases.given.items():
        for text, alias in given.items():
            print(f"{alias if field == 'ip' else alias.partition('_')[0]} is {text!r}")
    print(f"Messages written: {writer.packets:,}. Dropped, because they could not be rebuilt: {dropped:,}.")
    for note in notes(counters):
        print(note)
    if not writer.packets:
        troubles.append("No message could be rebuilt, so nothing was written.")
        if arguments.output != "-":
            with suppress(FileNotFoundError):
                os.unlink(arguments.output)
    else:
        troubles += [f"--keep {key}: no message has this key." for key in sorted(aliases.unused_keys)]
    if troubles:
        sys.exit("\n".join(map(str, troubles)))


if __name__ == "__main__":
    main()
