# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes the fast readers and writers from the Scapy layers. ``python -m tools.regenerate`` runs it first.

Scapy reads a packet field by field, which is far too slow for a digest of a thousand nodes. One ``struct`` call can
read a string and all the numbers after it, but such code would state the format a second time. So it is generated:

    wire/layers.py  ->  values.py  ->  statements.py  ->  packets.py  ->  wire/generated.py
                                                      ->  records.py  ->  records/generated.py

- values.py sorts the fields of a layer into *values*, such as a string with its length. It rejects what the
  other modules cannot handle, and says what to do.
- statements.py turns a list of values into the lines that read, skip or write them.
- packets.py and records.py put these lines into functions, which make Scapy packets or records.

Read the two generated modules first: they are plain code. They know only what real nodes send, and raise an error for
anything else. Then wire/lists.py or records/errors.py reads the odd item again, field by field, and says what is wrong.
"""

from __future__ import annotations

import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path

from scapy_chitchat.wire import layers
from tools.codec import packets, records
from tools.codec.values import UnsupportedError, check_layers

PACKAGE = Path(layers.__file__).parents[1]


def sources() -> dict[Path, str]:
    """Return the text of each generated module. Raises UnsupportedError if layers or records need a change first."""
    check_layers()
    return {PACKAGE / "wire" / "generated.py": packets.module(), PACKAGE / "records" / "generated.py": records.module()}


def formatted(path: Path, source: str) -> str:
    """Return a module as ruff formats it. Raises UnsupportedError if ruff is not installed."""
    if not find_spec("ruff"):
        raise UnsupportedError("ruff formats the generated code: install it with pip install -e '.[dev]'")
    command = [sys.executable, "-m", "ruff", "format", "--stdin-filename", str(path)]
    return subprocess.run(command, input=source, capture_output=True, encoding="utf-8", check=True).stdout
