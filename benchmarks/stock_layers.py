# SPDX-License-Identifier: GPL-2.0-or-later
"""How many of Scapy's own layers the generator makes a dissector for, and whether those read what Scapy reads.

    python -m benchmarks.stock_layers [--every N] [--check MESSAGES] [--batch 60] [--only TEXT] [--reasons 20]

Counts the layers of every module of Scapy that can be imported: read whole, read with some fields as bytes, read up to
a field, refused (with the reasons), crashed. With --check each dissector is run in tshark on messages of its layer: as
Scapy builds it, with random values, and random bytes; each leaf is compared with what Scapy reads. Exits with 1 where a
layer crashes the generator, or a dissector shows anything otherwise.
"""

from __future__ import annotations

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


def all_layers() -> list[type[Packet]]:
    """Every layer that Scapy brings, after importing all its modules that can be imported here."""
    warnings.simplefilter("ignore")
    logging.disable(logging.CRITICAL)
    for package in (scapy.layers, scapy.contrib):
        for module in pkgutil.walk_packages(package.__path__, f"{package.__name__}."):
            try:
                importlib.import_module(module.name)
            except Exception as error:
                print(f"left out: {module.name}: {type(error).__name__}: {error}")
    return [layer for layer in conf.layers if layer.__module__.startswith("scapy.")]


@dataclass
class Count:
    """What became of the layers."""

    results: Counter[str] = field(default_factory=Counter)
    reasons: Counter[str] = field(default_factory=Counter)
    crashes: list[str] = field(default_factory=list)


def take(layer: type[Packet], count: Count) -> StockDissector | None:
    """The dissector of one layer, without the layers around it; None where it is refused."""
    try:
        made = StockDissector(layer, "stock")
        if layer in made.layers:
            made.write_layer(layer)
    except UnreadableError as error:
        count.results["refused"] += 1
        count.reasons[f"refused: {error}"] += 1
        return None
    except Exception as error:
        count.results["crashed"] += 1
        count.crashes.append(f"{layer.__module__}:{layer.__name__}: {type(error).__name__}: {error}")
        return None
    notes = [note for note in made.notes if note.layer is layer]
    ends = any(note.ends for note in notes)
    count.results["up to a field" if ends else "some fields as bytes" if notes else "whole"] += 1
    for note in notes:
        count.reasons[f"{'ends' if note.ends else 'bytes'}: {'' if note.field else 'payload '}{note.reason}"] += 1
    return made


# --- compared with Scapy ---


def messages(layer: type[Packet], number: int) -> Iterator[bytes]:
    """Messages of a layer: as Scapy builds it, then with random values, and every third of random bytes."""
    generator = random.Random(layer.__name__)
    random.seed(layer.__name__)
    for index in range(number):
        try:
            data = generator.randbytes(generator.randrange(1, 200)) if index % 3 == 2 else b""
            yield data or bytes(fuzz(layer()) if index else layer())[:1400]
        except Exception:
            yield generator.randbytes(60)


def check(layers: Sequence[type[Packet]], number: int, folder: Path, verdicts: Counter[str]) -> Iterator[str]:
    """What the dissectors of some layers show otherwise than Scapy reads it."""
    scripts: list[Path] = []
    sent: list[list[bytes]] = []
    forms: dict[str, dict[str, str]] = {}
    for index, layer in enumerate(layers):
        made = StockDissector(layer, f"stock{index}")
        made.write_layers()
        script = folder / f"stock{index}.lua"
        script.write_text(made.text("a benchmark", Ports([FIRST_PORT + index])))
        scripts.append(script)
        forms[f"stock{index}"] = field_types(made)
        sent.append([data for data in messages(layer, number) if data])
    captures = [
        write_datagrams(folder / f"stock{index}.pcap", each, port=FIRST_PORT + index) for index, each in enumerate(sent)
    ]
    subprocess.run(["mergecap", "-a", "-F", "pcap", "-w", folder / "all.pcap", *captures], check=True)
    options = [word for script in scripts for word in ("-X", f"lua_script:{script}")]
    command = ["tshark", *options, "-r", str(folder / "all.pcap"), "-T", "pdml"]
    ran = subprocess.run(command, capture_output=True, text=True, errors="replace")
    yield from (f"tshark: {line}" for line in ran.stderr.splitlines() if "could be danger" not in line)
    leaves, frame = tshark_fields(ran.stdout, forms), 0
    for index, layer in enumerate(layers):
        for data in sent[index]:
            frame += 1
            yield from compare(layer, f"stock{index}", data, leaves.get(frame, []), verdicts)


def compare(
    layer: type[Packet], name: str, data: bytes, leaves: list[TsharkField], verdicts: Counter[str]
) -> Iterator[str]:
    """What is shown of one message otherwise than Scapy reads it."""
    readings = scapy_fields(layer, data)
    if readings is None or any(leaf.name == f"{name}.too_short" for leaf in leaves):
        verdicts["ends within a field" if readings is not None else "no message to Scapy"] += 1
        return
    found = next(field_differences(name, readings, leaves), None)
    verdicts["otherwise" if found else "same"] += 1
    if found:
        yield f"{layer.__module__}:{layer.__name__} {data[:40].hex()}: {found}"


def main(arguments: Sequence[str] | None = None) -> int:
    """Prints the counts."""
    parser = argparse.ArgumentParser(description="Counts Scapy's layers that the generator takes.")
    parser.add_argument("--every", type=int, default=1, help="only every Nth layer")
    parser.add_argument("--check", type=int, default=0, help="compare with Scapy on so many of each")
    parser.add_argument("--batch", type=int, default=60, help="dissectors in one tshark")
    parser.add_argument("--only", default="", help="layers with this in module:name")
    parser.add_argument("--reasons", type=int, default=20, help="how many reasons are printed")
    given = parser.parse_args(arguments)
    layers = [each for each in all_layers() if given.only in f"{each.__module__}:{each.__name__}"][:: given.every]
    started, count, verdicts = time.process_time(), Count(), Counter[str]()
    taken = [layer for layer in layers if take(layer, count)]
    print(f"{len(layers)} layers in {len({each.__module__ for each in layers})} modules:", dict(count.results))
    print(f"{time.process_time() - started:.0f} s of CPU")
    for reason, number in count.reasons.most_common(given.reasons):
        print(f"{number:6} {reason}")
    wrong = 0
    for start in range(0, len(taken) if given.check else 0, given.batch):
        with tempfile.TemporaryDirectory() as folder:
            for line in check(taken[start : start + given.batch], given.check, Path(folder), verdicts):
                wrong += 1
                print(line, flush=True)
        print(f"{min(start + given.batch, len(taken))} layers compared:", dict(verdicts), file=sys.stderr)
    print(*count.crashes, sep="\n")
    if given.check:
        print("messages:", dict(verdicts))
    return 1 if wrong or count.crashes else 0


if __name__ == "__main__":
    sys.exit(main())
