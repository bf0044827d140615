# SPDX-License-Identifier: GPL-2.0-or-later
"""Counts how many of Scapy's built-in layers we can translate into Wireshark dissectors, for docs/dissectors.md.

    python -m benchmarks.stock_layers [--every N] [--check MESSAGES] [--batch 60] [--only TEXT] [--reasons 20]

This prints how many layers translate completely, partly or not at all, followed by the most common reasons.

With --check, it also runs each dissector in tshark on sample messages, and compares every field with what Scapy
decodes. The exit code is 1 if a field differs, or if a layer crashes the translator.
"""

import argparse
import importlib
import logging
import pkgutil
import random
import subprocess
import sys
import tempfile
import time
import warnings
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path

import scapy.all
import scapy.contrib
import scapy.layers
from scapy.config import conf
from scapy.packet import Packet, fuzz

from scapy_chitchat.wireshark.translator.dissector import Ports, StockDissector
from scapy_chitchat.wireshark.translator.tracing import UnreadableError
from tests.support.capture_files import write_datagrams
from tests.support.field_comparison import TsharkField, field_differences, field_types, scapy_fields, tshark_fields

FIRST_PORT = 20000
MAX_MESSAGE_SIZE = 1400


def all_layers() -> list[type[Packet]]:
    """Import as many of Scapy's modules as possible, and return the layers that they define."""
    warnings.simplefilter("ignore")
    logging.disable(logging.CRITICAL)
    for package in (scapy.layers, scapy.contrib):
        for module in pkgutil.walk_packages(package.__path__, f"{package.__name__}."):
            try:
                importlib.import_module(module.name)
            except Exception as error:
                print(f"can't import {module.name}: {type(error).__name__}: {error}")
    return [layer for layer in conf.layers if layer.__module__.startswith("scapy.")]


def full_name(layer: type[Packet]) -> str:
    return f"{layer.__module__}:{layer.__name__}"


@dataclass
class TranslationStats:
    """How many layers had each result, why some couldn't be fully translated, and which crashed the translator."""

    results: Counter[str] = field(default_factory=Counter)
    reasons: Counter[str] = field(default_factory=Counter)
    crashes: list[str] = field(default_factory=list)


def try_translate(layer: type[Packet], stats: TranslationStats) -> bool:
    """Translate a layer on its own, record the result in ``stats``, and return whether we got a dissector."""
    try:
        dissector = StockDissector(layer, "stock")
        if layer in dissector.layers:
            dissector.write_layer(layer)
    except UnreadableError as error:
        stats.results["unsupported"] += 1
        stats.reasons[f"unsupported: {error}"] += 1
        return False
    except Exception as error:
        stats.results["crashed"] += 1
        stats.crashes.append(f"{full_name(layer)}: {type(error).__name__}: {error}")
        return False

    notes = [note for note in dissector.notes if note.layer is layer]
    if not notes:
        stats.results["complete"] += 1
    elif any(note.ends for note in notes):
        stats.results["stops early"] += 1
    else:
        stats.results["some fields as raw bytes"] += 1
    for note in notes:
        effect = "stops early" if note.ends else "raw bytes"
        reason = note.reason if note.field else f"payload {note.reason}"
        stats.reasons[f"{effect}: {reason}"] += 1
    return True


def sample_messages(layer: type[Packet], count: int) -> Iterator[bytes]:
    """Yield a layer's default message, followed by a mix of messages with random field values and random bytes."""
    rng = random.Random(layer.__name__)
    random.seed(layer.__name__)  # Scapy's fuzz() uses the global generator
    for index in range(count):
        if index % 3 == 2:
            yield rng.randbytes(rng.randrange(1, 200))
            continue
        try:
            packet = layer() if index == 0 else fuzz(layer())
            yield bytes(packet)[:MAX_MESSAGE_SIZE]
        except Exception:  # Scapy can't build every layer from arbitrary values
            yield rng.randbytes(60)


