# SPDX-License-Identifier: GPL-2.0-or-later
"""Declares ``--known`` and reads its value, for ``fuzz run`` and ``replay``."""

from pathlib import Path
from typing import Annotated

from scapy_chitchat.cli.common import WrongUsage
from scapy_chitchat.cli.declarations import Option
from scapy_chitchat.util.file_formats import text_of
lazy from scapy_chitchat.fuzz.findings.known import CRATE, Known

KnownFile = Annotated[
    str,
    Option(
        "--known FILE",
        "Don't fail for the crashes or fuzzer findings in FILE (one per line). Use 'crate' for chitchat's own known "
        "bugs. In replay, this needs --each and --spawn.",
        role="input",
    ),
]


def read_known(value: str) -> Known:
    """Return the findings that ``--known`` lists. Raises WrongUsage if the file cannot be read."""
    if not value:
        return Known()
    if value == CRATE and not Path(CRATE).is_file():
        return Known([CRATE])
    try:
        return Known.of(text_of(Path(value).read_bytes()))
    except (OSError, ValueError) as error:
        why = error.strerror if isinstance(error, OSError) else error
        raise WrongUsage(f"{value}: {why}") from None
