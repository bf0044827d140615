# SPDX-License-Identifier: GPL-2.0-or-later
"""Generates the package's fast readers and writers from the Scapy layers. Run ``python -m tools.regenerate codec``.

Scapy reads a packet one field at a time, which is far too slow for a digest of a thousand nodes. A single ``struct``
call can read a string and all the numbers after it, but writing such code by hand would leave us with two definitions
of the wire format to keep in sync. We generate it instead:

    wire/layers.py  ->  values.py  ->  statements.py  ->  packets.py  ->  wire/lists/generated.py
                                                      ->  records.py  ->  records/generated.py

- values.py groups a layer's fields into *values*, such as a string together with its length.
- statements.py turns a list of values into the lines of code that read, skip or write them.
- packets.py and records.py wrap those lines in functions, for Scapy packets and for records respectively.
- checks.py runs first, and refuses the changes that the handwritten code can't follow.

The generator is easier to follow once you've read its output. The generated code only handles what real nodes send. If
it raises an error, wire/lists/items_field.py or records/errors.py reads the item again, field by field, to find
out what's wrong.
"""

import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path

from scapy_chitchat.wire import layers
from tools.codec import packets, records
from tools.codec.checks import check_layers
from tools.codec.values import UnsupportedError

PACKAGE = Path(layers.__file__).parents[1]


def sources() -> dict[Path, str]:
    """Return the unformatted source of each generated module, by path. May raise UnsupportedError."""
    check_layers()
    return {
        PACKAGE / "wire" / "lists" / "generated.py": packets.module_source(),
        PACKAGE / "records" / "generated.py": records.module_source(),
    }


def format_source(path: Path, source: str) -> str:
    """Format ``source`` with the ruff settings for ``path``. Raises UnsupportedError if ruff isn't installed."""
    if not find_spec("ruff"):
        raise UnsupportedError("ruff is needed to format the generated code: install it with pip install -e '.[core]'")
    command = [sys.executable, "-m", "ruff", "format", "--stdin-filename", str(path)]
    return subprocess.run(command, input=source, capture_output=True, encoding="utf-8", check=True).stdout