def check_batch(layers: Sequence[type[Packet]], count: int, folder: Path, verdicts: Counter[str]) -> Iterator[str]:
    """Run ``count`` messages per layer through a single tshark, and yield its errors and its differences from Scapy."""
    merged_capture = folder / "all.pcap"
    command = ["tshark", "-r", str(merged_capture), "-T", "pdml"]
    captures, samples, types_by_protocol = [], [], {}
    for index, layer in enumerate(layers):
        protocol, port = f"stock{index}", FIRST_PORT + index
        dissector = StockDissector(layer, protocol)
        dissector.write_layers()
        script = folder / f"{protocol}.lua"
        script.write_text(dissector.text("a benchmark", Ports([port])))
        command += ["-X", f"lua_script:{script}"]
        types_by_protocol[protocol] = field_types(dissector)
        messages = [data for data in sample_messages(layer, count) if data]
        captures.append(write_datagrams(folder / f"{protocol}.pcap", messages, port=port))
        samples += [(layer, protocol, data) for data in messages]

    subprocess.run(["mergecap", "-a", "-F", "pcap", "-w", merged_capture, *captures], check=True)
    tshark = subprocess.run(command, capture_output=True, text=True, errors="replace")
    for line in tshark.stderr.splitlines():
        if "could be danger" not in line:  # tshark's warning about running as root
            yield f"tshark: {line}"
    fields_by_frame = tshark_fields(tshark.stdout, types_by_protocol)
    for frame, (layer, protocol, data) in enumerate(samples, start=1):
        yield from compare_message(layer, protocol, data, fields_by_frame.get(frame, []), verdicts)


def compare_message(
    layer: type[Packet], protocol: str, data: bytes, shown_fields: list[TsharkField], verdicts: Counter[str]
) -> Iterator[str]:
    """Compare tshark's fields for one message with Scapy's. Count the verdict, and yield the first difference."""
    expected_fields = scapy_fields(layer, data)
    if expected_fields is None:
        verdicts["Scapy can't decode it"] += 1
    elif any(shown.name == f"{protocol}.too_short" for shown in shown_fields):
        verdicts["truncated"] += 1
    elif difference := next(field_differences(protocol, expected_fields, shown_fields), None):
        verdicts["different"] += 1
        yield f"{full_name(layer)} {data[:40].hex()}: {difference}"
    else:
        verdicts["same"] += 1


def check_layers(layers: Sequence[type[Packet]], count: int, batch_size: int) -> int:
    """Compare each layer's dissector with Scapy on ``count`` messages. Print the problems, and return their number."""
    verdicts: Counter[str] = Counter()
    problems = 0
    for start in range(0, len(layers), batch_size):
        batch = layers[start : start + batch_size]
        with tempfile.TemporaryDirectory() as folder:
            for problem in check_batch(batch, count, Path(folder), verdicts):
                problems += 1
                print(problem, flush=True)
        print(f"{start + len(batch)} layers compared:", dict(verdicts), file=sys.stderr)
    print("messages:", dict(verdicts))
    return problems


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--every", type=int, default=1, help="only try every Nth layer")
    parser.add_argument("--check", type=int, default=0, help="compare with Scapy on this many messages per layer")
    parser.add_argument("--batch", type=int, default=60, help="how many dissectors to load into each tshark")
    parser.add_argument("--only", default="", help="only try layers whose MODULE:NAME contains this string")
    parser.add_argument("--reasons", type=int, default=20, help="how many reasons to print")
    options = parser.parse_args(arguments)
    layers = [layer for layer in all_layers() if options.only in full_name(layer)][:: options.every]

    started = time.process_time()
    stats = TranslationStats()
    translated = [layer for layer in layers if try_translate(layer, stats)]
    modules = {layer.__module__ for layer in layers}
    print(f"{len(layers)} layers in {len(modules)} modules:", dict(stats.results))
    print(f"{time.process_time() - started:.0f} s of CPU time")
    for reason, count in stats.reasons.most_common(options.reasons):
        print(f"{count:6} {reason}")
    problems = check_layers(translated, options.check, options.batch) if options.check else 0
    print(*stats.crashes, sep="\n")
    return 1 if problems or stats.crashes else 0


if __name__ == "__main__":
    sys.exit(main())
